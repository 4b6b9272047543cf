//! Disk faults: write errors, a full disk, slow syncs, damaged files and older copies.

use std::fs;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use muster_tests::{Cluster, ConstantLoad, SlowDisk, Tmpfs, enroll, limit_file_size, until};
use rand::seq::IndexedRandom;
use rand::{Rng, RngExt};
use serde_json::json;
use tokio::time::sleep;

use super::card::Card;
use super::plan::{BAD_DISK, DAMAGE, RESTORED};
use super::{MANY, Share, at_once, settings, start};
use crate::program::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

/// Disk size of a node, and its configured reserve, in MiB. A node cannot get back to this reserve by freeing its own files.
const DISK: u32 = 640;
const RESERVE: u32 = 192;

/// Delay of each sync on a slow disk.
const SYNC: Duration = Duration::from_millis(200);

/// Time to observe clients.
const AFTER: Duration = Duration::from_secs(5);

/// Number of agents in the damaged state.
const AGENTS: usize = 200;

/// Makes the leader's disk fail, fill up and slow down in turn.
pub(crate) async fn bad(card: &mut Card) {
    let clusters = at_once(MANY, card.samples(&BAD_DISK), in_turn);
    let (gaps, checked): (Vec<_>, Vec<_>) = clusters.await.into_iter().unzip();
    card.times(&BAD_DISK, &gaps.concat().into());
    card.checked(checked);
}

/// Runs the faults on one cluster. Returns the longest time without an acknowledged write for each fault, and the
/// result of the linearizability check.
async fn in_turn(share: Share) -> (Vec<Duration>, Result<usize, String>) {
    let disks: Vec<Tmpfs> = (0..3).map(|_| Tmpfs::mount(DISK)).collect();
    let settings = settings().with("raft.disk_reserve", format!("{RESERVE}MiB"));
    let place =
        |settings: muster_tests::Settings, (number, disk): (usize, &Tmpfs)| settings.with_data_of(number, disk.path());
    let mut cluster = Cluster::start(PROGRAM, disks.iter().enumerate().fold(settings, place)).await;
    let load = ConstantLoad::start(&cluster).await;
    let mut gaps = Vec::new();
    for round in share {
        let (leader, _) = cluster.leader().await;
        let began = Instant::now();
        match round % 3 {
            0 => {
                // The limit is below the size of the log, so the next write fails.
                limit_file_size(cluster.node(leader).pid(), Some(4096));
                cluster.node_mut(leader).ended(DEADLINE).await;
                sleep(AFTER).await;
                gaps.push(load.longest_gap(began));
                cluster.node_mut(leader).start();
            }
            1 => {
                disks[leader].fill(u64::from(RESERVE / 3) << 20);
                until("another node is the leader", DEADLINE, async || {
                    match cluster.raft(leader).await?["leader"].as_u64() {
                        Some(next) if next != leader as u64 + 1 => Ok(()),
                        other => Err(format!("leader: {other:?}")),
                    }
                })
                .await;
                sleep(AFTER).await;
                gaps.push(load.longest_gap(began));
                disks[leader].clear();
            }
            _ => {
                let disk = SlowDisk::of(cluster.node(leader).pid(), SYNC).await;
                sleep(AFTER).await;
                gaps.push(load.longest_gap(began));
                disk.heal();
            }
        }
        cluster.ready().await;
    }
    (gaps, load.check().await)
}

/// Damages the files of a stopped follower. After its start, it must report the damage or have the same state as the
/// others.
///
/// # Panics
/// If its state differs.
pub(crate) async fn damaged(card: &mut Card) {
    // An earlier result must not remain if this run finds a difference.
    card.forget(&DAMAGE);
    let count = card.samples(&DAMAGE);
    let noticed: usize = at_once(MANY, count, repeatedly).await.into_iter().sum();
    eprintln!("  damage reported: {noticed} of {count}; no effect in the other cases");
    card.count(&DAMAGE, count, 0);
}

/// Runs this on one cluster. Returns how often the node reported the damage.
async fn repeatedly(share: Share) -> usize {
    let mut cluster = start().await;
    enroll(&cluster, "kept", AGENTS).await;
    let mut noticed = 0;
    for round in share {
        let (leader, _) = cluster.leader().await;
        let group = json!({ "group_id": format!("round-{round}") });
        cluster.api(leader).post("/groups", group).await.expect("the node responds").success();
        let damaged = (leader + 1 + round % 2) % 3;
        cluster.node_mut(damaged).kill().await;
        let data = cluster.node(damaged).layout().data_dir.clone();
        let kept = data.with_extension("kept");
        copy(&data, &kept);
        let what = damage(&data);
        cluster.node_mut(damaged).start();
        if has_noticed(&mut cluster, damaged).await {
            noticed += 1;
            fs::remove_dir_all(&data).and_then(|()| fs::rename(&kept, &data)).expect("the directory can be replaced");
            cluster.node_mut(damaged).start();
        } else {
            eprintln!("  {what}: no effect");
            fs::remove_dir_all(&kept).expect("the copy can be removed");
        }
        cluster.ready().await;
        cluster.agree().await;
    }
    noticed
}

/// Starts a follower or the leader with an older copy of its data directory. It must report this and end.
pub(crate) async fn restored(card: &mut Card) {
    let count = card.samples(&RESTORED);
    let mut missed = 0;
    // An undetected copy spoils its cluster, so each sample has its own.
    for round in 0..count {
        let mut cluster = start().await;
        let (leader, _) = cluster.leader().await;
        let restored = (leader + round % 2) % 3;
        cluster.node(restored).pause().await;
        cluster.node(restored).copy_data();
        cluster.node(restored).resume().await;
        enroll(&cluster, "later", 5).await;
        cluster.agree().await;
        cluster.node_mut(restored).kill().await;
        cluster.node(restored).put_back_data();
        cluster.node_mut(restored).start();
        let has_ended = has_noticed(&mut cluster, restored).await;
        missed += usize::from(!has_ended || !cluster.node(restored).log().contains("restored from an older copy"));
    }
    card.count(&RESTORED, count, missed);
}

/// Returns whether a node ends with an error instead of becoming ready.
async fn has_noticed(cluster: &mut Cluster, number: usize) -> bool {
    let api = cluster.api(number).clone();
    until("the node has ended or is ready", DEADLINE, async || {
        if cluster.node_mut(number).has_ended().await.is_some() {
            return Ok(true);
        }
        let response = api.probe("/readyz").await.map_err(|error| format!("{error:?}"))?;
        if response.status == 200 { Ok(false) } else { Err(format!("{response:?}")) }
    })
    .await
}

/// Flips one bit of a file, or appends random bytes, as after an interrupted write. Returns a description.
fn damage(directory: &Path) -> String {
    let mut random = rand::rng();
    let files = files_in(directory);
    let path = files.choose(&mut random).expect("the data directory contains files");
    let length = fs::metadata(path).expect("the file exists").len();
    let name = path.strip_prefix(directory).expect("the file is in the data directory").display();
    if random.random_bool(0.25) {
        let mut torn = [0; 100];
        random.fill_bytes(&mut torn);
        let mut file = OpenOptions::new().append(true).open(path).expect("the file is accessible");
        file.write_all(&torn).expect("the disk accepts writes");
        return format!("{name}: appended bytes at {length}");
    }
    let (at, mut byte) = (random.random_range(0..length), [0]);
    let file = File::options().read(true).write(true).open(path).expect("the file is accessible");
    file.read_exact_at(&mut byte, at).expect("the file is long enough");
    byte[0] ^= 1 << random.random_range(0..8);
    file.write_all_at(&byte, at).expect("the disk accepts writes");
    format!("{name}: flipped a bit at {at} of {length}")
}

/// Returns all files that are not empty.
fn files_in(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory)
        .expect("the directory is accessible")
        .map(|entry| entry.expect("the directory entry is readable").path());
    let files = entries.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] });
    files.filter(|path| fs::metadata(path).expect("the file exists").len() > 0).collect()
}

fn copy(from: &Path, to: &Path) {
    let status = Command::new("cp").arg("-a").args([from, to]).status().expect("cp runs");
    assert!(status.success(), "cp: {status}");
}
