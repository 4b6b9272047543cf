//! `muster debug`: one archive with the diagnostics of all reachable nodes, and of this host.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use flate2::Compression;
use flate2::write::GzEncoder;
use muster_api::client::is_unavailable;
use muster_api::cluster::diagnostics::{Diagnostics, GetDiagnostics, NodeDiagnostics, PROBLEMS_FILE};
use muster_api::problems::Problems;
use serde_json::json;
use time::OffsetDateTime;
use time::macros::format_description;

use crate::client::local_node::{self, LocalNodeArgs};
use crate::client::{ClusterArgs, CommonArgs};
use crate::input::local_path;
use crate::output::escaped;
use crate::output::stream;
use crate::private_files::write_private;

/// Arguments of `muster debug`.
#[derive(Debug, Args)]
pub struct DebugArgs {
    /// Archive to create. `-` writes to standard output. Default: muster-debug-TIME.tar.gz.
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    local: LocalNodeArgs,
    #[command(flatten)]
    common: CommonArgs,
}

/// Writes the archive. `describe_host` takes the configuration file of a node, and returns files about this host.
///
/// # Errors
/// Fails if there is nothing to collect, or if the archive cannot be written.
pub async fn run(args: &DebugArgs, describe_host: fn(&Path) -> Vec<(&'static str, String)>) -> anyhow::Result<()> {
    let now = OffsetDateTime::now_utc();
    let name = now.format(format_description!("muster-debug-[year][month][day]T[hour][minute][second]Z"))?;
    let path = args.file.clone().unwrap_or_else(|| format!("{name}.tar.gz").into());
    let is_stream = local_path::is_stream(&path);
    ensure!(!is_stream || !io::stdout().is_terminal(), "the archive is binary: redirect the output to a file");
    ensure!(is_stream || path.symlink_metadata().is_err(), "{} already exists", path.display());

    eprintln!("collecting diagnostics");
    let config_file = args.local.config_file(&args.common.cluster);
    let of_host = config_file.map(describe_host).unwrap_or_default();
    let mut summary = Vec::new();
    let mut collected = None;
    if let Some(config_file) = config_file.filter(|_| !of_host.is_empty()) {
        collected =
            local_node::read(config_file).await.map_err(|error| summary.push(format!("this host: {error:#}"))).ok();
    }
    if collected.is_none() {
        match through_api(&args.common.cluster).await {
            Ok(diagnostics) => collected = Some(diagnostics),
            Err(error) if of_host.is_empty() => {
                eprintln!("On a node's host, `sudo muster debug` needs neither a login nor a quorum.");
                return Err(error);
            }
            Err(error) => summary.push(format!("the archive covers only this host: {error:#}")),
        }
    }
    let nodes = collected.map(|diagnostics| diagnostics.nodes).unwrap_or_default();
    summary.extend(summarize(&nodes));
    let text: String = summary.iter().map(|line| escaped(line) + "\n").collect();

    let mut files = vec![(format!("{name}/summary.txt"), text.as_str())];
    files.extend(of_host.iter().map(|(file, content)| (format!("{name}/this-host/{file}"), content.as_str())));
    for node in &nodes {
        let path = |file| format!("{name}/nodes/{}-{}/{file}", node.node_id, node.name);
        files.extend(node.files.iter().map(|(file, content)| (path(file), content.as_str())));
    }
    let archive = pack(&files, now)?;
    if is_stream {
        eprint!("{text}");
        return stream(&archive);
    }
    write_private(&path, &archive).with_context(|| format!("cannot write {}", path.display()))?;
    let file = path.display().to_string();
    args.common.output.print(&json!({ "file": file, "summary": summary }), &format!("{text}written: {file}\n"))
}

async fn through_api(cluster: &ClusterArgs) -> anyhow::Result<Diagnostics> {
    match cluster.log_in().await {
        Err(error) if is_unavailable(&error) => cluster.read_stale(GetDiagnostics::request()).await.ok_or(error),
        client => client?.send(GetDiagnostics::request()).await,
    }
}

/// Returns a line for each node, and for each problem that any node reports.
fn summarize(nodes: &[NodeDiagnostics]) -> Vec<String> {
    let (mut lines, mut seen) = (Vec::new(), std::collections::HashSet::new());
    for node in nodes {
        let state =
            node.error.as_ref().map_or_else(|| "collected".to_owned(), |error| format!("not collected: {error}"));
        lines.push(format!("{}: {state}", node.name));
        let listed = node.files.get(PROBLEMS_FILE).and_then(|text| serde_json::from_str::<Problems>(text).ok());
        let problems = listed.into_iter().flat_map(|listed| listed.problems);
        lines.extend(
            problems.map(|it| format!("  {}: {}", it.kind, it.detail)).filter(|line| seen.insert(line.clone())),
        );
    }
    lines
}

/// Returns a compressed tar archive. The library refuses paths that contain `..`.
fn pack(files: &[(String, &str)], time: OffsetDateTime) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(time.unix_timestamp().unsigned_abs());
        archive.append_data(&mut header, path, content.as_bytes())?;
    }
    archive.into_inner()?.finish()
}
