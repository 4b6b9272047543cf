//! The configuration of the service `muster-keepalived`.
//!
//! VRRP uses multicast, because hosts with different lists of unicast peers would hold an address twice during upgrades
//! and joins.

use std::fmt::Write as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use muster_gateway::interfaces::LocalAddress;
use muster_gateway::v4::FloatingConfig;
use muster_manager::setup::{Attributes, safe_fs};

use crate::config::Config;
use crate::failure::{Exit, Failure};

/// Arguments of `muster host keepalived-config`.
#[derive(Debug, Args)]
pub(crate) struct KeepalivedArgs {
    /// Configuration file of the node.
    #[arg(long, value_name = "FILE", default_value = "/etc/muster/muster.toml")]
    config: PathBuf,
    /// Write nothing, and only check whether this host needs keepalived.
    #[arg(long)]
    check: bool,
}

pub(super) fn is_needed(config: &Config) -> bool {
    !config.floating.addresses.is_empty() && !config.node.witness
}

/// Writes `keepalived/keepalived.conf` in `floating.directory`.
pub(in crate::host) fn write_keepalived_config(args: &KeepalivedArgs) -> Result<(), Failure> {
    let config = Config::load(&args.config)?;
    if !is_needed(&config) {
        return Err(Failure::message(Exit::Other, "this host has no floating address, so it needs no keepalived"));
    }
    if args.check { Ok(()) } else { write(&config.floating).map_err(|error| Failure::new(Exit::Other, error)) }
}

fn write(floating: &FloatingConfig) -> anyhow::Result<()> {
    let own = floating.directory.join("keepalived");
    [&own, &floating.node_directory()].into_iter().try_for_each(|path| safe_fs::create_dir(path, 0o755).map(drop))?;
    // A node that was killed leaves the priority of a holder behind.
    floating.addresses.iter().try_for_each(|address| safe_fs::remove(&floating.priority_file(*address)))?;
    let text = text(floating, &LocalAddress::all()?);
    let text = text.or_else(|error| report(floating, &format!("cannot start keepalived: {error}")).and(Err(error)))?;
    Ok(safe_fs::write(&floating.keepalived_config(), text.as_bytes(), Attributes::own(0o644))?)
}

/// Passes a fault to the node, in words that follow its name. An empty text ends the fault.
pub(super) fn report(floating: &FloatingConfig, fault: &str) -> anyhow::Result<()> {
    Ok(safe_fs::write(&floating.keepalived_fault(), fault.as_bytes(), Attributes::own(0o644))?)
}

/// A silent host loses its addresses after three missed advertisements. A host whose node hangs keeps the lowest priority,
/// so that one host always has each address.
fn text(floating: &FloatingConfig, local: &[LocalAddress]) -> anyhow::Result<String> {
    let is_plain = |path: &str| path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte));
    ensure!(
        floating.directory.to_str().is_some_and(is_plain),
        "floating.directory may only contain letters, digits and /._-"
    );
    // keepalived 2.3 refuses a script whose directory is a link, as /bin is on most systems.
    let shell = Path::new("/bin").canonicalize()?.join("sh");
    let mut text = format!(
        "# muster writes this file from [floating] in muster.toml, each time that muster-keepalived starts.
global_defs {{
    # Without a name, keepalived waits for DNS when it starts.
    router_id muster
    vrrp_version 3
    script_user root
    enable_script_security
    max_auto_priority -1
    vrrp_garp_master_refresh 60
    vrrp_higher_prio_send_advert true
}}
vrrp_script node_runs {{
    script \"{} -c ': >{}; find {} -maxdepth 0 -newermt -{}seconds | grep -q .'\"
    interval 1
    timeout 5
    fall 2
    weight -253
}}
",
        shell.display(),
        floating.keepalived_heartbeat().display(),
        floating.node_heartbeat().display(),
        FloatingConfig::HEARTBEAT_TIMEOUT.as_secs(),
    );
    for (number, (address, router_id)) in (1..).zip(floating.routers()) {
        // keepalived would delete that address, and with it possibly the host's other addresses and routes.
        ensure!(
            !local.iter().any(|own| own.address == address && own.has_subnet()),
            "the host has {address} as an ordinary address; remove it from the network configuration, and repeat `muster \
             host floating-address` there"
        );
        write!(
            text,
            "track_file priority_{number} {{
    file \"{}\"
}}
vrrp_instance muster_{number} {{
    interface {}
    virtual_router_id {router_id}
    priority 1
    advert_int 0.4
    virtual_ipaddress {{
        {address}
    }}
    track_file {{
        priority_{number} weight 1
    }}
    track_script {{
        node_runs
    }}
}}
",
            floating.priority_file(address).display(),
            interface(local, address)?,
        )?;
    }
    Ok(text)
}

/// Returns the interface whose subnet contains an address.
pub(super) fn interface(local: &[LocalAddress], address: IpAddr) -> anyhow::Result<&str> {
    let found = local.iter().filter(|own| own.is_neighbour(address)).max_by_key(|own| own.mask);
    found.map(|own| own.interface.as_str()).with_context(|| {
        format!(
            "this host has no other address in the subnet of {address}; across subnets, use a load balancer instead"
        )
    })
}
