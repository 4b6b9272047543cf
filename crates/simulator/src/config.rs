//! Configuration that agents of a fleet share: servers, timings and reported data.

use std::borrow::Cow;
use std::time::Duration;

use muster_wazuh::v4::Cipher;
use tokio::sync::mpsc::UnboundedSender;

use crate::enroll::Enroller;
use crate::https::HttpsNodes;
use crate::release::Release;

/// Configuration of an agent, like its `ossec.conf`. Agents of one kind share it.
#[derive(Clone, Debug)]
pub struct AgentConfig {
    /// `host:port` of each manager's secure channel. If a server fails, the agent uses the next one, and after the last
    /// one the first. Agents of version 5.0 or later do not use them.
    pub servers: Vec<String>,
    /// Listeners for agents of version 5.0 or later, also for those that are upgraded to it.
    pub https: Option<HttpsNodes>,
    /// Transport protocol of the secure channel.
    pub transport: Transport,
    /// Round-trip time of the line to the servers. It has no effect from version 5.0 on.
    pub round_trip: Duration,
    /// Cipher of the secure channel.
    pub method: Cipher,
    /// Timings of the agent.
    pub timings: AgentTimings,
    /// Version of the agent.
    pub release: Release,
    /// Operating system that the agent reports: `NAME|PLATFORM: VERSION (CODENAME)`. The platforms `windows` and
    /// `darwin` have their own kernels, and all others are Linux.
    pub system: Cow<'static, str>,
    /// Keys and values of the labels. Agents of version 5.0 or later have none.
    pub labels: Vec<(String, String)>,
    /// Whether the agent reports its version at startup and in keepalives, as real agents do.
    pub reports_version: bool,
    /// Whether `ar.conf` exists from the start. Without it, restarts by active response have no effect. Group files can
    /// add or remove it.
    pub has_ar_conf: bool,
    /// Numbered log lines that the agent sends.
    pub events: Option<EventLoad>,
    /// Client for a new key after repeated refusals by a server. `None`: the agent requests no new key.
    pub enroller: Option<Enroller>,
    /// Receives every active response command that arrives, executed or not. `None`: they are only counted.
    pub responses: Option<UnboundedSender<ReceivedResponse>>,
}

/// An active response command that an agent received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedResponse {
    /// Id of the agent.
    pub agent: String,
    /// Time of arrival, since the Unix epoch.
    pub at: Duration,
    /// The command, without the prefix `#!-execd `.
    pub command: Vec<u8>,
}

/// Transport protocol of the secure channel.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Transport {
    /// Frames on a TCP connection.
    #[default]
    Tcp,
    /// UDP datagrams.
    Udp,
}

/// Log lines at a constant rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventLoad {
    /// Interval between two events of one agent. Must not be zero.
    pub every: Duration,
    /// Size of each payload in bytes.
    pub bytes: usize,
}

/// Timings of an agent.
///
/// [`AgentTimings::real`] describes an agent of version 4.14.7 with default settings, and [`AgentTimings::tuned`] an
/// agent that leaves a failed node quickly. Tests use shorter times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgentTimings {
    /// `notify_time`: time from the first ack to the first keepalive of a process, and between keepalives.
    pub notify: Duration,
    /// `time-reconnect`: longest time without a message from the manager. If it is not longer than `notify`, the agent
    /// uses three times `notify`.
    pub time_reconnect: Duration,
    /// `retry_interval`: delay between connection attempts. From version 5.0 on, it only shortens the fixed delays.
    pub retry: Duration,
    /// `max_retries`: attempts per server. After them, the agent requests a new key and connects to the next server.
    pub attempts: u32,
    /// `agent.recv_timeout`: timeout for the first ack, and for a TCP connection.
    pub handshake: Duration,
    /// `delay_after_enrollment`: delay before the first use of a new key.
    pub enroll_delay: Duration,
    /// Time from a restart command to the shutdown message.
    pub reaction: Duration,
    /// Time from the end of a process to the connection of the next one.
    pub gap: Duration,
    /// Time from "Agent started" to the next possible restart, because of the control script's lock.
    pub settle: Duration,
    /// Duration of a reload. `com` is unavailable for the first 40 % of it. Active response commands are lost for the
    /// first 90 %.
    pub reload: Duration,
    /// Time after "Agent started" in which the agent refuses upgrades, from version 4.1 on.
    pub upgrade_wait: Duration,
}

impl AgentConfig {
    /// Creates the configuration of a real agent with these servers, TCP and AES. It does not enroll again.
    pub fn new(servers: Vec<String>) -> Self {
        Self {
            servers,
            https: None,
            transport: Transport::Tcp,
            round_trip: Duration::ZERO,
            method: Cipher::Aes,
            timings: AgentTimings::real(),
            release: Release::LATEST,
            system: "Debian GNU/Linux|debian: 12 (bookworm)".into(),
            labels: Vec::new(),
            reports_version: true,
            has_ar_conf: false,
            events: None,
            enroller: None,
            responses: None,
        }
    }

    /// Returns the addresses that an agent of this version uses.
    pub(crate) fn own_servers(&self) -> &[String] {
        match &self.https {
            Some(nodes) if self.release.uses_https() => nodes.servers(),
            _ => &self.servers,
        }
    }

    /// Returns the name, the platform and the version of the operating system.
    pub(crate) fn system_parts(&self) -> (&str, &str, &str) {
        let (name, rest) = self.system.split_once('|').unwrap_or((&self.system, ""));
        let (platform, version) = rest.split_once(": ").unwrap_or((rest, ""));
        (name, platform, version)
    }

    pub(crate) fn is_windows(&self) -> bool {
        self.system_parts().1 == "windows"
    }

    /// Returns the version that the agent reports, if any.
    pub(crate) fn reported_version(&self) -> Option<String> {
        self.reports_version.then(|| self.release.version().to_string())
    }
}

impl AgentTimings {
    /// Returns the times of a real agent with default settings (`docs/internals/agent-protocol.md`, sections 4.2, 4.5, 4.7 and
    /// 4.8).
    pub const fn real() -> Self {
        Self {
            notify: Duration::from_secs(20),
            time_reconnect: Duration::from_secs(60),
            retry: Duration::from_secs(10),
            attempts: 5,
            handshake: Duration::from_secs(60),
            enroll_delay: Duration::from_secs(20),
            reaction: Duration::from_millis(150),
            gap: Duration::from_secs(5),
            settle: Duration::from_secs(5),
            reload: Duration::from_secs(10),
            upgrade_wait: Duration::from_secs(30),
        }
    }

    /// Returns the times of an agent that changes to another node within seconds (`docs/internals/agent-protocol.md`,
    /// section 6.6).
    pub const fn tuned() -> Self {
        Self {
            notify: Duration::from_secs(5),
            time_reconnect: Duration::from_secs(15),
            retry: Duration::from_secs(1),
            attempts: 1,
            handshake: Duration::from_secs(10),
            ..Self::real()
        }
    }

    /// Returns the unit of all delays from version 5.0 on: 1 s, or `retry` if this is shorter
    /// (`docs/internals/agent-protocol-5.md`, sections 1.8, 2.4 and 3.4).
    pub(crate) fn delay_unit(&self) -> Duration {
        self.retry.min(Duration::from_secs(1))
    }

    /// Returns the time without a message from the manager after which the agent reconnects.
    pub(crate) fn reconnect_timeout(&self) -> Duration {
        if self.time_reconnect <= self.notify { self.notify * 3 } else { self.time_reconnect }
    }

    /// Returns the time at the start of a reload during which `com` is unavailable.
    pub(crate) fn com_away(&self) -> Duration {
        self.reload * 2 / 5
    }

    /// Returns the time at the start of a reload during which active response commands are lost.
    pub(crate) fn execd_away(&self) -> Duration {
        self.reload * 9 / 10
    }
}
