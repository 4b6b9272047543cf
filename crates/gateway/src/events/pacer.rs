//! Sends the analysis daemon only as many events as its queues can take.
//!
//! The daemon reads its socket as fast as it can, and discards the events for which an internal queue has no space. So the
//! socket says nothing about its speed. Its socket for requests does: the command `getstats` returns size and usage of
//! each queue. A receiver without this socket gets events as fast as it reads them.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::Deserialize;
use socket2::{Domain, SockAddr, Socket, Type};

use super::window::{MAX_WINDOW, Window};

const REQUEST: &[u8] = br#"{"command":"getstats"}"#;

/// Largest reply that is read, in bytes.
const MAX_REPLY: u64 = 1 << 20;

/// Queues through which log lines pass. Each may hold a [`Window`]. The other queues get bursts for wazuh-db. They are
/// filled up to half, so that a burst rarely delays log lines.
const LOG_QUEUES: [&str; 5] = ["others", "eventchannel", "processed", "alerts", "archives"];

/// Space of a daemon without statistics, until the next request.
const UNPACED: Space = Space { target: MAX_WINDOW, safe: MAX_WINDOW };

/// Size of a queue for which the daemon reports 0. It does so while it writes no state file.
const DEFAULT_SIZE: u64 = 16_384;

/// Time for which a reply is used. Other processes fill the same queues.
const REPLY_LIFETIME: Duration = Duration::from_secs(1);

/// Time for which an event waits for a reply. After it, events use the spare quarter of the queues: the daemon does not
/// reply while it loads new rules, but it still analyses events.
const REPLY_TIMEOUT: Duration = Duration::from_millis(100);

/// Time after which a daemon that does not reply counts as one without statistics.
const GIVE_UP_AFTER: Duration = Duration::from_secs(60);

/// Delay before the next request if the queues are full.
const FULL_DELAY: Duration = Duration::from_millis(10);

/// Decides when the next event may be sent.
pub(super) struct Pacer {
    /// Socket for requests.
    path: Option<PathBuf>,
    window: Window,
    space: Space,
    /// When `space` was measured.
    measured_at: Instant,
    /// When the daemon last replied.
    replied_at: Option<Instant>,
    request: Option<Request>,
    is_starting: bool,
    /// Whether the daemon has left a request without a reply for [`GIVE_UP_AFTER`], and has not replied since.
    is_silent: bool,
}

/// Numbers of events that the daemon can take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Space {
    /// Without exceeding the wanted usage of a queue.
    target: u64,
    /// Without filling more than three quarters of a queue.
    safe: u64,
}

/// A request without a complete reply.
struct Request {
    stream: UnixStream,
    reply: Vec<u8>,
    sent_at: Instant,
    /// Events since the request. The reply may not include them.
    events: u64,
}

#[derive(Deserialize)]
struct Reply {
    data: Data,
}

#[derive(Deserialize)]
struct Data {
    metrics: Statistics,
}

#[derive(Deserialize)]
struct Statistics {
    queues: BTreeMap<String, Queue>,
}

#[derive(Deserialize)]
struct Queue {
    size: u64,
    /// From 0 to 1.
    usage: f64,
}

impl Pacer {
    /// Creates the pacer for a socket for events. In a Wazuh manager, the socket `analysis` is next to `queue`.
    pub(super) fn new(events: &Path) -> Self {
        let path = events.ends_with("queue").then(|| events.with_file_name("analysis"));
        Self {
            path,
            window: Window::new(Instant::now()),
            space: Space::default(),
            measured_at: Instant::now(),
            replied_at: None,
            request: None,
            is_starting: false,
            is_silent: false,
        }
    }

    /// Forgets what it knows about a daemon that has ended.
    pub(super) fn reset(&mut self) {
        (self.space, self.replied_at, self.request, self.is_starting) = (Space::default(), None, None, true);
        self.is_silent = false;
        self.measure();
    }

    /// Returns whether the daemon has not opened its socket for requests since the last reset. It opens the socket for
    /// events before it loads the rules, and reads no event until both are open.
    pub(super) fn is_starting(&self) -> bool {
        self.is_starting
    }

    /// Returns whether an event may be sent now. Before it returns `false`, it waits for a short time.
    pub(super) fn allows(&mut self, now: Instant) -> bool {
        if self.space.target == 0 || now.saturating_duration_since(self.measured_at) > REPLY_LIFETIME {
            self.measure();
        }
        if self.space.target == 0 {
            std::thread::sleep(FULL_DELAY);
        }
        self.space.target > 0
    }

    /// Returns how many events may be sent after [`Pacer::allows`].
    pub(super) fn allowed(&self) -> u64 {
        self.space.target
    }

    /// Counts sent events.
    pub(super) fn count(&mut self, events: u64) {
        self.window.count(events);
        self.space = self.space.without(events);
        if let Some(request) = &mut self.request {
            request.events += events;
        }
    }

    /// Asks the daemon for the usage of its queues.
    pub(super) fn measure(&mut self) {
        self.window.update(Instant::now());
        let reply = self.request_space();
        let unmeasured = self.window.without_reply(self.measured_at.elapsed());
        let spare = Space { target: self.space.safe.min(unmeasured), ..self.space };
        self.space = match reply {
            Ok(Some(space)) => {
                (self.replied_at, self.is_silent) = (Some(Instant::now()), false);
                space
            }
            Ok(None) if self.is_silent => UNPACED,
            Ok(None) => spare,
            Err(_) if self.replied_at.is_some_and(|at| at.elapsed() < GIVE_UP_AFTER) => spare,
            Err(error) => {
                // A daemon leaves its socket files when it ends.
                self.is_starting &= error.kind() == ErrorKind::ConnectionRefused;
                self.is_silent |= error.kind() == ErrorKind::WouldBlock;
                UNPACED
            }
        };
        self.measured_at = Instant::now();
    }

    /// Returns `None` if the reply has not arrived yet.
    fn request_space(&mut self) -> io::Result<Option<Space>> {
        let mut request = match self.request.take() {
            Some(request) => request,
            None => Request::send(self.path.as_deref().ok_or(ErrorKind::NotFound)?)?,
        };
        self.is_starting = false;
        // The daemon closes the connection after its reply.
        match (&request.stream).take(MAX_REPLY - request.reply.len() as u64).read_to_end(&mut request.reply) {
            Ok(_) => {
                let reply = request.reply.get(4..).unwrap_or_default();
                let space = Space::parse(reply, self.window.size()).ok_or(ErrorKind::InvalidData)?;
                Ok(Some(space.without(request.events)))
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock && request.sent_at.elapsed() < GIVE_UP_AFTER => {
                request.stream.set_nonblocking(true)?; // only one event waits for this reply
                self.request = Some(request);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

impl Request {
    fn send(path: &Path) -> io::Result<Self> {
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        socket.set_write_timeout(Some(REPLY_TIMEOUT))?; // also limits the time to connect
        socket.set_read_timeout(Some(REPLY_TIMEOUT))?;
        socket.connect(&SockAddr::unix(path)?)?;
        let mut stream = UnixStream::from(socket);
        stream.write_all(&[&(REQUEST.len() as u32).to_le_bytes(), REQUEST].concat())?;
        Ok(Self { stream, reply: Vec::new(), sent_at: Instant::now(), events: 0 })
    }
}

impl Space {
    /// Returns the space in the fullest queue of a reply.
    fn parse(reply: &[u8], window: u64) -> Option<Self> {
        let Reply { data: Data { metrics: Statistics { queues } } } = serde_json::from_slice(reply).ok()?;
        let spaces = queues.iter().map(|(name, Queue { size, usage })| {
            let size = if *size == 0 { DEFAULT_SIZE } else { *size };
            let target = if LOG_QUEUES.contains(&name.as_str()) { window.min(size / 2) } else { size / 2 };
            Self { target, safe: size / 4 * 3 }.without((size as f64 * usage) as u64)
        });
        spaces.reduce(|a, b| Self { target: a.target.min(b.target), safe: a.safe.min(b.safe) })
    }

    fn without(self, events: u64) -> Self {
        Self { target: self.target.saturating_sub(events), safe: self.safe.saturating_sub(events) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn space(queues: &str) -> Option<(u64, u64)> {
        let reply = format!(r#"{{"error":0,"message":"ok","data":{{"metrics":{{"queues":{{{queues}}}}}}}}}"#);
        Space::parse(reply.as_bytes(), MAX_WINDOW).map(|space| (space.target, space.safe))
    }

    #[test]
    fn daemon_that_never_replies_gets_events() {
        let directory = tempfile::tempdir().unwrap();
        let _daemon = std::os::unix::net::UnixListener::bind(directory.path().join("analysis")).unwrap();
        let mut pacer = Pacer::new(&directory.path().join("queue"));
        assert!(!pacer.allows(Instant::now()));
        pacer.request.as_mut().unwrap().sent_at -= GIVE_UP_AFTER;
        for _ in 0..3 * MAX_WINDOW {
            assert!(pacer.allows(Instant::now()));
            pacer.count(1);
        }
    }

    #[test]
    fn late_reply_does_not_fill_the_queues_at_once() {
        let directory = tempfile::tempdir().unwrap();
        let _daemon = std::os::unix::net::UnixListener::bind(directory.path().join("analysis")).unwrap();
        let (began, mut pacer) = (Instant::now(), Pacer::new(&directory.path().join("queue")));
        pacer.space.safe = 12_288;
        let mut sent = 0;
        while sent < 20 {
            if pacer.allows(Instant::now()) {
                sent += pacer.allowed();
                pacer.count(pacer.allowed());
            }
        }
        assert!(sent as f64 <= 128.0 * began.elapsed().as_secs_f64(), "{sent}");
    }

    #[test]
    fn fullest_daemon_queue_limits_the_send_window() {
        let queues = |others: f64, inventory: f64| {
            let queue = |usage| format!(r#"{{"size":16384,"usage":{usage}}}"#);
            space(&format!(r#""others":{},"syscollector":{}"#, queue(others), queue(inventory)))
        };
        assert_eq!(queues(0.0, 0.0), Some((1024, 12_288)));
        assert_eq!(queues(0.03125, 0.25), Some((512, 8192)));
        assert_eq!(queues(0.0, 0.5), Some((0, 4096)));
        assert_eq!(space(r#""others":{"size":128,"usage":0}"#), Some((64, 96)));
        assert_eq!(space(r#""others":{"size":0,"usage":0.5}"#), Some((0, 4096)));
        assert_eq!(space(""), None);
    }
}
