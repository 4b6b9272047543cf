//! A copy of an installed Wazuh manager, with its default options. It listens only on loopback.

#[path = "../../../tests/real_wazuh/installation.rs"]
#[expect(dead_code, reason = "the tests with real Wazuh use the rest")]
mod installation;
#[path = "../../../tests/real_wazuh/machine.rs"]
#[expect(dead_code, reason = "the tests with real Wazuh use the rest")]
mod machine;

use std::env;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use muster_tests::{Host, Ports, require_root, until};
use tempfile::TempDir;
use tokio::net::UnixStream;
use tokio::time::sleep;

use crate::machine::busy_time;
use installation::Installation;

/// Reason for a missing row.
pub(super) const NOT_INSTALLED: &str = "set BENCH_WAZUH to the folder of an installed manager";

/// `ossec.conf` of the copy. It scans nothing and downloads nothing. wazuh-modulesd contacts even a disabled indexer, by
/// default on this host, so it gets an unused port of the benchmark.
const CONFIG: &str = r#"<ossec_config>
  <global><update_check>no</update_check></global>
  <remote>
    <connection>secure</connection>
    <protocol>tcp</protocol>
    <local_ip>127.0.0.1</local_ip>
    <port>{port}</port>
  </remote>
  <auth><disabled>yes</disabled></auth>
  <rootcheck><disabled>yes</disabled></rootcheck>
  <syscheck><disabled>yes</disabled></syscheck>
  <sca><enabled>no</enabled></sca>
  <wodle name="syscollector"><disabled>yes</disabled></wodle>
  <vulnerability-detection><enabled>no</enabled></vulnerability-detection>
  <indexer>
    <enabled>no</enabled>
    <hosts><host>http://{unused}</host></hosts>
  </indexer>
  <ruleset>
    <decoder_dir>ruleset/decoders</decoder_dir>
    <rule_dir>ruleset/rules</rule_dir>
  </ruleset>
</ossec_config>
"#;

/// Limits of open files. The defaults are above the hard limit of many containers.
const LIMITS: &str = "analysisd.rlimit_nofile=4096\nremoted.rlimit_nofile=4096\nwazuh_db.rlimit_nofile=4096\n";

/// Timeout for the start of a daemon, and for the work that follows a start.
const START: Duration = Duration::from_secs(120);

/// The machine counts as idle if it works for less than a tenth of this time.
const IDLE_CHECK: Duration = Duration::from_secs(2);

/// The copy. When it is dropped, its daemons are killed and it is deleted.
pub(super) struct Wazuh {
    pub(super) copy: Installation,
    /// The first port is for agents, the second for the API, and the third stays unused.
    pub(super) ports: Ports,
    _directory: TempDir,
}

/// Returns the folder of the manager that `BENCH_WAZUH` names.
pub(super) fn installed() -> Option<PathBuf> {
    env::var_os("BENCH_WAZUH").filter(|folder| !folder.is_empty()).map(PathBuf::from)
}

impl Wazuh {
    /// Copies a manager, and gives it the agents of this `client.keys`. No daemon runs yet.
    ///
    /// # Errors
    /// If the folder has no manager.
    ///
    /// # Panics
    /// If this process is not root.
    pub(super) fn copy(installed: &Path, keys: &Path) -> anyhow::Result<Self> {
        let program = installed.join("bin/wazuh-remoted");
        ensure!(program.is_file(), "BENCH_WAZUH is not an installed manager: {} is missing", program.display());
        require_root("start the daemons of Wazuh");
        let (directory, ports) = (tempfile::Builder::new().prefix("muster-bench-").tempdir()?, Ports::take());
        let own_network = Host { pid: std::process::id(), address: Ipv4Addr::LOCALHOST };
        let copy = Installation::copy(installed.canonicalize()?, directory.path(), "manager", own_network)?;
        let config = CONFIG.replace("{port}", &ports.address(0).port().to_string());
        copy.write("etc/ossec.conf", "root", "660", &config.replace("{unused}", &ports.address(2).to_string()))?;
        copy.write("etc/local_internal_options.conf", "root", "640", LIMITS)?;
        copy.write("etc/client.keys", "wazuh", "640", &std::fs::read_to_string(keys)?)?;
        Ok(Self { copy, ports, _directory: directory })
    }

    /// Returns the address for agents.
    pub(super) fn channel(&self) -> SocketAddr {
        self.ports.address(0)
    }

    /// Starts a daemon, and waits until it listens on its socket. Returns its process id outside the namespace of the copy.
    ///
    /// # Errors
    /// If the daemon fails.
    ///
    /// # Panics
    /// If it does not listen in time.
    pub(super) async fn start_daemon(&self, daemon: &str, socket: &str) -> anyhow::Result<u32> {
        let copy = &self.copy;
        copy.run(daemon, &[])?;
        let stream = until(&format!("{daemon} listens"), START, async || {
            UnixStream::connect(copy.path(socket)).await.map_err(|error| format!("{error}\n{}", copy.logs()))
        })
        .await;
        Ok(stream.peer_cred()?.pid().with_context(|| format!("the process of {daemon} is unknown"))?.try_into()?)
    }

    /// Waits until the daemons have done the work that follows their start, such as the comparison of all agents with
    /// their keys.
    ///
    /// # Errors
    /// If the machine stays busy.
    pub(super) async fn until_idle(&self) -> anyhow::Result<()> {
        let began = Instant::now();
        loop {
            let before = busy_time()?;
            sleep(IDLE_CHECK).await;
            if busy_time()? - before < IDLE_CHECK / 10 {
                return Ok(());
            }
            ensure!(began.elapsed() < START, "the machine is not idle after the start\n{}", self.copy.logs());
        }
    }
}
