//! Faults of the links between nodes, of their processors and of their disks. A fault lasts until `heal` is called.
//! `heal` panics if the fault had no effect, because such a run proves nothing.
//!
//! The faults need only a [`Host`] or a process id. Therefore they also work with containers.

pub(crate) mod port_forwarder;
pub(crate) mod random;
pub(crate) mod restarted_firewall;
pub(crate) mod test_network;
pub(crate) mod tmpfs;
pub(crate) mod wrong_clocks;

use std::collections::BTreeMap;
use std::fs;
use std::fs::File;
use std::net::Ipv4Addr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::faults::test_network::{Host, TestNetwork};
use crate::machine::root;
use crate::until;

/// nftables table with the rules of a cut.
const TABLE: &str = "inet muster_cut";

/// Name of the thread that writes and syncs the log of a node.
const LOG_THREAD: &str = "muster-log";

/// Timeout until a started node has its log thread.
const START: Duration = Duration::from_secs(30);

/// Directory of cgroup v1 that limits processor time.
const PROCESSORS: &str = "/sys/fs/cgroup/cpu";

/// Links to cut. The first node has the number 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// All links of this node, in both directions.
    Off(usize),
    /// All links to this node. It can still send.
    Deaf(usize),
    /// All links from this node. It can still receive.
    Mute(usize),
    /// The link between these two nodes, in both directions.
    Between(usize, usize),
    /// All links of the first node except the one to the second, in both directions.
    AllBut(usize, usize),
    /// All links.
    All,
}

impl Cut {
    /// Returns the cut directions, as pairs of sender and receiver.
    fn directions(self, nodes: usize) -> Vec<(usize, usize)> {
        let others = |node| (0..nodes).filter(move |other| *other != node);
        let from = |node| others(node).map(move |other| (node, other));
        let to = |node| others(node).map(move |other| (other, node));
        match self {
            Self::Off(node) => from(node).chain(to(node)).collect(),
            Self::Deaf(node) => to(node).collect(),
            Self::Mute(node) => from(node).collect(),
            Self::Between(one, other) => vec![(one, other), (other, one)],
            Self::AllBut(node, kept) => {
                from(node).chain(to(node)).filter(|(sender, receiver)| ![*sender, *receiver].contains(&kept)).collect()
            }
            Self::All => (0..nodes).flat_map(from).collect(),
        }
    }
}

/// Treatment of packets on a cut link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CutMode {
    /// Packets are dropped without a response.
    Lost,
    /// Packets are answered with a TCP reset. Existing connections break, and new ones are refused.
    Reset,
    /// Only packets above 1,450 bytes are dropped, as behind a VPN with a smaller MTU that sends no ICMP errors.
    LargeLost,
}

/// Cut links. [`Links::heal`] restores them.
#[derive(Debug)]
#[must_use = "links stay cut until `heal` is called"]
pub struct Links {
    hosts: Vec<Host>,
    directions: Vec<(usize, usize)>,
}

impl TestNetwork {
    /// Cuts links.
    ///
    /// # Panics
    /// If links are already cut.
    pub fn cut(&self, cut: Cut, fate: CutMode) -> Links {
        Links::cut(self.hosts(), cut, fate)
    }
}

impl Links {
    /// Cuts links between these nodes. The receiver drops the packets, so the sender gets no error.
    ///
    /// # Panics
    /// If links are already cut.
    pub fn cut(hosts: &[Host], cut: Cut, fate: CutMode) -> Self {
        let links = Self { hosts: hosts.to_vec(), directions: cut.directions(hosts.len()) };
        let verdict = match fate {
            CutMode::Lost => "counter drop",
            CutMode::Reset => "counter reject with tcp reset",
            CutMode::LargeLost => "meta length > 1450 counter drop",
        };
        for (to, from) in links.by_receiver() {
            let mut script = format!("create table {TABLE}\n");
            script += &format!("add chain {TABLE} input {{ type filter hook input priority 0; }}\n");
            for sender in from {
                script += &format!("add rule {TABLE} input ip saddr {sender} meta l4proto tcp {verdict}\n");
            }
            to.run("nft", &["-f", "-"], &script);
        }
        links
    }

    /// Restores all links.
    ///
    /// # Panics
    /// If a cut link had no traffic, because then the fault had no effect.
    pub fn heal(self) {
        let check_effect = self.check_effect();
        for (to, _) in self.by_receiver() {
            to.run("nft", &["-f", "-"], &format!("delete table {TABLE}"));
        }
        check_effect.unwrap_or_else(|idle| panic!("the fault had no effect: {idle}"));
    }

    /// Checks that packets were stopped on each cut link, in either direction.
    ///
    /// # Errors
    /// Names a link without stopped packets.
    pub fn check_effect(&self) -> Result<(), String> {
        let mut stopped: BTreeMap<[Ipv4Addr; 2], u64> = BTreeMap::new();
        for (to, _) in self.by_receiver() {
            for (from, count) in counted(&to.run("nft", &["-f", "-"], &format!("list table {TABLE}"))) {
                *stopped.entry([from.min(to.address), from.max(to.address)]).or_default() += count;
            }
        }
        match stopped.into_iter().find(|(_, count)| *count == 0) {
            None => Ok(()),
            Some(([one, other], _)) => Err(format!("no packets were stopped between {one} and {other}")),
        }
    }

    /// Returns each receiver with the addresses whose packets it stops.
    fn by_receiver(&self) -> impl Iterator<Item = (Host, Vec<Ipv4Addr>)> {
        let blocked_senders = |to| {
            self.directions
                .iter()
                .filter(move |direction| direction.1 == to)
                .map(|direction| self.hosts[direction.0].address)
        };
        let all = self.hosts.iter().enumerate().map(move |(to, host)| (*host, blocked_senders(to).collect::<Vec<_>>()));
        all.filter(|(_, from)| !from.is_empty())
    }
}

/// A delay for each sync of a node's log. [`SlowDisk::heal`] removes it.
#[derive(Debug)]
#[must_use = "the disk stays slow until `heal` is called"]
pub struct SlowDisk {
    tracer: Child,
    printed: File,
}

impl SlowDisk {
    /// Delays each sync by this time.
    ///
    /// # Panics
    /// If the process has no log thread, or `strace` cannot trace it.
    pub async fn of(pid: u32, delay: Duration) -> Self {
        // The process may have started just now.
        let thread = until("the node has a log thread", START, async || {
            let mut threads = fs::read_dir(format!("/proc/{pid}/task")).map_err(|error| error.to_string())?.flatten();
            let is_log =
                |path: PathBuf| fs::read_to_string(path.join("comm")).is_ok_and(|name| name.trim() == LOG_THREAD);
            threads.find(|thread| is_log(thread.path())).ok_or_else(|| "there is no log thread".to_owned())
        })
        .await;
        let printed = tempfile::tempfile().expect("the file is accessible");
        let mut command = Command::new("strace");
        command.arg(format!("--attach={}", thread.file_name().display())).arg("--trace=fsync,fdatasync");
        command.arg(format!("--inject=fsync,fdatasync:delay_exit={}", delay.as_micros()));
        let tracer = command.stdin(Stdio::null()).stderr(printed.try_clone().expect("the file is accessible")).spawn();
        Self { tracer: tracer.expect("strace starts"), printed }
    }

    /// Checks that at least one sync was delayed.
    ///
    /// # Errors
    /// If none was delayed.
    pub fn check_effect(&self) -> Result<(), String> {
        // The tracer shares the offset of this file. A read at position 0 leaves the offset unchanged.
        let mut printed = vec![0; self.printed.metadata().map_or(0, |printed| printed.len() as usize)];
        self.printed.read_exact_at(&mut printed, 0).expect("the file is readable");
        let printed = String::from_utf8_lossy(&printed);
        if printed.contains("(DELAYED)") { Ok(()) } else { Err(format!("no sync was delayed: {printed}")) }
    }

    /// Removes the delay.
    ///
    /// # Panics
    /// If no sync was delayed, because then the fault had no effect.
    pub fn heal(mut self) {
        self.tracer.kill().and_then(|()| self.tracer.wait()).expect("the process can be killed");
        self.check_effect().unwrap_or_else(|idle| panic!("the fault had no effect: {idle}"));
    }
}

/// A limit on the processor time of a process. [`CpuLimit::heal`] removes it.
#[derive(Debug)]
#[must_use = "the limit stays until `heal` is called"]
pub struct CpuLimit {
    pid: u32,
    group: PathBuf,
}

impl CpuLimit {
    /// Limits a process to this percentage of one processor. Returns `None` if the system does not use cgroup v1.
    ///
    /// # Panics
    /// If this process is not root, or cannot set the limit.
    pub fn at(pid: u32, percent: u32) -> Option<Self> {
        let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).expect("the process runs");
        let (_, own) = groups.lines().find_map(|line| line.split_once(":cpu:"))?;
        root::require_root("limit processor time");
        let own = Path::new(PROCESSORS).join(own.trim_start_matches('/'));
        for left in fs::read_dir(&own).expect("the cgroup exists").flatten() {
            // Removes groups that killed tests left behind.
            let pid = left.file_name().to_str().and_then(|name| name.strip_prefix("muster-test-").map(str::to_owned));
            if pid.is_some_and(|pid| !Path::new("/proc").join(pid).exists()) {
                fs::remove_dir(left.path()).ok(); // another test may have removed it already
            }
        }
        let cpu_limit = Self { pid, group: own.join(format!("muster-test-{pid}")) };
        fs::create_dir(&cpu_limit.group).expect("root can create cgroups");
        // Microseconds in each period of 100 ms.
        fs::write(cpu_limit.group.join("cpu.cfs_quota_us"), (percent * 1000).to_string())
            .expect("the cgroup has a quota");
        fs::write(cpu_limit.group.join("cgroup.procs"), pid.to_string()).expect("the process runs");
        Some(cpu_limit)
    }

    /// Checks that the limit slowed the process down.
    ///
    /// # Errors
    /// If it did not.
    pub fn check_effect(&self) -> Result<(), String> {
        let stat = fs::read_to_string(self.group.join("cpu.stat")).expect("the cgroup has counters");
        let was_held_back = !stat.lines().any(|line| line == "nr_throttled 0");
        was_held_back.then_some(()).ok_or_else(|| format!("the process did not reach its limit: {stat}"))
    }

    /// Removes the limit.
    ///
    /// # Panics
    /// If the process ended, or never reached the limit, because then the fault had no effect.
    pub fn heal(self) {
        let check_effect = self.check_effect();
        let own = self.group.parent().expect("the cgroup has a parent");
        fs::write(own.join("cgroup.procs"), self.pid.to_string()).expect("the process runs");
        fs::remove_dir(&self.group).expect("the cgroup is empty");
        check_effect.unwrap_or_else(|idle| panic!("the fault had no effect: {idle}"));
    }
}

/// Returns the number of packets that each rule stopped, by source address.
fn counted(listing: &str) -> Vec<(Ipv4Addr, u64)> {
    let after = |line: &str, word| -> Option<String> {
        line.split_whitespace().skip_while(|other| *other != word).nth(1).map(str::to_owned)
    };
    let rule = |line| Some((after(line, "saddr")?.parse().ok()?, after(line, "packets")?.parse().ok()?));
    listing.lines().filter_map(rule).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Connects from one host to an unused port of another. Returns `refused` or `lost`.
    fn connect_to(from: Host, to: Host) -> &'static str {
        let script = format!("timeout 3 bash -c ': </dev/tcp/{}/9' 2>&1; echo $?", to.address);
        let printed = from.run("bash", &[], &script);
        match &printed {
            printed if printed.contains("refused") => "refused",
            printed if printed.trim() == "124" => "lost",
            printed => panic!("{printed}"),
        }
    }

    #[test]
    #[ignore = "needs root"]
    fn cut_blocks_only_the_selected_directions() {
        let network = TestNetwork::create(3);
        let [a, b, c] = network.hosts() else { panic!("expected three hosts") };
        assert_eq!([connect_to(*a, *b), connect_to(*b, *c), connect_to(*c, *a)], ["refused"; 3]);

        let links = network.cut(Cut::Between(0, 1), CutMode::Lost);
        assert!(links.check_effect().is_err_and(|idle| idle.contains(&a.address.to_string())));
        assert_eq!(
            [connect_to(*a, *b), connect_to(*b, *a), connect_to(*b, *c), connect_to(*c, *a)],
            ["lost", "lost", "refused", "refused"]
        );
        links.heal();
        assert_eq!([connect_to(*a, *b), connect_to(*b, *a)], ["refused"; 2]);

        let [mute, deaf, bridged] = [Cut::Mute(2), Cut::Deaf(2), Cut::AllBut(2, 1)].map(|cut| cut.directions(3));
        assert_eq!([mute, deaf, bridged], [[(2, 0), (2, 1)], [(0, 2), (1, 2)], [(2, 0), (0, 2)]]);
    }

    #[test]
    #[ignore = "needs root"]
    fn cut_without_traffic_fails_the_test() {
        let network = TestNetwork::create(2);
        let links = network.cut(Cut::Off(0), CutMode::Lost);
        let panic = std::panic::catch_unwind(|| links.heal()).expect_err("there was no traffic");
        let message = panic.downcast::<String>().expect("the panic has a message");
        assert!(message.starts_with("the fault had no effect: no packets were stopped between"), "{message}");
    }

    #[tokio::test]
    #[ignore = "needs cgroup1 and root"]
    async fn cpu_limit_throttles_a_process() {
        let busy = tokio::process::Command::new("sh")
            .args(["-c", "while :; do :; done"])
            .kill_on_drop(true)
            .spawn()
            .expect("the shell starts");
        let cpu_limit = CpuLimit::at(busy.id().expect("the shell runs"), 10)
            .expect("the system limits processor time with cgroup v1");
        until("the limit has an effect", Duration::from_secs(30), async || cpu_limit.check_effect()).await;
        cpu_limit.heal();
    }
}
