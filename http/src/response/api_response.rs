//! Successful response of a handler.

use std::marker::PhantomData;

use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use muster_control::{CommandId, FileContent, LogIndex};
use serde::Serialize;

use crate::response::file_body::FileBody;
use crate::response::json_stream::JsonListStream;
use crate::response::problem::Problem;

/// Header with the log index of the state that was read, or of the change.
pub(crate) const INDEX: HeaderName = HeaderName::from_static("muster-index");

/// Header with the id of the command that a request issued.
pub(crate) const COMMAND: HeaderName = HeaderName::from_static("muster-command");

/// Number of headers of a usual response, with those that the middleware and the router add.
const USUAL_HEADERS: usize = 12;

/// Marks a body that no type of `muster_api` has produced.
pub(crate) enum Untyped {}

/// Successful response whose body is a `T`.
pub(crate) struct ApiResponse<T = Untyped> {
    status: StatusCode,
    body: Body,
    media_type: &'static str,
    index: Option<LogIndex>,
    command: Option<CommandId>,
    successor: Option<&'static str>,
    content: PhantomData<fn() -> T>,
}

impl<T: Serialize> ApiResponse<T> {
    /// JSON response from the state at `index`.
    pub(crate) fn new(index: LogIndex, body: &T) -> Result<Self, Problem> {
        Ok(Self { index: Some(index), ..Self::stateless(body)? })
    }

    /// JSON response that does not depend on the state.
    pub(crate) fn stateless(body: &T) -> Result<Self, Problem> {
        ApiResponse::plain_json(body).map(ApiResponse::described_as)
    }
}

impl ApiResponse {
    /// Declares that the body has the format of `T`. For bodies that are not JSON, and for JSON that is streamed, has
    /// selected fields or comes from another program. The tests compare each response with the schema of `T`.
    pub(crate) fn described_as<T>(self) -> ApiResponse<T> {
        let Self { status, body, media_type, index, command, successor, content: _ } = self;
        ApiResponse { status, body, media_type, index, command, successor, content: PhantomData }
    }

    /// JSON response from the state at `index`.
    pub(crate) fn json(index: LogIndex, body: &impl Serialize) -> Result<Self, Problem> {
        Ok(Self { index: Some(index), ..Self::plain_json(body)? })
    }

    /// JSON response that does not depend on the state.
    pub(crate) fn plain_json(body: &impl Serialize) -> Result<Self, Problem> {
        let body = serde_json::to_vec(body).map_err(|error| Problem::internal(&error))?;
        Ok(Self::with_body(None, "application/json", body.into()))
    }

    /// JSON list from the state at `index`. It is [serialized](JsonListStream) while it is sent.
    pub(crate) fn stream<W>(index: LogIndex, list: JsonListStream<W>) -> Self
    where
        W: FnMut(&mut Vec<u8>) -> bool + Unpin + Send + 'static,
    {
        Self::with_body(Some(index), "application/json", Body::new(list))
    }

    /// Text response.
    pub(crate) fn text(index: Option<LogIndex>, media_type: &'static str, body: impl Into<Body>) -> Self {
        Self::with_body(index, media_type, body.into())
    }

    /// Contents of files.
    pub(crate) fn files(index: LogIndex, media_type: &'static str, pieces: Vec<FileContent>) -> Self {
        Self::with_body(Some(index), media_type, Body::new(FileBody::new(pieces)))
    }

    /// Server-sent events, starting with the state at `index`.
    pub(crate) fn events(index: LogIndex, body: Body) -> Self {
        Self::with_body(Some(index), "text/event-stream", body)
    }

    /// Snapshot of the state at `index`, as a file.
    pub(crate) fn saved(index: LogIndex, body: Body) -> Self {
        Self::with_body(Some(index), "application/octet-stream", body)
    }

    fn with_body(index: Option<LogIndex>, media_type: &'static str, body: Body) -> Self {
        Self { status: StatusCode::OK, body, media_type, index, command: None, successor: None, content: PhantomData }
    }
}

impl<T> ApiResponse<T> {
    /// Sets the status 202: the request is accepted but not finished.
    pub(crate) fn accepted(self) -> Self {
        Self { status: StatusCode::ACCEPTED, ..self }
    }

    /// Adds the id of the issued command.
    pub(crate) fn with_command(self, command: CommandId) -> Self {
        Self { command: Some(command), ..self }
    }

    /// Marks the operation as deprecated and names its successor.
    pub(crate) fn deprecated(self, successor: &'static str) -> Self {
        Self { successor: Some(successor), ..self }
    }
}

impl<T> IntoResponse for ApiResponse<T> {
    fn into_response(self) -> Response {
        let mut response = self.body.into_response();
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        *headers = HeaderMap::with_capacity(USUAL_HEADERS);
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(self.media_type));
        if let Some(index) = self.index {
            headers.insert(INDEX, HeaderValue::from(index.get()));
        }
        if let Some(command) = self.command {
            headers.insert(COMMAND, HeaderValue::from(command.get()));
        }
        if let Some(successor) = self.successor {
            headers.insert(HeaderName::from_static("deprecated"), HeaderValue::from_static("true"));
            headers.insert(header::LINK, HeaderValue::from_static(successor));
        }
        response
    }
}
