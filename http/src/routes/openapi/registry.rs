//! The route table, with the description of each operation.

use std::sync::{Arc, LazyLock};

use axum::handler::Handler;
use axum::http::Method;
use axum::routing::MethodFilter;
use axum::{Extension, Router};
use bytes::Bytes;
use muster_api::wazuh::Anything;
use muster_api::wazuh::about::{GetOpenApiDocument, GetOpenApiPage};
use muster_api::{Declaration, Raw};

use super::endpoint::{Describe, Endpoint, ResponseFuture};
use super::{document, html_page};
use crate::app::App;
use crate::openapi::Operation;
use crate::openapi::handler::{DocumentedHandler, Returns};
use crate::response::api_response::ApiResponse;
use crate::response::problem::ProblemKind;

/// A router, and the descriptions of its operations.
#[derive(Default)]
pub(crate) struct Routes {
    router: Router<Arc<App>>,
    registered: Vec<DocumentedRoute>,
}

/// An operation and its path.
pub(crate) struct DocumentedRoute {
    method: &'static str,
    path: String,
    describe: Describe,
    /// Problems that the handler returns besides those of its parameters.
    problems: &'static [ProblemKind],
    /// Missing for operations that muster only forwards.
    pub(crate) declaration: Option<Declaration>,
    /// Missing part of Wazuh that the operation requires.
    pub(crate) part: Option<&'static str>,
    /// Whether an upstream manager responds if there is one.
    pub(crate) is_of_upstream: bool,
}

/// The JSON document and the HTML page, rendered at the first request.
pub(crate) type RenderedDocument = Arc<LazyLock<[Bytes; 2], Box<dyn FnOnce() -> [Bytes; 2] + Send>>>;

impl Routes {
    /// Adds a declared operation. The handler must return its response.
    pub(crate) fn add<O, H, T>(self, operation: O, handler: H) -> Self
    where
        O: muster_api::Operation,
        H: Handler<T, Arc<App>, Future = ResponseFuture> + DocumentedHandler<T, Output: Returns<O::Response>>,
    {
        self.add_at(O::DECLARATION.path, operation, handler)
    }

    /// Adds a declared operation that a node forwards to its upstream manager, if it has one.
    pub(crate) fn add_upstream<O, H, T>(self, operation: O, handler: H) -> Self
    where
        O: muster_api::Operation,
        H: Handler<T, Arc<App>, Future = ResponseFuture> + DocumentedHandler<T, Output: Returns<O::Response>>,
    {
        let mut routes = self.add(operation, handler);
        routes.registered.last_mut().expect("a route was added").is_of_upstream = true;
        routes
    }

    /// Adds a declared operation at a route that has a variable in place of a fixed segment of its path.
    pub(crate) fn add_at<O, H, T>(self, path: &str, _: O, handler: H) -> Self
    where
        O: muster_api::Operation,
        H: Handler<T, Arc<App>, Future = ResponseFuture> + DocumentedHandler<T, Output: Returns<O::Response>>,
    {
        self.register(O::DECLARATION.method, path, Some(O::DECLARATION), None, Endpoint::new(handler))
    }

    /// Adds an operation that requires this part of Wazuh, which muster does not have.
    pub(crate) fn add_absent<H, T>(self, method: &'static str, path: &str, part: &'static str, handler: H) -> Self
    where
        H: Handler<T, Arc<App>, Future = ResponseFuture> + DocumentedHandler<T>,
    {
        self.register(method, path, None, Some(part), Endpoint::new(handler))
    }

    /// Documents problems of the operation that was added last. The parameters of its handler document the usual ones.
    pub(crate) fn may_fail(mut self, problems: &'static [ProblemKind]) -> Self {
        self.registered.last_mut().expect("a route was added").problems = problems;
        self
    }

    fn register(
        mut self,
        method: &'static str,
        path: &str,
        declaration: Option<Declaration>,
        part: Option<&'static str>,
        endpoint: Endpoint,
    ) -> Self {
        let route = DocumentedRoute {
            method,
            path: path.to_owned(),
            describe: endpoint.describe,
            problems: &[],
            declaration,
            part,
            is_of_upstream: false,
        };
        self.registered.push(route);
        let filter = method.parse::<Method>().ok().and_then(|method| MethodFilter::try_from(method).ok());
        let methods = axum::routing::on(filter.expect("the method exists"), endpoint);
        Self { router: self.router.route(path, methods), ..self }
    }

    /// Adds the routes of another table.
    pub(crate) fn merge(mut self, other: Self) -> Self {
        self.registered.extend(other.registered);
        Self { router: self.router.merge(other.router), ..self }
    }

    /// Adds the routes for the document and its HTML page. Returns the router and the lazily rendered document.
    pub(crate) fn published(mut self) -> (Router<Arc<App>>, RenderedDocument) {
        let own = Self::default().add(GetOpenApiDocument, serve_document).add(GetOpenApiPage, serve_page);
        self.registered.extend(own.registered);
        let publish = move || {
            let document = document::of(&self.registered);
            [document.to_string().into(), html_page::of(&document).into()]
        };
        let published: RenderedDocument = Arc::new(LazyLock::new(Box::new(publish)));
        (self.router.merge(own.router.route_layer(Extension(Arc::clone(&published)))), published)
    }
}

impl DocumentedRoute {
    /// Returns the description of the operation.
    pub(crate) fn operation(&self) -> Operation {
        let mut operation = Operation::new(self.method, &self.path);
        (self.describe)(&mut operation);
        operation.may_fail(self.problems);
        operation.complete();
        operation
    }
}

/// Returns the OpenAPI document.
async fn serve_document(Extension(published): Extension<RenderedDocument>) -> ApiResponse<Anything> {
    ApiResponse::text(None, "application/json", published[0].clone()).described_as()
}

/// Returns the OpenAPI document as an HTML page.
async fn serve_page(Extension(published): Extension<RenderedDocument>) -> ApiResponse<Raw> {
    ApiResponse::text(None, "text/html; charset=utf-8", published[1].clone()).described_as()
}
