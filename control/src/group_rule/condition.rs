//! One condition of a rule.

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::agent::Agent;
use crate::base::{Meter, ShortText, levels};
use crate::group_rule::comparison::{Extension, Operator, TextCheck, TextKind};

/// Work to read a fact of an agent.
const FACT_COST: usize = 20;

/// Property of an agent that a rule can test. None of them depends on the agent's groups or on the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum AgentFact {
    /// Name of the agent.
    #[n(0)]
    Name,
    /// See [`Agent::ip`].
    #[n(1)]
    Ip,
    /// Addresses from which the agent may connect.
    #[n(2)]
    RegisteredAddress,
    /// Version of the agent.
    #[n(3)]
    Version,
    /// Architecture.
    #[n(4)]
    OsArch,
    /// Build number of the operating system.
    #[n(5)]
    OsBuild,
    /// Code name of the operating system.
    #[n(6)]
    OsCodename,
    /// First number of the version of the operating system.
    #[n(7)]
    OsMajor,
    /// Second number of this version.
    #[n(8)]
    OsMinor,
    /// Name of the operating system.
    #[n(9)]
    OsName,
    /// Platform.
    #[n(10)]
    OsPlatform,
    /// Output of `uname`.
    #[n(11)]
    OsUname,
    /// Version of the operating system.
    #[n(12)]
    OsVersion,
}
levels! { enum AgentFact {
    V0_3: Name, Ip, RegisteredAddress, Version, OsArch, OsBuild, OsCodename, OsMajor, OsMinor, OsName, OsPlatform,
        OsUname, OsVersion
} }

/// Comparison of a fact with a value, as it is written in a query.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FactComparison {
    /// The operator.
    #[n(0)]
    pub operator: Operator,
    /// The value.
    #[n(1)]
    pub value: ShortText,
    /// Whether the value was between backquotes. It then contains no wildcards.
    #[n(2)]
    pub is_quoted: bool,
}
levels! { struct FactComparison { V0_3: operator, value, is_quoted } }

/// Condition on one fact of an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleCondition {
    stored: StoredCondition,
    /// The comparison with its parsed value. It is derived from `stored`.
    check: Option<TextCheck>,
}
levels! { struct RuleCondition { V0_3: stored, check } }

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct StoredCondition {
    #[n(0)]
    fact: AgentFact,
    #[n(1)]
    comparison: Option<FactComparison>,
    #[n(2)]
    extension: Option<Extension>,
}
levels! { struct StoredCondition { V0_3: fact, comparison; V0_4: extension } }

impl AgentFact {
    /// Returns how the values of the fact are compared.
    pub fn kind(self) -> TextKind {
        match self {
            Self::Ip | Self::RegisteredAddress => TextKind::Address,
            Self::Version | Self::OsVersion => TextKind::Version,
            _ => TextKind::Plain,
        }
    }

    /// Returns the result of `test` for the agent's value, or `None` if it has none. An empty report is no value.
    fn test(self, agent: &Agent, test: impl FnOnce(&str) -> bool) -> Option<bool> {
        let reported = match self {
            Self::Name => return Some(test(agent.name.as_str())),
            Self::Ip => return Some(test(agent.ip())),
            Self::RegisteredAddress => return Some(test(agent.address.as_str())),
            Self::OsUname => {
                return agent.info.uname().filter(|uname| !uname.is_empty()).map(|uname| test(&uname.to_text()));
            }
            Self::Version => &agent.info.version,
            Self::OsArch => &agent.info.os.arch,
            Self::OsBuild => &agent.info.os.build,
            Self::OsCodename => &agent.info.os.codename,
            Self::OsMajor => &agent.info.os.major,
            Self::OsMinor => &agent.info.os.minor,
            Self::OsName => &agent.info.os.name,
            Self::OsPlatform => &agent.info.os.platform,
            Self::OsVersion => &agent.info.os.version,
        };
        reported.as_ref().map(ShortText::as_str).filter(|text| !text.is_empty()).map(test)
    }
}

impl RuleCondition {
    /// Creates a condition. Without a comparison, it holds if the agent has no value for the fact.
    pub fn new(fact: AgentFact, comparison: Option<FactComparison>) -> Self {
        Self::of(StoredCondition { fact, comparison, extension: None })
    }

    /// Creates a condition whose value has a meaning that `q` does not have.
    pub fn extended(fact: AgentFact, comparison: FactComparison, extension: Extension) -> Self {
        Self::of(StoredCondition { fact, comparison: Some(comparison), extension: Some(extension) })
    }

    fn of(stored: StoredCondition) -> Self {
        let check = stored.comparison.as_ref().map(|FactComparison { operator, value, is_quoted }| {
            let (kind, value) = (stored.fact.kind(), value.as_str());
            let extended = stored.extension.and_then(|it| TextCheck::extended(kind, *operator, value, it));
            extended.unwrap_or_else(|| TextCheck::new(kind, *operator, value, *is_quoted))
        });
        Self { stored, check }
    }

    pub(super) fn is_extended(&self) -> bool {
        self.stored.extension.is_some()
    }

    pub(super) fn weight(&self) -> usize {
        self.check.as_ref().map_or(1, TextCheck::weight)
    }

    /// Returns the work for an agent with the longest possible facts.
    pub(super) fn highest_cost(&self) -> usize {
        FACT_COST + self.check.as_ref().map_or(0, |check| check.cost(ShortText::LIMIT))
    }

    pub(super) fn holds(&self, agent: &Agent, meter: &Meter) -> bool {
        meter.add(FACT_COST);
        let accepts = |text: &str| {
            self.check.as_ref().is_some_and(|check| {
                meter.add(check.cost(text.len()));
                check.accepts(text)
            })
        };
        self.stored.fact.test(agent, accepts).unwrap_or(self.check.is_none())
    }
}

impl<C> Encode<C> for RuleCondition {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, ctx: &mut C) -> Result<(), encode::Error<W::Error>> {
        self.stored.encode(e, ctx)
    }
}

impl<'b, C> Decode<'b, C> for RuleCondition {
    fn decode(d: &mut Decoder<'b>, ctx: &mut C) -> Result<Self, decode::Error> {
        StoredCondition::decode(d, ctx).map(Self::of)
    }
}
