//! Daemons that stop while their agent stays connected, in a staged change and outside of one.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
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

/// Reasons of a confirmed delivery: the strongest evidence, and the weaker one.
const PROVEN: &str = "daemons_answered";
const SOAKED: &str = "soaked";

/// Starts the agent in `$0` by hand, on a machine on which its scripts find systemd and an inactive unit.
///
/// The machine has its own mounts, and its new `/run` hides the sockets of a real systemd. `systemctl` is a substitute.
const START_OUTSIDE_OF_SYSTEMD: &str = r#"set -e
    mount -t tmpfs none /run
    mkdir -p /run/systemd/system /run/bin
    printf '#!/bin/sh\necho inactive\nexit 3\n' > /run/bin/systemctl
    chmod 755 /run/bin/systemctl
    echo systemd > /run/comm
    mount --bind /run/comm /proc/1/comm
    PATH=/run/bin:$PATH "$0/bin/wazuh-control" start"#;

/// Puts all agents into the default group, and starts them with its files.
pub(crate) fn start_in_one_group(site: &mut Site) -> Result<()> {
    site.node().request("PUT", &format!("/agents/{}/group/default", site.agents[0].id), &[])?;
    let version = Version::new("");
    version.create(site, &Value::Null, "")?;
    for_all(&site.agents, Agent::start)?;
    until_loaded(site, &version)
}

fn until_loaded(site: &Site, version: &Version) -> Result<()> {
    site.agents.iter().try_for_each(|agent| {
        until(&format!("{} on {}", version.mark, agent.name), || {
            shared_config(agent).contains(&version.mark).then_some(()).context("it has another one")
        })?;
        until_collecting(site, agent)
    })
}

pub(super) fn unknown_target(site: &mut Site) -> Result<()> {
    is_rolled_back(site, &Version::with_target("archive"), COLLECTOR)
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
    is_confirmed(site, &Version::new(sections), [PROVEN; 3])
}

pub(super) fn slow_agents(site: &mut Site) -> Result<()> {
    let programs = || site.agents.iter().flat_map(|agent| DAEMONS.map(|daemon| (&agent.host, format!("bin/{daemon}"))));
    // A reload first calls each program with `-t`, while the old daemons still answer.
    let script = format!("#!/bin/sh\n[ \"$1\" = -t ] || sleep {SLOW_START_SECONDS}\nexec \"$0.real\" \"$@\"\n");
    for (host, program) in programs() {
        fs::rename(host.path(&program), host.path(&format!("{program}.real")))?;
        host.write(&program, "root", "750", &script)?;
    }
    let result = is_confirmed(site, &Version::with_target("agent"), [PROVEN; 3]);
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

pub(super) fn without_auto_restart(site: &mut Site) -> Result<()> {
    with_setting(site, &site.agents[0], "<auto_restart>no</auto_restart>", || first_agent_proves_nothing(site))
}

/// The agent asks for a reload, but its script does nothing, because the unit of systemd is inactive.
pub(super) fn outside_of_systemd(site: &mut Site) -> Result<()> {
    let agent = &site.agents[0];
    agent.host.control("stop")?;
    agent.host.machine()?.run("sh", &["-c", START_OUTSIDE_OF_SYSTEMD, &agent.host.path("")])?;
    let result = until_collecting(site, agent).and_then(|()| first_agent_proves_nothing(site));
    let log = agent.host.read("logs/active-responses.log");

    agent.host.control("stop")?;
    site.agents[0].host.kill();
    site.agents[0].host.boot()?;
    site.agents[0].start()?;
    until_collecting(site, &site.agents[0])?;
    ensure!(log.contains("cannot reload"), "the script has not skipped a reload: {log}");
    result
}

/// Only the second agent has the profile of a fatal block. The plan names it, and it alone gets the block and fails.
pub(super) fn profile(site: &mut Site) -> Result<()> {
    // The removal of an earlier block would be a change for all agents.
    let empty = Version::new("");
    empty.create(site, &Value::Null, "")?;
    until_loaded(site, &empty)?;
    let (agent, version) = (&site.agents[1], Version::with_target("archive").for_profile("database"));
    let setting = "<auto_restart>yes</auto_restart><config-profile>debian, database</config-profile>";
    with_setting(site, agent, setting, || {
        // Agents that have not named their profile yet would be a second kind.
        until_within("a plan with one kind of agent", DEADLINE, || {
            let plan = version.create(site, &plan(), "?dry_run=true")?;
            let [kind] = plan["canaries"].as_array().map_or(&[][..], Vec::as_slice) else { bail!("{plan}") };
            let is_named = kind["agents"] == 1 && kind["canaries"]["agents"][0]["id"] == *agent.id;
            ensure!(is_named && kind["kind"] == r#"Linux agents that match profile="database""#, "{kind}");
            Ok(())
        })?;
        ends_in_rollback(site, &version, COLLECTOR, ["cancelled", "failed", "cancelled"])
    })
}

/// Runs `check` while the agent has these settings in the place of `auto_restart`.
fn with_setting(site: &Site, agent: &Agent, setting: &str, check: impl FnOnce() -> Result<()>) -> Result<()> {
    let restart_with = |config: &str| {
        agent.host.write("etc/ossec.conf", "root", "660", config)?;
        agent.host.control("restart")?;
        until_collecting(site, agent)
    };
    let config = agent.host.read("etc/ossec.conf");
    let result = restart_with(&config.replace("<auto_restart>yes</auto_restart>", setting)).and_then(|()| check());
    restart_with(&config)?;
    result
}

/// Checks that a first canary which does not reload gives only the weaker evidence, and that the second one decides.
fn first_agent_proves_nothing(site: &Site) -> Result<()> {
    ends_in_rollback(site, &Version::with_target("archive"), COLLECTOR, ["confirmed", "failed", "cancelled"])?;
    is_confirmed(site, &Version::with_target("agent"), [SOAKED, PROVEN, PROVEN])
}

/// Checks that only the canary gets the version, that it fails because of this daemon, and that it recovers.
fn is_rolled_back(site: &Site, version: &Version, daemon: &str) -> Result<()> {
    ends_in_rollback(site, version, daemon, ["failed", "cancelled", "cancelled"])
}

/// Checks that a version which stops this daemon leaves the agents in these stages, and that all of them recover.
fn ends_in_rollback(site: &Site, version: &Version, daemon: &str, stages: [&str; 3]) -> Result<()> {
    let before = for_all(&site.agents, |agent| Ok((shared_config(agent), processes(agent)?)))?;
    let began = Instant::now();
    let result = version.stage(site)?;
    let rolled_back = began.elapsed();
    ensure!(result["command"]["outcome"] == "rolled_back" && result["command"]["stages"]["failed"] == 1, "{result}");
    for ((agent, (config, pids)), stage) in site.agents.iter().zip(before).zip(stages) {
        let delivery = delivery_to(agent, &result)?;
        ensure!(delivery["stage"] == stage, "{} is not {stage}: {result}", agent.name);
        let has_received = agent.host.read("logs/ossec.log").contains(&version.mark);
        ensure!(has_received == (stage != "cancelled"), "{} is {stage}, but its log says otherwise", agent.name);
        if stage == "failed" {
            let names_daemon = delivery["answer"].as_str().is_some_and(|silent| silent.contains(daemon));
            ensure!(delivery["reason"] == "daemons_silent" && names_daemon, "{delivery}");
        } else {
            ensure!(stage == "cancelled" || delivery["reason"] == SOAKED, "{delivery}");
            ensure!(processes(agent)? == pids, "{} has reloaded", agent.name);
        }
        until(&format!("the old file on {}", agent.name), || {
            (shared_config(agent) == config).then_some(()).context("it has another one")
        })?;
        until_collecting(site, agent)?;
    }
    report::note(&format!("{daemon} stops: rollback after {rolled_back:.0?}, alerts after {:.0?}", began.elapsed()));
    Ok(())
}

/// Checks that the agents confirm the version for these reasons, and that exactly the proven ones have new daemons.
fn is_confirmed(site: &Site, version: &Version, reasons: [&str; 3]) -> Result<()> {
    let before = for_all(&site.agents, processes)?;
    let result = version.stage(site)?;
    for ((agent, old), reason) in site.agents.iter().zip(before).zip(reasons) {
        let delivery = delivery_to(agent, &result)?;
        ensure!(delivery["stage"] == "confirmed" && delivery["reason"] == reason, "{result}");
        ensure!(shared_config(agent).contains(&version.mark), "{} does not have the version", agent.name);
        let new = processes(agent)?;
        let is_right = new.iter().all(|pid| old.contains(pid) == (reason == SOAKED));
        ensure!(is_right, "{} is {reason}, and its daemons {old:?} are now {new:?}", agent.name);
    }
    let weak = reasons.iter().filter(|reason| **reason == SOAKED).count();
    ensure!(result["weakly_confirmed"].as_u64().unwrap_or(0) == weak as u64, "{result}");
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

fn plan() -> Value {
    json!({ "canary": 1, "soak_seconds": SOAK_SECONDS, "report_within_seconds": REPORT_WITHIN_SECONDS })
}

/// A version of the default group.
struct Version {
    /// A text that only this version has.
    mark: String,
    config: String,
    /// The files other than `agent.conf`.
    files: Vec<Value>,
}

impl Version {
    fn new(sections: &str) -> Self {
        let mark = format!("version-{}", unique_number());
        let config = format!("<!-- {mark} -->\n<agent_config>\n{sections}\n</agent_config>\n");
        Self { mark, config, files: Vec::new() }
    }

    fn with_log(format: &str, location: &str, options: &str) -> Self {
        Self::new(&format!(
            "<localfile><log_format>{format}</log_format><location>{location}</location>{options}</localfile>"
        ))
    }

    /// Only the target `agent` exists. Any other one stops the collector.
    fn with_target(target: &str) -> Self {
        Self::with_log("syslog", "/var/log/none.log", &format!("<target>{target}</target>"))
    }

    fn for_profile(self, profile: &str) -> Self {
        Self {
            config: self.config.replace("<agent_config>", &format!(r#"<agent_config profile="{profile}">"#)),
            ..self
        }
    }

    /// Creates the version, which the checks of Wazuh and muster must accept, and returns the response.
    fn create(&self, site: &Site, plan: &Value, query: &str) -> Result<Value> {
        let manager = &site.managers[0].host;
        manager.write("tmp/agent.conf", "wazuh", "660", &self.config)?;
        manager.run("verify-agent-conf", &["-f", &manager.path("tmp/agent.conf")])?;
        let files = [&[json!({ "path": "agent.conf", "text": self.config })], &self.files[..]].concat();
        let body = json!({ "files": files, "rollout": plan }).to_string();
        site.node().request(
            "POST",
            &format!("/v1/groups/default/versions{query}"),
            &["-H", JSON, "--data-binary", &body],
        )
    }

    /// Stages the version, and returns the command with its deliveries after the end.
    fn stage(&self, site: &Site) -> Result<Value> {
        let staged = self.create(site, &plan(), "")?;
        let command = staged["command"].as_u64().with_context(|| format!("the version is not staged: {staged}"))?;
        site.node()
            .until_response(&format!("/v1/commands/{command}"), DEADLINE, |body| body["command"]["finished"] == true)
    }
}
