//! Lets the API ask which scan results the manager on this host has.

use std::io;
use std::pin::Pin;

use muster_control::AgentId;
use muster_http::{ScanDatabase, StoredScan};
use muster_manager::{Home, scans};

/// The databases of the manager in this directory.
#[derive(Debug)]
pub(in crate::serve) struct ManagerScans(pub(in crate::serve) Home);

impl ScanDatabase for ManagerScans {
    fn stored<'a>(
        &'a self,
        agent: AgentId,
        results: &'a str,
    ) -> Pin<Box<dyn Future<Output = io::Result<StoredScan>> + Send + 'a>> {
        Box::pin(async move {
            let stored = scans::stored(&self.0, agent, results).await?;
            Ok(StoredScan { rows: stored.row_count, complete_at: stored.complete_at })
        })
    }

    fn start_scan(&self) -> Pin<Box<dyn Future<Output = io::Result<()>> + Send + '_>> {
        Box::pin(scans::start(&self.0))
    }
}
