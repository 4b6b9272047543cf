//! `muster container copy-files`: gives the node of a pod its own files from the Secrets of the Helm chart.
//!
//! The node cannot mount only these files itself. All pods of a release have the same volumes, and a mount of a single
//! file never gets a changed Secret.
//!
//! The node's certificate is issued here, so a new node id or cluster id needs no change of the Secret. The key of the authority
//! is not copied.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use anyhow::Context;
use clap::Args;
use muster_cli::private_files::{create_dir, write_private};
use tokio::signal::unix::{SignalKind, signal};

use crate::certs::{Authority, Pair, hosts_in_pem};
use crate::config::Config;

/// Interval for looking at the Secrets.
const INTERVAL: Duration = Duration::from_secs(1);

/// Name of the node's configuration.
const CONFIGURATION: &str = "muster.toml";

/// Contents of files, by their names for the node.
type Files = BTreeMap<OsString, Vec<u8>>;

/// Arguments of `muster container copy-files`.
#[derive(Debug, Args)]
pub(crate) struct CopyFilesArgs {
    /// Directory where the Secrets are mounted, as `nodes` and optionally `server` and `extra`.
    #[arg(value_name = "SECRETS")]
    secrets: PathBuf,
    /// Directory to copy the node's files to.
    #[arg(value_name = "TARGET")]
    target: PathBuf,
    /// Name of the pod. Its node gets POD.toml, and POD.pem and POD.key. If these two are missing, it gets a certificate
    /// that ca.key has signed.
    #[arg(long, value_name = "POD")]
    pod: String,
    /// Additional file to copy from the `nodes` volume.
    #[arg(long, value_name = "NAME")]
    file: Vec<String>,
    /// Keep copying the files whenever they change, until SIGTERM or SIGINT.
    #[arg(long)]
    watch: bool,
}

/// Runs `muster container copy-files`.
///
/// # Errors
/// Fails if a file cannot be copied. With `--watch` it tries again, because a pod with an ended container is not ready.
pub(crate) async fn run(args: &CopyFilesArgs) -> anyhow::Result<()> {
    // The first process of a container ignores a signal without a handler.
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let mut copied = None;
    loop {
        match update(args, copied.as_ref()) {
            Ok(_) if !args.watch => return Ok(()),
            Ok(version) => copied = Some(version),
            Err(error) if args.watch => eprintln!("files not copied, trying again: {error:#}"),
            Err(error) => return Err(error),
        }
        tokio::select! {
            _ = terminate.recv() => return Ok(()),
            _ = interrupt.recv() => return Ok(()),
            () = tokio::time::sleep(INTERVAL) => {}
        }
    }
}

/// Copies the current version, unless it is `copied`, and returns it.
fn update(args: &CopyFilesArgs, copied: Option<&Version>) -> anyhow::Result<Version> {
    let version = Version::current(&args.secrets)?;
    if copied != Some(&version) {
        let files = version.read(args)?;
        replace(&args.target, &files).with_context(|| format!("cannot write to {}", args.target.display()))?;
        eprintln!("files copied");
    }
    Ok(version)
}

/// Directories with the files of each volume. For each change, the kubelet writes a new one, points the link `..data` to it,
/// and deletes the previous one.
#[derive(Debug, PartialEq, Eq)]
struct Version {
    /// Certificates and settings of all pods.
    nodes: PathBuf,
    /// Secret of the type `kubernetes.io/tls`, for agents and clients.
    server: Option<PathBuf>,
    /// Files for all nodes.
    extra: Option<PathBuf>,
}

impl Version {
    fn current(secrets: &Path) -> anyhow::Result<Self> {
        let directory = |name: &str| -> anyhow::Result<Option<PathBuf>> {
            let volume = secrets.join(name);
            let link = if_found(fs::read_link(volume.join("..data")));
            Ok(link.with_context(|| format!("cannot read {}", volume.display()))?.map(|link| volume.join(link)))
        };
        let nodes =
            directory("nodes")?.with_context(|| format!("{}/nodes is not a Secret volume", secrets.display()))?;
        Ok(Self { nodes, server: directory("server")?, extra: directory("extra")? })
    }

    /// Reads the files of the pod, and opens none of another pod. The node reports a missing file that it needs.
    fn read(&self, args: &CopyFilesArgs) -> anyhow::Result<Files> {
        let read = |path: PathBuf| if_found(fs::read(&path)).with_context(|| format!("cannot read {}", path.display()));
        let mut files = Files::new();
        let mut add = |name: OsString, content: Option<Vec<u8>>| files.extend(content.map(|content| (name, content)));
        if let Some(extra) = &self.extra {
            for entry in fs::read_dir(extra).with_context(|| format!("cannot read {}", extra.display()))? {
                let entry = entry?;
                add(entry.file_name(), read(entry.path())?);
            }
        }
        for name in args.file.iter().map(String::as_str).chain(["ca.pem", "server.pem", "server.key"]) {
            add(name.into(), read(self.nodes.join(name))?);
        }
        for (ending, name) in [("pem", "peer.pem"), ("key", "peer.key"), ("toml", CONFIGURATION)] {
            add(name.into(), read(self.nodes.join(format!("{}.{ending}", args.pod)))?);
        }
        if let Some(server) = &self.server {
            let mut chain = read(server.join("tls.crt"))?.context("certificates.serverSecret has no tls.crt")?;
            // cert-manager leaves the root out of the chain. New agents need it to check the node.
            if let Some(root) = read(server.join("ca.crt"))?.filter(|root| !chain.ends_with(root)) {
                chain.push(b'\n');
                chain.extend(root);
            }
            add("server.pem".into(), Some(chain));
            let key = read(server.join("tls.key"))?.context("certificates.serverSecret has no tls.key")?;
            add("server.key".into(), Some(key));
        }
        if !files.contains_key(OsStr::new("peer.pem"))
            && let Some(key) = read(self.nodes.join("ca.key"))?
            && files.contains_key(OsStr::new(CONFIGURATION))
        {
            let Pair { certificate, key } =
                certify(&files, key, &args.target).context("cannot issue the certificate")?;
            files.extend([("peer.pem".into(), certificate.into_bytes()), ("peer.key".into(), key.into_bytes())]);
        }
        // Files that the kubelet has just deleted would look as if they had left the Secret.
        anyhow::ensure!(*self == Self::current(&args.secrets)?, "a Secret changed while it was read");
        Ok(files)
    }
}

/// Returns a certificate for the node with these files. It also names the public hosts, for agents of Wazuh 5.x.
///
/// The certificate in `target` stays while it fits, because a starting node could read a key and a certificate of two pairs.
fn certify(files: &Files, authority_key: Vec<u8>, target: &Path) -> anyhow::Result<Pair> {
    let text = |name: &str| String::from_utf8_lossy(files.get(OsStr::new(name)).map_or(&[][..], Vec::as_slice));
    let config = Config::parse(&text(CONFIGURATION), &target.join(CONFIGURATION))?;
    let authority = Authority::among(&text("ca.pem"), String::from_utf8(authority_key)?, config.cluster.id.clone())?;
    let (node, mut hosts) = (config.node.id, hosts_in_pem(&text("server.pem")));
    hosts.push(config.node.address);
    let fits = |pair: &Pair| {
        let certified = hosts_in_pem(&pair.certificate);
        authority.has_issued(pair, node)
            && pair.missing_hosts(&hosts).iter().all(|host| certified.iter().any(|it| it == host))
    };
    Ok(Pair::load(target, "peer").ok().flatten().filter(fits).map_or_else(|| authority.issue(node, &hosts), Ok)?)
}

/// Writes the files, and deletes those of the previous copy that are not among them.
fn replace(target: &Path, files: &Files) -> io::Result<()> {
    // No file of a Secret has a name that starts with two dots.
    let own = target.join("..copy");
    let (staged, list) = (own.join("new"), own.join("names"));
    create_dir(&staged)?;
    files.iter().try_for_each(|(name, content)| write_private(&staged.join(name), content))?;
    for name in if_found(fs::read_to_string(&list))?.unwrap_or_default().lines() {
        // A pod that leaves the release loses its settings, but its stop hook still reads them.
        if name != CONFIGURATION && !files.contains_key(&OsString::from(name)) {
            if_found(fs::remove_file(target.join(name)))?;
        }
    }
    let names: Vec<_> = files.keys().map(|name| name.to_string_lossy()).collect();
    write_private(&list, names.join("\n").as_bytes())?;
    // All files are written by now, so a certificate follows its key at once. The node ignores a pair that does not match.
    files.keys().try_for_each(|name| fs::rename(staged.join(name), target.join(name)))
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::config::MINIMAL;

    fn arguments(directory: &Path) -> CopyFilesArgs {
        let (secrets, target) = (directory.join("secrets"), directory.join("files"));
        CopyFilesArgs { secrets, target, pod: "pod-0".to_owned(), file: Vec::new(), watch: false }
    }

    /// Writes a new version of the volume `nodes`. Each file contains the name of the version.
    fn project(args: &CopyFilesArgs, version: &str, names: &[&str]) {
        let volume = args.secrets.join("nodes");
        if_found(fs::remove_dir_all(&volume)).unwrap();
        fs::create_dir_all(volume.join(version)).unwrap();
        for name in names {
            fs::write(volume.join(version).join(name), version).unwrap();
        }
        symlink(version, volume.join("..data")).unwrap();
    }

    #[test]
    fn version_that_changes_while_it_is_read_is_not_used() {
        let directory = tempfile::tempdir().unwrap();
        let args = arguments(directory.path());
        project(&args, "first", &["pod-0.pem", "pod-0.key"]);
        let version = Version::current(&args.secrets).unwrap();
        assert_eq!(version.read(&args).unwrap().len(), 2);
        project(&args, "second", &["pod-0.pem", "pod-0.key"]);
        assert_eq!(version.read(&args).unwrap_err().to_string(), "a Secret changed while it was read");
    }

    #[test]
    fn pod_gets_a_certificate_for_its_ids_but_not_the_key_of_the_authority() {
        let directory = tempfile::tempdir().unwrap();
        let (args, authority) = (arguments(directory.path()), Authority::create("a".parse().unwrap()).unwrap());
        let copy = |version: &str, cluster: &str| {
            project(&args, version, &[]);
            let config = MINIMAL.replace("id = \"a\"", &format!("id = \"{cluster}\""));
            for (name, text) in
                [("ca.pem", authority.certificate()), ("ca.key", authority.key()), ("pod-0.toml", &config)]
            {
                fs::write(args.secrets.join("nodes/..data").join(name), text).unwrap();
            }
            update(&args, None).unwrap();
            Pair::load(&args.target, "peer").unwrap().unwrap()
        };
        let (first, node) = (copy("first", "a"), muster_control::NodeId::new(1));
        assert!(authority.has_issued(&first, node) && !args.target.join("ca.key").exists());
        assert_eq!(copy("second", "a"), first);
        let restored =
            Authority::among(authority.certificate(), authority.key().to_owned(), "b".parse().unwrap()).unwrap();
        assert!(restored.has_issued(&copy("third", "b"), node));
    }

    #[test]
    fn only_files_of_an_earlier_copy_are_deleted() {
        let directory = tempfile::tempdir().unwrap();
        let args = arguments(directory.path());
        project(&args, "first", &["pod-0.pem", "pod-0.key", "pod-0.toml"]);
        update(&args, None).unwrap();
        fs::write(args.target.join("notes"), "other").unwrap();
        project(&args, "second", &["pod-0.pem"]);
        update(&args, None).unwrap();
        let read = |name: &str| fs::read_to_string(args.target.join(name)).unwrap_or_default();
        assert_eq!(["peer.pem", "peer.key", "muster.toml", "notes"].map(read), ["second", "", "first", "other"]);
    }
}
