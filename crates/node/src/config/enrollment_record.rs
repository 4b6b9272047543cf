//! Records in the cluster what this node's configuration requires from new agents, once after each start.
//!
//! Nodes without a setting of their own follow this record, and so does a host that restores a backup. If no node has a
//! setting, the first one stores a generated password.

use std::time::Duration;

use muster_control::{Change, Control, EnrollmentAccess, FeatureLevel, NodeId, RecordEnrollmentAccess};
use muster_gateway::v4::EnrollmentConfig;
use muster_raft::Replica;

use crate::config::Config;
use crate::password_generator;

/// Interval at which the node tries again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// What the configuration of a node requires.
#[derive(Clone)]
enum Setting {
    /// This password, or nothing.
    Own(EnrollmentAccess),
    /// A certificate. Other nodes may lack the authority, so the record must have some password.
    Certificate,
    /// Whatever the cluster has recorded.
    Unset,
}

/// The setting that this node has yet to record.
pub(crate) struct EnrollmentRecord {
    setting: Option<Setting>,
    awaits_import: bool,
}

impl EnrollmentRecord {
    /// `enrollment` has the password, which can come from a file.
    pub(crate) fn new(config: &Config, enrollment: &EnrollmentConfig) -> Self {
        let setting = match &enrollment.password {
            Some(password) => Setting::Own(EnrollmentAccess::Password(password.reveal().into())),
            None if enrollment.agent_ca.is_some() => Setting::Certificate,
            None if enrollment.allow_no_password => Setting::Own(EnrollmentAccess::Open),
            None => Setting::Unset,
        };
        // The temporary node of a host command has a random port.
        let enrolls_agents = !config.node.witness && enrollment.listen.port() != 0;
        Self { setting: enrolls_agents.then_some(setting), awaits_import: enrollment.awaits_import }
    }

    /// Tries until the setting is recorded, and then waits forever.
    pub(crate) async fn run(&mut self, replica: &Replica) -> ! {
        while self.setting.is_some() {
            tokio::time::sleep(RETRY_INTERVAL).await;
            self.try_once(replica).await;
        }
        std::future::pending().await
    }

    /// Tries once before the node is ready. The node of an import tries until it has recorded open enrollment, because it
    /// may not do so after the import.
    pub(crate) async fn before_ready(&mut self, replica: &Replica) {
        self.try_once(replica).await;
        while self.awaits_import && matches!(self.setting, Some(Setting::Own(EnrollmentAccess::Open))) {
            tokio::time::sleep(RETRY_INTERVAL).await;
            self.try_once(replica).await;
        }
    }

    /// Records the setting, if the cluster can store it now.
    async fn try_once(&mut self, replica: &Replica) {
        let has_level = replica.view().control.feature_level() >= FeatureLevel::V0_8;
        let Some(setting) = self.setting.as_ref().filter(|_| has_level) else { return };
        let Ok(view) = replica.read().await else { return };
        let (control, recorded) = (&view.control, view.control.enrollment_access());
        let generated = || EnrollmentAccess::Password(password_generator::generate().reveal().into());
        let access = match setting {
            // The manager of a container is not imported into a cluster that has agents.
            Setting::Own(EnrollmentAccess::Open) if self.awaits_import && !control.agents().is_empty() => None,
            Setting::Own(access) => Some(access.clone()).filter(|access| recorded != Some(access)),
            Setting::Certificate => recorded.and_then(EnrollmentAccess::password).is_none().then(generated),
            Setting::Unset => recorded.is_none().then(generated),
        };
        if let Some(access) = access {
            // A password on one node must not lock machines out at the nodes that an operator has left open.
            if recorded == Some(&EnrollmentAccess::Open) && is_another_node_open(control, replica.node_id()) {
                return;
            }
            let record = RecordEnrollmentAccess { access, replaces: !matches!(setting, Setting::Unset) };
            if let Err(error) = replica.propose(Change::RecordEnrollmentAccess(record)).await {
                tracing::debug!(%error, "enrollment setting not recorded, trying again");
                return;
            }
        }
        if matches!(setting, Setting::Unset) {
            log_record(recorded);
        }
        self.setting = None;
    }
}

/// Returns what new agents needed at the time of a backup. Earlier releases stored only whether a node was open.
pub(crate) fn of_backup(control: &Control) -> Option<&EnrollmentAccess> {
    let mut facts = control.nodes().filter_map(|node| control.notifications().node(node.id));
    let is_known = control.feature_level() >= FeatureLevel::V0_8 || facts.any(|facts| facts.open_enrollment.is_some());
    control.enrollment_access().filter(|_| is_known)
}

fn is_another_node_open(control: &Control, own: NodeId) -> bool {
    let mut others = control.nodes().filter(|node| node.id != own);
    others.any(|node| control.notifications().node(node.id).is_some_and(|facts| facts.open_enrollment.is_some()))
}

fn log_record(recorded: Option<&EnrollmentAccess>) {
    if recorded == Some(&EnrollmentAccess::Open) {
        tracing::warn!(fix = "set enrollment.password_file", "the cluster has kept open enrollment for its fleet");
    } else {
        tracing::info!(show = "muster agents add-command --include-password", "new agents need the cluster's password");
    }
}
