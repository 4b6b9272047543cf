//! A handler without its type.

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use futures_util::future::BoxFuture;

use crate::app::App;
use crate::openapi::Operation;
use crate::openapi::handler::DocumentedHandler;

/// Future of every handler function.
pub(crate) type ResponseFuture = BoxFuture<'static, Response>;

/// Describes an operation by the types of its handler.
pub(super) type Describe = fn(&mut Operation);

/// Any handler. The router gets only this type, so that the services of axum are compiled once, and not for each
/// operation.
#[derive(Clone)]
pub(super) struct Endpoint {
    pub(super) describe: Describe,
    call: Arc<dyn Fn(Request, Arc<App>) -> ResponseFuture + Send + Sync>,
}

impl Endpoint {
    pub(super) fn new<H, T>(handler: H) -> Self
    where
        H: Handler<T, Arc<App>, Future = ResponseFuture> + DocumentedHandler<T>,
    {
        Self { describe: H::document, call: Arc::new(move |request, app| handler.clone().call(request, app)) }
    }
}

impl Handler<(), Arc<App>> for Endpoint {
    type Future = ResponseFuture;

    fn call(self, request: Request, app: Arc<App>) -> ResponseFuture {
        (self.call)(request, app)
    }
}
