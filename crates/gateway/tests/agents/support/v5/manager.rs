//! A stand-in for a Wazuh 5.0 manager. It follows `docs/internals/agent-protocol-5.md`, section 4.6, which no real
//! manager has confirmed.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{OwnedRwLockWriteGuard, RwLock};

/// The sockets, with the start of the paths that each one serves.
const SOCKETS: [(&str, &[&str]); 3] = [
    ("inventory-sync-http.sock", &["GET / ", "POST /stateful ", "POST /config ", "POST /stats "]),
    ("vd-http.sock", &["GET /vulnerability-detector/offset ", "POST /vulnerability-detector/scan "]),
    ("task-http.sock", &["POST /v1/tasks/pending "]),
];

/// A request that the stand-in has received.
#[derive(Clone, Debug)]
pub(crate) struct Received {
    pub(crate) path: String,
    /// Header lines, sorted.
    pub(crate) headers: Vec<String>,
    pub(crate) body: Vec<u8>,
}

/// The stand-in. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct StandIn {
    data: Arc<Mutex<Data>>,
    /// While it is locked, POST requests get no response.
    pause: Arc<RwLock<()>>,
}

#[derive(Default)]
struct Data {
    received: Vec<Received>,
    /// The next responses to POST requests.
    script: VecDeque<String>,
    offset: u64,
    tasks: BTreeMap<String, Vec<Value>>,
}

impl StandIn {
    /// Opens the sockets in a directory.
    pub(crate) fn start(directory: &Path) -> Self {
        let manager = Self::default();
        for (name, routes) in SOCKETS {
            let (listener, manager) = (UnixListener::bind(directory.join(name)).unwrap(), manager.clone());
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    tokio::spawn(manager.clone().serve(stream, routes));
                }
            });
        }
        manager
    }

    /// Sets the response to a later POST request. `headers` are whole lines.
    pub(crate) fn respond(&self, status: u16, headers: &str, body: &str) {
        self.data.lock().unwrap().script.push_back(response(status, headers, body));
    }

    pub(crate) fn set_offset(&self, offset: u64) {
        self.data.lock().unwrap().offset = offset;
    }

    /// Stores tasks for an agent. They are handed out once.
    pub(crate) fn add_tasks(&self, agent: &str, tasks: Vec<Value>) {
        self.data.lock().unwrap().tasks.insert(agent.to_owned(), tasks);
    }

    /// Delays the responses to POST requests until the result is dropped.
    pub(crate) async fn pause(&self) -> OwnedRwLockWriteGuard<()> {
        Arc::clone(&self.pause).write_owned().await
    }

    pub(crate) fn received(&self, path: &str) -> Vec<Received> {
        self.data.lock().unwrap().received.iter().filter(|request| request.path == path).cloned().collect()
    }

    async fn serve(self, stream: UnixStream, routes: &'static [&'static str]) -> Option<()> {
        let (mut stream, mut lines) = (BufReader::new(stream), Vec::new());
        loop {
            let mut line = String::new();
            stream.read_line(&mut line).await.ok()?;
            if line.trim_end().is_empty() {
                break;
            }
            lines.push(line.trim_end().to_owned());
        }
        let (first, headers) = lines.split_first_mut()?;
        headers.sort();
        let length = headers.iter().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        stream.read_exact(&mut body).await.ok()?;
        let request = Received { path: first.split(' ').nth(1)?.to_owned(), headers: headers.to_vec(), body };
        let is_post = first.starts_with("POST");
        let text = match length {
            None => response(411, "", ""),
            Some(_) if routes.iter().any(|route| first.starts_with(route)) => self.handle(request, is_post),
            Some(_) => response(404, "", ""),
        };
        if is_post {
            drop(self.pause.read().await);
        }
        stream.write_all(text.as_bytes()).await.ok()
    }

    fn handle(&self, request: Received, is_post: bool) -> String {
        let mut data = self.data.lock().unwrap();
        data.received.push(request.clone());
        if is_post && let Some(scripted) = data.script.pop_front() {
            return scripted;
        }
        let body = match request.path.as_str() {
            "/vulnerability-detector/offset" => json!({ "offset": data.offset }),
            "/v1/tasks/pending" => {
                let query: Value = serde_json::from_slice(&request.body).unwrap();
                let tasks = data.tasks.remove(query["agent_id"].as_str().unwrap()).unwrap_or_default();
                json!({ "tasks": tasks })
            }
            _ => json!({ "status": "ok" }),
        };
        response(200, "", &body.to_string())
    }
}

fn response(status: u16, headers: &str, body: &str) -> String {
    format!("HTTP/1.1 {status} X\r\n{headers}Content-Length: {}\r\nConnection: close\r\n\r\n{body}", body.len())
}
