//! Finds out which scan results of an agent the manager on this host has, and starts a scan of the host itself.
//!
//! Each manager stores only what the agent sent while it was connected to its host. wazuh-db records when the checksum of
//! a table last matched that of the agent: at that time, the table was complete.

use std::io;

use muster_control::AgentId;
use serde::Deserialize;
use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixStream;

use crate::database::Database;
use crate::home::Home;
use crate::sized;

/// Names of results in the API, with their tables and their names in the table `sync_info`.
const SYNCHRONIZED: [(&str, &str, &str); 14] = [
    ("syscheck", "fim_entry", "'fim', 'fim_file'"),
    ("browser_extensions", "sys_browser_extensions", "'syscollector-browser-extensions'"),
    ("groups", "sys_groups", "'syscollector-groups'"),
    ("hardware", "sys_hwinfo", "'syscollector-hwinfo'"),
    ("hotfixes", "sys_hotfixes", "'syscollector-hotfixes'"),
    ("netaddr", "sys_netaddr", "'syscollector-netaddress'"),
    ("netiface", "sys_netiface", "'syscollector-netinfo'"),
    ("netproto", "sys_netproto", "'syscollector-netproto'"),
    ("os", "sys_osinfo", "'syscollector-osinfo'"),
    ("packages", "sys_programs", "'syscollector-packages'"),
    ("ports", "sys_ports", "'syscollector-ports'"),
    ("processes", "sys_processes", "'syscollector-processes'"),
    ("services", "sys_services", "'syscollector-services'"),
    ("users", "sys_users", "'syscollector-users'"),
];

/// The other results, with their tables and the query for the end of the last scan whose results have all arrived.
const SCANNED: [(&str, &str, &str); 3] = [
    (
        "sca",
        "sca_check",
        "SELECT max(end_scan) FROM sca_scan_info \
         WHERE (SELECT sum(total_checks) FROM sca_scan_info) <= (SELECT count(*) FROM sca_check)",
    ),
    ("rootcheck", "pm_event", "SELECT max(date_last) FROM pm_event WHERE log = 'Ending rootcheck scan.'"),
    ("ciscat", "ciscat_results", "SELECT max(CAST(strftime('%s', scan_time) AS INTEGER)) FROM ciscat_results"),
];

/// One kind of results of one agent, on this host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct StoredResults {
    /// Number of rows.
    pub row_count: u64,
    /// Time at which they were last known to be complete, in seconds since the Unix epoch. Mostly, the agent's clock
    /// gives this time.
    pub complete_at: Option<u64>,
}

/// Returns what this host has of the results with this name, such as `syscheck` or `packages`.
///
/// # Errors
/// If wazuh-db does not reply, or if the name is unknown.
pub async fn stored(home: &Home, agent: AgentId, results: &str) -> io::Result<StoredResults> {
    let query = query(results).ok_or_else(|| io::Error::other(format!("unknown results: {results}")))?;
    // A query would create the database.
    if !home.join(format!("queue/db/{agent}.db")).try_exists()? {
        return Ok(StoredResults::default());
    }
    let mut database = Database::connect(&home.database_socket()).await?;
    let reply = database.send(&[format!("agent {agent} sql {query}")]).await?.remove(0).map_err(io::Error::other)?;
    let [stored]: [StoredResults; 1] = serde_json::from_str(&reply)?;
    Ok(stored)
}

fn query(results: &str) -> Option<String> {
    let synchronized = SYNCHRONIZED.iter().find(|(name, ..)| *name == results).map(|(_, table, components)| {
        (table, format!("SELECT max(last_completion) FROM sync_info WHERE component IN ({components})"))
    });
    let scanned = SCANNED.iter().find(|(name, ..)| *name == results).map(|(_, table, end)| (table, (*end).to_owned()));
    let (table, complete_at) = synchronized.or(scanned)?;
    Some(format!("SELECT count(*) AS row_count, nullif(({complete_at}), 0) AS complete_at FROM {table}"))
}

/// Asks the manager's syscheckd for a scan, which also starts rootcheck. The daemon sends no reply.
///
/// # Errors
/// If the daemon does not run.
pub async fn start(home: &Home) -> io::Result<()> {
    UnixStream::connect(home.join("queue/sockets/syscheck")).await?.write_all(&sized::frame(b"restart")).await
}

#[cfg(test)]
mod tests {
    use tokio::net::UnixListener;

    use super::*;
    use crate::sized;

    #[tokio::test]
    async fn only_an_existing_database_is_queried() {
        let directory = tempfile::tempdir().unwrap();
        let (home, agent) = (Home::new(directory.path().to_owned()), AgentId::new(7));
        std::fs::create_dir_all(home.join("queue/db")).unwrap();
        assert_eq!(stored(&home, agent, "packages").await.unwrap(), StoredResults::default());
        std::fs::write(home.join("queue/db/007.db"), "").unwrap();
        assert!(stored(&home, agent, "packages").await.is_err(), "without wazuh-db, the results are unknown");

        let listener = UnixListener::bind(home.database_socket()).unwrap();
        let database = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let request = String::from_utf8(sized::read(&mut stream).await.unwrap()).unwrap();
            // wazuh-db leaves out a column that is NULL.
            stream.write_all(&sized::frame(br#"ok [{"row_count":40}]"#)).await.unwrap();
            request
        };
        let (request, found) = tokio::join!(database, stored(&home, agent, "packages"));
        assert!(request.starts_with("agent 007 sql SELECT") && request.ends_with("FROM sys_programs"), "{request}");
        assert_eq!(found.unwrap(), StoredResults { row_count: 40, complete_at: None });
    }
}
