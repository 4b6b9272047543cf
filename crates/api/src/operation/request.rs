//! Request for an operation.

use std::fmt::{Display, Write as _};
use std::marker::PhantomData;

use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;

use crate::{Declaration, Received};

/// Characters that are encoded in a query.
const QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'*').remove(b'-').remove(b'.').remove(b'_');

/// Characters that are encoded in a list or an address in a query.
const COMPACT_QUERY: &AsciiSet = &QUERY.remove(b',').remove(b':').remove(b'[').remove(b']');

/// Characters that are encoded in a variable for several segments.
const SEGMENTS: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'#')
    .add(b'%')
    .add(b'<')
    .add(b'>')
    .add(b'?')
    .add(b'\\')
    .add(b'`')
    .add(b'{')
    .add(b'}');

/// Characters that are encoded in a variable for one segment.
const SEGMENT: &AsciiSet = &SEGMENTS.add(b'/');

/// Request whose successful response is a `T`. Each [`Operation`](crate::Operation) has a function that creates one.
#[derive(Clone, Debug)]
#[must_use]
pub struct Request<T> {
    method: &'static str,
    target: String,
    headers: Vec<(&'static str, String)>,
    body: Option<Vec<u8>>,
    is_repeatable: bool,
    is_change: bool,
    response: PhantomData<fn() -> T>,
}

impl<T> Request<T> {
    /// Creates a request, and replaces the variables of the path.
    pub(crate) fn new(method: &'static str, path: &str, variables: &[(&str, String)]) -> Self {
        let target = with_variables(path, variables);
        Self {
            method,
            target,
            headers: Vec::new(),
            body: None,
            is_repeatable: true,
            is_change: method != "GET",
            response: PhantomData,
        }
    }

    /// Adds the declared query parameters.
    pub(crate) fn with_query<Q: Serialize>(self, declaration: &Declaration, query: &Q) -> Self {
        let fields = serde_json::to_value(query).expect("a query is a struct");
        let parameters = (declaration.parameters)().iter();
        let given = parameters.filter_map(|spec| Some((&spec.name, spec.text(&fields[&spec.name])?)));
        given.fold(self, |request, (name, text)| request.with_compact_parameter(name, text))
    }

    /// Adds a query parameter of the Wazuh API.
    pub fn with_parameter(self, name: &str, value: impl Display) -> Self {
        self.with_encoded(name, value, QUERY)
    }

    /// Adds a query parameter if it has a value.
    pub fn with_optional_parameter(self, name: &str, value: Option<impl Display>) -> Self {
        value.into_iter().fold(self, |request, value| request.with_parameter(name, value))
    }

    /// Adds a query parameter without encoding its commas, colons and brackets. This keeps the URL of a long list short,
    /// and an address readable in errors.
    pub fn with_compact_parameter(self, name: &str, value: impl Display) -> Self {
        self.with_encoded(name, value, COMPACT_QUERY)
    }

    fn with_encoded(mut self, name: &str, value: impl Display, encoded: &'static AsciiSet) -> Self {
        let separator = if self.target.contains('?') { '&' } else { '?' };
        // Writing to a `String` never fails.
        _ = write!(self.target, "{separator}{name}={}", utf8_percent_encode(&value.to_string(), encoded));
        self
    }

    /// Adds a header.
    pub fn with_header(mut self, name: &'static str, value: impl Display) -> Self {
        self.headers.push((name, value.to_string()));
        self
    }

    /// Sets the body.
    pub fn with_body(self, media_type: &'static str, body: Vec<u8>) -> Self {
        Self { body: Some(body), ..self.with_header("content-type", media_type) }
    }

    /// Sets a JSON body.
    pub fn with_json<B: Serialize>(self, body: &B) -> Self {
        self.with_body("application/json", serde_json::to_vec(body).expect("the keys of a body are strings"))
    }

    /// Keeps the JSON of the response beside its typed value.
    pub fn keep_json(self) -> Request<Received<T>> {
        self.with_response()
    }

    /// Changes the type of the response. Code that only sends requests takes `Request<Raw>`, so it is compiled once.
    pub(crate) fn with_response<R>(self) -> Request<R> {
        let Self { method, target, headers, body, is_repeatable, is_change, .. } = self;
        Request { method, target, headers, body, is_repeatable, is_change, response: PhantomData }
    }

    /// Forbids a second attempt after one that may have had its effect. Use it for a change that has no idempotency key,
    /// such as one that goes to a Wazuh manager.
    pub fn at_most_once(self) -> Self {
        Self { is_repeatable: false, ..self }
    }

    /// Marks a request that changes nothing although its method is not `GET`, such as a plan. The parameter `dry_run`
    /// has the same meaning.
    pub fn without_effect(self) -> Self {
        Self { is_change: false, ..self }
    }

    pub(crate) fn is_change(&self) -> bool {
        self.is_change && !self.target.split(['?', '&']).any(|parameter| parameter == "dry_run=true")
    }

    pub(crate) fn is_repeatable(&self) -> bool {
        self.is_repeatable
    }

    /// Returns the HTTP method.
    pub fn method(&self) -> &'static str {
        self.method
    }

    /// Returns the encoded path with its query.
    pub fn target(&self) -> &str {
        &self.target
    }

    /// Returns the headers.
    pub fn headers(&self) -> &[(&'static str, String)] {
        &self.headers
    }

    /// Returns the body.
    pub fn body(&self) -> Option<&[u8]> {
        self.body.as_deref()
    }
}

/// Replaces the variables of a path by their encoded values.
fn with_variables(path: &str, variables: &[(&str, String)]) -> String {
    let segments = path.split('/').map(|segment| {
        let Some(name) = segment.strip_prefix('{').and_then(|name| name.strip_suffix('}')) else {
            return segment.to_owned();
        };
        let (name, encoded) = name.strip_prefix('*').map_or((name, SEGMENT), |name| (name, SEGMENTS));
        let (_, value) = variables.iter().find(|(known, _)| *known == name).expect("the variable is declared");
        utf8_percent_encode(value, encoded).to_string()
    });
    segments.collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_encoded() {
        let request = Request::<()>::new("GET", "/agents", &[]).with_parameter("q", "a~b c;d+e&f");
        assert_eq!(request.with_parameter("limit", 5).target(), "/agents?q=a%7Eb%20c%3Bd%2Be%26f&limit=5");
    }

    #[test]
    fn compact_parameter_keeps_only_its_separators() {
        let request = Request::<()>::new("GET", "/agents", &[]).with_compact_parameter("list", "[::1]:5,a&b");
        assert_eq!(request.target(), "/agents?list=[::1]:5,a%26b");
    }

    #[test]
    fn only_the_last_variable_keeps_its_slashes() {
        let variables = [("group", "a/b?{path}".to_owned()), ("path", "own rules/#1 í%41+.yml".to_owned())];
        let request = Request::<()>::new("PUT", "/groups/{group}/files/{*path}", &variables);
        assert_eq!(request.target(), "/groups/a%2Fb%3F%7Bpath%7D/files/own%20rules/%231%20%C3%AD%2541+.yml");
    }
}
