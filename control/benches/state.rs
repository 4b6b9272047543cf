//! What the state machine costs: memory per agent, and time per entry of the sizes that a large cluster sees.
//!
//! Prints a table; run it through `make bench`.

#![expect(clippy::disallowed_types, reason = "a measurement reads the clock; the state machine does not")]

use std::time::Instant;

use muster_control::{
    AgentId, AgentInfo, Change, ChangeId, CommandKind, Control, EnrollAgent, Entry, Epoch, FailureThreshold,
    Generation, History, IssueCommand, LivenessUpdate, LogIndex, MarkSent, Millis, NodeId, Offline, OpenSession,
    OpenSessions, OperatingSystem, Outcome, RecordLiveness, RenewLease, RollOut, RolloutPlan, Selector, Send,
    SessionOutcome, Shared, ShortText, Stage, Timestamp,
};

/// The allocator of the `muster` binary: the state is millions of small pieces.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const AGENTS: u32 = 1_000_000;
const COMMANDED: u32 = 50_000;
/// Number of active agents at the restart of all.
const FLEET: u32 = 100_000;
const BATCH: u32 = 10_000;
/// Bytes of state that an agent may take.
const PER_AGENT_MAX: u64 = 1_024;
const FIRST: Epoch = Epoch::new(1);
/// Of the session of each agent with which its history is full.
const LAST: Epoch = Epoch::new(History::LIMIT as u64);

struct Bench {
    control: Control,
    /// What a reader holds: so each entry pays for copying what it touches, as it does in a running node.
    held: Control,
    now: Timestamp,
    next: LogIndex,
}

impl Bench {
    /// Returns a state with one node.
    fn new() -> Self {
        let (now, next) = (Timestamp::from_millis(1_700_000_000_000), LogIndex::new(1));
        let mut bench = Self { control: Control::default(), held: Control::default(), now, next };
        bench.renew();
        bench
    }

    fn apply(&mut self, change: Change) -> Outcome {
        let index = self.next;
        self.next = index.next();
        let mut id = [0; 16];
        id[..8].copy_from_slice(&index.get().to_be_bytes());
        let change_id = ChangeId::new(id);
        let outcome =
            self.control.apply(&Entry { index, timestamp: self.now, change_id, fingerprint: 0, change }).outcome;
        self.held = self.control.clone();
        outcome
    }

    /// A day of a busy cluster, on which nothing happened to these agents.
    fn pass_a_day(&mut self) {
        self.now = self.now.plus(Millis::from_secs(86_400));
        self.next = LogIndex::new(self.next.get() + 5_000_000);
    }

    fn timed(&mut self, what: &str, change: Change) -> Outcome {
        let before = self.control.clone();
        let start = Instant::now();
        let outcome = self.apply(change);
        println!("{what:<58} {:>9.1} ms", start.elapsed().as_secs_f64() * 1000.0);
        let start = Instant::now();
        let changed = self.control.diff_since(&before).len();
        let took = start.elapsed().as_secs_f64() * 1000.0;
        println!("{:<58} {took:>9.1} ms, {changed} objects", "  to find what it changed, for those who watch");
        outcome
    }

    /// As many agents step by step: what an event costs must not grow with those that wait.
    fn roll_out(&mut self) {
        let list = Selector::Agents((200_001..=200_000 + COMMANDED).map(AgentId::new).collect());
        let deadline = self.now.plus(Millis::from_secs(3_600));
        let (stop_after, offline) = (Some(FailureThreshold::Percent(10)), Offline::Wait);
        let plan = RolloutPlan {
            max_in_flight: Some(50),
            stop_after,
            canaries: 10,
            not_before: None,
            deadline,
            offline,
            windows: None,
        };
        let issue = IssueCommand::new(CommandKind::Reconnect, list, None, Millis::new(0));
        let issued = self.timed("rollout to 50,000 agents in one entry", Change::RollOut(RollOut { issue, plan }));
        let Outcome::Issued(issued) = issued else { panic!("the command was refused") };
        let start = Instant::now();
        let mut ended = 0_u32;
        while ended < 1_000 {
            let number = 200_001 + ended;
            let send = Send {
                agent: AgentId::new(number),
                epoch: LAST,
                command: issued.command,
                attempt: Some(1),
                heard: None,
            };
            self.apply(Change::MarkSent(MarkSent { sends: vec![send] }));
            self.apply(open(number, 1));
            ended += 1;
        }
        let command = self.control.command(issued.command).expect("it is remembered");
        assert_eq!((command.count(Stage::Confirmed), command.in_flight()), (1_000, 50));
        println!(
            "{:<58} {:>9.1} us",
            "one of them sent, proven and followed by the next",
            start.elapsed().as_secs_f64() * 1000.0
        );
    }

    /// As a node does it: with the state diff, while a reader holds the state before.
    fn restart_all(mut self) {
        (1..=FLEET).for_each(|number| _ = self.apply(enrollment(number)));
        for from in (1..=FLEET).step_by(BATCH as usize) {
            self.apply(open(from, BATCH));
            self.apply(record_liveness(self.now, FIRST, from, BATCH, true));
        }
        let issue = IssueCommand::new(CommandKind::Restart, Selector::All, None, Millis::from_secs(120));
        let (change_id, change) = (ChangeId::new([0xff; 16]), Change::IssueCommand(issue));
        let entry = Entry { index: self.next, timestamp: self.now, change_id, fingerprint: 0, change };
        let start = Instant::now();
        let (applied, diff) = self.control.apply_with_diff(&entry);
        let took = start.elapsed().as_secs_f64() * 1000.0;
        assert_eq!((applied.events.len(), diff.objects.len()), (1, FLEET as usize + 1));
        println!("{:<58} {took:>9.1} ms", "restart of all 100,000 agents, with its state diff");
    }

    fn renew(&mut self) {
        self.apply(Change::RenewLease(RenewLease {
            node: NodeId::new(1),
            name: "node-1".parse().expect("a valid node name"),
            generation: Generation::new(1),
            lease: Millis::from_secs(30 * 86_400),
            address: ShortText::truncated("127.0.0.1"),
            version: ShortText::truncated("0.1.0"),
            system: None,
            responses: None,
            events: None,
        }));
    }
}

fn enrollment(number: u32) -> Change {
    Change::EnrollAgent(EnrollAgent {
        registered_from: Some(ShortText::truncated("10.20.30.40")),
        ..EnrollAgent::new(
            format!("workstation-{number:07}").parse().expect("a valid agent name"),
            format!("{number:064x}").parse().expect("a valid key"),
        )
    })
}

fn open(from: u32, count: u32) -> Change {
    let session = |number| OpenSession {
        agent: AgentId::new(number),
        peer: ShortText::truncated("10.20.30.40:51234"),
        version: Some(ShortText::truncated("Wazuh v4.14.7")),
        was_heard: true,
        resume: None,
        startup_at: None,
        counter: None,
    };
    let sessions = (from..from + count).map(session).collect();
    Change::OpenSessions(OpenSessions { node: NodeId::new(1), generation: Generation::new(1), sessions })
}

fn info(number: u32) -> AgentInfo {
    let os = OperatingSystem {
        name: Some(ShortText::truncated("Debian GNU/Linux")),
        version: Some(ShortText::truncated("12 (bookworm)")),
        major: Some(ShortText::truncated("12")),
        codename: Some(ShortText::truncated("bookworm")),
        platform: Some(ShortText::truncated("debian")),
        arch: Some(ShortText::truncated("x86_64")),
        ..OperatingSystem::default()
    };
    AgentInfo {
        version: Some(ShortText::truncated("Wazuh v4.14.7")),
        os: Shared::new(os),
        uname: Some(ShortText::truncated(&format!(
            "Linux |host-{number} |6.1.0-18-amd64 |#1 SMP Debian 6.1.76-1 |x86_64"
        ))),
        config_sum: Some(ShortText::truncated("ab73af41699f13fdd81903b5f23d8d00")),
        merged_sum: Some(ShortText::truncated("d6e3ac3e75ca0319af3e7c262776f331")),
        address: Some(ShortText::truncated("10.20.30.40")),
        ..AgentInfo::default()
    }
}

fn record_liveness(now: Timestamp, epoch: Epoch, from: u32, count: u32, with_info: bool) -> Change {
    let liveness = |number| LivenessUpdate {
        agent: AgentId::new(number),
        epoch,
        keepalive_at: Some(now),
        info: with_info.then(|| info(number)),
        withholds: None,
    };
    Change::RecordLiveness(RecordLiveness { updates: (from..from + count).map(liveness).collect(), refused: None })
}

fn resident_bytes() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages: u64 = statm.split(' ').nth(1).and_then(|pages| pages.parse().ok()).unwrap_or(0);
    pages * 4096
}

fn print_memory(what: &str, empty: u64) {
    let per_agent = (resident_bytes() - empty) / u64::from(AGENTS);
    let is_reached = if per_agent <= PER_AGENT_MAX { "reached" } else { "MISSED" };
    println!("{what:<58} {per_agent:>9} bytes, at most {PER_AGENT_MAX}: {is_reached}");
}

fn main() {
    let mut bench = Bench::new();
    let empty = resident_bytes();

    let start = Instant::now();
    for number in 1..=AGENTS {
        bench.now = bench.now.plus(Millis::new(1));
        bench.apply(enrollment(number));
    }
    println!("{:<58} {:>9.1} us", "enroll one agent, a million times", start.elapsed().as_secs_f64());
    for from in (1..=AGENTS).step_by(BATCH as usize) {
        bench.apply(open(from, BATCH));
        bench.apply(record_liveness(bench.now, FIRST, from, BATCH, true));
    }
    print_memory("memory per agent, active and with a full report", empty);
    for _ in 1..History::LIMIT {
        bench.pass_a_day();
        (1..=AGENTS).step_by(BATCH as usize).for_each(|from| _ = bench.apply(open(from, BATCH)));
    }
    print_memory("memory per agent that reconnected each day for a week", empty);

    bench.timed("keepalives of 25,000 agents in one entry", record_liveness(bench.now, LAST, 1, 25_000, false));
    let opened = bench.timed("10,000 sessions opened in one entry", open(900_000, BATCH));
    assert!(matches!(opened, Outcome::Sessions(results) if matches!(results[0], SessionOutcome::Opened(_))));
    let list = Selector::Agents((1..=COMMANDED).map(AgentId::new).collect());
    let send_within = Millis::from_secs(120);
    let issue = IssueCommand::new(CommandKind::Restart, list, None, send_within);
    let Outcome::Issued(issued) = bench.timed("restart of 50,000 agents in one entry", Change::IssueCommand(issue))
    else {
        panic!("the command was refused")
    };
    assert_eq!(issued.targets.len(), COMMANDED as usize);
    let (epoch, command, attempt) = (LAST, issued.command, Some(1));
    let send = |number| Send { agent: AgentId::new(number), epoch, command, attempt, heard: None };
    bench.timed(
        "50,000 deliveries sent in one entry",
        Change::MarkSent(MarkSent { sends: (1..=COMMANDED).map(send).collect() }),
    );

    bench.roll_out();

    let start = Instant::now();
    let bytes: usize = bench.control.records().map(|record| record.to_bytes().len()).sum();
    let took = start.elapsed().as_secs_f64();
    println!("{:<58} {:>9.1} ms, {} MiB", "all records of a million agents encoded", took * 1000.0, bytes >> 20);

    Bench::new().restart_all();
}
