//! Startup, notify and shutdown messages, and the tasks in their responses (`docs/internals/agent-protocol-5.md`, sections 3 and
//! 6).

use std::time::Duration;

use muster_wazuh::v5::config_hash;
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::behaviour::{HttpsBehaviour, Work};
use super::process::{Attempts, Cause, GroupFiles};
use super::task::{Action, Task};
use crate::config::ReceivedResponse;
use crate::faults::RestartFault;
use crate::https::request::{HttpsResponse, Outcome, TIMEOUT};
use crate::stats::Count;

/// Timeout for a shutdown message.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Attempts for a message, before the agent waits for the next notify interval.
const ATTEMPTS: u32 = 4;

/// Delay before the next startup if the manager refuses the version, in [delay units](crate::AgentTimings::delay_unit).
const REFUSED_VERSION_DELAY: u32 = 60;

/// Programs for active responses that an agent has.
const PROGRAMS: [&str; 2] = ["block-ip", "disable-account"];

impl HttpsBehaviour {
    /// Sends a startup or notify message.
    pub(super) fn say_control_message(&mut self) {
        let version = self.config.release.version().to_string();
        let message = if self.process.is_registered {
            json!({ "type": "notify", "agent": { "version": version }, "host": self.host() })
        } else {
            json!({ "type": "startup", "version": version })
        };
        self.post(Work::Control, "/control", message.to_string().into_bytes(), TIMEOUT);
    }

    /// Sends the shutdown message, also if another request is in progress.
    pub(super) fn say_shutdown(&mut self) {
        self.stats.add(Count::Shutdowns);
        self.post(Work::Shutdown, "/control", json!({ "type": "shutdown" }).to_string().into_bytes(), SHUTDOWN_TIMEOUT);
    }

    /// Handles the response to a startup or notify message.
    pub(super) fn on_control_response(&mut self, outcome: Outcome, response: &HttpsResponse) {
        match outcome {
            Outcome::Done if self.process.is_registered => {
                self.process.control = Attempts::at(self.now + self.config.timings.notify);
                self.notified(&response.json());
            }
            Outcome::Done => {
                let first_notify = self.config.timings.delay_unit().min(self.config.timings.notify);
                self.process.control = Attempts::at(self.now + first_notify);
                self.registered(response);
            }
            Outcome::VersionRefused => {
                self.process.is_registered = false;
                self.process.control =
                    Attempts::at(self.now + self.config.timings.delay_unit() * REFUSED_VERSION_DELAY);
            }
            _ => self.process.control = self.retry(self.process.control, ATTEMPTS, outcome),
        }
    }

    /// Handles an accepted startup. The first one of a process starts its session.
    fn registered(&mut self, response: &HttpsResponse) {
        let content = response.json();
        self.process.is_registered = true;
        self.process.settings_hash = settings_hash(&content);
        self.process.groups = content["agent"]["groups"].clone();
        self.process.cluster = content["cluster"].clone();
        if self.process.session.is_none() {
            self.process.session = Some(self.stats.open_session(response.server));
        }
        if std::mem::replace(&mut self.process.is_announced, true) {
            return;
        }
        match self.process.cause {
            Some(Cause::Upgrade(_)) => self.stats.add(Count::Upgrades),
            Some(Cause::Task | Cause::Operator) => self.stats.add(Count::RestartsDone),
            None => {}
        }
        if self.faults.lose_started > 0 {
            self.faults.lose_started -= 1;
            return self.stats.add(Count::LostStartedEvents);
        }
        let started_at = OffsetDateTime::from_unix_timestamp(self.process.started_at as i64).ok();
        let event = json!({
            "event.module": "wazuh-agent",
            "event.action": "agent-start",
            "event.start": started_at.and_then(|at| at.format(&Rfc3339).ok()),
        });
        self.stats.add(Count::StartedEvents);
        self.process.events.push(format!("1:wazuh-agent:{event}").as_bytes(), self.now, self.config.timings.notify);
    }

    /// Handles the response to a notify message: group files, settings and tasks.
    fn notified(&mut self, content: &Value) {
        self.stats.add(Count::Keepalives);
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let hash = text(&content["agent"]["config_hash"]);
        if hash.is_empty() || self.files.as_ref() == Some(&hash) {
            if hash.is_empty() || !self.process.has_rejected_files {
                self.configured();
            }
        } else if self.process.files.is_none() {
            let token = text(&content["agent"]["config_token"]);
            self.stats.add(Count::Pushes);
            self.process.files = Some((GroupFiles { token, hash }, Attempts::at(self.now)));
        }
        let settings = text(&content["settings_hash"]);
        if !settings.is_empty() && settings != self.process.settings_hash && !self.process.has_refreshed_settings {
            self.process.has_refreshed_settings = true;
            (self.process.is_registered, self.process.control.due) = (false, self.now);
        }
        self.take_tasks(&content["tasks"]);
    }

    /// Opens the way for events and tasks, because the agent has its group files.
    pub(super) fn configured(&mut self) {
        if !std::mem::replace(&mut self.process.is_configured, true) {
            self.begin_events();
        }
    }

    /// Accepts new tasks. While the agent cannot execute them, it does not remember them either, so it gets them again.
    fn take_tasks(&mut self, tasks: &Value) {
        let is_reloading = self.now < self.process.reload_ends;
        let is_busy = is_reloading || self.process.restart.is_some() || self.process.package.is_some();
        if !self.process.is_configured || is_busy || self.faults.never_answers {
            return;
        }
        let mut new = Vec::new();
        for task in tasks.as_array().into_iter().flatten() {
            match Task::parse(task) {
                Some(task) if self.tasks.accept(&task.id, self.now) => new.push(task),
                Some(_) => self.stats.add(Count::TasksRepeated),
                None => self.stats.add(Count::Unknown),
            }
        }
        new.sort_by_key(|task| task.action.rank());
        let highest = new.last().map_or(0, |task| task.action.rank());
        for Task { id, action } in new {
            match action {
                Action::Respond(document) => self.respond(document),
                action if action.rank() < highest => {}
                Action::Reload => self.reload(),
                Action::Upgrade(package) => self.process.package = Some((package, Attempts::at(self.now))),
                Action::Restart => self.take_restart(&id),
            }
        }
    }

    fn take_restart(&mut self, task: &str) {
        self.stats.restart_requested(task);
        self.stats.add(Count::RestartsByTask);
        match self.faults.on_restart {
            RestartFault::Obey | RestartFault::ObeySilently | RestartFault::NeverReturn => self.restart(Cause::Task),
            RestartFault::AnswerOnly | RestartFault::Ignore => {}
            RestartFault::Die => self.end(),
        }
    }

    /// Starts a reload. The connection to the manager continues.
    pub(super) fn reload(&mut self) {
        self.stats.add(Count::Reloads);
        self.process.reload_ends = self.now.max(self.process.reload_ends) + self.config.timings.reload;
    }

    /// Handles an active response.
    fn respond(&mut self, mut document: Value) {
        let program = document["wazuh"]["active_response"]["executable"].as_str();
        let is_known = program.is_some_and(|program| PROGRAMS.contains(&program));
        if !is_known || self.faults.active_response_disabled {
            return self.stats.add(Count::ResponsesIgnored);
        }
        self.stats.add(Count::Responses);
        if let Some(responses) = &self.config.responses {
            document["command"] = "enable".into();
            let (agent, command) = (self.identity.id.clone(), document.to_string().into_bytes());
            // The receiver is gone after the end of a test.
            _ = responses.send(ReceivedResponse { agent, at: self.now, command });
        }
    }
}

/// Returns the hash of the settings in a response: SHA-256 of compact JSON with sorted members.
fn settings_hash(content: &Value) -> String {
    let settings = json!({ "cluster": content["cluster"], "limits": content["limits"] });
    config_hash([settings.to_string().as_bytes()])
}
