//! Faults of the interfaces to the manager. They become log lines, a metric and problems of the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_control::{InterfaceFault, ShortText};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::sync::watch;

use crate::local_edits::LocalEdits;

/// An interface between a node and the manager on its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Interface {
    /// The socket on which analysisd reads events.
    Events,
    /// The events that wait for analysisd.
    Spool,
    /// The socket for active responses and replies of the synchronization.
    Responses,
    /// The socket for requests of the configuration assessment.
    Assessments,
    /// `global.db`, through wazuh-db.
    Database,
    /// `etc/client.keys`.
    Keys,
    /// The folders of groups.
    Groups,
    /// The router of modulesd, for inventory.
    Router,
    /// Rules, decoders and lists.
    Ruleset,
    /// Files in the folders of the ruleset, all of which the cluster should have.
    RulesetDrift,
    /// The passwords of the manager's own API, none of which may be a default one.
    ApiPasswords,
    /// The blocks of `ossec.conf` that leave the agents to the node.
    Setup,
    /// The sockets of a Wazuh 5.0 manager, for state, reports and active responses.
    Manager5,
}

impl Interface {
    /// Returns the name in metrics and problems.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Events => InterfaceFault::EVENTS,
            Self::Spool => "spool",
            Self::Responses => "responses",
            Self::Assessments => "assessments",
            Self::Database => "database",
            Self::Keys => "keys",
            Self::Groups => "groups",
            Self::Router => "router",
            Self::Ruleset => "ruleset",
            Self::RulesetDrift => InterfaceFault::RULESET_DRIFT,
            Self::ApiPasswords => InterfaceFault::API_PASSWORDS,
            Self::Setup => "setup",
            Self::Manager5 => InterfaceFault::MANAGER_5,
        }
    }
}

/// The current faults of a node. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Health {
    faults: Arc<watch::Sender<Vec<InterfaceFault>>>,
    up: Family<[(&'static str, &'static str); 1], Gauge>,
    edits: LocalEdits,
}

impl Health {
    /// Registers the metric. It has a value for each interface that has reported.
    pub fn register(&self, registry: &mut Registry) {
        let help = "Whether an interface to the Wazuh manager on this host works";
        registry.register("muster_manager_interface_up", help, self.up.clone());
    }

    /// Records whether an interface works. It can be called often: only a change has an effect.
    ///
    /// A fault is one to three sentences for the operator: cause, effect and remedy. Each new text is a log entry of
    /// the cluster, so it must not contain a value that changes all the time.
    pub fn report(&self, interface: Interface, result: Result<(), String>) {
        let name = interface.as_str();
        self.up.get_or_create(&[("interface", name)]).set(i64::from(result.is_ok()));
        if self.record(name, result.as_ref().err()) {
            match result {
                Err(detail) => tracing::warn!(interface = name, %detail, "interface to the manager does not work"),
                Ok(()) => tracing::info!(interface = name, "interface to the manager works again"),
            }
        }
    }

    /// Records a condition of the agents' traffic, such as [`InterfaceFault::LOST_EVENTS`], with a text as for
    /// [`Health::report`]. The interfaces still count as working.
    pub fn report_condition(&self, condition: &'static str, detail: Option<String>) {
        // Events wait during each burst, so that is not worth a line.
        if self.record(condition, detail.as_ref()) && condition != InterfaceFault::WAITING_EVENTS {
            match detail {
                Some(detail) => tracing::warn!(condition, %detail, "traffic of agents is late or lost"),
                None => tracing::info!(condition, "traffic of agents is no longer reported as late or lost"),
            }
        }
    }

    /// Sets or removes a fault. Returns whether this has changed it.
    fn record(&self, name: &str, fault: Option<&String>) -> bool {
        let fault = fault.map(|detail| ShortText::truncated(detail));
        self.faults.send_if_modified(|faults| {
            let mut all: BTreeMap<_, _> =
                faults.iter().map(|one| (one.interface.clone(), one.detail.clone())).collect();
            let key = ShortText::truncated(name);
            if all.get(&key) == fault.as_ref() {
                return false;
            }
            match fault {
                Some(detail) => all.insert(key, detail),
                None => all.remove(&key),
            };
            *faults =
                all.into_iter().map(|(interface, detail)| InterfaceFault { interface, detail, since: None }).collect();
            true
        })
    }

    /// Returns the edits on the host that have no effect. They are no faults of an interface.
    pub fn edits(&self) -> &LocalEdits {
        &self.edits
    }

    /// Returns the fault of an interface.
    pub fn fault(&self, interface: Interface) -> Option<String> {
        let faults = self.faults.borrow();
        faults.iter().find(|fault| fault.interface.as_str() == interface.as_str()).map(|fault| fault.detail.to_string())
    }

    /// Returns the faults, in the order of their names, and their later changes.
    pub fn subscribe(&self) -> watch::Receiver<Vec<InterfaceFault>> {
        self.faults.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unchanged_health_is_not_reported_again() {
        let (health, mut registry) = (Health::default(), Registry::default());
        health.register(&mut registry);
        let mut faults = health.subscribe();
        health.report(Interface::Keys, Ok(()));
        assert!(!faults.has_changed().unwrap());
        health.report(Interface::Router, Err("It is gone.".to_owned()));
        assert_eq!(faults.borrow_and_update().len(), 1);
        health.report(Interface::Router, Err("It is gone.".to_owned()));
        assert!(!faults.has_changed().unwrap());
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        assert!(text.contains("up{interface=\"router\"} 0\n") && text.contains("up{interface=\"keys\"} 1\n"), "{text}");
        health.report(Interface::Router, Ok(()));
        assert_eq!(health.fault(Interface::Router), None);
    }

    #[test]
    fn late_events_are_no_failed_interface() {
        let (health, mut registry, mut text) = (Health::default(), Registry::default(), String::new());
        health.register(&mut registry);
        health.report_condition(InterfaceFault::LATE_EVENTS, Some("They are late.".to_owned()));
        assert_eq!(health.subscribe().borrow()[0].interface.as_str(), "late_events");
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        assert!(!text.contains("late_events"), "{text}");
        health.report_condition(InterfaceFault::LATE_EVENTS, None);
        assert!(health.subscribe().borrow().is_empty());
    }
}
