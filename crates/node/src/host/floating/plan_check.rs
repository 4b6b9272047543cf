//! Checks that a host can hold its floating addresses, and that they disturb no other machine.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use muster_api::cluster::ClusterMember;
use muster_gateway::interfaces::LocalAddress;
use muster_gateway::v4::VrrpInstance;

use super::neighbours::{Advertisement, VrrpListener};
use super::own_addresses::{self, OwnAddresses};
use super::{covers, is_reachable, keepalived, network_files, other_keepalived};
use crate::config::Config;
use crate::host::address;
use crate::host::machine::Machine;
use crate::join_signer::{api_certificate, api_certificate_file};
use crate::manager::safe_input;

/// Time for which the plan listens for other VRRP routers. They advertise once a second by default.
const LISTEN_TIME: Duration = Duration::from_secs(4);

/// Number of router ids that a cluster can need, with one address for each host.
const SPARE_IDS: u32 = 25;

const BLOCKED_ADDRESS: &str = "allow it in the firewall and in the network's anti-spoofing (port security), or run `muster \
                               host floating-address --remove` on the other hosts and use a load balancer";

/// What the floating addresses add to the plan of a command.
#[derive(Default)]
pub(in crate::host) struct FloatingPlan {
    pub(in crate::host) notes: Vec<String>,
    pub(in crate::host) steps: Vec<String>,
    /// The addresses that this host has as ordinary ones.
    pub(in crate::host) taken: OwnAddresses,
}

/// Checks the host and its subnet. A node may already hold the addresses `of_cluster`, and `members` report who does.
pub(in crate::host) fn check(
    machine: &Machine,
    config: &Config,
    of_cluster: &[IpAddr],
    members: &[ClusterMember],
) -> anyhow::Result<FloatingPlan> {
    let mut plan = FloatingPlan::default();
    if !keepalived::is_needed(config) {
        return Ok(plan);
    }
    ensure!(
        machine.path("usr/sbin/keepalived").exists(),
        "a floating address needs keepalived; install that package first"
    );
    let (local, operators, mut instances) = (LocalAddress::all()?, other_keepalived::read(machine), Vec::new());
    for (address, router_id) in config.floating.routers() {
        ensure!(
            !address::resolve(&config.node.address).contains(&address),
            "{address} is this node's own address; give the node another address first"
        );
        other_keepalived::check_no_conflict(&operators, address, router_id)?;
        plan.check_ports(config, address)?;
        match local.iter().find(|own| own.address == address) {
            Some(own) if own.has_subnet() => plan.take_over(machine, config, own)?,
            Some(own) => ensure!(
                of_cluster.contains(&address),
                "{address} is in use: something else has added it to {} of this host",
                own.interface
            ),
            None => {}
        }
        let interface = keepalived::interface(&local, address)?.to_owned();
        ensure!(
            !local.iter().any(|own| own.interface == interface && own.reserves(address)),
            "{address} is the network address or the broadcast address of its subnet"
        );
        plan.notes.push(format!(
            "keepalived will hold {address} on {interface} of one host, with the router id {router_id}; allow VRRP (IP \
             protocol 112) between the hosts"
        ));
        instances.push(VrrpInstance { address, interface, router_id });
    }
    own_addresses::check_no_ssh(&plan.taken.addresses)?;
    let claims = members.iter().flat_map(|member| &member.health).flat_map(|health| &health.floating_addresses);
    let mut held = Vec::from_iter(claims.filter(|claim| claim.held).filter_map(|claim| claim.address.parse().ok()));
    held.retain(|held| config.floating.addresses.contains(held) && local.iter().all(|own| own.address != *held));
    check_subnet(&instances, of_cluster, &held)?;
    if let Some(address) = held.iter().find(|address| !is_reachable(config, **address)) {
        bail!("another node holds {address}, but this host cannot connect to that address; {BLOCKED_ADDRESS}");
    }
    if members.is_empty() {
        let note = "only another machine can test whether the network delivers a floating address, so the first join does; \
                    most clouds need a load balancer instead";
        plan.notes.push(note.to_owned());
    }
    let file = api_certificate_file(config);
    if file != config.peers.certificate && !api_certificate(config).is_ok_and(|own| covers(&own, config)) {
        plan.notes
            .push(format!("{} lacks the floating addresses, so API clients must use a name in it", file.display()));
    }
    if safe_input::text(&machine.path("sys/fs/selinux/enforce")).is_ok_and(|mode| mode.trim() == "1") {
        let warning = "warning: SELinux is enforcing, and its policy may keep keepalived from starting or from reading \
                       muster's files; this is untested, so look for denials with `ausearch -m avc -ts recent`";
        plan.notes.push(warning.to_owned());
    }
    Ok(plan)
}

impl FloatingPlan {
    fn check_ports(&mut self, config: &Config, address: IpAddr) -> anyhow::Result<()> {
        let accepts = |listen: &SocketAddr| listen.ip().is_unspecified() && (listen.is_ipv6() || address.is_ipv4());
        let listen = config.channel.listen;
        let all = format!("{}:{}", if address.is_ipv4() { "0.0.0.0" } else { "[::]" }, listen.port());
        ensure!(accepts(&listen), "channel.listen = {listen} accepts no agents on {address}; set it to \"{all}\"");
        for (key, ports) in [("enrollment.listen", &[config.enrollment.listen][..]), ("api.listen", &config.api.listen)]
        {
            self.notes
                .extend((!ports.iter().any(accepts)).then(|| format!("{key} accepts no connections on {address}")));
        }
        Ok(())
    }

    /// Plans to turn an ordinary address of the host into a floating address.
    fn take_over(&mut self, machine: &Machine, config: &Config, own: &LocalAddress) -> anyhow::Result<()> {
        let (address, interface) = (own.address, &own.interface);
        let other = own_addresses::other_than(address, &config.floating.addresses)?.address;
        self.taken.add(own)?;
        self.steps.push(format!(
            "Remove {address} from {interface}, so that keepalived can move it. The host keeps {other} and its routes."
        ));
        self.notes.push(format!(
            "{address} will move between the hosts, so whatever needs this host, such as SSH, syslog senders or the clients \
             of an indexer, must use {other}"
        ));
        self.notes.push(match network_files::reminder(&machine.path(""), address) {
            Some(reminder) => format!("warning: this host {reminder}"),
            None => format!(
                "no known network configuration file has {address}; make sure that neither DHCP nor a reboot brings it \
                 back, and that {other} is permanent"
            ),
        });
        Ok(())
    }
}

/// Asks the subnet who has the addresses, and who uses their router ids. Other nodes report that they have those in `held`.
fn check_subnet(instances: &[VrrpInstance], of_cluster: &[IpAddr], held: &[IpAddr]) -> anyhow::Result<()> {
    progress!("Checking the subnet for other users of the addresses and router ids");
    let began = Instant::now();
    let listeners = instances.iter().map(VrrpListener::open).collect::<anyhow::Result<Vec<_>>>()?;
    let responding = own_addresses::on_other_machines(&Vec::from_iter(instances.iter().map(|it| it.address)))?;
    if let Some((address, mac)) = responding.iter().find(|(address, _)| !of_cluster.contains(address)) {
        bail!(
            "{address} is in use by the machine with the MAC address {mac}; choose an unused address, or run the command on \
             that host first. If the network answers for every address, as in some clouds, use a load balancer instead"
        );
    }
    std::thread::sleep(LISTEN_TIME.saturating_sub(began.elapsed()));
    for (instance, listener) in instances.iter().zip(listeners) {
        let is_held =
            held.contains(&instance.address) || responding.iter().any(|(address, _)| *address == instance.address);
        check_advertisements(instance, &listener.take(), is_held, of_cluster)?;
    }
    Ok(())
}

/// `is_held` says whether another machine has the address.
fn check_advertisements(
    instance: &VrrpInstance,
    heard: &[Advertisement],
    is_held: bool,
    of_cluster: &[IpAddr],
) -> anyhow::Result<()> {
    let VrrpInstance { address, router_id, .. } = instance;
    // While the hosts get new addresses one by one, the others still advertise the previous ones.
    let is_foreign = |other: &&Advertisement| !other.addresses.iter().any(|it| of_cluster.contains(it));
    if let Some(other) = heard.iter().filter(is_foreign).find(|other| other.conflicts_with(instance)) {
        // Further addresses count up from this id.
        let is_free = |id: &u32| heard.iter().all(|other| !(*id..id + SPARE_IDS).contains(&other.router_id));
        let free = (100..=255 - SPARE_IDS).find(is_free).unwrap_or(1);
        bail!(
            "{} already uses the VRRP router id {router_id}, and both would lose their addresses; set floating.router_id \
             = {free} in muster.toml on all hosts, or with --settings for a new cluster",
            other.sender
        );
    }
    ensure!(
        !is_held || heard.iter().any(|other| other.router_id == *router_id && other.addresses.contains(address)),
        "another machine has {address}, but this host receives no VRRP advertisement for it with the router id \
         {router_id}, so both would hold it; allow IP protocol 112 and compare floating.router_id, or use a load \
         balancer if the network has no multicast"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holder_must_be_heard_and_the_router_id_unused() {
        let ip = |last: u8| IpAddr::from([192, 0, 2, last]);
        let instance = VrrpInstance { address: ip(50), interface: "eth0".to_owned(), router_id: 50 };
        let refusal = |heard: &[(u32, u8)], is_held: bool| {
            let advertisement =
                |&(router_id, last): &(u32, u8)| Advertisement { sender: ip(2), router_id, addresses: vec![ip(last)] };
            let heard = Vec::from_iter(heard.iter().map(advertisement));
            check_advertisements(&instance, &heard, is_held, &[ip(49)]).err().map(|error| error.to_string())
        };
        assert_eq!(
            [refusal(&[(51, 80)], false), refusal(&[(50, 50)], true), refusal(&[(50, 49)], false)],
            [None, None, None]
        );
        assert!(refusal(&[(50, 80), (110, 81)], false).unwrap().contains("floating.router_id = 111"));
        assert!(refusal(&[], true).unwrap().contains("no VRRP advertisement"));
        assert!(refusal(&[(51, 50)], true).unwrap().contains("no VRRP advertisement"));
    }
}
