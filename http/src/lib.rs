//! The HTTP side of a node: the Wazuh 4.x REST API, muster's own API under `/v1`, health probes and metrics.
//!
//! [`Api`] serves them over TLS. The middleware (`server/middleware.rs`) applies limits, common headers and the error
//! format. The route table (`routes.rs`) selects the handler, which reads a state view or proposes a change.
//! [`AgentQueryClient`] sends queries to agents. `routes/proxy/` forwards requests to an upstream Wazuh manager, if one
//! is configured.
//!
//! The Wazuh API rejects unknown query parameters, so muster's own options are headers:
//!
//! - `Muster-Consistency`, in requests: `linearizable` (default) or `stale`. Write requests reject `stale`.
//! - `Muster-Revision`, in requests: `keep` pins the state of the first page. The value of its `Muster-Index` then
//!   selects this state for further pages, on the same node. A pin lasts 10 minutes; a user has at most 2. After that
//!   the status is 410.
//! - `Muster-Configuration-Check`, in uploads of an `agent.conf`: `enforce` (default) or `warn`. `warn` also stores a
//!   file that agents reject, and the response lists the findings.
//! - `Muster-Selection`, in changes of listed agents: the query by which the client has selected them, such as
//!   `group=db`. The audit record contains it.
//! - `Muster-Index`, in responses: log index of the state that was read, or of the change.
//! - `Muster-Command`, in responses: id of the new command, see `/v1/commands/{id}`.
//!
//! `GET /v1/watch` streams changes; the event ids are log indexes. [`RecordFeed`] returns the same changes for files
//! and syslog. A problem of type `/problems/not-applied` changed nothing. After `/problems/outcome-unknown` the change
//! may have been applied.
//!
//! A folder imports only from folders below it in this order: `routes`, `extract`, `server`, `list`, `request`,
//! `openapi` with `auth` and `limits`, `response`, `upstream`. `tests/tests/repository/module_layers.rs` checks this.

mod agent_index;
mod agent_query;
mod api;
mod app;
mod audit_reporter;
mod auth;
mod config;
mod extract;
mod fair_queue;
mod leader_tasks;
mod limits;
mod list;
mod metrics;
mod node_origin;
mod openapi;
mod pinned_views;
mod process_log;
mod promotion;
mod request;
mod response;
mod routes;
mod server;
mod tls;
mod upstream;

pub use agent_query::{AgentQueryClient, AgentQueryError, AgentReplyFuture, ComponentQuery, MessageCounts};
pub use api::Api;
pub use app::StartError;
pub use auth::password::{HashError, hash_password, is_password};
pub use auth::token::{SigningKeyError, generate_signing_key};
pub use config::{
    AgentAddress, ApiConfig, ApiSettings, EnrollmentCertificate, EnrollmentLineWriter, JoinSigner, ManagerSettings,
    MissingPackage, NodeHost, NotAnAgentAddress, OidcConfig, OidcSettings, PackageCheck, RestartHandler, ScanDatabase,
    StoredScan,
};
pub use metrics::sample_metrics;
pub use node_origin::{NodeOrigin, NotAnOrigin};
pub use process_log::{LogLevel, LogLine, ProcessLog};
pub use routes::openapi_document;
pub use routes::watch::record_feed::RecordFeed;
pub use routes::watch::records::{NotAPosition, Record, RecordBatch, RecordKind, RecordPosition};
pub use tls::{ApiTls, TlsError, TlsIdentity};
pub use upstream::{TrustError, UpstreamConfig, UpstreamError};
