//! Imports the manager of this container into a new cluster, once.
//!
//! The node runs with a configuration of its own for this. Its usual certificate may not be valid for a loopback address, and
//! the request limit of the manager would slow down the import.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use muster_cli::private_files::write_private;
use muster_manager::Home;
use muster_manager::setup::Account;
use muster_wazuh::password_hash::hash_for_setup;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::layout::{Layout, muster};
use super::node_files::NodeFiles;
use super::node_process::NodeProcess;
use super::setup::image_login;
use crate::certs::Pair;
use crate::config::Config;
use crate::health::local_state;
use crate::manager::enrollment::has_agents;
use crate::manager_users::{FIRST_USERS, ManagerUsers};
use crate::password_generator;

/// File in the data directory that prevents a second import. That would bring back users and files that were deleted since.
const DONE: &str = "imported";

/// File in the data directory that says that the cluster was new. An agent that a client adds later must not cancel the import.
const BEGUN: &str = "import-begun";

const CERTIFICATE: &str = ".import.pem";
const KEY: &str = ".import.key";

/// Interval for checking whether the cluster has formed.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Imports the manager, unless the cluster is not new. An import applies as a whole, so an interrupted one can be repeated.
pub(super) async fn run_once(
    layout: &Layout,
    config: &Config,
    files: &NodeFiles,
    account: &Account,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let [begun, done] = [BEGUN, DONE].map(|name| config.node.data_dir.join(name));
    if done.exists() || config.cluster.join {
        return Ok(());
    }
    let pair = Pair::self_signed(&["127.0.0.1".to_owned()])?;
    let certificate = files.write(CERTIFICATE, &pair.certificate)?;
    files.write(KEY, &pair.key)?;
    let local = |port: u16| format!("127.0.0.1:{port}");
    let mut values = vec![
        ("api", "listen", toml_edit::Value::from_iter([local(config.api.listen[0].port())])),
        ("api", "certificate", CERTIFICATE.into()),
        ("api", "key", KEY.into()),
        ("api", "requests_per_minute", 0_i64.into()),
        ("channel", "listen", local(config.channel.listen.port()).into()),
    ];
    // The node records this choice for all nodes, also for those whose managers have no agents.
    if config.enrollment.uses_cluster_password && has_agents(&layout.home()) {
        values.push(("enrollment", "allow_no_password", true.into()));
        values.push(("enrollment", "listen", local(config.enrollment.listen.port()).into()));
    }
    let path = files.write_config(".import.toml", &layout.config(), &values)?;
    let (config, home) = (Config::load(&path)?, layout.home());
    let hidden = hide_random_passwords(&home)?;
    let work = async {
        eprintln!("muster: the import of this manager waits until the cluster is ready");
        if cluster_has_agents(&config).await? && !begun.exists() {
            eprintln!(
                "muster: the cluster has agents already, so this manager is not imported: see `muster import --help`"
            );
        } else {
            mark(&begun, account)?;
            import(&home, &config, &certificate, account).await?;
            eprintln!("muster: the manager is imported, and agents can enroll");
        }
        mark(&done, account)
    };
    let result = NodeProcess::start(&path, account, true)?.run_during(work, stop).await;
    result.and(hidden.iter().try_for_each(|(user, hash)| ManagerUsers::of(&home).set_hash(user, hash)))
}

#[expect(clippy::disallowed_methods, reason = "it writes as the manager's user")]
fn mark(path: &Path, account: &Account) -> anyhow::Result<()> {
    account.run(|| write_private(path, b""))?.with_context(|| format!("cannot write {}", path.display()))
}

/// Makes the import skip the random passwords of the image, which would lock out the operator. Returns their hashes.
fn hide_random_passwords(home: &Home) -> anyhow::Result<Vec<(&'static str, String)>> {
    let (users, mut hidden) = (ManagerUsers::of(home), Vec::new());
    let Some((known, _)) = image_login() else { return Ok(hidden) };
    for user in FIRST_USERS.into_iter().filter(|user| *user != known) {
        if let Some(hash) = users.hash(user)? {
            users.set_hash(user, &hash_for_setup(password_generator::generate().reveal()))?;
            hidden.push((user, hash));
        }
    }
    Ok(hidden)
}

/// Waits until the node is ready. A cluster has agents before its import if it was restored, or ran without managers.
async fn cluster_has_agents(config: &Config) -> anyhow::Result<bool> {
    while !matches!(local_state(config).await, Ok((_, None))) {
        sleep(POLL_INTERVAL).await;
    }
    let (metrics, _) = local_state(config).await?;
    Ok(metrics.lines().any(|line| line.starts_with("muster_agents{") && !line.ends_with(" 0")))
}

async fn import(home: &Home, config: &Config, certificate: &Path, account: &Account) -> anyhow::Result<()> {
    let password =
        config.users.wazuh.as_ref().context("the import needs users.wazuh_password, the same on all nodes")?;
    let mut command = muster();
    command.args(["import", "--reserved-passwords", "--user", "wazuh", "--manager"]).arg(home.path());
    command.arg("--api").arg(format!("https://{}", config.api.listen[0])).arg("--ca").arg(certificate);
    command.env("MUSTER_PASSWORD", password.reveal()).env("NO_PROXY", "127.0.0.1");
    let status = command.uid(account.user).gid(account.group).status().await?;
    ensure!(
        status.success(),
        "the import failed for the reason above, and the next start repeats it; if the cluster has these \
         agents already, create the file {}",
        config.node.data_dir.join(DONE).display()
    );
    Ok(())
}
