//! A log entry that panics on every node, and the recovery by the runbook.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::json;

use super::{DEADLINE, LOST_NODE, blocks, install, on_host, operate, restore_steps};
use crate::{Api, Cluster, Settings, enroll, until};

/// Exit code for an internal error.
const SOFTWARE: i32 = 70;

/// Number of groups, and of agents, that are created before the entry.
const KEPT: usize = 5;

/// The place of the panic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadEntry {
    /// The removal of a group panics after it has changed the state.
    Change,
    /// The timer of a retention policy panics, in whichever entry comes next.
    Timer,
}

/// Result of a recovery.
#[derive(Debug)]
pub struct Recovery {
    /// Time from the first command of the runbook until the next acknowledged write.
    pub duration: Duration,
    /// Groups and agents that existed before the entry, and that a node of the new cluster lacks.
    pub lost: BTreeSet<String>,
}

impl BadEntry {
    /// Stops three nodes of `muster-under-test` with this fault, and recovers them. The program keeps the fault.
    ///
    /// # Panics
    /// If the nodes do not name the entry, or the commands of the runbook give no working cluster.
    pub async fn recover(self, program: impl AsRef<Path>) -> Recovery {
        let work = tempfile::tempdir().expect("the directory is accessible");
        let program = self.faulty_program(program.as_ref(), work.path());
        let mut cluster = install(&program, Settings::new().with_production_timings());
        (0..3).for_each(|number| cluster.node_mut(number).start());
        cluster.ready().await;
        cluster.at_newest_level().await;
        enroll(&cluster, "agent", KEPT).await;
        for number in 0..KEPT {
            create_group(cluster.any(), &format!("group-{number}")).await;
        }
        let before = names(cluster.any()).await;
        self.trigger(cluster.any()).await;

        let (_, entry) = self.until_stopped(&mut cluster).await;
        (0..3).for_each(|number| cluster.node_mut(number).start());
        let (node, again) = self.until_stopped(&mut cluster).await;
        assert_eq!(again, entry, "the same entry stops the nodes at the next start");

        let began = Instant::now();
        let salvage = blocks(LOST_NODE, "### Save the state on a host").remove(0);
        let salvage = salvage.replace("snapshot salvage", &format!("snapshot salvage --unencrypted --before {entry}"));
        let restore = restore_steps(node + 1).replace("/var/lib/muster-backups --identity backup.key", "salvaged");
        let commands = on_host(node + 1, &salvage) + &restore;
        let printed = operate(&mut cluster, &program, work.path(), &commands).await;
        cluster.ready().await;
        let admin = cluster.api(0).of_user("wazuh");
        create_group(&admin, "afterwards").await;
        let duration = began.elapsed();

        assert!(printed.contains(&format!("index {},", entry - 1)), "{printed}");
        let left_out = printed.lines().find_map(|line| line.strip_prefix("left out, because their timers fail: "));
        assert_eq!(left_out, (self == Self::Timer).then_some("retention policies"), "{printed}");
        let mut lost = BTreeSet::new();
        for number in 0..3 {
            lost.extend(&before - &names(&admin.at(cluster.api(number))).await);
        }
        Recovery { duration, lost }
    }

    /// Writes a script that runs the program with the fail point. The build in `BENCH_PROGRAM` has none.
    fn faulty_program(self, program: &Path, directory: &Path) -> PathBuf {
        let point = match self {
            Self::Change => "apply::change=return(remove_groups)",
            Self::Timer => "apply::timer=return",
        };
        let script =
            format!("#!/bin/sh\nexec env BENCH_PROGRAM= FAILPOINTS='{point}' '{}' \"$@\"\n", program.display());
        let path = directory.join("faulty-muster");
        fs::write(&path, script).expect("the directory is writable");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("the file exists");
        path
    }

    async fn trigger(self, api: &Api) {
        match self {
            Self::Change => {
                let response = api.delete("/groups?groups_list=group-0").await;
                assert!(!response.as_ref().is_ok_and(|response| response.is_success()), "{response:?}");
            }
            Self::Timer => {
                let policy = json!({ "disconnected_for": "1m" }); // it is checked every 5 s
                let response = api.put_json("/v1/agents/retention/default", policy).await.expect("the node responds");
                assert!((200..300).contains(&response.status), "{response:?}");
            }
        }
    }

    /// Waits until most nodes have ended, and kills the last one, which may never learn that the entry is committed.
    /// Returns a node that names the entry, and the index of the entry.
    async fn until_stopped(self, cluster: &mut Cluster) -> (usize, u64) {
        let mut named = Vec::new();
        until("two nodes have ended", DEADLINE, async || {
            for number in 0..3 {
                let Some(status) = cluster.node_mut(number).has_ended().await else { continue };
                let log = cluster.node(number).log();
                let line = log.lines().last().unwrap_or_default();
                assert_eq!(status.code(), Some(SOFTWARE), "{line}");
                assert!(self == Self::Timer || line.contains("(remove_groups)"), "{line}");
                assert!(!log.contains("group-0"), "the log must not have the content of the entry");
                let index =
                    line.strip_prefix("muster: log entry ").and_then(|rest| rest.split(' ').next()?.parse().ok());
                named.push((number, index.unwrap_or_else(|| panic!("no entry is named: {line}"))));
            }
            if named.len() >= 2 { Ok(()) } else { Err(format!("ended: {named:?}")) }
        })
        .await;
        for number in 0..3 {
            if cluster.node(number).runs() {
                cluster.node_mut(number).kill_or_ended().await;
            }
        }
        named[0]
    }
}

async fn create_group(api: &Api, name: &str) {
    api.post("/groups", json!({ "group_id": name })).await.expect("the node responds").success();
}

/// Returns the names of all groups and enrolled agents.
async fn names(api: &Api) -> BTreeSet<String> {
    let mut names = api.texts("/groups", "name").await;
    names.extend(api.texts("/agents", "name").await.into_iter().filter(|name| name.starts_with("agent")));
    names
}
