//! Checks that ten times the input costs about ten times as much, for each kind of change.
//!
//! The inputs are those of the benchmark `entries`, at two small sizes. A cost may grow faster only if the entry counts this
//! work, because only counted work has a limit.

mod inputs;

use std::time::Duration;

use crate::inputs::{Cost, Fleet, Shape};

const SMALL: Shape = Shape { agents: 120, groups: 4, commands: 1, objects: 19, size: 0.002 };
const LARGE: Shape = Shape { agents: 1_200, objects: 190, size: 0.02, ..SMALL };

/// Allowance for sorting, for the processor's caches and for other processes. Quadratic work exceeds it three times.
const TOLERANCE: f64 = 3.0;

/// CPU time below which a measurement says nothing.
const RESOLUTION: Duration = Duration::from_millis(1);

#[test]
fn cost_of_each_change_grows_like_its_input() {
    assert_linear(|name| name.starts_with("Change::"));
}

#[test]
fn cost_of_each_step_and_timer_grows_like_its_input() {
    assert_linear(|name| !name.starts_with("Change::"));
}

fn assert_linear(is_selected: fn(&str) -> bool) {
    let (small, large) = (Fleet::new(SMALL), Fleet::new(LARGE));
    let mut too_steep = Vec::new();
    for input in inputs::all().filter(|input| is_selected(input.name)) {
        for (small, large) in input.measure(&small).iter().zip(input.measure(&large)) {
            let line = format!("{} {:?}: {:?}, then {:?}", input.name, large.options, small.total, large.total);
            println!("{line}");
            assert!(small.percent > 0.0 && large.percent > 0.0, "{} is refused at any size", input.name);
            if !is_linear(small.total, large.total) {
                too_steep.push(line);
            }
        }
    }
    assert!(too_steep.is_empty(), "make these linear, or count their work in cost.rs:\n{}", too_steep.join("\n"));
}

fn is_linear(small: Cost, large: Cost) -> bool {
    let counted_growth = large.work as f64 / small.work.max(1) as f64;
    large.time <= small.time.max(RESOLUTION).mul_f64(TOLERANCE * counted_growth.clamp(10.0, 1_000.0))
}
