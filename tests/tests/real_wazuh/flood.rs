//! One agent sends more events than analysisd may analyse, while another one reports failed logins.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::agent::Agent;
use crate::load::{Load, RATE};
use crate::report::note;
use crate::site::Site;
use crate::wait::until;

const ANALYSISD: &str = "wazuh-analysisd";

/// With the default time frame, analysisd takes 1,000 events at once, and then none for the rest of 10 s.
const LIMIT: &str = "<limits><eps><maximum>100</maximum></eps></limits>";

const FLOOD_SECONDS: usize = 40;

/// Time between two logins. It is a little longer than the time frame, so that they meet each part of it.
const LOGIN_INTERVAL: Duration = Duration::from_millis(10_250);

/// Longest time from the line in the log of the agent to its alert in the file of the manager.
const MAX_DELAY: Duration = Duration::from_secs(15);

/// Longest time from the start of the flood to its problem.
const PROBLEM_WITHIN: Duration = Duration::from_secs(180);

/// The alerts of the quiet agent are on time, all events arrive, and a problem names the noisy agent until then.
pub(crate) fn beside_a_quiet_agent(site: &mut Site) -> Result<()> {
    let (site, quiet) = (&*site, site.enroll("quiet")?);
    let (host, noisy) = (&site.managers[0].host, &site.agents[0]);
    fs::write(
        host.path("etc/ossec.conf"),
        host.read("etc/ossec.conf").replacen("</global>", &format!("{LIMIT}</global>"), 1),
    )?;
    host.machine()?.end(&host.pid(ANALYSISD)?, "TERM")?;
    host.run(ANALYSISD, &[])?;
    until("the limit of analysisd", || {
        host.read("logs/ossec.log").contains("EPS limit enabled").then_some(()).context("its log has none")
    })?;
    quiet.start()?;
    site.alert(&quiet, "plain")?;

    let is_over = AtomicBool::new(false);
    let (arrivals, delays) = thread::scope(|scope| {
        let logins = scope.spawn(|| fail_logins(site, &quiet, &is_over));
        let arrivals = flood(site, noisy);
        is_over.store(true, Ordering::SeqCst);
        (arrivals, logins.join().expect("the logins do not panic"))
    });
    let mut delays = delays?;
    delays.sort();
    let (median, longest) = (delays[delays.len() / 2], delays[delays.len() - 1]);
    note(&format!(
        "{} logins beside the flood: alerts after {median:.1?} (median), at most {longest:.1?}",
        delays.len()
    ));
    arrivals?;
    ensure!(longest <= MAX_DELAY, "the alerts came after {delays:.1?}");
    site.node().until_response("/v1/problems", PROBLEM_WITHIN, |body| late_events(body).is_none()).map(drop)
}

/// Sends the flood, checks its problem, and waits until all its events have arrived.
fn flood(site: &Site, noisy: &Agent) -> Result<()> {
    let (began, mut load) = (Instant::now(), Load::start(noisy, &site.managers[0])?);
    load.run_for(FLOOD_SECONDS)?;
    let sent = load.stop()?;
    let left = PROBLEM_WITHIN.saturating_sub(began.elapsed());
    let problems = site.node().until_response("/v1/problems", left, |body| late_events(body).is_some())?;
    let detail = late_events(&problems).unwrap_or_default();
    note(&format!("late_events after {:.0?}: {detail}", began.elapsed()));
    ensure!(detail.contains(&format!("backlog: agent {} (", noisy.id)), "it does not name the noisy agent first");

    load.settle()?;
    let (lost, repeated, took) = (load.missing(0..sent), load.repeated(), began.elapsed());
    note(&format!(
        "flood of {sent} events at {RATE} per second: {lost} lost, {repeated} repeated, over after {took:.0?}"
    ));
    ensure!(lost == 0 && repeated == 0, "{lost} events are lost, and {repeated} are repeated");
    Ok(())
}

/// Logs failed logins until the flood is over, and returns the delay of each alert.
fn fail_logins(site: &Site, agent: &Agent, is_over: &AtomicBool) -> Result<Vec<Duration>> {
    let fail_login = |number: u32| {
        // Each has its own address, so that no rule combines them.
        let line =
            format!("Jan  1 00:00:00 machine sshd[9]: Failed password for root from 192.0.2.{number} port 9 ssh2");
        let began = Instant::now();
        agent.host.append("probe/lines.log", &line)?;
        until(&format!("the alert of `{line}`"), || {
            let alerts = site.alerts(|alert| alert["full_log"] == *line && alert["rule"]["id"] == "5760");
            ensure!(!alerts.is_empty(), "there is none");
            Ok(began.elapsed())
        })
    };
    thread::scope(|scope| {
        let mut logins = Vec::new();
        while logins.is_empty() || !is_over.load(Ordering::SeqCst) {
            let number = logins.len() as u32 + 1;
            logins.push(scope.spawn(move || fail_login(number)));
            thread::sleep(LOGIN_INTERVAL);
        }
        logins.into_iter().map(|login| login.join().expect("the login does not panic")).collect()
    })
}

/// Returns the text of the problem `late_events`, if a response has it.
fn late_events(body: &Value) -> Option<&str> {
    body["problems"].as_array()?.iter().find(|problem| problem["kind"] == "late_events")?["detail"].as_str()
}
