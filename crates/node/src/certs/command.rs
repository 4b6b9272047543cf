//! `muster certs`: creates and renews the certificates of a cluster.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, Subcommand};
use muster_cli::input::exposed_file::warn_if_exposed;
use muster_cli::output::ResultOutput;
use muster_control::NodeId;
use muster_net::host::certificate_host;
use serde_json::json;

use super::renewal::{Renewal, files_in};
use super::{Authority, CertError, keep_self_signed};
use crate::config::Config;
use crate::config::host_files::CONFIG;
use crate::failure::{Exit, Failure};

/// Commands that create certificates.
#[derive(Debug, Subcommand)]
pub(crate) enum CertsCommand {
    /// Creates the cluster's certificate authority (CA). Copy ca.pem to every node, and store ca.key elsewhere.
    Authority(AuthorityArgs),
    /// Creates a node certificate, signed by the CA in --dir: node-ID.pem and node-ID.key.
    Node(NodeArgs),
    /// Creates a self-signed server certificate that all nodes can present to agents and API clients: server.pem and
    /// server.key.
    Server(ServerArgs),
    /// Renews node certificates in place, with new keys. Running nodes reload them.
    ///
    /// Each certificate keeps its cluster id, node id and host names. Each file is replaced atomically, and keeps its
    /// owner and mode.
    Renew(RenewArgs),
}

/// Arguments of `muster certs renew`.
#[derive(Debug, Args)]
pub(crate) struct RenewArgs {
    /// Node certificates to renew. The key for NAME.pem must be in NAME.key. Default: all node-ID.pem files in --dir.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Directory with ca.pem and ca.key.
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    dir: PathBuf,
    /// New host names or IP addresses for the certificate, comma separated. Works with only one certificate at a time.
    /// The certificate keeps the floating addresses of a muster.toml in its directory.
    #[arg(long = "host", value_name = "HOST", requires = "files", value_delimiter = ',', value_parser = certificate_host)]
    hosts: Vec<String>,
    /// Also renew certificates that were signed by a different CA. All nodes must already trust the new CA.
    #[arg(long)]
    new_authority: bool,
    #[command(flatten)]
    output: ResultOutput,
}

/// Arguments of `muster certs server`.
#[derive(Debug, Args)]
pub(crate) struct ServerArgs {
    /// Host names or IP addresses that agents and API clients use to reach the nodes, comma separated. The option can
    /// be repeated.
    #[arg(long = "host", value_name = "HOST", required = true, value_delimiter = ',', value_parser = certificate_host)]
    hosts: Vec<String>,
    /// Directory for the new files.
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    dir: PathBuf,
    #[command(flatten)]
    output: ResultOutput,
}

/// Arguments of `muster certs authority`.
#[derive(Debug, Args)]
pub(crate) struct AuthorityArgs {
    /// Id of the cluster, as in `cluster.id`.
    #[arg(long)]
    cluster: muster_raft::ClusterId,
    /// Directory for the new files.
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    dir: PathBuf,
    #[command(flatten)]
    output: ResultOutput,
}

/// Arguments of `muster certs node`.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// Id of the cluster, as in `cluster.id`.
    #[arg(long)]
    cluster: muster_raft::ClusterId,
    /// Id of the node, as in `node.id`.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    node: u64,
    /// Host names or IP addresses that other nodes use to reach this node, comma separated. The option can be repeated.
    #[arg(long = "host", value_name = "HOST", required = true, value_delimiter = ',', value_parser = certificate_host)]
    hosts: Vec<String>,
    /// Directory with ca.pem and ca.key. The new files are written there too.
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    dir: PathBuf,
    #[command(flatten)]
    output: ResultOutput,
}

/// Runs `muster certs`.
///
/// # Errors
/// Fails if a file cannot be read or written.
pub(crate) fn run(command: &CertsCommand) -> Result<(), Failure> {
    let failed = |error: CertError| Failure::new(Exit::Other, error);
    let (output, certificate) = match command {
        CertsCommand::Renew(args) => return renew(args).map_err(|error| Failure::new(Exit::Other, error)),
        CertsCommand::Authority(args) => {
            Authority::keep(&args.dir, args.cluster.clone()).map_err(failed)?;
            warn_if_exposed(&args.dir.join("ca.key"));
            (args.output, args.dir.join("ca.pem"))
        }
        CertsCommand::Node(args) => {
            let authority = Authority::keep(&args.dir, args.cluster.clone()).map_err(failed)?;
            warn_if_exposed(&args.dir.join("ca.key"));
            let name = format!("node-{}", args.node);
            let pair = authority.issue(NodeId::new(args.node), &args.hosts).map_err(failed)?;
            pair.save(&args.dir, &name).map_err(failed)?;
            (args.output, args.dir.join(name).with_extension("pem"))
        }
        CertsCommand::Server(args) => {
            let pair = keep_self_signed(&args.dir, "server", &args.hosts).map_err(failed)?;
            let path = args.dir.join("server.pem");
            warn_if_exposed(&args.dir.join("server.key"));
            let missing = pair.missing_hosts(&args.hosts);
            if !missing.is_empty() {
                eprintln!(
                    "muster: warning: {} was kept, but it is not valid for {}. Delete it to create a new one.",
                    path.display(),
                    missing.join(", "),
                );
            }
            (args.output, path)
        }
    };
    let key = certificate.with_extension("key");
    let files = json!({ "certificate": certificate.to_string_lossy(), "key": key.to_string_lossy() });
    output.print(&files, &format!("{}\n", certificate.display())).map_err(|error| Failure::new(Exit::Other, error))
}

/// Adds the floating addresses of the certificate's node to its new hosts, if there are new hosts.
fn with_floating_addresses(hosts: &[String], certificate: &Path) -> Vec<String> {
    let config = Config::load(&certificate.with_file_name(CONFIG)).ok().filter(|_| !hosts.is_empty());
    let floating = config.into_iter().flat_map(|config| config.certified_hosts(None));
    hosts.iter().cloned().chain(floating.filter(|address| !hosts.contains(address))).collect()
}

/// Renews certificates. It writes no file before all new certificates are issued.
fn renew(args: &RenewArgs) -> anyhow::Result<()> {
    let files = if args.files.is_empty() { files_in(&args.dir)? } else { args.files.clone() };
    anyhow::ensure!(args.hosts.is_empty() || files.len() == 1, "--host is for one certificate: name only that file");
    let prepare = |file: &PathBuf| {
        Renewal::prepare(file, &args.dir, args.new_authority, &with_floating_addresses(&args.hosts, file))
            .with_context(|| format!("cannot renew {}", file.display()))
    };
    let renewals = files.iter().map(prepare).collect::<anyhow::Result<Vec<_>>>()?;
    warn_if_exposed(&args.dir.join("ca.key"));
    let (mut renewed, mut text) = (Vec::new(), String::new());
    for renewal in &renewals {
        renewal.write().with_context(|| format!("renewed {} of {} certificates", renewed.len(), renewals.len()))?;
        let (certificate, key) = (renewal.certificate.to_string_lossy(), renewal.key.to_string_lossy());
        renewed.push(json!({ "node": renewal.node.get(), "certificate": certificate, "key": key }));
        text += &format!("{certificate}\n");
    }
    args.output.print(&json!({ "renewed": renewed }), &text)
}
