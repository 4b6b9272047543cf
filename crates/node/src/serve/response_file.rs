//! Reports the active responses of the analysis daemon on this host to the cluster.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use muster_control::{Control, NodeId, ResponseTable, Shared};
use tokio::fs::File;
use tokio::io::AsyncReadExt;
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// Most bytes to read. Agents read 64 entries.
const SIZE_LIMIT: u64 = 64 << 10;

/// Longest time to wait for the file, for example on a network file system. The renewal of the lease waits too.
const READ_TIMEOUT: Duration = Duration::from_millis(500);

/// The `ar.conf` of the manager on this host.
pub(super) struct ResponseFile {
    path: Option<PathBuf>,
    /// A read that has not ended in time.
    reading: Option<JoinHandle<io::Result<ResponseTable>>>,
    /// Content at the last successful attempt.
    last: Option<ResponseTable>,
    /// Whether the last attempt to read the file failed.
    is_missing: bool,
}

impl ResponseFile {
    /// Returns the file with this path. Without a path, the host has no active responses of its own.
    pub(super) fn new(path: Option<PathBuf>) -> Self {
        Self { path, reading: None, last: None, is_missing: false }
    }

    /// Returns the active responses if they differ from those that the cluster knows of this node.
    pub(super) async fn update(&mut self, control: &Control, node: NodeId) -> Option<Shared<ResponseTable>> {
        let table = self.read().await?;
        let known = control.node(node).and_then(|node| node.responses.as_deref());
        let is_known = known.map_or(table.is_empty(), |known| *known == table);
        (!is_known).then(|| Shared::new(table))
    }

    /// Reads the file. New content counts if the next attempt finds it too: the manager may still write the file, and
    /// each change makes all agents restart or reload. If the file is unreadable, the cluster keeps what it knows.
    async fn read(&mut self) -> Option<ResponseTable> {
        let Some(path) = self.path.clone() else { return Some(ResponseTable::default()) };
        let file = path.display().to_string();
        let reading = self.reading.get_or_insert_with(|| tokio::spawn(read_table(path)));
        let ended = timeout(READ_TIMEOUT, reading).await;
        let read = match ended {
            Ok(ended) => {
                self.reading = None;
                ended.unwrap_or_else(|error| Err(io::Error::other(error)))
            }
            Err(elapsed) => Err(elapsed.into()),
        };
        if let Err(error) = &read
            && !self.is_missing
        {
            tracing::warn!(%file, %error, "cannot read the manager's list of active responses, agents may ignore them");
        }
        self.is_missing = read.is_err();
        let table = read.ok()?;
        let previous = self.last.replace(table.clone());
        (previous.as_ref() == Some(&table)).then_some(table)
    }
}

async fn read_table(path: PathBuf) -> io::Result<ResponseTable> {
    let mut bytes = Vec::new();
    File::open(path).await?.take(SIZE_LIMIT).read_to_end(&mut bytes).await?;
    Ok(ResponseTable::parse(&String::from_utf8_lossy(&bytes)))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use muster_control::{Change, ChangeId, Entry, FeatureLevel, Millis, RenewLease, ShortText, Timestamp};

    use super::*;

    const NODE: NodeId = NodeId::new(1);
    const ENTRY: &str = "firewall-drop180 - firewall-drop - 180\n";

    fn apply(control: &mut Control, change: Change) {
        let index = control.index().next();
        let change_id = ChangeId::new([u8::try_from(index.get()).unwrap(); 16]);
        control.apply(&Entry { index, timestamp: Timestamp::from_millis(1), change_id, fingerprint: 0, change });
    }

    fn report(control: &mut Control, responses: Shared<ResponseTable>) {
        let renew = RenewLease {
            node: NODE,
            name: "node-1".parse().unwrap(),
            generation: muster_control::Generation::new(1),
            lease: Millis::from_secs(10),
            address: ShortText::truncated("127.0.0.1"),
            version: ShortText::truncated("0.1.0"),
            system: None,
            responses: Some(responses),
            events: None,
        };
        apply(control, Change::RenewLease(renew));
    }

    /// Reads the file until its content counts. A read can reach its timeout while other tests use the processor.
    async fn settled_update(file: &mut ResponseFile, control: &Control) -> Shared<ResponseTable> {
        for _ in 0..100 {
            if let Some(update) = file.update(control, NODE).await {
                return update;
            }
        }
        panic!("the content is not reported");
    }

    #[tokio::test]
    async fn changed_responses_are_reported_once_they_settle() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("ar.conf");
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        let mut file = ResponseFile::new(Some(path.clone()));
        fs::write(&path, ENTRY).unwrap();
        assert!(file.update(&control, NODE).await.is_none(), "the manager may still write the file");
        let first = settled_update(&mut file, &control).await;
        report(&mut control, first);
        assert!(control.ar_conf().ends_with(b"\nfirewall-drop180 - firewall-drop - 180\n"));
        for content in [ENTRY, "", ENTRY, ENTRY] {
            fs::write(&path, content).unwrap();
            assert!(file.update(&control, NODE).await.is_none(), "the manager only writes the file again");
        }
        fs::remove_file(&path).unwrap();
        assert!(file.update(&control, NODE).await.is_none(), "the cluster keeps what it knows");
        let removed = ResponseFile::new(None).update(&control, NODE).await.expect("the node has no manager any more");
        report(&mut control, removed);
        assert_eq!(&control.ar_conf()[..], muster_control::AR_CONF.as_bytes());
        assert!(ResponseFile::new(None).update(&control, NODE).await.is_none());
    }
}
