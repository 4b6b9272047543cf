//! The decisions that the commands record, and which command may follow them. This module does no IO.

use serde::{Deserialize, Serialize};

use crate::manager::steps::Undo;

/// How far a host has come. The order matters, and earlier releases have stored these names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stage {
    /// The files exist only to check the plan, and the next command deletes them. A node that was set up by hand has no
    /// journal, and so has this stage too.
    #[default]
    Draft,
    /// The operator has confirmed the plan, and the previous cluster's node must still be archived.
    Replacing,
    /// The operator has confirmed the plan. The node has no data that only it knows.
    Confirmed,
    /// The node has its data, and the manager is set up. From here on, the data is never deleted.
    Configured,
    /// Both services have passed their checks.
    Complete,
    /// The operator has confirmed `leave`, and the node still has to export the group files.
    Leaving,
    /// The host leaves without its cluster.
    #[serde(rename = "removed")]
    LeavingLocally,
    /// The manager has its previous configuration, and may have run with it.
    #[serde(rename = "restored")]
    ManagerRestored,
}

/// The command that has created the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Origin {
    Init,
    Join,
    Restore,
}

/// The part of the journal that decides the next step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct State {
    pub(super) stage: Stage,
    /// Whether the node takes the place of a node of another cluster. The manager was then already set up.
    #[serde(default)]
    pub(super) replaces_node: bool,
    /// Whether the manager was stopped before the setup. A rollback then leaves it stopped.
    #[serde(default)]
    pub(super) was_manager_stopped: bool,
    /// Whether the manager did not start at boot before the setup.
    #[serde(default)]
    pub(super) was_manager_disabled: bool,
    /// Whether the host leaves to roll back an unfinished setup.
    #[serde(default)]
    pub(super) is_rollback: bool,
    /// Whether `leave` began with `--no-start`. A repeat without the option must not start the manager either.
    #[serde(default)]
    pub(super) no_start: bool,
    /// Whether `leave` was confirmed for the last node. Only then may a manager start that assigns agent ids.
    #[serde(default)]
    pub(super) is_last_node: bool,
    /// Whether `leave` still has to remove the node from its cluster.
    #[serde(default)]
    pub(super) is_member: bool,
    /// Whether the manager takes over all agents after `leave`, so that its host needs all floating addresses.
    #[serde(default)]
    pub(super) keeps_addresses: bool,
}

/// A command that sets up a node, compared with the journal.
#[derive(Clone, Copy, Debug)]
pub(super) enum Request {
    Init,
    Join { is_same_token: bool, is_same_cluster: bool, has_node_run: bool, may_replace: bool },
    Restore { is_same_backup: bool },
}

/// How such a command begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// It plans a new node. The files of a node that has never run are deleted first.
    NewNode,
    /// It plans a node that replaces the present one.
    Replacement,
    /// It continues with the plan that was confirmed earlier.
    Continue,
}

/// What `leave` knows about the node's cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Membership {
    /// The cluster was not asked.
    #[default]
    Unknown,
    /// The cluster has already removed the node.
    Removed,
    /// The node is the only member.
    Last,
    /// The cluster has other members too.
    WithOthers,
}

impl State {
    /// Returns why the setup of the manager is undone. Until a setup is complete, no client has got other passwords.
    pub(super) fn undo(self) -> Undo {
        if !self.replaces_node && (self.is_rollback || self.stage < Stage::Complete) {
            Undo::Rollback
        } else {
            Undo::Leave
        }
    }

    /// Returns the first state of a node that replaces another one.
    pub(super) fn replacing() -> Self {
        Self { stage: Stage::Replacing, replaces_node: true, ..Self::default() }
    }

    pub(super) const fn at(self, stage: Stage) -> Self {
        Self { stage, ..self }
    }

    /// Returns whether a setup was confirmed, and has not passed its checks yet.
    pub(super) fn is_unfinished(self) -> bool {
        (Stage::Replacing..Stage::Complete).contains(&self.stage)
    }

    /// Returns whether a node may have given this manager the agents of a cluster.
    pub(super) fn has_served(self) -> bool {
        self.stage != Stage::Confirmed || self.replaces_node
    }

    /// Returns whether the host is moving to a restored cluster. Other hosts may then run either cluster.
    pub(super) fn is_between_clusters(self) -> bool {
        self.replaces_node && self.is_unfinished()
    }

    /// Returns whether the manager runs when the host has left.
    pub(super) const fn starts_manager(self) -> bool {
        !(self.no_start || (self.is_rollback && self.was_manager_stopped))
    }

    /// Returns whether the manager may run with the cluster's agents when the host has left, at once or after a reboot.
    /// The rollback of a `join` takes those agents back.
    pub(super) fn may_run_manager(self, origin: Origin) -> bool {
        self.starts_manager() || !(self.no_start || self.was_manager_disabled || origin == Origin::Join)
    }

    /// Returns whether floating addresses become ordinary addresses of the host when it leaves.
    pub(super) const fn keeps_any_address(self, has_taken_address: bool) -> bool {
        !self.no_start && (self.keeps_addresses || (has_taken_address && (self.is_rollback || self.is_last_node)))
    }

    /// Returns the state of a new `leave` on a host whose manager will be the Wazuh master.
    pub(super) fn with_master(self) -> Self {
        let is_alone = self.is_last_node || (self.stage == Stage::LeavingLocally && !self.is_rollback);
        Self { keeps_addresses: is_alone, ..self }
    }

    /// Decides how `init`, `join` or `restore` begins.
    ///
    /// # Errors
    /// The message for the operator, if the command does not fit the host.
    pub(super) fn admit(self, origin: Origin, request: Request) -> Result<Start, &'static str> {
        let is_configured = self.stage >= Stage::Configured;
        let can_be_replaced = is_configured || self.replaces_node;
        match (request, origin) {
            _ if self.stage >= Stage::Leaving => {
                Err("this host is leaving its cluster; finish that with `muster host leave`")
            }
            _ if self.stage == Stage::Draft => Ok(Start::NewNode),

            (Request::Restore { is_same_backup: true }, _) if self.is_unfinished() => Ok(Start::Continue),
            (Request::Restore { .. }, _) if can_be_replaced => Ok(Start::Replacement),
            (Request::Restore { .. }, _) => {
                Err("this host has an unfinished setup; roll it back with `muster host leave`")
            }

            (Request::Init, Origin::Join) => {
                Err("this host has used a join token; run `muster host join` or `muster host leave`")
            }
            (Request::Init, Origin::Restore) if self.is_unfinished() => {
                Err("this host is restoring a backup; repeat `muster host restore`, or run `muster host leave`")
            }
            (Request::Init, _) => Ok(Start::Continue),

            (Request::Join { is_same_token: true, .. }, _) => Ok(Start::Continue),
            (Request::Join { is_same_cluster: true, .. }, Origin::Join) if is_configured => Ok(Start::Continue),
            (Request::Join { is_same_cluster: true, .. }, Origin::Init | Origin::Restore) => {
                Err("this is the first host; run the command on another one")
            }
            (Request::Join { may_replace: true, .. }, _) if can_be_replaced => Ok(Start::Replacement),
            (Request::Join { has_node_run: false, .. }, Origin::Join) if !can_be_replaced => Ok(Start::NewNode),
            (Request::Join { is_same_cluster: true, .. }, _) if !can_be_replaced => Err(
                "this host began to join with another token; repeat the command without a token to finish that, or run \
                 `muster host leave` to start over",
            ),
            (Request::Join { is_same_cluster: true, .. }, _) => {
                Err("this host began to rejoin with another token; add --rejoin to start over")
            }
            (Request::Join { .. }, _) if can_be_replaced => Err(
                "this host belongs to another cluster; run `muster host leave` first, or add --rejoin if the token is \
                 from a restored cluster",
            ),
            (Request::Join { .. }, _) => Err("this host belongs to another cluster; run `muster host leave` first"),
        }
    }

    /// Returns the state with which `leave` begins or continues. `membership` is unknown in a repeat.
    pub(super) fn leaving(self, membership: Membership, is_local: bool, no_start: bool) -> Self {
        let state = Self { no_start: self.no_start || no_start, is_member: self.is_member && !is_local, ..self };
        if self.stage >= Stage::Leaving {
            return if is_local { state.at(self.stage.max(Stage::LeavingLocally)) } else { state };
        }
        // The manager of the last node takes over all agents, however far the setup has come.
        let is_last_node = membership == Membership::Last;
        let is_rollback = self.is_unfinished() && !self.replaces_node && !is_last_node;
        let stage = if membership == Membership::Unknown { Stage::LeavingLocally } else { Stage::Leaving };
        Self { stage, is_rollback, is_last_node, ..state }
    }

    /// Returns the state of a host that stays after all. `self` is the state before this run of `leave`.
    pub(super) fn staying(self) -> Self {
        let stage = match self.stage {
            stage if self.is_unfinished() => stage,
            _ if self.is_rollback => Stage::Configured,
            _ => Stage::Complete,
        };
        Self {
            stage,
            is_rollback: false,
            no_start: false,
            is_last_node: false,
            is_member: false,
            keeps_addresses: false,
            ..self
        }
    }
}
