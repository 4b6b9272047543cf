//! `muster container`: operates the nodes of a Compose project, and runs a node inside the official image of the Wazuh manager.
//!
//! That image replaces `ossec.conf` at each start, and only some folders of the manager are volumes. So the setup lasts as
//! long as the container runs: each start derives it from the unchanged files, and each stop undoes it.
//! `container/entrypoint.sh` connects these commands to the init system of the image. The node cannot have a
//! container of its own, because it needs the manager's programs to set up and check the manager.

mod admin;
#[expect(clippy::disallowed_methods, reason = "it runs in muster's own image, without a manager")]
mod compose_settings;
#[expect(clippy::disallowed_methods, reason = "it runs in muster's own image, without a manager")]
mod copy_files;
#[expect(clippy::disallowed_methods, reason = "it runs in muster's own image, without a manager")]
mod file_tree;
mod import;
#[expect(clippy::disallowed_methods, reason = "it runs in muster's own image, without a manager")]
mod install;
mod layout;
mod node_files;
mod node_process;
mod pod;
mod pod_restore;
#[expect(clippy::disallowed_methods, reason = "it runs in muster's own image, without a manager")]
mod project;
#[expect(clippy::disallowed_methods, reason = "it runs in muster's own image, without a manager")]
mod secrets;
mod setup;
mod supervisor;
#[expect(clippy::disallowed_methods, reason = "it runs on the host, in a folder of the operator")]
mod wazuh_docker;

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::{Context, bail};
use clap::Subcommand;
use muster_manager::check;

use crate::config::Config;
use crate::failure::{Exit, Failure};
use crate::health::local_state;
use crate::serve::signals;
use admin::ProjectCommand;
use copy_files::CopyFilesArgs;
use layout::Layout;
use supervisor::RunArgs;
use wazuh_docker::WazuhDockerArgs;

/// Commands for containers.
#[derive(Debug, Subcommand)]
pub(crate) enum ContainerCommand {
    #[command(flatten)]
    Project(ProjectCommand),
    /// Runs setup, backup, restore, replace, add or rejoin, or any other muster command as the user wazuh.
    ///
    /// This is the entrypoint of the Compose service `admin`. Paths are relative to the directory with the secrets and
    /// backups. See docs/operations/compose.md.
    Admin {
        /// The command and its arguments, such as `restore --help` or `cluster status`.
        #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        words: Vec<OsString>,
    },
    /// Adds muster to the Compose files of wazuh-docker 4.14, or updates them. It starts and stops nothing.
    ///
    /// Run it on the host, or let deploy/wazuh-docker/install.sh run it from the image. It writes DIRECTORY/muster, and
    /// COMPOSE_FILE, MUSTER_IMAGE and MUSTER_STATE in DIRECTORY/.env. Secrets and backups go to MUSTER_STATE, by
    /// default ~/muster-state-PROJECT. The first run also replaces the published API password of wazuh-docker. See
    /// docs/operations/containers.md.
    WazuhDocker(WazuhDockerArgs),
    /// Copies muster and its libraries into a volume, and adds an entrypoint for the Wazuh manager image.
    Install {
        /// Directory of the volume. Containers that use the volume get the new binary at their next start.
        directory: PathBuf,
    },
    /// Sets up the manager in this container, and runs the node as the manager's user. The entrypoint passes its
    /// arguments to this command.
    ///
    /// Put muster.toml and the files that it refers to in /etc/muster-source, and refer to them by file name only.
    /// /var/lib/muster must be a volume, and node.data_dir must be a directory inside that volume. The command exits if
    /// the node exits or if the node hangs for 30 seconds.
    Run(RunArgs),
    /// Reverts muster's changes to the manager, if any. The entrypoint does this when the container stops or starts.
    Undo(Layout),
    /// Checks that the node in this container is ready, and that the manager's daemons respond.
    Health(Layout),
    /// Copies a pod's files from the Helm chart's Secrets.
    CopyFiles(CopyFilesArgs),
    /// Holds a pod of the Helm chart back until `muster container restore` has run in one of the pods.
    AwaitRestore,
}

/// Runs a command.
pub(crate) async fn run(command: &ContainerCommand) -> Result<(), Failure> {
    let result = match command {
        ContainerCommand::Project(command) => return admin::run(command).await,
        ContainerCommand::Admin { words } => return admin::run_any(words).await,
        ContainerCommand::WazuhDocker(args) => return wazuh_docker::run(args),
        ContainerCommand::Install { directory } => install::run(directory),
        ContainerCommand::Run(args) => supervisor::run(args, &signals::watch(false)?).await,
        ContainerCommand::Undo(layout) => setup::undo(layout),
        ContainerCommand::Health(layout) => health(layout).await,
        ContainerCommand::CopyFiles(args) => copy_files::run(args).await,
        ContainerCommand::AwaitRestore => return pod_restore::wait().await,
    };
    result.map_err(|error| Failure::new(Exit::Other, error))
}

async fn health(layout: &Layout) -> anyhow::Result<()> {
    if !layout.started().exists() {
        bail!("the node has not started yet, or waits for its cluster; see the log of the container");
    }
    let (config, home) = (Config::load(&layout.config())?, layout.home());
    let (node, daemons) = tokio::join!(local_state(&config), check::daemons(&home));
    let (_, reason) = node.context("the node does not answer")?;
    match reason.or_else(|| daemons.into_iter().find(|finding| finding.has_failed()).map(|finding| finding.detail)) {
        Some(fault) => bail!("{fault}; `muster manager check` names the fix"),
        None => Ok(()),
    }
}
