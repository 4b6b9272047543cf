//! Extractor for large bodies. It reads a body only after the permission of the caller was checked.

use std::marker::PhantomData;
use std::sync::Arc;

use axum::body::HttpBody as _;
use axum::extract::{FromRequest, Request};
use muster_control::Change;
use muster_raft::Proposed;

use crate::app::App;
use crate::extract::body::discard;
use crate::extract::propose::{SMALL_BYTES, unexpected};
use crate::extract::write_context::WriteContext;
use crate::openapi::{DescribeOperation, Operation};
use crate::response::problem::Problem;
use crate::server::open_request::OpenRequest;

/// A body that has not been read. `B` is its extractor, such as [`Raw`](crate::extract::body::Raw).
pub(crate) struct Upload<B>(Request, PhantomData<fn() -> B>);

impl<B: FromRequest<Arc<App>, Rejection = Problem>> Upload<B> {
    /// Wraps a request.
    pub(crate) fn new(request: Request) -> Self {
        Self(request, PhantomData)
    }

    /// Reads the body, if it is small or if the caller may make the change `outline`. This is the change of the operation
    /// without its content. It is never applied, but the audit record of a denial describes it.
    ///
    /// # Errors
    /// If the caller lacks the permission, and those of `B`.
    pub(crate) async fn read(self, app: &Arc<App>, writer: &WriteContext, outline: Change) -> Result<B, Problem> {
        self.read_for_any(app, writer, vec![outline]).await
    }

    /// Like [`Upload::read`], if the body determines the permission. One of the changes must be allowed.
    ///
    /// # Errors
    /// Those of [`Upload::read`], for the first change.
    pub(crate) async fn read_for_any(
        self,
        app: &Arc<App>,
        writer: &WriteContext,
        outlines: Vec<Change>,
    ) -> Result<B, Problem> {
        if self.0.body().size_hint().exact().is_some_and(|length| length <= SMALL_BYTES as u64) {
            return self.read_unchecked(app).await;
        }
        self.read_if_allowed(app, writer, outlines).await
    }

    /// Like [`Upload::read_for_any`], but checks the permission for a small body too. Handlers need it if they can fail
    /// before they propose their change, so that a denial still gets its audit record.
    ///
    /// # Errors
    /// Those of [`Upload::read_for_any`].
    pub(crate) async fn read_if_allowed(
        self,
        app: &Arc<App>,
        writer: &WriteContext,
        outlines: Vec<Change>,
    ) -> Result<B, Problem> {
        match check(app, writer, outlines).await {
            Ok(()) => self.read_permitted(app).await,
            Err(problem) => {
                discard(self.0, app.settings().max_body_bytes);
                Err(problem)
            }
        }
    }

    /// Reads the body of a caller whose permission the handler has checked.
    ///
    /// # Errors
    /// Those of `B`.
    pub(crate) async fn read_permitted(self, app: &Arc<App>) -> Result<B, Problem> {
        self.0.extensions().get().into_iter().for_each(OpenRequest::permit);
        self.read_unchecked(app).await
    }

    /// Reads the body within the small share of memory that needs no permission.
    ///
    /// # Errors
    /// Those of `B`.
    pub(crate) async fn read_unchecked(self, app: &Arc<App>) -> Result<B, Problem> {
        B::from_request(self.0, app).await
    }
}

async fn check(app: &App, writer: &WriteContext, outlines: Vec<Change>) -> Result<(), Problem> {
    let outlines: Vec<Change> = outlines.into_iter().map(|outline| writer.authored(outline)).collect();
    let is_allowed = |view: &muster_raft::View| outlines.iter().any(|outline| view.control.denial(outline).is_none());
    if is_allowed(&app.replica().view()) || is_allowed(&writer.read(app).await?.view) {
        return Ok(());
    }
    let Some(first) = outlines.first() else { return Ok(()) };
    app.deny(writer, first, 0).await?.map_or(Ok(()), |Proposed { index, outcome }| Err(unexpected(outcome, index)))
}

impl<B: FromRequest<Arc<App>, Rejection = Problem>> FromRequest<Arc<App>> for Upload<B> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &Arc<App>) -> Result<Self, Problem> {
        Ok(Self::new(request))
    }
}

impl<B: DescribeOperation> DescribeOperation for Upload<B> {
    fn document(operation: &mut Operation) {
        B::document(operation);
    }
}
