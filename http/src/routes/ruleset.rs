//! Rules, decoders and lists: `/v1/ruleset`, and the operations of Wazuh for single files.

mod changes;
mod file_json;
mod file_params;
pub(super) mod status;
mod wazuh_files;

use muster_control::FileKind;

use crate::routes::openapi::registry::{PathRoutes, Routes, get, post};
use file_params::{Decoders, Folder, Lists, Rules};

/// Returns the routes.
pub(super) fn router() -> Routes {
    Routes::default()
        .route(&path_of(Rules::KIND), files::<Rules>())
        .route(&path_of(Decoders::KIND), files::<Decoders>())
        .route(&path_of(Lists::KIND), files::<Lists>())
        .route("/v1/ruleset", get(status::status))
        .route("/v1/ruleset/files/{*path}", get(status::file))
        .route("/v1/ruleset/parts", post(changes::stage))
        .route("/v1/ruleset/changes", post(changes::create))
        .route("/v1/ruleset/changes/{change}", get(changes::show))
}

fn path_of(kind: FileKind) -> String {
    format!("/{}/files/{{filename}}", kind.folder())
}

fn files<F: Folder>() -> PathRoutes {
    get(wazuh_files::read::<F>).put(wazuh_files::upload::<F>).delete(wazuh_files::delete::<F>).of_upstream()
}
