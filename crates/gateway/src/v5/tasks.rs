//! Commands in the responses to agents (`docs/internals/agent-protocol-5.md`, section 6).

mod active_response;
mod package_body;

use std::sync::Arc;
use std::time::Duration;

use muster_control::{
    Agent, Command, CommandId, CommandKind, Control, Evidence, Receipt, Release, ShortText, TaskOffer, Upgrade,
};
use muster_raft::{Replica, View};
use muster_wazuh::v5::{Action, Package, RequestError, Task, TaskId};
use tokio::time::{Instant, timeout_at};

use self::active_response::responses;
use crate::packages::Packages;
use crate::v5::authentication::Caller;
use crate::v5::delivery_recorder::DeliveryRecorder;
use crate::v5::download_slots::DownloadSlots;
use crate::v5::package_check::checked;
use crate::v5::pieces::Pieces;

/// Offers commands to agents.
pub(crate) struct Tasks {
    replica: Replica,
    deliveries: Arc<DeliveryRecorder>,
    packages: Arc<Packages>,
    slots: DownloadSlots,
    permit_within: Duration,
}

impl Tasks {
    /// Creates an instance that waits for the log at most for `permit_within`.
    pub(crate) fn new(
        replica: Replica,
        deliveries: Arc<DeliveryRecorder>,
        packages: Arc<Packages>,
        slots: DownloadSlots,
        permit_within: Duration,
    ) -> Self {
        Self { replica, deliveries, packages, slots, permit_within }
    }

    /// Returns the tasks for the response to a notify message.
    pub(crate) async fn for_agent(&self, caller: &Caller) -> Vec<Task> {
        let Caller { agent, view } = caller;
        // Rules triggered these. They need no further permit, and wait for no other command.
        let triggered = view.control.offered_responses(agent.id);
        let triggered =
            triggered.flat_map(|(command, delivery)| self.responses(&view.control, command, delivery.attempts, agent));
        let mut tasks: Vec<_> = triggered.collect();
        tasks.extend(self.queued(caller).await);
        tasks
    }

    /// Returns the tasks for the next command in the queue of an agent. Until the log permits it, later responses contain
    /// it.
    async fn queued(&self, caller: &Caller) -> Vec<Task> {
        let Some(offer) = caller.view.control.task_offer(caller.agent.id) else { return Vec::new() };
        let package = if offer.kind == CommandKind::Upgrade { self.package(&offer, caller) } else { None };
        if offer.kind == CommandKind::Upgrade && package.is_none() {
            return Vec::new();
        }
        match self.permitted(&offer, &caller.view).await {
            Some(view) => self.tasks(&offer, &view, &caller.agent, package),
            None => Vec::new(),
        }
    }

    /// Returns a state in which the nodes may offer the command. Requests the permit if it is missing.
    async fn permitted(&self, offer: &TaskOffer, view: &View) -> Option<View> {
        if offer.is_permitted {
            return Some(view.clone());
        }
        let deadline = Instant::now() + self.permit_within;
        let index = timeout_at(deadline, self.deliveries.permit(*offer)).await.ok()??;
        self.replica.view_at(index, deadline).await.ok()
    }

    /// Returns the tasks for all commands that share the offer.
    fn tasks(&self, offer: &TaskOffer, view: &View, agent: &Agent, package: Option<Package>) -> Vec<Task> {
        let control = &view.control;
        let is_same = |now: &TaskOffer| now.is_permitted && now.command == offer.command;
        let Some(offer) = control.task_offer(agent.id).filter(is_same) else { return Vec::new() };
        let task = |id: CommandId, action: Action| {
            Some(Task { id: self.id(control.command(id)?, offer.attempt, agent, 0), action })
        };
        match (offer.kind, package) {
            (CommandKind::Restart, _) => task(offer.command, Action::Restart).into_iter().collect(),
            (CommandKind::Reconnect, _) => task(offer.command, Action::Reload).into_iter().collect(),
            (CommandKind::Upgrade, Some(package)) => {
                task(offer.command, Action::Upgrade(package)).into_iter().collect()
            }
            // A staged version is no task: the agent finds it by the hash in the response.
            (CommandKind::Upgrade, None) | (CommandKind::Configuration, _) => Vec::new(),
            (CommandKind::ActiveResponse, _) => {
                let head = control.delivery_queue(agent.id).and_then(|queue| queue.head());
                let commands = head.into_iter().flat_map(|head| head.commands()).filter_map(|id| control.command(id));
                commands.flat_map(|command| self.responses(control, command, offer.attempt, agent)).collect()
            }
        }
    }

    /// Returns the tasks for an active response.
    fn responses(&self, control: &Control, command: &Command, attempt: u32, agent: &Agent) -> Vec<Task> {
        let responses = responses(control, command, agent).into_iter().enumerate();
        let task = |(number, response)| Task {
            id: self.id(command, attempt, agent, number),
            action: Action::Respond(response),
        };
        responses.map(task).collect()
    }

    /// Returns the id of a task. `number` distinguishes the tasks of one command. The id contains the time of the command,
    /// because a cluster that was restored from a snapshot uses log indexes again, and agents remember the ids for a day.
    fn id(&self, command: &Command, attempt: u32, agent: &Agent, number: usize) -> TaskId {
        let (cluster, agent) = (self.replica.cluster_id().as_str(), agent.id);
        let (id, issued_at) = (command.head.id, command.head.issued_at.as_millis());
        TaskId::of(&format!(
            "{cluster}: {number} in attempt {attempt} of command {id}, issued at {issued_at}, for {agent}"
        ))
    }

    /// Returns the package that an agent has to install. Returns `None` while this node loads it, and while too many
    /// other agents download theirs. If there is none, the command fails.
    fn package(&self, offer: &TaskOffer, caller: &Caller) -> Option<Package> {
        let control = &caller.view.control;
        let upgrade = control.command(offer.command)?.head.upgrade()?;
        let info = &caller.agent.info.to_info();
        // The agent may have changed since the command was issued.
        let refusal = upgrade.refusal(&caller.agent.info, control.feature_level()).filter(|_| !offer.is_permitted);
        let found = match refusal {
            Some(refusal) => Err(refusal.to_string()),
            None => self.packages.find(upgrade, info)?.and_then(checked),
        };
        match found {
            Ok(package) if offer.is_permitted || self.slots.reserve(offer.agent) => Some(Package {
                installer: upgrade.installer(info).to_owned(),
                version: version(upgrade).to_owned(),
                file: package.name.clone(),
                sha1: package.sha1.clone(),
            }),
            Ok(_) => None,
            Err(reason) => {
                self.fail(offer, caller, &reason);
                None
            }
        }
    }

    /// Reports that there is no package for an agent. After the permit, other nodes have it.
    fn fail(&self, offer: &TaskOffer, caller: &Caller, reason: &str) {
        let node = self.replica.node_id();
        let name = caller.view.control.node(node).map_or_else(|| node.to_string(), |node| node.name.to_string());
        tracing::debug!(agent_id = %offer.agent, reason, "no upgrade package for an agent");
        if !offer.is_permitted {
            let reason = ShortText::truncated(&format!("{name}: {reason}"));
            self.report(offer, Evidence::Unprepared(reason));
        }
    }

    /// Reports the result of the upgrade that is offered to an agent, if there is one.
    pub(crate) fn upgraded(&self, caller: &Caller, result: Result<(), String>) {
        let Some(offer) = offered_upgrade(caller) else { return };
        let evidence = match result {
            Ok(()) => Evidence::Upgraded,
            Err(reason) => Evidence::NotUpgraded(ShortText::truncated(&reason)),
        };
        self.report(&offer, evidence);
    }

    fn report(&self, offer: &TaskOffer, evidence: Evidence) {
        let TaskOffer { agent, epoch, command, attempt, .. } = *offer;
        self.deliveries.report(Receipt { agent, epoch, command: Some(command), evidence, attempt: Some(attempt) });
    }

    /// Returns the content of the package with this name. An agent gets it only while its upgrade is offered.
    ///
    /// # Errors
    /// [`RequestError::Forbidden`] for other files. [`RequestError::Unavailable`] if this node has no such package.
    pub(crate) async fn download(&self, name: &str, caller: &Caller) -> Result<Pieces, RequestError> {
        let offer = offered_upgrade(caller).ok_or(RequestError::Forbidden)?;
        let command = caller.view.control.command(offer.command);
        let upgrade = command.and_then(|command| command.head.upgrade()).ok_or(RequestError::Forbidden)?;
        let info = caller.agent.info.to_info();
        match self.packages.get(upgrade, &info).await.and_then(checked) {
            // A node of an earlier version may have offered the package under another of its names.
            Ok(package) if package.name == name || upgrade.has_package_named(name, &info) => {
                let content = self.slots.download(offer.agent, package.content.clone());
                Ok(if caller.view.control.awaits_download(offer.agent) {
                    package_body::recorded(self.replica.clone(), &offer, content)
                } else {
                    Pieces::from_iter([content])
                })
            }
            Ok(_) => Err(RequestError::Forbidden),
            Err(reason) => {
                self.fail(&offer, caller, &reason);
                Err(RequestError::Unavailable)
            }
        }
    }
}

/// Returns the upgrade that nodes offer to an agent.
fn offered_upgrade(caller: &Caller) -> Option<TaskOffer> {
    let offer = caller.view.control.task_offer(caller.agent.id);
    offer.filter(|offer| offer.is_permitted && offer.kind == CommandKind::Upgrade)
}

/// Returns the version in the package. For a package file, it is the one in its name, as in the names of releases:
/// `wazuh_agent_v5.0.1_linux_x86_64.wpk`.
fn version(upgrade: &Upgrade) -> &str {
    match upgrade {
        Upgrade::Release(Release { version, .. }) => version.as_str(),
        Upgrade::File(file) => {
            let is_version =
                |part: &&str| part.strip_prefix('v').is_some_and(|rest| rest.starts_with(char::is_numeric));
            file.name.as_str().split('_').find(is_version).unwrap_or_default()
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_control::PackageFile;

    use super::*;

    #[test]
    fn a_package_file_can_name_its_version() {
        let file = |name: &str| Upgrade::File(PackageFile { name: ShortText::truncated(name), installer: None });
        assert_eq!(version(&file("wazuh_agent_v5.0.1_linux_x86_64.wpk")), "v5.0.1");
        assert_eq!(version(&file("very_custom.wpk")), "");
    }
}
