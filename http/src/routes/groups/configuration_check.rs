//! `POST /v1/agent-conf/check`

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use muster_api::groups::{ConfigurationFinding, ConfigurationFindings};
use muster_control::{Action, Resource};
use muster_raft::View;
use muster_wazuh::agent_conf::{AgentConf, Severity};

use crate::app::App;
use crate::extract::body::Raw;
use crate::extract::read_context::ReadContext;
use crate::extract::upload::Upload;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::groups::agent_conf;
use crate::server::open_request::OpenRequest;

/// Memory for one parsed tag or attribute and its finding, in bytes.
const MARKUP_BYTES: usize = 256;

/// Checks a configuration for agents, and stores nothing. It needs no permission, but callers that may configure no
/// group have little memory for it.
pub(in crate::routes) async fn check(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Extension(open): Extension<OpenRequest>,
    upload: Upload<Raw>,
) -> Result<ApiResponse<ConfigurationFindings>, Problem> {
    let scope = caller.scope(Action::GroupUpdateConfig);
    let may_configure = caller.view.control.groups().any(|group| scope.allows(Resource::Group(&group.name)));
    let Raw(text) =
        if may_configure { upload.read_permitted(&app).await? } else { upload.read_unchecked(&app).await? };
    if !may_configure {
        open.take_memory(text.iter().filter(|byte| b"<=".contains(byte)).count() * MARKUP_BYTES)?;
    }
    app.scan(caller.view, agent_conf::cost(text.len()), move |view: &View| {
        let findings = findings(&text);
        let accepted = !findings.iter().any(|finding| finding.is_fatal);
        ApiResponse::new(view.index, &ConfigurationFindings { accepted, findings, index: view.index.get() })
    })
    .await
}

/// Returns what agents do not accept in a file, in the order of the lines.
pub(in crate::routes) fn findings(text: &[u8]) -> Vec<ConfigurationFinding> {
    let conf = match AgentConf::parse(text) {
        Ok(conf) => conf,
        Err(error) => {
            let (line, message, effect) = (error.line, error.cause.to_string(), Severity::Rejected.to_string());
            return vec![ConfigurationFinding { line, option: None, message, effect, is_fatal: true }];
        }
    };
    let findings = conf.check();
    let reported = findings.list().iter().map(|finding| ConfigurationFinding {
        line: finding.line,
        option: Some(finding.option.clone()).filter(|option| !option.is_empty()),
        message: finding.message.clone(),
        effect: finding.severity.to_string(),
        is_fatal: finding.severity >= Severity::Rejected,
    });
    let mut reported: Vec<ConfigurationFinding> = reported.collect();
    reported.sort_by_key(|finding| finding.line);
    reported
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_error_has_its_line_and_its_effect() {
        let found = findings(b"<agent_config>\n<syscheck>\n<disabled>maybe</disabled>\n</syscheck>\n</agent_config>");
        assert_eq!((found.len(), found[0].line, found[0].is_fatal), (1, 3, true), "{found:?}");
        let found = findings(b"<agent_config>\n<syscheck>\n</agent_config>");
        assert_eq!((found.len(), found[0].line, found[0].is_fatal), (1, 3, true), "{found:?}");
        assert_eq!(findings(muster_control::EMPTY_AGENT_CONF.as_bytes()), []);
    }
}
