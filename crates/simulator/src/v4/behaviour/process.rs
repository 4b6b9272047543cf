//! State of an agent's process. It is lost when the process ends.

use std::net::IpAddr;
use std::time::Duration;

use muster_wazuh::v4::{AgentState, KeepaliveText, wire_address};
use time::OffsetDateTime;
use time::format_description::BorrowedFormatItem;
use time::macros::format_description;

use super::files::SharedFiles;
use super::requests::Requests;
use super::restarts::Cause;
use crate::config::AgentConfig;

const LOCAL_TIME: &[BorrowedFormatItem<'_>] = format_description!("[year]-[month]-[day] [hour]:[minute]:[second]");

/// One process of an agent, from its start to the next restart. It can have several connections.
#[derive(Debug, Default)]
pub(super) struct Process {
    /// Cause of the restart that started this process. The restart is complete after the first ack.
    pub(super) by: Option<Cause>,
    /// Whether the process has received its first ack and sent "Agent started".
    pub(super) announced: bool,
    /// Time from which the process accepts upgrades.
    pub(super) upgrades_from: Duration,
    /// Time of the next keepalive, set by the first ack. Reconnects do not change it.
    pub(super) keepalive_due: Option<Duration>,
    /// Requests without a reply.
    pub(super) requests: Requests,
    /// Current or last reload.
    reload: Option<Reload>,
    /// Number of written messages, including startups, shutdowns and acks.
    messages_sent: u64,
    last_keepalive: Option<Duration>,
    last_ack: Option<Duration>,
}

#[derive(Clone, Copy, Debug)]
struct Reload {
    began: Duration,
    ends: Duration,
}

impl Process {
    /// Creates the process after a restart.
    pub(super) fn restarted(by: Cause) -> Self {
        Self { by: Some(by), ..Self::default() }
    }

    pub(super) fn sent_message(&mut self) {
        self.messages_sent += 1;
    }

    pub(super) fn discount_unwritten(&mut self, messages: u64) {
        self.messages_sent = self.messages_sent.saturating_sub(messages);
    }

    pub(super) fn sent_keepalive(&mut self, now: Duration, period: Duration) {
        self.last_keepalive = Some(now);
        self.keepalive_due = Some(now + period);
    }

    pub(super) fn acked(&mut self, now: Duration) {
        self.last_ack = Some(now);
    }

    /// Starts a reload after the current one. Returns its end.
    pub(super) fn reload(&mut self, now: Duration, takes: Duration) -> Duration {
        let began = self.reload.map_or(now, |reload| now.max(reload.ends));
        self.reload = Some(Reload { began, ends: began + takes });
        began + takes
    }

    /// Returns whether the first `part` of a reload is still in progress.
    pub(super) fn is_reloading(&self, now: Duration, part: Duration) -> bool {
        self.reload.is_some_and(|reload| now < reload.began + part)
    }

    /// Returns the end of the last reload.
    pub(super) fn reload_end(&self) -> Duration {
        self.reload.map_or(Duration::ZERO, |reload| reload.ends)
    }

    /// Returns the reply to `agent getstate`.
    pub(super) fn state(&self) -> AgentState {
        AgentState {
            status: "connected".to_owned(),
            last_keepalive: self.last_keepalive.map(local_time).unwrap_or_default(),
            last_ack: self.last_ack.map(local_time).unwrap_or_default(),
            msg_sent: self.messages_sent,
            buffer_enabled: true,
            ..AgentState::default()
        }
    }
}

/// Returns the keepalive of a host with this name. The oldest agents append `noise`.
pub(super) fn keepalive_body(
    name: &str,
    config: &AgentConfig,
    files: &mut SharedFiles,
    address: Option<IpAddr>,
    noise: u32,
) -> Vec<u8> {
    let (address, version, merged_sum) = (address.map(wire_address), config.reported_version(), files.report());
    let labels: Vec<String> = config.labels.iter().map(|(key, value)| format!("\"{key}\":{value}")).collect();
    let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
    let text = KeepaliveText {
        uname: uname(name, config).into(),
        version: version.as_deref(),
        config_sum: files.config_sum(),
        labels: &labels,
        merged_sum: merged_sum.as_deref(),
        agent_ip: address.as_deref(),
    };
    let mut body = text.to_body();
    if config.release.ends_keepalive_with_noise() {
        body.extend_from_slice(noise.to_string().as_bytes());
    }
    body
}

/// Returns the description of the host in a keepalive.
pub(super) fn uname(host: &str, config: &AgentConfig) -> String {
    let system = &config.system;
    match config.system_parts() {
        (name, "windows", version) => format!("{name} [Ver: {version}] |{host} |x86_64"),
        (_, "darwin", _) => format!("Darwin |{host} |24.3.0 |Darwin Kernel Version 24.3.0 |arm64 [{system}]"),
        _ => format!("Linux |{host} |6.1.0-18-amd64 |#1 SMP PREEMPT_DYNAMIC Debian 6.1.76-1 |x86_64 [{system}]"),
    }
}

pub(super) fn local_time(since_epoch: Duration) -> String {
    let time = OffsetDateTime::UNIX_EPOCH + since_epoch;
    time.format(LOCAL_TIME).expect("the format names fields that every time has")
}
