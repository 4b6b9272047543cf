//! The three folders of the manager: compares them with a ruleset, and writes the differences. All functions block.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::fs::{File, Metadata};
use std::io;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use muster_control::{FileKind, RulesetFile, RulesetFiles, RulesetPath};
use serde::{Deserialize, Serialize};

use super::file::{at, if_exists};
use super::journal::Journal;
use super::listing::list_files;
use super::{analysisd, file, replaced};
use crate::files::is_written_here;
use crate::home::Home;
use crate::local_edits::UndoneEdit;

/// Folder of the node in the `etc` of the manager. It belongs to the files, so it is not in the data directory.
const OWN_FOLDER: &str = "muster-ruleset";

/// What a host has to know after a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(super) struct HostRecord {
    /// Id of the cluster. Another cluster, such as one from an older snapshot, may never have had the files.
    cluster: String,
    /// Checksums of the files that came from the cluster, by path.
    known: BTreeMap<String, String>,
    /// Files of which analysisd may use another version.
    pub(super) unloaded: BTreeSet<String>,
    /// Files that only this host has, in folders that the cluster has taken over.
    #[serde(default)]
    pub(super) drift: BTreeSet<String>,
    /// Warnings of the last reload.
    pub(super) warnings: Vec<String>,
    pub(super) refused: Option<RefusedRevision>,
}

/// A revision that analysisd has refused on this host.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(super) struct RefusedRevision {
    pub(super) revision: u64,
    /// See [`Disk::conditions`].
    pub(super) conditions: String,
    pub(super) messages: Vec<String>,
}

/// A file that has to be written or removed.
#[derive(Clone, Debug)]
pub(super) struct Difference {
    path: RulesetPath,
    /// Checksum of the local file, if there is one.
    local: Option<String>,
}

/// Inode, size and time of the last change. A file with the same values is not read again.
type FileVersion = (u64, u64, (i64, i64));

/// The files of one manager.
pub(super) struct Disk {
    home: Home,
    etc: PathBuf,
    journal: Journal,
    pub(super) record: HostRecord,
    /// The record as its file has it.
    saved: HostRecord,
    checksums: BTreeMap<RulesetPath, (FileVersion, String)>,
    /// Edits of files that the cluster had written, and that a write has replaced. The caller takes them.
    pub(super) undone: Vec<UndoneEdit>,
}

impl Disk {
    /// Reads the record. Without one, every local file that is replaced gets a copy.
    pub(super) fn open(home: Home, cluster: &str) -> Self {
        let mut disk = Self::open_as_recorded(home);
        if disk.record.cluster != cluster {
            let HostRecord { unloaded, drift, .. } = std::mem::take(&mut disk.record);
            disk.record = HostRecord { cluster: cluster.to_owned(), unloaded, drift, ..HostRecord::default() };
            disk.saved = disk.record.clone();
        }
        disk
    }

    /// Reads the record, whichever cluster it belongs to.
    pub(super) fn open_as_recorded(home: Home) -> Self {
        let etc = home.join("etc");
        let stored = fs::read(etc.join(OWN_FOLDER).join("record.json")).ok();
        let record: HostRecord = stored.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        let journal = Journal::new(&etc, etc.join(OWN_FOLDER).join("undo"));
        Self { home, etc, journal, saved: record.clone(), record, checksums: BTreeMap::new(), undone: Vec::new() }
    }

    pub(super) fn save(&mut self) -> io::Result<()> {
        if self.record != self.saved {
            file::write(&self.etc.join(OWN_FOLDER).join("record.json"), &serde_json::to_vec(&self.record)?[..])?;
            self.saved = self.record.clone();
        }
        Ok(())
    }

    pub(super) fn has(&self, path: &RulesetPath) -> bool {
        self.etc.join(path.as_str()).is_file()
    }

    pub(super) fn ossec_conf(&self) -> Option<Vec<u8>> {
        fs::read(self.etc.join("ossec.conf")).ok()
    }

    /// Returns the local files that the ruleset does not have: those that the cluster has removed, and the drift.
    ///
    /// A package or an operator may have created any other file, so the node removes only what the cluster once had. The
    /// state lists removed files only until it takes over their folder. After that, the record of this host tells.
    fn extra_files(&self, files: &RulesetFiles) -> io::Result<(Vec<RulesetPath>, Vec<RulesetPath>)> {
        let extra = list_files(&self.etc)?.into_iter().filter(|path| files.governs(path) && files.get(path).is_none());
        Ok(extra.partition(|path| !files.is_taken_over(path.kind()) || self.record.known.contains_key(path.as_str())))
    }

    /// Returns a local rule or decoder file that would remain as drift beside these files.
    pub(super) fn stray_file(&self, files: &RulesetFiles) -> io::Result<Option<RulesetPath>> {
        // analysisd only ignores a rule whose list is missing, but it does not start without a decoder or a parent.
        Ok(self.extra_files(files)?.1.into_iter().find(|path| path.kind() != FileKind::Lists))
    }

    /// Returns the files to remove, then those to write. It also updates the drift in the record.
    pub(super) fn compare(&mut self, files: &RulesetFiles) -> io::Result<Vec<Difference>> {
        let (removed, drift) = self.extra_files(files)?;
        let earlier = std::mem::replace(&mut self.record.drift, drift.iter().map(ToString::to_string).collect());
        // analysisd still uses a file that an operator has deleted, so this needs a reload.
        self.record.unloaded.extend(earlier.into_iter().filter(|path| !self.etc.join(path).exists()));
        let mut differences = Vec::new();
        for path in removed.iter().chain(files.iter().map(|file| &file.path)) {
            let local = self.checksum(path)?;
            if local.as_deref() != files.get(path).map(RulesetFile::checksum) {
                differences.push(Difference { path: path.clone(), local });
            }
        }
        self.checksums.retain(|path, _| files.get(path).is_some());
        Ok(differences)
    }

    fn checksum(&mut self, path: &RulesetPath) -> io::Result<Option<String>> {
        let local = self.etc.join(path.as_str());
        let Some(metadata) = file::metadata(&local)? else { return Ok(None) };
        let version = (metadata.ino(), metadata.len(), changed_at(&metadata));
        if let Some((_, checksum)) = self.checksums.get(path).filter(|(known, _)| *known == version) {
            return Ok(Some(checksum.clone()));
        }
        // A larger file differs from all files of the cluster. Its start and its size distinguish its copies.
        let (mut content, limit) = (Vec::new(), RulesetFiles::FILE_BYTES_LIMIT as u64);
        File::open(&local).and_then(|file| file.take(limit).read_to_end(&mut content)).map_err(at(&local))?;
        if metadata.len() > limit {
            content.extend(metadata.len().to_le_bytes());
        }
        let checksum = RulesetFile::checksum_of(&content);
        self.checksums.insert(path.clone(), (version, checksum.clone()));
        Ok(Some(checksum))
    }

    /// Notes the files that an operator changed here after the start of analysisd, and that the cluster got later. They
    /// need no write, but a reload. Call it only if there are no differences.
    pub(super) fn note_local_edits(&mut self, files: &RulesetFiles) {
        let started_at = fs::metadata(analysisd::socket(&self.home)).map(|socket| changed_at(&socket));
        let is_newer = |path| {
            let changed_at = self.checksums.get(path).map(|((.., changed_at), _)| *changed_at);
            changed_at.zip(started_at.as_ref().ok()).is_some_and(|(changed_at, started_at)| changed_at > *started_at)
        };
        let HostRecord { known, unloaded, .. } = &mut self.record;
        let unknown = files
            .iter()
            .filter(|file| known.get(file.path.as_str()).is_none_or(|checksum| checksum != file.checksum()));
        unloaded.extend(unknown.filter(|file| is_newer(&file.path)).map(|file| file.path.to_string()));
        let is_removed =
            |path: &&String| path.parse().is_ok_and(|path| files.governs(&path) && files.get(&path).is_none());
        unloaded.extend(known.keys().filter(is_removed).cloned());
    }

    /// Opens a write, and changes the files. [`Disk::keep`] or [`Disk::undo`] must follow, also after an error.
    pub(super) fn write(&mut self, files: &RulesetFiles, differences: &[Difference]) -> io::Result<()> {
        let mut paths = Vec::new();
        for Difference { path, local } in differences {
            if let Some(local) = local.as_ref().filter(|local| self.record.known.get(path.as_str()) != Some(local)) {
                let folder = self.etc.join(OWN_FOLDER).join("replaced").join(path.as_str());
                let edited = self.etc.join(path.as_str());
                let copy = replaced::keep_copy(&edited, local, &folder)?;
                if let Some(present) = self.record.known.get(path.as_str()).filter(|_| is_written_here(&edited)) {
                    self.undone.push(UndoneEdit::Ruleset { path: path.clone(), copy, present: present.clone() });
                }
            }
            paths.push(path.to_string());
            // analysisd compiles the lists before it reads the rules, so also in a reload that fails.
            paths.extend((path.kind() == FileKind::Lists).then(|| format!("{path}.cdb")));
        }
        if !paths.is_empty() {
            self.journal.begin(paths)?;
        }
        for Difference { path, .. } in differences {
            let local = self.etc.join(path.as_str());
            match files.get(path) {
                Some(new) => file::write(&local, &new.content[..])?,
                None => file::remove(&local).and_then(|()| file::remove(&file::compiled(&local)))?,
            }
        }
        let unloaded = self.record.unloaded.iter().filter_map(|path| path.parse::<RulesetPath>().ok());
        let changed = differences.iter().map(|difference| difference.path.clone()).chain(unloaded);
        let mut lists = changed.filter(|path| path.kind() == FileKind::Lists);
        lists.try_for_each(|list| file::outdate_compiled(&self.etc.join(list.as_str())))
    }

    /// Closes the open write, if there is one. `warnings` are those of analysisd if it has loaded the files now.
    pub(super) fn keep(&mut self, files: &RulesetFiles, warnings: Option<Vec<String>>) -> io::Result<()> {
        let known: BTreeMap<_, _> =
            files.iter().map(|file| (file.path.to_string(), file.checksum().to_owned())).collect();
        // A removed file stays known until the write is closed. After a crash, the undo brings it back.
        self.record.known.extend(known.clone());
        match warnings {
            Some(warnings) => {
                (self.record.warnings, self.record.refused) = (warnings, None);
                self.record.unloaded.clear();
            }
            None => self.record.unloaded.extend(self.journal.entries()?.into_iter().map(|entry| entry.path)),
        }
        self.save()?;
        self.journal.end()?;
        self.record.known = known;
        self.save()
    }

    /// Restores the files of the open write, if there is one. Unless analysisd has refused them, it may use them.
    pub(super) fn undo(&mut self, is_refused: bool) -> io::Result<()> {
        let entries = self.journal.entries()?;
        if entries.is_empty() {
            return Ok(());
        }
        self.journal.restore(&entries)?;
        if !is_refused {
            self.record.unloaded.extend(entries.into_iter().map(|entry| entry.path));
        }
        self.save()?;
        self.journal.end()
    }

    /// Returns a checksum that changes with the local files, with `ossec.conf`, and with each start of analysisd. Only
    /// then it makes sense to write a refused revision again.
    pub(super) fn conditions(&self) -> io::Result<String> {
        let files = list_files(&self.etc)?.into_iter().map(|path| self.etc.join(path.as_str()));
        let mut text = String::new();
        for path in files.chain([self.etc.join("ossec.conf"), analysisd::socket(&self.home)]) {
            let version = if_exists(fs::metadata(&path)).map_err(at(&path))?.map(|it| (it.len(), it.modified().ok()));
            text.push_str(&format!("{} {version:?}\n", path.display()));
        }
        Ok(RulesetFile::checksum_of(text.as_bytes()))
    }
}

fn changed_at(metadata: &Metadata) -> (i64, i64) {
    (metadata.ctime(), metadata.ctime_nsec())
}
