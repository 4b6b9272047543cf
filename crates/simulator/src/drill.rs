//! `muster drill`: a failover test against a running cluster, judged from the outside.
//!
//! `discovery` finds the nodes and their addresses, and `preflight` checks them without a change. `script` then runs the
//! phases with the parts `agents`, `loggers`, `workload`, `faults` and `probes`, which only record what they see. [`judge`]
//! turns these records into a verdict without IO. `leftovers` removes what this run, or a killed one, has created.

mod agents;
mod api;
mod args;
mod destination;
mod discovery;
mod event_counters;
mod faults;
pub mod judge;
mod leftovers;
mod loggers;
mod outage;
mod plan;
mod preflight;
mod probes;
mod real_agents;
mod report;
mod script;
mod target;
mod workload;

use anyhow::Context;
use muster_cli::output::print_message;
use muster_cli::{Exit, Failure, terminal};
use tokio::signal::unix::{Signal, SignalKind, signal};

pub use args::DrillArgs;

use api::Api;
use judge::{Observed, Verdict};
use leftovers::RunName;
use plan::Plan;
use report::Report;
use script::Drill;

/// Runs `muster drill`.
///
/// # Errors
/// Fails if the drill cannot start, or if its verdict is not PASS.
pub async fn run(args: &DrillArgs) -> Result<(), Failure> {
    match execute(args).await.map_err(Failure::of_request)? {
        None | Some(Verdict::Pass) => Ok(()),
        Some(Verdict::Fail) => Err(Failure::message(Exit::Drift, "the cluster failed the drill")),
        Some(Verdict::Inconclusive) => Err(Failure::message(Exit::Other, "the drill was inconclusive")),
    }
}

/// Returns the verdict, or `None` after a dry run.
async fn execute(args: &DrillArgs) -> anyhow::Result<Option<Verdict>> {
    let password = args.enrollment_password()?;
    let api = Api::new(args.cluster.log_in_directly(args.pin_certificate).await?)?;
    let about = discovery::about(&api).await?;
    preflight::check_permissions(&api, about.product, args.fault()).await?;
    let target = discovery::discover(&api, args, about).await?;
    let victims = plan::victims(&target, args)?;
    let leftovers = leftovers::of_ended_runs(&api, target.product).await?;
    preflight::check_tolerance(&api, &target, &victims, args.fault(), &leftovers).await?;
    let obstacles = preflight::check_addresses(&api, &target, password.as_deref()).await?;
    if !obstacles.is_empty() {
        let stopped = Some("no fault was injected, and nothing was changed".to_owned());
        return Report::new(&target, &Observed { obstacles, stopped, ..Observed::default() }).print(args.output);
    }

    let plan = Plan::new(&target, args, &victims, &leftovers);
    if args.dry_run {
        return args.output.print(&plan, &plan.to_string()).map(|()| None);
    }
    print_message(&format!("{plan}\n"));
    if !args.yes {
        terminal::confirm("run the drill")?;
    }
    // Another drill may have started while the question was open.
    let leftovers = leftovers::of_ended_runs(&api, target.product).await?;
    let drill = Drill::new(args, &api, &target, RunName::new(api.cluster_time().await?), password);
    let mut signals = Signals::catch()?;
    let mut interruption = async || {
        signals.next().await;
        drill.until_interruptible().await;
    };
    let stopped = tokio::select! {
        result = drill.perform(&victims, &leftovers) => result.err().map(|error| format!("{error:#}")),
        () = interruption() => Some("the drill was interrupted".to_owned()),
    };
    if let Some(reason) = &stopped {
        drill.note(format!("{reason}; cleaning up"));
    }
    let left_behind = tokio::select! {
        biased; // the fault is undone even if a second signal is already pending
        result = drill.clean_up() => result.err().map(|error| format!("{error:#}")),
        () = interruption() => Some("the cleanup was interrupted: check that all nodes run".to_owned()),
    };
    let observed = Observed { stopped, left_behind, responses: api.responses(), ..drill.observed.take() };
    Report::new(&target, &observed).print(args.output)
}

/// The signals after which the drill cleans up. SIGHUP is one of them, because a fault may end the operator's SSH session.
struct Signals([Signal; 3]);

impl Signals {
    fn catch() -> anyhow::Result<Self> {
        let catch = |kind| signal(kind).context("cannot install a signal handler");
        Ok(Self([catch(SignalKind::interrupt())?, catch(SignalKind::terminate())?, catch(SignalKind::hangup())?]))
    }

    async fn next(&mut self) {
        let [interrupt, terminate, hangup] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    }
}
