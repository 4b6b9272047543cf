mod flow;

use std::ops::Range;
use std::os::unix::net::{UnixDatagram, UnixListener};
use std::path::{Path, PathBuf};

use muster_control::{AgentId, Change, ChangeId, Control, EnrollAgent, Entry, FeatureLevel, LogIndex, Timestamp};
use muster_spool::DiskConfig;

use super::*;

/// Time limit for events that a test expects.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);

fn analysis(path: &Path) -> UnixDatagram {
    let socket = UnixDatagram::bind(path).unwrap();
    socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    socket
}

fn read(socket: &UnixDatagram) -> String {
    let mut bytes = [0; 1024];
    let length = socket.recv(&mut bytes).unwrap();
    String::from_utf8(bytes[..length].to_vec()).unwrap()
}

/// Reads events with these numbers, and no others in between.
fn expect(socket: &UnixDatagram, numbers: Range<u64>) {
    numbers.for_each(|number| assert_eq!(read(socket), format!("1:[001] (web-01) any->a:{number}")));
}

fn until(what: &str, mut is_true: impl FnMut() -> bool) {
    let deadline = Instant::now() + TEST_TIMEOUT;
    while !is_true() {
        assert!(Instant::now() < deadline, "not in time: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn config(socket: Option<PathBuf>, backlog: usize) -> EventsConfig {
    EventsConfig { socket, backlog, ..EventsConfig::default() }
}

#[derive(Debug, Default)]
struct Observer(Mutex<Vec<Vec<u8>>>);

impl EventObserver for Observer {
    fn forwarded(&self, datagram: &[u8]) {
        self.0.lock().unwrap().push(datagram.to_vec());
    }
}

struct Site {
    events: Arc<EventForwarder>,
    config: EventsConfig,
    metrics: Metrics,
    observer: Arc<Observer>,
    source: EventSource,
    directory: tempfile::TempDir,
}

impl Site {
    fn start(backlog: usize, spool_size: Option<u64>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (metrics, observer) = (Metrics::default(), Arc::<Observer>::default());
        let config = EventsConfig {
            spool: spool_size.map(|size| DiskConfig {
                directory: directory.path().join("spool"),
                size: Some(size),
                disk_reserve: 0,
            }),
            observer: Some(observer.clone()),
            ..config(Some(directory.path().join("queue")), backlog)
        };
        let events = Arc::new(EventForwarder::with_metrics(&config, metrics.clone()).unwrap());
        Self { events, config, metrics, observer, source: EventSource::new("001", "web-01", "any"), directory }
    }

    fn with_backlog(backlog: usize) -> Self {
        Self::start(backlog, None)
    }

    fn with_spool() -> Self {
        Self::start(16 << 20, Some(16 << 20))
    }

    fn status(&self) -> EventsStatus {
        self.events.status()
    }

    fn offer_all(&self, numbers: Range<u64>) {
        numbers.for_each(|number| self.offer(&format!("a:{number}")));
    }

    /// Ends the analysis daemon, and starts it again after the node has noticed that.
    fn restart(&self, daemon: UnixDatagram) -> UnixDatagram {
        drop(daemon);
        until("the end of the daemon is known", || self.status().socket_error.is_some());
        std::fs::remove_file(self.path()).unwrap();
        analysis(&self.path())
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("queue")
    }

    fn offer(&self, text: &str) {
        self.events.offer(&self.source, &Event { queue: b'1', text: text.as_bytes() });
    }

    async fn finish(&self) {
        self.events.finish(Instant::now() + TEST_TIMEOUT).await;
    }
}

#[tokio::test]
async fn events_name_their_agent_and_keep_their_order() {
    let site = Site::with_backlog(1 << 20);
    let analysis = analysis(&site.path());
    site.offer("/var/log/a:first");
    site.offer("keepalive mark");
    site.offer("/var/log/a:second");
    assert_eq!(read(&analysis), "1:[001] (web-01) any->/var/log/a:first");
    assert_eq!(read(&analysis), "1:[001] (web-01) any->/var/log/a:second");
    site.finish().await;
    assert_eq!((site.metrics.spool.delivered.get(), site.metrics.dropped("mark")), (2, 1));
}

#[tokio::test]
async fn burst_passes_a_full_socket_complete_and_in_order() {
    const EVENTS: u64 = 5_000;
    for site in [Site::with_backlog(16 << 20), Site::with_spool()] {
        let daemon = analysis(&site.path());
        site.offer_all(0..EVENTS);
        expect(&daemon, 0..EVENTS);
        site.finish().await;
        let expected = (0..EVENTS).map(|number| format!("1:[001] (web-01) any->a:{number}").into_bytes());
        assert_eq!(*site.observer.0.lock().unwrap(), Vec::from_iter(expected));
        assert_eq!(site.metrics.spool.delivered.get(), EVENTS);
    }
}

#[tokio::test]
async fn oversized_event_is_the_only_one_that_is_dropped() {
    let site = Site::with_backlog(64 << 20);
    let limit = socket2::SockRef::from(&UnixDatagram::unbound().unwrap()).send_buffer_size().unwrap();
    site.offer_all(0..100);
    site.events.sink.as_ref().unwrap().spool.push(site.source.agent(), vec![b'x'; limit].into());
    site.offer_all(100..200);
    expect(&analysis(&site.path()), 0..200);
    assert_eq!(site.metrics.dropped("failed"), 1);
    assert!(site.status().losses.unwrap().starts_with("Lost 1 event (agent 001), because the event was too large"));
}

#[tokio::test]
async fn events_wait_for_a_daemon_that_restarts() {
    let site = Site::with_spool();
    site.offer_all(0..100);
    let first = analysis(&site.path());
    expect(&first, 0..100);
    assert_eq!(site.status().socket_error, None);
    until("nothing is wrong", || site.status() == EventsStatus::default());
    drop(first);
    site.offer_all(100..200);
    until("the write has failed", || site.status().socket_error.is_some());
    std::fs::remove_file(site.path()).unwrap();
    expect(&analysis(&site.path()), 100..200);
}

#[tokio::test]
async fn missing_daemon_is_noticed_without_events() {
    let site = Site::with_spool();
    until("the socket is missing", || site.status().socket_error.is_some());
    let daemon = analysis(&site.path());
    until("the socket is found", || site.status().socket_error.is_none());
    site.offer_all(0..1);
    expect(&daemon, 0..1);
    let daemon = site.restart(daemon);
    site.offer_all(1..2);
    expect(&daemon, 1..2);
}

#[tokio::test]
async fn events_from_the_spool_reach_the_observer() {
    let mut site = Site::with_spool();
    site.offer_all(0..50);
    site.finish().await;
    assert_eq!((site.metrics.dropped("stopped"), site.observer.0.lock().unwrap().len()), (0, 0));
    site.events = Arc::new(EventForwarder::with_metrics(&site.config, site.metrics.clone()).unwrap());
    site.offer_all(50..60);
    expect(&analysis(&site.path()), 0..60);
    site.finish().await;
    let expected = (0..60).map(|number| format!("1:[001] (web-01) any->a:{number}").into_bytes());
    assert_eq!(*site.observer.0.lock().unwrap(), Vec::from_iter(expected));
}

#[tokio::test]
async fn drops_without_a_daemon_count_as_absent() {
    let site = Site::with_backlog(1_000);
    until("the socket is missing", || site.status().socket_error.is_some());
    site.offer_all(0..100);
    assert!(site.status().spool_fault.unwrap().contains("agent 001"));
    site.finish().await;
    let [absent, stopped] = ["absent", "stopped"].map(|cause| site.metrics.dropped(cause));
    assert!(absent > 80 && absent + stopped == 100, "{absent} and {stopped}");
    assert_eq!(site.metrics.spool.received.get(), 100);
}

#[tokio::test]
async fn full_buffer_of_a_killed_daemon_is_sent_again() {
    let site = Site::with_spool();
    let hung = analysis(&site.path());
    site.offer_all(0..2_000);
    until("the daemon has not read for a second", || site.metrics.spool.oldest_seconds.get() > 0);
    let daemon = site.restart(hung);
    // With a long queue, the wide socket blocks. That proves nothing about the few events that took the narrow one before.
    let first: u64 = read(&daemon).rsplit(':').next().unwrap().parse().unwrap();
    assert!(first <= 6, "{first}");
    expect(&daemon, first + 1..2_000);
}

#[tokio::test]
async fn only_unread_events_are_sent_again() {
    let site = Site::with_spool();
    let daemon = analysis(&site.path());
    site.offer_all(0..600);
    expect(&daemon, 0..600);
    let spool = &site.metrics.spool;
    until("the first events have left the spool", || spool.delivered.get() == 600 && spool.oldest_seconds.get() == 0);
    let mut offered = 600;
    until("the daemon has not read for a second", || {
        if site.metrics.spool.delivered.get() == offered {
            std::thread::sleep(Duration::from_millis(1)); // so that the event is not part of a burst
            site.offer_all(offered..offered + 1);
            offered += 1;
        }
        offered > 600 && site.metrics.spool.oldest_seconds.get() > 0
    });
    expect(&site.restart(daemon), 600..offered);
}

#[tokio::test]
async fn events_of_a_failed_start_are_sent_again() {
    let site = Site::with_spool();
    drop(UnixListener::bind(site.directory.path().join("analysis")).unwrap()); // of an earlier process
    let starting = analysis(&site.path());
    site.offer_all(0..3);
    until("the events are in the buffer", || site.metrics.spool.delivered.get() == 3);
    expect(&site.restart(starting), 0..3);
}

#[tokio::test]
async fn forwarder_reconnects_to_a_restarted_daemon() {
    let site = Site::with_backlog(1 << 20);
    let first = analysis(&site.path());
    site.offer("a:before");
    assert_eq!(read(&first), "1:[001] (web-01) any->a:before");
    drop(first);
    std::fs::remove_file(site.path()).unwrap();
    let second = analysis(&site.path());
    site.offer("a:after");
    assert_eq!(read(&second), "1:[001] (web-01) any->a:after");
    site.finish().await;
}

#[tokio::test]
async fn blocked_daemon_delays_neither_agents_nor_shutdown() {
    let site = Site::with_backlog(1_000);
    let _analysis = analysis(&site.path());
    site.offer_all(0..1);
    until("the node is connected", || site.metrics.spool.delivered.get() == 1);
    let began = std::time::Instant::now();
    for _ in 0..100_000 {
        site.offer("/var/log/a:text");
    }
    assert!(began.elapsed() < TEST_TIMEOUT);
    assert!(site.metrics.dropped("busy") > 90_000);
    site.events.finish(Instant::now()).await;
    assert!(site.metrics.dropped("stopped") > 0);
}

#[tokio::test]
async fn events_without_a_socket_are_dropped_and_counted() {
    let metrics = Metrics::default();
    let events = EventForwarder::with_metrics(&config(None, 1), metrics.clone()).unwrap();
    events.offer(&EventSource::new("001", "web-01", "any"), &Event { queue: b'1', text: b"a:b" });
    events.finish(Instant::now()).await;
    assert_eq!(metrics.dropped("no_sink"), 1);
}

#[tokio::test]
async fn events_wait_until_the_node_has_a_manager() {
    let mut site = Site::with_spool();
    site.finish().await;
    let without_manager = EventsConfig { socket: None, expects_socket: true, ..site.config.clone() };
    site.events = Arc::new(EventForwarder::with_metrics(&without_manager, Metrics::default()).unwrap());
    site.offer("wazuh-agent:ossec: Agent started: 'web-01->any'.");
    site.offer_all(0..200);
    until("the events wait", || site.status().is_behind);
    site.finish().await;
    site.events = Arc::new(EventForwarder::with_metrics(&site.config, Metrics::default()).unwrap());
    expect(&analysis(&site.path()), 0..200);
}

#[tokio::test]
async fn batch_of_events_is_forwarded_or_refused_as_a_whole() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("queue");
    let analysis = analysis(&path);
    let forwarder = EventForwarder::with_metrics(&config(Some(path), 1 << 10), Metrics::default()).unwrap();
    assert!(forwarder.has_socket());
    let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
    let change = Change::EnrollAgent(EnrollAgent::new("web-01".parse().unwrap(), "00".repeat(32).parse().unwrap()));
    let (index, stamp, change_id) = (LogIndex::new(1), Timestamp::default(), ChangeId::new([0; 16]));
    control.apply(&Entry { index, timestamp: stamp, change_id, fingerprint: 0, change });
    let agent = control.agents().get(AgentId::new(1)).unwrap();
    assert_eq!(forwarder.forward(agent, vec![(b'1', b"a:refused".to_vec()); 100]), Err(Refusal::TooLarge));
    assert_eq!(forwarder.forward(agent, [(b'1', b"/var/log/a:text".to_vec())]), Ok(()));
    assert_eq!(read(&analysis), "1:[001] (web-01) any->/var/log/a:text");
    forwarder.finish(Instant::now() + TEST_TIMEOUT).await;
}
