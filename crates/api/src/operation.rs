//! Declaration of an operation.

pub(crate) mod request;

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;

use crate::query::ParameterSpec;

/// Operation of the API. The macro `operations!` declares one and implements this trait:
///
/// ```text
/// operations! {
///     /// Sets a retention policy.
///     SetPolicy(group_id): PUT "/v1/policies/{group_id}" query DryRunQuery with NewPolicy -> Confirmation {
///         actions: &["agent:delete"],
///     };
/// }
/// ```
///
/// The comment is the summary. The variables of the path, the [query](crate::query) and the JSON body are optional. The
/// braces can set further fields of the [`Declaration`]. `SetPolicy::request(group_id, &query, &body)` returns a
/// [`Request`](crate::Request).
pub trait Operation {
    /// Body of a successful response.
    type Response;

    /// Method, path and description.
    const DECLARATION: Declaration;
}

/// Operation that declares its query parameters.
pub trait HasQuery: Operation {
    /// Struct with a field for each parameter.
    type Query: DeserializeOwned;
}

/// Method, path and description of an operation.
#[derive(Clone, Copy, Debug)]
pub struct Declaration {
    /// HTTP method.
    pub method: &'static str,
    /// Path. `{name}` is a variable for one segment, and `{*name}` for all remaining segments.
    pub path: &'static str,
    /// Returns the declared query parameters. The handlers of the Wazuh API have their own parsers.
    pub parameters: fn() -> &'static [ParameterSpec],
    /// Actions for which the caller needs a permission, as `GET /security/actions` lists them.
    pub actions: &'static [&'static str],
    /// Media types of the response, apart from JSON.
    pub media_types: &'static [&'static str],
    /// Status of a successful response.
    pub status: u16,
    /// Whether clients should use another operation.
    pub is_deprecated: bool,
    /// Name of the operation's type.
    type_name: &'static str,
    comment: &'static str,
    response: fn(&mut SchemaGenerator) -> Schema,
}

impl Declaration {
    /// Creates a declaration for a response of type `T` with status 200.
    pub(crate) const fn new<T: JsonSchema>(
        type_name: &'static str,
        method: &'static str,
        path: &'static str,
        comment: &'static str,
    ) -> Self {
        let response = SchemaGenerator::subschema_for::<T>;
        Self {
            method,
            path,
            parameters: || &[],
            actions: &[],
            media_types: &[],
            status: 200,
            is_deprecated: false,
            type_name,
            comment,
            response,
        }
    }

    /// Returns the method and the path as in the OpenAPI document, such as `GET /agents/{agent_id}/key`.
    pub fn name(&self) -> String {
        format!("{} {}", self.method, self.path.replace("{*", "{"))
    }

    /// Returns the id in the OpenAPI document, such as `get_agent_key` for `GetAgentKey`. Generated clients use it as the
    /// name of a function, so renaming the type of an operation breaks their callers.
    pub fn id(&self) -> String {
        let mut id = String::new();
        for letter in self.type_name.chars() {
            if letter.is_ascii_uppercase() && !id.is_empty() {
                id.push('_');
            }
            id.push(letter.to_ascii_lowercase());
        }
        id
    }

    /// Returns what the operation does.
    pub fn summary(&self) -> &'static str {
        self.comment.trim()
    }

    /// Returns the schema of the JSON response, or `None` if the response is [`Raw`].
    pub fn response_schema(&self, generator: &mut SchemaGenerator) -> Option<Schema> {
        Some((self.response)(generator)).filter(|schema| schema.as_bool() != Some(false))
    }
}

/// Response that is never JSON. [`Declaration::media_types`] names its formats.
#[derive(Clone, Copy, Debug)]
pub enum Raw {}

impl JsonSchema for Raw {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Raw".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        false.into()
    }
}

/// Declares operations (see [`Operation`]), and lists them in the constant `OPERATIONS`.
macro_rules! operations {
    ($(
        $(#[doc = $comment:literal])+
        $name:ident $(($($variable:ident),+))?: $method:ident $path:literal
        $(query $query:ident)? $(with $body:ident)? -> $response:ty
        $({ $($field:ident: $value:expr),+ $(,)? })?;
    )+) => {
        $(
            $(#[doc = $comment])+
            #[derive(Clone, Copy, Debug)]
            pub struct $name;

            impl $crate::Operation for $name {
                type Response = $response;

                const DECLARATION: $crate::Declaration = {
                    #[allow(unused_mut)]
                    let mut declaration = $crate::Declaration::new::<$response>(
                        stringify!($name),
                        stringify!($method),
                        $path,
                        concat!($($comment),+),
                    );
                    $($(declaration.$field = $value;)+)?
                    $(
                        static PARAMETERS: std::sync::LazyLock<Vec<$crate::query::ParameterSpec>> =
                            std::sync::LazyLock::new($crate::query::parameters::<$query>);
                        declaration.parameters = || PARAMETERS.as_slice();
                    )?
                    declaration
                };
            }

            $(impl $crate::HasQuery for $name {
                type Query = $query;
            })?

            impl $name {
                /// Creates a request for this operation.
                pub fn request(
                    $($($variable: impl std::fmt::Display,)+)?
                    $(query: &$query,)?
                    $(body: &$body)?
                ) -> $crate::Request<$response> {
                    let variables: &[(&str, String)] = &[$($((stringify!($variable), $variable.to_string())),+)?];
                    $crate::Request::new(stringify!($method), $path, variables)
                        $(.with_query::<$query>(&<Self as $crate::Operation>::DECLARATION, query))?
                        $(.with_json::<$body>(body))?
                }
            }
        )+

        /// Operations of this module.
        pub(crate) const OPERATIONS: &[$crate::Declaration] = &[$(<$name as $crate::Operation>::DECLARATION),+];
    };
}
