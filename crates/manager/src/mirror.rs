//! Keeps the agents and groups of the manager equal to those of the cluster: `client.keys`, the group folders and
//! `global.db`. It also leaves the cluster's users and permissions for the way back to Wazuh.
//!
//! It stores nothing of its own. It reads what the manager has, and repairs the difference: at once for agents that
//! changed, and for all agents at intervals and after each restart of wazuh-db. It deletes only what the cluster has
//! removed, never what the cluster does not know.
//!
//! Without a quorum, the rows also get the agents that connect to this node. The analysis daemon needs their version for
//! an active response, and their status for the location `all`.

mod api_access;
mod client_keys;
mod group_folders;
mod labels;
mod row;
mod rows;
#[cfg(test)]
mod testing;

use std::sync::Arc;
use std::time::Duration;

use muster_control::{Agent, Control, GroupName, UncommittedSessions};
use muster_raft::{ReadError, Replica};
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

pub use self::api_access::{ApiAccess, ApiObject, ApiRole, ApiUser};
use self::client_keys::ClientKeys;
pub use self::group_folders::ignored_edits;
use self::rows::{Priority, Rows};
use crate::health::{Health, Interface};
use crate::home::Home;
use crate::local_edits::UndoneEdit;

/// Longest time between two rounds. It is also the delay between two attempts to connect.
const IDLE_INTERVAL: Duration = Duration::from_millis(250);

/// Shortest time between two reads of the state.
const MIN_INTERVAL: Duration = Duration::from_millis(5);

/// Time between two reads of the state, as a multiple of the time that the last one took with its files. While many
/// agents enroll, the rest of the time belongs to their rows.
const INTERVAL_FACTOR: u32 = 3;

/// Interval for checking the files if nothing has changed in the cluster.
const FILES_INTERVAL: Duration = Duration::from_secs(5);

/// Writes the agents and groups of the cluster to one manager.
pub(crate) struct Mirror {
    home: Home,
    replica: Replica,
    health: Health,
    /// State that the files have. Rows use it too, because modulesd deletes a row without a line in `client.keys`.
    control: Arc<Control>,
    uncommitted: watch::Receiver<UncommittedSessions>,
    keys: ClientKeys,
    /// Whether the file with the users and permissions is current.
    has_written_access: bool,
    next_files_check: Instant,
    rows: Rows,
}

impl Mirror {
    /// Creates the mirror. monitord marks a row as disconnected after `disconnection_time` without a keepalive.
    pub(crate) fn new(
        home: Home,
        disconnection_time: Duration,
        replica: Replica,
        uncommitted: watch::Receiver<UncommittedSessions>,
        health: Health,
        registry: &mut Registry,
    ) -> Self {
        Self {
            keys: ClientKeys::new(home.client_keys()),
            rows: Rows::new(home.database_socket(), replica.node_id(), disconnection_time, health.clone(), registry),
            control: Arc::new(Control::at_first_level()),
            has_written_access: false,
            next_files_check: Instant::now(),
            home,
            replica,
            uncommitted,
            health,
        }
    }

    /// Runs until the replica stops. It blocks its thread while it writes files.
    ///
    /// # Cancel safety
    /// It can be dropped at any time. The next start repairs what is left.
    pub(crate) async fn run(mut self) {
        // A node that is behind would write old names and statuses, and remove the folders of new groups.
        self.control = loop {
            match self.replica.read().await {
                Ok(view) => break view.control,
                Err(ReadError::Stopped) => return,
                Err(_) => {
                    self.write_uncommitted().await;
                    sleep(IDLE_INTERVAL).await;
                }
            }
        };
        self.rows.caught_up();
        loop {
            let began = Instant::now();
            self.follow();
            let next_round = Instant::now() + MIN_INTERVAL.max(began.elapsed() * INTERVAL_FACTOR);
            let mut is_busy = self.rows.step(&self.control, self.keys.foreign()).await;
            while is_busy && Instant::now() < next_round {
                is_busy = self.rows.step(&self.control, self.keys.foreign()).await;
            }
            if !is_busy {
                sleep_until(next_round).await;
                let next = self.replica.view_at(self.control.index().next(), Instant::now() + IDLE_INTERVAL).await;
                if matches!(next, Err(ReadError::Stopped)) {
                    return;
                }
            }
        }
    }

    /// Writes the rows of the agents that are connected to this node, before it has caught up. It deletes nothing.
    async fn write_uncommitted(&mut self) {
        self.follow_uncommitted();
        let control = self.replica.view().control;
        while self.rows.step(&control, None).await {}
    }

    fn follow_uncommitted(&mut self) {
        if self.uncommitted.has_changed().unwrap_or(false) {
            self.rows.set_uncommitted(self.uncommitted.borrow_and_update().clone());
        }
    }

    /// Takes the newest state, writes the files if they differ, and queues the agents that changed.
    fn follow(&mut self) {
        self.follow_uncommitted();
        let before = std::mem::replace(&mut self.control, self.replica.view().control);
        let control = &*self.control;
        let mut has_new_keys = control.last_agent() != before.last_agent();
        let has_new_groups = !group_names(control).eq(group_names(&before)) || has_new_waiting_agent(&before, control);
        for change in control.agents().versions_since(before.agents()) {
            let (old, new) = (change.before.map(|agent| &**agent), change.after.map(|agent| &**agent));
            // A keepalive without news does not change the revision.
            if let Some(agent) = new.or(old).filter(|_| old.map(|old| old.revision) != new.map(|new| new.revision)) {
                has_new_keys |= !old.zip(new).is_some_and(|(old, new)| has_same_key_line(old, new));
                let is_connected = new.is_some_and(Agent::is_connected);
                self.rows.add(if is_connected { Priority::ChangedSession } else { Priority::Changed }, agent.id);
            }
        }
        let is_due = self.next_files_check <= Instant::now();
        if is_due {
            self.next_files_check = Instant::now() + FILES_INTERVAL;
        }
        let has_new_access = api_access::has_changed(&before, control);
        if has_new_keys || has_new_access || is_due {
            let is_current = self.has_written_access && !has_new_access;
            let access = if is_current { Ok(()) } else { ApiAccess::write(&self.home, control) };
            self.has_written_access = access.is_ok();
            let access = access.map_err(|error| {
                let path = ApiAccess::path(&self.home);
                format!("Cannot write {}: {error}. A return to Wazuh would use outdated API users.", path.display())
            });
            for agent in self.keys.removed_by_others(control) {
                self.health.edits().note(UndoneEdit::Removal(agent));
            }
            self.health.report(Interface::Keys, self.keys.repair(control, has_new_keys).and(access));
        }
        if has_new_groups || is_due {
            // Groups of agents that are not imported yet are not in the cluster either.
            let may_remove = self.keys.foreign().is_some_and(|foreign| foreign.is_empty());
            let (removed, result) = group_folders::repair(&self.home, control, may_remove);
            self.health.report(Interface::Groups, result);
            if has_new_groups || !removed.is_empty() {
                self.rows.groups_changed(removed);
            }
        }
    }
}

fn has_same_key_line(one: &Agent, other: &Agent) -> bool {
    (&one.name, one.own_name(), &one.address, &one.key) == (&other.name, other.own_name(), &other.address, &other.key)
}

/// Returns whether an agent has begun to wait for the default group. Its row then needs the waiting group.
fn has_new_waiting_agent(before: &Control, control: &Control) -> bool {
    let (default, earlier, rules) = (GroupName::default_group(), before.group_rules(), control.group_rules());
    match (earlier.has_secrets(&default), rules.has_secrets(&default)) {
        (_, false) => false,
        // The first secret changes no agent.
        (false, true) => control.waiting_group().is_some(),
        (true, true) => control.agents().versions_since(before.agents()).any(|change| {
            change.after.is_some_and(|agent| rules.withholds_default(agent))
                && !change.before.is_some_and(|agent| earlier.withholds_default(agent))
        }),
    }
}

fn group_names(control: &Control) -> impl Iterator<Item = &GroupName> {
    control.groups().map(|group| &group.name)
}

#[cfg(test)]
mod tests {
    use muster_control::{AgentId, AgentInfo, Change, EnrollAgent};

    use super::testing::State;
    use super::*;

    #[test]
    fn groups_are_repaired_only_when_an_agent_begins_to_wait() {
        let mut state = State::new();
        let mut begins = |change: &dyn Fn(&mut State)| {
            let before = state.control.clone();
            change(&mut state);
            has_new_waiting_agent(&before, &state.control)
        };
        let enrollment = || EnrollAgent::new("early".parse().unwrap(), "7".repeat(64).parse().unwrap());
        let anonymous = || Change::EnrollAgent(EnrollAgent { is_anonymous: Some(true), ..enrollment() });
        assert!(!begins(&|state| state.apply(anonymous())));
        assert!(begins(&State::add_default_secret));
        assert!(!begins(&|state| state.connect(AgentId::new(1), AgentInfo::default())));
        assert!(begins(&|state| _ = state.enroll_waiting("late", &"8".repeat(64))));
    }
}
