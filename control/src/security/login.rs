//! Logins that their users have ended.
//!
//! All tokens of a login have the same id, renewed ones too. The state stores only ids of ended logins, and only until
//! their tokens have expired.

use imbl::OrdMap;
use minicbor::{Decode, Encode};

use crate::base::{Millis, Timestamp, UserName, levels};

/// Additional time for which an ended login is stored. Nodes compare tokens with their estimate of the cluster clock.
const CLOCK_MARGIN: Millis = Millis::from_secs(60);

/// Id of a login. It is unique among the logins of one user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(transparent)]
pub struct LoginId(#[n(0)] u64);
levels! { value LoginId }

impl LoginId {
    /// Wraps the number in a token.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }
}

/// See [`Change::EndLogin`](crate::Change::EndLogin).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EndLogin {
    /// User of the login.
    #[n(0)]
    pub user: UserName,
    /// The login.
    #[n(1)]
    pub login: LoginId,
    /// Lifetime of its tokens.
    #[n(2)]
    pub token_lifetime: Millis,
}
levels! { struct EndLogin { LIMITS_AND_AUDIT: user, login, token_lifetime } }

/// See [`Record::EndedLogin`](crate::Record::EndedLogin).
#[derive(Clone, Debug, Encode, Decode)]
pub struct EndedLogin {
    #[n(0)]
    user: UserName,
    #[n(1)]
    login: LoginId,
    #[n(2)]
    until: Timestamp,
}

/// Ended logins, each with the time at which all its tokens have expired.
#[derive(Clone, Debug, Default)]
pub(crate) struct EndedLogins(OrdMap<(UserName, LoginId), Timestamp>);

impl EndedLogins {
    pub(crate) fn records(&self) -> impl Iterator<Item = EndedLogin> {
        self.0.iter().map(|((user, login), until)| EndedLogin { user: user.clone(), login: *login, until: *until })
    }

    pub(crate) fn insert(&mut self, ended: EndedLogin) {
        self.0.insert((ended.user, ended.login), ended.until);
    }

    pub(crate) fn contains(&self, user: &UserName, login: LoginId) -> bool {
        self.0.contains_key(&(user.clone(), login))
    }

    /// Stores the end of a login until a token that was issued at `newest_token` has expired.
    pub(crate) fn end(&mut self, end: &EndLogin, newest_token: Timestamp) {
        let until = newest_token.plus(end.token_lifetime).plus(CLOCK_MARGIN);
        self.insert(EndedLogin { user: end.user.clone(), login: end.login, until });
    }

    pub(crate) fn remove_expired(&mut self, now: Timestamp) {
        let expired: Vec<_> = self.0.iter().filter(|(_, until)| **until < now).map(|(key, _)| key.clone()).collect();
        expired.iter().for_each(|key| _ = self.0.remove(key));
    }

    pub(crate) fn count_of(&self, user: &UserName) -> usize {
        self.0.range((user.clone(), LoginId(0))..=(user.clone(), LoginId(u64::MAX))).count()
    }
}
