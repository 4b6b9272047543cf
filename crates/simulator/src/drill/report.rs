//! The result of a drill, for people and for programs.

use std::fmt;

use muster_cli::output::ResultOutput;
use serde::Serialize;

use super::judge::{Check, Event, EventStep, Fault, Observed, Verdict, checks};
use super::real_agents::RealAgents;
use super::target::Target;

/// Largest number of findings of one check in the text. JSON has all.
const SHOWN_FINDINGS: usize = 5;

/// The verdict with its evidence.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    verdict: Verdict,
    product: String,
    checks: Vec<Check>,
    faults: Vec<Fault>,
    events: Vec<EventStep>,
    real_agents: RealAgents,
    not_tested: Vec<String>,
    timeline: Vec<Event>,
}

impl Report {
    pub(super) fn new(target: &Target, observed: &Observed) -> Self {
        let (checks, faults) = (checks(observed), observed.faults.clone());
        let mut not_tested = Vec::new();
        if !faults.iter().any(|fault| fault.kind.starts_with("failure")) {
            not_tested.push("a real failure: set --fail and --recover, or --manual".to_owned());
        }
        let names = target.nodes.iter().map(|node| node.name.as_str());
        let spared: Vec<&str> = names.filter(|name| !faults.iter().any(|fault| fault.node == *name)).collect();
        if !spared.is_empty() && !faults.is_empty() {
            not_tested.push(format!("the loss of {}: set --each", spared.join(" or ")));
        }
        not_tested.extend(target.not_tested.iter().cloned());
        if target.shared.is_empty() && observed.shared_addresses.is_empty() {
            not_tested.push("a floating address or load balancer: none was found".to_owned());
        }
        let shared = observed.shared_addresses.iter();
        for address in shared.filter(|address| !faults.is_empty() && !observed.tested_addresses.contains(address)) {
            not_tested.push(format!("{address}: none of its agents was on a failed node; set --each"));
        }
        if !observed.unprobed_nodes.is_empty() {
            let nodes = observed.unprobed_nodes.join(", ");
            not_tested.push(format!("the agent ports of {nodes}: set --agent-address for each node"));
        }
        if observed.has_unknown_owners {
            not_tested.push("the owner of agents at a shared address: only their status is known".to_owned());
        }
        if observed.handovers == 0 && !faults.is_empty() {
            not_tested.push("late updates of a previous owner: set --agent-address for each node".to_owned());
        }
        if observed.lacks_manager {
            not_tested.push("the way of events to a manager: no node has one, so the nodes counted them".to_owned());
        }
        not_tested.push("alerts, and the settings and networks of your real agents".to_owned());
        let verdict = checks.iter().map(|check| check.verdict).max().unwrap_or(Verdict::Inconclusive);
        Self {
            verdict,
            product: target.version.clone(),
            checks,
            faults,
            events: observed.event_steps.clone(),
            real_agents: observed.real_agents.clone(),
            not_tested,
            timeline: observed.timeline.clone(),
        }
    }

    /// Prints the report, and returns the verdict.
    pub(super) fn print(&self, output: ResultOutput) -> anyhow::Result<Option<Verdict>> {
        output.print(self, &self.to_string()).map(|()| Some(self.verdict))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\nChecks:")?;
        for Check { name, verdict, summary, findings } in &self.checks {
            let mark = match verdict {
                Verdict::Pass => "ok",
                Verdict::Inconclusive => "open",
                Verdict::Fail => "FAIL",
            };
            writeln!(f, "  {mark:<4}  {name:<8}  {summary}")?;
            findings.iter().take(SHOWN_FINDINGS).try_for_each(|finding| writeln!(f, "        - {finding}"))?;
            if findings.len() > SHOWN_FINDINGS {
                writeln!(f, "        - and {} more, which -o json lists", findings.len() - SHOWN_FINDINGS)?;
            }
        }
        if !self.events.is_empty() {
            writeln!(f, "Events:")?;
            self.events.iter().try_for_each(|step| writeln!(f, "  - {step}"))?;
        }
        for Fault { node, outages, .. } in &self.faults {
            writeln!(f, "Longest interruption without {node}:")?;
            for outage in outages {
                let end = if outage.resumed { "" } else { ", did not resume" };
                writeln!(f, "  {:5.1} s  {}{end}", outage.seconds, outage.subject())?;
            }
        }
        write!(f, "{}", self.real_agents)?;
        writeln!(f, "Not tested:")?;
        self.not_tested.iter().try_for_each(|subject| writeln!(f, "  - {subject}"))?;
        writeln!(f, "\n{}", format!("{:?}", self.verdict).to_uppercase())
    }
}
