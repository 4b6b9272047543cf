//! Nodes without a Wazuh manager, late events, and faults on the hosts of managers.

use muster_control::{FaultCause, InterfaceFault, Millis};

use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::installation::Installation;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::{Object, Problem, Severity};

/// Time before a fault of an interface is reported. A restart of the manager takes less.
const MANAGER_RESTART: Millis = Millis::from_secs(120);

/// Time before late events cause a notification. The backlog from a restart of the manager is usually gone sooner.
const CATCH_UP: Millis = Millis::from_secs(60);

/// `muster manager check` knows only managers of Wazuh 4.x.
const CHECK_MANAGER_5: Advice = Advice {
    action: "Check the host",
    steps: &[
        step(
            "On the node's host, check that the manager is running, and look for failed requests in the node's log.",
            "sudo systemctl status wazuh-manager\n{log} | tail -n 50",
        )
        .only(Installation::HOSTS),
        step(
            "Check that the manager is running, and look for failed requests in the node's log.",
            "{log} | tail -n 50",
        )
        .only(Installation::CONTAINERS),
    ],
    page: None,
};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "events_without_receiver",
        meaning: "A node has no Wazuh manager to forward agent events to. The events wait in its spool, and raise no alerts until it has a manager.",
        severity: "critical",
        subject: Subject::Nodes,
        find: |facts| Vec::from_iter(without_receiver(facts)),
        advice: Advice {
            action: "Set up a manager",
            steps: &[
                step(
                    "Run each node on the host of a Wazuh manager, and connect the two.",
                    "sudo muster manager setup",
                ).only(Installation::HOSTS),
                step(
                    "These containers have no Wazuh manager. To get alerts, add muster to wazuh-docker, as docs/operations/containers.md describes.",
                    "deploy/wazuh-docker/install.sh WAZUH_DOCKER/multi-node",
                ).only(Installation::COMPOSE),
                step(
                    "These pods have no Wazuh manager. To get alerts, set manager.image in the chart's values, as deploy/helm/muster/managers.md describes.",
                    "helm upgrade RELEASE deploy/helm/muster --values VALUES",
                ).only(&[Installation::Kubernetes]),
                step(
                    "If a node is meant to drop events, add this line under [events] in its muster.toml, and restart the node.",
                    "allow_no_receiver = true",
                ),
            ],
            page: None,
        },
        manual: "docs/operations/events.md#without-a-manager",
        titles: ["{} has no manager for agent events", "{} nodes have no manager for agent events"],
        pace: Pace::Collected,
        released: None,
        alert: None,
    },
    Kind {
        name: "manager_interface",
        meaning: "An interface between a node and its Wazuh manager is down. The problem is reported after two minutes.",
        severity: "critical",
        subject: Subject::Nodes,
        find: interfaces,
        advice: Advice {
            action: "Check the host",
            steps: &[step(
                "Fix the cause that the problem description names. Then test each interface on the node's host.",
                "{muster} manager check",
            )],
            page: None,
        },
        manual: "docs/operations/events.md#if-the-analysis-daemon-stays-down",
        titles: ["A manager interface is down on {}", "{} manager interfaces are down"],
        pace: Pace::Collected,
        released: None,
        alert: Some("MusterManagerInterfaceDown"),
    },
    Kind {
        name: "late_events",
        meaning: "Events are queued on a node for more than 30 s, so alerts are delayed. The problem description lists the noisiest agents, whose events wait longest. The problem is reported after one minute.",
        severity: "warning",
        subject: Subject::Nodes,
        find: late_events,
        advice: Advice {
            action: "Find the source",
            steps: &[
                step(
                    "If a few agents cause most of the backlog, identify them, and find the source of the events on those machines.",
                    "muster agents show AGENT",
                ),
                step(
                    "Otherwise the manager cannot keep up with its agents. Check the manager on the node's host, then raise <limits><eps> in its ossec.conf or add a host.",
                    "{muster} manager check",
                ),
            ],
            page: None,
        },
        manual: "docs/operations/events.md#if-some-agents-are-noisy",
        titles: ["Events are late on {}", "Events are late on {} nodes"],
        pace: Pace::Collected,
        released: None,
        alert: Some("MusterEventsLate"),
    },
    Kind {
        name: "lost_events",
        meaning: "A node has lost events within the last hour, so their alerts are missing. The problem description has the number, the agents and the cause.",
        severity: "critical",
        subject: Subject::Nodes,
        find: |facts| conditions(facts, Severity::Critical, InterfaceFault::LOST_EVENTS),
        advice: Advice {
            action: "Stop the loss",
            steps: &[
                step(
                    "If the spool was full, bring back the manager on the node's host, or free disk space there.",
                    "{muster} manager check",
                ),
                step(
                    "muster cannot recover the events. Identify the agents, and read the logs of that time on their machines.",
                    "muster agents show AGENT",
                ),
            ],
            page: None,
        },
        manual: "docs/operations/events.md#what-can-be-lost-or-duplicated",
        titles: ["{} has lost events", "{} nodes have lost events"],
        pace: Pace::Collected,
        released: None,
        alert: None,
    },
    Kind {
        name: "lost_responses",
        meaning: "Active responses that a node's manager triggered within the last hour did not reach their agents. The problem description has the number, the agents and the cause.",
        severity: "warning",
        subject: Subject::Nodes,
        find: |facts| conditions(facts, Severity::Warning, InterfaceFault::LOST_RESPONSES),
        advice: Advice {
            action: "Check the agents",
            steps: &[step(
                "Check why the agent was not reached. If the response is still needed, send it with `muster agents respond`.",
                "muster agents show AGENT",
            )],
            page: None,
        },
        manual: "docs/guide/agent-not-connecting.md#1-ask-why-the-agent-is-offline",
        titles: ["{} has lost active responses", "{} nodes have lost active responses"],
        pace: Pace::Collected,
        released: None,
        alert: None,
    },
    Kind {
        name: "manager_password",
        meaning: "The manager's own API accepts a default password, the cluster has imported the published password of wazuh-docker, or the node could not check the passwords. Anyone who logs in can change ossec.conf.",
        severity: "critical",
        subject: Subject::Nodes,
        find: |facts| faults(facts, Severity::Critical, |fault| fault.interface.as_str() == InterfaceFault::API_PASSWORDS),
        advice: Advice {
            action: "Change the password",
            steps: &[step(
                "On the node's host, rerun the setup to replace the default passwords. Then restart the node.",
                "sudo muster manager setup &&\n{restart}",
            ).only(Installation::HOSTS),
                step(
                    "Restart the node's container, which replaces the default passwords.",
                    "{restart}",
                ).only(Installation::CONTAINERS)],
            page: None,
        },
        manual: "docs/reference/host-commands.md#default-passwords",
        titles: ["The manager on {} may accept a default password", "{} managers may accept a default password"],
        pace: Pace::Collected,
        released: None,
        alert: Some("MusterManagerInterfaceDown"),
    },
    Kind {
        name: "ruleset_drift",
        meaning: "A manager host has rules, decoders or lists that the cluster does not have. This host may analyse events differently from the other hosts.",
        severity: "warning",
        subject: Subject::Nodes,
        find: |facts| faults(facts, Severity::Warning, |fault| fault.interface.as_str() == InterfaceFault::RULESET_DRIFT),
        advice: Advice {
            action: "Resolve the drift",
            steps: &[
                step(
                    "To distribute the files to all hosts, import them from this host.",
                    "muster import --ruleset /var/ossec/etc",
                ),
                step(
                    "Otherwise delete the files from this host. The node then reloads the ruleset.",
                    "sudo rm /var/ossec/FILE",
                ),
            ],
            page: None,
        },
        manual: "docs/guide/ruleset.md#drift",
        titles: ["The ruleset has drifted on {}", "The ruleset has drifted on {} nodes"],
        pace: Pace::Collected,
        released: None,
        alert: Some("MusterManagerInterfaceDown"),
    },
];

/// Returns the nodes without a receiver. They are one problem, because they usually have one configuration.
fn without_receiver(facts: &Facts<'_>) -> Option<Problem> {
    let dropping = facts.running_nodes().filter_map(|(node, reported)| Some((node, reported.drops_events_since?)));
    let dropping: Vec<_> = dropping.collect();
    let (first, since) = *dropping.iter().min_by_key(|(_, since)| *since)?;
    let names = dropping.iter().map(|(node, _)| node.name.as_str()).collect::<Vec<_>>().join(", ");
    let detail = format!(
        "No Wazuh manager receives agent events on {names}, so the events wait in the spool and raise no alerts. Connect a Wazuh manager, or set events.allow_no_receiver = true."
    );
    let objects = dropping.iter().map(|(node, _)| Object::node(node, None)).collect();
    let problem = Problem::of(objects, Severity::Critical, Some(since), detail).at(first);
    Some(Problem { count: Some(dropping.len()), ..problem })
}

fn interfaces(facts: &Facts<'_>) -> Vec<Problem> {
    let mut problems = faults(facts, Severity::Critical, |fault| {
        let has_own_kind = [InterfaceFault::API_PASSWORDS, InterfaceFault::RULESET_DRIFT, InterfaceFault::LATE_EVENTS];
        !fault.is_account() && !has_own_kind.contains(&fault.interface.as_str())
    });
    for problem in &mut problems {
        problem.is_due = problem.since.is_none_or(|since| facts.now.since(since) >= MANAGER_RESTART);
        if problem.interface.as_ref().is_some_and(|name| name.as_str() == InterfaceFault::MANAGER_5) {
            problem.advice = Some(&CHECK_MANAGER_5);
        }
    }
    problems
}

fn late_events(facts: &Facts<'_>) -> Vec<Problem> {
    let problems = conditions(facts, Severity::Warning, InterfaceFault::LATE_EVENTS).into_iter();
    let is_due = |problem: &Problem| problem.since.is_none_or(|since| facts.now.since(since) >= CATCH_UP);
    problems.map(|problem| Problem { is_due: is_due(&problem), ..problem }).collect()
}

/// Returns the reports with this name, which are about events or responses and not about an interface.
fn conditions(facts: &Facts<'_>, severity: Severity, name: &str) -> Vec<Problem> {
    let problems = faults(facts, severity, |fault| fault.interface.as_str() == name).into_iter();
    problems.map(|problem| Problem { interface: None, ..problem }).collect()
}

/// Returns the faults that running nodes have reported of the selected interfaces.
fn faults(facts: &Facts<'_>, severity: Severity, is_selected: impl Fn(&InterfaceFault) -> bool) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (node, reported) in facts.running_nodes() {
        for fault in reported.faults.iter().flatten().filter(|fault| is_selected(fault)) {
            let detail = format!("{}: {}", node.name, fault.detail);
            let problem = Problem::of_part(node, fault.interface.as_str(), severity, fault.since, detail);
            // `alerts_disk_full` reports this cause, with its own advice.
            let is_disk = facts.fault(node.id, &FaultCause::AlertsDiskFull).is_some();
            if !(is_disk && fault.interface.as_str() == InterfaceFault::EVENTS) {
                problems.push(Problem { interface: Some(fault.interface.clone()), ..problem });
            }
        }
    }
    problems
}
