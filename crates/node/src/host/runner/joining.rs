//! The steps that add a node to an existing cluster.

use anyhow::Context;
use muster_api::cluster::join::{JoinProgress, JoinStep};

use super::Runner;
use crate::certs::with_port;
use crate::config::host_files::{AGENT_AUTHORITY, AUTHORITY, CERTIFICATE, ENROLLMENT_PASSWORD, KEY};
use crate::host::copied_files::CopiedFiles;
use crate::host::join_client::JoinClient;
use crate::host::machine::{self, MANAGER, NODE, STOP_TIMEOUT, systemctl};
use crate::host::state::Stage;
use crate::host::temporary_node::TemporaryNode;
use crate::manager::settings_copy;

const NOT_REACHED: &str = "the leader could not add this node (check the firewall; another --address needs `muster host leave` and a new token)";

const PROMOTED_LATER: &str = "The leader gives it a vote as soon as that leads to three or five running voters,\nand `muster cluster status` shows no fault for it.";

impl Runner<'_> {
    async fn join_step(&self, step: JoinStep) -> anyhow::Result<JoinProgress> {
        let (config, token) = (self.machine.config()?, self.journal.token.as_ref().context("there is no join token")?);
        let (key, address) = (self.machine.read(KEY)?, with_port(&config.node.address, config.peers.listen.port()));
        JoinClient::connect(&token.parse()?, &key, config.node.name.as_str(), &address).await?.step(step).await
    }

    /// Makes the node a member that has the whole state, while Wazuh keeps running.
    ///
    /// After an earlier attempt, the node may already be a voter that the quorum needs. So it starts before it asks the
    /// cluster for anything, and a member needs no valid token.
    pub(super) async fn catch_up(&mut self) -> anyhow::Result<()> {
        let has_run = self.machine.config()?.node.replica_dir().exists();
        if !has_run {
            self.request_certificate().await?;
        }
        progress!("Joining as a learner");
        let mut node = TemporaryNode::start(self.machine, self.journal)?;
        node.listening().await?;
        if let Err(error) = self.join_step(JoinStep::Add).await
            && !(has_run && node.ready_within(STOP_TIMEOUT).await.is_ok())
        {
            return Err(error.context(NOT_REACHED));
        }
        progress!("Catching up with the cluster");
        node.ready().await?;
        node.stop().await
    }

    async fn request_certificate(&self) -> anyhow::Result<()> {
        progress!("Requesting the certificate");
        let files = self.join_step(JoinStep::Redeem).await?.files;
        // A replacement keeps the settings of its host.
        let is_drafted = |name: &&str| self.journal.files.contains(*name) && !self.journal.state.replaces_node;
        for name in
            [ENROLLMENT_PASSWORD, AGENT_AUTHORITY].into_iter().filter(is_drafted).chain([AUTHORITY, CERTIFICATE])
        {
            self.machine.write(name, files.get(name).with_context(|| format!("the cluster did not send {name}"))?)?;
        }
        Ok(())
    }

    /// Copies the settings to the manager. If it refuses them, it keeps its own, and the difference becomes a problem.
    pub(super) fn copy_settings(&self) -> anyhow::Result<()> {
        let (home, Some((shared, scripts))) = (self.home()?, &self.journal.shared) else { return Ok(()) };
        if CopiedFiles::unfinished(self.machine)?.is_some() {
            systemctl(&["stop", MANAGER])?;
            CopiedFiles::undo_unfinished(self.machine)?;
        }
        let manager = settings_copy::plan(&self.machine.config()?, &home, shared, scripts)?;
        if manager.is_empty() {
            return Ok(());
        }
        systemctl(&["stop", MANAGER])?; // an earlier attempt may have started it
        match (CopiedFiles { home: self.journal.home.clone(), manager, ..CopiedFiles::default() }).begin(self.machine) {
            Ok(copies) => progress!("Copied the settings. The previous files are in {}", copies.display()),
            Err(error) => warn_of_own_settings(&shared.node, &error),
        }
        Ok(())
    }

    /// After a failed start with copied settings, tries the manager's own. Returns `error` if that does not help.
    pub(super) fn start_with_own_settings(&self, error: anyhow::Error) -> anyhow::Result<()> {
        let is_joining = self.journal.state.stage == Stage::Configured && !machine::is_stopped(NODE)?;
        let copied = CopiedFiles::unfinished(self.machine)?.filter(|_| is_joining);
        let Some((files, (shared, _))) = copied.zip(self.journal.shared.as_ref()) else { return Err(error) };
        progress!("That failed, so the manager tries its own settings");
        files.restore()?;
        if systemctl(&["start", MANAGER]).is_err() {
            files.manager.write_files()?; // they are not the cause
            return Err(error);
        }
        warn_of_own_settings(&shared.node, &error);
        CopiedFiles::finish(self.machine)
    }

    pub(super) async fn request_vote(&mut self) -> anyhow::Result<()> {
        self.role = Some(if self.machine.config()?.node.voter {
            progress!("Checking whether the node can become a voter");
            match self.join_step(JoinStep::Promote).await {
                Ok(progress) => role(&progress),
                Err(error) => format!("Its role is unknown ({error:#}). {PROMOTED_LATER}"),
            }
        } else {
            "It remains a learner, because it has node.voter = false.".to_owned()
        });
        Ok(())
    }
}

fn warn_of_own_settings(source: &str, error: &anyhow::Error) {
    progress!("warning: the manager keeps its own settings: {error:#}; `muster host sync --from {source}` tries again");
}

fn role(progress: &JoinProgress) -> String {
    let voters: Vec<u64> = progress.members.iter().filter(|one| one.voter).map(|one| one.node_id).collect();
    match voters.len() {
        count if voters.contains(&progress.node_id) => format!("It is one of {count} voters."),
        1 if progress.members.len() == 2 => "It is a learner, and the cluster has no fault tolerance yet.\n\
              It becomes a voter when the third host joins, because two voters are less available than one."
            .to_owned(),
        count @ 5.. => format!("It remains a learner, because the cluster already has {count} voters."),
        ..3 => format!("It is a learner, and the cluster has no fault tolerance yet.\n{PROMOTED_LATER}"),
        count => format!("It is a learner beside {count} voters. {PROMOTED_LATER}"),
    }
}
