//! One operation of the OpenAPI document.

use muster_api::query::ParameterSpec;
use serde_json::Value;

use super::schema;
use crate::response::problem::ProblemKind;

/// Credentials that an operation requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AuthRequirement {
    /// None.
    Open,
    /// A bearer token.
    Token,
    /// A user name and a password.
    Password,
}

/// Location of a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ParameterLocation {
    Path,
    Query,
    Header,
}

/// Parameter with its location.
#[derive(Clone, Debug)]
pub(crate) struct Parameter {
    pub(crate) place: ParameterLocation,
    pub(crate) spec: ParameterSpec,
}

/// Request body.
#[derive(Clone, Debug)]
pub(crate) struct Body {
    pub(crate) media_type: &'static str,
    pub(crate) schema: Value,
}

/// Operation with the descriptions that its parameter types added.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) method: &'static str,
    /// Path as in the document: a variable segment is a name in braces.
    pub(crate) path: String,
    pub(crate) access: AuthRequirement,
    pub(crate) parameters: Vec<Parameter>,
    pub(crate) body: Option<Body>,
    /// Problems that the operation may return.
    pub(crate) problems: Vec<ProblemKind>,
}

impl Operation {
    /// Creates an operation without parameters. In the document, a variable for several segments looks like one for a
    /// single segment.
    pub(crate) fn new(method: &'static str, path: &str) -> Self {
        let problems = vec![
            ProblemKind::Expectation,
            ProblemKind::UriTooLong,
            ProblemKind::HeadTooLarge,
            ProblemKind::Internal,
            ProblemKind::Unavailable,
        ];
        let path = path.replace("{*", "{");
        Self { method, path, access: AuthRequirement::Open, parameters: Vec::new(), body: None, problems }
    }

    /// Returns the path.
    pub(crate) fn path(&self) -> &str {
        &self.path
    }

    /// Sets the required credentials.
    pub(crate) fn is_for(&mut self, access: AuthRequirement) {
        self.access = access;
    }

    /// Adds problems that the operation may return.
    pub(crate) fn may_fail(&mut self, problems: &[ProblemKind]) {
        self.problems.extend(problems);
    }

    /// Adds a query parameter.
    pub(crate) fn takes(&mut self, spec: ParameterSpec) {
        self.parameters.push(Parameter { place: ParameterLocation::Query, spec });
    }

    /// Adds an optional header.
    pub(crate) fn takes_header(&mut self, name: &str, schema: Value) {
        let spec = ParameterSpec { name: name.to_owned(), schema, is_list: false, is_required: false };
        self.parameters.push(Parameter { place: ParameterLocation::Header, spec });
    }

    /// Sets the request body.
    pub(crate) fn takes_body(&mut self, media_type: &'static str, schema: Value) {
        self.body = Some(Body { media_type, schema });
        self.may_fail(&[ProblemKind::Schema, ProblemKind::TooLarge]);
    }

    /// Adds the variable segments of the path, in their order. A segment with one possible value becomes a fixed part
    /// of the path.
    pub(crate) fn takes_segments(&mut self, schemas: Vec<Value>) {
        for (name, schema) in self.variables().into_iter().zip(schemas) {
            match schema["enum"].as_array().map(Vec::as_slice) {
                Some([Value::String(word)]) => self.path = self.path.replace(&format!("{{{name}}}"), word),
                _ => {
                    let spec = ParameterSpec { name, schema, is_list: false, is_required: true };
                    self.parameters.push(Parameter { place: ParameterLocation::Path, spec });
                }
            }
        }
    }

    /// Adds the variable segments if no parameter type describes them. They accept any text.
    pub(crate) fn complete(&mut self) {
        if !self.parameters.iter().any(|parameter| parameter.place == ParameterLocation::Path) {
            let schemas = self.variables().iter().map(|_| schema::text()).collect();
            self.takes_segments(schemas);
        }
    }

    fn variables(&self) -> Vec<String> {
        let segments = self.path.split('/');
        segments.filter_map(|part| Some(part.strip_prefix('{')?.strip_suffix('}')?.to_owned())).collect()
    }
}
