//! Upgrades, staged files and active responses, with one node and two real agents of a platform. They need no manager.

use std::fs::{self, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use muster_tests::{Api, Cluster, Delivery, Host, Settings, TestNetwork, until};
use serde_json::{Value, json};

use crate::agent::Agent;
use crate::machine::Machine;
use crate::manager::ENROLLMENT_PASSWORD;
use crate::windows::WindowsAgent;
use crate::{inputs, report, staging, wait};

/// An agent needs 30 s after its start to accept an upgrade, and 30 s after the next one to report the result.
const DEADLINE: Duration = Duration::from_secs(240);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wazuh: make real-wazuh"]
async fn linux_agents_execute_commands() -> Result<()> {
    check::<Agent>().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Wazuh: make real-wazuh"]
async fn windows_agents_execute_commands() -> Result<()> {
    check::<WindowsAgent>().await
}

async fn check<A: Platform>() -> Result<()> {
    let mut root = tempfile::Builder::new();
    let mut root = root.prefix("real-wazuh-").permissions(Permissions::from_mode(0o755)).tempdir()?;
    root.disable_cleanup(true);
    let folder = root.path().display().to_string();
    println!("after a failure, the files of the {} agents stay in {folder}", A::NAME);
    let network = TestNetwork::create(3);
    // Only the networks of this test reach these ports.
    let settings = Settings::new().single().with_group_files().on(&network);
    let settings = settings.with("channel.listen", "0.0.0.0:1514").with("enrollment.listen", "0.0.0.0:1515");
    let settings = settings.with("enrollment.password", ENROLLMENT_PASSWORD);
    let settings = settings.with("upgrades.directory", folder.as_str()).with("agents.manager_version", "v4.99.0");
    let mut cluster = Cluster::prepare(env!("CARGO_BIN_EXE_muster-under-test"), settings);
    cluster.node_mut(0).install(inputs::program());
    cluster.node_mut(0).start();
    cluster.ready().await;
    cluster.at_newest_level().await;

    let (api, hosts) = (cluster.any(), network.hosts());
    let canary = A::install(root.path(), "canary", hosts[1], hosts[0].address)?;
    let other = A::install(root.path(), "other", hosts[2], hosts[0].address)?;
    let sign = r#"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -keyout "$0/key.pem" -out "$0/ca.pem""#;
    canary.machine()?.run("sh", &["-c", sign, &folder])?;
    wait::for_all([&canary, &other], |agent| {
        fs::copy(root.path().join("ca.pem"), agent.home().join(A::AUTHORITY))?;
        agent.switch_on()
    })?;
    let installed = until_agent(api, "001", "group_config_status", "synced").await;
    until_agent(api, "002", "group_config_status", "synced").await;
    let installed = installed["version"].as_str().context("no version")?.trim_start_matches("Wazuh ");

    useless_package_stops_at_the_canary(api, &canary, &folder, installed).await?;
    upgrade_succeeds_after_a_boot(api, &canary, &folder, installed).await?;
    staged_file_gets_the_verdict::<A>(api).await?;
    long_response_is_executed(api, &canary).await?;
    drop((canary, other));
    root.disable_cleanup(false);
    Ok(())
}

async fn useless_package_stops_at_the_canary<A: Platform>(api: &Api, agent: &A, folder: &str, old: &str) -> Result<()> {
    let new = later_version(old, 2)?;
    pack(agent, folder, &new, &[])?;
    let command = upgrade(api, &["001", "002"], &new).await?;
    let deliveries = until_final(api, command).await;
    ensure!(deliveries[0].stage == "failed" && deliveries[1].stage == "cancelled", "{deliveries:?}");
    let result = api.get("/agents/upgrade_result?agents_list=001").await.expect("the node responds").items().remove(0);
    let reason = result["error_msg"].as_str().unwrap_or_default();
    ensure!(reason.contains(&format!("{old} instead of {new}")), "{result}");
    report::note(&format!("{}: a package that installs nothing stops at the canary: {reason}", A::NAME));
    Ok(())
}

async fn upgrade_succeeds_after_a_boot<A: Platform>(api: &Api, agent: &A, folder: &str, old: &str) -> Result<()> {
    let (new, program) = (later_version(old, 1)?, A::PROGRAM.trim_start_matches("bin/"));
    let copy = format!("{folder}/{program}");
    fs::copy(agent.home().join(A::PROGRAM), &copy)?;
    agent.machine()?.run("sed", &["-i", &format!("s/{}/{new}/g", old.replace('.', r"\.")), &copy])?;
    pack(agent, folder, &new, &[program])?;
    agent.switch_off()?;
    until_agent(api, "001", "status", "disconnected").await;
    let (command, began) = (upgrade(api, &["001"], &new).await?, Instant::now());
    agent.switch_on()?;
    let deliveries = until_final(api, command).await;
    ensure!(deliveries[0].stage == "confirmed", "{deliveries:?}");
    until_agent(api, "001", "version", &format!("Wazuh {new}")).await;
    report::note(&format!("{}: an agent that was off is upgraded {:.0?} after its boot", A::NAME, began.elapsed()));
    Ok(())
}

async fn staged_file_gets_the_verdict<A: Platform>(api: &Api) -> Result<()> {
    let (_, deliveries) = staging::stage(api, json!([{ "path": "agent.conf", "text": staging::GOOD }])).await?;
    ensure!(deliveries.iter().all(|delivery| delivery.stage == "confirmed"), "{deliveries:?}");
    ensure!(deliveries[0].reason.as_deref() == Some(A::VERDICT), "{deliveries:?}");
    report::note(&format!("{}: the canary of a staged file is confirmed as {}", A::NAME, A::VERDICT));
    Ok(())
}

async fn long_response_is_executed<A: Platform>(api: &Api, agent: &A) -> Result<()> {
    let (program, log) = A::RESPONSE;
    // Each line has 100 bytes in JSON.
    let arguments = json!([(0..652).map(|line| format!("{line:098}\n")).collect::<String>()]);
    let alert = json!({ "own_field": "192.0.2.7" });
    let body = json!({ "command": program, "arguments": arguments, "alert": alert });
    let sent = api.put_json("/active-response?agents_list=001", body).await.expect("the node responds");
    ensure!(sent.body["error"] == 0, "{}", sent.body);
    wait::until("the whole input in the log of the program", || {
        let log = fs::read_to_string(agent.home().join(log))?;
        ensure!(log.contains(&format!(r#""extra_args":{arguments},"alert":{alert}"#)), "it has {} bytes", log.len());
        Ok(())
    })?;
    report::note(&format!("{}: an active response gets an argument of 652 lines and 65,200 bytes", A::NAME));
    Ok(())
}

/// Returns a later minor version of the same length, which can replace the version in a program.
fn later_version(version: &str, steps: u32) -> Result<String> {
    let minor: u32 = version.split('.').nth(1).context("no minor version")?.parse()?;
    let later = version.replacen(&format!(".{minor}."), &format!(".{}.", minor + steps), 1);
    ensure!(later.len() == version.len(), "{later} does not fit into a program of {version}");
    Ok(later)
}

/// Writes the package of a version, with the installer and these files of `folder`.
fn pack<A: Platform>(agent: &A, folder: &str, version: &str, files: &[&str]) -> Result<()> {
    let (installer, text) = A::installer();
    fs::write(Path::new(folder).join(installer), text)?;
    let package = format!("wazuh_agent_{version}_{}.wpk", A::PACKAGE.replace("{arch}", std::env::consts::ARCH));
    let arguments = ["-c", include_str!("files/pack.sh"), "pack", folder, &package, installer];
    agent.machine()?.run("sh", &[&arguments, files].concat()).map(drop)
}

async fn upgrade(api: &Api, agents: &[&str], version: &str) -> Result<u64> {
    let (upgrade, selector) = (json!({ "version": version }), json!({ "agents": agents }));
    let body = json!({ "kind": "upgrade", "upgrade": upgrade, "selector": selector, "canary": 1, "offline": "wait" });
    let issued = api.post("/v1/commands", body).await.expect("the node responds").success();
    issued["command"].as_u64().with_context(|| format!("no command: {issued}"))
}

async fn until_final(api: &Api, command: u64) -> Vec<Delivery> {
    until("the rollout ends", DEADLINE, async || match api.deliveries(command).await {
        all if all.iter().all(Delivery::is_final) => Ok(all),
        all => Err(format!("{all:?}")),
    })
    .await
}

/// Waits until a field of an agent has this value, and returns the agent.
async fn until_agent(api: &Api, id: &str, field: &str, value: &str) -> Value {
    until(&format!("{field} of {id} is {value}"), DEADLINE, async || {
        let response = api.get(&format!("/agents?agents_list={id}")).await;
        let agent = response.map_err(|error| format!("{error:?}"))?.items().remove(0);
        if agent[field] == value { Ok(agent) } else { Err(agent.to_string()) }
    })
    .await
}

/// An agent of one operating system. Paths are relative to its folder.
trait Platform: Sized + Sync {
    const NAME: &str;
    /// End of the name of a package.
    const PACKAGE: &str;
    /// Program that reports the version.
    const PROGRAM: &str;
    /// Certificate with which the agent verifies packages.
    const AUTHORITY: &str;
    /// Reason with which a healthy canary is confirmed.
    const VERDICT: &str;
    /// An active response, and the file in which it records its input.
    const RESPONSE: (&str, &str);

    fn install(root: &Path, name: &str, network: Host, server: Ipv4Addr) -> Result<Self>;
    /// Returns the name and the text of the script that installs a package.
    fn installer() -> (&'static str, String);
    fn machine(&self) -> Result<&Machine>;
    fn home(&self) -> &Path;
    fn switch_on(&self) -> Result<()>;
    fn switch_off(&self) -> Result<()>;
}

impl Platform for Agent {
    const NAME: &str = "Linux";
    const PACKAGE: &str = "linux_{arch}.deb";
    const PROGRAM: &str = "bin/wazuh-agentd";
    const AUTHORITY: &str = "etc/wpk_root.pem";
    const VERDICT: &str = "daemons_answered";
    const RESPONSE: (&str, &str) = ("!block.sh", "probe/blocked.log");

    fn install(root: &Path, name: &str, network: Host, server: Ipv4Addr) -> Result<Self> {
        let agent = Self::enroll(root, name, network, &[server], "default")?;
        agent.reload_for_new_files().map(|()| agent)
    }

    fn installer() -> (&'static str, String) {
        ("upgrade.sh", include_str!("files/upgrade.sh").to_owned())
    }

    fn machine(&self) -> Result<&Machine> {
        self.host.machine()
    }

    fn home(&self) -> &Path {
        &self.host.home
    }

    fn switch_on(&self) -> Result<()> {
        self.host.control("start")
    }

    fn switch_off(&self) -> Result<()> {
        self.host.control("stop")
    }
}

impl Platform for WindowsAgent {
    const NAME: &str = "Windows";
    const PACKAGE: &str = "windows";
    const PROGRAM: &str = "wazuh-agent.exe";
    const AUTHORITY: &str = "wpk_root.pem";
    const VERDICT: &str = "soaked";
    const RESPONSE: (&str, &str) = ("!restart-wazuh.exe", "active-response/active-responses.log");

    fn install(root: &Path, name: &str, network: Host, server: Ipv4Addr) -> Result<Self> {
        Self::enroll(root, name, network, server)
    }

    fn installer() -> (&'static str, String) {
        ("upgrade.bat", include_str!("files/upgrade.bat").replace('\n', "\r\n"))
    }

    fn machine(&self) -> Result<&Machine> {
        Ok(&self.machine)
    }

    fn home(&self) -> &Path {
        &self.home
    }

    fn switch_on(&self) -> Result<()> {
        self.boot()
    }

    fn switch_off(&self) -> Result<()> {
        self.shut_down()
    }
}
