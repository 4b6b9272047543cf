//! How long the most expensive entry of each kind keeps other writes waiting, with 100,000 agents.
//!
//! Prints a table, and fails if an entry takes more than a second.
//! Arguments select shapes by their names, and rows by a part of their text.

#[path = "../tests/cost/inputs/mod.rs"]
mod inputs;

use std::process::ExitCode;
use std::time::Duration;

use inputs::{Fleet, Shape};
use muster_control::Change;

/// The allocator of the `muster` binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const LIMIT: Duration = Duration::from_secs(1);

/// Each shape has one size near its limit.
const SHAPES: [(&str, Shape); 3] = [
    ("many-objects", Shape { agents: 100_000, connected: 100_000, groups: 4, commands: 1, objects: 9_500 }),
    ("many-commands", Shape { agents: 100_000, connected: 100_000, groups: 4, commands: 19, objects: 500 }),
    ("many-groups", Shape { agents: 100_000, connected: 100_000, groups: 127, commands: 1, objects: 500 }),
];

/// Returns the CPU time of this thread. Unlike the wall time, it hardly depends on other processes.
fn cpu_time() -> Duration {
    std::thread::yield_now(); // the scheduler then updates the figure
    let stats = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux has this file");
    Duration::from_nanos(stats.split(' ').next().and_then(|nanos| nanos.parse().ok()).expect("a number"))
}

fn main() -> ExitCode {
    let arguments = std::env::args().skip(1).filter(|argument| !argument.starts_with("--"));
    let (shapes, filters): (Vec<_>, Vec<_>) = arguments.partition(|it| SHAPES.iter().any(|(name, _)| name == it));
    let mut status = ExitCode::SUCCESS;
    for (name, shape) in SHAPES.into_iter().filter(|(name, _)| shapes.is_empty() || shapes.iter().any(|it| it == name))
    {
        println!("{name}: {shape:?}\n    time   size  input");
        let fleet = Fleet::new(shape);
        for input in
            inputs::all().filter(|input| filters.is_empty() || filters.iter().any(|it| input.name.contains(it)))
        {
            let mut longest = Duration::ZERO;
            let percent = input.run(&fleet, 1.0, |control, entry| {
                // As in a node: the entry is decoded, a reader holds the state before it, and watches get the diff.
                let (bytes, _held) = (entry.change.to_bytes(), control.clone());
                let start = cpu_time();
                let change = Change::from_bytes(&bytes).expect("just encoded");
                let (applied, _diff) = control.apply_with_diff(&muster_control::Entry { change, ..*entry });
                longest = longest.max(cpu_time() - start);
                applied.outcome
            });
            let verdict = if longest > LIMIT { "MISSED: " } else { "" };
            println!("{:>5} ms {percent:>4.0} %  {verdict}{}", longest.as_millis(), input.name.replace('\n', " "));
            if longest > LIMIT {
                status = ExitCode::FAILURE;
            }
        }
    }
    status
}
