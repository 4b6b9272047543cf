//! Renews the certificates of nodes in their files.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use muster_cli::input::pem;
use muster_control::NodeId;
use muster_net::{AtomicFile, Authorities};
use muster_raft::{ClusterId, PeerTls};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

use super::{Authority, Pair, hosts};

/// A new certificate for the same node as the one in a file.
pub(super) struct Renewal {
    pub(super) node: NodeId,
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
    pair: Pair,
}

impl Renewal {
    /// Issues the successor of the certificate in `path`, with a new key. Writes nothing. The authority in `directory`
    /// must have signed the present certificate, unless `is_new_authority`. Without `new_hosts`, the hosts stay.
    ///
    /// # Errors
    /// Fails if the file has no certificate of a node, or the authority cannot sign for it.
    pub(super) fn prepare(
        path: &Path,
        directory: &Path,
        is_new_authority: bool,
        new_hosts: &[String],
    ) -> anyhow::Result<Self> {
        let present = CertificateDer::from_pem_slice(pem::certificates(path)?.as_bytes())?;
        let (_, parsed) = parse_x509_certificate(&present).context("the certificate is damaged")?;
        let names = parsed.subject_alternative_name().ok().flatten();
        let identity = names.and_then(|names| names.value.general_names.iter().find_map(node_of));
        let (cluster, node) = identity.context("this is not a node certificate: it has no URI raft://CLUSTER/ID")?;
        let key = path.with_extension("key");
        ensure!(key != path && key.is_file(), "its key must be in another file, {}", key.display());
        let Some(authority) = Authority::load(directory, cluster.clone())? else {
            bail!("{} has no ca.pem and ca.key: name the directory of the authority with --dir", directory.display());
        };
        // The present certificate may have expired.
        let start = u64::try_from(parsed.validity().not_before.timestamp()).unwrap_or_default();
        let start = UnixTime::since_unix_epoch(Duration::from_secs(start));
        ensure!(
            is_new_authority
                || Authorities::from_pem(authority.certificate())?.verify_server(&present, &[], start).is_ok(),
            "the authority in {} did not sign it: correct --dir, or add --new-authority if all nodes trust this one",
            directory.display()
        );
        let hosts = if new_hosts.is_empty() { hosts(&present) } else { new_hosts.to_vec() };
        let pair = authority.issue(node, &hosts)?;
        let (ca_pem, Pair { certificate, key: key_pem }) = (authority.certificate().to_owned(), pair.clone());
        PeerTls { ca_pem, certificate_pem: certificate, key_pem }.check_authority().with_context(|| {
            format!(
                "{} contains no authority created by `muster certs authority --cluster {cluster}`",
                directory.display()
            )
        })?;
        Ok(Self { node, certificate: path.to_owned(), key, pair })
    }

    /// Replaces the key and the certificate. Each file is replaced atomically, and keeps its owner and mode. Both new
    /// files are on the disk before the first one takes effect.
    ///
    /// # Errors
    /// Fails if a file cannot be written, or this user cannot give it its owner.
    pub(super) fn write(&self) -> anyhow::Result<()> {
        let stage = |path: &Path, text: &str| {
            write_beside(path, text).with_context(|| format!("cannot write {} with its owner and mode", path.display()))
        };
        let (key, certificate) = (stage(&self.key, &self.pair.key)?, stage(&self.certificate, &self.pair.certificate)?);
        key.commit().with_context(|| format!("cannot replace {}", self.key.display()))?;
        certificate.commit().with_context(|| format!("cannot replace {}", self.certificate.display()))
    }
}

impl Authority {
    /// Signs a valid certificate of this authority again, with further hosts. The node and the key stay the same, so the
    /// result is useless without that key.
    ///
    /// # Errors
    /// Fails for any other certificate.
    pub(crate) fn extend(&self, pem: &str, further: Vec<String>) -> anyhow::Result<(NodeId, String)> {
        let present = CertificateDer::from_pem_slice(pem.as_bytes()).context("the certificate is not in PEM format")?;
        let is_valid = Authorities::from_pem(self.certificate())?.verify_server(&present, &[], UnixTime::now()).is_ok();
        ensure!(is_valid, "the certificate has expired, or is from another authority");
        let (_, parsed) = parse_x509_certificate(&present).context("the certificate is damaged")?;
        let names = parsed.subject_alternative_name()?.into_iter().flat_map(|names| &names.value.general_names);
        let (cluster, node) = names.into_iter().find_map(node_of).context("this is not a node certificate")?;
        // The authority may have signed for the cluster before a restore too.
        ensure!(cluster == self.cluster, "the certificate is from the cluster {cluster}");
        let known = hosts(&present);
        let all = Vec::from_iter(known.iter().cloned().chain(further.into_iter().filter(|host| !known.contains(host))));
        Ok((node, self.certify(node, &all, &parsed.public_key().subject_public_key.data)?))
    }
}

/// Returns the files `node-ID.pem` of a directory, in order.
///
/// # Errors
/// Fails if there is none.
pub(super) fn files_in(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let is_node = |path: &PathBuf| {
        let id = path.file_name().and_then(|name| name.to_str()?.strip_prefix("node-")?.strip_suffix(".pem"));
        id.is_some_and(|id| id.parse::<u64>().is_ok())
    };
    let paths = fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = paths.with_context(|| format!("cannot read {}", directory.display()))?;
    paths.retain(is_node);
    paths.sort();
    ensure!(!paths.is_empty(), "{} has no file node-ID.pem: name the files, or correct --dir", directory.display());
    Ok(paths)
}

fn node_of(name: &GeneralName<'_>) -> Option<(ClusterId, NodeId)> {
    let GeneralName::URI(uri) = name else { return None };
    let (cluster, node) = uri.strip_prefix("raft://")?.split_once('/')?;
    Some((cluster.parse().ok()?, NodeId::new(node.parse().ok()?)))
}

/// Writes the new content of a file beside it, with the same owner and mode.
fn write_beside(path: &Path, text: &str) -> io::Result<AtomicFile> {
    let path = path.canonicalize()?; // a symbolic link stays one
    let present = fs::metadata(&path)?;
    let temporary = path.with_added_extension(format!("{:08x}.new", rand::random::<u32>()));
    let mut new = AtomicFile::create_as(&path, &temporary, 0o600)?;
    fchown(new.file(), Some(present.uid()), Some(present.gid()))?;
    new.file().set_permissions(present.permissions())?;
    new.write_all(text.as_bytes())?;
    new.file().sync_all()?;
    Ok(new)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, chown, symlink};

    use tempfile::TempDir;

    use super::*;

    const HOSTS: [&str; 3] = ["node.example.com", "192.0.2.1", "fd00::5"];

    /// Returns a directory with an authority and the certificate of node 7.
    fn cluster() -> TempDir {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::keep(directory.path(), "one".parse().unwrap()).unwrap();
        authority.issue(NodeId::new(7), &HOSTS.map(str::to_owned)).unwrap().save(directory.path(), "node-7").unwrap();
        directory
    }

    #[test]
    fn renewal_keeps_node_hosts_owner_mode_and_links() {
        let (cluster, host) = (cluster(), tempfile::tempdir().unwrap());
        let (directory, link) = (cluster.path(), host.path().join("peer.pem"));
        let key = directory.join("node-7.key");
        symlink(directory.join("node-7.pem"), &link).unwrap();
        symlink(&key, link.with_extension("key")).unwrap();
        fs::set_permissions(&key, PermissionsExt::from_mode(0o640)).unwrap();
        chown(&key, Some(10_001), Some(10_002)).ok(); // only root can
        let access = || fs::metadata(&key).map(|file| (file.uid(), file.gid(), file.mode())).unwrap();
        let (before, old) = (access(), Pair::load(directory, "node-7").unwrap().unwrap());

        Renewal::prepare(&link, directory, false, &[]).unwrap().write().unwrap();
        let new = Pair::load(directory, "node-7").unwrap().unwrap();
        assert!(new.key != old.key && link.is_symlink());
        assert_eq!(access(), before);
        assert_eq!(hosts(&new.identity().unwrap().chain()[0]), HOSTS);
        let ca_pem = fs::read_to_string(directory.join("ca.pem")).unwrap();
        let tls = PeerTls { ca_pem, certificate_pem: new.certificate, key_pem: new.key };
        tls.check(&"one".parse().unwrap(), NodeId::new(7)).unwrap();
        assert_eq!(files_in(directory).unwrap(), [directory.join("node-7.pem")]);
        assert_eq!(fs::read_dir(directory).unwrap().count(), 4, "no temporary file is left");
    }

    #[test]
    fn renewal_needs_the_authority_that_signed_the_file() {
        let (cluster, other, empty) = (cluster(), cluster(), tempfile::tempdir().unwrap());
        let (file, authority) = (cluster.path().join("node-7.pem"), cluster.path().join("ca.pem"));
        for (file, directory, expected) in [
            (&file, &other, "did not sign it"),
            (&file, &empty, "has no ca.pem"),
            (&authority, &cluster, "not a node certificate"),
        ] {
            let error = Renewal::prepare(file, directory.path(), false, &[]).map(drop).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert_eq!(fs::read_dir(empty.path()).unwrap().count(), 0, "no authority is created");
        assert!(Renewal::prepare(&file, other.path(), true, &[]).is_ok());
    }
}
