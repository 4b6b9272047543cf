//! Checks that the state machine accepts the inputs that the benchmark `entries` measures.

mod inputs;

use crate::inputs::{Fleet, Shape};

#[test]
#[ignore = "slow"]
fn most_expensive_input_of_each_kind_is_accepted() {
    assert_accepted(|name| name.starts_with("Change::"));
}

#[test]
#[ignore = "slow"]
fn most_expensive_steps_parts_and_timers_are_accepted() {
    assert_accepted(|name| !name.starts_with("Change::"));
}

fn assert_accepted(is_selected: fn(&str) -> bool) {
    let fleet = Fleet::new(Shape { agents: 8_000, connected: 5_000, groups: 4, commands: 1, objects: 500 });
    for input in inputs::all().filter(|input| is_selected(input.name)) {
        println!("{}", input.name);
        // Without optimization, the full sizes take too long. The benchmark checks them in the same way.
        input.run(&fleet, 0.1, |control, entry| control.apply(entry).outcome);
    }
}
