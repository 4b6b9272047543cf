//! Finds the machines that keep trying to connect or enroll, and are refused each time. Many of them have no record in the
//! cluster, so the node reports them in its health verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use muster_control::{Control, LockedOut, Millis, Timestamp};
use muster_net::client_network;
use muster_raft::Replica;
use tokio_util::sync::CancellationToken;

/// Largest number of machines in the table, which then takes at most 5 MB.
const LIMIT: usize = 10_000;

/// Number of refusals from which a machine is more than a stray connection.
const MIN_ATTEMPTS: u32 = 4;

/// Time for which the refusals must go on. An agent with an unknown key enrolls again by itself after 50 s.
const MIN_DURATION: Millis = Millis::from_secs(60);

/// Time without a refusal after which a machine is dropped. Agents try their other servers in between.
const FORGET_AFTER: Millis = Millis::from_secs(300);

/// Number of machines that a report names for each reason.
const EXAMPLES: usize = 5;

/// Longest text of a machine that is logged or stored, in bytes. Valid names are not longer.
const TEXT_MAX: usize = 128;

const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Who a machine claims to be.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Claim {
    /// It connects with this agent id.
    Id(String),
    /// It enrolls with this name.
    Name(String),
    Nothing,
}

struct Refusals {
    first: Timestamp,
    last: Timestamp,
    count: u32,
    /// The value that was refused, such as `group Servers`.
    detail: Option<String>,
}

/// The reason of a refusal, and the claim and address of the machine.
type Machine = (&'static str, Claim, IpAddr);

/// The refused machines, by their [`client_network`]. One network may fill the table, because many machines can share an
/// address. It then has to make room for the others.
#[derive(Default)]
struct Table {
    machines: BTreeMap<(IpAddr, Machine), Refusals>,
    shares: Shares,
}

/// The number of entries that each network has in the table.
#[derive(Default)]
struct Shares {
    by_network: BTreeMap<IpAddr, usize>,
    by_size: BTreeSet<(usize, IpAddr)>,
}

impl Shares {
    fn of(&self, network: IpAddr) -> usize {
        self.by_network.get(&network).copied().unwrap_or(0)
    }

    fn change(&mut self, network: IpAddr, difference: isize) {
        let old = self.by_network.remove(&network).unwrap_or(0);
        self.by_size.remove(&(old, network));
        let new = old.saturating_add_signed(difference);
        if new > 0 {
            self.by_network.insert(network, new);
            self.by_size.insert((new, network));
        }
    }
}

/// The refused machines of both ports. Clones share them.
#[derive(Clone)]
pub(crate) struct RefusedMachines {
    replica: Replica,
    table: Arc<Mutex<Table>>,
}

impl RefusedMachines {
    pub(crate) fn new(replica: Replica) -> Self {
        Self { replica, table: Arc::default() }
    }

    /// Counts a refusal. The texts must be [`printable`].
    pub(crate) fn add(&self, reason: &'static str, claim: Claim, address: IpAddr, detail: Option<&str>) {
        self.table().add((reason, claim, address.to_canonical()), detail, self.replica.now());
    }

    /// Keeps the node's verdict current until `stop`.
    pub(crate) async fn report(self, stop: CancellationToken) {
        while stop.run_until_cancelled(tokio::time::sleep(REPORT_INTERVAL)).await.is_some() {
            let locked_out = self.table().report(&self.replica.view().control, self.replica.now());
            self.replica.report_access(|access| access.locked_out = locked_out);
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    fn add(&mut self, machine: Machine, detail: Option<&str>, now: Timestamp) {
        let network = client_network(machine.2);
        let key = (network, machine);
        if !self.machines.contains_key(&key) {
            if self.machines.len() >= LIMIT && !self.make_room_for(network) {
                return;
            }
            self.shares.change(network, 1);
        }
        let known = self.machines.entry(key).or_insert(Refusals { first: now, last: now, count: 0, detail: None });
        (known.last, known.count, known.detail) = (now, known.count.saturating_add(1), detail.map(str::to_owned));
    }

    /// Removes a machine of the network with the most entries, and returns whether it did. Networks with equal shares
    /// do not displace each other, or no entry would last long enough to be reported.
    fn make_room_for(&mut self, network: IpAddr) -> bool {
        let largest = self.shares.by_size.last().filter(|(size, _)| *size > self.shares.of(network) + 1);
        let Some(&(_, largest)) = largest else { return false };
        let lowest = (largest, ("", Claim::Id(String::new()), IpAddr::from(Ipv4Addr::UNSPECIFIED)));
        let Some(first) = self.machines.range(lowest..).next().map(|(key, _)| key.clone()) else { return false };
        self.machines.remove(&first);
        self.shares.change(largest, -1);
        true
    }

    fn report(&mut self, control: &Control, now: Timestamp) -> Vec<LockedOut> {
        self.machines.retain(|(network, (_, claim, _)), it| {
            let is_refused = now.since(it.last) < FORGET_AFTER && claim.accepted_at(control) <= Some(it.last);
            if !is_refused {
                self.shares.change(*network, -1);
            }
            is_refused
        });
        let is_lasting = |it: &Refusals| it.count >= MIN_ATTEMPTS && it.last.since(it.first) >= MIN_DURATION;
        let mut lasting = Vec::from_iter(self.machines.iter().filter(|(_, refusals)| is_lasting(refusals)));
        // The machines of small networks come first, so that invented ids do not take all examples.
        lasting.sort_by_cached_key(|&((network, machine), _)| (self.shares.of(*network), machine));
        let mut reports = BTreeMap::new();
        for ((_, (reason, claim, address)), refusals) in lasting {
            let new = || LockedOut { reason: (*reason).to_owned(), count: 0, examples: Vec::new() };
            let report = reports.entry(reason).or_insert_with(new);
            report.count += 1;
            if report.examples.len() < EXAMPLES {
                let detail = refusals.detail.as_ref().map(|detail| format!(" ({detail})")).unwrap_or_default();
                report.examples.push(format!("{} at {address}{detail}", claim.describe(control)));
            }
        }
        reports.into_values().collect()
    }
}

impl Claim {
    /// Returns when any node last accepted a machine with this claim.
    fn accepted_at(&self, control: &Control) -> Option<Timestamp> {
        match self {
            Self::Id(id) => Some(control.agents().get(id.parse().ok()?)?.session.as_ref()?.opened_at),
            Self::Name(name) => Some(control.agents().named(&name.parse().ok()?)?.registered_at),
            Self::Nothing => None,
        }
    }

    fn describe(&self, control: &Control) -> String {
        match self {
            Self::Id(id) => match id.parse().ok().and_then(|id| control.agents().get(id)) {
                Some(agent) => format!("agent {id} ({})", agent.name),
                None => format!("agent {id}"),
            },
            Self::Name(name) => name.clone(),
            Self::Nothing => "a machine".to_owned(),
        }
    }
}

/// Shortens a machine's text, and escapes the characters that could forge other messages.
pub(crate) fn printable(text: &str) -> String {
    let mut shown: String = text.escape_debug().take(TEXT_MAX).collect();
    shown.truncate(shown.floor_char_boundary(TEXT_MAX));
    shown
}

#[cfg(test)]
mod tests {
    use muster_control::FeatureLevel;

    use super::*;

    fn refuse(table: &mut Table, name: &str, seconds: &[u64]) {
        for at in seconds {
            let machine = ("unknown group", Claim::Name(name.to_owned()), IpAddr::from([192, 0, 2, 7]));
            table.add(machine, Some("group Servers"), Timestamp::from_secs(*at));
        }
    }

    fn report(table: &mut Table, at: u64) -> Vec<LockedOut> {
        table.report(&Control::at_level(FeatureLevel::NEWEST, Timestamp::default()), Timestamp::from_secs(at))
    }

    #[test]
    fn only_lasting_refusals_are_reported() {
        let mut table = Table::default();
        refuse(&mut table, "burst", &[0, 10, 20, 30, 40, 50]);
        refuse(&mut table, "stray", &[0, 30, 60]);
        refuse(&mut table, "new-1", &[0, 20, 40, 60]);
        let examples = vec!["new-1 at 192.0.2.7 (group Servers)".to_owned()];
        assert_eq!(report(&mut table, 60), [LockedOut { reason: "unknown group".to_owned(), count: 1, examples }]);
        assert!(report(&mut table, 360).is_empty() && table.machines.is_empty() && table.shares.by_size.is_empty());
    }

    #[test]
    fn table_and_report_have_limits() {
        let mut table = Table::default();
        (0..LIMIT + 10).for_each(|number| refuse(&mut table, &number.to_string(), &[0, 20, 40, 60]));
        let report = report(&mut table, 60).remove(0);
        assert_eq!((report.count as usize, report.examples.len()), (LIMIT, EXAMPLES));
    }

    fn connect(table: &mut Table, id: usize, address: IpAddr, at: u64) {
        table.add(("unknown agent id", Claim::Id(id.to_string()), address), None, Timestamp::from_secs(at));
    }

    #[test]
    fn invented_ids_do_not_hide_other_machines() {
        let floods: [fn(usize) -> IpAddr; 2] =
            [|_| IpAddr::from([192, 0, 2, 1]), |id| IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, id as u16])];
        for address_of in floods {
            let mut table = Table::default();
            for at in [0, 20, 40, 60] {
                (0..2 * LIMIT).for_each(|id| connect(&mut table, id, address_of(id), at));
                connect(&mut table, 99_999, IpAddr::from([192, 0, 2, 7]), at);
            }
            assert_eq!(report(&mut table, 60)[0].examples[0], "agent 99999 at 192.0.2.7");
            assert_eq!(table.machines.len(), LIMIT);
        }
    }

    #[test]
    fn more_machines_than_the_limit_are_still_reported() {
        let mut table = Table::default();
        for at in [0, 20, 40, 60] {
            (0..2 * LIMIT).for_each(|id| connect(&mut table, id, Ipv4Addr::from_bits(id as u32).into(), at));
        }
        assert_eq!(report(&mut table, 60)[0].count as usize, LIMIT);
    }
}
