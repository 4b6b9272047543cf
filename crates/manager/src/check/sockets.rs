//! Tests the sockets of a manager. It connects, and sends only requests that read.

use std::io;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;

use super::Finding;
use crate::home::Home;
use crate::setup::{Access, Account};
use crate::sized;

/// Timeout for the reply of a daemon.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Tests the daemons that the node uses, and that those which it replaces do not run.
pub async fn daemons(home: &Home) -> Vec<Finding> {
    let (events, database) = (home.events_socket(), home.database_socket());
    let (analysis, router) = (home.join("queue/sockets/analysis"), home.join("queue/router/subscription.sock"));
    let (statistics, row) = tokio::join!(
        request(&analysis, br#"{"version":1,"origin":{"module":"muster"},"command":"getstats","parameters":{}}"#, b"{"),
        request(&database, b"global get-agent-info 0\0", b"ok"),
    );
    let finding = |check, daemon: &str, path: &Path, result: io::Result<()>| match result {
        Ok(()) => Finding::passed(check, format!("{daemon} is at {}", path.display())),
        Err(error) => {
            let fix = match error.kind() {
                io::ErrorKind::PermissionDenied => "run this command as root".to_owned(),
                io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => {
                    format!("restart the manager; if {daemon} exits, see {}", home.join("logs/ossec.log").display())
                }
                _ => format!("see {}, and restart the manager", home.join("logs/ossec.log").display()),
            };
            Finding::failed(check, format!("{daemon} is not usable at {}: {error}", path.display()), fix)
        }
    };
    let authd = if listens(&home.join("queue/sockets/auth")).await {
        Finding::failed("authd", "authd is running and assigns ids that muster does not know", Finding::SET_UP)
    } else {
        Finding::passed("authd", "authd does not run")
    };
    vec![
        finding("analysisd events", "analysisd", &events, connect_datagram(&events)),
        finding("analysisd requests", "analysisd", &analysis, statistics),
        finding("wazuh-db", "wazuh-db", &database, row),
        finding("router", "modulesd", &router, UnixStream::connect(&router).await.map(drop)),
        authd,
    ]
}

/// Tests which process has the sockets on which the node reads messages for agents.
pub async fn node_sockets(home: &Home, account: &Account, node_runs: bool) -> Vec<Finding> {
    // Only a remoted that serves agents has this socket, and it always binds the other two with it.
    let has_remoted = listens(&home.join("queue/sockets/remote")).await;
    let test = |name| {
        let (check, path) = (&format!("socket {name}"), home.alerts_dir().join(name));
        let shown = path.display();
        if has_remoted {
            let detail = format!("remoted is still serving agents, and takes over {shown} when it starts");
            return Finding::failed(check, detail, Finding::SET_UP);
        }
        let user = Account::user_name(account.user);
        match (connect_datagram(&path), node_runs) {
            (Ok(()), true) if account.obstacles(&path, Access::Send).iter().any(|(_, kind)| *kind == Access::Send) => {
                Finding::failed(check, format!("analysisd cannot write to {shown}"), format!("run muster as {user}"))
            }
            (Ok(()), true) => Finding::passed(check, format!("the node reads {shown}")),
            (Ok(()), false) => {
                Finding::failed(check, format!("{shown} is open, but the node does not answer"), "start muster")
            }
            (Err(error), _) => {
                let fix = if node_runs { "restart muster, and read its log" } else { "start muster" };
                Finding::failed(check, format!("nothing reads {shown}: {error}"), fix)
            }
        }
    };
    ["ar", "cfgarq"].map(test).into()
}

/// Connecting sends nothing. It fails if no process has bound the socket.
fn connect_datagram(path: &Path) -> io::Result<()> {
    UnixDatagram::unbound()?.connect(path)
}

async fn listens(path: &Path) -> bool {
    match UnixStream::connect(path).await {
        Ok(_) => true,
        Err(error) => error.kind() == io::ErrorKind::WouldBlock, // its queue of connections is full
    }
}

async fn request(path: &Path, message: &[u8], expected: &[u8]) -> io::Result<()> {
    let exchange = async {
        let mut stream = UnixStream::connect(path).await?;
        stream.write_all(&sized::frame(message)).await?;
        sized::read(&mut stream).await
    };
    let silent = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no reply within {} s", TIMEOUT.as_secs()));
    let reply = tokio::time::timeout(TIMEOUT, exchange).await.map_err(silent)??;
    if reply.starts_with(expected) {
        return Ok(());
    }
    Err(io::Error::other(format!("the reply is {:?}", String::from_utf8_lossy(&reply[..reply.len().min(100)]))))
}

#[cfg(test)]
mod tests {
    use tokio::net::UnixListener;

    use super::*;
    use crate::setup::Attributes;

    fn home(directory: &Path) -> Home {
        for name in ["alerts", "sockets", "db"] {
            std::fs::create_dir_all(directory.join("queue").join(name)).unwrap();
        }
        Home::new(directory.to_owned())
    }

    #[tokio::test]
    async fn check_names_the_process_on_the_agent_sockets() {
        let directory = tempfile::tempdir().unwrap();
        let (home, own) = (home(directory.path()), Attributes::own(0));
        let account = Account::new(own.user, own.group);
        let first = async |node_runs| node_sockets(&home, &account, node_runs).await.remove(0);
        assert_eq!(first(false).await.fix.as_deref(), Some("start muster"));
        let _reader = UnixDatagram::bind(home.alerts_dir().join("ar")).unwrap();
        assert_eq!(first(true).await.ok, Some(true));
        assert!(first(false).await.detail.contains("the node does not answer"));
        let _remoted = UnixListener::bind(home.join("queue/sockets/remote")).unwrap();
        assert!(first(true).await.detail.contains("remoted is still serving agents"));
    }

    #[tokio::test]
    async fn error_of_the_database_is_shown() {
        let directory = tempfile::tempdir().unwrap();
        let home = home(directory.path());
        let (events, database) = (UnixDatagram::bind(home.events_socket()), UnixListener::bind(home.database_socket()));
        let (events, database) = (events.unwrap(), database.unwrap());
        let daemon = async {
            let mut stream = database.accept().await.unwrap().0;
            assert_eq!(sized::read(&mut stream).await.unwrap(), b"global get-agent-info 0\0");
            stream.write_all(&sized::frame(b"err Couldn't open DB global")).await.unwrap();
        };
        let (findings, ()) = tokio::join!(daemons(&home), daemon);
        assert_eq!(findings.iter().map(|one| one.ok).collect::<Vec<_>>(), [true, false, false, false, true].map(Some));
        assert!(findings[2].detail.contains("Couldn't open DB"), "{findings:?}");
        events.set_nonblocking(true).unwrap();
        assert!(events.recv(&mut [0]).is_err(), "analysisd gets no event");
    }
}
