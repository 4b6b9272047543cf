//! `/v1/groups/{group_id}/files/{path}`: writes and removes files of a group. In the Wazuh API, clients can only write
//! `agent.conf`.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Confirmation;
use muster_api::groups::{self as api, PutFileQuery};
use muster_control::{Change, FileContent, FilePath, GroupName, ImportPart, PutGroupFile, RemoveGroupFile};

use crate::app::App;
use crate::extract::body::{NoBody, Raw};
use crate::extract::upload::Upload;
use crate::extract::write_context::WriteContext;
use crate::request::declared::QueryOf;
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::groups::agent_conf::{
    CheckedConfiguration, ConfigurationBody, ConfigurationCheck, check_configuration, require_content, require_unmasked,
};
use crate::routes::groups::staging::{confirm, rollout_of, staged_message};
use crate::routes::import::staging::PartId;

/// Writes a file of a group.
pub(in crate::routes) async fn put_file(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams((group, path)): PathParams<(GroupName, FilePath)>,
    QueryOf(PutFileQuery { keep, part }): QueryOf<api::PutGroupFile>,
    check: ConfigurationCheck,
    upload: Upload<Raw>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let part_id = PartId::of(part)?;
    let empty = PutGroupFile { group: group.clone(), path: path.clone(), content: FileContent::default(), keep };
    let outline = match &part_id {
        Some(part_id) => part_id.staging(ImportPart::File(empty)),
        None => Change::PutGroupFile(empty),
    };
    let Raw(bytes) = upload.read(&app, &writer, outline).await?;
    let content = FileContent::new(Vec::from(bytes));
    let CheckedConfiguration { content, warnings } = if path.is_agent_conf() {
        // With `keep`, the file replaces no settings. So an import can bring the empty files of a manager.
        if !keep {
            require_content(&content)?;
        }
        check_configuration(&writer, &app, &group, ConfigurationBody::File(content), check, part_id.is_none()).await?
    } else {
        require_unmasked(&app, vec![content.clone()]).await?;
        CheckedConfiguration { content, warnings: Vec::new() }
    };
    let message = format!("File '{path}' of group '{group}' was written.");
    let put = PutGroupFile { group: group.clone(), path, content, keep };
    if let Some(part_id) = part_id {
        let stored = Confirmation::new("The file is stored until the import is committed.");
        let index = part_id.store(&app, writer, ImportPart::File(put)).await?;
        return ApiResponse::new(index, &stored.with_warnings(warnings));
    }
    let index = app.propose_whole(writer, Change::PutGroupFile(put)).await?;
    let command = rollout_of(&app, index, Some(&group)).await;
    confirm(index, &Confirmation::new(command.map_or(message, staged_message)).with_warnings(warnings), command)
}

/// Removes a file of a group.
pub(in crate::routes) async fn remove_file(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams((group, path)): PathParams<(GroupName, FilePath)>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let message = format!("File '{path}' of group '{group}' was removed.");
    let remove = RemoveGroupFile { group: group.clone(), path };
    let index = app.propose_whole(writer, Change::RemoveGroupFile(remove)).await?;
    let command = rollout_of(&app, index, Some(&group)).await;
    confirm(index, &Confirmation::new(command.map_or(message, staged_message)), command)
}
