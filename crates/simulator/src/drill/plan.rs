//! The plan that the operator confirms: which nodes fail, and the side effects.

use std::fmt;

use anyhow::bail;
use muster_cli::input::UsageError;
use muster_cli::output::agents;
use serde::Serialize;

use super::agents::{PER_SHARED_ADDRESS, mover_count};
use super::args::{DrillArgs, FaultKind};
use super::faults::with_node;
use super::leftovers::{Leftovers, PREFIX};
use super::loggers::{LINES_PER_SECOND, PER_ADDRESS};
use super::target::{Node, Product, Target};

/// Usual number of agents that the enrollment probes create during one fault.
const IDS_PER_FAULT: usize = 15;

/// What the drill will do.
#[derive(Debug, Serialize)]
pub(super) struct Plan {
    cluster: String,
    steps: Vec<String>,
    side_effects: Vec<String>,
}

/// Returns the nodes that fail, in order. Wazuh has no planned faults.
///
/// # Errors
/// Fails if a node is unknown, or if its name is not safe in a command.
pub(super) fn victims<'a>(target: &'a Target, args: &DrillArgs) -> anyhow::Result<Vec<&'a Node>> {
    let is_planned = args.fault() == FaultKind::Planned;
    if is_planned && target.product == Product::Wazuh {
        if args.each || !args.node.is_empty() {
            bail!(UsageError("Wazuh cannot drain a node: set --fail and --recover, or --manual".to_owned()));
        }
        return Ok(Vec::new());
    }
    let mut victims: Vec<&Node> = target.nodes.iter().filter(|node| !is_planned || !node.is_witness).collect();
    if !args.node.is_empty() {
        let names = victims.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
        let find = |name: &String| {
            let node = victims.iter().copied().find(|node| node.name == *name);
            node.ok_or_else(|| UsageError(format!("--node: expected one of {names}, not {name}")))
        };
        victims = args.node.iter().map(find).collect::<Result<_, _>>()?;
    } else if !args.each {
        victims.sort_by_key(|node| (!node.holds_address, node.leads != (target.product == Product::Muster)));
        victims.truncate(1);
    }
    for command in args.fail.iter().chain(&args.recover) {
        victims.iter().try_for_each(|node| with_node(command, node).map(drop))?;
    }
    Ok(victims)
}

impl Plan {
    pub(super) fn new(target: &Target, args: &DrillArgs, victims: &[&Node], old: &[Leftovers]) -> Self {
        let mut steps: Vec<String> =
            old.iter().map(|run| format!("Remove what an earlier drill left: {run}.")).collect();
        let movers = mover_count(target, args);
        let direct: Vec<&str> = target.direct.iter().map(|address| address.channel.as_str()).collect();
        let between = if direct.is_empty() { "the nodes".to_owned() } else { direct.join(", ") };
        steps.push(format!("Enroll {movers} simulated agents, and keep moving them between {between}."));
        let only = |address| format!("Enroll {PER_SHARED_ADDRESS} simulated agents that know only {address}.");
        steps.extend(target.shared.iter().map(only));
        if target.direct.iter().any(|address| address.node.is_none()) {
            steps.push(format!(
                "Enroll {PER_SHARED_ADDRESS} more for each address that turns out to be a load balancer."
            ));
        }
        let apis: Vec<&str> = target.nodes.iter().filter_map(|node| node.api.as_deref()).collect();
        steps.push(format!("Restart these agents through {}.", apis.join(", ")));
        let loggers = PER_ADDRESS * (target.direct.len().max(2) + target.shared.len());
        steps.push(format!("Enroll {loggers} simulated agents that send numbered log lines, and count these lines."));
        steps.extend(victims.iter().map(|node| fault_step(args, node)));
        steps.push(format!("Remove the drill's agents and groups. Their names start with {PREFIX}."));

        let mut side_effects: Vec<String> = victims.iter().map(|node| effect(target, args, node)).collect();
        if victims.is_empty() {
            side_effects.push("No node fails without --fail or --manual, so the drill cannot pass.".to_owned());
        }
        let ids = movers + loggers + PER_SHARED_ADDRESS * target.shared.len() + IDS_PER_FAULT * victims.len();
        let more = if args.fault() == FaultKind::Manual { "while it waits for you" } else { "during a long outage" };
        side_effects.push(format!("The drill uses up about {ids} agent ids, and one more per second {more}."));
        side_effects
            .push("Its agents cause alerts, such as \"Agent started\", and its requests are logged.".to_owned());
        side_effects.push(format!("It sends {LINES_PER_SECOND} log lines a second, which match no stock rule."));
        side_effects.push("It sends no command to a real agent.".to_owned());
        let nodes: Vec<&str> = target.nodes.iter().map(|node| node.name.as_str()).collect();
        Self { cluster: format!("{} ({})", target.version, nodes.join(", ")), steps, side_effects }
    }
}

fn fault_step(args: &DrillArgs, node: &Node) -> String {
    let command =
        |command: &Option<String>| with_node(command.as_deref().unwrap_or_default(), node).unwrap_or_default();
    match args.fault() {
        FaultKind::Planned => format!("Transfer the leadership, drain {}, and end the drain.", node.name),
        FaultKind::Commands => format!("Run `{}`, and later `{}`.", command(&args.fail), command(&args.recover)),
        FaultKind::Manual => format!("Ask you to switch {} off, and later on.", node.name),
    }
}

fn effect(target: &Target, args: &DrillArgs, node: &Node) -> String {
    let mut text = match node.agents {
        0 => format!("{} has no real agents now.", node.name),
        count => format!("{} has {} now, which must reconnect.", node.name, agents(count as usize)),
    };
    if node.agents > 0 && target.product == Product::Muster {
        text += &format!(" `muster agents list --node {}` lists them.", node.name);
    }
    if node.agents > 0 && args.fault() != FaultKind::Planned {
        text += " They can lose events.";
    } else if node.agents > 0 {
        text += &format!(" `muster cluster drain --node {} --dry-run` shows how long they are offline.", node.id);
    }
    if node.agents > 0 {
        text += " The drill does not move them back.";
    }
    if node.holds_address {
        text += " Its floating address moves.";
    }
    if node.leads && target.product == Product::Wazuh {
        text += " It is the master, so the API and enrollment stop.";
    }
    text
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Plan for {}:", self.cluster)?;
        self.steps.iter().zip(1..).try_for_each(|(step, number)| writeln!(f, "  {number}. {step}"))?;
        writeln!(f, "Side effects:")?;
        self.side_effects.iter().try_for_each(|effect| writeln!(f, "  - {effect}"))
    }
}
