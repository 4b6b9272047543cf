//! Lets the floating addresses follow the health of the nodes.
//!
//! keepalived speaks VRRP and moves the addresses. The node has no privileges for that: it only writes its [`priority`]
//! for each address to a file, and watches which addresses its host has.

mod config;
mod connections;
mod priority;
mod reachability;
mod resets;
mod silent_port;

use std::fs::{self, Permissions};
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use muster_control::{AddressClaim, AgentId, Fitness, NodeHealth, NodeId};
use muster_net::Reloadable;
use muster_raft::Replica;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::interfaces::LocalAddress;
use crate::port::is_draining;
use crate::v4::GatewayConfig;
use crate::v4::session::{Input, SessionManagerHandle};
pub use config::{FloatingConfig, VrrpInstance};
pub(crate) use connections::{AddressConnections, CountedConnection, FloatingConnections};
use priority::{Handover, Observed, Offer};
use reachability::Reachability;
use silent_port::SilentPort;

const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Time for which a node must be better before it offers more. A daemon that fails at each start works for some seconds.
const STABLE_AFTER: Duration = Duration::from_secs(10);

/// Age up to which another node's offer counts. The nodes exchange their verdicts every second or two.
const OFFER_LIFETIME: Duration = Duration::from_secs(5);

/// Time for which a fault must last before it is reported. The verdict of a lost holder is current for 10 s.
const FAULT_DELAY: Duration = Duration::from_secs(15);

struct Address {
    ip: IpAddr,
    connections: AddressConnections,
    handover: Handover,
    is_held: bool,
    taken_at: Instant,
    /// The last other node that has reported this address.
    other_holder: Option<NodeId>,
    /// It exists while another node reports the address.
    reachability: Option<Reachability>,
    resets: Option<AbortOnDropHandle<()>>,
    /// It exists during a handover.
    silent_port: Option<io::Result<SilentPort>>,
}

/// The task that publishes this node's priorities.
pub(crate) struct Floating {
    config: FloatingConfig,
    /// Port for agents, if they can use TCP.
    tcp_port: Option<u16>,
    /// Port for agents in the configuration.
    port: u16,
    return_after: Duration,
    uncertified: Reloadable<Vec<IpAddr>>,
    replica: Replica,
    manager: SessionManagerHandle,
    addresses: Vec<Address>,
    /// The node's present fitness, and since when it has it.
    fitness: (Fitness, Instant),
    /// The fitness that it offers. It falls at once, and rises after [`STABLE_AFTER`].
    offered: Fitness,
    faulty_since: Option<Instant>,
}

impl Floating {
    pub(crate) fn new(
        gateway: &GatewayConfig,
        tcp_port: Option<u16>,
        replica: Replica,
        manager: SessionManagerHandle,
        connections: &FloatingConnections,
    ) -> Self {
        let config = gateway.floating.clone();
        let address = |ip: &IpAddr| {
            Some(Address {
                ip: *ip,
                connections: connections.get(*ip)?,
                handover: Handover::None,
                is_held: false,
                taken_at: Instant::now(),
                other_holder: None,
                reachability: None,
                resets: None,
                silent_port: None,
            })
        };
        let (addresses, fitness) =
            (config.addresses.iter().filter_map(address).collect(), (Fitness::Closed, Instant::now()));
        Self {
            config,
            tcp_port,
            port: gateway.channel.listen.port(),
            return_after: gateway.agents.return_after,
            uncertified: gateway.uncertified_addresses.clone(),
            replica,
            manager,
            addresses,
            fitness,
            offered: Fitness::Closed,
            faulty_since: None,
        }
    }

    /// Runs until the node's ports are `closed`, and other hosts have taken the addresses that they can take.
    pub(crate) async fn run(mut self, closed: CancellationToken) {
        loop {
            let is_closed = closed.is_cancelled();
            self.check(is_closed || is_draining(&self.replica)).await;
            if is_closed && !self.addresses.iter().any(|address| address.handover.turns_agents_away()) {
                return;
            }
            tokio::select! {
                () = closed.cancelled(), if !is_closed => {}
                () = sleep(CHECK_INTERVAL) => {}
            }
        }
    }

    async fn check(&mut self, is_closed: bool) {
        let (here, control, now) = (self.replica.node_id(), self.replica.view().control, Instant::now());
        let hosts: Vec<NodeId> = control.nodes().map(|node| node.id).filter(|id| !control.is_witness(*id)).collect();
        let others = hosts.iter().filter(|id| **id != here).map(|id| (*id, self.replica.health(*id)));
        let others: Vec<(NodeId, NodeHealth)> = others.filter(|(_, health)| health.age <= OFFER_LIFETIME).collect();
        let own = self.replica.health(here);
        let [present, fitness] =
            [Duration::ZERO, Fitness::GRACE].map(|grace| if is_closed { Fitness::Closed } else { own.fitness(grace) });
        let stable_for = self.follow(present, now);
        let takes_back = self.addresses.len() > 1 && !self.return_after.is_zero() && stable_for >= self.return_after;
        let (place, count) = hosts
            .iter()
            .position(|id| *id == here)
            .map_or((hosts.len(), hosts.len() + 1), |place| (place, hosts.len()));

        let (local, daemon, instances) = (LocalAddress::all(), self.check_keepalived(), self.config.instances());
        let (mut claims, mut fault, mut leaving) = (Vec::new(), daemon.clone().err(), Vec::new());
        for (index, address) in self.addresses.iter_mut().enumerate() {
            let (ip, distance) = (address.ip, (place + count - index % count) % count);
            let theirs = || others.iter().filter_map(|(_, other)| other.access.claim(ip));
            if let Ok(local) = &local {
                address.observe(local.iter().any(|own| own.address == ip));
            }
            let holders = others.iter().filter(|(_, other)| other.access.claim(ip).is_some_and(|claim| claim.is_held));
            let holder = holders.min_by_key(|(_, other)| other.age).map(|(node, _)| *node);
            address.other_holder = holder.or(address.other_holder);
            let holder = holder.and_then(|node| control.node(node)).filter(|_| !address.is_held);
            address.reachability = holder.map(|node| {
                let running = address.reachability.take().filter(|check| check.holder == node.id);
                running.unwrap_or_else(|| Reachability::watch(node, (ip, self.port).into()))
            });
            address.reset_old_connections(self.tcp_port, &self.replica);
            let observed = Observed {
                is_held: address.is_held,
                agents: address.connections.agents(),
                fitness,
                own_offer: Offer::new(self.offered, distance, takes_back && distance == 0),
                best_offer: best_offer(&others, ip, now - address.taken_at),
            };
            let priority = address.handover.advance(observed, now);
            leaving.extend(address.follow_handover(self.tcp_port));
            let usable = publish(&self.config.priority_file(ip), priority)
                .and_then(|()| check_usable(&instances, local.as_deref().unwrap_or_default(), ip));
            let offer = if daemon.is_ok() && usable.is_ok() { observed.own_offer } else { Offer::NONE };
            claims.push(AddressClaim { address: ip, offer: offer.priority(), is_held: address.is_held });
            fault = fault.or(usable.err()).or_else(|| address.fault(theirs().any(|claim| claim.is_held)));
        }
        let fault = fault.or(daemon.ok().flatten()).or_else(|| self.certificate_fault());
        self.faulty_since = fault.as_ref().map(|_| self.faulty_since.unwrap_or(now));
        let fault = fault.filter(|_| self.faulty_since.is_some_and(|since| now - since >= FAULT_DELAY));
        if let Some(detail) = fault.as_ref().filter(|_| fault != own.access.fault) {
            tracing::warn!(detail, "floating address does not work");
        }
        self.replica.report_access(|access| (access.claims, access.fault) = (claims, fault));
        if !leaving.is_empty() {
            self.manager.send(Input::Reconnect(leaving)).await;
        }
    }

    /// Updates the offered fitness, and returns the time for which the present one has lasted.
    fn follow(&mut self, present: Fitness, now: Instant) -> Duration {
        if self.fitness.0 != present {
            self.fitness = (present, now);
        }
        let lasted = now - self.fitness.1;
        self.offered = if lasted >= STABLE_AFTER { present } else { present.min(self.offered.max(Fitness::Running)) };
        lasted
    }

    /// Shows keepalived that the node runs, and checks that keepalived runs. The files are in memory, so this cannot block.
    fn check_keepalived(&self) -> Result<Option<String>, String> {
        replace(&self.config.node_heartbeat(), "")?;
        self.config.check_keepalived()
    }

    fn certificate_fault(&self) -> Option<String> {
        let missing = *self.uncertified.get().first()?;
        Some(format!(
            "has a certificate without {missing}, so API clients fail while it holds this address: repeat `muster host \
             floating-address` on its host"
        ))
    }
}

impl Address {
    fn observe(&mut self, is_held: bool) {
        match (std::mem::replace(&mut self.is_held, is_held), is_held) {
            (false, true) => {
                tracing::info!(address = %self.ip, "this host has taken a floating address");
                self.taken_at = Instant::now();
            }
            (true, false) => {
                let was_planned = self.handover.turns_agents_away();
                tracing::info!(address = %self.ip, was_planned, "this host no longer has a floating address");
                self.connections.close_all();
            }
            _ => {}
        }
    }

    /// Takes no new connections during a handover. Returns the agents that have to reconnect now.
    fn follow_handover(&mut self, port: Option<u16>) -> Vec<AgentId> {
        if !self.handover.turns_agents_away() {
            self.connections.open();
            self.silent_port = None;
            return Vec::new();
        }
        if let (None, Some(port)) = (&self.silent_port, port) {
            self.silent_port = Some(SilentPort::open((self.ip, port).into()).inspect_err(|error| {
                tracing::warn!(address = %self.ip, %error, "cannot hold new connections, agents wait for their next attempt");
            }));
        }
        self.connections.turn_away()
    }

    /// Starts the resets once after each takeover, and stops them when the address leaves.
    fn reset_old_connections(&mut self, port: Option<u16>, replica: &Replica) {
        if !self.is_held {
            self.resets = None;
        } else if let (None, Some(node), Some(port)) = (&self.resets, self.other_holder, port) {
            let task = resets::reset_agents_of(node, (self.ip, port).into(), replica.clone());
            self.resets = Some(AbortOnDropHandle::new(tokio::spawn(task)));
        }
    }

    fn fault(&self, is_held_elsewhere: bool) -> Option<String> {
        let ip = self.ip;
        match (self.is_held, is_held_elsewhere, self.handover) {
            (true, true, _) => Some(format!(
                "has {ip} at the same time as another host: allow VRRP between the hosts, or use a load balancer if the \
                 network has no multicast"
            )),
            (false, false, _) => Some(format!("sees no node that has the floating address {ip}")),
            (_, _, Handover::Failed(_)) => Some(format!("tried to give {ip} away, but no other host took it")),
            _ => self.reachability.as_ref().and_then(Reachability::fault),
        }
    }
}

/// Returns the highest offer that another node has made since this host took the address. An earlier offer may be that of
/// the lost holder, and the agents would be turned away to wait for it.
fn best_offer(others: &[(NodeId, NodeHealth)], ip: IpAddr, held_for: Duration) -> Offer {
    let recent = others.iter().filter(|(_, other)| other.age < held_for);
    recent.filter_map(|(_, other)| Some(other.access.claim(ip)?.offer)).max().map_or(Offer::NONE, Offer::from_priority)
}

/// Checks that a running keepalived could take an address. A false offer would make the holder disconnect its agents.
fn check_usable(instances: &[VrrpInstance], local: &[LocalAddress], ip: IpAddr) -> Result<(), String> {
    let Some(VrrpInstance { interface, .. }) = instances.iter().find(|instance| instance.address == ip) else {
        return Err(format!("cannot take {ip} until you run `systemctl restart muster`, which updates keepalived"));
    };
    if local.iter().any(|own| own.address == ip && own.has_subnet()) {
        return Err(format!(
            "has {ip} as an ordinary address, which keepalived cannot move: remove it from the host's network \
             configuration, and repeat `muster host floating-address` there"
        ));
    }
    let has_link = local.iter().any(|own| own.interface == *interface && own.has_link && own.is_neighbour(ip));
    if has_link { Ok(()) } else { Err(format!("cannot take {ip}, because {interface} has no link to that subnet")) }
}

/// Writes a priority unless the file has it. keepalived deletes the file when it starts.
fn publish(path: &Path, priority: u8) -> Result<(), String> {
    let text = format!("{priority}\n");
    if fs::read_to_string(path).is_ok_and(|present| present == text) { Ok(()) } else { replace(path, &text) }
}

/// Replaces a file in one step, because keepalived would read an empty file as the lowest priority.
fn replace(path: &Path, text: &str) -> Result<(), String> {
    let write = || -> io::Result<()> {
        let new = path.with_file_name("new");
        fs::write(&new, text)?;
        fs::set_permissions(&new, Permissions::from_mode(0o644))?;
        fs::rename(new, path)
    };
    write().map_err(|error| format!("cannot write {} for keepalived: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standby_needs_the_subnet_on_the_interface_of_keepalived() {
        let address = IpAddr::from([192, 0, 2, 10]);
        let instances = [VrrpInstance { address, interface: "eth0".to_owned(), router_id: 10 }];
        let fault = |addresses: &[(&str, u8)]| {
            let local = |&(interface, last): &(&str, u8)| LocalAddress {
                interface: interface.to_owned(),
                address: [192, 0, 2, last].into(),
                mask: [255, 255, 255, 0].into(),
                has_link: true,
            };
            check_usable(&instances, &Vec::from_iter(addresses.iter().map(local)), address).err()
        };
        assert_eq!(fault(&[("eth0", 1)]), None);
        assert!(fault(&[("br0", 1)]).unwrap().contains("eth0 has no link"));
        assert!(fault(&[("eth0", 1), ("eth0", 10)]).unwrap().contains("ordinary address"));
    }

    #[test]
    fn offer_from_before_the_takeover_does_not_count() {
        let address = IpAddr::from([192, 0, 2, 10]);
        let mut health = NodeHealth { age: Duration::from_secs(2), ..NodeHealth::default() };
        health.access.claims.push(AddressClaim { address, offer: 222, is_held: true });
        let others = [(NodeId::new(1), health)];
        assert_eq!(
            [1, 3].map(|held_for| best_offer(&others, address, Duration::from_secs(held_for)).priority()),
            [0, 222]
        );
    }
}
