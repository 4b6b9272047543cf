//! One problem, and the objects that have it.

use muster_control::{Agent, AgentId, CommandId, GroupName, Node, NodeName, ShortText, Timestamp};

use crate::advice::Advice;
use crate::facts::Facts;

/// How urgent a problem is. The most urgent one is the smallest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Fault tolerance, security or the analysis of events is affected.
    Critical,
    /// Some agents are affected, or the cluster will be.
    Warning,
}

impl Severity {
    /// Returns the name in the API and in metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
        }
    }
}

/// One row in the list of problems.
#[derive(Clone, Debug)]
pub struct Problem {
    /// How urgent it is.
    pub severity: Severity,
    /// Its start, if that is known.
    pub since: Option<Timestamp>,
    /// Its description, as sentences.
    pub detail: String,
    /// Number of agents or nodes, if it can concern several.
    pub count: Option<usize>,
    /// The node, or one of several.
    pub node: Option<NodeName>,
    /// Interface of the node to a Wazuh manager.
    pub interface: Option<ShortText>,
    /// The group.
    pub group: Option<GroupName>,
    /// The command.
    pub command: Option<CommandId>,
    /// The agent, or one of several.
    pub agent: Option<AgentId>,
    /// Advice that replaces that of the kind.
    pub advice: Option<&'static Advice>,
    /// Each of them is reported once.
    pub(crate) objects: Vec<Object>,
    /// False if only the notification remains, because another problem or a later change has replaced this one.
    pub(crate) is_listed: bool,
    /// False while it is too early for a notification.
    pub(crate) is_due: bool,
}

/// An object that has a problem.
#[derive(Clone, Debug)]
pub(crate) struct Object {
    /// Id among the objects of the kind. The log stores it, so all versions must compute the same one.
    pub(crate) id: u64,
    pub(crate) wording: Wording,
}

/// How a notification names an object.
#[derive(Clone, Debug)]
pub(crate) enum Wording {
    /// Its name in the title, and its line among the examples.
    Text(Box<[String; 2]>),
    /// There may be a million agents, so only the few examples get a text.
    Agent(AgentFact),
}

/// Returns a fact that helps to find the cause of an agent's problem.
pub(crate) type AgentFact = fn(&Facts<'_>, &Agent) -> Option<String>;

impl Object {
    /// Returns an object whose line is its name, with a fact that helps to find the cause.
    pub(crate) fn new(id: u64, name: &str, fact: Option<String>) -> Self {
        Self { id, wording: Wording::Text(Box::new(words(name, fact))) }
    }

    pub(crate) fn node(node: &Node, fact: Option<String>) -> Self {
        Self::new(node.id.get(), node.name.as_str(), fact)
    }

    /// Returns the name and the line.
    pub(crate) fn words(&self, facts: &Facts<'_>) -> Option<[String; 2]> {
        match &self.wording {
            Wording::Text(words) => Some((**words).clone()),
            Wording::Agent(fact) => facts.agent(self.id).map(|agent| words(agent.name.as_str(), fact(facts, agent))),
        }
    }
}

fn words(name: &str, fact: Option<String>) -> [String; 2] {
    [name.to_owned(), fact.map_or_else(|| name.to_owned(), |fact| format!("{name}: {fact}"))]
}

impl Problem {
    /// Returns the problem of one object with this id and name. Its notification contains the description.
    pub fn new(id: u64, name: &str, severity: Severity, since: Option<Timestamp>, detail: String) -> Self {
        let wording = Wording::Text(Box::new([name.to_owned(), detail.clone()]));
        Self::of(vec![Object { id, wording }], severity, since, detail)
    }

    pub(crate) fn of(objects: Vec<Object>, severity: Severity, since: Option<Timestamp>, detail: String) -> Self {
        Self {
            severity,
            since,
            detail,
            count: None,
            node: None,
            interface: None,
            group: None,
            command: None,
            agent: None,
            advice: None,
            objects,
            is_listed: true,
            is_due: true,
        }
    }

    pub(crate) fn of_node(node: &Node, severity: Severity, since: Option<Timestamp>, detail: String) -> Self {
        Self::new(node.id.get(), node.name.as_str(), severity, since, detail).at(node)
    }

    /// Returns the problem of a part of a node, such as one of its certificates.
    pub(crate) fn of_part(
        node: &Node,
        part: &str,
        severity: Severity,
        since: Option<Timestamp>,
        detail: String,
    ) -> Self {
        Self::new(id_of(&format!("{} {part}", node.id.get())), node.name.as_str(), severity, since, detail).at(node)
    }

    /// Returns one warning for all these agents, because many of them usually have one cause.
    pub(crate) fn of_agents(agents: &[&Agent], fact: AgentFact, since: Option<Timestamp>, detail: String) -> Self {
        let objects = agents.iter().map(|agent| Object { id: agent.id.get().into(), wording: Wording::Agent(fact) });
        let problem = Self::of(objects.collect(), Severity::Warning, since, detail);
        Self { agent: agents.first().map(|agent| agent.id), count: Some(agents.len()), ..problem }
    }

    pub(crate) fn at(self, node: &Node) -> Self {
        Self { node: Some(node.name.clone()), ..self }
    }

    /// Puts the objects of the problem into a command or page of its [`Advice`]. Their names need no quotes.
    pub fn fill(&self, template: &str) -> String {
        let values = [
            ("{node}", self.node.as_ref().map(ToString::to_string)),
            ("{group}", self.group.as_ref().map(ToString::to_string)),
            ("{command}", self.command.map(|id| id.to_string())),
            ("{agent}", self.agent.map(|id| id.to_string())),
        ];
        let known = values.into_iter().filter_map(|(name, value)| Some((name, value?)));
        known.fold(template.to_owned(), |text, (name, value)| text.replace(name, &value))
    }
}

/// Returns the id of an object that has only a name.
pub(crate) fn id_of(name: &str) -> u64 {
    number_of(name.bytes().map(u64::from))
}

/// Returns a number that probably differs for different sequences (FNV-1a). All versions return the same one.
pub(crate) fn number_of(parts: impl Iterator<Item = u64>) -> u64 {
    parts.fold(0xcbf2_9ce4_8422_2325, |sum, part| (sum ^ part).wrapping_mul(0x0100_0000_01b3))
}
