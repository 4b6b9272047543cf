//! `muster snapshot restore --replace` and `muster snapshot rejoin`: move nodes that were set up by hand to a restored cluster.
//!
//! The restore issues the identities of all nodes, because no other host needs the key of the authority then.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))] // runs as root

use std::io;
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context, ensure};
use clap::Args;
use muster_cli::input::local_path::is_stream;
use muster_cli::output::ResultOutput;
use muster_control::{Control, NodeId};
use muster_manager::setup::{Attributes, safe_fs};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::certs::{Authority, Pair};
use crate::config::Config;
use crate::config::host_files::{AUTHORITY, AUTHORITY_KEY, journal_of};
use crate::config::shared_settings::node_sections::KeyChange;
use crate::failure::{Exit, Failure};
use crate::manager::config_file::ConfigFile;
use crate::manager::safe_input;
use crate::restore::{Backup, Report, RestoreOptions, new_cluster_id, set_aside};

/// Options of `muster snapshot restore` for a node that is in a cluster.
#[derive(Debug, Args)]
pub(super) struct ReplaceArgs {
    /// Replace the cluster of this stopped node: choose a new cluster.id, issue new node certificates, and set the previous
    /// state aside. Each other node in cluster.members gets a file for `muster snapshot rejoin`.
    #[arg(long)]
    pub(super) replace: bool,
    /// Key of the certificate authority, so that clients keep trusting the nodes. Default: peers.ca_key, or ca.key beside
    /// peers.ca. Without a key, the command creates a new authority.
    #[arg(long, value_name = "FILE", requires = "replace", conflicts_with = "new_authority")]
    ca_key: Option<PathBuf>,
    /// Directory to write the files for the other nodes to.
    #[arg(long, value_name = "DIRECTORY", default_value = "rejoin", requires = "replace")]
    rejoin_dir: PathBuf,
}

/// Arguments of `muster snapshot rejoin`.
#[derive(Debug, Args)]
pub(crate) struct RejoinArgs {
    /// File that `muster snapshot restore --replace` has written for this node, or - for standard input.
    file: PathBuf,
    /// Configuration file of the stopped node.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    #[command(flatten)]
    output: ResultOutput,
}

/// What a node needs to become a member of the restored cluster. It is the content of a rejoin file.
#[derive(Deserialize, Serialize)]
struct Identity {
    cluster: String,
    node: u64,
    /// The value of `cluster.members`.
    members: serde_json::Value,
    authority: String,
    certificate: String,
    key: String,
}

/// Restores a backup on the node with this configuration. Returns the configuration with the new cluster id.
pub(super) async fn restore(
    args: &ReplaceArgs,
    options: &RestoreOptions,
    path: &Path,
    backup: Backup,
) -> Result<(Config, Report), Failure> {
    let mut config = load(path).map_err(usage)?;
    let (own, members) = (config.node.id, config.cluster.members.clone());
    if !config.node.voter || members.iter().all(|member| member.node_id != own) {
        let why = "restore the backup on a voter, and list all nodes in its cluster.members first";
        return Err(Failure::message(Exit::Usage, why));
    }
    config.cluster.id = new_cluster_id();
    let default_key = config.peers.ca_key.clone().unwrap_or_else(|| config.peers.ca.with_file_name(AUTHORITY_KEY));
    let key = args.ca_key.as_deref().or(default_key.exists().then_some(default_key.as_path()));
    let previous = options.previous_authority(key, Some(&config.peers.ca), &config.cluster.id).map_err(usage)?;
    let is_new = previous.is_none();
    let authority = previous.map_or_else(|| Authority::create(config.cluster.id.clone()), Ok).map_err(other)?;
    let control = &backup.saved.view.control;
    let identities = members.iter().map(|member| Identity::issue(&authority, &config, control, member.node_id));
    let identities = identities.collect::<anyhow::Result<Vec<_>>>().map_err(other)?;
    let unlisted = control.nodes().filter(|node| members.iter().all(|member| member.node_id != node.id));
    let unlisted = Vec::from_iter(unlisted.map(|node| node.name.to_string()));
    safe_fs::create_dir(&absolute(&args.rejoin_dir).map_err(other)?, 0o700).map_err(other)?;

    let mut report = backup.restore(&config, &[]).await?;
    let mut todo = vec![format!("Start this node. It waits for all {} nodes in cluster.members.", members.len())];
    for identity in &identities {
        if identity.node == own.get() {
            identity.apply(path, &config).map_err(other)?;
            continue;
        }
        let (node, file) = (identity.node, args.rejoin_dir.join(format!("node-{}.rejoin", identity.node)));
        safe_fs::write_private(&file, &serde_json::to_vec_pretty(identity).map_err(other)?).map_err(other)?;
        todo.push(format!(
            "Stop node {node}, run `muster snapshot rejoin` there with {}, and start it.",
            file.display()
        ));
    }
    if is_new {
        let directory = args.rejoin_dir.join(config.cluster.id.as_str());
        save_authority(&authority, &directory, &config).map_err(other)?;
        let directory = directory.display();
        todo.push(format!(
            "Store the new authority in {directory} safely. Clients that trusted the old ca.pem need the new one."
        ));
    }
    if !unlisted.is_empty() {
        todo.push(format!("Add these nodes again, because cluster.members lacks them: {}.", unlisted.join(", ")));
    }
    report.todo.splice(..0, todo);
    Ok((config, report))
}

/// Runs `muster snapshot rejoin`.
pub(super) fn rejoin(args: &RejoinArgs) -> Result<(), Failure> {
    let config = load(&args.config).map_err(usage)?;
    let identity = Identity::read(&args.file, &config).map_err(usage)?;
    let archive = set_aside(&config.node.data_dir)?;
    identity.apply(&args.config, &config).map_err(other)?;
    let moved = archive.as_ref().map(|path| format!("The previous state is in {}.\n", path.display()));
    let text = format!("{}Start this node. It joins the cluster {}.\n", moved.unwrap_or_default(), identity.cluster);
    let value = json!({ "cluster": identity.cluster, "previous_state": archive.as_deref().map(Path::to_string_lossy) });
    args.output.print(&value, &text).map_err(other)
}

impl Identity {
    /// Issues the identity of a member. Its certificate also names the address that clients have used.
    fn issue(authority: &Authority, config: &Config, backup: &Control, node: NodeId) -> anyhow::Result<Self> {
        let members = &config.cluster.members;
        let peer = members.iter().find(|member| member.node_id == node).and_then(|it| it.address.rsplit_once(':'));
        let mut hosts = config.certified_hosts(peer.map(|(host, _)| host.trim_matches(['[', ']'])));
        hosts.extend(backup.node(node).map(|node| node.address.as_str().to_owned()));
        hosts.extend((node == config.node.id).then(|| config.node.address.clone()));
        hosts.sort();
        hosts.dedup();
        let Pair { certificate, key } = authority.issue(node, &hosts)?;
        Ok(Self {
            cluster: config.cluster.id.to_string(),
            node: node.get(),
            members: members
                .iter()
                .map(|member| json!({ "id": member.node_id.get(), "address": member.address }))
                .collect(),
            authority: authority.certificate().to_owned(),
            certificate,
            key,
        })
    }

    /// Reads a rejoin file, and checks that it is for the node with this configuration.
    fn read(file: &Path, config: &Config) -> anyhow::Result<Self> {
        let text = if is_stream(file) { io::read_to_string(io::stdin())? } else { safe_input::text(file)? };
        let identity: Self = serde_json::from_str(&text).ok().context("this is not a complete rejoin file")?;
        let (node, cluster) = (config.node.id, config.cluster.id.as_str());
        ensure!(identity.node == node.get(), "the file is for node {}, but this is node {node}", identity.node);
        ensure!(identity.cluster != cluster, "this node has already rejoined the cluster {cluster}; start it");
        Ok(identity)
    }

    /// Replaces the files of the node. The configuration is the last one, so an interrupted command can be repeated.
    fn apply(&self, path: &Path, config: &Config) -> anyhow::Result<()> {
        let mut file = ConfigFile::parse(safe_fs::read(path)?, path)?;
        file.change(&[
            KeyChange::local("cluster.id", Some(self.cluster.as_str().into())),
            KeyChange::local("cluster.join", None),
            KeyChange::local("cluster.members", Some(toml::Value::try_from(&self.members)?)),
        ])?;
        let peers = &config.peers;
        for (target, text) in
            [(&peers.ca, &self.authority), (&peers.key, &self.key), (&peers.certificate, &self.certificate)]
        {
            overwrite(target, text.as_bytes(), path, &self.cluster)?;
        }
        overwrite(path, &file.into_bytes(), path, &self.cluster)
    }
}

/// Reads the configuration of a node that was set up by hand.
fn load(path: &Path) -> anyhow::Result<Config> {
    ensure!(
        journal_of(path).is_none(),
        "`muster host` has set up this node; use `muster host restore` and `muster host join --rejoin`"
    );
    Ok(Config::load(path)?)
}

/// Saves a new authority for the operator, and for the node if it signs the certificates of new hosts.
fn save_authority(authority: &Authority, directory: &Path, config: &Config) -> anyhow::Result<()> {
    safe_fs::create_dir(directory, 0o700)?;
    safe_fs::write_private(&directory.join(AUTHORITY_KEY), authority.key().as_bytes())?;
    safe_fs::write_private(&directory.join(AUTHORITY), authority.certificate().as_bytes())?;
    let Some(key) = &config.peers.ca_key else { return Ok(()) };
    overwrite(key, authority.key().as_bytes(), &config.peers.key, config.cluster.id.as_str())
}

/// Replaces a file, which keeps its owner and mode. A missing file gets those of `model`, without access for others.
///
/// The previous content stays in `NAME.before-CLUSTER`. It does not go to the data directory, whose user must not get `ca.key`.
fn overwrite(path: &Path, content: &[u8], model: &Path, cluster: &str) -> anyhow::Result<()> {
    if let Some(previous) = safe_fs::read_optional(path)?.filter(|previous| previous != content) {
        safe_fs::write_private(&absolute(path)?.with_added_extension(format!("before-{cluster}")), &previous)?;
    }
    let of_model = |_| Attributes::read(model).map(|found| Attributes { mode: found.mode & 0o660, ..found });
    let attributes = Attributes::read(path).or_else(of_model)?;
    Ok(safe_fs::write(&safe_fs::resolve(path)?, content, attributes)?)
}

fn usage(error: anyhow::Error) -> Failure {
    Failure::new(Exit::Usage, error.context("nothing was changed"))
}

fn other(error: impl Into<anyhow::Error>) -> Failure {
    Failure::new(Exit::Other, error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_file_stays_also_after_a_repeat() {
        let directory = tempfile::tempdir().unwrap();
        let key = directory.path().join("ca.key");
        std::fs::write(&key, "old").unwrap();
        for _ in 0..2 {
            overwrite(&key, b"new", &key, "two").unwrap();
        }
        let read = |name: &str| std::fs::read_to_string(directory.path().join(name)).unwrap();
        assert_eq!(["ca.key", "ca.key.before-two"].map(read), ["new", "old"]);
    }
}
