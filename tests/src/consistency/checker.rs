//! Clients that use a cluster during faults and check the consistency of all responses.

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::clients::api::Api;
use crate::clients::response::{ApiResponse, RequestError};
use crate::cluster::nodes::Nodes;
use crate::consistency::log_prefix::LogPrefixChecker;
use crate::consistency::register::Register;
use crate::consistency::write_outcomes::WriteOutcome;
use crate::until;

/// Delay between a response and the next request of the same client.
const REQUEST_DELAY: Duration = Duration::from_millis(100);

/// Timeout for the first writes, and for the final reads of a node. After a cut, a node closes a silent connection to the
/// leader after 8 s.
const DEADLINE: Duration = Duration::from_secs(60);

/// Number of sessions that use another node for each request. The change of the node must not be visible.
const SESSIONS: usize = 2;

/// User that creates all groups and makes no other change. The audit log can therefore be filtered by user.
const WRITER_USER: &str = "wazuh-wui";

/// An object that clients replace and read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CheckedObject {
    /// The configuration of a group.
    Configuration(String),
    /// The groups of an agent.
    Membership(String),
}

/// Clients that create numbered groups, assign them to registers, and read both through every node.
///
/// The audit log stores some 10,000 records of one user. This limits a run to some minutes.
#[derive(Debug)]
pub struct ConsistencyChecker {
    record: Arc<Mutex<Record>>,
    stop: CancellationToken,
    clients: JoinSet<()>,
}

/// Results of all requests.
#[derive(Debug, Default)]
struct Record {
    log_prefix: LogPrefixChecker,
    registers: BTreeMap<CheckedObject, Register>,
    /// Times of the acknowledgements, in ascending order.
    acknowledged: Vec<Instant>,
    wrong: Vec<String>,
}

/// A client of one node.
#[derive(Clone, Debug)]
struct Client {
    api: Api,
    /// Client of the same node for the user that creates groups.
    maker: Api,
    record: Arc<Mutex<Record>>,
}

impl CheckedObject {
    /// Replaces the value.
    pub(crate) async fn write(&self, api: &Api, group: &str) -> WriteOutcome {
        let response = match self {
            Self::Configuration(of) => {
                let text = format!("<agent_config name=\"{group}\"></agent_config>");
                api.put_text(&format!("/groups/{of}/configuration"), "application/xml", &text).await
            }
            Self::Membership(agent) => api.put(&format!("/agents/{agent}/group/{group}?force_single_group=true")).await,
        };
        WriteOutcome::by(&response)
    }

    /// Returns the value, or `None` if the node cannot serve the read.
    pub(crate) async fn read(&self, api: &Api) -> Option<String> {
        let (path, place) = match self {
            Self::Configuration(of) => (format!("/groups/{of}/configuration"), "/filters/name"),
            Self::Membership(agent) => (format!("/agents?agents_list={agent}&select=group"), "/group/0"),
        };
        let read = success_body(api.get(&path).await)?;
        let value = read["data"]["affected_items"][0].pointer(place).and_then(Value::as_str);
        Some(value.unwrap_or_else(|| panic!("{self:?}: {read}")).to_owned())
    }
}

/// Returns the body of a response, or `None` if the node cannot serve the request.
///
/// # Panics
/// If a valid request must not get this response.
fn success_body(response: Result<ApiResponse, RequestError>) -> Option<Value> {
    response.ok().filter(|response| !matches!(response.status, 503 | 504)).map(ApiResponse::success)
}

impl Client {
    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().expect("no thread panicked with the lock")
    }

    /// Creates a group and assigns it to a register. Returns the outcome of the last change.
    async fn write(&self, object: &CheckedObject) -> WriteOutcome {
        let group = self.record().log_prefix.next_name();
        let made = WriteOutcome::by(&self.maker.post("/groups", json!({ "group_id": group })).await);
        self.record().note(made, |record| record.log_prefix.note(&group, made));
        if made != WriteOutcome::Acknowledged {
            return made;
        }
        let began = Instant::now();
        let written = object.write(&self.api, &group).await;
        let ended = Instant::now();
        self.record().note(written, |record| record.register(object).wrote(&group, began, ended, written));
        written
    }

    async fn read(&self, object: &CheckedObject) {
        let began = Instant::now();
        if let Some(value) = object.read(&self.api).await {
            let ended = Instant::now();
            self.record().register(object).read(&value, began, ended);
        }
    }

    /// Reads from the node which groups were created, in log order, and checks the result. Returns whether the node
    /// responded.
    async fn read_log(&self, session: usize) -> bool {
        let acknowledged = self.record().log_prefix.acknowledged();
        let Some(audit) = success_body(self.api.get(&format!("/v1/audit?user={WRITER_USER}&limit=100000")).await)
        else {
            return false;
        };
        let records = audit["deeds"].as_array().expect("the audit records are a list").iter().rev();
        let records = records.filter(|entry| entry["change"] != "login");
        let groups =
            records.map(|entry| entry["target"].as_str().expect("the target is a group name").to_owned()).collect();
        let mut record = self.record();
        let checked = record.log_prefix.check_read(session, &acknowledged, groups);
        record.wrong.extend(checked.err());
        true
    }
}

impl Record {
    fn note(&mut self, outcome: WriteOutcome, note: impl FnOnce(&mut Self)) {
        if outcome == WriteOutcome::Acknowledged {
            self.acknowledged.push(Instant::now());
        }
        note(self);
    }

    fn register(&mut self, object: &CheckedObject) -> &mut Register {
        self.registers.entry(object.clone()).or_default()
    }
}

impl ConsistencyChecker {
    /// Starts the clients.
    ///
    /// # Panics
    /// If the cluster does not accept writes.
    pub async fn start(nodes: &impl Nodes) -> Self {
        let record = Arc::<Mutex<Record>>::default();
        let maker = nodes.clients()[0].without_repeats().of_user(WRITER_USER);
        let client =
            |api: &Api| Client { api: api.without_repeats(), maker: maker.at(api), record: Arc::clone(&record) };
        let all: Arc<[Client]> = nodes.clients().iter().map(client).collect();
        let objects = create_objects(&all[0]).await;
        let (stop, mut clients) = (CancellationToken::new(), JoinSet::new());
        let mut spawn = |client: Client, is_writer: bool| {
            let (objects, stop) = (Arc::clone(&objects), stop.clone());
            clients.spawn(async move {
                while !stop.is_cancelled() {
                    let object = objects.choose(&mut rand::rng()).expect("there are objects").clone();
                    match is_writer {
                        true => _ = client.write(&object).await,
                        false => client.read(&object).await,
                    }
                    sleep(REQUEST_DELAY).await;
                }
            });
        };
        for client in all.iter() {
            spawn(client.clone(), true);
            spawn(client.clone(), false);
        }
        for session in 0..SESSIONS {
            let (all, stop) = (Arc::clone(&all), stop.clone());
            clients.spawn(async move {
                let mut turn = rand::rng().random_range(0..all.len());
                while !stop.is_cancelled() {
                    turn = (turn + 1) % all.len();
                    all[turn].read_log(session).await;
                    sleep(REQUEST_DELAY).await;
                }
            });
        }
        Self { record, stop, clients }
    }

    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().expect("no thread panicked with the lock")
    }

    /// Returns the number of acknowledged changes.
    pub fn acknowledged(&self) -> usize {
        self.record().acknowledged.len()
    }

    /// Returns the longest time without an acknowledged change. Gaps that ended before `from` do not count. The current
    /// gap does.
    pub fn longest_gap(&self, from: Instant) -> Duration {
        longest_gap(&self.record().acknowledged, |at| *at, from)
    }

    /// Stops the clients, reads everything once more from every node, and checks all results. Returns the number of
    /// checked operations.
    ///
    /// # Panics
    /// If the results contradict each other. Then the history is saved in the directory of the cluster.
    pub async fn check(self, nodes: &impl Nodes) -> usize {
        self.stop.cancel();
        self.clients.join_all().await;
        for (number, api) in nodes.clients().iter().enumerate() {
            let api = api.clone();
            let client = Client { maker: api.clone(), api, record: Arc::clone(&self.record) };
            until("the node serves all reads", DEADLINE, async || match client.read_log(SESSIONS).await {
                true => Ok(()),
                false => Err(format!("node {number} serves no reads")),
            })
            .await;
            let objects: Vec<CheckedObject> = client.record().registers.keys().cloned().collect();
            for object in objects {
                client.read(&object).await;
            }
        }
        let mut record = self.record.lock().expect("no thread panicked with the lock");
        let checked = record.registers.iter().map(|(object, register)| (object, register.check()));
        let wrong: Vec<String> =
            checked.filter_map(|(object, checked)| Some(format!("{object:?}: {}", checked.err()?))).collect();
        record.wrong.extend(wrong);
        if !record.wrong.is_empty() {
            let history = nodes.directory().join("history.txt");
            fs::write(&history, format!("{record:#?}")).expect("the directory is writable");
            let first = &record.wrong[..record.wrong.len().min(5)];
            panic!("inconsistent responses, see {}: {first:#?}", history.display());
        }
        record.registers.values().map(Register::len).sum::<usize>() + record.acknowledged.len()
    }
}

/// Returns the longest gap between two times. Gaps that ended before `from` do not count. The last gap lasts until now.
pub(crate) fn longest_gap<T>(responses: &[T], at: impl Fn(&T) -> Instant, from: Instant) -> Duration {
    let first = responses.partition_point(|response| at(response) < from).saturating_sub(1);
    let instants: Vec<Instant> = responses[first..].iter().map(at).chain([Instant::now()]).collect();
    instants.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
}

/// Creates the objects that clients replace and read, and writes each of them once.
async fn create_objects(client: &Client) -> Arc<[CheckedObject]> {
    let post = async |path: &str, body: Value| {
        until("the object is created", DEADLINE, async || {
            // A repeated request with the same key has no second effect.
            let response =
                client.api.post_idempotent(path, path, body.clone()).await.map_err(|error| format!("{error:?}"))?;
            if response.is_success() { Ok(response.body) } else { Err(format!("{response:?}")) }
        })
        .await
    };
    post("/groups", json!({ "group_id": "register" })).await;
    let agent = post("/agents", json!({ "name": "witnessed" })).await;
    let agent = agent["data"]["id"].as_str().expect("the id is a string").to_owned();
    let objects = [CheckedObject::Configuration("register".to_owned()), CheckedObject::Membership(agent)];
    for object in &objects {
        until("a write is acknowledged", DEADLINE, async || match client.write(object).await {
            WriteOutcome::Acknowledged => Ok(()),
            outcome => Err(format!("{outcome:?}")),
        })
        .await;
    }
    objects.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gap_runs_from_the_previous_response_until_now() {
        let now = Instant::now();
        let before = |ms| now - Duration::from_millis(ms);
        let gap = |from| longest_gap(&[9_000, 4_000, 3_000], |ms| before(*ms), before(from)).as_secs();
        assert_eq!([gap(5_000), gap(3_500), gap(1_000)], [5, 3, 3]);
    }
}
