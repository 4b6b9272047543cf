//! `muster host floating-address`. The modules also serve the other commands, and the service `muster-keepalived`.
//!
//! `[floating]` in `muster.toml` is the only setting. The service `muster-keepalived` starts and stops with the node, and
//! derives its configuration from that section. So it never touches the operator's own keepalived.

mod keepalived;
mod neighbours;
pub(super) mod network_files;
mod other_keepalived;
pub(super) mod own_addresses;
mod plan_check;
mod supervisor;

use std::io::ErrorKind;
use std::net::{AddrParseError, IpAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Error, anyhow, ensure};
use clap::Args;
use muster_api::cluster::GetMembers;
use muster_api::cluster::hosts::{ExtendCertificate, NodeCertificate};
use muster_cli::output::ResultOutput;
use muster_cli::terminal::confirm;
use muster_manager::setup::safe_fs;
use serde_json::json;

use super::copied_files::CopiedFiles;
use super::draft::plan_text;
use super::login::{Login, LoginArgs};
use super::machine::{CONFIG, Machine, MachineArgs, NODE, STOP_TIMEOUT, Signals, systemctl, wait_for};
use super::sync;
use crate::certs::hosts_in_pem;
use crate::config::Config;
use crate::config::shared_settings::node_sections::KeyChange;
use crate::join_signer::{FileSigner, api_certificate_file};
use crate::manager::config_file::ConfigFile;
use crate::manager::{safe_input, steps};
pub(super) use keepalived::{KeepalivedArgs, write_keepalived_config};
use plan_check::FloatingPlan;
pub(super) use plan_check::check;
pub(super) use supervisor::{SupervisorArgs, supervise};

/// Name of the service that runs keepalived.
pub(super) const KEEPALIVED: &str = "muster-keepalived";

/// Time in which a machine in the same subnet responds.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

const NOT_WORKING: &str = "the addresses are configured, but do not work yet; fix the cause, and restart muster";

/// Arguments of `muster host floating-address`.
#[derive(Debug, Args)]
pub(crate) struct FloatingArgs {
    /// All floating addresses of the cluster, in the same order on every host. Each must be in the hosts' subnet,
    /// and either unused or an additional address of this host.
    #[arg(value_name = "ADDRESS", value_delimiter = ',', value_parser = parse_address, required_unless_present = "remove")]
    addresses: Vec<IpAddr>,
    /// Remove all floating addresses from this host.
    #[arg(long, conflicts_with = "addresses")]
    remove: bool,
    /// Do not ask for confirmation.
    #[arg(short = 'y', long)]
    yes: bool,
    /// Run the checks, show the plan, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    login: LoginArgs,
    #[command(flatten)]
    output: ResultOutput,
    #[command(flatten)]
    machine: MachineArgs,
}

/// Parses an address. It ignores a prefix length, with which `ip` and keepalived write addresses.
pub(super) fn parse_address(text: &str) -> Result<IpAddr, AddrParseError> {
    text.split_once('/').filter(|(_, length)| length.parse::<u8>().is_ok()).map_or(text, |(address, _)| address).parse()
}

pub(super) async fn run(args: &FloatingArgs) -> anyhow::Result<()> {
    let machine = Machine::lock(&args.machine).await?;
    sync::undo_interrupted(&machine, args.dry_run).await?;
    let (before, unchanged) = (machine.config()?, json!({ "changed": false }));
    if before.node.witness {
        return args.output.print(&unchanged, "A witness never takes a floating address. Nothing was changed.\n");
    }
    let mut login = args.login.log_in(&before).await?;
    let (files, FloatingPlan { notes, steps: address_steps, mut taken }) =
        plan(args, &machine, &before, &mut login).await.context("nothing was changed")?;
    if files.all().is_empty() && taken.addresses.is_empty() {
        await_keepalived(&before).await.context(NOT_WORKING)?;
        let notes: String = notes.iter().flat_map(|note| ["note: ", note, "\n"]).collect();
        return args.output.print(&unchanged, &format!("{notes}There is nothing to change on this host.\n"));
    }
    let steps =
        ["Write these files.", "Restart muster and its keepalived, and go back if muster fails."].map(str::to_owned);
    let steps = [&steps[..], &address_steps].concat();
    args.output.note(&(steps::describe(&files.all()) + &plan_text(&notes, before.node.name.as_str(), &steps)))?;
    if args.dry_run {
        return args.output.print(&unchanged, "This was a dry run. Nothing was changed.\n");
    }
    if !args.yes {
        confirm("Continue")?;
    }
    // Ctrl-C or a closed terminal must not leave the address on no host.
    let _ignored = (!taken.addresses.is_empty()).then(Signals::listen).transpose()?;
    // The address returns to this host within seconds, so open connections survive. Stopping the node instead would close
    // its socket for active responses.
    sync::apply(&machine, files).await?;
    let hand_over = async {
        if !taken.addresses.is_empty() {
            own_addresses::release(&machine, &taken.addresses)?;
            systemctl(&["restart", KEEPALIVED])?; // it refuses to start while the host has an ordinary address
        }
        await_keepalived(&machine.config()?).await
    };
    if let Err(mut error) = hand_over.await {
        taken.addresses.retain(|address| !before.floating.addresses.contains(address));
        if !taken.addresses.is_empty() {
            // It would remove the ordinary addresses again.
            systemctl(&["stop", KEEPALIVED]).with_context(|| format!("{error:#}"))?;
            error = error.context(format!("{KEEPALIVED} is stopped, so this host holds no floating address"));
        }
        own_addresses::keep(&machine, &taken).with_context(|| format!("{error:#}"))?;
        return Err(error.context(NOT_WORKING));
    }
    let text =
        "\nDone. Run the same command on the other hosts. `muster cluster status` shows who holds each address.\n";
    args.output.print(&json!({ "changed": true }), text)
}

async fn plan(
    args: &FloatingArgs,
    machine: &Machine,
    before: &Config,
    login: &mut Login,
) -> anyhow::Result<(CopiedFiles, FloatingPlan)> {
    let (path, home) = (machine.file(CONFIG), before.manager.as_ref().map(|home| home.path().to_owned()));
    let mut file = ConfigFile::parse(safe_fs::read(&path)?, &path)?;
    if before.floating.addresses != args.addresses {
        let value = (!args.remove).then(|| toml::Value::try_from(&args.addresses)).transpose()?;
        file.change(&[KeyChange::local("floating.addresses", value)])?;
    }
    let (config, mut files) =
        (file.config().clone(), CopiedFiles { home, services: vec![NODE.to_owned()], ..CopiedFiles::default() });
    files.node.write(&path, file.into_bytes(), machine.readable()?)?;

    let members = login.client.send(GetMembers::request()).await?.members;
    let in_use = Vec::from_iter(members.iter().flat_map(|it| &it.health).flat_map(|health| &health.floating_addresses));
    let of_cluster = Vec::from_iter(in_use.iter().filter_map(|used| used.address.parse().ok()));
    let mut plan = check(machine, &config, &of_cluster, &members)?;
    let notes = &mut plan.notes;
    if members.iter().filter(|member| member.voter).count() < 3 {
        notes.push("with fewer than three voters, the cluster has no quorum while a voter restarts".to_owned());
    }
    for address in before.floating.addresses.iter().filter(|address| !args.addresses.contains(address)) {
        notes.push(format!("agents that know only {address} go offline once no host has this address"));
    }
    let present = safe_input::certificates(&config.peers.certificate)?;
    if api_certificate_file(&config) == config.peers.certificate && !covers(&present, &config) {
        match extended(&config, present, login).await {
            Ok(new) => files.secrets.write_secret(&config.peers.certificate, &new, machine.readable()?)?,
            Err(error) => notes.push(format!(
                "agents can use the addresses, but API clients will reject this host's certificate until you repeat the \
                 command: {error:#}"
            )),
        }
    }
    Ok((files, plan))
}

/// Returns the node's certificate with the floating addresses.
async fn extended(config: &Config, certificate: String, login: &mut Login) -> anyhow::Result<String> {
    let new = match FileSigner::of(config, None) {
        Some(signer) => signer.extend(&certificate).map_err(Error::msg)?.1,
        None => login.client.send(ExtendCertificate::request(&NodeCertificate { certificate })).await?.certificate,
    };
    ensure!(covers(&new, config), "the host with ca.key needs these addresses first");
    Ok(new)
}

fn covers(certificate: &str, config: &Config) -> bool {
    let names = hosts_in_pem(certificate);
    config.certified_hosts(None).iter().all(|address| names.contains(address))
}

/// Returns whether a host responds on an address. A firewall may keep the port for agents closed to the other hosts.
fn is_reachable(config: &Config, address: IpAddr) -> bool {
    [config.channel.listen.port(), config.peers.listen.port()].into_iter().any(|port| {
        TcpStream::connect_timeout(&(address, port).into(), PROBE_TIMEOUT)
            .map_or_else(|error| error.kind() == ErrorKind::ConnectionRefused, |_| true)
    })
}

/// Waits until keepalived runs and each address responds, if this host has floating addresses.
pub(super) async fn await_keepalived(config: &Config) -> anyhow::Result<()> {
    if !keepalived::is_needed(config) {
        return Ok(());
    }
    let works = async || {
        config.floating.check_keepalived().map_err(|fault| anyhow!("this host {fault}"))?;
        for address in &config.floating.addresses {
            ensure!(is_reachable(config, *address), "no host responds on {address}");
        }
        Ok(())
    };
    let waited = wait_for("the floating addresses", STOP_TIMEOUT, works).await;
    waited.context("a floating address does not work (`journalctl -u muster-keepalived` has the log)")
}
