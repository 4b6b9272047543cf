//! Agent packages: transfer and installation (`docs/internals/agent-protocol.md`, section 5).

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_wazuh::v4::UPGRADES_NOT_READY;
use serde_json::Value;
use sha1::{Digest as _, Sha1};

use crate::release::Release;

/// File with the certificate authority for agents that are upgraded to version 5.0 or later
/// (`docs/internals/agent-protocol-5.md`, section 7.1).
const ROOT_CA: &str = "root-ca.pem";

/// Largest size of this file, in bytes.
const MAX_ROOT_CA: usize = 64 << 10;

/// Message after a successful upgrade, since version 4.1.
const DONE: &[u8] = br#"u:upgrade_module:{"command":"upgrade_update_status","parameters":{"error":0,"message":"Upgrade was successful","status":"Done"}}"#;

/// Message after a failed one.
const FAILED: &[u8] = br#"u:upgrade_module:{"command":"upgrade_update_status","parameters":{"error":2,"message":"Upgrade procedure exited with error code","status":"Failed"}}"#;

/// Result of an upgrade step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Reply to the request.
    Replied(Vec<u8>),
    /// The agent installs the package. Then a process with this version starts.
    Installs(Release),
}

/// Received files, complete or not, by name.
#[derive(Debug, Default)]
pub(super) struct Packages {
    files: BTreeMap<String, ReceivedFile>,
    /// Report about an upgrade. The agent repeats it until the manager acknowledges it.
    pub(super) report: Option<&'static [u8]>,
    /// Whether the upgrade module still refuses packages.
    pub(super) is_starting: bool,
}

/// A received file. Of packages, only the checksum is stored.
#[derive(Debug, Default)]
struct ReceivedFile {
    checksum: Sha1,
    bytes: usize,
    /// Content of the file with the certificate authority.
    root_ca: Vec<u8>,
}

impl Packages {
    /// Stores the result of an upgrade for the manager.
    pub(super) fn finish(&mut self, is_done: bool) {
        self.report = Some(if is_done { DONE } else { FAILED });
    }

    /// Removes and returns the certificate authority that the manager delivered with a package.
    pub(super) fn take_root_ca(&mut self) -> Option<Vec<u8>> {
        self.files.remove(ROOT_CA).map(|file| file.root_ca)
    }

    /// Executes a request. Returns `None` if it is not part of an upgrade.
    pub(super) fn take(&mut self, component: &str, command: &[u8]) -> Option<Step> {
        match component {
            "upgrade" => Some(self.take_json(&serde_json::from_slice(command).ok()?)),
            "com" => self.take_text(command),
            _ => None,
        }
    }

    fn take_json(&mut self, body: &Value) -> Step {
        let parameters = &body["parameters"];
        let text = |name: &str| parameters[name].as_str().unwrap_or_default();
        let done = match body["command"].as_str().unwrap_or_default() {
            "clear_upgrade_result" => {
                self.report = None;
                Ok("ok".to_owned())
            }
            _ if self.is_starting => Err(UPGRADES_NOT_READY),
            "write" => STANDARD.decode(text("buffer")).map_err(|_| "not base64").and_then(|part| {
                let is_whole = parameters["length"].as_u64() == Some(part.len() as u64);
                if is_whole { self.write(text("file"), &part) } else { Err("another length") }
            }),
            "upgrade" => match self.release(text("file")) {
                Ok(release) => return Step::Installs(release),
                Err(why) => Err(why),
            },
            command => self.handle(command, text("file")),
        };
        let (error, message) = done.map_or_else(|why| (1, why.to_owned()), |text| (0, text));
        Step::Replied(serde_json::json!({ "error": error, "message": message, "data": [] }).to_string().into_bytes())
    }

    fn take_text(&mut self, command: &[u8]) -> Option<Step> {
        let mut words = command.splitn(4, |byte| *byte == b' ');
        let mut word = || str::from_utf8(words.next().unwrap_or_default()).unwrap_or_default();
        let done = match (word(), word()) {
            ("open", "wb") => self.handle("open", word()),
            ("write", length) => {
                let file = word();
                let part = words.next().unwrap_or_default();
                let is_whole = length.parse() == Ok(part.len());
                if is_whole { self.write(file, part) } else { Err("another length") }
            }
            (step @ ("close" | "sha1"), file) => self.handle(step, file),
            ("upgrade", file) => match self.release(file) {
                Ok(release) => return Some(Step::Installs(release)),
                Err(why) => Err(why),
            },
            _ => return None,
        };
        Some(Step::Replied(done.map_or_else(|why| format!("err {why}"), |text| format!("ok {text}")).into_bytes()))
    }

    fn handle(&mut self, step: &str, file: &str) -> Result<String, &'static str> {
        match step {
            "open" => {
                self.files.insert(file.to_owned(), ReceivedFile::default());
                Ok("ok".to_owned())
            }
            "close" | "sha1" => {
                let received = self.files.get(file).ok_or("no such file")?;
                Ok(if step == "close" { "ok".to_owned() } else { hex::encode(received.checksum.clone().finalize()) })
            }
            _ => Err("Command not found"),
        }
    }

    fn write(&mut self, name: &str, part: &[u8]) -> Result<String, &'static str> {
        let file = self.files.get_mut(name).ok_or("no such file")?;
        file.checksum.update(part);
        file.bytes += part.len();
        if name == ROOT_CA {
            if file.bytes > MAX_ROOT_CA {
                return Err("file too large");
            }
            file.root_ca.extend_from_slice(part);
        }
        Ok("ok".to_owned())
    }

    /// Returns the version of a package from its name.
    fn release(&self, name: &str) -> Result<Release, &'static str> {
        self.files.get(name).filter(|file| file.bytes > 0).ok_or("no such file")?;
        let version = name.split('_').find_map(|part| part.strip_prefix('v')?.parse::<Release>().ok());
        version.ok_or("Could not verify signature")
    }
}

#[cfg(test)]
mod tests {
    use muster_wazuh::v4::{AgentVersion, UpgradeStep, step_reply};

    use super::*;

    const NAME: &str = "wazuh_agent_v4.14.9_linux_x86_64.deb.wpk";

    #[test]
    fn package_is_installed_in_both_message_formats() {
        for version in [AgentVersion::new(3, 13, 6), AgentVersion::new(4, 14, 7)] {
            let mut packages = Packages::default();
            let mut step = |step: UpgradeStep<'_>| {
                let request = step.request(version);
                let (component, command) = request.split_at(request.iter().position(|byte| *byte == b' ').unwrap());
                packages.take(str::from_utf8(component).unwrap(), &command[1..]).unwrap()
            };
            let reply = |step| match step {
                Step::Replied(body) => step_reply(&body),
                Step::Installs(_) => panic!("expected a reply"),
            };
            assert!(reply(step(UpgradeStep::Install(NAME, "upgrade.sh"))).is_err());
            reply(step(UpgradeStep::Open(NAME))).unwrap();
            reply(step(UpgradeStep::Write(NAME, b"new "))).unwrap();
            reply(step(UpgradeStep::Write(NAME, b"agent"))).unwrap();
            reply(step(UpgradeStep::Close(NAME))).unwrap();
            let checksum = reply(step(UpgradeStep::Checksum(NAME))).unwrap();
            assert_eq!(checksum, "66dd01f41512f72973be36ccabeb19788b1f3a33");
            reply(step(UpgradeStep::Open(ROOT_CA))).unwrap();
            reply(step(UpgradeStep::Write(ROOT_CA, b"a certificate"))).unwrap();
            reply(step(UpgradeStep::Close(ROOT_CA))).unwrap();
            assert_eq!(step(UpgradeStep::Install(NAME, "upgrade.sh")), Step::Installs("4.14.9".parse().unwrap()));
            assert_eq!(packages.take_root_ca().as_deref(), Some(&b"a certificate"[..]));
        }
    }
}
