//! Rules, decoders and lists: `/v1/ruleset`, and the operations of Wazuh for single files.

pub(super) mod changes;
mod file_json;
mod file_params;
mod file_syntax;
pub(super) mod status;
mod wazuh_files;

use muster_api::wazuh::ruleset as compatible;

use crate::routes::openapi::registry::Routes;
use file_params::{Decoders, Lists, Rules};

/// Returns the routes.
pub(super) fn router() -> Routes {
    Routes::default()
        .add_upstream(compatible::GetRuleFile, wazuh_files::read::<Rules>)
        .add_upstream(compatible::UploadRuleFile, wazuh_files::upload::<Rules>)
        .add_upstream(compatible::RemoveRuleFile, wazuh_files::delete::<Rules>)
        .add_upstream(compatible::GetDecoderFile, wazuh_files::read::<Decoders>)
        .add_upstream(compatible::UploadDecoderFile, wazuh_files::upload::<Decoders>)
        .add_upstream(compatible::RemoveDecoderFile, wazuh_files::delete::<Decoders>)
        .add_upstream(compatible::GetListFile, wazuh_files::read::<Lists>)
        .add_upstream(compatible::UploadListFile, wazuh_files::upload::<Lists>)
        .add_upstream(compatible::RemoveListFile, wazuh_files::delete::<Lists>)
}
