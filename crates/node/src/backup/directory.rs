//! The backups of one node in a directory, which may also have other files. All functions block.
//!
//! A backup gets its name only after its verification, and the name has its time. So the schedule finds the newest one
//! after a restart.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use muster_cli::private_files::{create_dir, write_private};
use muster_control::{Millis, NodeId, Timestamp};
use muster_raft::{ClusterId, SavedState};
use time::format_description::BorrowedFormatItem;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

use super::{generated_key, mount_point};
use crate::config::BackupConfig;
use crate::snapshot_file::{UNFINISHED, Unfinished};

const TIME: &[BorrowedFormatItem<'_>] = format_description!("[year][month][day]T[hour][minute][second]Z");
const CLEAR: &str = ".snapshot";
const ENCRYPTED: &str = ".snapshot.age";

/// File in the data directory with the Unix time of its first backup.
const FIRST_BACKUP: &str = "first-backup";

/// Time by which a backup may be ahead of the clock. A later one is from a wrong clock, and must not delay the next one.
const CLOCK_TOLERANCE: Millis = Millis::from_secs(60);

/// A file of this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BackupFile {
    pub(super) path: PathBuf,
    /// Time before which the backup has all acknowledged changes.
    pub(super) at: Timestamp,
    pub(super) bytes: u64,
    is_encrypted: bool,
    is_finished: bool,
}

pub(super) struct BackupDirectory {
    config: BackupConfig,
    /// Start of the names of this node's files. With the cluster id, a restored cluster keeps the backups of the old one.
    prefix: String,
    data_dir: PathBuf,
    /// Bytes that stay free if the backups are on the file system of `data_dir`.
    reserve_bytes: u64,
}

impl BackupDirectory {
    pub(super) fn new(
        mut config: BackupConfig,
        cluster: &ClusterId,
        node: NodeId,
        data_dir: PathBuf,
        reserve_bytes: u64,
    ) -> Self {
        // Encrypted backups stay encrypted if the operator only moves them to another directory.
        if config.lacks_key && generated_key::exists(&data_dir) {
            (config.lacks_key, config.generates_key) = (false, true);
        }
        Self { config, prefix: format!("{cluster}-node-{node}-"), data_dir, reserve_bytes }
    }

    /// Returns whether the node has no key, although the operator has not chosen unencrypted backups.
    pub(super) fn lacks_key(&self) -> bool {
        self.config.lacks_key
    }

    /// Returns whether the backups use a generated key that is still in the data directory. Recipients end this too,
    /// because an operator cannot delete a file in a pod.
    pub(super) fn exposes_key(&self) -> bool {
        self.config.generates_key && generated_key::has_private_key(&self.data_dir)
    }

    /// Returns the newest backup. After encryption was turned on or off, the earlier backups do not count.
    pub(super) fn newest(&self, now: Timestamp) -> anyhow::Result<Option<BackupFile>> {
        let is_encrypted = self.config.recipients.is_some() || self.config.generates_key;
        let counts = |file: &BackupFile| {
            file.is_finished && file.is_encrypted == is_encrypted && file.at <= now.plus(CLOCK_TOLERANCE)
        };
        Ok(self.files()?.into_iter().rfind(counts))
    }

    /// Writes and verifies a backup. If this fails, all earlier backups stay.
    pub(super) fn write(&self, saved: &SavedState, at: Timestamp) -> anyhow::Result<BackupFile> {
        let files = self.files()?;
        ensure!(
            !self.config.lacks_key || self.continues_plain(&files),
            "backups contain all agent keys, so set backup.recipients, or else backup.unencrypted = true"
        );
        files.iter().filter(|file| !file.is_finished).try_for_each(delete)?;
        self.check_space(files.iter().rfind(|file| file.is_finished).map_or(0, |file| file.bytes))?;
        // The key comes first, because `FIRST_BACKUP` without it would stand for unencrypted backups.
        let generated = self.config.generates_key.then(|| generated_key::recipients(&self.data_dir)).transpose()?;
        self.first_backup(at)?;
        let time = OffsetDateTime::from_unix_timestamp(at.as_secs().try_into()?)?.format(TIME)?;
        let recipients = generated.as_ref().or(self.config.recipients.as_ref());
        let is_encrypted = recipients.is_some();
        let extension = if is_encrypted { ENCRYPTED } else { CLEAR };
        let path = self.config.directory.join(format!("{}{time}{extension}", self.prefix));
        let mut file = Unfinished::create(&path, recipients)?;
        saved.write(&mut file).with_context(|| format!("cannot write {}", path.display()))?;
        file.keep()?;
        let bytes = fs::metadata(&path).with_context(|| format!("cannot read {}", path.display()))?.len();
        Ok(BackupFile { path, at: Timestamp::from_secs(at.as_secs()), bytes, is_encrypted, is_finished: true })
    }

    /// Returns whether the earlier backups were not encrypted. Versions before 0.8.0 needed no choice for this, and their
    /// backups must not end with the upgrade, nor after a job has moved the files, or with a new node or cluster id.
    fn continues_plain(&self, files: &[BackupFile]) -> bool {
        if let Some(newest) = files.iter().rfind(|file| file.is_finished) {
            return !newest.is_encrypted;
        }
        let mut entries = fs::read_dir(&self.config.directory).into_iter().flatten().flatten();
        self.data_dir.join(FIRST_BACKUP).exists()
            || entries.any(|entry| entry.file_name().to_string_lossy().ends_with(CLEAR))
    }

    /// Deletes the backups before `verified` that exceed `backup.keep`.
    ///
    /// Those of an earlier data directory stay. After the loss of all data, a cluster may start empty with the same id,
    /// and they are then the only copy.
    pub(super) fn prune(&self, verified: &BackupFile) -> anyhow::Result<()> {
        let (files, own) = (self.files()?, self.first_backup(verified.at)?..=verified.at);
        let older = files.iter().rev().filter(|file| file.is_finished && own.contains(&file.at));
        older.filter(|file| file.path != verified.path).skip(self.config.keep - 1).try_for_each(delete)
    }

    /// Returns the time of the first backup of this data directory. Stores `at` if there was no earlier one.
    fn first_backup(&self, at: Timestamp) -> anyhow::Result<Timestamp> {
        let path = self.data_dir.join(FIRST_BACKUP);
        let stored = match fs::read(&path) {
            Ok(bytes) => String::from_utf8_lossy(&bytes).trim().parse::<u64>().ok(),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(error).with_context(|| format!("cannot read {}", path.display())),
        };
        // A later time is from a wrong clock, and would prevent all deletions.
        let first = stored.map_or(at.as_secs(), |stored| stored.min(at.as_secs()));
        if stored != Some(first) {
            let written = write_private(&path, format!("{first}\n").as_bytes());
            written.with_context(|| format!("cannot write {}", path.display()))?;
        }
        Ok(Timestamp::from_secs(first))
    }

    /// Returns the files of this node, the oldest first. Creates a missing directory.
    fn files(&self) -> anyhow::Result<Vec<BackupFile>> {
        let directory = &self.config.directory;
        mount_point::check(directory, &self.data_dir)?;
        let list = || -> std::io::Result<_> {
            create_dir(directory)?;
            let mut files = Vec::new();
            for entry in fs::read_dir(directory)? {
                files.extend(self.own_file(&entry?));
            }
            files.sort_by_key(|file| file.at);
            Ok(files)
        };
        list().with_context(|| format!("cannot use backup.directory = {}", directory.display()))
    }

    fn own_file(&self, entry: &fs::DirEntry) -> Option<BackupFile> {
        let name = entry.file_name();
        let name = name.to_str()?.strip_prefix(&self.prefix)?;
        let (name, is_finished) = name.strip_suffix(UNFINISHED).map_or((name, true), |name| (name, false));
        let is_encrypted = name.ends_with(ENCRYPTED);
        let time = name.strip_suffix(if is_encrypted { ENCRYPTED } else { CLEAR })?;
        let seconds = PrimitiveDateTime::parse(time, TIME).ok()?.assume_utc().unix_timestamp();
        let bytes = entry.metadata().ok().filter(fs::Metadata::is_file)?.len();
        let at = Timestamp::from_secs(seconds.try_into().ok()?);
        Some(BackupFile { path: entry.path(), at, bytes, is_encrypted, is_finished })
    }

    /// Checks that a backup of twice the previous size leaves the reserve of the log. Below it, the node is not ready.
    fn check_space(&self, previous_bytes: u64) -> anyhow::Result<()> {
        let directory = &self.config.directory;
        if fs::metadata(&self.data_dir)?.dev() != fs::metadata(directory)?.dev() {
            return Ok(());
        }
        let space = rustix::fs::statvfs(directory)?;
        ensure!(
            space.f_bavail.saturating_mul(space.f_frsize) >= self.reserve_bytes.saturating_add(2 * previous_bytes),
            "a backup in {} would cut into raft.disk_reserve; free some space, or use another disk",
            directory.display()
        );
        Ok(())
    }
}

fn delete(file: &BackupFile) -> anyhow::Result<()> {
    fs::remove_file(&file.path).with_context(|| format!("cannot delete {}", file.path.display()))
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use super::*;
    use crate::snapshot_file::tests::{RECIPIENT, saved};
    use crate::snapshot_file::{self, Identities, Recipients};

    fn backups(directory: &Path, data_dir: &Path, recipients: &[String]) -> BackupDirectory {
        let (directory, recipients) = (directory.to_owned(), Recipients::parse(recipients).unwrap());
        let config = BackupConfig {
            directory,
            interval: Duration::from_secs(1),
            keep: 2,
            recipients,
            lacks_key: false,
            generates_key: false,
        };
        BackupDirectory::new(config, &"prod".parse().unwrap(), NodeId::new(1), data_dir.to_owned(), 0)
    }

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort_unstable();
        names
    }

    #[test]
    fn retention_deletes_only_older_backups_of_this_node() {
        let (directory, data) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let mut kept = vec![
            "old-node-1-19700101T000011Z.snapshot",
            "prod-node-1-19700101T000011Z.snapshot.copy",
            "prod-node-1-20990101T000000Z.snapshot",
            "prod-node-1-before-upgrade.snapshot",
            "prod-node-11-19700101T000011Z.snapshot",
            "prod-node-2-19700101T000001Z.snapshot.unfinished",
        ];
        let deleted = ["prod-node-1-19700101T000011Z.snapshot.age", "prod-node-1-19700101T000002Z.snapshot.unfinished"];
        kept.iter().chain(&deleted).for_each(|name| fs::write(directory.path().join(name), "").unwrap());
        let backups = backups(directory.path(), data.path(), &[]);
        for second in [10, 20, 30] {
            backups.prune(&backups.write(&saved(), Timestamp::from_secs(second)).unwrap()).unwrap();
        }
        kept.extend(["prod-node-1-19700101T000020Z.snapshot", "prod-node-1-19700101T000030Z.snapshot"]);
        kept.sort_unstable();
        assert_eq!(names(directory.path()), kept);
    }

    #[test]
    fn empty_cluster_with_the_same_id_keeps_the_earlier_backups() {
        let directory = tempfile::tempdir().unwrap();
        for seconds in [[10, 11, 12], [20, 21, 22]] {
            let data = tempfile::tempdir().unwrap();
            for second in seconds {
                let restarted = backups(directory.path(), data.path(), &[]);
                restarted.prune(&restarted.write(&saved(), Timestamp::from_secs(second)).unwrap()).unwrap();
            }
        }
        let kept = [11, 12, 21, 22].map(|second| format!("prod-node-1-19700101T0000{second}Z.snapshot"));
        assert_eq!(names(directory.path()), kept);
    }

    #[test]
    fn damaged_or_future_time_of_the_first_backup_does_not_end_the_retention() {
        for stored in ["", "4000000000\n"] {
            let (directory, data) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
            fs::write(data.path().join(FIRST_BACKUP), stored).unwrap();
            let backups = backups(directory.path(), data.path(), &[]);
            for second in [10, 20, 30] {
                backups.prune(&backups.write(&saved(), Timestamp::from_secs(second)).unwrap()).unwrap();
            }
            assert_eq!(names(directory.path()).len(), 2, "{stored}");
        }
    }

    #[test]
    fn future_unfinished_or_clear_backup_delays_no_other() {
        let (directory, data) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (backups, now) =
            (backups(directory.path(), data.path(), &[RECIPIENT.to_owned()]), Timestamp::from_secs(50));
        for name in
            ["20990101T000000Z.snapshot.age", "19700101T000040Z.snapshot", "19700101T000040Z.snapshot.age.unfinished"]
        {
            fs::write(directory.path().join(format!("prod-node-1-{name}")), "").unwrap();
        }
        assert_eq!(backups.newest(now).unwrap(), None);
        let written = backups.write(&saved(), Timestamp::from_millis(30_500)).unwrap();
        assert_eq!(backups.newest(now).unwrap(), Some(written));
    }

    #[test]
    fn backup_leaves_the_reserve_of_the_log() {
        let (directory, data) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let backups = BackupDirectory { reserve_bytes: u64::MAX, ..backups(directory.path(), data.path(), &[]) };
        let error = backups.write(&saved(), Timestamp::from_secs(1)).unwrap_err().to_string();
        assert!(error.contains("raft.disk_reserve") && names(directory.path()).is_empty(), "{error}");
    }

    #[test]
    fn plain_backups_need_a_choice_unless_they_continue() {
        let (directory, data) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let mut keyless = backups(directory.path(), data.path(), &[]);
        keyless.config.lacks_key = true;
        let without_choice = |second| keyless.write(&saved(), Timestamp::from_secs(second));
        assert!(without_choice(1).unwrap_err().to_string().contains("backup.unencrypted"));
        backups(directory.path(), data.path(), &[]).write(&saved(), Timestamp::from_secs(2)).unwrap();
        without_choice(3).unwrap();
        backups(directory.path(), data.path(), &[RECIPIENT.to_owned()])
            .write(&saved(), Timestamp::from_secs(4))
            .unwrap();
        without_choice(5).unwrap_err();
        assert_eq!(names(directory.path()).len(), 3);
    }

    #[test]
    fn plain_backups_continue_with_a_new_id_or_without_their_files() {
        let (directory, data) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let mut keyless = backups(directory.path(), data.path(), &[]);
        keyless.config.lacks_key = true;
        let of_old_cluster = directory.path().join("old-node-2-19700101T000001Z.snapshot");
        fs::write(&of_old_cluster, "").unwrap();
        let written = keyless.write(&saved(), Timestamp::from_secs(2)).unwrap();
        fs::remove_file(of_old_cluster).and_then(|()| fs::remove_file(written.path)).unwrap();
        keyless.write(&saved(), Timestamp::from_secs(3)).unwrap();
    }

    /// A link to `/dev/shm` stands for the mount of a share.
    #[test]
    fn no_backup_goes_to_the_disk_below_a_missing_share() {
        let [local, share] = ["/tmp", "/dev/shm"].map(|parent| tempfile::tempdir_in(parent).unwrap());
        let mount = local.path().join("mount");
        let write = |directory: &Path, second| {
            backups(directory, local.path(), &[]).write(&saved(), Timestamp::from_secs(second))
        };
        std::os::unix::fs::symlink(share.path(), &mount).unwrap();
        write(&mount.join("backups"), 1).unwrap();

        fs::remove_file(&mount).and_then(|()| fs::create_dir(&mount)).unwrap();
        let error = write(&mount.join("backups"), 2).unwrap_err().to_string();
        assert!(error.contains("is not mounted") && names(&mount).is_empty(), "{error}");

        fs::remove_dir(&mount).and_then(|()| std::os::unix::fs::symlink(share.path(), &mount)).unwrap();
        write(&mount.join("backups"), 3).unwrap();
        write(&local.path().join("another directory"), 4).unwrap();
    }

    #[test]
    fn generated_key_opens_all_backups_also_after_it_and_the_directory_have_moved() {
        let (data, safe) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let mut backups = backups(&data.path().join("backups"), data.path(), &[]);
        backups.config.generates_key = true;
        let first = backups.write(&saved(), Timestamp::from_secs(10)).unwrap();
        fs::rename(data.path().join("backup.key"), safe.path().join("key")).unwrap();
        let second = backups.write(&saved(), Timestamp::from_secs(20)).unwrap();
        assert_eq!(backups.newest(Timestamp::from_secs(20)).unwrap().as_ref(), Some(&second));
        let only_directory = BackupConfig {
            directory: safe.path().join("share"),
            lacks_key: true,
            generates_key: false,
            ..backups.config
        };
        let moved =
            BackupDirectory::new(only_directory, &"prod".parse().unwrap(), NodeId::new(1), data.path().into(), 0);
        let third = moved.write(&saved(), Timestamp::from_secs(30)).unwrap();
        let key = Identities::read(&safe.path().join("key")).unwrap();
        for file in [first, second, third] {
            let read = |key| snapshot_file::read(fs::File::open(&file.path).unwrap(), key);
            assert!(read(None).is_err() && read(Some(&key)).is_ok());
        }
    }
}
