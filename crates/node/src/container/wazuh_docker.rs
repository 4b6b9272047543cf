//! `muster container wazuh-docker`: adds muster to a project of wazuh-docker 4.14.
//!
//! The command runs on the host, and starts no container. Compose itself reads `.env` and merges the files, because its
//! versions differ in both. Nothing is written until Compose has merged the new files, and the result has passed the checks.
//!
//! The nodes have the names `node-1` to `node-3` in all networks of their managers. The ports 55010 and 55020 are published on
//! the address of the master's port 55000, if it has one, or on `MUSTER_BIND`. An operator's own mount for the backups stays.

mod addition;
mod checks;
mod files;
mod former_secrets;
mod layout;
mod model;
mod plan;
mod project;

use std::path::PathBuf;

use clap::Args;
use muster_net::host::certificate_host;

use super::secrets::BACKUP_KEY;
use crate::failure::{Exit, Failure};
use former_secrets::FormerSecrets;
use plan::Plan;
use project::Project;

/// Arguments of `muster container wazuh-docker`.
#[derive(Debug, Args)]
pub(crate) struct WazuhDockerArgs {
    /// The folder single-node or multi-node of wazuh-docker.
    directory: PathBuf,
    /// Names or addresses that agents and clients use for this machine, with the main name first. Default: the host name.
    #[arg(value_name = "HOST", value_parser = certificate_host)]
    hosts: Vec<String>,
    /// Command that runs Compose.
    #[arg(long, env = "COMPOSE", value_name = "COMMAND", default_value = "docker compose")]
    compose: String,
}

/// Runs `muster container wazuh-docker`.
///
/// # Errors
/// Fails with [`Exit::Usage`], and changes nothing, if muster does not fit the project.
pub(super) fn run(args: &WazuhDockerArgs) -> Result<(), Failure> {
    let refusal = |error: anyhow::Error| Failure::message(Exit::Usage, format!("{error:#}; nothing was changed"));
    let project = Project::read(&args.directory, &args.compose).map_err(refusal)?;
    let plan = Plan::new(&project).map_err(refusal)?;
    let former = FormerSecrets::find(&project.directory, &project.state).map_err(refusal)?;
    plan.warnings.iter().for_each(|warning| warn(warning));
    former.iter().try_for_each(FormerSecrets::relocate).map_err(|error| Failure::new(Exit::Other, error))?;
    files::write(&project, &plan, &args.hosts).map_err(|error| Failure::new(Exit::Other, error))?;
    for node in plan.layout.nodes {
        for port in plan.merged.service(node).ports().filter(model::Port::is_api) {
            let address = if port.address.is_empty() { "0.0.0.0" } else { &port.address };
            println!("the API of {node} will be on port {} of {address}", port.published);
        }
    }
    let (directory, key) = (project.directory.display(), project.state.join(BACKUP_KEY));
    println!("the directory for secrets and backups is {}", project.state.display());
    if key.exists() {
        println!("only {} opens the backups: move it to a safe place", key.display());
    }
    if project.has_muster {
        println!(
            "{directory}/muster is up to date; replace one container at a time: see docs/operations/containers.md"
        );
    } else {
        println!("the files are in {directory}/muster; the next `{} up -d` in {directory} starts muster", args.compose);
    }
    Ok(())
}

fn warn(warning: &str) {
    eprintln!("muster: warning: {warning}");
}
