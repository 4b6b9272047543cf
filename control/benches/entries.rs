//! How long the most expensive entry of each kind keeps other writes waiting, with 100,000 agents.
//!
//! Prints a table, and fails if an entry takes more than a second, or if an input of an ordinary fleet is always refused.
//! Arguments select shapes by their names, and rows by a part of their text. A number sets the number of agents.

#[path = "../tests/cost/inputs/mod.rs"]
mod inputs;

use std::process::ExitCode;
use std::time::Duration;

use inputs::{Fleet, Measurement, Shape};

/// The allocator of the `muster` binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const LIMIT: Duration = Duration::from_secs(1);

/// Groups per agent for which the limit of work must be enough to assign or remove all agents in one change.
const ORDINARY_GROUPS: usize = 10;

/// Each shape has one size near its limit.
const SHAPES: [(&str, Shape); 3] = [
    ("many-objects", Shape { agents: 100_000, groups: 4, commands: 1, objects: 9_500, size: 1.0 }),
    ("many-commands", Shape { agents: 100_000, groups: 4, commands: 19, objects: 500, size: 1.0 }),
    ("many-groups", Shape { agents: 100_000, groups: 127, commands: 1, objects: 500, size: 1.0 }),
];

fn main() -> ExitCode {
    let arguments = std::env::args().skip(1).filter(|argument| !argument.starts_with("--"));
    let (numbers, names): (Vec<_>, Vec<_>) = arguments.partition(|it| it.parse::<usize>().is_ok());
    let (shapes, filters): (Vec<_>, Vec<_>) =
        names.into_iter().partition(|it| SHAPES.iter().any(|(name, _)| name == it));
    let mut status = ExitCode::SUCCESS;
    for (name, shape) in SHAPES.into_iter().filter(|(name, _)| shapes.is_empty() || shapes.iter().any(|it| it == name))
    {
        let shape = Shape { agents: numbers.first().and_then(|it| it.parse().ok()).unwrap_or(shape.agents), ..shape };
        println!("{name}: {shape:?}\n    time  counted   size  input");
        let fleet = Fleet::new(shape);
        for input in
            inputs::all().filter(|input| filters.is_empty() || filters.iter().any(|it| input.name.contains(it)))
        {
            for Measurement { options, percent, slowest, .. } in input.measure(&fleet) {
                let is_missed = slowest.time > LIMIT || (percent <= 0.0 && shape.groups <= ORDINARY_GROUPS);
                let verdict = if is_missed { "MISSED: " } else { "" };
                let refused = if percent > 0.0 { "" } else { ", refused at any size" };
                let options = options.map(|options| format!(" ({options:?})")).unwrap_or_default();
                let name = input.name.replace('\n', " ");
                let (time, counted) = (slowest.time.as_millis(), slowest.work / 1_000_000);
                println!("{time:>5} ms {counted:>5} ms {percent:>4.0} %  {verdict}{name}{options}{refused}");
                if is_missed {
                    status = ExitCode::FAILURE;
                }
            }
        }
    }
    status
}
