//! Loss of alerts while the disk with a manager's logs is full.
//!
//! analysisd accepts events although it cannot write their alerts, so only the node can prevent the loss.

use std::collections::HashSet;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::agent::Agent;
use crate::manager::Manager;
use crate::report::note;
use crate::site::Site;
use crate::wait::{throughout, until, until_within};

/// Time between two log lines of the agent.
const LINE_INTERVAL: Duration = Duration::from_millis(100);

/// Longest time whose alerts may be lost.
const MAX_LOSS: Duration = Duration::from_secs(10);

/// Time before the disk fills. Agents move only to a node that has reached its analysisd for this long.
const HEALTHY_TIME: Duration = Duration::from_secs(30);

/// Time for which the disk is full.
const OUTAGE: Duration = Duration::from_secs(30);

/// Time after the last line within which its alert, and those of the events in the spool, must arrive.
const SETTLE_TIME: Duration = Duration::from_secs(30);

/// Kind of the log lines that are counted.
const KIND: &str = "counted";

/// The file that fills the disk.
const FILLER: &str = "logs/filler";

/// Moves the logs of the first manager, which must not run yet, to a small disk. The disk ends with the machine.
pub(crate) fn mount_small_disk(site: &Site) -> Result<()> {
    let host = &site.managers[0].host;
    // The working directory stays on the previous disk.
    let script = r#"cd "$0" && mount -t tmpfs -o size=128m logs "$0" && cp -aT . "$0""#;
    host.machine()?.run("sh", &["-c", script, &host.path("logs")]).map(drop)
}

/// Fills the disk of [`mount_small_disk`] while the agent of that host logs lines, and frees the space again.
pub(crate) fn fill_and_free(site: &mut Site) -> Result<()> {
    let (manager, agent) = (&site.managers[0], &site.agents[0]);
    until_host_serves(site, manager, agent)?;
    throughout(HEALTHY_TIME, || {
        ensure!(site.manager_of(agent)?.host.name == manager.host.name, "{} has left a healthy host", agent.name);
        Ok(())
    })?;
    let (lines, moved_after) = log_during(agent, || {
        until("the first counted alert", || {
            ensure!(!alerted_lines(site).is_empty(), "no host has one");
            Ok(())
        })?;
        fill(manager)?;
        let moved_after = watch_move(manager, agent);
        manager.host.machine()?.run("rm", &[&manager.host.path(FILLER)])?;
        moved_after
    })?;

    let lost = count_lost(site, &lines);
    let loss = LINE_INTERVAL * u32::try_from(lost)?;
    let outcome = moved_after.map_or("stayed".to_owned(), |time| format!("moved after {:.1} s", time.as_secs_f64()));
    note(&format!(
        "full disk for {} s: {lost} of {} alerts lost ({:.1} s), the agent {outcome}",
        OUTAGE.as_secs(),
        lines.len(),
        loss.as_secs_f64()
    ));
    until_host_serves(site, manager, agent).context("after space was freed")?;
    ensure!(loss <= MAX_LOSS, "the alerts of {loss:?} are lost, expected at most {MAX_LOSS:?}");
    ensure!(moved_after.is_some(), "{} was on no other host after {OUTAGE:?}", agent.name);
    Ok(())
}

fn fill(manager: &Manager) -> Result<()> {
    // The count protects the real disk if the small disk is missing.
    let arguments = ["if=/dev/zero", &format!("of={}", manager.host.path(FILLER)), "bs=1M", "count=256"];
    let (_, output) = manager.host.machine()?.try_run("dd", &arguments)?;
    ensure!(output.contains("No space left"), "the disk is not full: {output}");
    Ok(())
}

/// Watches the agent for [`OUTAGE`], and returns the time from which it stayed on another host.
fn watch_move(manager: &Manager, agent: &Agent) -> Result<Option<Duration>> {
    let (start, mut moved_after) = (Instant::now(), None);
    throughout(OUTAGE, || {
        let is_elsewhere = agent.server().is_ok_and(|server| server != manager.host.address());
        moved_after = is_elsewhere.then(|| moved_after.unwrap_or_else(|| start.elapsed()));
        Ok(())
    })?;
    Ok(moved_after)
}

/// Writes numbered log lines on the agent while `step` runs, and returns them with the value of `step`.
fn log_during<T>(agent: &Agent, step: impl FnOnce() -> Result<T>) -> Result<(Vec<String>, T)> {
    thread::scope(|scope| {
        let (running, ended) = mpsc::channel::<()>();
        let writer = scope.spawn(move || {
            let (mut lines, mut due) = (Vec::new(), Instant::now());
            while ended.recv_timeout(due.saturating_duration_since(Instant::now())) == Err(RecvTimeoutError::Timeout) {
                lines.push(agent.log(KIND)?);
                due += LINE_INTERVAL;
            }
            anyhow::Ok(lines)
        });
        let value = step();
        drop(running);
        Ok((writer.join().expect("the writer does not panic")?, value?))
    })
}

/// Returns how many lines have no alert on any host within [`SETTLE_TIME`].
fn count_lost(site: &Site, lines: &[String]) -> usize {
    let mut lost = lines.len();
    // The timeout is no failure, because some loss is allowed.
    let _ = until_within("an alert for each line", SETTLE_TIME, || {
        let alerted = alerted_lines(site);
        lost = lines.iter().filter(|line| !alerted.contains(*line)).count();
        ensure!(lost == 0, "{lost} are missing");
        Ok(())
    });
    lost
}

fn alerted_lines(site: &Site) -> HashSet<String> {
    let alerts = site.alerts(|alert| alert["data"]["kind"] == KIND);
    alerts.iter().filter_map(|alert| alert["full_log"].as_str().map(str::to_owned)).collect()
}

/// Waits until the agent's first server accepts the agent, and writes an alert about a new line.
fn until_host_serves(site: &Site, manager: &Manager, agent: &Agent) -> Result<()> {
    let mut lines = Vec::new();
    until(&format!("an alert about {} on {}", agent.name, manager.host.name), || {
        let current = &site.manager_of(agent)?.host.name;
        if *current != manager.host.name {
            // After a restart, an agent tries its first server. By itself, it returns only after minutes.
            agent.host.control("restart")?;
        }
        // One line is not enough: analysisd appends the next alert to an alert that the full disk has cut off.
        lines.push(agent.log("plain")?);
        let has_alert = manager.alerts().iter().any(|alert| lines.iter().any(|line| alert["full_log"] == **line));
        ensure!(has_alert, "there is none, and the agent was on {current}");
        Ok(())
    })
}
