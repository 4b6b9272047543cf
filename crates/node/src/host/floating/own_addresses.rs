//! Turns an ordinary address of this host into a floating address and back, without harm to its other addresses and routes.
//!
//! The first IPv4 address of a subnet is the *primary* one. When it is deleted, Linux also deletes the other addresses of
//! the subnet, the routes with that source, and all routes of an interface that has no address left. So each address that
//! stays is first added once more without a subnet. That needs no kernel setting, which a container could not change.

use std::fmt::Write as _;
use std::net::IpAddr;
use std::path::Path;

use anyhow::{Context, bail};
use muster_gateway::interfaces::LocalAddress;
use muster_manager::setup::safe_fs;
use serde::{Deserialize, Serialize};

use super::neighbours::{self, ip, ip_list};
use super::{keepalived, network_files};
use crate::config::Config;
use crate::host::machine::Machine;
use crate::host::state::State;
use crate::sockets::{Socket, find_owner};

/// File for the input of `ip`, below the root of the system.
const BATCH: &str = "run/muster-host.addresses";

/// Words in a listed route that describe its state, and that `ip route replace` does not accept.
const ROUTE_STATES: [&str; 6] = ["\\", "linkdown", "dead", "offload", "rt_offload", "rt_trap"];

/// Floating addresses as ordinary addresses of this host.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::host) struct OwnAddresses {
    pub(in crate::host) addresses: Vec<IpAddr>,
    /// The address among them that is the primary one of its subnet.
    pub(in crate::host) primary: Option<IpAddr>,
}

impl OwnAddresses {
    /// Records an address as the host has it now.
    pub(super) fn add(&mut self, own: &LocalAddress) -> anyhow::Result<()> {
        self.addresses.push(own.address);
        if own.address.is_ipv4() && subnet_of(own)?.first().is_some_and(|first| first.local == own.address) {
            self.primary.get_or_insert(own.address);
        }
        Ok(())
    }

    /// Returns the addresses that the host keeps when it leaves. `self` has those that the setup took from the host.
    pub(in crate::host) fn kept(&self, state: State, config: &Config) -> Self {
        let is_kept = |address: &IpAddr| state.keeps_addresses || self.addresses.contains(address);
        let mut addresses = Vec::from_iter(config.floating.addresses.iter().copied().filter(is_kept));
        addresses.retain(|_| state.keeps_any_address(!self.addresses.is_empty()));
        // remoted replies to a UDP agent from the primary address, and the agent ignores replies from any other one.
        let for_udp =
            addresses.iter().copied().find(|it| it.is_ipv4() && state.keeps_addresses && config.channel.has_udp());
        Self { primary: self.primary.filter(|primary| addresses.contains(primary)).or(for_udp), addresses }
    }
}

/// Returns the address that stays on the host when `address` and the other `floating` addresses move.
pub(in crate::host) fn other_than(address: IpAddr, floating: &[IpAddr]) -> anyhow::Result<LocalAddress> {
    let local = LocalAddress::all()?;
    let own = local.iter().find(|own| own.address == address);
    let stays = |other: &&LocalAddress| {
        other.is_neighbour(address)
            && !floating.contains(&other.address)
            && own.is_none_or(|own| own.interface == other.interface)
    };
    local.iter().find(stays).cloned().with_context(|| {
        let (length, interface) = own.map_or((24, "INTERFACE"), |own| (own.prefix_length(), &own.interface));
        format!(
            "this host needs another address beside {address}; add an unused one with `ip address add ADDRESS/{length} dev \
             {interface}`, and connect to that address with SSH"
        )
    })
}

/// Fails if an SSH session would hang when these addresses leave the host. `sudo` and `tmux` hide which one is the operator's.
pub(in crate::host) fn check_no_ssh(addresses: &[IpAddr]) -> anyhow::Result<()> {
    let mut sockets = if addresses.is_empty() { Vec::new() } else { Socket::all("tcp") };
    sockets.retain(|socket| !socket.listens() && addresses.contains(&socket.local.ip()));
    match find_owner(&sockets, |process| process.name.starts_with("sshd") || process.name == "dropbear") {
        Some((Socket { local, peer, .. }, process)) => bail!(
            "the SSH session from {} would hang, because it uses {}; connect to the host's other address, and close this \
             session, {process}",
            peer.ip(),
            local.ip()
        ),
        None => Ok(()),
    }
}

/// Removes those of the addresses that the host has as ordinary addresses.
pub(in crate::host) fn release(machine: &Machine, floating: &[IpAddr]) -> anyhow::Result<()> {
    for own in LocalAddress::all()?.iter().filter(|own| own.has_subnet() && floating.contains(&own.address)) {
        progress!("Removing {} from {}", own.address, own.interface);
        other_than(own.address, floating)?;
        let before = subnet_of(own)?;
        let after = Vec::from_iter(before.iter().filter(|other| other.local != own.address).cloned());
        change(&machine.path(BATCH), &own.interface, &before, &after)?;
    }
    Ok(())
}

/// Removes a floating address that has `returned` as an ordinary address. A network manager may have replaced the host's own
/// addresses with it, and the host then gets its `earlier` addresses back. `batch` is a file that this function may write.
pub(super) fn release_again(batch: &Path, returned: &LocalAddress, earlier: &[LocalAddress]) -> anyhow::Result<()> {
    let before = subnet_of(returned)?;
    let mut after = Vec::from_iter(before.iter().filter(|other| other.local != returned.address).cloned());
    if let (Some(first), []) = (before.first(), &after[..]) {
        after.extend(earlier.iter().map(|own| first.sibling(own.address)));
    }
    change(batch, &returned.interface, &before, &after)
}

/// Repeats the checks of the plan, before a repeated command releases the addresses that the host still has.
pub(in crate::host) fn check_again(floating: &[IpAddr]) -> anyhow::Result<()> {
    for own in LocalAddress::all()?.iter().filter(|own| own.has_subnet() && floating.contains(&own.address)) {
        other_than(own.address, floating)?;
        check_no_ssh(&[own.address])?;
    }
    Ok(())
}

/// Returns those of the addresses that another machine in a subnet of this host has, with its MAC address.
pub(in crate::host) fn on_other_machines(addresses: &[IpAddr]) -> anyhow::Result<Vec<(IpAddr, String)>> {
    let local = LocalAddress::all()?;
    let is_neighbour = |address: &IpAddr| {
        local.iter().all(|own| own.address != *address) && local.iter().any(|own| own.is_neighbour(*address))
    };
    neighbours::responding(&Vec::from_iter(addresses.iter().copied().filter(is_neighbour)))
}

/// Adds addresses as ordinary ones, unless another machine has them. Returns what the operator has to know, as lines.
pub(in crate::host) fn keep(machine: &Machine, kept: &OwnAddresses) -> anyhow::Result<String> {
    let (local, mut notes) = (LocalAddress::all()?, String::new());
    let in_use = on_other_machines(&kept.addresses)?;
    for &address in &kept.addresses {
        if let Some((_, mac)) = in_use.iter().find(|(other, _)| *other == address) {
            writeln!(
                notes,
                "This host did not take {address}, because the machine with the MAC address {mac} has it."
            )?;
            continue;
        }
        let Ok(interface) = keepalived::interface(&local, address) else {
            writeln!(notes, "This host did not take {address}, because it has no address in that subnet.")?;
            continue;
        };
        let neighbour = local.iter().find(|own| own.interface == interface && own.is_neighbour(address));
        let before = subnet_of(neighbour.context("the interface has changed")?)?;
        let (first, is_primary) = (before.first().context("the interface has changed")?, kept.primary == Some(address));
        if before.iter().all(|own| own.local != address) {
            progress!("Adding {address} to {interface}");
            let mut after = before.clone();
            after.insert(if is_primary { 0 } else { after.len() }, first.sibling(address));
            change(&machine.path(BATCH), interface, &before, &after)?;
        }
        if network_files::find(&machine.path(""), address).is_none() {
            let (length, place) = (first.prefixlen, if is_primary { ", as its first address" } else { "" });
            writeln!(
                notes,
                "This host has {address} only until its next reboot. Add {address}/{length} to the permanent network \
                 configuration of {interface}{place}."
            )?;
        }
    }
    Ok(notes)
}

/// An address as `ip -json address` lists it.
#[derive(Clone, Debug, Deserialize)]
struct Address {
    local: IpAddr,
    prefixlen: u32,
    broadcast: Option<IpAddr>,
    label: Option<String>,
    metric: Option<u32>,
    #[serde(flatten)]
    lifetimes: Lifetimes,
}

/// Seconds that an address from DHCP has left.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
struct Lifetimes {
    valid_life_time: Option<u32>,
    preferred_life_time: Option<u32>,
}

impl Address {
    /// Returns another permanent address in the same subnet.
    fn sibling(&self, local: IpAddr) -> Self {
        Self { local, label: None, lifetimes: Lifetimes::default(), ..self.clone() }
    }

    fn add_command(&self, interface: &str) -> String {
        let options = [
            ("broadcast", self.broadcast.map(|it| it.to_string())),
            ("label", self.label.clone()),
            ("metric", self.metric.map(|it| it.to_string())),
            ("valid_lft", self.lifetimes.valid_life_time.map(|it| it.to_string())),
            ("preferred_lft", self.lifetimes.preferred_life_time.map(|it| it.to_string())),
        ];
        let options: String =
            options.into_iter().filter_map(|(name, value)| Some(format!(" {name} {}", value?))).collect();
        format!("address replace {}/{} dev {interface}{options}", self.local, self.prefixlen)
    }
}

/// Returns the addresses that share the interface and the subnet with this one. The primary address is the first.
fn subnet_of(own: &LocalAddress) -> anyhow::Result<Vec<Address>> {
    #[derive(Deserialize)]
    struct Interface {
        addr_info: Vec<Address>,
    }
    let interfaces: Vec<Interface> = ip_list(&["address", "show", "dev", &own.interface])?;
    let is_in_subnet = |other: &Address| {
        other.prefixlen == own.prefix_length() && (other.local == own.address || own.is_neighbour(other.local))
    };
    Ok(interfaces.into_iter().flat_map(|interface| interface.addr_info).filter(is_in_subnet).collect())
}

/// Replaces the addresses of one subnet.
fn change(batch: &Path, interface: &str, before: &[Address], after: &[Address]) -> anyhow::Result<()> {
    let (old_first, first) = before.first().zip(after.first()).context("the subnet has no address")?;
    let lacks = |list: &[Address], address: &Address| list.iter().all(|other| other.local != address.local);
    let is_reordered = first.local.is_ipv4() && first.local != old_first.local;
    let deleted = Vec::from_iter(before.iter().rev().filter(|old| is_reordered || lacks(after, old)));
    let added = Vec::from_iter(after.iter().filter(|new| is_reordered || lacks(before, new)));
    let pinned = if is_reordered { after } else { &[] };

    let pins =
        |verb: &str| Vec::from_iter(pinned.iter().map(|it| format!("address {verb} {}/32 dev {interface}", it.local)));

    let (mut prepare, mut undo) = (pins("replace"), Vec::new());
    let lost_sources =
        deleted.iter().filter(|old| old.local.is_ipv4() && (old.local == old_first.local || lacks(after, old)));
    for old in lost_sources {
        let routes = ip(&["-4", "-oneline", "route", "show", "table", "all", "src", &old.local.to_string()])?;
        for route in routes.lines().filter(|route| !route.contains(" table local ")) {
            prepare.push(with_source(route, first.local));
            undo.push(with_source(route, old.local));
        }
    }
    if let Err(error) = run_batch(batch, &prepare) {
        undo.into_iter().chain(pins("delete")).for_each(|line| _ = run_batch(batch, &[line]));
        return Err(error.context("cannot give the routes another source address, so the addresses stay as they are"));
    }
    let mut lines = Vec::from_iter(
        deleted.iter().map(|old| format!("address delete {}/{} dev {interface}", old.local, old.prefixlen)),
    );
    lines.extend(added.iter().map(|new| new.add_command(interface)).chain(pins("delete")));
    run_batch(batch, &lines)
}

/// Returns the command that gives a listed route this source. A list that is filtered by the source leaves the source out.
fn with_source(route: &str, source: IpAddr) -> String {
    let route = route.replace("rto_min lock", "rto_min");
    let mut words = Vec::from_iter(route.split_whitespace().filter(|word| !ROUTE_STATES.contains(word)));
    let mut next_hops = words.split_off(words.iter().position(|word| *word == "nexthop").unwrap_or(words.len()));
    // The list also shows what a next-hop object contains.
    if words.contains(&"nhid") {
        next_hops.clear();
        while let Some(place) = words.iter().position(|word| ["via", "dev"].contains(word)) {
            words.drain(place..words.len().min(place + 2));
        }
    }
    format!("route replace {} src {source} {}", words.join(" "), next_hops.join(" "))
}

/// A single `ip` runs all lines, so the end of this process cannot interrupt them. It also continues after a failed line.
fn run_batch(batch: &Path, lines: &[String]) -> anyhow::Result<()> {
    safe_fs::write_private(batch, (lines.join("\n") + "\n").as_bytes())?;
    ip(&["-force", "-batch", &batch.to_string_lossy()])?;
    Ok(safe_fs::remove(batch)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_route_becomes_a_valid_command() {
        for (listed, command) in [
            ("default via 192.0.2.9 dev eth0 linkdown ", "default via 192.0.2.9 dev eth0 src 192.0.2.1"),
            ("default nhid 5 via 192.0.2.9 dev eth0 proto bgp", "default nhid 5 proto bgp src 192.0.2.1"),
            ("10.0.0.0/8 dev eth0 rto_min lock 200ms", "10.0.0.0/8 dev eth0 rto_min 200ms src 192.0.2.1"),
            (
                "default table 7 \\\tnexthop via 192.0.2.5 weight 1 ",
                "default table 7 src 192.0.2.1 nexthop via 192.0.2.5 weight 1",
            ),
        ] {
            assert_eq!(with_source(listed, [192, 0, 2, 1].into()).trim_end(), format!("route replace {command}"));
        }
    }
}
