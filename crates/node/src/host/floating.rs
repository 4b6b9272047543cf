//! `muster host floating-address`, and the checks of a host that gets such an address.
//!
//! `[floating]` in `muster.toml` is the only setting. The service `muster-keepalived` starts and stops with the node, and
//! derives its configuration from that section. So it never touches the operator's own keepalived.

mod keepalived;

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Error, ensure};
use clap::Args;
use muster_api::cluster::GetMembers;
use muster_api::cluster::hosts::{ExtendCertificate, NodeCertificate};
use muster_cli::output::ResultOutput;
use muster_cli::terminal::confirm;
use muster_gateway::interfaces::LocalAddress;
use muster_manager::setup::safe_fs;
use serde_json::json;

use super::copied_files::CopiedFiles;
use super::draft::plan_text;
use super::login::{Login, LoginArgs};
use super::machine::{CONFIG, Machine, MachineArgs, NODE, STOP_TIMEOUT, wait_for};
use super::sync;
use crate::certs::hosts_in_pem;
use crate::config::Config;
use crate::config::shared_settings::node_sections::KeyChange;
use crate::join_signer::{FileSigner, api_certificate, api_certificate_file};
use crate::manager::config_file::ConfigFile;
use crate::manager::{safe_input, steps};
pub(super) use keepalived::{KeepalivedArgs, write_keepalived_config};

/// Time in which a machine in the same subnet responds.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

const NOT_WORKING: &str = "the addresses are configured, but do not work yet; fix the cause, and restart muster";

/// Arguments of `muster host floating-address`.
#[derive(Debug, Args)]
pub(crate) struct FloatingArgs {
    /// All floating addresses of the cluster, in the same order on every host. Each must be an unused IP address in the
    /// hosts' subnet.
    #[arg(value_name = "ADDRESS", value_delimiter = ',', required_unless_present = "remove")]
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

pub(super) async fn run(args: &FloatingArgs) -> anyhow::Result<()> {
    let machine = Machine::lock(&args.machine).await?;
    sync::undo_interrupted(&machine, args.dry_run).await?;
    let (before, unchanged) = (machine.config()?, json!({ "changed": false }));
    if before.node.witness {
        return args.output.print(&unchanged, "A witness never takes a floating address. Nothing was changed.\n");
    }
    let mut login = args.login.log_in(&before).await?;
    let (files, notes) = plan(args, &machine, &before, &mut login).await.context("nothing was changed")?;
    if files.all().is_empty() {
        await_keepalived(&before).await.context(NOT_WORKING)?;
        let notes: String = notes.iter().flat_map(|note| ["note: ", note, "\n"]).collect();
        return args.output.print(&unchanged, &format!("{notes}There is nothing to change on this host.\n"));
    }
    let steps =
        ["Write these files.", "Restart muster and its keepalived, and go back if muster fails."].map(str::to_owned);
    args.output.note(&(steps::describe(&files.all()) + &plan_text(&notes, before.node.name.as_str(), &steps)))?;
    if args.dry_run {
        return args.output.print(&unchanged, "This was a dry run. Nothing was changed.\n");
    }
    if !args.yes {
        confirm("Continue")?;
    }
    sync::apply(&machine, files).await?;
    await_keepalived(&machine.config()?).await.context(NOT_WORKING)?;
    let text =
        "\nDone. Run the same command on the other hosts. `muster cluster status` shows who holds each address.\n";
    args.output.print(&json!({ "changed": true }), text)
}

async fn plan(
    args: &FloatingArgs,
    machine: &Machine,
    before: &Config,
    login: &mut Login,
) -> anyhow::Result<(CopiedFiles, Vec<String>)> {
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
    let new = args.addresses.iter().copied().filter(|ip| in_use.iter().all(|used| used.address != ip.to_string()));
    let mut notes = check(machine, &config, &Vec::from_iter(new))?;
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
    Ok((files, notes))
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

/// Checks that this host can hold its floating addresses, and that the `new` ones are unused. Returns notes for the plan.
pub(super) fn check(machine: &Machine, config: &Config, new: &[IpAddr]) -> anyhow::Result<Vec<String>> {
    if !keepalived::is_needed(config) {
        return Ok(Vec::new());
    }
    ensure!(
        machine.path("usr/sbin/keepalived").exists(),
        "a floating address needs keepalived; install that package first"
    );
    let (local, mut notes) = (LocalAddress::all()?, Vec::new());
    let operators = safe_input::text(&machine.path("etc/keepalived/keepalived.conf")).unwrap_or_default();
    for (address, router_id) in config.floating.routers() {
        let interface = keepalived::interface(&local, address)?;
        keepalived::check_no_conflict(&operators, address, router_id)?;
        ensure!(
            config.node.address != address.to_string(),
            "{address} is this node's own address; give the host another one first"
        );
        let accepts = |listen: &SocketAddr| listen.ip().is_unspecified() && (listen.is_ipv6() || address.is_ipv4());
        let listen = config.channel.listen;
        ensure!(accepts(&listen), "channel.listen = {listen} accepts no agents on {address}; listen on all addresses");
        for (key, ports) in [("enrollment.listen", &[config.enrollment.listen][..]), ("api.listen", &config.api.listen)]
        {
            notes.extend((!ports.iter().any(accepts)).then(|| format!("{key} accepts no connections on {address}")));
        }
        ensure!(
            !(new.contains(&address) && responds(SocketAddr::new(address, listen.port()))),
            "{address} is in use; remove it from its host first, as docs/operations/floating-address.md describes"
        );
        notes.push(format!(
            "keepalived will hold {address} on {interface} of one host; allow VRRP (IP protocol 112) between the hosts, \
             and check that no other device in this subnet uses the router id {router_id}"
        ));
    }
    let file = api_certificate_file(config);
    if file != config.peers.certificate && !api_certificate(config).is_ok_and(|own| covers(&own, config)) {
        notes.push(format!("{} lacks the floating addresses, so API clients must use a name in it", file.display()));
    }
    Ok(notes)
}

fn responds(address: SocketAddr) -> bool {
    TcpStream::connect_timeout(&address, PROBE_TIMEOUT)
        .map_or_else(|error| error.kind() == ErrorKind::ConnectionRefused, |_| true)
}

/// Waits until keepalived runs and each address responds, if this host has floating addresses.
pub(super) async fn await_keepalived(config: &Config) -> anyhow::Result<()> {
    if !keepalived::is_needed(config) {
        return Ok(());
    }
    // A firewall may keep the port for agents closed to the other hosts.
    let ports = [config.channel.listen.port(), config.peers.listen.port()];
    let works = async || {
        ensure!(config.floating.is_keepalived_running(), "keepalived is not running");
        for address in &config.floating.addresses {
            ensure!(ports.iter().any(|port| responds((*address, *port).into())), "no host responds on {address}");
        }
        Ok(())
    };
    let waited = wait_for("the floating addresses", STOP_TIMEOUT, works).await;
    waited.context("a floating address does not work (`journalctl -u muster-keepalived` has the log)")
}
