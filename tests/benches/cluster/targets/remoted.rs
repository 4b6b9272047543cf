//! The real wazuh-remoted with its default options, in a copy of an installed manager. It listens only on loopback.

#[path = "../../../tests/real_wazuh/installation.rs"]
#[expect(dead_code, reason = "the tests with real Wazuh use the rest")]
mod installation;
#[path = "../../../tests/real_wazuh/machine.rs"]
#[expect(dead_code, reason = "the tests with real Wazuh use the rest")]
mod machine;

use std::env;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use muster_manager::Home;
use muster_tests::{Host, Ports, require_root, until};
use tempfile::TempDir;
use tokio::net::UnixStream;

use super::manager::EventReader;
use installation::Installation;

/// `ossec.conf` of the copy. Only wazuh-remoted and wazuh-db run.
const CONFIG: &str = "<ossec_config>
  <remote>
    <connection>secure</connection>
    <protocol>tcp</protocol>
    <local_ip>127.0.0.1</local_ip>
    <port>{port}</port>
  </remote>
</ossec_config>
";

/// Limits of open files. The defaults are above the hard limit of many containers.
const LIMITS: &str = "remoted.rlimit_nofile=4096\nwazuh_db.rlimit_nofile=4096\n";

/// Timeout for the start of a daemon.
const START: Duration = Duration::from_secs(60);

/// A running wazuh-remoted. When it is dropped, the daemons are killed and the copy is deleted.
pub(super) struct Remoted {
    pub(super) process: u32,
    /// Address for agents.
    pub(super) channel: SocketAddr,
    pub(super) reader: EventReader,
    _copy: Installation,
    _directory: TempDir,
    _ports: Ports,
}

impl Remoted {
    /// Returns the folder of the manager that `BENCH_WAZUH` names.
    pub(super) fn installed() -> Option<PathBuf> {
        env::var_os("BENCH_WAZUH").filter(|folder| !folder.is_empty()).map(PathBuf::from)
    }

    /// Starts it with the agents of this `client.keys`. Its reader counts the events of at least `bytes`.
    ///
    /// # Errors
    /// If the folder has no manager, or a daemon fails.
    ///
    /// # Panics
    /// If this process is not root, or a daemon does not listen in time.
    pub(super) async fn start(installed: &Path, keys: &Path, bytes: usize) -> anyhow::Result<Self> {
        let program = installed.join("bin/wazuh-remoted");
        ensure!(program.is_file(), "BENCH_WAZUH is not an installed manager: {} is missing", program.display());
        require_root("start wazuh-remoted");
        let (directory, ports) = (tempfile::Builder::new().prefix("muster-bench-").tempdir()?, Ports::take());
        let channel = ports.address(0);
        let own_network = Host { pid: std::process::id(), address: Ipv4Addr::LOCALHOST };
        let copy = Installation::copy(installed.canonicalize()?, directory.path(), "manager", own_network)?;
        copy.write("etc/ossec.conf", "root", "660", &CONFIG.replace("{port}", &channel.port().to_string()))?;
        copy.write("etc/local_internal_options.conf", "root", "640", LIMITS)?;
        copy.write("etc/client.keys", "wazuh", "640", &std::fs::read_to_string(keys)?)?;
        let socket = Home::new(copy.home.clone()).events_socket();
        let reader = EventReader::start(&socket, bytes)?;
        copy.machine()?.run("chown", &["wazuh", &socket.to_string_lossy()])?;
        start_daemon(&copy, "wazuh-db", "queue/db/wdb").await?;
        let process = start_daemon(&copy, "wazuh-remoted", "queue/sockets/remote").await?;
        Ok(Self { process, channel, reader, _copy: copy, _directory: directory, _ports: ports })
    }
}

/// Starts a daemon, and waits until it listens on its socket. Returns its process id outside the namespace of the copy.
async fn start_daemon(copy: &Installation, daemon: &str, socket: &str) -> anyhow::Result<u32> {
    copy.run(daemon, &[])?;
    let stream = until(&format!("{daemon} listens"), START, async || {
        UnixStream::connect(copy.path(socket)).await.map_err(|error| format!("{error}\n{}", copy.logs()))
    })
    .await;
    Ok(stream.peer_cred()?.pid().with_context(|| format!("the process of {daemon} is unknown"))?.try_into()?)
}
