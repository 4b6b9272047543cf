//! One step of a plan.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::base::{GroupName, ObjectName, levels};
use crate::group_rule::SetGroupRule;
use crate::group_version::{ChangeGroupFiles, RequireStaging};
use crate::maintenance_window::GroupSchedule;
use crate::retention::RetentionPolicy;
use crate::security::PolicyBody;

/// One step of a plan. It names objects, because an earlier step may create them and give them their ids.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ConfigStep {
    /// Creates a group.
    #[n(0)]
    CreateGroup(#[n(0)] GroupName),
    /// Removes a group.
    #[n(1)]
    RemoveGroup(#[n(0)] GroupName),
    /// Changes the files of a group, with a rollout if the group requires it.
    #[n(2)]
    ChangeFiles(#[n(0)] ChangeGroupFiles),
    /// Sets whether a group requires staging.
    #[n(3)]
    RequireStaging(#[n(0)] RequireStaging),
    /// Sets or removes the rule of a group.
    #[n(4)]
    SetRule(#[n(0)] SetGroupRule),
    /// Sets the maintenance windows of a group.
    #[n(5)]
    SetWindows(#[n(0)] GroupSchedule),
    /// Removes the maintenance windows of a group.
    #[n(6)]
    RemoveWindows(#[n(0)] GroupName),
    /// Creates or changes a policy.
    #[n(7)]
    SetPolicy(#[n(0)] ObjectName, #[n(1)] PolicyBody),
    /// Removes a policy.
    #[n(8)]
    RemovePolicy(#[n(0)] ObjectName),
    /// Creates a role if necessary, and gives it exactly these policies. Its users and rules stay.
    #[n(9)]
    SetRole(#[n(0)] ObjectName, #[n(1)] Vec<ObjectName>),
    /// Removes a role.
    #[n(10)]
    RemoveRole(#[n(0)] ObjectName),
    /// Sets a retention policy.
    #[n(11)]
    SetRetention(#[n(0)] RetentionPolicy),
    /// Removes the retention policy of a group, or the one for all agents.
    #[n(12)]
    RemoveRetention(#[n(0)] Option<GroupName>),
}
levels! { enum ConfigStep {
    V0_3: CreateGroup(a), RemoveGroup(a), ChangeFiles(a), RequireStaging(a), SetRule(a), SetWindows(a),
        RemoveWindows(a), SetPolicy(a, b), RemovePolicy(a), SetRole(a, b), RemoveRole(a), SetRetention(a),
        RemoveRetention(a)
} }

/// Never alter these words: audit records contain them, so they are part of the state.
impl fmt::Display for ConfigStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CreateGroup(group) => write!(f, "+group:{group}"),
            Self::RemoveGroup(group) => write!(f, "-group:{group}"),
            Self::ChangeFiles(change) => write!(f, "+files:{}", change.group),
            Self::RequireStaging(RequireStaging { group, plan: Some(_) }) => write!(f, "+staging:{group}"),
            Self::RequireStaging(RequireStaging { group, plan: None }) => write!(f, "-staging:{group}"),
            Self::SetRule(SetGroupRule { group, rule: Some(_) }) => write!(f, "+rule:{group}"),
            Self::SetRule(SetGroupRule { group, rule: None }) => write!(f, "-rule:{group}"),
            Self::SetWindows(windows) => write!(f, "+windows:{}", windows.group),
            Self::RemoveWindows(group) => write!(f, "-windows:{group}"),
            Self::SetPolicy(name, _) => write!(f, "+policy:{name}"),
            Self::RemovePolicy(name) => write!(f, "-policy:{name}"),
            Self::SetRole(name, _) => write!(f, "+role:{name}"),
            Self::RemoveRole(name) => write!(f, "-role:{name}"),
            Self::SetRetention(policy) => {
                write!(f, "+retention:{}", policy.group.as_ref().map_or("all", GroupName::as_str))
            }
            Self::RemoveRetention(group) => write!(f, "-retention:{}", group.as_ref().map_or("all", GroupName::as_str)),
        }
    }
}
