//! Returns the next step of a command from the recorded state and the observed facts. This module does no IO.
//!
//! Each stage has a list of steps, each with its condition. A run performs every step at most once. After a failure or a
//! kill, the next run begins again at the top of the recorded stage.

use std::collections::BTreeSet;

use super::state::{Membership, Origin, Stage, State};

/// What the runner observes before each step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Facts {
    pub(super) origin: Origin,
    pub(super) is_node_running: bool,
    pub(super) has_manager: bool,
    pub(super) is_manager_running: bool,
    pub(super) is_manager_enabled: bool,
    /// Whether `ossec.conf` leaves the agents to muster. Until then, Wazuh may start and enroll further agents.
    pub(super) is_manager_set_up: bool,
    /// Whether the setup has begun to change files, and has not been undone completely.
    pub(super) has_setup_record: bool,
    /// Whether a floating address was an ordinary address of the host before the setup.
    pub(super) has_taken_address: bool,
    /// The result of [`Step::ContactCluster`].
    pub(super) membership: Membership,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Step {
    /// Writes this state to the journal.
    Record(State),

    /// Enables and starts the node's service.
    StartNode,
    /// Disables and stops it.
    StopNode,
    AwaitNode,
    StopTemporaryNode,
    EnableManager,
    DisableManager,
    StartManager,
    StopManager,
    /// Removes the floating addresses that the host has as ordinary addresses, so that keepalived can move them.
    ReleaseAddresses,
    /// Makes floating addresses ordinary addresses of the host.
    KeepAddresses,

    /// Archives the data of the previous node, and writes the identity of the new node.
    ReplaceNode,
    /// Starts a temporary node with an empty cluster, and creates the join tokens.
    CreateCluster,
    /// Starts a temporary node from the backup, and creates the join tokens.
    RestoreBackup,
    /// Adds a temporary node to the cluster, and waits until it has the whole state.
    CatchUp,
    ImportManager,
    /// Keeps the `client.keys` of a manager that assigns agent ids, before the node writes the cluster's agents to it.
    SaveOwnKeys,
    SetUpManager,
    /// Gives the manager the shared settings of the cluster.
    CopySettings,
    AwaitChecks,
    RequestVote,

    /// Starts a temporary node, which holds the membership until Wazuh has started.
    ContactCluster,
    /// Fails, because another host has joined since the plan was confirmed.
    RefuseOutdatedPlan,
    /// Fails if the manager will assign agent ids, and another node responds. It reads the disk of the stopped node.
    CheckOtherNodes,
    /// Reads the group files from the temporary node, or else from the disk of the stopped node.
    ExportGroups,
    /// Sends the spool to a manager that is about to stop for good.
    FlushEvents,
    RestoreGroups,
    /// Takes back the cluster's agents and settings.
    RestoreOwnFiles,
    UndoManagerSetup,
    SetWazuhMaster,
    RemoveMember,
    /// Sends the spool to the restored manager.
    DeliverEvents,
    UndoNodeSetup,
    /// Moves the node's files away, and deletes the journal.
    ArchiveNode,
    RedoManagerSetup,
    DiscardExport,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Goal {
    /// `init`, `join` and `restore`.
    SetUp,
    RollBackSetup,
    Leave,
    RollBackLeave,
}

/// One pass through the steps, by one process.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Run {
    pub(super) goal: Goal,
    /// The state before the command.
    before: State,
    can_roll_back: bool,
    done: BTreeSet<Step>,
}

/// Steps in their order, each with whether it is needed.
type Steps = Vec<(Step, bool)>;

impl Run {
    /// Only the run that sets up the manager rolls back. After an earlier run, the node may have served for any time, and
    /// other hosts may have joined it. A replaced node never returns: its cluster would run beside the new one.
    pub(super) fn set_up(before: State, facts: Facts) -> Self {
        let can_roll_back = before.stage == Stage::Confirmed && facts.has_manager && !before.replaces_node;
        Self { goal: Goal::SetUp, before, can_roll_back, done: BTreeSet::new() }
    }

    /// `state` is the result of [`State::leaving`]. A node that was stopped before stays stopped. A repeat of
    /// `leave --local` only goes forward, because the journal no longer says how far the setup had come.
    pub(super) fn leave(before: State, state: State, facts: Facts) -> Self {
        let can_roll_back = (facts.is_node_running && before.stage < Stage::Leaving) || needs_cluster(state, facts);
        Self { goal: Goal::Leave, before, can_roll_back, done: BTreeSet::new() }
    }

    /// Returns the next step, or `None` if the goal is reached.
    pub(super) fn next(&self, state: State, facts: Facts) -> Option<Step> {
        let steps = match self.goal {
            Goal::SetUp => set_up(state, facts),
            // The manager is the operator's again, so the next command observes its service anew.
            Goal::RollBackSetup if state.stage == Stage::Confirmed && self.done.contains(&Step::UndoNodeSetup) => {
                vec![(Step::Record(State { was_manager_stopped: true, was_manager_disabled: true, ..state }), true)]
            }
            Goal::RollBackSetup => roll_back_setup(state, facts),
            Goal::Leave => leave(state, facts),
            Goal::RollBackLeave => self.roll_back_leave(state, facts),
        };
        let is_due = |step: &Step| *step != Step::Record(state) && !self.done.contains(step);
        steps.into_iter().filter_map(|(step, is_needed)| is_needed.then_some(step)).find(is_due)
    }

    /// Notes that a step begins. If it fails, it may have had any part of its effect.
    pub(super) fn begin(&mut self, step: Step) {
        self.done.insert(step);
        let is_final = match step {
            Step::Record(state) => state.stage == Stage::Complete,
            _ => matches!(step, Step::RequestVote | Step::DeliverEvents | Step::UndoNodeSetup),
        };
        self.can_roll_back &= !is_final;
    }

    /// Returns whether Ctrl-C ends the run. A cluster of two voters has no quorum until the removal is done.
    pub(super) fn is_interruptible(&self, state: State) -> bool {
        self.goal == Goal::SetUp || (self.goal == Goal::Leave && state.stage < Stage::ManagerRestored)
    }

    /// Returns the run that follows a failure, if there is one. After a removal with an unknown outcome, `membership` is
    /// unknown again.
    pub(super) fn rollback(&self, membership: Membership) -> Option<Self> {
        let may_be_removed = match membership {
            Membership::Unknown => self.done.contains(&Step::RemoveMember),
            known => known == Membership::Removed,
        };
        let goal = if self.goal == Goal::SetUp { Goal::RollBackSetup } else { Goal::RollBackLeave };
        // The files do not show an undo that has only changed the passwords of the manager's API.
        let done = self.done.iter().copied().filter(|step| *step == Step::UndoManagerSetup).collect();
        (self.can_roll_back && !may_be_removed).then_some(Self {
            goal,
            before: self.before,
            can_roll_back: false,
            done,
        })
    }

    fn roll_back_leave(&self, state: State, facts: Facts) -> Steps {
        let is_undone = facts.has_manager && (!facts.is_manager_set_up || self.done.contains(&Step::UndoManagerSetup));
        let earlier_stage = if state.is_member || state.is_last_node { Stage::Leaving } else { Stage::LeavingLocally };
        vec![
            (Step::StopManager, is_undone),
            (Step::Record(state.at(earlier_stage)), state.stage == Stage::ManagerRestored),
            (Step::RedoManagerSetup, is_undone),
            (Step::ReleaseAddresses, !facts.is_node_running),
            (Step::StartNode, true),
            (Step::EnableManager, facts.has_manager),
            (Step::Record(self.before.staying()), true),
            (Step::DiscardExport, true),
            (Step::StartManager, facts.has_manager),
            (Step::AwaitNode, true),
        ]
    }
}

/// Updates what a rollback returns to, because the operator may have started Wazuh since an earlier attempt.
pub(super) fn with_current_manager(mut state: State, facts: Facts) -> State {
    if state.stage == Stage::Confirmed && !facts.is_manager_set_up {
        state.was_manager_stopped &= !facts.is_manager_running;
        state.was_manager_disabled &= !facts.is_manager_enabled;
    }
    state
}

fn set_up(state: State, facts: Facts) -> Steps {
    let Facts { origin, has_manager, .. } = facts;
    // The manager is set up last, so that proves that the node has its data.
    let needs_data_from = |source| origin == source && (state.replaces_node || !facts.is_manager_set_up);
    match state.stage {
        Stage::Replacing => {
            vec![(Step::StopNode, true), (Step::ReplaceNode, true), (Step::Record(state.at(Stage::Confirmed)), true)]
        }
        Stage::Confirmed => vec![
            (Step::CreateCluster, needs_data_from(Origin::Init)),
            (Step::CatchUp, needs_data_from(Origin::Join)),
            (Step::StopManager, has_manager),
            (Step::SaveOwnKeys, has_manager && !facts.is_manager_set_up && origin == Origin::Join),
            (Step::ImportManager, has_manager && needs_data_from(Origin::Init)),
            (Step::RestoreBackup, needs_data_from(Origin::Restore)),
            (Step::StopTemporaryNode, true),
            (Step::SetUpManager, has_manager && !(state.replaces_node && facts.is_manager_set_up)),
            (Step::Record(state.at(Stage::Configured)), true),
        ],
        Stage::Configured => vec![
            // A manager that starts before its node loses the first active response.
            (Step::StopManager, facts.is_manager_running && !facts.is_node_running),
            (Step::CopySettings, has_manager && origin == Origin::Join),
            // While the host has the address, it refuses connections, and the agents keep their events.
            (Step::ReleaseAddresses, !facts.is_node_running),
            (Step::StartNode, true),
            (Step::EnableManager, has_manager),
            (Step::StartManager, has_manager),
            (Step::AwaitNode, true),
            (Step::AwaitChecks, has_manager),
            (Step::RequestVote, origin == Origin::Join),
            (Step::Record(state.at(Stage::Complete)), true),
        ],
        // After the setup, a stopped service is the operator's decision.
        _ => vec![(Step::AwaitNode, true), (Step::AwaitChecks, has_manager)],
    }
}

fn roll_back_setup(state: State, facts: Facts) -> Steps {
    let rollback = State { is_rollback: true, ..state };
    match state.stage {
        // A joining node keeps its files for the repeat, because its token is bound to them.
        Stage::Configured if facts.origin == Origin::Join => {
            vec![(Step::StopNode, true), (Step::Record(state.at(Stage::Confirmed)), true)]
        }
        // A first node has the only copy of its data, so the host leaves and archives it.
        Stage::Configured => vec![(Step::Record(rollback.at(Stage::LeavingLocally)), true)],
        Stage::Confirmed => {
            let restart = vec![
                (Step::StartManager, rollback.starts_manager()),
                (Step::DeliverEvents, facts.has_setup_record),
                (Step::UndoNodeSetup, true),
            ];
            [restore_manager(rollback, facts), restart].concat()
        }
        _ => leave(state, facts),
    }
}

/// Once the manager of the last node is restored, a reboot may have let it enroll agents. The node is outdated then.
fn needs_cluster(state: State, facts: Facts) -> bool {
    let has_wazuh_taken_over = state.is_last_node && facts.has_manager && !facts.is_manager_set_up;
    state.stage == Stage::Leaving && !has_wazuh_taken_over
}

fn leave(state: State, facts: Facts) -> Steps {
    let Facts { has_manager, membership, .. } = facts;
    let (is_last, has_others) = (membership == Membership::Last, membership == Membership::WithOthers);
    if state.stage == Stage::ManagerRestored {
        return vec![
            (Step::StopNode, true),
            (Step::KeepAddresses, state.keeps_any_address(facts.has_taken_address)),
            (Step::SetWazuhMaster, has_manager),
            // The operator may add `--no-start` to a repeat, and a reboot may have started the manager.
            (Step::FlushEvents, !state.starts_manager() && facts.is_manager_running),
            (Step::DisableManager, state.no_start && facts.is_manager_enabled),
            (Step::StopManager, !state.starts_manager() && facts.is_manager_running),
            // The agents must not wait for a cluster that may be down, and a removal is final.
            (Step::StartManager, has_manager && state.starts_manager()),
            (Step::ContactCluster, state.is_member),
            (Step::RemoveMember, has_others),
            (Step::StopTemporaryNode, is_last),
            (Step::Record(State { is_member: false, ..state }), true),
            (Step::DeliverEvents, has_manager),
            (Step::UndoNodeSetup, true),
            (Step::ArchiveNode, true),
        ];
    }
    let needs_cluster = needs_cluster(state, facts);
    // The rollback of a `join` takes the cluster's agents back.
    let keeps_agents = facts.has_setup_record && !(state.is_rollback && facts.origin == Origin::Join);
    let may_take_over = keeps_agents && state.may_run_manager(facts.origin);
    let stop = vec![
        (Step::StopNode, true),
        (Step::CheckOtherNodes, state.stage == Stage::LeavingLocally && may_take_over),
        // After a reboot, a restored manager may have the port for peers.
        (Step::StopManager, needs_cluster && facts.is_manager_running && !facts.is_manager_set_up),
        (Step::ContactCluster, needs_cluster),
        (Step::RefuseOutdatedPlan, state.is_last_node && has_others),
        (Step::ExportGroups, has_manager && (is_last || has_others || (facts.has_setup_record && !state.is_rollback))),
        (Step::StopTemporaryNode, is_last),
    ];
    let restored = State { is_member: has_others, ..state.at(Stage::ManagerRestored) };
    [stop, restore_manager(state, facts), vec![(Step::Record(restored), true)]].concat()
}

/// Gives the manager its previous configuration, and leaves it stopped.
fn restore_manager(state: State, facts: Facts) -> Steps {
    let Facts { has_manager, has_setup_record, .. } = facts;
    vec![
        (Step::FlushEvents, has_manager && !state.starts_manager()),
        // This comes first, so that a reboot cannot start a manager that would assign agent ids beside the cluster.
        (Step::DisableManager, has_manager && (state.no_start || (state.is_rollback && state.was_manager_disabled))),
        (Step::StopManager, has_setup_record || (has_manager && !state.starts_manager())),
        (Step::RestoreGroups, has_setup_record && state.stage >= Stage::Leaving),
        (Step::RestoreOwnFiles, facts.is_manager_set_up && state.is_rollback),
        (Step::UndoManagerSetup, has_manager),
    ]
}

#[cfg(test)]
mod tests;
