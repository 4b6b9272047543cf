//! The certificates, passwords and settings of the nodes of a Compose project.
//!
//! `secrets/cluster` has the id of the cluster, and `secrets/ca-ID/` its authority with the certificates of the nodes. From
//! these, [`Secrets::write`] derives `secrets/node-N/`, which is all that a node gets. So a change that was interrupted is
//! completed by the next write.

#[cfg(test)]
mod tests;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use muster_cli::input::{password_file, text_file};
use muster_control::NodeId;
use muster_raft::ClusterId;
use toml_edit::{DocumentMut, Item};

use super::compose_settings::{ENROLLMENT_PASSWORD, Settings};
use super::file_tree::{copy, entries, remove, write};
use super::layout::CONFIG;
use crate::certs::{Authority, keep_self_signed};
use crate::password_generator;
use crate::snapshot_file::{generate_key, public_key_in};

/// File with the password of the user `wazuh`.
pub(super) const PASSWORD: &str = "password";

/// File with the certificate that clients trust.
pub(super) const SERVER_CERTIFICATE: &str = "server.pem";

/// Private key of the backups. It is beside `secrets/`, so that a copy of that folder does not open the backups.
pub(super) const BACKUP_KEY: &str = "backup.key";

/// Its public key, which stays when the operator moves the private one away.
const BACKUP_RECIPIENT: &str = "backup.pub";

const WAZUH_WUI_PASSWORD: &str = "wazuh-wui-password";
const CLUSTER: &str = "cluster";
const FIRST_CLUSTER: &str = "muster";
const AUTHORITY_KEY: &str = "ca.key";

/// What the operator has chosen.
#[derive(Debug, Default)]
pub(super) struct Wishes {
    /// Number of nodes.
    pub(super) nodes: usize,
    /// Public names and addresses for a new `server.pem`.
    pub(super) hosts: Vec<String>,
    /// `api.console_nodes`. Empty: it stays as it is.
    pub(super) console_nodes: Vec<String>,
    /// `api.agent_addresses`. Empty: it stays as it is.
    pub(super) agent_addresses: Vec<String>,
    /// `node.address` of each new node, if it has its own machine.
    pub(super) machines: Vec<String>,
}

/// Returns the host name of a node in the network of the containers, which is also the name of its folders.
pub(super) fn host_name(number: usize) -> String {
    format!("node-{number}")
}

/// The folder `secrets/`, and the key of the backups.
pub(super) struct Secrets {
    state: PathBuf,
}

impl Secrets {
    /// Returns the secrets of the folder that contains `secrets/`.
    pub(super) fn new(state: &Path) -> Self {
        Self { state: state.to_owned() }
    }

    /// Returns a path in `secrets/`.
    pub(super) fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.state.join("secrets").join(name)
    }

    /// Returns whether the originals are here. A further machine has only the folder of its node.
    pub(super) fn exist(&self) -> bool {
        self.path(CLUSTER).exists()
    }

    /// Returns the id of the cluster.
    pub(super) fn cluster(&self) -> anyhow::Result<ClusterId> {
        let path = self.path(CLUSTER);
        read(&path)?.trim().parse::<ClusterId>().with_context(|| path.display().to_string())
    }

    /// Returns the `muster.toml` of a node. The first node has the number 1.
    pub(super) fn config(&self, number: usize) -> PathBuf {
        self.path(host_name(number)).join(CONFIG)
    }

    /// Returns the key that signs the certificates of new nodes. The operator may have moved it away.
    pub(super) fn authority_key(&self) -> anyhow::Result<PathBuf> {
        Ok(self.authority(&self.cluster()?).join(AUTHORITY_KEY))
    }

    fn authority(&self, cluster: &ClusterId) -> PathBuf {
        self.path(format!("ca-{cluster}"))
    }

    /// Creates what is missing, and updates the folders of the nodes. `adapt` changes the new `muster.toml` of a node.
    pub(super) fn write(&self, wishes: &Wishes, adapt: &dyn Fn(usize, &mut DocumentMut)) -> anyhow::Result<()> {
        if !self.exist() {
            write(&self.path(CLUSTER), format!("{FIRST_CLUSTER}\n"))?;
        }
        let cluster = self.cluster()?;
        self.keep_passwords()?;
        self.keep_server_certificate(wishes)?;
        let is_protected = !read(&self.path(ENROLLMENT_PASSWORD))?.trim().is_empty();
        for number in 1..=wishes.nodes {
            let (file, folder) = (self.config(number), self.path(host_name(number)));
            let mut settings =
                if file.exists() { Settings::read(&file)? } else { self.first_settings(number, wishes, adapt)? };
            settings.set_cluster(cluster.as_str())?;
            settings.offer_addresses("console_nodes", &wishes.console_nodes)?;
            settings.offer_addresses("agent_addresses", &wishes.agent_addresses)?;
            settings.protect_enrollment(is_protected)?;
            if !settings.has_backups() {
                settings.turn_backups_on(&self.recipients(wishes.nodes)?)?;
            }
            self.write_certificates(&cluster, number, settings.node_id()?)?;
            if is_protected {
                copy(&self.path(ENROLLMENT_PASSWORD), &folder.join(ENROLLMENT_PASSWORD))?;
            } else {
                remove(&folder.join(ENROLLMENT_PASSWORD))?;
            }
            settings.save()?;
        }
        Ok(())
    }

    /// Gives a node an id that is higher than all others. [`Self::write`] then issues its certificate.
    pub(super) fn renumber(&self, number: usize, nodes: usize) -> anyhow::Result<()> {
        let mut all = (1..=nodes).map(|node| Settings::read(&self.config(node))).collect::<anyhow::Result<Vec<_>>>()?;
        let ids = all.iter().map(Settings::node_id).collect::<anyhow::Result<Vec<_>>>()?;
        let (old, new) = (ids[number - 1], ids.iter().max().unwrap_or(&0) + 1);
        // The node's own file comes last, so that a second attempt chooses the same ids.
        all.swap(number - 1, nodes - 1);
        all.iter_mut().try_for_each(|settings| settings.replace_node(old, new).and_then(|()| settings.save()))
    }

    /// Changes the id of the cluster after a restore. [`Self::write`] then issues the certificates for this id, so the nodes
    /// of the former cluster cannot connect. Without `keeps_authority`, it also creates an authority.
    pub(super) fn begin_cluster(&self, cluster: &ClusterId, keeps_authority: bool) -> anyhow::Result<()> {
        let (former, next) = (self.authority(&self.cluster()?), self.authority(cluster));
        if keeps_authority {
            for file in trusted_certificates(&former)?.into_iter().chain([former.join(AUTHORITY_KEY)]) {
                copy(&file, &next.join(file.file_name().unwrap_or_default()))?;
            }
        }
        write(&self.path(CLUSTER), format!("{cluster}\n"))?;
        if keeps_authority {
            fs::remove_dir_all(&former).with_context(|| format!("cannot delete {}", former.display()))?;
        }
        Ok(())
    }

    /// Makes the key of a restored backup that of later backups too, unless there is a key already.
    pub(super) fn offer_recipient(&self, recipient: &str) -> anyhow::Result<()> {
        let [private, public] = [BACKUP_KEY, BACKUP_RECIPIENT].map(|name| self.state.join(name));
        if private.exists() || public.exists() { Ok(()) } else { write(&public, format!("{recipient}\n")) }
    }

    /// Returns the public keys for a node without backups. A key is generated only if there has never been one.
    fn recipients(&self, nodes: usize) -> anyhow::Result<Vec<String>> {
        for file in (1..=nodes).map(|number| self.config(number)).filter(|file| file.exists()) {
            let recipients = Settings::read(&file)?.recipients();
            if !recipients.is_empty() {
                return Ok(recipients);
            }
        }
        let [private, public] = [BACKUP_KEY, BACKUP_RECIPIENT].map(|name| self.state.join(name));
        if !public.exists() {
            if !private.exists() {
                write(&private, generate_key().0)?;
            }
            write(&public, public_key_in(&read(&private)?).with_context(|| private.display().to_string())? + "\n")?;
        }
        Ok(vec![read(&public)?.trim().to_owned()])
    }

    fn keep_passwords(&self) -> anyhow::Result<()> {
        let first = self.config(1).exists().then(|| Settings::read(&self.config(1))).transpose()?;
        let files =
            [(PASSWORD, "wazuh_password"), (WAZUH_WUI_PASSWORD, "wazuh_wui_password"), (ENROLLMENT_PASSWORD, "")];
        for (file, key) in files.into_iter().filter(|(file, _)| !self.path(file).exists()) {
            // An existing cluster has the passwords of its settings.
            let present = first.as_ref().and_then(|settings| settings.get("users", key)).and_then(Item::as_str);
            let password = present.map_or_else(|| password_generator::generate().reveal().to_owned(), str::to_owned);
            write(&self.path(file), password + "\n")?;
        }
        Ok(())
    }

    fn keep_server_certificate(&self, wishes: &Wishes) -> anyhow::Result<()> {
        let local = ["localhost", "127.0.0.1"].map(str::to_owned).into_iter().chain((1..=wishes.nodes).map(host_name));
        let mut hosts: Vec<String> = local.collect();
        hosts.extend(wishes.hosts.iter().filter(|host| !hosts.contains(host)).cloned().collect::<Vec<_>>());
        let missing = keep_self_signed(&self.path(""), "server", &hosts)?.missing_hosts(&wishes.hosts).join(", ");
        if !missing.is_empty() {
            eprintln!(
                "muster: warning: secrets/{SERVER_CERTIFICATE} is not valid for {missing}. Delete it to create a new one."
            );
        }
        Ok(())
    }

    fn write_certificates(&self, cluster: &ClusterId, number: usize, id: i64) -> anyhow::Result<()> {
        let (authority, folder, name) = (self.authority(cluster), self.path(host_name(number)), format!("node-{id}"));
        if !authority.join(format!("{name}.pem")).exists() {
            let node = NodeId::new(id.cast_unsigned());
            Authority::keep(&authority, cluster.clone())?.issue(node, &[host_name(number)])?.save(&authority, &name)?;
        }
        let trusted =
            trusted_certificates(&authority)?.iter().map(|file| read(file)).collect::<anyhow::Result<String>>()?;
        write(&folder.join("ca.pem"), trusted)?;
        for end in ["pem", "key"] {
            copy(&authority.join(format!("{name}.{end}")), &folder.join(format!("peer.{end}")))?;
            copy(&self.path(format!("server.{end}")), &folder.join(format!("server.{end}")))?;
        }
        Ok(())
    }

    fn first_settings(
        &self,
        number: usize,
        wishes: &Wishes,
        adapt: &dyn Fn(usize, &mut DocumentMut),
    ) -> anyhow::Result<Settings> {
        let name = host_name(number);
        let address = wishes.machines.get(number - 1).unwrap_or(&name);
        let member = |node: usize| format!("    {{ id = {node}, address = \"{}:1516\" }},\n", host_name(node));
        let members: String = (1..=wishes.nodes).map(member).collect();
        let text = format!(
            r#"# Written by `muster container setup`; muster.example.toml explains every key.

[node]
id = {number}
name = "{name}"
address = "{address}"
data_dir = "/var/lib/muster/data"

[cluster]
id = "{FIRST_CLUSTER}"
members = [
{members}]

[peers]
ca = "ca.pem"
certificate = "peer.pem"
key = "peer.key"

[api]
certificate = "server.pem"
key = "server.key"

[enrollment]
certificate = "server.pem"
key = "server.key"
"#
        );
        let mut document: DocumentMut = text.parse()?;
        adapt(number, &mut document);
        let mut settings = Settings::new(self.config(number), document);
        for (key, file) in [("wazuh_password", PASSWORD), ("wazuh_wui_password", WAZUH_WUI_PASSWORD)] {
            let path = self.path(file);
            let password = password_file::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
            settings.set("users", key, password.reveal())?;
        }
        Ok(settings)
    }
}

/// Returns the files `ca*.pem`. There are two while an authority is being replaced.
fn trusted_certificates(authority: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = entries(authority)?;
    files.retain(|file| {
        file.file_name()
            .and_then(|name| name.to_str())
            .is_some_and(|name| name.starts_with("ca") && name.ends_with(".pem"))
    });
    files.sort();
    Ok(files)
}

fn read(path: &Path) -> anyhow::Result<String> {
    text_file::read(path).with_context(|| format!("cannot read {}", path.display()))
}
