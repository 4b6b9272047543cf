//! Response of an operation that another node or an upstream manager can handle.

use std::marker::PhantomData;

use axum::response::{IntoResponse, Response};

use crate::response::api_response::ApiResponse;

/// A `T` of this node, or any response to the forwarded request.
pub(crate) struct Forwardable<T>(Response, PhantomData<fn() -> T>);

impl<T> Forwardable<T> {
    /// Wraps the response to a forwarded request.
    pub(crate) fn forwarded(response: Response) -> Self {
        Self(response, PhantomData)
    }
}

impl<T> From<ApiResponse<T>> for Forwardable<T> {
    fn from(response: ApiResponse<T>) -> Self {
        Self(response.into_response(), PhantomData)
    }
}

impl<T> IntoResponse for Forwardable<T> {
    fn into_response(self) -> Response {
        self.0
    }
}
