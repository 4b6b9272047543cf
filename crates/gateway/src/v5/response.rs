//! Responses to agents.

use hyper::body::Bytes;
use hyper::header::{CONNECTION, CONTENT_TYPE, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use hyper::{Response, StatusCode};
use muster_control::FileContent;
use muster_wazuh::v5::{AuthError, EnrollmentError, RequestError};
use serde_json::Value;

use crate::v5::enrollment::EnrollmentRefusal;
use crate::v5::pieces::Pieces;

/// Returns a response without a body.
pub(crate) fn empty(status: StatusCode) -> Response<Pieces> {
    let mut response = Response::new(Pieces::default());
    *response.status_mut() = status;
    response
}

/// Returns a response with this type and these bytes.
pub(crate) fn bytes(status: StatusCode, kind: &'static str, body: Bytes) -> Response<Pieces> {
    let mut response = Response::new(Pieces::from_iter([body]));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

/// Returns a JSON response.
pub(crate) fn json(status: StatusCode, body: &Value) -> Response<Pieces> {
    bytes(status, "application/json", body.to_string().into())
}

/// Returns the files of an agent.
pub(crate) fn files(pieces: Vec<FileContent>) -> Response<Pieces> {
    binary(pieces.into_iter().map(Bytes::from_owner).collect())
}

/// Returns a download.
pub(crate) fn binary(body: Pieces) -> Response<Pieces> {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    response
}

/// Seconds after which an agent may enroll again, if there were too many requests from its address.
const RETRY_ENROLLMENT_AFTER: &str = "60";

/// Returns the response to a request that is not carried out.
pub(crate) fn refusal(error: &RequestError) -> Response<Pieces> {
    let status = StatusCode::from_u16(error.status()).expect("errors have valid status codes");
    let mut response = json(status, &error.body());
    match error {
        RequestError::Unauthenticated(error) => challenge(&mut response, *error),
        RequestError::NotFound | RequestError::TooMany => {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        _ => {}
    }
    response
}

/// Returns the response to an agent that gets no identity.
pub(crate) fn enrollment_refusal(refusal: &EnrollmentRefusal) -> Response<Pieces> {
    match refusal {
        EnrollmentRefusal::Request(error) => self::refusal(error),
        EnrollmentRefusal::Credential(error) => {
            let mut response = json(StatusCode::UNAUTHORIZED, &error.enrollment_body());
            challenge(&mut response, *error);
            response
        }
        EnrollmentRefusal::Enrollment(error) => {
            let status = StatusCode::from_u16(error.status()).expect("errors have valid status codes");
            let mut response = json(status, &error.body());
            if *error == EnrollmentError::TooMany {
                response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static(RETRY_ENROLLMENT_AFTER));
            }
            response
        }
    }
}

/// Adds the class of a failed authentication to the headers.
fn challenge(response: &mut Response<Pieces>, error: AuthError) {
    let challenge = HeaderValue::try_from(error.challenge()).expect("challenges are ASCII");
    response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
}
