//! Check of a group's `agent.conf`, as agents read it (`docs/reference/agent-conf.md`).

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::HeaderName;
use axum::http::request::Parts;
use muster_control::{Action, FileContent, GroupName, Resource};
use muster_wazuh::agent_conf::{AgentConf, Severity, from_upload, is_empty_file};
use serde_json::Value;

use crate::app::App;
use crate::extract::write_context::WriteContext;
use crate::openapi::{DescribeOperation, Operation, schema};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::secrets::{MaskedUpload, check_unmasked};

/// Header that accepts a configuration although agents reject it.
const CHECK: HeaderName = HeaderName::from_static("muster-configuration-check");

/// Largest number of findings in an error response.
const FINDINGS_LIMIT: usize = 10;

/// Time to parse and check a file, compared with the time to hash it.
pub(crate) const PARSE_COST: usize = 10;

/// What happens to a configuration that agents can parse but reject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConfigurationCheck {
    /// It is refused.
    Enforce,
    /// It is stored, and the response lists the findings.
    Warn,
}

/// Format in which a client sends a configuration.
#[derive(Clone, Debug)]
pub(crate) enum ConfigurationBody {
    /// XML, as clients of the Wazuh API send it.
    Xml(String),
    /// The bytes for the agents.
    File(FileContent),
}

/// A configuration that may be stored.
pub(crate) struct CheckedConfiguration {
    /// The bytes for the agents.
    pub(crate) content: FileContent,
    /// Findings that do not prevent this.
    pub(crate) warnings: Vec<String>,
}

impl ConfigurationBody {
    fn len(&self) -> usize {
        match self {
            Self::Xml(text) => text.len(),
            Self::File(content) => content.len(),
        }
    }

    /// Checks the configuration. Agents keep their old settings if they reject a file, so only the client can decide to
    /// store one. A file that agents cannot parse, or that crashes them, is always refused.
    fn check(self, check: ConfigurationCheck) -> Result<CheckedConfiguration, Problem> {
        let refused = |code, error: &dyn std::fmt::Display| Problem::refused_for(code, error.to_string());
        let (content, unreadable) = match self {
            Self::Xml(body) if is_multipart_form(&body) => {
                let error = "the body is form data: send the file itself, for example with curl --data-binary @FILE";
                return Err(refused(ErrorCode::MalformedXml, &error));
            }
            Self::Xml(body) => {
                let upload = from_upload(&body).map_err(|error| refused(ErrorCode::ConfigurationRefused, &error))?;
                let code = if upload.is_xml { ErrorCode::ConfigurationRefused } else { ErrorCode::MalformedXml };
                (FileContent::new(upload.text.into_bytes()), code)
            }
            Self::File(content) => (content, ErrorCode::MalformedXml),
        };
        check_unmasked(&content).map_err(|error| refused(ErrorCode::ConfigurationRefused, &error))?;
        let findings = AgentConf::parse(&content).map_err(|error| refused(unreadable, &error))?.check();
        let fatal = match findings.worst() {
            Some(Severity::Crash) => Some((ErrorCode::ConfigurationCrash, Severity::Crash)),
            Some(Severity::Rejected) if check == ConfigurationCheck::Enforce => {
                Some((ErrorCode::ConfigurationRefused, Severity::Rejected))
            }
            _ => None,
        };
        match fatal {
            Some((code, severity)) => Err(refused(code, &findings.report(severity, FINDINGS_LIMIT).join("; "))),
            None => Ok(CheckedConfiguration { content, warnings: findings.report(Severity::Ignored, usize::MAX) }),
        }
    }
}

/// Returns whether a body is a multipart form, as from `curl -F`. Agents would skip its headers, and read the rest.
fn is_multipart_form(body: &str) -> bool {
    body.trim_start().starts_with("--") && body.contains("Content-Disposition: form-data")
}

/// Checks that a file that replaces a configuration is not empty. A failed export must not erase the settings of a group.
///
/// # Errors
/// If the file has nothing but white space and a byte order mark.
pub(crate) fn require_content(file: &[u8]) -> Result<(), Problem> {
    if is_empty_file(file) {
        let detail = "the file is empty: to remove all settings of the group, send <agent_config></agent_config>";
        return Err(Problem::refused_for(ErrorCode::BodyMissing, detail));
    }
    Ok(())
}

/// Checks that files of a group do not replace credentials with their mask. [`check_configuration`] includes this.
///
/// # Errors
/// If one of them does.
pub(crate) async fn require_unmasked(app: &App, files: Vec<FileContent>) -> Result<(), Problem> {
    let cost = cost(files.iter().map(|file| file.len()).sum());
    let refused = |error: MaskedUpload| Problem::refused_for(ErrorCode::ConfigurationRefused, error.to_string());
    let check = move |_: &_| files.iter().try_for_each(|file| check_unmasked(file)).map_err(refused);
    app.scan(app.replica().view(), cost, check).await.map_err(Problem::before_change)
}

/// Checks the configuration of a group. This takes time, so the permission of the caller is checked first.
///
/// `needs_group` is `false` for a part of an import, because the import can create the group.
///
/// # Errors
/// If the caller lacks the permission, if the group does not exist, or if the configuration may not be stored.
pub(crate) async fn check_configuration(
    writer: &WriteContext,
    app: &App,
    group: &GroupName,
    body: ConfigurationBody,
    check: ConfigurationCheck,
    needs_group: bool,
) -> Result<CheckedConfiguration, Problem> {
    let caller = writer.read(app).await?;
    caller.authorize(Action::GroupUpdateConfig, Resource::Group(group)).map_err(Problem::before_change)?;
    if needs_group {
        caller.require_group(group)?;
    }
    let cost = cost(body.len());
    app.scan(caller.view, cost, move |_| body.check(check)).await.map_err(Problem::before_change)
}

/// Returns the blocks of a configuration in the form of the Wazuh API.
///
/// # Errors
/// If agents cannot parse the file, or if the form is too large.
pub(crate) fn blocks(content: &[u8]) -> Result<Vec<Value>, Problem> {
    let unreadable = |error: &dyn std::fmt::Display| Problem::refused_for(ErrorCode::Unreadable, error.to_string());
    AgentConf::parse(content).map_err(|error| unreadable(&error))?.to_json().map_err(|error| unreadable(&error))
}

/// Returns the cost of parsing a file, as a number of agents for [`App::scan`].
pub(crate) fn cost(bytes: usize) -> usize {
    App::bytes_cost(bytes.saturating_mul(PARSE_COST))
}

impl FromRequestParts<Arc<App>> for ConfigurationCheck {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &Arc<App>) -> Result<Self, Problem> {
        match parts.headers.get(CHECK).map(|value| value.as_bytes()) {
            None | Some(b"enforce") => Ok(Self::Enforce),
            Some(b"warn") => Ok(Self::Warn),
            Some(_) => Err(Problem::schema("header 'muster-configuration-check' must be 'enforce' or 'warn'")),
        }
    }
}

impl DescribeOperation for ConfigurationCheck {
    fn document(operation: &mut Operation) {
        operation.takes_header("Muster-Configuration-Check", schema::words(["enforce", "warn"]));
    }
}
