//! The commands of the service `admin` in a Compose project: setup, backup, restore and the replacement of a node.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use clap::{Args, Parser as _, Subcommand};
use rustix::fs::Mode;
use time::OffsetDateTime;
use tokio::net::TcpStream;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::compose_settings::Settings;
use super::file_tree::give;
use super::layout::muster;
use super::pod::Pod;
use super::project::{ADMIN, Project};
use super::secrets::{BACKUP_KEY, PASSWORD, SERVER_CERTIFICATE, host_name};
use crate::backup::generated_key;
use crate::config::Config;
use crate::failure::{Exit, Failure, without_prefix};
use crate::restore::{Backup, RestoreOptions, new_cluster_id, newest_backup, require_stopped};

/// Time for checking the stored login, or whether a node runs.
const CHECK_WITHIN: Duration = Duration::from_secs(2);

/// Time for a new login. Without a quorum it fails, and commands that need no quorum use the stored login.
const LOG_IN_WITHIN: Duration = Duration::from_secs(10);

/// Time for a new node to open its port for the other nodes.
const START_WITHIN: Duration = Duration::from_secs(60);

/// Commands for the nodes of a Compose project. [`Pod`] runs them in Kubernetes.
#[derive(Debug, Subcommand)]
pub(crate) enum ProjectCommand {
    /// Creates missing certificates, passwords and settings, and gives them to the nodes. Existing files stay.
    Setup(Project),
    /// Saves a backup beside those of the nodes, and encrypts it as they do. It stays until you delete it.
    Backup(Project),
    /// Restores a backup into the volumes of the stopped nodes, or of a waiting pod. The previous data stays in the volumes.
    Restore(Box<RestoreArgs>),
    /// Removes a stopped node from the cluster, and prepares a new node for its service.
    ///
    /// In Kubernetes, run it in the pod with the new node, which then replaces the previous node of that pod.
    Replace(NodeArgs),
    /// Adds the new node to the cluster, after `replace` and the start of its service.
    ///
    /// In Kubernetes, run it in an additional pod.
    Add(NodeArgs),
    /// Sets the data of a stopped node aside, after `restore` or `replace` on another machine.
    Rejoin(NodeArgs),
}

/// Arguments of `muster container restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Backup file, or - for standard input. Default: the newest backup.
    pub(super) file: Option<PathBuf>,
    #[command(flatten)]
    pub(super) options: RestoreOptions,
    #[command(flatten)]
    project: Project,
}

/// Arguments of the commands for one node.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// Compose service of the node, such as node-2, or its pod.
    pub(super) service: String,
    #[command(flatten)]
    project: Project,
}

/// Runs a command.
pub(super) async fn run(command: &ProjectCommand) -> Result<(), Failure> {
    use ProjectCommand::{Add, Rejoin, Replace};
    if let Some(pod) = Pod::current()? {
        return pod.run(command).await;
    }
    match command {
        ProjectCommand::Setup(project) => within(project, async { setup(project) }).await,
        ProjectCommand::Backup(project) => within(project, backup(project)).await,
        ProjectCommand::Restore(args) => within(&args.project, restore(args)).await,
        Replace(NodeArgs { service, project }) => within(project, replace(project, service)).await,
        Add(NodeArgs { service, project }) => within(project, add(project, service)).await,
        Rejoin(NodeArgs { service, project }) => within(project, async { rejoin(project, service) }).await,
    }
}

/// Runs `muster container admin`, and exits as its command does.
pub(super) async fn run_any(words: &[OsString]) -> Result<(), Failure> {
    let texts: Vec<&str> = words.iter().filter_map(|word| word.to_str()).collect();
    let is_own = texts.first().is_some_and(|name| ProjectCommand::has_subcommand(name));
    let needs_no_login = is_own
        || texts.contains(&"--help")
        || matches!(
            texts[..],
            ["--version" | "help" | "certs" | "login", ..] | ["snapshot", "inspect" | "salvage", ..]
        );
    let project = Project::try_parse_from([ADMIN]).map_err(|error| Failure::new(Exit::Usage, error))?;
    let work = async {
        if !needs_no_login {
            log_in(&project).await;
        }
        // Ctrl-C also reaches the command. The container would end with this process, before the command has cleaned up.
        let _interrupts = signal(SignalKind::interrupt())?;
        Ok(muster().args(is_own.then_some("container")).args(words).stdin(Stdio::inherit()).status().await?)
    };
    std::process::exit(within(&project, work).await?.code().unwrap_or(1))
}

/// Does work in the state directory. A [`Failure`] inside its error keeps its exit code.
async fn within<T>(project: &Project, work: impl Future<Output = anyhow::Result<T>>) -> Result<T, Failure> {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    let result = async {
        project.open()?;
        work.await
    }
    .await;
    let closed = project.close();
    let result = result.and_then(|value| closed.map(|()| value));
    result.map_err(|error| error.downcast::<Failure>().unwrap_or_else(|error| Failure::new(Exit::Other, error)))
}

fn setup(project: &Project) -> anyhow::Result<()> {
    project.set_up()?;
    if project.is_further_machine()? {
        return Ok(());
    }
    if let Some(console) = project.wishes()?.console_nodes.first() {
        println!("Web console:   {console}/");
    }
    println!("Login:         wazuh, with the password in {}", project.show(project.secrets().path(PASSWORD)));
    if project.volumes.exists() {
        println!("Command line:  {ADMIN} cluster status");
    }
    if project.state.join(BACKUP_KEY).exists() {
        println!("Only {} opens the backups. Move it to a safe place.", project.show(BACKUP_KEY));
    }
    Ok(())
}

async fn backup(project: &Project) -> anyhow::Result<()> {
    require_originals(project)?;
    let secrets = project.secrets();
    let (file, words) =
        backup_words(&secrets.config(1), &project.data_dir(1), &project.backups(), secrets.cluster()?.as_str())?;
    log_in(project).await;
    call(&words).await?;
    give(&file, &project.node_user)?;
    println!("Saved {}", project.show(&file));
    Ok(())
}

/// Returns a new file in `directory`, and the command that saves a backup to it as a muster.toml prescribes.
pub(super) fn backup_words(
    config: &Path,
    data_dir: &Path,
    directory: &Path,
    cluster: &str,
) -> anyhow::Result<(PathBuf, Vec<String>)> {
    let settings = Settings::read(config)?;
    let (end, options): (_, Vec<String>) = if settings.allows_plain_backups() {
        ("snapshot", vec!["--unencrypted".to_owned()])
    } else {
        let mut keys = settings.recipients();
        if keys.is_empty() {
            keys.extend(generated_key::public_key(data_dir)?.map(|key| key.text));
        }
        ("snapshot.age", keys.iter().map(|key| format!("--recipient={key}")).collect())
    };
    ensure!(!options.is_empty(), "set backup.recipients in the node's muster.toml, or else backup.unencrypted = true");
    let now = OffsetDateTime::now_utc()
        .format(time::macros::format_description!("[year][month][day]T[hour][minute][second]Z"))?;
    let file = directory.join(format!("{cluster}-manual-{now}.{end}"));
    let mut words = vec!["snapshot".to_owned(), "save".to_owned(), file.display().to_string()];
    words.extend(options);
    Ok((file, words))
}

async fn restore(RestoreArgs { file, options, project }: &RestoreArgs) -> anyhow::Result<()> {
    ensure!(!project.is_further_machine()?, "restore on the machine that has all secrets, and then use `rejoin` here");
    let (secrets, nodes, key) = (project.secrets(), project.local_nodes()?, project.state.join(BACKUP_KEY));
    nodes.iter().try_for_each(|number| require_stopped_node(project, *number))?;
    let mut options = options.clone();
    options.identity.identity = options.identity.identity.or_else(|| key.exists().then_some(key));
    let file = file.clone().or(newest_backup(&project.backups())?);
    let file = file.with_context(|| format!("{} has no backup", project.show(project.backups())))?;
    ensure!(
        options.identity.identity.is_some() || file.extension().is_none_or(|end| end != "age"),
        "the backup is encrypted: copy its key to {}",
        project.show(BACKUP_KEY)
    );
    let backup = Backup::read(&file, &options).map_err(|failure| anyhow!(project.show_text(&failure.to_string())))?;

    let has_lost_secrets = !secrets.exist();
    if let Some(recipient) = options.identity.public_key()? {
        secrets.offer_recipient(&recipient)?;
    }
    project.hand_out()?;
    let mut first = Config::load(&secrets.config(nodes[0]))?;
    (first.cluster.id, first.cluster.join, first.node.data_dir) = (new_cluster_id(), false, project.data_dir(nodes[0]));
    first.manager = project.manager(nodes[0]);
    let others: Vec<PathBuf> = nodes[1..].iter().map(|number| project.data_dir(*number)).collect();
    let mut report = backup.restore(&first, &others).await.map_err(anyhow::Error::msg)?;

    secrets.begin_cluster(&first.cluster.id, !options.new_authority && secrets.authority_key()?.exists())?;
    project.hand_out()?;
    let mut todo = vec!["Start the nodes: docker compose up -d".to_owned()];
    if nodes.len() < project.services.len() {
        todo.push(format!("Copy secrets/node-N to each other machine, and run there: {}", rejoin_commands("node-N")));
    }
    if has_lost_secrets {
        todo.push(format!("Give clients the new {}.", secrets.path(SERVER_CERTIFICATE).display()));
    }
    todo.push(format!("Copy {} to a safe place, because it has new files.", project.state.join("secrets").display()));
    report.todo.splice(..0, todo);
    print!("{}", project.show_text(&report.to_string()));
    Ok(())
}

/// The old member leaves first, because two members cannot have the same name.
async fn replace(project: &Project, service: &str) -> anyhow::Result<()> {
    let (secrets, number) = (project.secrets(), project.number_of(service)?);
    require_originals(project)?;
    ensure!(project.services.len() > 1, "the only node cannot be replaced: restore a backup with `{ADMIN} restore`");
    require_stopped_node(project, number)?;
    let is_local = project.local_nodes()?.contains(&number);
    if !is_local {
        let connection = timeout(CHECK_WITHIN, TcpStream::connect((host_name(number), 1516))).await;
        ensure!(!matches!(connection, Ok(Ok(_))), "{service} is running: on its machine, run `docker compose stop`");
    }
    let key = secrets.authority_key()?;
    ensure!(key.exists(), "the new node needs a certificate: put {} back", project.show(&key));
    let old = Settings::read(&secrets.config(number))?.node_id()?.to_string();
    log_in(project).await;
    // A dead node counts with the spool of its last report, so its removal would be refused for ever.
    call(&["cluster", "remove", "--node", &old, "--yes", "--discard-events"]).await?;
    if is_local {
        project.empty(number)?;
    }
    secrets.renumber(number, project.services.len())?;
    project.hand_out()?;
    if is_local {
        println!("Next: docker compose up -d {service} && {ADMIN} add {service}");
    } else {
        println!(
            "Next, copy secrets/{} to its machine, and run there: {}",
            host_name(number),
            rejoin_commands(service)
        );
        println!("Then run here: {ADMIN} add {service}");
    }
    Ok(())
}

async fn add(project: &Project, service: &str) -> anyhow::Result<()> {
    let number = project.number_of(service)?;
    require_originals(project)?;
    let id = Settings::read(&project.secrets().config(number))?.node_id()?.to_string();
    let address = format!("{}:1516", host_name(number));
    until_listening(&address)
        .await
        .with_context(|| format!("{service} does not run: docker compose up -d {service}"))?;
    log_in(project).await;
    call(&["cluster", "add", "--node", &id, "--peer-address", &address]).await?;
    call(&["cluster", "promote", "--node", &id]).await
}

/// Waits until a new node has opened its port. Returns `None` if it does not.
pub(super) async fn until_listening(address: &str) -> Option<()> {
    let listens = async {
        while TcpStream::connect(address).await.is_err() {
            sleep(Duration::from_millis(250)).await;
        }
    };
    timeout(START_WITHIN, listens).await.ok()
}

fn rejoin(project: &Project, service: &str) -> anyhow::Result<()> {
    let number = project.number_of(service)?;
    ensure!(
        project.local_nodes()? == [number] && project.services.len() > 1,
        "`rejoin` is for the node of a further machine; to give a node new data, use `{ADMIN} replace {service}`"
    );
    require_stopped_node(project, number)?;
    let mut config = Config::load(&project.secrets().config(number))?;
    config.node.data_dir = project.data_dir(number);
    let state = config.node.replica_dir();
    let present = project.node_user.run(|| muster_raft::cluster_of(&state))?;
    ensure!(
        project.is_replaced(number)? || present.as_deref() != Some(config.cluster.id.as_str()),
        "{service} already has the data of the cluster {}; after a restore or replacement, copy the new secrets first",
        config.cluster.id
    );
    project.empty(number)?;
    project.hand_out()
}

fn rejoin_commands(service: &str) -> String {
    format!("docker compose stop && {ADMIN} rejoin {service} && docker compose up -d")
}

fn require_originals(project: &Project) -> anyhow::Result<()> {
    ensure!(project.secrets().exist(), "{} does not have the secrets of a cluster", project.show("secrets"));
    Ok(())
}

fn require_stopped_node(project: &Project, number: usize) -> anyhow::Result<()> {
    let service = &project.services[number - 1];
    require_stopped(&project.data_dir(number)).map_err(|failure| anyhow!("{failure}: docker compose stop {service}"))
}

/// Makes sure that the stored login works, if that is possible.
async fn log_in(project: &Project) {
    if timeout(CHECK_WITHIN, muster().arg("whoami").output())
        .await
        .is_ok_and(|it| it.is_ok_and(|it| it.status.success()))
    {
        return;
    }
    let (secrets, mut login) = (project.secrets(), muster());
    login.arg("login").args((1..=project.services.len()).map(host_name));
    login.arg("--ca").arg(secrets.path(SERVER_CERTIFICATE)).arg("--password-file").arg(secrets.path(PASSWORD));
    let reason = match timeout(LOG_IN_WITHIN, login.output()).await {
        Ok(Ok(output)) if output.status.success() => return,
        Ok(Ok(output)) => without_prefix(String::from_utf8_lossy(&output.stderr).trim()).to_owned(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "no node has responded; does a majority of the nodes run?".to_owned(),
    };
    eprintln!(
        "muster: warning: the last login is used, because {} did not work: {reason}",
        project.show(secrets.path(PASSWORD))
    );
}

/// Runs a command that uses the stored login. The command prints its own errors.
async fn call(words: &[impl AsRef<str>]) -> anyhow::Result<()> {
    let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
    ensure!(muster().args(&words).status().await?.success(), "`muster {}` has failed", words[..2].join(" "));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::container::file_tree::write;

    #[test]
    fn backup_is_plain_only_if_the_settings_allow_it() {
        let directory = tempfile::tempdir().unwrap();
        let config = directory.path().join("muster.toml");
        let command = |setting: &str| {
            write(&config, format!("[backup]\n{setting}")).unwrap();
            backup_words(&config, directory.path(), Path::new("backups"), "one").map(|(_, words)| words.join(" "))
        };
        assert!(command("unencrypted = true").unwrap().ends_with("Z.snapshot --unencrypted"));
        assert!(command("recipients = ['age1a']").unwrap().ends_with("Z.snapshot.age --recipient=age1a"));
        assert!(command("unencrypted = false").unwrap_err().to_string().contains("backup.recipients"));

        let (_, generated) = crate::snapshot_file::generate_key();
        write(&directory.path().join("backup.pub"), format!("{generated}\n")).unwrap();
        assert!(command("").unwrap().ends_with(&format!("Z.snapshot.age --recipient={generated}")));
        assert!(command("recipients = ['age1a']").unwrap().ends_with("Z.snapshot.age --recipient=age1a"));
    }
}
