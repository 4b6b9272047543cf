//! `backup`, `restore`, `replace` and `add` in a pod of the Helm chart. The chart's variables say that this is a pod.

use std::env;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, anyhow, ensure};
use muster_manager::Home;
use serde_json::Value;

use super::admin::{NodeArgs, ProjectCommand, backup_words, until_listening};
use super::layout::muster;
use super::pod_restore;
use crate::config::Config;
use crate::failure::{Exit, Failure};

/// The node of the pod in which this process runs.
pub(super) struct Pod {
    /// Path of `config`.
    pub(super) file: PathBuf,
    pub(super) config: Config,
}

impl Pod {
    /// Returns the pod, or `None` outside of the chart's containers.
    pub(super) fn current() -> Result<Option<Self>, Failure> {
        let Some(file) = env::var_os("MUSTER_POD_CONFIG").map(PathBuf::from) else { return Ok(None) };
        let mut config = Config::load(&file)?;
        config.manager = env::var_os("MUSTER_POD_MANAGER").map(|home| Home::new(PathBuf::from(home)));
        Ok(Some(Self { file, config }))
    }

    /// Runs a command.
    pub(super) async fn run(&self, command: &ProjectCommand) -> Result<(), Failure> {
        let result = match command {
            ProjectCommand::Restore(args) => {
                return pod_restore::restore(self, args.file.as_deref(), &args.options).await;
            }
            ProjectCommand::Backup(_) => self.backup().await,
            ProjectCommand::Add(NodeArgs { service, .. }) => self.add(service).await,
            ProjectCommand::Replace(NodeArgs { service, .. }) => self.replace(service).await,
            ProjectCommand::Setup(_) | ProjectCommand::Rejoin(_) => Err(anyhow!("a pod does not need this command")),
        };
        result.map_err(|error| Failure::new(Exit::Other, error))
    }

    async fn backup(&self) -> anyhow::Result<()> {
        let directory = &self.config.backup.as_ref().context("backups are off: set backup.enabled")?.directory;
        let (file, words) =
            backup_words(&self.file, &self.config.node.data_dir, directory, self.config.cluster.id.as_str())?;
        print!("{}", self.call(&words).await?);
        println!("Saved {}", file.display());
        Ok(())
    }

    async fn add(&self, pod: &str) -> anyhow::Result<()> {
        let (id, address) = (self.config.node.id.to_string(), self.peer_address(pod).await?);
        self.call(&["cluster", "add", "--node", &id, "--peer-address", &address]).await?;
        print!("{}", self.call(&["cluster", "promote", "--node", &id]).await?);
        Ok(())
    }

    /// Replaces the member that has had this pod before. Its spool was lost with its volume.
    async fn replace(&self, pod: &str) -> anyhow::Result<()> {
        let (id, address) = (self.config.node.id.get(), self.peer_address(pod).await?);
        let status: Value = serde_json::from_str(&self.call(&["cluster", "status", "--output=json"]).await?)?;
        let mut members = status["members"].as_array().into_iter().flatten();
        let old = members.find(|member| member["peer_address"] == address.as_str() && member["node_id"] != id);
        let old =
            old.with_context(|| format!("the cluster has no earlier node in {pod}; use `muster container add`"))?;
        let (old, new) = (format!("--old={}", old["node_id"]), format!("--new={id}"));
        let words = ["cluster", "replace", &old, &new, "--peer-address", &address, "--discard-events", "--yes"];
        print!("{}", self.call(&words).await?);
        Ok(())
    }

    /// Returns the address at which the other nodes reach the new node of this pod, as soon as it listens.
    async fn peer_address(&self, pod: &str) -> anyhow::Result<String> {
        ensure!(self.config.cluster.join, "run this in the new pod, whose entry in `nodes` has join: true");
        // All pods have their names in the domain of one Service.
        let domain = self.config.cluster.members.iter().find_map(|member| member.address.split_once('.'));
        let address = format!("{pod}.{}", domain.context("cluster.members has no pod")?.1);
        until_listening(&address).await.with_context(|| format!("no node listens at {address}"))?;
        Ok(address)
    }

    /// Runs a command as the user wazuh, and returns its output. It uses the Service, because a new node has no API yet.
    async fn call(&self, words: &[impl AsRef<str>]) -> anyhow::Result<String> {
        let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
        let api = env::var("MUSTER_POD_API").context("run this command in the container `muster`")?;
        let password = self.config.users.wazuh.as_ref().context("users.wazuh_password is not set")?;
        let mut command = muster();
        command.args(&words).args(["--api", &api, "--ca"]).arg(self.file.with_file_name("server.pem"));
        command.env("MUSTER_PASSWORD", password.reveal()).stdout(Stdio::piped());
        let output = command.spawn()?.wait_with_output().await?;
        ensure!(
            output.status.success(),
            "`muster {}` has failed; it logs in with users.wazuhPassword",
            words[..2].join(" ")
        );
        Ok(String::from_utf8(output.stdout)?)
    }
}
