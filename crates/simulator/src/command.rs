//! `muster simulate`: runs the agents and prints the summary.

pub(crate) mod args;
mod help;
mod identities;
pub(crate) mod limits;
mod progress;

use std::future::Future;
use std::pin::Pin;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use muster_cli::input::UsageError;
use muster_cli::input::local_path::is_stream;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{interval, sleep};

use crate::fleet::Fleet;
use crate::fleet::fault_profile::FaultProfile;
use crate::fleet::mover::Mover;
use crate::fleet::spec::FleetMember;
use crate::stats::StatsSnapshot;
use args::SimulateArgs;
use identities::identities;
use progress::{DISPLAY_INTERVAL, Report, write_each};

/// Time for the shutdown messages at the end of a run.
const GRACE: Duration = Duration::from_secs(5);

/// Future that completes on SIGINT or SIGTERM.
pub(crate) type Interrupt = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Runs simulated agents. Prints the progress to standard error and the totals to standard output.
///
/// # Errors
/// Fails if arguments conflict, the system allows fewer open files or ports, the file with identities is not usable, or
/// an enrollment fails. In the last case, the totals are printed too.
pub async fn run(args: SimulateArgs) -> anyhow::Result<()> {
    args.check()?;
    let needs_file =
        UsageError("standard output has the totals, so --keys and --each need a file instead of -".to_owned());
    ensure!(![&args.keys, &args.each].into_iter().flatten().any(|path| is_stream(path)), needs_file);
    let mut interrupt = interrupt()?;
    let mut report = Report::new(args.seed.unwrap_or_else(rand::random));
    let spec = args.spec(report.seed);
    let clones: f64 =
        spec.shares.iter().filter(|share| share.profile == FaultProfile::Clones).map(|share| share.percent).sum();
    limits::allow_agents((args.agents as f64 * (1.0 + clones / 100.0)).ceil() as usize)?;
    if !spec.is_on_loopback() {
        limits::ensure_ports(spec.ports(args.agents), spec.servers().len(), spec.sources.len())?;
    }
    let enroller = spec.enroller.as_ref();
    let Some(identities) = identities(&args, enroller, &mut report, &mut interrupt).await? else {
        println!("{}", report.summary(None, &[]));
        return Ok(());
    };
    report.launched = Instant::now();
    let roles = spec.assign(identities);
    let fleet = Fleet::of(roles.iter().map(|role| role.member.clone()));
    watch(&fleet, &roles, &args, &mut report, &mut interrupt).await;
    // Read the counters once, because the agents still run. The totals must match the counters of the single agents.
    let seen: Vec<StatsSnapshot> = fleet.agents().iter().map(|agent| agent.stats().seen()).collect();
    report.fewest_online = report.all_online_after.map(|_| fleet.stats().fewest_online());
    let summary = report.summary(Some(&seen), &roles);
    let written = args.each.as_deref().map_or(Ok(()), |file| write_each(file, &seen, &roles));
    fleet.stop(GRACE).await;
    println!("{summary}");
    written?;
    ensure!(report.enroll_failures == 0, "{} agents failed to enroll", report.enroll_failures);
    Ok(())
}

fn interrupt() -> anyhow::Result<Interrupt> {
    let [mut ctrl_c, mut kill] = [
        signal(SignalKind::interrupt()).context("cannot install the handler for SIGINT")?,
        signal(SignalKind::terminate()).context("cannot install the handler for SIGTERM")?,
    ];
    Ok(Box::pin(async move {
        tokio::select! {
            _ = ctrl_c.recv() => {}
            _ = kill.recv() => {}
        }
    }))
}

/// Moves the agents and prints the progress, until the duration is over or the user interrupts the run.
async fn watch(
    fleet: &Fleet,
    roles: &[FleetMember],
    args: &SimulateArgs,
    report: &mut Report,
    interrupt: &mut Interrupt,
) {
    let mover = Mover::new(args.move_rate, report.seed).run(fleet);
    let staying = roles.iter().filter(|role| role.stays()).count() as u64;
    let end = async {
        match args.duration {
            Some(duration) => sleep(duration).await,
            None => std::future::pending().await,
        }
    };
    tokio::pin!(mover, end);
    let mut lines = interval(DISPLAY_INTERVAL);
    lines.tick().await;
    loop {
        tokio::select! {
            () = fleet.stats().until(|stats| stats.online() >= staying), if report.all_online_after.is_none() => {
                report.all_online_after = Some(report.launched.elapsed());
                fleet.stats().reset_fewest_online();
                eprintln!("{}", report.line(fleet));
            }
            _ = lines.tick() => eprintln!("{}", report.line(fleet)),
            never = &mut mover => match never {},
            () = &mut end => return,
            () = &mut *interrupt => return,
        }
    }
}
