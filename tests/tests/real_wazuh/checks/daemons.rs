//! Daemons that stop while their agent stays connected, in a staged change and outside of one.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::agent::{Agent, unique_number};
use crate::report;
use crate::site::Site;
use crate::wait::{for_all, until, until_within};

const COLLECTOR: &str = "wazuh-logcollector";
const MODULES: &str = "wazuh-modulesd";

/// The daemons that a reload starts again.
const DAEMONS: [&str; 4] = ["wazuh-execd", "wazuh-syscheckd", COLLECTOR, MODULES];

const SOAK_SECONDS: u64 = 20;
const REPORT_WITHIN_SECONDS: u64 = 45;

/// Delay of each daemon of a slow agent. Together they need longer than the soak time.
const SLOW_START_SECONDS: u64 = 8;

const DEADLINE: Duration = Duration::from_secs(240);

const JSON: &str = "Content-Type: application/json";

/// Puts all agents into the default group, and starts them with its files.
pub(crate) fn start_in_one_group(site: &mut Site) -> Result<()> {
    site.node().request("PUT", &format!("/agents/{}/group/default", site.agents[0].id), &[])?;
    let version = Version::new("");
    version.create(site, &Value::Null)?;
    for_all(&site.agents, Agent::start)?;
    site.agents.iter().try_for_each(|agent| {
        until(&format!("the first version on {}", agent.name), || {
            shared_config(agent).contains(&version.mark).then_some(()).context("it has another one")
        })?;
        until_collecting(site, agent)
    })
}

pub(super) fn unknown_target(site: &mut Site) -> Result<()> {
    is_rolled_back(site, &Version::with_log("syslog", "/var/log/none.log", "<target>archive</target>"), COLLECTOR)
}

/// A `%` makes the name a pattern for dates, and this one has no date.
pub(super) fn percent_sign(site: &mut Site) -> Result<()> {
    is_rolled_back(site, &Version::with_log("syslog", "/var/log/above-90%.log", ""), COLLECTOR)
}

pub(super) fn relative_multilog(site: &mut Site) -> Result<()> {
    is_rolled_back(site, &Version::with_log("djb-multilog", "app/current", ""), COLLECTOR)
}

/// The process of the collector stays, and waits for a writer.
pub(super) fn named_pipe(site: &mut Site) -> Result<()> {
    let pipe = site.root().join("pipe").display().to_string();
    site.agents[0].host.machine()?.run("mkfifo", &[&pipe])?;
    is_rolled_back(site, &Version::with_log("syslog", &pipe, ""), COLLECTOR)
}

/// The daemon answers for some seconds, until its scan reaches the variable that is no text.
pub(super) fn number_in_policy(site: &mut Site) -> Result<()> {
    let policy = "policy: { id: ports, name: Ports, file: ports.yml, description: Ports }\n\
                  variables: { $port: 22 }\n\
                  checks: [{ id: 7, title: Port, condition: all, rules: ['f:/run/$port'] }]\n";
    let mut version = Version::new("<sca><policies><policy>etc/shared/ports.yml</policy></policies></sca>");
    version.files.push(json!({ "path": "ports.yml", "text": policy }));
    is_rolled_back(site, &version, MODULES)
}

pub(super) fn disabled_scans(site: &mut Site) -> Result<()> {
    let sections = "<syscheck><disabled>yes</disabled></syscheck><rootcheck><disabled>yes</disabled></rootcheck>\
                    <sca><enabled>no</enabled></sca><wodle name=\"syscollector\"><disabled>yes</disabled></wodle>";
    is_confirmed(site, &Version::new(sections))
}

pub(super) fn slow_agents(site: &mut Site) -> Result<()> {
    let programs = || site.agents.iter().flat_map(|agent| DAEMONS.map(|daemon| (&agent.host, format!("bin/{daemon}"))));
    // A reload first calls each program with `-t`, while the old daemons still answer.
    let script = format!("#!/bin/sh\n[ \"$1\" = -t ] || sleep {SLOW_START_SECONDS}\nexec \"$0.real\" \"$@\"\n");
    for (host, program) in programs() {
        fs::rename(host.path(&program), host.path(&format!("{program}.real")))?;
        host.write(&program, "root", "750", &script)?;
    }
    let result = is_confirmed(site, &Version::with_log("syslog", "/var/log/none.log", "<target>agent</target>"));
    for (host, program) in programs() {
        fs::rename(host.path(&format!("{program}.real")), host.path(&program))?;
    }
    result
}

pub(super) fn killed_collector(site: &mut Site) -> Result<()> {
    let (agent, node) = (&site.agents[0], site.node());
    let until_shown = |expected: bool| -> Result<()> {
        node.until_response("/v1/problems", DEADLINE, |body| {
            let problems = body["problems"].as_array();
            problems.is_some_and(|all| all.iter().any(|problem| problem["kind"] == "stopped_collector") == expected)
        })?;
        let (shown, problems) = (node.command(&["agents", "show", &agent.id])?, node.command(&["problems"])?);
        ensure!(shown.contains("active") && shown.contains("log collector is not responding") == expected, "{shown}");
        let is_listed = problems.lines().any(|line| line.contains("stopped_collector") && line.contains(&agent.name));
        ensure!(is_listed == expected, "{problems}");
        Ok(())
    };
    // In an older session, the next question can be ten minutes away.
    agent.host.control("restart")?;
    until_collecting(site, agent)?;
    until_shown(false)?;
    agent.host.machine()?.end(&agent.host.pid(COLLECTOR)?, "KILL")?;
    let killed = Instant::now();
    until_shown(true)?;
    report::note(&format!("a collector that is killed in a new session is shown after {:.0?}", killed.elapsed()));
    agent.host.control("start")?;
    until_shown(false)?;
    until_collecting(site, agent)
}

/// Checks that only the canary gets the version, that it fails because of this daemon, and that it recovers.
fn is_rolled_back(site: &Site, version: &Version, daemon: &str) -> Result<()> {
    let before = for_all(&site.agents, |agent| Ok((shared_config(agent), processes(agent)?)))?;
    let began = Instant::now();
    let result = version.stage(site)?;
    let rolled_back = began.elapsed();
    ensure!(result["command"]["outcome"] == "rolled_back" && result["command"]["stages"]["failed"] == 1, "{result}");
    for (agent, (config, pids)) in site.agents.iter().zip(before) {
        let delivery = delivery_to(agent, &result)?;
        let has_received = agent.host.read("logs/ossec.log").contains(&version.mark);
        if delivery["stage"] == "failed" {
            let names_daemon = delivery["answer"].as_str().is_some_and(|silent| silent.contains(daemon));
            ensure!(delivery["reason"] == "daemons_silent" && names_daemon, "{delivery}");
            ensure!(has_received, "the log of the canary {} does not have the version", agent.name);
        } else {
            ensure!(delivery["stage"] == "cancelled", "{delivery}");
            ensure!(!has_received && processes(agent)? == pids, "{} got the version, or has reloaded", agent.name);
        }
        until(&format!("the old file on {}", agent.name), || {
            (shared_config(agent) == config).then_some(()).context("it has another one")
        })?;
        until_collecting(site, agent)?;
    }
    report::note(&format!("{daemon} stops: rollback after {rolled_back:.0?}, alerts after {:.0?}", began.elapsed()));
    Ok(())
}

/// Checks that all agents confirm the version, and that their new daemons run by then.
fn is_confirmed(site: &Site, version: &Version) -> Result<()> {
    let before = for_all(&site.agents, processes)?;
    let result = version.stage(site)?;
    for (agent, old) in site.agents.iter().zip(before) {
        let delivery = delivery_to(agent, &result)?;
        ensure!(delivery["stage"] == "confirmed" && delivery["reason"] == "daemons_answered", "{result}");
        ensure!(shared_config(agent).contains(&version.mark), "{} does not have the version", agent.name);
        ensure!(processes(agent)?.iter().all(|pid| !old.contains(pid)), "{} has old daemons", agent.name);
    }
    site.agents.iter().try_for_each(|agent| until_collecting(site, agent))
}

/// Waits until the agent has finished its reloads, all its daemons run, and a new log line has raised an alert.
fn until_collecting(site: &Site, agent: &Agent) -> Result<()> {
    until_within(&format!("all daemons of {}", agent.name), DEADLINE, || {
        let programs = agent.host.machine()?.run("ps", &["-eo", "comm"])?;
        ensure!(!programs.contains("wazuh-control"), "it reloads");
        processes(agent)
    })?;
    // A collector that has just started can skip a line.
    let mut lines = Vec::new();
    until(&format!("an alert of {}", agent.name), || {
        lines.push(agent.log("plain")?);
        let alerts = site.alerts(|alert| lines.iter().any(|line| alert["full_log"] == **line));
        ensure!(!alerts.is_empty(), "no host has one");
        Ok(())
    })
}

fn processes(agent: &Agent) -> Result<Vec<String>> {
    DAEMONS.iter().map(|daemon| agent.host.pid(daemon)).collect()
}

fn shared_config(agent: &Agent) -> String {
    agent.host.read("etc/shared/agent.conf")
}

fn delivery_to<'a>(agent: &Agent, result: &'a Value) -> Result<&'a Value> {
    let mut deliveries = result["deliveries"].as_array().into_iter().flatten();
    deliveries.find(|delivery| delivery["agent"] == *agent.id).with_context(|| format!("no {}: {result}", agent.id))
}

/// A version of the default group.
struct Version {
    /// A text that only this version has.
    mark: String,
    config: String,
    files: Vec<Value>,
}

impl Version {
    fn new(sections: &str) -> Self {
        let mark = format!("version-{}", unique_number());
        let config = format!("<!-- {mark} -->\n<agent_config>\n{sections}\n</agent_config>\n");
        Self { mark, files: vec![json!({ "path": "agent.conf", "text": config })], config }
    }

    fn with_log(format: &str, location: &str, options: &str) -> Self {
        Self::new(&format!(
            "<localfile><log_format>{format}</log_format><location>{location}</location>{options}</localfile>"
        ))
    }

    /// Creates the version, which the checks of Wazuh and muster must accept, and returns the response.
    fn create(&self, site: &Site, plan: &Value) -> Result<Value> {
        let manager = &site.managers[0].host;
        manager.write("tmp/agent.conf", "wazuh", "660", &self.config)?;
        manager.run("verify-agent-conf", &["-f", &manager.path("tmp/agent.conf")])?;
        let body = json!({ "files": self.files, "rollout": plan }).to_string();
        site.node().request("POST", "/v1/groups/default/versions", &["-H", JSON, "--data-binary", &body])
    }

    /// Stages the version, and returns the command with its deliveries after the end.
    fn stage(&self, site: &Site) -> Result<Value> {
        let plan = json!({ "canary": 1, "soak_seconds": SOAK_SECONDS, "report_within_seconds": REPORT_WITHIN_SECONDS });
        let staged = self.create(site, &plan)?;
        let command = staged["command"].as_u64().with_context(|| format!("the version is not staged: {staged}"))?;
        site.node()
            .until_response(&format!("/v1/commands/{command}"), DEADLINE, |body| body["command"]["finished"] == true)
    }
}
