//! `muster export`: writes the agents and the group files of a cluster for a Wazuh manager.

mod groups;
mod memberships;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use clap::{ArgGroup, Args};
use muster_api::import::ExportClientKeys;
use muster_wazuh::v4::KeyFile;
use serde_json::json;

use crate::client::CommonArgs;
use crate::failure::{Exit, Failure};
use crate::output::stream;
use crate::private_files::write_private;

/// Arguments of `muster export`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("content").required(true).multiple(true))]
pub struct ExportArgs {
    /// File to write the agents and their keys to, readable only by its owner. An existing file is not overwritten.
    /// `-` writes to standard output.
    #[arg(long, value_name = "FILE", group = "content")]
    client_keys: Option<PathBuf>,
    /// New directory for the group files, with one subdirectory per group, like a manager's etc/shared. The directory
    /// must not exist yet.
    #[arg(long, value_name = "DIRECTORY", group = "content")]
    groups: Option<PathBuf>,
    /// New directory for the groups of each agent, like a manager's queue/agent-groups. A master reads it at its start.
    #[arg(long, value_name = "DIRECTORY", requires = "client_keys")]
    agent_groups: Option<PathBuf>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Runs `muster export`.
///
/// # Errors
/// Fails if a file exists or cannot be written, or if the cluster is unreachable.
pub async fn run(args: &ExportArgs) -> Result<(), Failure> {
    export(args).await.map_err(|error| Failure::new(Exit::Other, error))
}

async fn export(args: &ExportArgs) -> anyhow::Result<()> {
    let output = args.common.output;
    let is_stream = args.client_keys.as_deref().map_or(Ok(false), |path| output.streams(path))?;
    let note = |text: String| if is_stream { Ok(io::stderr().write_all(text.as_bytes())?) } else { output.note(&text) };
    for (path, content) in [
        (args.client_keys.as_ref().filter(|_| !is_stream), "keys"),
        (args.groups.as_ref(), "group files"),
        (args.agent_groups.as_ref(), "memberships"),
    ] {
        path.map_or(Ok(()), |path| check_new(path, content))?;
    }
    let mut client = args.common.cluster.log_in().await?;
    let mut result = json!({});
    if let Some(path) = &args.client_keys {
        let text = client.text(ExportClientKeys::request()).await?;
        // Parses the file first, because a manager must be able to read it.
        let wrong = |errors: Vec<_>| anyhow!("the cluster returned an invalid client.keys: {}", errors[0]);
        let file = KeyFile::parse(text.as_bytes()).map_err(wrong)?;
        if is_stream {
            stream(file.to_string().as_bytes())?;
        } else {
            write_private(path, file.to_string().as_bytes())
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
        note(format!("{}: {} agents\n", path.display(), file.agents.len()))?;
        result["client_keys"] = json!({ "path": path.to_string_lossy(), "agents": file.agents.len() });
        if let Some(path) = &args.agent_groups {
            write_directory(path, async |partial| memberships::write(&mut client, &file, &text, partial).await).await?;
            note(format!("{}: groups of {} agents\n", path.display(), file.agents.len()))?;
            result["agent_groups"] = json!({ "path": path.to_string_lossy(), "agents": file.agents.len() });
        }
    }
    if let Some(path) = &args.groups {
        let (groups, files) = write_directory(path, async |partial| groups::write(&mut client, partial).await).await?;
        note(format!("{}: {groups} groups with {files} files\n", path.display()))?;
        result["groups"] = json!({ "path": path.to_string_lossy(), "groups": groups, "files": files });
    }
    output.print(&result, "")
}

/// Lets `write` fill a directory, which appears only when it is complete.
async fn write_directory<T>(
    directory: &Path,
    write: impl AsyncFnOnce(&Path) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let partial = directory.with_added_extension(format!("{:08x}.partial", rand::random::<u32>()));
    let result = write(&partial).await.and_then(|written| {
        std::fs::rename(&partial, directory).with_context(|| format!("cannot create {}", directory.display()))?;
        Ok(written)
    });
    result.inspect_err(|_| _ = std::fs::remove_dir_all(&partial))
}

fn check_new(path: &Path, content: &str) -> anyhow::Result<()> {
    let name = path.display();
    match std::fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error).with_context(|| format!("cannot check whether {name} exists")),
        Ok(_) => bail!("{name} exists, and export does not overwrite {content}; move the file or choose another name"),
    }
}
