//! Steps of an agent upgrade (`docs/internals/agent-protocol.md`, section 5). The agent writes the package to a new file, checks
//! its checksum and installs it.
//!
//! Wazuh also locks restarts of the agent during the upgrade. muster does not use this step, because the agent would
//! drop restarts that are ordered during the transfer. The agent's delivery queue already delays other restarts until
//! the installation has ended.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_control::AgentVersion;
use serde::Deserialize;
use serde_json::{Value, json};

use super::event::Event;
use super::to_agent::Component;

/// First version whose agents have an upgrade component, which reads JSON.
const JSON_SINCE: AgentVersion = AgentVersion::new(4, 1, 0);

/// Prefix of the event with the result of an upgrade.
const RESULT: &[u8] = b"upgrade_module:";

/// One step of an upgrade. Each step is a request with a reply: see [`step_reply`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpgradeStep<'a> {
    /// Creates a file, or empties an existing one with this name.
    Open(&'a str),
    /// Appends to the file.
    Write(&'a str, &'a [u8]),
    /// Closes the file.
    Close(&'a str),
    /// Requests the SHA-1 of the file.
    Checksum(&'a str),
    /// Installs the file with a program that it contains. The agent restarts.
    Install(&'a str, &'a str),
    /// Acknowledges the result that [`upgrade_result`] reads. Without it, the agent repeats the result.
    Forget,
}

impl UpgradeStep<'_> {
    /// Returns the component and the command of the request, in the format for agents of this version. They follow the
    /// request number.
    pub fn request(&self, version: AgentVersion) -> Vec<u8> {
        let (component, command) = if version < JSON_SINCE {
            (Component::Com, self.words())
        } else {
            let (command, parameters) = self.object();
            let body = json!({ "command": command, "parameters": parameters });
            (Component::Upgrade, body.to_string().into_bytes())
        };
        [component.as_str().as_bytes(), b" ", &command].concat()
    }

    fn words(&self) -> Vec<u8> {
        match self {
            Self::Open(file) => format!("open wb {file}").into_bytes(),
            Self::Write(file, content) => [format!("write {} {file} ", content.len()).as_bytes(), content].concat(),
            Self::Close(file) => format!("close {file}").into_bytes(),
            Self::Checksum(file) => format!("sha1 {file}").into_bytes(),
            Self::Install(file, installer) => format!("upgrade {file} {installer}").into_bytes(),
            Self::Forget => b"upgrade_result".to_vec(),
        }
    }

    fn object(&self) -> (&'static str, Value) {
        match self {
            Self::Open(file) => ("open", json!({ "mode": "wb", "file": file })),
            Self::Write(file, content) => {
                let length = content.len();
                ("write", json!({ "buffer": STANDARD.encode(content), "length": length, "file": file }))
            }
            Self::Close(file) => ("close", json!({ "file": file })),
            Self::Checksum(file) => ("sha1", json!({ "file": file })),
            Self::Install(file, installer) => ("upgrade", json!({ "file": file, "installer": installer })),
            Self::Forget => ("clear_upgrade_result", json!({})),
        }
    }
}

/// Parses the reply to a step. Returns the requested checksum or another word.
///
/// # Errors
/// The reason that the agent reports.
pub fn step_reply(body: &[u8]) -> Result<String, String> {
    #[derive(Deserialize)]
    struct Reply {
        error: i64,
        message: String,
    }
    if let Ok(Reply { error, message }) = serde_json::from_slice(body) {
        return if error == 0 { Ok(message) } else { Err(message) };
    }
    let text = String::from_utf8_lossy(body);
    match text.strip_prefix("ok") {
        Some(output) => Ok(output.trim().to_owned()),
        None => Err(text.strip_prefix("err").unwrap_or(&text).trim().to_owned()),
    }
}

/// Error of every step in the first 30 s after the agent's modules have started.
pub const UPGRADES_NOT_READY: &str = "Upgrade module is disabled or not ready yet";

/// Returns the result of an upgrade, if the event contains one. Agents of version 4.1 or later send it after their
/// restart.
pub fn upgrade_result(event: &Event<'_>) -> Option<Result<(), String>> {
    #[derive(Deserialize)]
    struct Body {
        command: String,
        parameters: Parameters,
    }
    #[derive(Deserialize)]
    struct Parameters {
        #[serde(default)]
        message: String,
        status: String,
    }
    let body = event.text.strip_prefix(RESULT).filter(|_| event.queue == b'u')?;
    let Body { command, parameters } = serde_json::from_slice(body).ok()?;
    match (command.as_str(), parameters.status.as_str()) {
        ("upgrade_update_status", "Done") => Some(Ok(())),
        ("upgrade_update_status", "Failed") => Some(Err(parameters.message)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEW: AgentVersion = AgentVersion::new(4, 14, 7);
    const OLD: AgentVersion = AgentVersion::new(3, 13, 6);

    #[test]
    fn upgrade_step_format_depends_on_the_agent_version() {
        let text = |step: UpgradeStep<'_>, version| String::from_utf8(step.request(version)).unwrap();
        assert_eq!(text(UpgradeStep::Open("a.wpk"), OLD), "com open wb a.wpk");
        assert_eq!(text(UpgradeStep::Write("a.wpk", b"xyz"), OLD), "com write 3 a.wpk xyz");
        assert_eq!(text(UpgradeStep::Install("a.wpk", "upgrade.sh"), OLD), "com upgrade a.wpk upgrade.sh");
        let json = |step| {
            let text = text(step, NEW);
            serde_json::from_str::<Value>(text.strip_prefix("upgrade ").unwrap()).unwrap()
        };
        let parameters = json!({ "buffer": "eHl6", "length": 3, "file": "a.wpk" });
        assert_eq!(json(UpgradeStep::Write("a.wpk", b"xyz")), json!({ "command": "write", "parameters": parameters }));
        assert_eq!(json(UpgradeStep::Forget), json!({ "command": "clear_upgrade_result", "parameters": {} }));
    }

    #[test]
    fn text_and_json_step_replies_are_parsed() {
        for (body, expected) in [
            (&br#"{"error":0,"message":"ok","data":[]}"#[..], Ok("ok")),
            (br#"{"error":2,"message":"Command not found","data":[]}"#, Err("Command not found")),
            (b"ok 2fd4e1c6", Ok("2fd4e1c6")),
            (b"ok ", Ok("")),
            (b"err Connection refused", Err("Connection refused")),
            (b"", Err("")),
        ] {
            assert_eq!(step_reply(body), expected.map(str::to_owned).map_err(str::to_owned));
        }
    }

    #[test]
    fn upgrade_result_is_read_from_an_event() {
        let read = |queue, status: &str| {
            let body = json!({ "command": "upgrade_update_status", "parameters": {
                "error": 0, "message": "why", "status": status } });
            let text = format!("upgrade_module:{body}").into_bytes();
            upgrade_result(&Event { queue, text: &text })
        };
        assert_eq!(read(b'u', "Done"), Some(Ok(())));
        assert_eq!(read(b'u', "Failed"), Some(Err("why".into())));
        assert_eq!((read(b'u', "In progress"), read(b'1', "Done")), (None, None), "a log line is not a result");
        assert_eq!(upgrade_result(&Event { queue: b'u', text: b"upgrade_module:{" }), None);
    }
}
