//! The user for whom each agent, security object and file of the ruleset counts.
//!
//! Objects of administrators and of the cluster itself have no entry. The entries of a removed user stay until their
//! objects are removed.

use imbl::OrdMap;
use minicbor::{Decode, Encode};

use super::{Usage, within};
use crate::base::{AgentId, QuotaRefusal, Refusal, UserId};
use crate::ruleset::RulesetPath;
use crate::security::ObjectId;

/// An object that counts for a user.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(super) enum Item {
    #[n(0)]
    Agent(#[n(0)] AgentId),
    #[n(1)]
    Security(#[n(0)] ObjectId),
    #[n(2)]
    RulesetFile(#[n(0)] RulesetPath),
}

/// Objects that have a common limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pool {
    Agents,
    Users,
    Roles,
    Policies,
    Rules,
    Ruleset,
}

impl Pool {
    const ALL: [Self; 6] = [Self::Agents, Self::Users, Self::Roles, Self::Policies, Self::Rules, Self::Ruleset];

    fn of(item: &Item) -> Self {
        match item {
            Item::Agent(_) => Self::Agents,
            Item::Security(ObjectId::User(_)) => Self::Users,
            Item::Security(ObjectId::Role(_)) => Self::Roles,
            Item::Security(ObjectId::Policy(_)) => Self::Policies,
            Item::Security(ObjectId::Rule(_)) => Self::Rules,
            Item::RulesetFile(_) => Self::Ruleset,
        }
    }

    /// Returns the share of one user, that of all users together, and the refusal above them. The second one leaves
    /// room for administrators, even if a user creates further users.
    fn limits(self) -> (Usage, Usage, QuotaRefusal) {
        let limit = |count, mebibytes: usize| Usage { count, bytes: mebibytes << 20 };
        match self {
            Self::Agents => (limit(250_000, 0), limit(1_000_000, 0), QuotaRefusal::Agents),
            Self::Users | Self::Roles | Self::Policies | Self::Rules => {
                (limit(5_000, 16), limit(7_500, 64), QuotaRefusal::SecurityObjects)
            }
            Self::Ruleset => (limit(2_500, 64), limit(3_750, 96), QuotaRefusal::Ruleset),
        }
    }
}

/// See [`Record::Charge`](crate::Record::Charge).
#[derive(Clone, Debug, Encode, Decode)]
pub struct ChargeRecord {
    #[n(0)]
    item: Item,
    #[n(1)]
    user: UserId,
    #[n(2)]
    bytes: usize,
}

/// The objects that count for users.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    /// User and size of each object.
    charges: OrdMap<Item, (UserId, usize)>,
    /// Sums for each user, and with `None` for all users together. Derived.
    sums: OrdMap<(Pool, Option<UserId>), Usage>,
}

impl Ledger {
    pub(super) fn is_empty(&self) -> bool {
        self.charges.is_empty()
    }

    pub(super) fn user_of(&self, item: &Item) -> Option<UserId> {
        self.charges.get(item).map(|(user, _)| *user)
    }

    /// Lets an object count for this user instead of its former one. It checks no limit.
    pub(super) fn charge(&mut self, item: Item, user: Option<UserId>, bytes: usize) {
        self.release(&item);
        if let Some(user) = user {
            self.add(Pool::of(&item), user, Usage { count: 1, bytes });
            self.charges.insert(item, (user, bytes));
        }
    }

    /// Adds to the sums of a user and of all users.
    pub(super) fn add(&mut self, pool: Pool, user: UserId, more: Usage) {
        for key in [(pool, Some(user)), (pool, None)] {
            let sum = self.sums.entry(key).or_default();
            sum.count += more.count;
            sum.bytes += more.bytes;
        }
    }

    /// Lets an object count for no user.
    pub(super) fn release(&mut self, item: &Item) {
        // Even without a result, a removal would copy the nodes of the tree that earlier states share.
        let Some(&(user, bytes)) = self.charges.get(item) else { return };
        self.charges.remove(item);
        for key in [Some(user), None].map(|user| (Pool::of(item), user)) {
            match self.sum(key).minus(Usage { count: 1, bytes }) {
                Usage { count: 0, .. } => self.sums.remove(&key),
                rest => self.sums.insert(key, rest),
            };
        }
    }

    /// Checks whether a user may have this number of further objects.
    pub(super) fn check_room(&self, pool: Pool, user: UserId, count: usize) -> Result<(), Refusal> {
        self.check(pool, user, |_| Usage { count, bytes: 0 })
    }

    /// Returns the changed copy, unless a sum has grown above its limit in it.
    pub(super) fn accept(&self, next: Self, user: Option<UserId>) -> Result<Self, Refusal> {
        if let Some(user) = user {
            for pool in Pool::ALL {
                self.check(pool, user, |whose| next.sum((pool, whose)).minus(self.sum((pool, whose))))?;
            }
        }
        Ok(next)
    }

    fn check(&self, pool: Pool, user: UserId, growth: impl Fn(Option<UserId>) -> Usage) -> Result<(), Refusal> {
        let (own, together, refusal) = pool.limits();
        let fits = |whose, limit| self.sum((pool, whose)).can_grow(growth(whose), limit);
        within(fits(Some(user), own) && fits(None, together), refusal)
    }

    fn sum(&self, key: (Pool, Option<UserId>)) -> Usage {
        self.sums.get(&key).copied().unwrap_or_default()
    }

    /// Returns the records of a snapshot.
    pub(crate) fn records(&self) -> impl Iterator<Item = ChargeRecord> {
        self.charges.iter().map(|(item, &(user, bytes))| ChargeRecord { item: item.clone(), user, bytes })
    }

    pub(crate) fn restore(&mut self, ChargeRecord { item, user, bytes }: ChargeRecord) {
        self.charge(item, Some(user), bytes);
    }
}
