//! Turns an ordinary address of this host into a floating address and back, without harm to its other addresses and routes.
//!
//! The first IPv4 address of a subnet is the *primary* one. When it is deleted, Linux also deletes the other addresses of
//! the subnet, the routes with that source, and all routes of an interface that has no address left. So each address that
//! stays is first added once more without a subnet. That needs no kernel setting, which a container could not change.

use std::fmt::Write as _;
use std::net::IpAddr;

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
        change(machine, &own.interface, &before, &after)?;
    }
    Ok(())
}

/// Adds addresses as ordinary ones, unless another machine has them. Returns what the operator has to know, as lines.
pub(in crate::host) fn keep(machine: &Machine, kept: &OwnAddresses) -> anyhow::Result<String> {
    let (local, mut notes) = (LocalAddress::all()?, String::new());
    let is_missing = |address: &IpAddr| local.iter().all(|own| own.address != *address);
    let in_use = neighbours::responding(&Vec::from_iter(kept.addresses.iter().copied().filter(is_missing)))?;
    for &address in &kept.addresses {
        if let Some((_, mac)) = in_use.iter().find(|(other, _)| *other == address) {
            writeln!(
                notes,
                "This host did not take {address}, because the machine with the MAC address {mac} has it."
            )?;
            continue;
        }
        let interface = keepalived::interface(&local, address)?;
        let neighbour = local.iter().find(|own| own.interface == interface && own.is_neighbour(address));
        let before = subnet_of(neighbour.context("the interface has changed")?)?;
        let (first, is_primary) = (before.first().context("the interface has changed")?, kept.primary == Some(address));
        if before.iter().all(|own| own.local != address) {
            progress!("Adding {address} to {interface}");
            let new = Address { local: address, label: None, lifetimes: Lifetimes::default(), ..first.clone() };
            let mut after = before.clone();
            after.insert(if is_primary { 0 } else { after.len() }, new);
            change(machine, interface, &before, &after)?;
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

/// Replaces the addresses of one subnet. A single `ip` does all of it, so the end of this process cannot interrupt it.
fn change(machine: &Machine, interface: &str, before: &[Address], after: &[Address]) -> anyhow::Result<()> {
    let (old_first, first) = before.first().zip(after.first()).context("the subnet has no address")?;
    let lacks = |list: &[Address], address: &Address| list.iter().all(|other| other.local != address.local);
    let is_reordered = first.local.is_ipv4() && first.local != old_first.local;
    let deleted = Vec::from_iter(before.iter().rev().filter(|old| is_reordered || lacks(after, old)));
    let added = Vec::from_iter(after.iter().filter(|new| is_reordered || lacks(before, new)));
    let pinned = if is_reordered { after } else { &[] };

    let mut lines = Vec::from_iter(pinned.iter().map(|it| format!("address replace {}/32 dev {interface}", it.local)));
    let lost_sources =
        deleted.iter().filter(|old| old.local.is_ipv4() && (old.local == old_first.local || lacks(after, old)));
    for old in lost_sources {
        // The list leaves out the source by which it is filtered.
        let routes = ip(&["-4", "-oneline", "route", "show", "table", "all", "src", &old.local.to_string()])?;
        for route in routes.lines().filter(|route| !route.contains(" table local ")) {
            let mut words = Vec::from_iter(route.split_whitespace().filter(|word| !ROUTE_STATES.contains(word)));
            let source = format!("src {}", first.local);
            words.insert(words.iter().position(|word| *word == "nexthop").unwrap_or(words.len()), &source);
            lines.push(format!("route replace {}", words.join(" ")));
        }
    }
    lines.extend(deleted.iter().map(|old| format!("address delete {}/{} dev {interface}", old.local, old.prefixlen)));
    lines.extend(added.iter().map(|new| new.add_command(interface)));
    lines.extend(pinned.iter().map(|it| format!("address delete {}/32 dev {interface}", it.local)));

    let batch = machine.path("run/muster-host.addresses");
    safe_fs::write_private(&batch, (lines.join("\n") + "\n").as_bytes())?;
    // With `-force`, the addresses return even if an earlier line fails.
    ip(&["-force", "-batch", &batch.to_string_lossy()])?;
    Ok(safe_fs::remove(&batch)?)
}
