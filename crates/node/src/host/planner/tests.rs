//! Explores every state that a host can reach. Each step may succeed, or fail before, during or after its effect, and the
//! command may be killed there. Between two commands, the host may reboot, and the operator may run any command.

mod model;

use std::collections::{HashMap, HashSet, VecDeque};
use std::mem::discriminant;

use super::*;
use model::{Command, Effect, World};

/// A host, and the command that is running on it.
type Point = (World, Option<Run>);

const LEAVE: Command = Command::Leave { is_local: false, no_start: false };
const LEAVE_LOCALLY: Command = Command::Leave { is_local: true, no_start: false };
const RETIRE: Command = Command::Leave { is_local: false, no_start: true };
const RETIRE_LOCALLY: Command = Command::Leave { is_local: true, no_start: true };

const COMMANDS: [Command; 9] = [
    Command::SetUp(Origin::Init),
    Command::SetUp(Origin::Join),
    Command::SetUp(Origin::Restore),
    Command::RestoreAnotherBackup,
    Command::Rejoin,
    LEAVE,
    LEAVE_LOCALLY,
    RETIRE,
    RETIRE_LOCALLY,
];

/// What leads from one point to the next.
#[derive(Clone, Copy, Debug)]
#[expect(dead_code, reason = "a failure prints the fields")]
enum Event {
    Command(Command),
    Reboot,
    ManagerToggled,
    AnotherHostJoins,
    Done(Step),
    Failed(Step, Effect),
    Killed(Step, Effect),
    End,
}

fn successors((world, run): &Point) -> Result<Vec<(Event, Point)>, String> {
    world.check_authorities()?;
    let Some(mut run) = run.clone() else {
        check_recovery(world)?;
        let begin = |command| world.begin(command).map(|(world, run)| (Event::Command(command), (world, Some(run))));
        let others = [
            (Event::Reboot, (world.rebooted(), None)),
            (Event::ManagerToggled, (world.toggled(), None)),
            (Event::AnotherHostJoins, (world.grown(), None)),
        ];
        return Ok(COMMANDS.into_iter().filter_map(begin).chain(others).collect());
    };
    let Some(step) = run.next(world.state, world.facts()) else {
        world.check_end(run.goal)?;
        return Ok(vec![(Event::End, (world.after_end(run.goal), None))]);
    };
    run.begin(step);
    let mut next = Vec::new();
    if !world.refuses(step) {
        next.push((Event::Done(step), (world.after(step, Effect::Whole)?, Some(run.clone()))));
    }
    for effect in [Effect::Nothing, Effect::Partial, Effect::Whole] {
        let world = world.after(step, effect)?.after_failure(step, effect);
        next.push((Event::Killed(step, effect), (world.after_exit(), None)));
        let rollback = run.rollback(world.facts().membership);
        next.extend(rollback.map(|rollback| (Event::Failed(step, effect), (world, Some(rollback)))));
    }
    Ok(next)
}

/// Checks that an unfinished command can be repeated, and that the host can leave. Every run that ends is checked too.
fn check_recovery(world: &World) -> Result<(), String> {
    let is_accepted = |command: &Command| world.begin(*command).is_some();
    let repeat = if world.state.is_unfinished() { Command::SetUp(world.facts().origin) } else { LEAVE };
    if !matches!(world.state.stage, Stage::Draft | Stage::Complete) && !is_accepted(&repeat) {
        return Err("the command cannot be repeated".to_owned());
    }
    let can_leave =
        world.state.stage == Stage::Draft || [LEAVE, LEAVE_LOCALLY, RETIRE, RETIRE_LOCALLY].iter().any(is_accepted);
    if can_leave { Ok(()) } else { Err("the host cannot leave".to_owned()) }
}

#[test]
fn every_path_ends_with_a_working_host_and_one_authority() {
    let mut queue: VecDeque<Point> = World::before_muster().into_iter().map(|world| (world, None)).collect();
    let mut paths: HashMap<Point, Option<(Event, Point)>> = queue.iter().map(|point| (point.clone(), None)).collect();
    let (mut steps, mut goals) = (HashSet::new(), HashSet::new());
    while let Some(point) = queue.pop_front() {
        let next = successors(&point).unwrap_or_else(|violation| {
            let back = std::iter::successors(paths[&point].as_ref(), |(_, earlier)| paths[earlier].as_ref());
            let mut lines: Vec<String> = back.map(|(event, _)| format!("{event:?}")).collect();
            lines.reverse();
            panic!("{violation}, after:\n{}\n{:#?}", lines.join("\n"), point.0)
        });
        for (event, reached) in next {
            match (event, &point.1) {
                (Event::Killed(step, _), _) => _ = steps.insert(discriminant(&step)),
                (Event::End, Some(run)) => _ = goals.insert((run.goal, point.0.facts().origin)),
                _ => {}
            }
            paths.entry(reached).or_insert_with_key(|reached| {
                queue.push_back(reached.clone());
                Some((event, point.clone()))
            });
        }
    }
    assert_eq!((steps.len(), goals.len()), (36, 12), "each step fails, and each goal is reached from each origin");
}
