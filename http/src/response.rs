//! Parts of a response: envelope, problems, error codes and streamed bodies.

pub(crate) mod api_response;
pub(crate) mod envelope;
pub(crate) mod error_code;
pub(crate) mod file_body;
pub(crate) mod forwardable;
pub(crate) mod json_stream;
pub(crate) mod pretty_json;
pub(crate) mod problem;
pub(crate) mod timestamp;
