//! `/v1/imports/{import}`: imports in parts. The cluster stores the parts, and imports all of them or none.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Confirmation;
use muster_api::import::{self as api, CommitImportQuery, ImportCommitResult, PartQuery};
use muster_control::{Change, CommitImport, IdempotencyKey, ImportPart, LogIndex, Outcome, Shared, StageImport};
use muster_raft::Proposed;

use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::propose::unexpected;
use crate::extract::write_context::WriteContext;
use crate::request::declared::QueryOf;
use crate::request::format;
use crate::request::params::{NoParams, Params, PathParams};
use crate::request::query::check;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::import::agent_change::conflict;
use crate::routes::import::security_change::object_conflict;

/// Import and part number of a request. The part has no effect before the import is committed.
pub(in crate::routes) struct PartId {
    pub(in crate::routes) import: IdempotencyKey,
    pub(in crate::routes) number: u32,
}

/// Parses the parameter `import`.
///
/// # Errors
/// If the name has another format.
pub(in crate::routes) fn import_key(name: &str) -> Result<IdempotencyKey, Problem> {
    check("import", name, format::NAMES).map(|()| IdempotencyKey::of(name))
}

impl PartId {
    /// Returns `None` if the request is not a part of an import.
    ///
    /// # Errors
    /// If the query has only one of both parameters, or an invalid name.
    pub(crate) fn of(query: PartQuery) -> Result<Option<Self>, Problem> {
        match (query.import, query.part) {
            (Some(import), Some(number)) => Ok(Some(Self { import: import_key(&import)?, number })),
            (None, None) => Ok(None),
            _ => Err(Problem::schema("query parameters 'import' and 'part' must be used together")),
        }
    }

    /// Stores a part of the import.
    ///
    /// # Errors
    /// If the part was not stored.
    pub(crate) async fn store(self, app: &App, writer: WriteContext, part: ImportPart) -> Result<LogIndex, Problem> {
        app.propose_whole(writer, self.staging(part)).await
    }

    /// Returns the change that stores a part.
    pub(crate) fn staging(&self, part: ImportPart) -> Change {
        Change::StageImport(StageImport { import: self.import, number: self.number, part: Shared::new(part) })
    }
}

/// Commits all parts of an import, or none of them.
pub(in crate::routes) async fn commit(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(import): PathParams<IdempotencyKey>,
    QueryOf(CommitImportQuery { parts }): QueryOf<api::CommitImport>,
    _: NoBody,
) -> Result<ApiResponse<ImportCommitResult>, Problem> {
    let change = Change::CommitImport(CommitImport { import, parts });
    let Proposed { index, outcome } = app.propose(writer, change).await?;
    let result = match outcome {
        Outcome::Imported(result) => result,
        other => return Err(unexpected(other, index)),
    };
    let objects = result.objects.iter();
    let response = ImportCommitResult {
        stopped_by: result.stopped_by,
        agents: result.agents.iter().map(conflict).collect(),
        file: result.file.map(|refusal| refusal.to_string()),
        objects: objects.map(object_conflict).collect(),
    };
    ApiResponse::new(index, &response)
}

/// Discards the stored parts of an import.
pub(in crate::routes) async fn discard(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(import): PathParams<IdempotencyKey>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let index = app.propose_whole(writer, Change::DiscardImport(import)).await?;
    ApiResponse::new(index, &Confirmation::new("The parts of the import are discarded."))
}
