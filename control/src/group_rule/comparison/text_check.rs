//! Comparison of a text with the value of a clause.

use minicbor::{Decode, Encode};

use crate::base::levels;
use crate::group_rule::comparison::address::begins_with;
use crate::group_rule::comparison::{Address, Glob, Operator, Pattern, Version, Whole};

/// What a text contains. It determines how the text is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextKind {
    /// Any text. The case of ASCII letters is ignored.
    Plain,
    /// A version, which is compared by its numbers.
    Version,
    /// An IP address, which is equal to all its spellings.
    Address,
}

/// Meaning of a value after `=` or `!=` that `q` does not have. It needs [`V0_4`](crate::FeatureLevel::V0_4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Extension {
    /// `*` stands for any text.
    #[n(0)]
    Wildcards,
    /// A network stands for all its addresses.
    #[n(1)]
    Network,
}
levels! { enum Extension { V0_4: Wildcards, Network } }

/// Condition on a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextCheck(Check);
levels! { value TextCheck }

#[derive(Clone, Debug, PartialEq, Eq)]
enum Check {
    /// The text is equal.
    Is(Whole),
    /// The text is not equal.
    IsNot(Whole),
    /// The text is less or greater.
    Order(Operator, Whole),
    /// The text is equal, or it is another spelling of this version.
    IsVersion(Whole, Version),
    /// Neither is true.
    IsNotVersion(Whole, Version),
    /// The text contains a version that is less or greater.
    VersionOrder(Operator, Version),
    /// The text contains this one.
    Contains(Pattern),
    /// The text is a spelling of this address.
    IsAddress(Address),
    /// The text is something else.
    IsNotAddress(Address),
    /// The text contains this part of an IPv6 address, or another spelling of it begins with the part or is the address.
    ContainsAddress(Pattern, String, Option<Address>),
    /// Whether the text matches is as `expected`. A version also matches without the name of the product.
    Matches { glob: Glob, is_version: bool, expected: bool },
    /// Whether the text is in the network is as `expected`.
    IsWithin { network: Address, expected: bool },
}

impl TextCheck {
    /// Creates the condition. A value that `is_quoted` has no wildcards.
    pub fn new(kind: TextKind, operator: Operator, value: &str, is_quoted: bool) -> Self {
        let (whole, pattern) = if is_quoted {
            (Whole::literal(value), Pattern::literal(value))
        } else {
            (Whole::new(value), Pattern::new(value))
        };
        let version = if kind == TextKind::Version { Version::parse(value) } else { None };
        let address = if kind == TextKind::Address { Address::parse(value) } else { None };
        Self(match (operator, version, address) {
            (Operator::Equal, Some(version), _) => Check::IsVersion(whole, version),
            (Operator::Equal, None, Some(address)) => Check::IsAddress(address),
            (Operator::Equal, None, None) => Check::Is(whole),
            (Operator::NotEqual, Some(version), _) => Check::IsNotVersion(whole, version),
            (Operator::NotEqual, None, Some(address)) => Check::IsNotAddress(address),
            (Operator::NotEqual, None, None) => Check::IsNot(whole),
            (Operator::Less | Operator::Greater, Some(version), _) => Check::VersionOrder(operator, version),
            (Operator::Less | Operator::Greater, None, _) => Check::Order(operator, whole),
            (Operator::Like, _, address) if kind == TextKind::Address && value.contains(':') => {
                // After `~`, a percent sign is a wildcard and does not begin a zone.
                let address = address.filter(|_| !pattern.has_wildcards());
                Check::ContainsAddress(pattern, value.to_owned(), address)
            }
            (Operator::Like, ..) => Check::Contains(pattern),
        })
    }

    /// Creates a condition with an extension. Returns `None` if the value is not of its kind.
    pub(crate) fn extended(kind: TextKind, operator: Operator, value: &str, extension: Extension) -> Option<Self> {
        let (is_version, expected) = (kind == TextKind::Version, operator != Operator::NotEqual);
        Some(Self(match extension {
            Extension::Wildcards => Check::Matches { glob: Glob::new(value), is_version, expected },
            Extension::Network => Check::IsWithin { network: Address::parse(value)?, expected },
        }))
    }

    /// Returns the number of simple conditions that this one counts as.
    pub(crate) fn weight(&self) -> usize {
        match &self.0 {
            Check::Contains(pattern) | Check::ContainsAddress(pattern, ..) => pattern.weight(),
            _ => 1,
        }
    }

    /// Returns the largest work for a text of this length.
    pub(crate) fn cost(&self, bytes: usize) -> usize {
        let parsing = match &self.0 {
            Check::ContainsAddress(..) => 1_000,
            Check::Matches { is_version, .. } => (200 + 6 * bytes) * if *is_version { 3 } else { 1 },
            Check::IsWithin { .. } => 300,
            Check::Is(_) | Check::IsNot(_) | Check::Order(..) | Check::Contains(_) => 0,
            _ => 100,
        };
        parsing + 2 * bytes * self.weight()
    }

    /// Returns whether the condition holds for a text.
    pub fn accepts(&self, text: &str) -> bool {
        match &self.0 {
            Check::Is(whole) => whole.is(text),
            Check::IsNot(whole) => !whole.is(text),
            Check::Order(operator, whole) => operator.accepts(whole.order(text)),
            Check::IsVersion(whole, version) => whole.is(text) || Version::parse(text) == Some(*version),
            Check::IsNotVersion(whole, version) => !whole.is(text) && Version::parse(text) != Some(*version),
            Check::VersionOrder(operator, version) => {
                Version::find(text).is_some_and(|reported| operator.accepts(reported.cmp(version)))
            }
            Check::Contains(pattern) => pattern.is_in(text),
            Check::IsAddress(address) => address.is(text),
            Check::IsNotAddress(address) => !address.is(text),
            Check::ContainsAddress(pattern, start, whole) => {
                pattern.is_in(text) || begins_with(text, start) || whole.as_ref().is_some_and(|whole| whole.is(text))
            }
            Check::Matches { glob, is_version, expected } => {
                let mut short = ["Wazuh ", "Wazuh v"].into_iter().filter_map(|product| text.strip_prefix(product));
                (glob.is(text) || (*is_version && short.any(|text| glob.is(text)))) == *expected
            }
            Check::IsWithin { network, expected } => network.contains(text) == *expected,
        }
    }
}
