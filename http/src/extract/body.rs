//! Extractors for request bodies. They limit the size, count the memory for the user, and check the media type.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::extract::{FromRequest, Request};
use axum::http::{HeaderMap, header};
use bytes::Bytes;
use schemars::JsonSchema;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use crate::app::App;
use crate::openapi::{DescribeOperation, Operation, schema};
use crate::response::error_code::ErrorCode;
use crate::response::problem::{Problem, ProblemKind};
use crate::server::open_request::OpenRequest;

/// Deepest nesting of a JSON body. No operation needs more than four levels.
const MAX_DEPTH: usize = 64;

/// Memory for one parsed JSON value or key, in bytes. A text of two bytes can be a value.
const VALUE_BYTES: usize = 64;

/// Additional memory for one parsed JSON object, in bytes.
const OBJECT_BYTES: usize = 640;

/// A refused body is read and discarded up to this multiple of the limit. The client can then finish sending and read
/// the error.
const DISCARD: usize = 4;

/// Timeout for a whole request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// A JSON request body. The target types reject unknown fields.
pub(crate) struct Json<T>(pub(crate) T);

/// Parameters that may be in the body of an operation without one. They have no effect there.
const WITHOUT_EFFECT: [&str; 2] = ["pretty", "wait_for_complete"];

/// An empty request body, or one that contains nothing for the operation. Some clients send a body with every request.
///
/// All other bodies are rejected. The operation would ignore a list of agents in its body, and a restart would then
/// affect all agents.
pub(crate) struct NoBody;

/// An XML request body: text that is not empty.
pub(crate) struct Xml(pub(crate) String);

/// A request body of any media type.
pub(crate) struct Raw(pub(crate) Bytes);

impl<T: DeserializeOwned> FromRequest<Arc<App>> for Json<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, Problem> {
        read_json(request, app.settings().max_body_bytes, Problem::too_large).await.map(Self)
    }
}

/// Reads a JSON body of at most `limit` bytes. 0 disables the limit.
///
/// # Errors
/// `too_large`, if the body is longer. A schema problem, if the body does not match the type.
pub(crate) async fn read_json<T: DeserializeOwned>(
    request: Request,
    limit: usize,
    too_large: fn(usize) -> Problem,
) -> Result<T, Problem> {
    check_type(request.headers(), "application/json")?;
    let open = request.extensions().get::<OpenRequest>().cloned();
    let bytes = read(request, limit, too_large).await?;
    // Windows PowerShell begins each file in UTF-8 with a byte order mark.
    let json = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&bytes);
    if json.is_empty() {
        return Err(Problem::schema("the request needs a body"));
    }
    let parsed_bytes = parsed_bytes(json, MAX_DEPTH).ok_or_else(|| Problem::too_deep(MAX_DEPTH))?;
    open.map_or(Ok(()), |open| open.take_memory(parsed_bytes))?;
    serde_json::from_slice(json).map_err(|error| mismatch::<T>(json, &error))
}

/// Returns the problem for a body that does not match the type. The detail names the wrong field. The parser's own error
/// has only a position, and for keywords not even the expected type.
fn mismatch<T: DeserializeOwned>(body: &[u8], error: &serde_json::Error) -> Problem {
    let parsed = serde_json::from_slice::<Value>(body);
    let field = parsed.ok().and_then(|body| serde_path_to_error::deserialize::<_, T>(body).err());
    Problem::schema(match field {
        Some(wrong) if wrong.path().iter().len() > 0 => format!("body: {}: {}", wrong.path(), wrong.inner()),
        _ => format!("body: {error}"),
    })
}

impl FromRequest<Arc<App>> for NoBody {
    type Rejection = Problem;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, Problem> {
        let bytes = read(request, app.settings().max_body_bytes, Problem::too_large).await?;
        // The check parses the keys of an object, and one without an effect has few.
        if parsed_bytes(&bytes, MAX_DEPTH).is_some_and(|parsed| parsed <= 2 * OBJECT_BYTES) && is_without_effect(&bytes)
        {
            Ok(Self)
        } else {
            Err(Problem::schema("this operation accepts no body: send its parameters in the query string"))
        }
    }
}

impl FromRequest<Arc<App>> for Xml {
    type Rejection = Problem;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, Problem> {
        check_type(request.headers(), "application/xml")?;
        let bytes = read(request, app.settings().max_body_bytes, Problem::too_large).await?;
        if bytes.is_empty() {
            return Err(Problem::refused(ErrorCode::BodyMissing));
        }
        String::from_utf8(bytes.into()).map(Self).map_err(|_| Problem::refused(ErrorCode::BodyNotText))
    }
}

impl FromRequest<Arc<App>> for Raw {
    type Rejection = Problem;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, Problem> {
        read(request, app.settings().max_body_bytes, Problem::too_large).await.map(Self)
    }
}

impl<T: JsonSchema> DescribeOperation for Json<T> {
    fn document(operation: &mut Operation) {
        operation.takes_body("application/json", schema::of::<T>());
        operation.may_fail(&[ProblemKind::MediaType]);
    }
}

impl DescribeOperation for NoBody {
    fn document(operation: &mut Operation) {
        operation.may_fail(&[ProblemKind::Schema, ProblemKind::TooLarge]);
    }
}

impl DescribeOperation for Xml {
    fn document(operation: &mut Operation) {
        operation.takes_body("application/xml", schema::text());
        operation.may_fail(&[ProblemKind::MediaType]);
    }
}

impl DescribeOperation for Raw {
    fn document(operation: &mut Operation) {
        operation.takes_body("application/octet-stream", schema::bytes());
    }
}

/// Checks the media type. A body without `Content-Type` is accepted (`docs/internals/wazuh-api.md`, section 1.12).
fn check_type(headers: &HeaderMap, expected: &str) -> Result<(), Problem> {
    let Some(value) = headers.get(header::CONTENT_TYPE) else { return Ok(()) };
    let value = value.to_str().unwrap_or_default();
    let essence = value.split(';').next().unwrap_or_default().trim();
    if essence.eq_ignore_ascii_case(expected) { Ok(()) } else { Err(Problem::media_type(expected)) }
}

/// Reads at most `limit` bytes. 0 disables the limit.
async fn read(mut request: Request, limit: usize, too_large: fn(usize) -> Problem) -> Result<Bytes, Problem> {
    let open = request.extensions().get::<OpenRequest>().cloned();
    let admit = |before: usize, size: usize| match &open {
        _ if limit != 0 && size > limit => Err(too_large(limit)),
        Some(open) => open.take_memory(size - before),
        None => Ok(()),
    };
    match tokio::time::timeout(BODY_TIMEOUT, collect(request.body_mut(), admit)).await {
        Ok(Ok(bytes)) => Ok(bytes),
        Ok(Err(problem)) => {
            discard(request, limit);
            Err(problem)
        }
        Err(_) => Err(Problem::schema("the body did not arrive in time")),
    }
}

/// Reads a body. `admit` gets the former and the new size before the memory grows. If the request declares its length,
/// this is before the first byte.
async fn collect(body: &mut Body, admit: impl Fn(usize, usize) -> Result<(), Problem>) -> Result<Bytes, Problem> {
    let mut admitted = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    admit(0, admitted)?;
    let mut buffer = Vec::with_capacity(admitted);
    while let Some(frame) = poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await {
        let frame = frame.map_err(|_| Problem::schema("the connection closed before the end of the body"))?;
        let Ok(chunk) = frame.into_data() else { continue };
        let size = buffer.len() + chunk.len();
        if size > admitted {
            admit(admitted, size)?;
            admitted = size;
        }
        buffer.extend_from_slice(&chunk);
    }
    Ok(buffer.into())
}

/// Drops the rest of a refused body while the response is sent, and then closes the connection. Many clients read the
/// response only after they have sent everything.
pub(super) fn discard(request: Request, limit: usize) {
    request.extensions().get().into_iter().for_each(OpenRequest::close_connection);
    if request.headers().contains_key(header::EXPECT) && request.body().size_hint().exact().is_some() {
        return; // The client waits for the response, and a read would ask it for the body.
    }
    let mut remaining = if limit == 0 { usize::MAX } else { limit.saturating_mul(DISCARD) };
    let mut body = request.into_body();
    tokio::spawn(tokio::time::timeout(BODY_TIMEOUT, async move {
        while remaining > 0
            && let Some(Ok(frame)) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await
        {
            remaining = remaining.saturating_sub(frame.data_ref().map_or(0, Bytes::len));
        }
    }));
}

/// Returns whether a body is blank, `null`, an empty text, or an object with no other fields than [`WITHOUT_EFFECT`]. An
/// empty list may be one of agents, of which the client found none. It must not select all agents.
fn is_without_effect(body: &[u8]) -> bool {
    let is_null = || serde_json::from_slice::<()>(body).is_ok();
    let is_empty_text = || serde_json::from_slice::<&str>(body).is_ok_and(str::is_empty);
    let names_nothing = || {
        let fields: serde_json::Result<BTreeMap<String, IgnoredAny>> = serde_json::from_slice(body);
        fields.is_ok_and(|fields| fields.keys().all(|name| WITHOUT_EFFECT.contains(&name.as_str())))
    };
    body.trim_ascii().is_empty() || is_null() || is_empty_text() || names_nothing()
}

/// Estimates the memory of the parsed values, without their texts. Returns `None` if brackets are nested deeper than
/// `max_depth`. The text may be invalid JSON.
fn parsed_bytes(json: &[u8], max_depth: usize) -> Option<usize> {
    let (mut bytes, mut depth, mut in_string, mut escaped) = (0_usize, 0_usize, false, false);
    for byte in json {
        match (in_string, byte) {
            (true, b'"') if !escaped => in_string = false,
            (true, byte) => escaped = !escaped && *byte == b'\\',
            (false, b'"') => in_string = true,
            (false, b'[') => (depth, bytes) = (depth + 1, bytes + VALUE_BYTES),
            (false, b'{') => (depth, bytes) = (depth + 1, bytes + VALUE_BYTES + OBJECT_BYTES),
            (false, b']' | b'}') => depth = depth.saturating_sub(1),
            (false, b',' | b':') => bytes += VALUE_BYTES,
            (false, _) => {}
        }
        if depth > max_depth {
            return None;
        }
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn depth_ignores_brackets_in_strings() {
        assert_eq!(parsed_bytes(br#"{"a": "[[[[[[", "b\"[[[[": []}"#, 2), Some(OBJECT_BYTES + 5 * VALUE_BYTES));
        assert_eq!(parsed_bytes("[".repeat(65).as_bytes(), 64), None);
        assert!(parsed_bytes("[]".repeat(1000).as_bytes(), 1).is_some());
    }

    #[test]
    fn body_without_values_has_no_effect() {
        let blanks = ["", " \r\n", "{}", " {\n}\r\n", "null", "null\n", "\"\""];
        for nothing in blanks.into_iter().chain([r#"{"wait_for_complete":true,"pretty":false}"#]) {
            assert!(is_without_effect(nothing.as_bytes()), "{nothing}");
        }
        let agents = [r#"["001"]"#, r#"{"agents_list":["001"]}"#, r#"{"wait_for_complete":true,"agents":["001"]}"#];
        let values = ["[]", "[ ]\r\n", "[[]]", "[null]", "0", "false", "\"001\"", "\" \"", "{\"a\":1}"];
        let invalid = ["{", "}", "{{}}", "{}{}", "{} x", "[] 1", "agents_list=001"];
        for something in agents.into_iter().chain(values).chain(invalid) {
            assert!(!is_without_effect(something.as_bytes()), "{something}");
        }
    }

    #[test]
    fn a_mismatch_names_the_field() {
        #[derive(Debug, serde::Deserialize)]
        struct Outer {
            _inner: Vec<Inner>,
        }
        #[derive(Debug, serde::Deserialize)]
        struct Inner {
            _count: u8,
        }
        let detail = |body: &str| {
            let error = serde_json::from_str::<Outer>(body).unwrap_err();
            format!("{:?}", mismatch::<Outer>(body.as_bytes(), &error))
        };
        let wrong = detail(r#"{"_inner": [{"_count": 1}, {"_count": "2"}]}"#);
        assert!(wrong.contains("body: _inner[1]._count: invalid type: string"), "{wrong}");
        assert!(detail(r#"{"_inner": "#).contains("body: EOF"));
    }

    #[tokio::test]
    async fn a_byte_order_mark_is_no_part_of_the_json() {
        let request = Request::new(Body::from("\u{feff}{\"group_id\": \"web\"}"));
        let body: Value = read_json(request, 0, Problem::too_large).await.unwrap();
        assert_eq!(body["group_id"], "web");
    }

    #[test]
    fn content_type_may_have_parameters() {
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, "Application/JSON; charset=utf-8".parse().unwrap());
        assert!(check_type(&headers, "application/json").is_ok());
        assert!(check_type(&headers, "application/xml").is_err());
        assert!(check_type(&HeaderMap::new(), "application/xml").is_ok());
    }
}
