//! Decides whether this host can turn an event into an alert and an active response.

use std::path::PathBuf;

use muster_control::{Duty, FaultCause, NodeFault};
use muster_gateway::events::EventsStatus;
use muster_gateway::v4::{SocketKind, SocketStatus, SocketStore as _};
use muster_manager::{Health, Home, Interface};
use muster_raft::Replica;

use super::{DaemonStart, daemon_start};
use crate::config::Config;
use crate::serve::kept_socket::KeptSocket;

/// The interfaces that have no cause of their own in the verdict.
const OTHER_INTERFACES: [Interface; 8] = [
    Interface::Assessments,
    Interface::Database,
    Interface::Keys,
    Interface::Groups,
    Interface::Router,
    Interface::Ruleset,
    Interface::ApiPasswords,
    Interface::Setup,
];

/// A fault for the verdict, and the same in sentences with its effect and remedy.
type Finding = (NodeFault, String);

/// Reports the faults of [`Duty::Alerts`], to the node's verdict and as faults of the interfaces.
pub(super) struct Alerting {
    replica: Replica,
    health: Health,
    events_socket: Option<PathBuf>,
    /// An analysis daemon that may be connected to the closed response socket of an earlier process. It reconnects only
    /// after it has failed to send a response, and does not send that response again.
    disconnected: Option<(Home, DaemonStart)>,
}

impl Alerting {
    /// Must be called before the gateway creates its sockets.
    pub(super) fn new(config: &Config, kept_socket: &KeptSocket, replica: Replica, health: Health) -> Self {
        let has_closed_socket = |home: &Home| home.alerts_dir().join("ar").exists() && kept_socket.take().is_none();
        let home = config.manager.clone().filter(has_closed_socket);
        let start = home.as_ref().and_then(daemon_start);
        Self { replica, health, events_socket: config.events.socket.clone(), disconnected: home.zip(start) }
    }

    /// Reports the current faults.
    pub(super) fn check(&self, events: &EventsStatus, sockets: &[SocketStatus]) {
        let results = [(Interface::Events, self.events(events)), (Interface::Responses, self.responses(sockets))];
        if self.events_socket.is_some() {
            let faults = results.iter().filter_map(|(_, result)| Some(result.clone()?.err()?.0));
            let detail = "may lose events, because its spool is full or cannot be written";
            let spool =
                events.spool_fault.as_ref().map(|_| NodeFault::warning(Duty::Alerts, FaultCause::Spool, detail));
            self.replica.report_alerting(faults.chain(spool).chain(self.other_interfaces()).collect());
        }
        for (interface, result) in results {
            if let Some(result) = result {
                self.health.report(interface, result.map_err(|(_, text)| text));
            }
        }
    }

    /// Returns a warning if an interface is down that alerts do not need. Its problem has the details.
    fn other_interfaces(&self) -> Option<NodeFault> {
        let down = OTHER_INTERFACES.into_iter().filter(|interface| self.health.fault(*interface).is_some());
        let names = Vec::from_iter(down.map(Interface::as_str)).join(", ");
        let detail = format!("has broken manager interfaces: {names}");
        (!names.is_empty()).then(|| NodeFault::warning(Duty::Alerts, FaultCause::ManagerInterface, detail))
    }

    fn events(&self, status: &EventsStatus) -> Option<Result<(), Finding>> {
        let socket = self.events_socket.as_ref()?.display();
        let (cause, detail, reason, remedy) = match &status.socket_error {
            _ if status.is_disk_full => (
                FaultCause::AlertsDiskFull,
                "cannot write alerts, because the manager's disk is full or read-only",
                "the disk for logs/alerts is full or read-only",
                "Free up space, raise the quota of the manager's user, or repair the file system",
            ),
            Some(error) => (FaultCause::AnalysisDown, "cannot reach wazuh-analysisd", &**error, "Restart the manager"),
            None if status.is_stalled => (
                FaultCause::AnalysisDown,
                "has events that wazuh-analysisd does not read",
                "wazuh-analysisd has read none for a minute",
                "Restart the manager",
            ),
            None => return Some(Ok(())),
        };
        let text = format!(
            "Cannot send events to {socket}: {reason}. They are queued, and raise no alerts until they are delivered. {remedy}."
        );
        Some(Err((NodeFault::failure(Duty::Alerts, cause, detail), text)))
    }

    fn responses(&self, sockets: &[SocketStatus]) -> Option<Result<(), Finding>> {
        Some(match socket_result(sockets, SocketKind::Responses)? {
            Err(text) => {
                let detail = "cannot receive active responses from its manager";
                Err((NodeFault::failure(Duty::Alerts, FaultCause::ResponseSocket, detail), text))
            }
            Ok(()) if self.may_lose_response(sockets) => {
                let detail = "may lose its next active response: restart the manager";
                let text = "wazuh-analysisd started before this node, so it may lose its next active response. Restart the manager.";
                Err((NodeFault::warning(Duty::Alerts, FaultCause::ResponseSocketClosed, detail), text.to_owned()))
            }
            Ok(()) => Ok(()),
        })
    }

    fn may_lose_response(&self, sockets: &[SocketStatus]) -> bool {
        let Some((home, start)) = &self.disconnected else { return false };
        let control = self.replica.view().control;
        let responses = control.node(self.replica.node_id()).and_then(|node| node.responses.as_deref());
        responses.is_some_and(|responses| !responses.is_empty())
            && !sockets.iter().any(SocketStatus::has_rule_response)
            && daemon_start(home) == Some(*start)
    }
}

/// Returns whether all sockets of a kind work, or `None` if there is no such socket.
pub(super) fn socket_result(sockets: &[SocketStatus], kind: SocketKind) -> Option<Result<(), String>> {
    sockets.iter().filter(|socket| socket.kind == kind).map(SocketStatus::result).reduce(Result::and)
}
