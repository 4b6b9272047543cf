//! The route table, with the description of each operation.

use std::sync::{Arc, LazyLock};

use axum::handler::Handler;
use axum::http::Method;
use axum::routing::{MethodFilter, MethodRouter};
use axum::{Extension, Router};
use bytes::Bytes;
use muster_api::Declaration;

use super::{document, html_page};
use crate::app::App;
use crate::openapi::Operation;
use crate::openapi::handler::{DocumentedHandler, Returns};
use crate::response::api_response::ApiResponse;

/// Describes an operation by the types of its handler.
type Tell = fn(&mut Operation);

/// The operations of one path.
#[derive(Clone)]
pub(crate) struct PathRoutes {
    methods: MethodRouter<Arc<App>>,
    told: Vec<(&'static str, Tell)>,
    /// Missing part of Wazuh that the operations require.
    part: Option<&'static str>,
    /// Whether an upstream manager answers if there is one.
    is_of_upstream: bool,
}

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
    tell: Tell,
    /// Missing for operations that muster only forwards.
    pub(crate) declaration: Option<Declaration>,
    /// Missing part of Wazuh that the operation requires.
    pub(crate) part: Option<&'static str>,
    /// Whether an upstream manager answers if there is one.
    pub(crate) is_of_upstream: bool,
}

/// The JSON document and the HTML page, rendered at the first request.
pub(crate) type RenderedDocument = Arc<LazyLock<[Bytes; 2], Box<dyn FnOnce() -> [Bytes; 2] + Send>>>;

macro_rules! methods {
    ($($method:ident $name:literal;)*) => {
        $(
            #[doc = concat!("Handles `", $name, "`.")]
            pub(crate) fn $method<H, T>(handler: H) -> PathRoutes
            where
                H: Handler<T, Arc<App>> + DocumentedHandler<T>,
                T: 'static,
            {
                let methods = MethodRouter::new();
                PathRoutes { methods, told: Vec::new(), part: None, is_of_upstream: false }.$method(handler)
            }
        )*

        impl PathRoutes {
            $(
                #[doc = concat!("Also handles `", $name, "` too.")]
                pub(crate) fn $method<H, T>(mut self, handler: H) -> Self
                where
                    H: Handler<T, Arc<App>> + DocumentedHandler<T>,
                    T: 'static,
                {
                    self.told.push(($name, H::document));
                    Self { methods: self.methods.$method(handler), ..self }
                }
            )*
        }
    };
}

methods! {
    get "GET";
    post "POST";
    put "PUT";
    delete "DELETE";
}

impl PathRoutes {
    /// Marks the operations as unsupported, because they require this part of Wazuh.
    pub(crate) fn of_absent(self, part: &'static str) -> Self {
        Self { part: Some(part), ..self }
    }

    /// Marks the operations as answered by the upstream manager of the node, if there is one.
    pub(crate) fn of_upstream(self) -> Self {
        Self { is_of_upstream: true, ..self }
    }
}

impl Routes {
    /// Adds a declared operation. The handler must return its response.
    pub(crate) fn add<O, H, T>(self, operation: O, handler: H) -> Self
    where
        O: muster_api::Operation,
        H: Handler<T, Arc<App>> + DocumentedHandler<T, Output: Returns<O::Response>>,
        T: 'static,
    {
        self.add_at(O::DECLARATION.path, operation, handler)
    }

    /// Adds a declared operation at a route that has a variable in place of a fixed segment of its path.
    pub(crate) fn add_at<O, H, T>(mut self, path: &str, _: O, handler: H) -> Self
    where
        O: muster_api::Operation,
        H: Handler<T, Arc<App>> + DocumentedHandler<T, Output: Returns<O::Response>>,
        T: 'static,
    {
        let declaration = O::DECLARATION;
        let method = declaration.method.parse::<Method>().ok().and_then(|method| MethodFilter::try_from(method).ok());
        self.registered.push(DocumentedRoute {
            method: declaration.method,
            path: path.to_owned(),
            tell: H::document,
            declaration: Some(declaration),
            part: None,
            is_of_upstream: false,
        });
        let methods = axum::routing::on(method.expect("the declared method exists"), handler);
        Self { router: self.router.route(path, methods), ..self }
    }

    /// Adds a path and its operations.
    pub(crate) fn route(mut self, path: &str, on: PathRoutes) -> Self {
        self.register(path, &on);
        Self { router: self.router.route(path, on.methods), ..self }
    }

    /// Adds the routes of another table.
    pub(crate) fn merge(mut self, other: Self) -> Self {
        self.registered.extend(other.registered);
        Self { router: self.router.merge(other.router), ..self }
    }

    /// Adds the routes for the document and its HTML page. Returns the router and the lazily rendered document.
    pub(crate) fn published(mut self) -> (Router<Arc<App>>, RenderedDocument) {
        let [json, html] = [("/openapi.json", get(tell_document)), ("/docs", get(tell_page))];
        [&json, &html].into_iter().for_each(|(path, on)| self.register(path, on));
        let publish = move || {
            let document = document::of(&self.registered);
            [document.to_string().into(), html_page::of(&document).into()]
        };
        let published: RenderedDocument = Arc::new(LazyLock::new(Box::new(publish)));
        let router = [json, html].into_iter().fold(self.router, |router, (path, on)| {
            router.route(path, on.methods.layer(Extension(Arc::clone(&published))))
        });
        (router, published)
    }

    fn register(&mut self, path: &str, on: &PathRoutes) {
        let registered = |(method, tell): &(&'static str, Tell)| DocumentedRoute {
            method,
            path: path.to_owned(),
            tell: *tell,
            declaration: None,
            part: on.part,
            is_of_upstream: on.is_of_upstream,
        };
        self.registered.extend(on.told.iter().map(registered));
    }
}

impl DocumentedRoute {
    /// Returns the description of the operation.
    pub(crate) fn operation(&self) -> Operation {
        let mut operation = Operation::new(self.method, &self.path);
        (self.tell)(&mut operation);
        operation.complete();
        operation
    }
}

/// Returns the OpenAPI document.
async fn tell_document(Extension(published): Extension<RenderedDocument>) -> ApiResponse {
    ApiResponse::text(None, "application/json", published[0].clone())
}

/// Returns the OpenAPI document as an HTML page.
async fn tell_page(Extension(published): Extension<RenderedDocument>) -> ApiResponse {
    ApiResponse::text(None, "text/html; charset=utf-8", published[1].clone())
}
