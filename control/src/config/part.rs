//! The parts of the configuration.

use minicbor::{Decode, Encode};

use crate::base::levels;

/// A part of the configuration. A directory manages some or all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum ConfigPart {
    /// Groups with their files, rules, maintenance windows and staging settings, but without their members.
    #[n(0)]
    Groups,
    /// Policies that are not reserved.
    #[n(1)]
    Policies,
    /// Roles that are not reserved, with their policies.
    #[n(2)]
    Roles,
    /// Retention policies of agents.
    #[n(3)]
    Retention,
    /// Rules, decoders and lists.
    #[n(4)]
    Ruleset,
}
levels! { enum ConfigPart { V0_3: Groups, Policies, Roles, Retention, Ruleset } }

impl ConfigPart {
    /// All parts.
    pub const ALL: [Self; 5] = [Self::Groups, Self::Policies, Self::Roles, Self::Retention, Self::Ruleset];

    /// Returns the name in files and in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Groups => "groups",
            Self::Policies => "policies",
            Self::Roles => "roles",
            Self::Retention => "retention",
            Self::Ruleset => "ruleset",
        }
    }

    /// Returns the part with this name.
    pub fn called(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|part| part.as_str() == name)
    }
}
