//! A host as a value: what each step does to it, what a step needs, and what must always hold.

use crate::host::planner::{Facts, Goal, Run, Step, with_current_manager};
use crate::host::state::{Membership, Origin, Request, Stage, Start, State};
use crate::host::wazuh_role::WazuhRole;

#[derive(Clone, Copy, Debug)]
pub(super) enum Command {
    /// With the token or the backup of the journal, if it has one.
    SetUp(Origin),
    RestoreAnotherBackup,
    Rejoin,
    Leave {
        is_local: bool,
        no_start: bool,
    },
}

/// How much of a step has happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Nothing,
    Partial,
    Whole,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Service {
    is_running: bool,
    is_enabled: bool,
}

/// Content of the data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Data {
    /// It is empty, or lacks agents.
    #[default]
    Incomplete,
    Complete,
    /// The node has served with it, so it may have the only copy of a change.
    Served,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct World {
    pub(super) state: State,
    origin: Option<Origin>,
    node: Service,
    data: Data,
    has_temporary_node: bool,
    membership: Membership,
    has_other_nodes: bool,
    /// Whether the cluster from before a restore may assign the same ids as this manager. The gap in the ids ends that.
    has_old_cluster: bool,
    is_removed: bool,
    is_archived: bool,

    has_manager: bool,
    is_worker: bool,
    manager: Service,
    /// How the operator had the manager before muster.
    manager_before: Service,
    is_handed_back: bool,
    is_set_up: bool,
    has_setup_record: bool,
    has_cluster_keys: bool,
    has_saved_keys: bool,

    has_floating_address: bool,
    /// Whether the host has that address as an ordinary one, and whether the setup has found it so.
    has_ordinary_address: bool,
    has_taken_address: bool,
}

fn require(holds: bool, otherwise: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

impl World {
    /// Returns a host without a manager, and a worker and another manager in each state of their service. Some
    /// hosts have the address that becomes the floating address.
    pub(super) fn before_muster() -> Vec<Self> {
        let with_manager = |bits: u8| {
            let manager = Service { is_running: bits & 1 > 0, is_enabled: bits & 2 > 0 };
            Self { has_manager: true, is_worker: bits & 4 > 0, manager, manager_before: manager, ..Self::default() }
        };
        let with_address = |host: Self| Self { has_floating_address: true, has_ordinary_address: true, ..host };
        let with_address = [with_manager(0), with_manager(3), Self::default()].map(with_address);
        (0..8).map(with_manager).chain([Self::default()]).chain(with_address).collect()
    }

    pub(super) fn facts(&self) -> Facts {
        Facts {
            origin: self.origin.unwrap_or(Origin::Init),
            is_node_running: self.node.is_running,
            has_manager: self.has_manager,
            is_manager_running: self.manager.is_running,
            is_manager_enabled: self.manager.is_enabled,
            is_manager_set_up: self.is_set_up,
            has_setup_record: self.has_setup_record,
            has_taken_address: self.has_taken_address,
            membership: self.membership,
        }
    }

    fn wazuh_serves(&self) -> bool {
        self.manager.is_running && !self.is_set_up
    }

    /// Confirms the plan of a command. Returns `None` if the command is refused, or has nothing to do.
    pub(super) fn begin(mut self, command: Command) -> Option<(Self, Run)> {
        self.is_handed_back = false;
        let join = |is_same, may_replace| Request::Join {
            is_same_token: is_same,
            is_same_cluster: is_same,
            has_node_run: true,
            may_replace,
        };
        let (origin, request) = match command {
            _ if self.is_archived => return None,
            Command::Leave { is_local, no_start } => return self.begin_to_leave(is_local, no_start),
            Command::SetUp(origin @ Origin::Init) => (origin, Request::Init),
            Command::SetUp(origin @ Origin::Join) => (origin, join(self.origin == Some(origin), false)),
            Command::SetUp(origin) => (origin, Request::Restore { is_same_backup: self.origin == Some(origin) }),
            Command::RestoreAnotherBackup => (Origin::Restore, Request::Restore { is_same_backup: false }),
            Command::Rejoin => (Origin::Join, join(false, true)),
        };
        self.state = match self.state.admit(self.facts().origin, request).ok()? {
            Start::Continue if self.state.stage == Stage::Complete => return None,
            Start::Continue => {
                self.state = with_current_manager(self.state, self.facts());
                return Some((self, Run::set_up(self.state, self.facts())));
            }
            Start::NewNode if origin == Origin::Init && self.is_worker => return None,
            Start::NewNode if origin == Origin::Join && self.has_ordinary_address => return None,
            Start::NewNode => State {
                was_manager_stopped: !self.manager.is_running,
                was_manager_disabled: !self.manager.is_enabled,
                ..self.state.at(Stage::Confirmed)
            },
            Start::Replacement => {
                self.manager_before = Service { is_running: true, is_enabled: true };
                (self.has_cluster_keys, self.has_old_cluster) = (self.has_manager, true);
                State::replacing()
            }
        };
        self.has_taken_address = self.has_ordinary_address && !self.state.replaces_node;
        (self.origin, self.has_other_nodes, self.has_saved_keys) = (Some(origin), origin == Origin::Join, false);
        Some((self, Run::set_up(self.state, self.facts())))
    }

    fn begin_to_leave(mut self, is_local: bool, no_start: bool) -> Option<(Self, Run)> {
        let (before, origin) = (self.state, self.origin?);
        let is_new = before.stage < Stage::Leaving;
        let asks_cluster = is_new && !is_local && before.has_served();
        if asks_cluster && (before.stage < Stage::Configured || !self.node.is_running) {
            return None;
        }
        let membership = if asks_cluster { self.real_membership() } else { Membership::Unknown };
        self.state = with_current_manager(before, self.facts()).leaving(membership, is_local, no_start);
        if is_new && self.has_manager && !self.is_worker && self.has_floating_address {
            self.state = self.state.with_master();
        }
        let may_start = self.has_manager && before.has_served() && self.state.may_run_manager(origin);
        if is_new && may_start {
            let role = WazuhRole {
                was_worker: self.is_worker,
                others: asks_cluster.then(|| Vec::from_iter(self.has_other_nodes.then_some(1))),
                is_master_node_1: origin == Origin::Join && !before.replaces_node,
                cluster_continues: before.is_between_clusters(),
                outdated_address: None,
                new_master: None,
            };
            role.check().ok()?;
        }
        Some((self, Run::leave(before, self.state, self.facts())))
    }

    /// Returns whether a step always fails on this host.
    pub(super) fn refuses(&self, step: Step) -> bool {
        step == Step::RefuseOutdatedPlan || (step == Step::CheckOtherNodes && !self.is_worker && self.has_other_nodes)
    }

    fn real_membership(&self) -> Membership {
        match (self.is_removed, self.has_other_nodes) {
            (true, _) => Membership::Removed,
            (false, true) => Membership::WithOthers,
            (false, false) => Membership::Last,
        }
    }

    /// Returns the host after a step, or what the step would have broken.
    pub(super) fn after(mut self, step: Step, effect: Effect) -> Result<Self, String> {
        self.check_needs(step)?;
        let (is_whole, origin) = (effect == Effect::Whole, self.facts().origin);
        let complete_if = |is_complete| if is_whole && is_complete { Data::Complete } else { Data::Incomplete };
        match step {
            _ if effect == Effect::Nothing => {}
            Step::StartNode => self.node = Service { is_enabled: true, is_running: self.node.is_running || is_whole },
            Step::StopNode => self.node = Service { is_enabled: false, is_running: self.node.is_running && !is_whole },
            Step::CreateCluster => (self.data, self.has_temporary_node) = (complete_if(!self.has_manager), true),
            Step::RestoreBackup | Step::ImportManager => {
                (self.data, self.has_temporary_node) = (complete_if(true), true)
            }
            Step::SetUpManager | Step::RedoManagerSetup => {
                (self.has_setup_record, self.is_set_up) = (true, self.is_set_up || is_whole)
            }
            Step::ReplaceNode => self.data = Data::Incomplete,
            Step::ArchiveNode => (self.data, self.is_archived) = (Data::Incomplete, is_whole),
            _ if !is_whole => {}
            Step::Record(state) => {
                self.is_handed_back = [self.state.stage, state.stage] == [Stage::Confirmed; 2];
                self.state = state;
            }
            Step::StopTemporaryNode => self.has_temporary_node = false,
            Step::EnableManager | Step::DisableManager => self.manager.is_enabled = step == Step::EnableManager,
            Step::StartManager | Step::StopManager => self.manager.is_running = step == Step::StartManager,
            Step::ReleaseAddresses => self.has_ordinary_address = false,
            // The step adds no address on which another host responds.
            Step::KeepAddresses => self.has_ordinary_address |= !self.has_other_nodes,
            Step::CatchUp => self.data = Data::Complete,
            Step::SaveOwnKeys => self.has_saved_keys = !self.is_worker && !self.has_cluster_keys,
            Step::RestoreOwnFiles => self.has_cluster_keys &= !self.has_saved_keys,
            Step::ContactCluster => {
                (self.membership, self.has_temporary_node) = (self.real_membership(), !self.is_removed)
            }
            Step::RemoveMember => {
                (self.membership, self.is_removed, self.has_temporary_node) = (Membership::Removed, true, false)
            }
            Step::UndoManagerSetup => self.is_set_up = false,
            Step::UndoNodeSetup => self.has_setup_record = false,
            _ => {}
        }
        Ok(self.with_activity(origin))
    }

    /// Lets the running services enroll agents.
    fn with_activity(mut self, origin: Origin) -> Self {
        if self.node.is_running {
            (self.data, self.has_cluster_keys) = (Data::Served, self.has_manager);
            self.has_old_cluster &= self.state.stage != Stage::Configured;
        } else if self.wazuh_serves()
            && self.data == Data::Complete
            && origin != Origin::Join
            && self.state.is_unfinished()
        {
            self.data = Data::Incomplete;
        }
        self
    }

    fn check_needs(&self, step: Step) -> Result<(), String> {
        let (is_node_stopped, is_manager_stopped) = (self.node == Service::default(), !self.manager.is_running);
        let has_port_for_peers = self.is_worker || !self.wazuh_serves();
        let is_met = match step {
            Step::StartNode => {
                let is_alone = !self.has_temporary_node && self.is_set_up == self.has_manager;
                self.data != Data::Incomplete && !self.is_removed && is_alone && !self.has_ordinary_address
            }
            // An open connection to a removed address loses its events.
            Step::ReleaseAddresses => !self.node.is_running && !self.wazuh_serves(),
            Step::KeepAddresses => is_node_stopped,
            Step::StartManager if self.is_set_up => self.node.is_running,
            Step::StartManager => is_node_stopped && (self.is_worker || !self.has_temporary_node),
            Step::CreateCluster => is_node_stopped && self.data != Data::Served,
            Step::RestoreBackup => is_node_stopped && is_manager_stopped && self.data != Data::Served,
            Step::ImportManager => is_manager_stopped && self.has_temporary_node,
            Step::CheckOtherNodes | Step::ExportGroups => is_node_stopped,
            Step::RemoveMember => self.has_temporary_node,
            Step::ContactCluster => is_node_stopped && has_port_for_peers && self.data != Data::Incomplete,
            Step::SetUpManager | Step::RedoManagerSetup | Step::RestoreGroups | Step::SaveOwnKeys => is_manager_stopped,
            Step::RestoreOwnFiles => is_node_stopped && is_manager_stopped,
            Step::UndoManagerSetup => is_node_stopped && (is_manager_stopped || !self.has_setup_record),
            Step::CatchUp | Step::ReplaceNode | Step::FlushEvents | Step::DeliverEvents => is_node_stopped,
            Step::UndoNodeSetup | Step::ArchiveNode => is_node_stopped && !self.has_temporary_node && !self.is_set_up,
            _ => true,
        };
        if is_met { Ok(()) } else { Err(format!("the host is not ready for {step:?}")) }
    }

    /// Only a refusal proves that a removal had no effect.
    pub(super) fn after_failure(self, step: Step, effect: Effect) -> Self {
        let is_open = step == Step::RemoveMember && effect != Effect::Nothing;
        Self {
            has_temporary_node: false,
            membership: if is_open { Membership::Unknown } else { self.membership },
            ..self
        }
    }

    pub(super) fn after_exit(self) -> Self {
        let state = if self.is_archived { State::default() } else { self.state };
        Self { state, has_temporary_node: false, membership: Membership::Unknown, ..self }
    }

    pub(super) fn rebooted(mut self) -> Self {
        (self.node.is_running, self.manager.is_running) = (self.node.is_enabled, self.manager.is_enabled);
        if self.origin.is_none() || self.is_handed_back {
            self.manager_before = self.manager;
        }
        if self.wazuh_serves() && self.state.is_last_node && !self.is_worker {
            self.data = Data::Incomplete;
        }
        self.with_activity(self.facts().origin)
    }

    /// Lets the operator start or stop a manager that a rollback has handed back.
    pub(super) fn toggled(mut self) -> Self {
        if self.state.stage == Stage::Confirmed && self.is_handed_back {
            self.manager = Service { is_running: !self.manager.is_running, is_enabled: !self.manager.is_running };
            self.manager_before = self.manager;
        }
        self.with_activity(self.facts().origin)
    }

    pub(super) fn after_end(self, goal: Goal) -> Self {
        Self { is_handed_back: goal == Goal::RollBackSetup, ..self.after_exit() }
    }

    pub(super) fn grown(self) -> Self {
        let is_open = self.node.is_running && (Stage::Configured..=Stage::Leaving).contains(&self.state.stage);
        Self { has_other_nodes: self.has_other_nodes || is_open, ..self }
    }

    /// A manager that is no worker may run beside the cluster only as it did before, and without the cluster's agents.
    pub(super) fn check_authorities(&self) -> Result<(), String> {
        let is_as_before = self.manager_before != Service::default() && !self.has_cluster_keys;
        let is_cluster_live = self.node.is_running || self.has_old_cluster || (self.has_other_nodes && !is_as_before);
        require(self.is_worker || !self.wazuh_serves() || !is_cluster_live, "Wazuh and muster both assign agent ids")?;
        require(self.state.stage != Stage::Confirmed || self.node == Service::default(), "the journal would be refused")
    }

    /// Checks the host after a run without a failure.
    pub(super) fn check_end(&self, goal: Goal) -> Result<(), String> {
        let (on, before) = (Service { is_running: true, is_enabled: true }, self.manager_before);
        if matches!(goal, Goal::SetUp | Goal::RollBackLeave) {
            return require(
                self.node == on && (!self.has_manager || (self.manager == on && self.is_set_up)),
                "muster does not serve",
            );
        }
        require(self.node == Service::default() && !self.has_setup_record, "a part of muster remains")?;
        let is_back = self.wazuh_serves() || goal == Goal::RollBackSetup;
        let needs_address = self.has_floating_address && is_back && !self.has_other_nodes && !self.state.no_start;
        require(self.has_ordinary_address || !needs_address, "the agents' address is gone")?;
        if !self.has_manager || self.state.no_start {
            require(self.manager == Service::default(), "the manager is not retired")
        } else if goal == Goal::RollBackSetup || self.state.is_rollback {
            // A reboot starts a manager that was stopped, but enabled.
            let has_rebooted = before.is_enabled && self.manager == on;
            require(self.manager == before || has_rebooted, "the manager is not as it was before")
        } else {
            require(self.wazuh_serves(), "Wazuh does not serve")
        }
    }
}
