//! The real Wazuh API of a single manager, with its default options.
//!
//! The agents are active in `global.db`, but none is connected, because the limit of open files can be too low for a single
//! wazuh-remoted. Wazuh therefore has less work than muster, which also handles keepalives and moves, and sends the restarts.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use muster_control::NodeId;
use muster_node::Authority;
use muster_tests::until;

use super::requests::{ResponseTimes, time_lists, time_restart};
use crate::targets::installation::Installation;
use crate::targets::wazuh::Wazuh;
use crate::wire::{self, Caller};

/// Timeout for the start of the API.
const START: Duration = Duration::from_secs(120);

/// Rows in one statement. wazuh-db accepts requests of up to 64 KiB.
const ROWS: usize = 200;

/// Gives all agents what the simulated ones report. wazuh-remoted marks them as disconnected when it starts.
const ACTIVATE: &str = "global sql UPDATE agent SET connection_status = 'active', last_keepalive = strftime('%s', 'now'), \
    ip = '127.0.0.1', version = 'Wazuh v4.14.7', node_name = 'node01', manager_host = 'manager', \
    os_name = 'Debian GNU/Linux', os_platform = 'debian', os_version = '12', os_major = '12', os_codename = 'bookworm', \
    os_arch = 'x86_64', os_uname = 'Linux |' || name || ' |6.1.0-18-amd64 |#1 SMP PREEMPT_DYNAMIC Debian 6.1.76-1 |x86_64' \
    WHERE id > 0";

/// Starts a copy of the manager with these agents, and times the requests.
pub(super) async fn measure(installed: &Path, installation: &Installation) -> anyhow::Result<ResponseTimes> {
    let wazuh = Wazuh::copy(installed, &installation.keys())?;
    let (copy, identities) = (&wazuh.copy, installation.identities()?);
    wazuh.start_daemon("wazuh-db", "queue/db/wdb").await?;
    for some in identities.chunks(ROWS) {
        let rows = some.iter().map(|agent| format!("({}, '{}', 'any', '{}', 0)", agent.id, agent.name, agent.key));
        let rows = rows.collect::<Vec<_>>().join(",");
        copy.query(&format!(
            "global sql INSERT INTO agent (id, name, register_ip, internal_key, date_add) VALUES {rows}"
        ))?;
    }

    let (address, directory) = (wazuh.ports.address(1), tempfile::tempdir()?);
    let authority = Authority::keep(directory.path(), "wazuh".parse()?)?;
    authority.issue(NodeId::new(1), &[address.ip().to_string()])?.save(directory.path(), "server")?;
    for (file, target) in [("server.pem", "server.crt"), ("server.key", "server.key")] {
        let text = std::fs::read_to_string(directory.path().join(file))?;
        copy.write(&format!("api/configuration/ssl/{target}"), "wazuh", "400", &text)?;
    }
    let listen = format!("host: ['{}']\nport: {}\n", address.ip(), address.port());
    copy.write("api/configuration/api.yaml", "root", "660", &listen)?;
    copy.control("start")?;

    let mut caller =
        Caller { tls: Arc::new(wire::trusting(authority.certificate().as_bytes())?), token: String::new() };
    let log_in = async || caller.connect(address).await?.log_in("wazuh", "wazuh").await;
    let token = until("the login", START, async || log_in().await.map_err(|error| format!("{error:#}"))).await;
    caller.token = token;
    copy.query(ACTIVATE)?;
    wazuh.until_idle().await?;
    let [page, list] = time_lists(&mut caller.connect(address).await?, identities.len()).await?;
    let (restart, _) = time_restart(&mut caller.connect(address).await?, identities.len()).await?;
    Ok([page, list, restart])
}
