//! Tests of `muster simulate`: agents of every kind with one node, and the totals at the end.

use std::fs::File;
use std::path::PathBuf;
use std::process::Stdio;

use reqwest::{Certificate, Client, Method};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::program::{Running, Single, muster, read, signal, wait_for};

/// Number of agents: two for each combination of version, transport and cipher.
const AGENTS: usize = 40;

/// Number of agents with faults: two clones, four that reconnect repeatedly, and four with invalid frames.
const FAULTY: usize = 10;
const SHARES: &str = "clones=5,flaps=10,garbage=10";

/// Client of the API with the first user of the cluster.
pub(crate) struct Api {
    runtime: Runtime,
    http: Client,
    base: String,
    token: String,
}

impl Api {
    pub(crate) fn of(single: &Single) -> Self {
        muster_net::install_crypto_provider();
        let certificate = std::fs::read(single.data_dir().join("tls/api.pem")).expect("the node made one");
        let certificate = Certificate::from_pem(&certificate).expect("a certificate");
        let http = Client::builder().tls_certs_only([certificate]).no_proxy().build().expect("a client");
        let runtime = Runtime::new().expect("a runtime");
        let passwords: toml::Table = read(&single.data_dir().join("passwords.toml")).parse().expect("passwords");
        let mut api =
            Self { runtime, http, base: format!("https://127.0.0.1:{}", single.port(0)), token: String::new() };
        let login = api.http.post(format!("{}/security/user/authenticate", api.base));
        let response = api.send(login.basic_auth("wazuh", passwords["wazuh"].as_str()));
        api.token = response["data"]["token"].as_str().expect("a token").to_owned();
        api
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> Value {
        self.send(self.http.request(method, format!("{}{path}", self.base)).bearer_auth(&self.token))
    }

    fn send(&self, request: reqwest::RequestBuilder) -> Value {
        self.runtime.block_on(async {
            let response = request.send().await.expect("the node responds");
            response.json().await.expect("a response in JSON")
        })
    }
}

/// Running simulation, with its output in files.
struct Run {
    agents: Running,
    directory: PathBuf,
}

impl Run {
    /// Starts a simulation. All runs use the agents and fault profiles of the first one.
    fn start(single: &Single, more: &[&str]) -> Self {
        let directory = single.directory.path().to_owned();
        let address = |offset| format!("127.0.0.1:{}", single.port(offset));
        let child = muster()
            .args(["simulate", "--nodes", &address(1), "--enroll", &address(2), "--agents", &AGENTS.to_string()])
            .args(["--agent-version", "mix", "--transport", "tcp,udp", "--cipher", "aes,blowfish"])
            .args(["--behave", SHARES, "--seed", "7", "--every", "500ms", "--events", "200"])
            .args(["--notify", "500ms", "--retry", "1s", "--restart-gap", "300ms"])
            .arg("--keys")
            .arg(directory.join("keys"))
            .arg("--each")
            .arg(directory.join("each"))
            .args(more)
            .stdin(Stdio::null())
            .stdout(File::create(directory.join("summary")).expect("a file"))
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program starts");
        Self { agents: Running { child }, directory }
    }

    /// Waits for the end, and returns the totals and the counters of each agent.
    fn results(self) -> (Value, Vec<Value>) {
        let (code, results) = self.agents.ended();
        assert_eq!(code, Some(0), "{results}");
        let json = |line: &str| serde_json::from_str(line).expect("a line of JSON");
        let lines = |name: &str| read(&self.directory.join(name)).lines().map(json).collect::<Vec<Value>>();
        let mut summary = lines("summary");
        assert_eq!(summary.len(), 1, "{summary:?}");
        (summary.remove(0), lines("each"))
    }
}

/// Returns the id, kind and fault profile of each agent.
fn roles(each: &[Value]) -> Vec<[&Value; 3]> {
    each.iter().map(|agent| ["id", "kind", "behaviour"].map(|field| &agent[field])).collect()
}

#[test]
#[ignore = "slow"]
fn all_kinds_of_agents_restart_once_and_report_their_counts() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    // This run ends before the second agent connects.
    let (enrolled, cast) = Run::start(&single, &["--ramp", "1h", "--duration", "0s"]).results();
    assert_eq!((&enrolled["enrolled"], &enrolled["enroll_failures"]), (&json!(AGENTS), &json!(0)), "{enrolled}");
    assert_eq!(enrolled["behaviours"], json!({"clone": 2, "clones": 2, "flaps": 4, "garbage": 4}));
    assert_eq!(enrolled["kinds"].as_object().map(serde_json::Map::len), Some(20), "{enrolled}");
    let good: Vec<&Value> =
        cast.iter().filter(|agent| agent["behaviour"].is_null()).map(|agent| &agent["id"]).collect();
    assert_eq!(good.len(), AGENTS - FAULTY);

    let run = Run::start(&single, &[]);
    let api = Api::of(&single);
    // Agents before 4.14 restart when they get their group files, and could be offline at the end.
    wait_for("agents with their group files", || {
        let path = "/agents?status=active&group_config_status=synced&select=id";
        let agents = api.request(Method::GET, path)["data"]["affected_items"].clone();
        let active = agents.as_array().expect("a list").iter().filter(|agent| good.contains(&&agent["id"]));
        (active.count() == good.len()).then_some(())
    });
    api.request(Method::PUT, "/agents/restart");
    // Other agents are ignored, because the evidence for their restarts may take minutes.
    wait_for("proof of all restarts", || {
        let command = api.request(Method::GET, "/v1/commands")["commands"][0]["id"].clone();
        let deliveries = api.request(Method::GET, &format!("/v1/commands/{command}"))["deliveries"].clone();
        let confirmed = deliveries.as_array().expect("a list").iter().filter(|to| to["stage"] == "confirmed");
        (confirmed.filter(|to| good.contains(&&to["agent"])).count() == good.len()).then_some(())
    });
    signal(run.agents.child.id(), "INT");
    let (summary, each) = run.results();
    assert_eq!(roles(&each), roles(&cast), "the same by the same seed");
    let shown = each.iter().map(Value::to_string).collect::<Vec<_>>().join("\n");
    let count_of = |agent: &Value, name: &str| agent[name].as_u64().unwrap_or_default();
    for name in ["accepted", "events", "keepalives", "restarts_received", "restarts_done", "flaps", "garbage_frames"] {
        let sum: u64 = each.iter().map(|agent| count_of(agent, name)).sum();
        assert!(sum > 0 && summary[name] == sum, "{name}: {sum} of {}\n{shown}", summary[name]);
    }
    assert_eq!(summary["restarts_doubled"], 0, "{shown}");
    for agent in &each {
        let machines = each.iter().filter(|other| other["id"] == agent["id"]);
        // An agent that applies new group files refuses restarts, and gets them again later.
        let restarts: u64 =
            machines.map(|agent| count_of(agent, "restarts_received") - count_of(agent, "restarts_refused")).sum();
        assert!(restarts <= 1, "{agent}\n{shown}");
        if good.contains(&&agent["id"]) {
            assert_eq!([restarts, count_of(agent, "restarts_done")], [1, 1], "{agent}\n{shown}");
            assert!(agent["online_at_end"] == true && count_of(agent, "events") > 0, "{agent}\n{shown}");
        }
    }
}
