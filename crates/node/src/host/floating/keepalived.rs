//! The configuration of the service `muster-keepalived`.

use std::fmt::Write as _;
use std::net::IpAddr;
use std::path::PathBuf;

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
    let text = text(floating, &LocalAddress::all()?)?;
    Ok(safe_fs::write(&floating.keepalived_config(), text.as_bytes(), Attributes::own(0o644))?)
}

/// A silent host loses its addresses after three missed advertisements. A host whose node hangs keeps the lowest priority,
/// so that one host always has each address.
fn text(floating: &FloatingConfig, local: &[LocalAddress]) -> anyhow::Result<String> {
    let is_plain = |path: &str| path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte));
    ensure!(
        floating.directory.to_str().is_some_and(is_plain),
        "floating.directory may only contain letters, digits and /._-"
    );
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
    script \"/bin/sh -c ': >{}; find {} -maxdepth 0 -newermt -{}seconds | grep -q .'\"
    interval 1
    timeout 5
    fall 2
    weight -253
}}
",
        floating.keepalived_heartbeat().display(),
        floating.node_heartbeat().display(),
        FloatingConfig::HEARTBEAT_TIMEOUT.as_secs(),
    );
    for (number, (address, router_id)) in (1..).zip(floating.routers()) {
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

/// Checks that the operator's own `keepalived.conf` uses neither the address nor its router id.
pub(super) fn check_no_conflict(conf: &str, address: IpAddr, router_id: u32) -> anyhow::Result<()> {
    let lines = conf.lines().filter_map(|line| line.split(['#', '!']).next());
    let words = Vec::from_iter(lines.flat_map(|line| line.split([' ', '\t', '/'])).filter(|word| !word.is_empty()));
    ensure!(
        !words.iter().any(|word| word.parse() == Ok(address)),
        "/etc/keepalived/keepalived.conf already uses {address}"
    );
    ensure!(
        !words.windows(2).any(|pair| pair[0] == "virtual_router_id" && pair[1].parse() == Ok(router_id)),
        "/etc/keepalived/keepalived.conf already uses the router id {router_id}; set another floating.router_id on all hosts"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_keepalived_of_the_operator_must_use_another_address_and_id() {
        let conf =
            "vrrp_instance web {\r\n\tvirtual_router_id 10\r\n virtual_ipaddress { 192.0.2.80/24 } # 192.0.2.11\r\n}";
        let is_free = |last: u8| check_no_conflict(conf, [192, 0, 2, last].into(), last.into()).is_ok();
        assert_eq!([10, 80, 8, 11].map(is_free), [false, false, true, true]);
    }
}
