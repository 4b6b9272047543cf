//! A substitute for the socket `queue/sockets/analysis`. The system tests use this file too.
//!
//! It does what analysisd 4.14.7 did: it handles one request after the other, compiles the lists before it reads the
//! rules, compiles only lists that are newer in whole seconds, and keeps its previous rules after a failure.

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::JoinHandle;

use serde_json::{Value, json};

/// A rule with this text is refused, with the message [`REFUSAL`].
pub(crate) const BAD: &str = "<colour>a</colour>";
pub(crate) const REFUSAL: &str = "Invalid option 'colour' for rule '100100'.";

/// A rule with this text is ignored, with the message [`WARNING`].
pub(crate) const IGNORED: &str = "<if_sid>999999</if_sid>";
pub(crate) const WARNING: &str = "(7619): Empty 'if_sid' value. Rule '100100' will be ignored.";

const CONF: &str = "<ossec_config><ruleset><decoder_dir>etc/decoders</decoder_dir><rule_dir>etc/rules</rule_dir>\
                    <list>etc/lists/keys</list></ruleset></ossec_config>";

/// What the daemon has done, and what it does next.
#[derive(Default)]
pub(crate) struct Daemon {
    /// Number of reloads that have started.
    pub(crate) reloads: usize,
    /// The contents of the rule files in use, one after the other.
    pub(crate) rules: String,
    /// Whether a reload waits before it reads the files.
    pub(crate) is_held: bool,
    /// A further text that this host refuses in a rule.
    pub(crate) refuses: Option<&'static str>,
    /// Whether the daemon ends during the next reload.
    pub(crate) crashes: bool,
    has_ended: bool,
}

/// A running daemon. It leaves its socket file when it is dropped.
pub(crate) struct Analysisd {
    socket: PathBuf,
    daemon: Arc<(Mutex<Daemon>, Condvar)>,
    thread: Option<JoinHandle<()>>,
}

/// Creates the folders of a manager, with one rule file and one list.
pub(crate) fn install(home: &Path) {
    for folder in ["etc/rules", "etc/decoders", "etc/lists", "queue/sockets"] {
        fs::create_dir_all(home.join(folder)).expect("a folder");
    }
    for (path, content) in [("ossec.conf", CONF), ("rules/local.xml", "local "), ("lists/keys", "local:\n")] {
        fs::write(home.join("etc").join(path), content).expect("a file");
    }
}

impl Analysisd {
    /// Starts the daemon. Panics if a bad file prevents this.
    pub(crate) fn start(home: &Path) -> Self {
        let (home, socket, mut daemon) = (home.to_owned(), home.join("queue/sockets/analysis"), Daemon::default());
        assert_eq!(daemon.load(&home)["error"], 0, "a bad file stops the start");
        fs::remove_file(&socket).ok();
        let listener = UnixListener::bind(&socket).expect("a socket");
        let daemon = Arc::new((Mutex::new(daemon), Condvar::new()));
        let shared = Arc::clone(&daemon);
        let thread = std::thread::spawn(move || {
            for stream in listener.incoming() {
                respond(stream.expect("a connection"), &home, &shared);
                if shared.0.lock().expect("no panic").has_ended {
                    return;
                }
            }
        });
        Self { socket, daemon, thread: Some(thread) }
    }

    /// Returns the state, also for changes.
    pub(crate) fn daemon(&self) -> MutexGuard<'_, Daemon> {
        let daemon = self.daemon.0.lock().expect("no panic");
        self.daemon.1.notify_all();
        daemon
    }
}

impl Drop for Analysisd {
    fn drop(&mut self) {
        if let Ok(mut daemon) = self.daemon.0.lock() {
            (daemon.has_ended, daemon.is_held) = (true, false);
        }
        self.daemon.1.notify_all();
        if UnixStream::connect(&self.socket).is_ok() {
            self.thread.take().map(JoinHandle::join);
        }
    }
}

fn respond(mut stream: UnixStream, home: &Path, (daemon, changed): &(Mutex<Daemon>, Condvar)) -> Option<()> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).ok()?;
    let mut request = vec![0; u32::from_le_bytes(length) as usize];
    stream.read_exact(&mut request).ok()?;
    let reply = match serde_json::from_slice::<Value>(&request).ok()?["command"].as_str()? {
        "getstats" => json!({"error": 0, "message": "ok", "data": {"name": "wazuh-analysisd"}}),
        "reload-ruleset" => {
            let mut daemon = daemon.lock().ok()?;
            daemon.reloads += 1;
            let mut daemon = changed.wait_while(daemon, |daemon| daemon.is_held).ok()?;
            daemon.has_ended |= daemon.crashes;
            (!daemon.has_ended).then(|| daemon.load(home))?
        }
        _ => json!({"error": 4, "message": "Unrecognized command", "data": {}}),
    };
    let reply = reply.to_string();
    stream.write_all(&[&u32::try_from(reply.len()).ok()?.to_le_bytes(), reply.as_bytes()].concat()).ok()
}

impl Daemon {
    fn load(&mut self, home: &Path) -> Value {
        let [list, temporary, compiled] =
            ["keys", "keys.tmp", "keys.cdb"].map(|name| home.join("etc/lists").join(name));
        let changed_at = |path: &Path| fs::metadata(path).ok().map(|metadata| metadata.mtime());
        if changed_at(&list) > changed_at(&compiled) {
            fs::copy(&list, &temporary).and_then(|_| fs::rename(&temporary, &compiled)).expect("a compiled list");
        }
        let files = fs::read_dir(home.join("etc/rules")).expect("a folder").flatten().map(|entry| entry.path());
        let mut files: Vec<_> = files.filter(|path| path.extension().is_some_and(|end| end == "xml")).collect();
        files.sort();
        let rules: String = files.iter().filter_map(|path| fs::read_to_string(path).ok()).collect();
        let mut messages: Vec<_> = rules.contains(IGNORED).then_some(WARNING).into_iter().collect();
        if rules.contains(BAD) || self.refuses.is_some_and(|text| rules.contains(text)) {
            messages.push(REFUSAL);
            return json!({"error": 1, "message": "due", "data": messages});
        }
        self.rules = rules;
        json!({"error": 0, "message": "ok", "data": messages})
    }
}
