//! Newest log lines of each node. Any node can return them.
//!
//! The replicated state contains no log lines. Each node stores its own lines in memory and sends them to other nodes
//! in parts. The requesting node then filters and sorts all lines like any other list.

pub(crate) mod request_log;

use std::collections::VecDeque;
use std::future::{Future, ready};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use muster_control::{NodeId, Timestamp};
use muster_raft::{NodeRpc, NodeRpcError, NodeRpcHandler, NodeRpcTopic, Replica};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use request_log::FailedRequest;

/// Time for the report of a failed request to the leader.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Limits the reports that are under way, so that a silent leader does not use up this node's requests to other nodes.
static REPORTS: Semaphore = Semaphore::const_new(8);

/// Largest number of stored lines. Wazuh reads the same number.
const MAX_LINES: usize = 2_000;

/// Longest text of a line, in bytes. Longer texts are truncated.
const MAX_LINE_BYTES: usize = 2 << 10;

/// Size of one reply to another node, in bytes. The reply may exceed it by one line.
const PART: usize = 64 << 10;

/// Log level, with the names of Wazuh.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum LogLevel {
    /// An operator has to act.
    Error,
    /// A problem that may resolve itself.
    Warning,
    /// Events of the process.
    Info,
    /// Details of requests.
    Debug,
    /// All other details.
    Debug2,
}

/// Line of the process log.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct LogLine {
    /// Time of the event, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Log level.
    pub level: LogLevel,
    /// Component that wrote the line.
    pub tag: String,
    /// Message and fields.
    pub text: String,
}

impl LogLine {
    fn is_failed_request(&self) -> bool {
        self.text.starts_with("request failed")
    }

    /// Returns the time of the event.
    pub(crate) fn at(&self) -> Timestamp {
        Timestamp::from_millis(self.at_ms)
    }
}

/// Stores the newest log lines of a process. All clones share the same lines.
#[derive(Clone, Debug, Default)]
pub struct ProcessLog(Arc<Mutex<Lines>>);

#[derive(Debug, Default)]
struct Lines {
    /// Stored lines with their numbers, oldest first.
    retained: VecDeque<(u64, LogLine)>,
    /// How many of these lines report a failed request.
    failed_requests: usize,
}

/// Request to another node.
#[derive(Debug, Default, Deserialize, Serialize)]
struct LogRequest {
    /// Return lines before the line with this number. `None` starts with the newest line.
    before: Option<u64>,
    /// A request for the receiver to log.
    failed: Option<FailedRequest>,
}

/// Reply of a node.
#[derive(Debug, Deserialize, Serialize)]
struct Part {
    /// Lines, newest first.
    lines: Vec<LogLine>,
    /// Value of `before` for the next request. `None` if there are no more lines.
    next: Option<u64>,
}

impl ProcessLog {
    /// Stores a line.
    pub fn write(&self, mut line: LogLine) {
        line.text.truncate(line.text.floor_char_boundary(MAX_LINE_BYTES));
        let mut lines = self.lock();
        if lines.retained.len() == MAX_LINES {
            // The requests that fail during an outage must not displace the lines about its cause.
            let is_request = |(_, line): &(u64, LogLine)| line.is_failed_request();
            let oldest =
                if lines.failed_requests > MAX_LINES / 4 { lines.retained.iter().position(is_request) } else { None };
            let removed = lines.retained.remove(oldest.unwrap_or(0));
            lines.failed_requests -= usize::from(removed.as_ref().is_some_and(is_request));
        }
        lines.failed_requests += usize::from(line.is_failed_request());
        let number = lines.retained.back().map_or(0, |(number, _)| number + 1);
        lines.retained.push_back((number, line));
    }

    /// Returns the stored lines, oldest first.
    pub(crate) fn lines(&self) -> Vec<LogLine> {
        self.lock().retained.iter().map(|(_, line)| line.clone()).collect()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Lines> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the lines before the line with this number, newest first, up to the size limit of a reply.
    fn part(&self, before: Option<u64>) -> Part {
        let lines = self.lock();
        let mut bytes = 0;
        let first = lines.retained.partition_point(|(number, _)| before.is_none_or(|before| *number < before));
        let fitting = lines.retained.range(..first).rev().map(|(_, line)| line).take_while(|line| {
            let fits = bytes < PART;
            bytes += serde_json::to_vec(line).map_or(0, |json| json.len() + 1);
            fits
        });
        let fitting: Vec<_> = fitting.cloned().collect();
        let left = first - fitting.len();
        Part { lines: fitting, next: (left > 0).then(|| lines.retained[left].0) }
    }
}

impl NodeRpcHandler for ProcessLog {
    fn reply(&self, request: Bytes, _: Instant) -> Pin<Box<dyn Future<Output = Bytes> + Send>> {
        let LogRequest { before, failed } = serde_json::from_slice(&request).unwrap_or_default();
        if let Some(mut failed) = failed {
            failed.log();
        }
        let part = serde_json::to_vec(&self.part(before)).expect("all keys are strings");
        Box::pin(ready(Bytes::from(part)))
    }
}

/// Lets the leader log a request that has failed on this node, because the cause is often in the leader's log.
pub(crate) fn report_to_leader(replica: &Replica, failed: FailedRequest) {
    let Some(leader) = replica.status().leader.filter(|leader| *leader != replica.node_id()) else { return };
    let (node_rpc, deadline) = (replica.node_rpc().with_topic(NodeRpcTopic::Log), Instant::now() + REPORT_TIMEOUT);
    let request =
        serde_json::to_vec(&LogRequest { before: Some(0), failed: Some(failed) }).expect("all keys are strings");
    tokio::spawn(async move {
        let _permit = REPORTS.acquire().await;
        _ = node_rpc.request(leader, request.into(), deadline).await; // this node's log has the line in any case
    });
}

/// Returns the stored lines of a node, newest first.
///
/// # Errors
/// If the node is not reachable before `deadline`, or if its reply is malformed.
pub(crate) async fn lines_of(
    node_rpc: &NodeRpc,
    node: NodeId,
    deadline: Instant,
) -> Result<Vec<LogLine>, NodeRpcError> {
    let (mut lines, mut request) = (Vec::new(), LogRequest::default());
    while lines.len() < MAX_LINES {
        let encoded = serde_json::to_vec(&request).expect("all keys are strings");
        let reply = node_rpc.request(node, encoded.into(), deadline).await?;
        let part: Part = serde_json::from_slice(&reply).map_err(|_| NodeRpcError::NoReply)?;
        lines.extend(part.lines);
        match part.next {
            Some(next) => request.before = Some(next),
            None => break,
        }
    }
    Ok(lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn book(lines: usize, text: &str) -> ProcessLog {
        let book = ProcessLog::default();
        for at_ms in 0..lines as u64 {
            book.write(LogLine { at_ms, level: LogLevel::Info, tag: "test".to_owned(), text: text.to_owned() });
        }
        book
    }

    fn all(book: &ProcessLog) -> Vec<u64> {
        let (mut found, mut before) = (Vec::new(), None);
        loop {
            let part = book.part(before);
            assert!(serde_json::to_vec(&part).unwrap().len() < 128 << 10, "more than nodes carry");
            found.extend(part.lines.iter().map(|line| line.at_ms));
            match part.next {
                Some(next) => before = Some(next),
                None => return found,
            }
        }
    }

    #[test]
    fn newest_lines_are_returned_in_bounded_parts() {
        // JSON escapes each of these bytes with six characters.
        for text in ["short", &"\u{1}".repeat(MAX_LINE_BYTES * 2)] {
            let newest: Vec<u64> = (500..MAX_LINES as u64 + 500).rev().collect();
            assert_eq!(all(&book(MAX_LINES + 500, text)), newest);
        }
        assert_eq!(all(&ProcessLog::default()), [0; 0]);
    }

    #[test]
    fn lines_evicted_between_parts_are_omitted() {
        let book = book(MAX_LINES, "x");
        assert!(book.part(Some(10)).lines.len() == 10 && book.part(Some(0)).lines.is_empty());
        for _ in 0..20 {
            book.write(LogLine { at_ms: 0, level: LogLevel::Info, tag: String::new(), text: String::new() });
        }
        let part = book.part(Some(10));
        assert!(part.lines.is_empty() && part.next.is_none());
    }

    #[test]
    fn a_long_text_is_cut_between_letters() {
        let book = book(1, &"é".repeat(MAX_LINE_BYTES));
        assert_eq!(book.part(None).lines[0].text, "é".repeat(MAX_LINE_BYTES / 2));
    }

    #[test]
    fn failed_requests_do_not_displace_other_lines() {
        let log = ProcessLog::default();
        for text in
            [&["quorum lost"][..], &vec!["request failed status=503"; 2 * MAX_LINES], &["quorum restored"]].concat()
        {
            log.write(LogLine { at_ms: 0, level: LogLevel::Warning, tag: String::new(), text: text.to_owned() });
        }
        assert_eq!((log.lines().len(), log.lines()[0].text.as_str()), (MAX_LINES, "quorum lost"));
    }
}
