//! Tests with a substitute of the analysis daemon that has a queue, and reports its usage.

use std::collections::VecDeque;
use std::io::{Read, Write};

use super::*;

/// Like the real daemon, this one reads all events at once, and its queue discards what does not fit.
struct Daemon {
    events: UnixDatagram,
    requests: UnixListener,
    size: usize,
    queue: VecDeque<String>,
    analysed: Vec<String>,
}

impl Daemon {
    fn start(site: &Site, size: usize) -> Self {
        let requests = UnixListener::bind(site.directory.path().join("analysis")).unwrap();
        requests.set_nonblocking(true).unwrap();
        let events = analysis(&site.path());
        events.set_read_timeout(Some(Duration::from_millis(1))).unwrap();
        Self { events, requests, size, queue: VecDeque::new(), analysed: Vec::new() }
    }

    /// Reads the socket, analyses at most this many events, and replies to a request.
    fn step(&mut self, most: usize) {
        let request = self.requests.accept();
        let mut bytes = [0; 512];
        while let Ok(length) = self.events.recv(&mut bytes) {
            self.queue.push_back(String::from_utf8(bytes[..length].to_vec()).unwrap());
            assert!(self.queue.len() <= self.size, "the daemon discards an event");
        }
        self.analysed.extend(self.queue.drain(..most.min(self.queue.len())));
        if let Ok((mut stream, _)) = request {
            stream.read_exact(&mut bytes[..26]).unwrap();
            assert_eq!(&bytes[..26], b"\x16\0\0\0{\"command\":\"getstats\"}");
            let others = serde_json::json!({ "size": self.size, "usage": self.queue.len() as f64 / self.size as f64 });
            let reply = serde_json::json!({ "error": 0, "data": { "metrics": { "queues": { "others": others } } } });
            let reply = reply.to_string().into_bytes();
            stream.write_all(&[&(reply.len() as u32).to_le_bytes(), &reply[..]].concat()).unwrap();
        }
    }

    /// Analyses 100 events per second until the condition holds.
    fn run_slowly(&mut self, what: &str, is_true: impl Fn(&[String]) -> bool) {
        let (began, before) = (Instant::now(), self.analysed.len());
        until(what, || {
            self.step(before + began.elapsed().as_millis() as usize / 10 - self.analysed.len());
            is_true(&self.analysed)
        });
    }
}

#[tokio::test]
async fn daemon_gets_no_more_than_its_queue_capacity() {
    const EVENTS: usize = 2_000;
    let site = Site::with_spool();
    site.offer_all(0..EVENTS as u64);
    let mut daemon = Daemon::start(&site, 256);
    until("all events are analysed", || {
        daemon.step(16);
        daemon.analysed.len() == EVENTS
    });
}

/// The flood is that of 1,000 events per second for 40 s. The delay is counted in analysed events, so that the load of the
/// machine does not matter.
#[tokio::test]
async fn quiet_agent_passes_a_flood() {
    const FLOOD: usize = 40_000;
    const TEN_SECONDS: usize = 1_000;
    let site = Site::with_spool();
    site.offer_all(0..FLOOD as u64);
    let mut daemon = Daemon::start(&site, 16_384);
    daemon.run_slowly("the daemon is busy with the flood", |analysed| analysed.len() >= 200);

    let (quiet, login) = (EventSource::new("002", "db-01", "any"), "1:[002] (db-01) any->a:failed login");
    site.events.offer(&quiet, &Event { queue: b'1', text: b"a:failed login" });
    let before = daemon.analysed.len();
    daemon.run_slowly("the login is analysed", |analysed| analysed.iter().any(|event| event == login));
    let position = daemon.analysed.iter().position(|event| event == login).unwrap();
    assert!(position - before < TEN_SECONDS, "it waited for {} events", position - before);

    for part in 1..=10 {
        until("the flood is analysed", || {
            daemon.step(usize::MAX);
            daemon.analysed.len() > FLOOD / 10 * part
        });
    }
    daemon.analysed.remove(position);
    assert!(daemon.analysed.into_iter().eq((0..FLOOD).map(|number| format!("1:[001] (web-01) any->a:{number}"))));
}
