//! The canaries of a staged version or an upgrade. A change that is harmless on Linux can stop a Windows agent, so each **kind**
//! of agent has its own canaries.
//!
//! For a staged version, a kind is a platform together with the changed blocks of `agent.conf` that the agent uses. For an
//! upgrade, the kind is the package. `apply` depends on these definitions, so changing them needs a feature level.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use minicbor::{Decode, Encode};

use crate::agent::{Agent, OperatingSystem};
use crate::base::{AgentId, Meter, ShortText};
use crate::command::{Release, Upgrade};
use crate::group::{BlockFilter, matches_pattern, pattern_cost};

/// Largest number of extra canaries beyond `RolloutPlan::canaries`. Extra canaries follow while every confirmation is only the
/// weaker `Reason::Soaked`.
pub(crate) const FURTHER_CANARIES: u32 = 5;

/// Largest number of filters that distinguish kinds, and largest size of their patterns in bytes.
const FILTERS_LIMIT: usize = u32::BITS as usize;
const PATTERNS_LIMIT: usize = 2_048;

/// The kinds that a command's canaries have tested, and the canaries that are testing now.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Canaries {
    /// Filters of the changed blocks. An empty filter stands for changes that affect all agents.
    #[n(0)]
    filters: Vec<BlockFilter>,
    /// Release of an upgrade.
    #[n(1)]
    release: Option<Release>,
    /// The kinds that have a confirmation, in order.
    #[n(2)]
    tested: Vec<TestedKind>,
    /// Whether canaries have their turn. No other delivery is released meanwhile.
    #[n(3)]
    pub(crate) are_due: bool,
    /// Canaries that were released together, until all of them have ended.
    #[n(4)]
    pub(crate) round: Option<CanaryRound>,
    /// Search that has reached the limit of work. The next step of the command continues it.
    #[n(5)]
    pub(crate) search: Option<KindSearch>,
}

/// Position of a search through the agents of a command, from [`FeatureLevel::V0_6`](crate::FeatureLevel::V0_6) on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KindSearch {
    /// Lowest id that was not examined yet.
    #[n(0)]
    pub(crate) from: AgentId,
    /// First agent that can be a canary although it uses no changed block.
    #[n(1)]
    pub(crate) unaffected: Option<AgentId>,
}

impl KindSearch {
    pub(crate) const START: Self = Self { from: AgentId::MANAGER, unaffected: None };
}

/// Canaries of one kind that were released together.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct CanaryRound {
    #[n(0)]
    pub(crate) kind: AgentKind,
    #[n(1)]
    pub(crate) agents: Vec<AgentId>,
}

/// A class of agents that a change affects in the same way. The default value is the kind of agents that match no changed block.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct AgentKind {
    /// Platform or package, if it is known.
    #[n(0)]
    platform: Option<ShortText>,
    /// One bit for each filter that the agents match.
    #[n(1)]
    matching: u32,
    /// One bit for each filter that needs a fact which the agents have not reported.
    #[n(2)]
    undecided: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct TestedKind {
    #[n(0)]
    kind: AgentKind,
    #[n(1)]
    confirmed: u32,
    /// Whether the kind has the strongest confirmation that its agents can give, so that extra canaries would add nothing.
    #[n(2)]
    is_proven: bool,
}

impl AgentKind {
    pub(crate) const fn is_affected(&self) -> bool {
        self.matching | self.undecided != 0
    }

    pub(crate) const fn has_platform(&self) -> bool {
        self.platform.is_some()
    }
}

impl Canaries {
    /// Returns the canaries for a change to the blocks with these distinct filters. If `changed` is empty, the change affects all
    /// agents. Blocks beyond the limits also count as affecting all agents.
    pub(crate) fn for_blocks(changed: &[BlockFilter]) -> Self {
        // Takes the first filters that fit, in their order. A file can have too many to sort them all.
        let mut rest: BinaryHeap<_> = changed.iter().map(Reverse).collect();
        let (all, mut bytes_left, mut filters) = (changed.len(), PATTERNS_LIMIT, Vec::new());
        while filters.len() < FILTERS_LIMIT - 1
            && let Some(Reverse(filter)) = rest.pop()
        {
            if filter.bytes() <= bytes_left {
                bytes_left -= filter.bytes();
                filters.push(filter.clone());
            } else {
                rest.retain(|Reverse(other)| other.bytes() <= bytes_left);
            }
        }
        if (filters.is_empty() || filters.len() < all) && !filters.contains(&BlockFilter::default()) {
            filters.push(BlockFilter::default());
        }
        Self { filters, release: None, tested: Vec::new(), are_due: true, round: None, search: None }
    }

    pub(crate) fn for_upgrade(upgrade: &Upgrade) -> Self {
        let release = if let Upgrade::Release(release) = upgrade { Some(release.clone()) } else { None };
        Self { release, ..Self::for_blocks(&[]) }
    }

    /// Returns whether canaries have their turn, so that the other agents wait.
    pub const fn are_due(&self) -> bool {
        self.are_due
    }

    /// Returns the work that [`FeatureLevel::V0_5`](crate::FeatureLevel::V0_5) assumes for the kind of any agent.
    pub(crate) fn assumed_kind_cost(&self) -> usize {
        1_000 + self.filters.iter().map(|filter| 200 + 4 * filter.bytes()).sum::<usize>()
    }

    /// Returns the kind of an agent, and counts the work. With long patterns and reports, it takes milliseconds.
    pub(crate) fn kind_of(&self, agent: &Agent, work: &Meter) -> AgentKind {
        let system = self.filters.iter().any(|filter| filter.os.is_some()).then(|| system_line(agent)).flatten();
        work.add(1_000);
        let profile = agent.info.profile.as_ref().map(ShortText::as_str);
        let mut kind = AgentKind::default();
        for (position, filter) in self.filters.iter().enumerate() {
            let facts = [
                (&filter.name, Some(agent.own_name().as_str())),
                (&filter.os, system.as_deref()),
                (&filter.profile, profile),
            ];
            let results = facts.map(|(pattern, fact)| match pattern {
                Some(pattern) => fact.map(|fact| {
                    work.add(pattern_cost(pattern, fact));
                    matches_pattern(pattern, fact)
                }),
                None => Some(true),
            });
            if !results.contains(&Some(false)) {
                *if results.contains(&None) { &mut kind.undecided } else { &mut kind.matching } |= 1 << position;
            }
        }
        if kind.is_affected() {
            kind.platform = match &self.release {
                Some(release) => {
                    release.path_for(&agent.info.os).and_then(|path| path.rsplit('/').next().map(ShortText::truncated))
                }
                None => platform(&agent.info.os).map(ShortText::truncated),
            };
        }
        kind
    }

    /// Returns how many canaries `kind` still needs, with `agent` as the next candidate. `planned` is `RolloutPlan::canaries`.
    pub(crate) fn needed(&self, kind: &AgentKind, agent: &Agent, planned: u32) -> u32 {
        if !kind.is_affected() && self.tested.iter().any(|tested| tested.kind.is_affected()) {
            return 0;
        }
        let Ok(position) = self.position_of(kind) else { return planned };
        let TestedKind { confirmed, is_proven, .. } = self.tested[position];
        let may_prove_more = !is_proven && agent.session.is_some() && !agent.has_stopped_collector();
        let further = may_prove_more && confirmed < planned.saturating_add(FURTHER_CANARIES);
        planned.saturating_sub(confirmed).max(u32::from(further))
    }

    /// Checks whether the change affects this kind, and no agent of it has confirmed the change.
    pub(crate) fn is_untested(&self, kind: &AgentKind) -> bool {
        kind.is_affected() && self.position_of(kind).is_err()
    }

    /// Records the confirmation of a canary.
    pub(crate) fn confirm(&mut self, kind: &AgentKind, is_proven: bool) {
        let position = self.position_of(kind).unwrap_or_else(|position| {
            self.tested.insert(position, TestedKind { kind: kind.clone(), confirmed: 0, is_proven });
            position
        });
        self.tested[position].confirmed += 1;
        self.tested[position].is_proven |= is_proven;
    }

    fn position_of(&self, kind: &AgentKind) -> Result<usize, usize> {
        self.tested.binary_search_by(|tested| tested.kind.cmp(kind))
    }

    /// Returns a text such as `Windows agents that match os="Windows"`.
    pub(crate) fn describe(&self, kind: &AgentKind) -> String {
        let agents = match (&kind.platform, &self.release) {
            _ if !kind.is_affected() => return "agents that use no changed block".to_owned(),
            (Some(package), Some(_)) => format!("agents that get {package}"),
            (Some(platform), None) => format!("{platform} agents"),
            (None, _) => "agents of an unknown platform".to_owned(),
        };
        let clauses =
            [("match", kind.matching), ("may match", kind.undecided)].into_iter().filter_map(|(verb, bits)| {
                let filters: Vec<_> = self.filters_in(bits).collect();
                (!filters.is_empty()).then(|| format!(" that {verb} {}", filters.join(" and ")))
            });
        agents + &clauses.collect::<Vec<_>>().join(", and")
    }

    /// Describes each changed block that none of `kinds` matches, by the agents that the block is for.
    pub(crate) fn describe_unused<'a>(&self, kinds: impl Iterator<Item = &'a AgentKind>) -> Vec<String> {
        let used = kinds.fold(0, |bits, kind| bits | kind.matching | kind.undecided);
        self.filters_in(!used).map(|filter| format!("agents that match {filter}")).collect()
    }

    /// Returns the selected filters as text, without the empty one.
    fn filters_in(&self, bits: u32) -> impl Iterator<Item = String> {
        let selected = self.filters.iter().enumerate().filter(move |(position, _)| (bits >> position) & 1 == 1);
        selected.map(|(_, filter)| filter.to_string()).filter(|text| !text.is_empty())
    }
}

/// Returns the system for which the agent was built. All distributions of Linux have the same daemons.
fn platform(system: &OperatingSystem) -> Option<&'static str> {
    Some(match system.platform.as_ref()?.as_str() {
        "windows" => "Windows",
        "darwin" => "macOS",
        "sunos" | "solaris" => "Solaris",
        "aix" => "AIX",
        "hp-ux" => "HP-UX",
        bsd if bsd.ends_with("bsd") => "BSD",
        _ => "Linux",
    })
}

/// Rebuilds the line with which an agent compares the filter `os`. 5.x agents do not report the output of `uname`.
fn system_line(agent: &Agent) -> Option<String> {
    let (info, os) = (&agent.info, &agent.info.os);
    let [name, system, version, codename, arch, wazuh] =
        [&os.name, &os.platform, &os.version, &os.codename, &os.arch, &info.version]
            .map(|text| text.as_ref().map_or("", ShortText::as_str));
    let uname = match (platform(os), info.uname()) {
        (Some("Windows"), _) => {
            return Some(format!("{name} [Ver: {version}] |{} |{arch} - {wazuh}", agent.own_name()));
        }
        (_, Some(uname)) => uname.to_text(),
        (Some("macOS"), None) => format!("Darwin |{arch}"),
        (platform, None) => format!("{} |{arch}", platform?),
    };
    let codename = if codename.is_empty() { String::new() } else { format!(" ({codename})") };
    Some(format!("{uname} [{name}|{system}: {version}{codename}] - {wazuh}"))
}

/// The canaries that a rollout would choose for one kind of agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedCanaries {
    /// Description of the kind.
    pub kind: String,
    /// Number of agents of this kind.
    pub agents: usize,
    /// The canaries. The list is empty if no agent of this kind can get the change now.
    pub canaries: Vec<AgentId>,
}
