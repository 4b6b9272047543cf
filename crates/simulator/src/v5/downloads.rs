//! Downloads of group files and upgrade packages (`docs/internals/agent-protocol-5.md`, sections 5 and 6.5).

use std::time::Duration;

use muster_wazuh::refused_files;
use muster_wazuh::v5::config_hash;
use serde_json::json;

use super::behaviour::{HttpsBehaviour, Work};
use super::process::Cause;
use super::task::Package;
use crate::bundle::BundleReader;
use crate::https::request::Outcome;
use crate::release::Release;
use crate::stats::Count;

/// Timeout for a download.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Attempts for a download.
const ATTEMPTS: u32 = 2;

impl HttpsBehaviour {
    /// Requests the missing group files.
    pub(super) fn request_files(&mut self) {
        let token = self.process.files.as_ref().map(|(files, _)| files.token.clone());
        self.download(Work::Files, "config", &token.unwrap_or_default());
    }

    /// Requests the missing package.
    pub(super) fn request_package(&mut self) {
        let file = self.process.package.as_ref().map(|(package, _)| package.file.clone());
        self.download(Work::Package, "wpk", &file.unwrap_or_default());
    }

    fn download(&mut self, work: Work, kind: &str, id: &str) {
        let message = json!({ "resource_type": kind, "resource_id": id });
        self.post(work, "/download", message.to_string().into_bytes(), TIMEOUT);
    }

    /// Handles the response to a request for group files. The agent reloads to use them. If it rejects them, it keeps
    /// them and reports that with its next events.
    pub(super) fn on_files_response(&mut self, outcome: Outcome, body: &[u8]) {
        let Some((files, attempts)) = self.process.files.take() else { return };
        if outcome != Outcome::Done {
            let attempts = self.retry(attempts, ATTEMPTS, outcome);
            // After the last attempt, the next response to a notify message names the files again.
            self.process.files = (outcome != Outcome::Refused && attempts.failed > 0).then_some((files, attempts));
            return;
        }
        let mut reader = BundleReader::default();
        reader.feed(body);
        let bundle = reader.finish().filter(|_| config_hash([body]) == files.hash && !self.faults.rejects_files);
        let Some(bundle) = bundle else { return self.stats.add(Count::PushesRefused) };
        self.stats.files_stored(&bundle, self.now);
        self.files = Some(files.hash);
        self.process.has_rejected_files = bundle.rejected.is_some();
        if let Some(part) = bundle.rejected {
            self.process.events.push(&refused_files::payload(part), self.now, self.config.timings.notify);
        } else {
            self.configured();
            self.reload();
        }
    }

    /// Handles the response to a request for a package. `sha1` is the checksum of the package.
    pub(super) fn on_package_response(&mut self, outcome: Outcome, sha1: &[u8]) {
        let Some((package, attempts)) = self.process.package.take() else { return };
        if outcome != Outcome::Done && outcome != Outcome::Refused {
            let attempts = self.retry(attempts, ATTEMPTS, outcome);
            if attempts.failed > 0 {
                self.process.package = Some((package, attempts));
                return;
            }
        }
        match self.release_in(&package, outcome == Outcome::Done, sha1) {
            Ok(release) => self.restart(Cause::Upgrade(release)),
            Err(message) => self.upgrade_failed(message),
        }
    }

    /// Checks a package as an agent does. Returns the version in it.
    fn release_in(&self, package: &Package, is_complete: bool, sha1: &[u8]) -> Result<Release, &'static str> {
        if !is_complete {
            return Err("The package could not be downloaded");
        }
        if sha1 != package.sha1.as_bytes() {
            return Err("The package has another checksum");
        }
        // Without an authority, the installer cannot check the manager (section 7.2).
        if !self.config.https.as_ref().is_some_and(|nodes| nodes.has_authority()) {
            return Err("The agent knows no certificate authority");
        }
        let release = package.version.parse().ok().filter(|release: &Release| release.uses_https());
        release.ok_or("The version of the package is not supported")
    }

    fn upgrade_failed(&mut self, message: &str) {
        self.stats.add(Count::UpgradeFailures);
        let event = json!({ "collector": "upgrade_result", "status": "Failed", "error": 2, "message": message });
        self.add_event(format!("1:agent-upgrade:{event}").as_bytes());
    }
}
