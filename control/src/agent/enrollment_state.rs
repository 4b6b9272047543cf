//! What an agent's enrollment has in addition to its registration: another name, and the permission to enroll again.

use minicbor::{Decode, Encode};

use crate::agent::{Agent, Status, key_hash};
use crate::base::{AgentName, ClientKey, FeatureLevel, GroupName, LogIndex, RegisteredAddress, Shared, Timestamp};

/// Additions to the registration of an agent. Most agents have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentState {
    /// Name in the agent's own key file, if an operator renamed the agent. The agent also enrolls with this name.
    #[n(0)]
    pub own_name: Option<AgentName>,
    /// Time until which the next enrollment with the agent's name continues this registration.
    #[n(1)]
    pub approved_until: Option<Timestamp>,
    /// Key of the agent before it enrolled again. It is removed when the agent connects with the new key.
    #[n(2)]
    pub previous_key: Option<PreviousKey>,
    /// Address or network for which the approval is valid. `None` is any address.
    #[n(3)]
    pub approved_from: Option<RegisteredAddress>,
    /// Log index of the entry that gave the present key, if the id had a key before. An earlier startup or poll is from
    /// another [`KeyedAgent`](crate::KeyedAgent), however late it is committed. It is stored from
    /// [`FeatureLevel::V0_7`] on.
    #[n(4)]
    pub key_given_in: Option<LogIndex>,
    /// See [`Agent::awaited_groups`].
    #[n(5)]
    pub awaited_groups: Option<Vec<GroupName>>,
    /// `Some(true)` if the agent may have got its key without credentials, else `None`.
    #[n(6)]
    pub is_anonymous: Option<bool>,
    /// Groups to which an operator has assigned an anonymous agent. It has joined its other groups on its own word.
    #[n(7)]
    pub assigned_groups: Option<Vec<GroupName>>,
}

/// A key that an agent may still have, because it has not used the new one yet.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PreviousKey {
    /// Name in the key file with this key.
    #[n(0)]
    pub name: AgentName,
    /// The key.
    #[n(1)]
    pub key: ClientKey,
    /// Log index of the entry that replaced it.
    #[n(2)]
    pub replaced_in: LogIndex,
    /// Time of that entry.
    #[n(3)]
    pub replaced_at: Timestamp,
}

impl Agent {
    /// Returns the name in the agent's own key file. It differs from `name` if an operator renamed the agent.
    pub fn own_name(&self) -> &AgentName {
        self.previous_name().unwrap_or(&self.name)
    }

    /// Returns whether this is the agent's name, or the name in its own key file.
    pub fn has_name(&self, name: &str) -> bool {
        self.name.as_str() == name || self.own_name().as_str() == name
    }

    /// Returns the name in the agent's own key file, if it differs from `name`.
    pub(crate) fn previous_name(&self) -> Option<&AgentName> {
        self.enrollment.as_deref().and_then(|state| state.own_name.as_ref())
    }

    /// Returns whether the agent enrolled again, and has not connected with its new key yet.
    pub fn awaits_new_key(&self) -> bool {
        self.previous_key().is_some()
    }

    /// Returns the time until which an enrollment may continue this registration.
    pub fn approved_until(&self) -> Option<Timestamp> {
        self.enrollment.as_deref().and_then(|state| state.approved_until)
    }

    /// Returns the address or network from which an enrollment may continue this registration. `None` is any address.
    pub fn approved_from(&self) -> Option<&RegisteredAddress> {
        self.enrollment.as_deref().and_then(|state| state.approved_from.as_ref())
    }

    /// Returns whether the agent may have got its key without credentials.
    pub(crate) fn is_anonymous(&self) -> bool {
        self.enrollment.as_deref().is_some_and(|state| state.is_anonymous.is_some())
    }

    pub(crate) fn mark_anonymous(&mut self) {
        self.change_enrollment(|state| state.is_anonymous = Some(true));
    }

    /// Returns whether the agent is a manual member on more than its own word: it had credentials, or an operator has
    /// assigned it.
    pub(crate) fn is_trusted_member(&self, group: &GroupName) -> bool {
        self.is_manual_member(group) && (!self.is_anonymous() || self.assigned_groups().contains(group))
    }

    /// Records that an operator has assigned the agent to a group.
    pub(crate) fn note_assignment(&mut self, group: &GroupName) {
        if self.is_anonymous() && !self.assigned_groups().contains(group) {
            self.change_enrollment(|state| state.assigned_groups.get_or_insert_default().push(group.clone()));
        }
    }

    /// Removes the records of assignments to groups that the agent has left.
    pub(crate) fn prune_assignments(&mut self) {
        let kept = Vec::from_iter(self.assigned_groups().iter().filter(|group| self.groups.contains(group)).cloned());
        if kept.len() < self.assigned_groups().len() {
            self.change_enrollment(|state| state.assigned_groups = Some(kept).filter(|kept| !kept.is_empty()));
        }
    }

    fn assigned_groups(&self) -> &[GroupName] {
        self.enrollment.as_deref().and_then(|state| state.assigned_groups.as_deref()).unwrap_or_default()
    }

    /// Returns the groups with secrets that the agent has not joined because it enrolled without credentials.
    pub fn awaited_groups(&self) -> &[GroupName] {
        self.enrollment.as_deref().and_then(|state| state.awaited_groups.as_deref()).unwrap_or_default()
    }

    pub(crate) fn set_awaited_groups(&mut self, groups: Vec<GroupName>) {
        if groups != self.awaited_groups() {
            self.change_enrollment(|state| state.awaited_groups = Some(groups).filter(|groups| !groups.is_empty()));
        }
    }

    pub(crate) fn previous_key(&self) -> Option<&PreviousKey> {
        self.enrollment.as_deref().and_then(|state| state.previous_key.as_ref())
    }

    /// Returns the time of the registration, or of the last enrollment if the agent has not connected since.
    pub(crate) fn key_given_at(&self) -> Timestamp {
        self.previous_key().map_or(self.registered_at, |previous| previous.replaced_at)
    }

    /// Returns whether this is the hash of the agent's current key.
    pub(crate) fn has_key_hash(&self, hash: &str) -> bool {
        hash == key_hash(&self.id.to_string(), self.own_name().as_str(), &self.key.to_string())
    }

    /// Returns whether this is the hash of a key that the agent had before it enrolled again.
    pub(crate) fn had_key_hash(&self, hash: &str) -> bool {
        let hash_of =
            |previous: &PreviousKey| key_hash(&self.id.to_string(), previous.name.as_str(), &previous.key.to_string());
        self.previous_key().is_some_and(|previous| hash == hash_of(previous))
    }

    /// Returns whether a startup used a key that was replaced. `startup_at` is the log index that the node had applied
    /// when the startup arrived.
    pub(crate) fn used_previous_key(&self, startup_at: Option<LogIndex>) -> bool {
        // Before its first session, an agent has a `startup_at` only if it has taken over the id of a removed agent.
        let registered_in = (self.status == Status::NeverConnected).then_some(self.startup_at);
        let replaced_in = self.previous_key().map(|previous| previous.replaced_in).max(registered_in);
        let given_in = self.enrollment.as_deref().and_then(|state| state.key_given_in);
        // A resumption has no startup of its own: it continues the newest one.
        Some(startup_at.unwrap_or_default()) < replaced_in || Some(startup_at.unwrap_or(self.startup_at)) < given_in
    }

    /// Records that the entry at `index` gives this id a further key.
    pub(crate) fn note_further_key(&mut self, index: LogIndex, level: FeatureLevel) {
        if level >= FeatureLevel::V0_7 {
            self.change_enrollment(|state| state.key_given_in = Some(index));
        }
    }

    /// Records that the agent has connected with its new key. This also uses up an approval.
    pub(crate) fn settle_new_key(&mut self) {
        if self.awaits_new_key() {
            self.change_enrollment(|state| {
                (state.approved_until, state.approved_from, state.previous_key) = (None, None, None);
            });
        }
        self.settle_new_secret();
    }

    /// Changes the additions to the registration.
    pub(crate) fn change_enrollment(&mut self, change: impl FnOnce(&mut EnrollmentState)) {
        let mut state = self.enrollment.as_deref().cloned().unwrap_or_default();
        change(&mut state);
        self.enrollment = (state != EnrollmentState::default()).then(|| Shared::new(state));
    }
}
