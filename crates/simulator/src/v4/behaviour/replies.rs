//! Replies to requests (`docs/internals/agent-protocol.md`, section 4.6), and commands that restart an agent (section 4.7).

use std::time::Duration;

use muster_wazuh::v4::Cipher;
use serde_json::{Value, json};

use super::files::{Collector, SharedFiles};
use super::process::{Process, local_time};
use super::restarts::Cause;
use crate::config::{AgentConfig, Transport};

/// `<config-profile>` of all simulated agents.
pub(super) const PROFILE: &str = "debian, debian12";

/// Returns whether a request is a restart.
pub(super) fn is_restart(component: &str, command: &[u8]) -> bool {
    component == "com" && command == b"restart"
}

/// Returns the cause if an active response command is a restart. The agent's own command always restarts a Unix agent.
/// The manager's command does so only if `ar.conf` contains it.
pub(super) fn execd_restart(command: &[u8], reads_json: bool, files: &SharedFiles) -> Option<Cause> {
    if !reads_json {
        let text = str::from_utf8(command).ok()?;
        let mut words = text.split(' ');
        let is_restart = words.next() == Some("restart-ossec0") && words.count() >= 2;
        return (is_restart && files.names_command("restart-ossec0")).then_some(Cause::ExecdText);
    }
    let body = first_object(command)?;
    match body["command"].as_str()? {
        "restart-wazuh" | "!restart-wazuh" => Some(Cause::Direct),
        "restart-wazuh0" if files.names_command("restart-wazuh0") => {
            ["version", "origin", "parameters"].iter().all(|key| !body[key].is_null()).then_some(Cause::Execd)
        }
        _ => None,
    }
}

/// Returns whether an active response command that is no restart would run a program.
pub(super) fn is_response(command: &[u8], reads_json: bool, files: &SharedFiles) -> bool {
    let name = if reads_json {
        first_object(command).and_then(|body| body["command"].as_str().map(str::to_owned))
    } else {
        str::from_utf8(command).ok().and_then(|text| text.split(' ').next().map(str::to_owned))
    };
    name.is_some_and(|name| name.starts_with('!') || files.names_command(&name))
}

/// Parses the first JSON object. Agents ignore the rest, which comes from the text format.
fn first_object(command: &[u8]) -> Option<Value> {
    serde_json::Deserializer::from_slice(command).into_iter::<Value>().next()?.ok()
}

/// State of the agent that receives a request.
pub(super) struct Responder<'a> {
    pub(super) process: &'a Process,
    pub(super) config: &'a AgentConfig,
    pub(super) name: &'a str,
    pub(super) active_response_disabled: bool,
    pub(super) collector: Collector,
    pub(super) now: Duration,
}

impl Responder<'_> {
    /// Returns the reply to any request except a restart.
    pub(super) fn reply(&self, component: &str, command: &[u8]) -> Vec<u8> {
        match (component, command) {
            ("agent", b"getstate") => self.process.state().to_reply(),
            ("agent", b"getconfig client") => ok(self.client()),
            ("agent", b"getconfig buffer") => {
                ok(json!({ "buffer": { "disabled": "no", "queue_size": 5_000, "events_per_second": 500 } }))
            }
            ("agent", b"getconfig labels") => {
                let labels = self.config.labels.iter().map(|(key, value)| json!({ "value": value, "key": key }));
                ok(json!({ "labels": labels.collect::<Vec<Value>>() }))
            }
            ("agent", b"getconfig internal") => ok(self.internal()),
            ("com", _) if self.process.is_reloading(self.now, self.config.timings.com_away()) => {
                b"err Connection refused".to_vec()
            }
            ("logcollector" | "wmodules", _) if self.collector.has_stopped => b"err Connection refused".to_vec(),
            // Replies with JSON from this component have two spaces.
            ("com", b"getconfig active-response") => {
                let disabled = if self.active_response_disabled { "yes" } else { "no" };
                format!("ok  {}", json!({ "active-response": { "disabled": disabled } })).into_bytes()
            }
            ("com", b"reload") => b"ok ".to_vec(),
            ("logcollector", b"getconfig localfile") => ok(json!({
                "localfile": [{ "file": "/var/log/syslog", "logformat": "syslog", "target": ["agent"] }]
            })),
            // Real agents have no statistics in the first minute of the collector.
            ("logcollector", b"getstate") => {
                let [start, end] = [self.collector.started, self.now].map(local_time);
                let period = json!({ "start": start, "end": end, "files": [] });
                let data = json!({ "global": period, "interval": period });
                json!({ "error": 0, "remaining": false, "json_updated": false, "data": data }).to_string().into_bytes()
            }
            ("wmodules", b"getconfig wmodules") => ok(json!({ "wmodules": [] })),
            ("upgrade", _) => br#"{"error":2,"message":"Command not found","data":[]}"#.to_vec(),
            ("agent" | "com" | "logcollector" | "wmodules" | "syscheck", command)
                if command.starts_with(b"getconfig ") =>
            {
                b"err Could not get requested section".to_vec()
            }
            ("agent" | "com" | "logcollector" | "wmodules" | "syscheck", _) => b"err Unrecognized command".to_vec(),
            _ => b"err No such file or directory".to_vec(),
        }
    }

    fn client(&self) -> Value {
        let (config, timings) = (self.config, &self.config.timings);
        let protocol = match config.transport {
            Transport::Tcp => "tcp",
            Transport::Udp => "udp",
        };
        let servers: Vec<Value> = config
            .servers
            .iter()
            .map(|server| {
                let (address, port) = server.rsplit_once(':').unwrap_or((server, ""));
                json!({
                    "address": address,
                    "port": port.parse::<u16>().unwrap_or_default(),
                    "max_retries": timings.attempts,
                    "retry_interval": timings.retry.as_secs(),
                    "protocol": protocol,
                })
            })
            .collect();
        json!({ "client": {
            "config-profile": PROFILE,
            "notify_time": timings.notify.as_secs(),
            "time-reconnect": timings.time_reconnect.as_secs(),
            "force_reconnect_interval": 0,
            "ip_update_interval": 0,
            "crypto_method": match config.method { Cipher::Aes => "aes", Cipher::Blowfish => "blowfish" },
            "server": servers,
            "enrollment": {
                "enabled": if config.enroller.is_some() { "yes" } else { "no" },
                "delay_after_enrollment": timings.enroll_delay.as_secs(),
                "port": 1515,
                "agent_name": self.name,
            },
        } })
    }

    fn internal(&self) -> Value {
        json!({ "internal": { "agent": {
            "debug": 0,
            "recv_timeout": self.config.timings.handshake.as_secs(),
            "state_interval": 5,
            "tolerance": 15,
        } } })
    }
}

fn ok(body: Value) -> Vec<u8> {
    format!("ok {body}").into_bytes()
}

#[cfg(test)]
mod tests {
    use muster_wazuh::v4::{AgentState, ToAgent};

    use super::*;

    fn reply(process: &Process, component: &str, command: &str) -> Vec<u8> {
        let config = AgentConfig::new(vec!["192.0.2.1:1514".to_owned()]);
        let responder = Responder {
            process,
            config: &config,
            name: "web-01",
            active_response_disabled: false,
            collector: Collector::default(),
            now: Duration::ZERO,
        };
        responder.reply(component, command.as_bytes())
    }

    fn execd(message: ToAgent<'_>, reads_json: bool, has_ar_conf: bool) -> Option<Cause> {
        let ToAgent::Execd(command) = message else { panic!("an execd command") };
        execd_restart(command, reads_json, &SharedFiles::new(has_ar_conf))
    }

    #[test]
    fn execd_restarts_need_ar_conf_and_a_supported_format() {
        assert_eq!(execd(ToAgent::EXECD_RESTART, true, true), Some(Cause::Execd));
        assert_eq!(execd(ToAgent::EXECD_RESTART_OLD, false, true), Some(Cause::ExecdText));
        for (message, reads_json, has_ar_conf) in [
            (ToAgent::EXECD_RESTART, true, false),
            (ToAgent::EXECD_RESTART, false, true),
            (ToAgent::EXECD_RESTART_OLD, true, true),
            (ToAgent::EXECD_RESTART_OLD, false, false),
            (ToAgent::Execd(b"restart-ossec0 -"), false, true),
        ] {
            assert_eq!(execd(message.clone(), reads_json, has_ar_conf), None, "{message:?}");
        }
    }

    #[test]
    fn direct_restart_command_needs_no_ar_conf() {
        let direct = ToAgent::Execd(br#"{"version":1,"origin":{},"command":"restart-wazuh","parameters":{}}"#);
        assert_eq!(execd(direct.clone(), true, false), Some(Cause::Direct));
        assert_eq!(execd(direct, false, true), None);
        assert_eq!(execd(ToAgent::Execd(b"{"), true, true), None);
    }

    #[test]
    fn new_process_reports_no_last_keepalive() {
        let mut process = Process::default();
        process.sent_message();
        let state = AgentState::from_reply(&reply(&process, "agent", "getstate")).unwrap();
        assert_eq!((state.msg_sent, state.has_sent_keepalive()), (1, false));
        process.sent_keepalive(Duration::from_secs(1_764_000_000), Duration::ZERO);
        let state = AgentState::from_reply(&reply(&process, "agent", "getstate")).unwrap();
        assert_eq!(state.last_keepalive, "2025-11-24 16:00:00");
    }

    #[test]
    fn agent_reports_its_configuration() {
        let body = reply(&Process::default(), "agent", "getconfig client");
        let body: Value = serde_json::from_slice(body.strip_prefix(b"ok ").unwrap()).unwrap();
        assert_eq!(body["client"]["server"][0]["port"], 1514);
        assert_eq!(
            reply(&Process::default(), "com", "getconfig active-response"),
            br#"ok  {"active-response":{"disabled":"no"}}"#
        );
    }

    #[test]
    fn com_is_unavailable_at_the_start_of_a_reload() {
        let mut process = Process::default();
        process.reload(Duration::ZERO, Duration::from_secs(10));
        assert_eq!(reply(&process, "com", "getconfig active-response"), b"err Connection refused");
        assert!(reply(&process, "agent", "getstate").starts_with(b"{"));
    }

    #[test]
    fn unknown_requests_get_an_err_reply() {
        let process = Process::default();
        for (component, command) in [("com", "fly"), ("agent", "getconfig x"), ("nobody", "x y"), ("../com", "restart")]
        {
            assert!(reply(&process, component, command).starts_with(b"err "), "{component} {command}");
        }
    }
}
