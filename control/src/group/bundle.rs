//! `merged.mg`: one file with all files of an agent's groups (`docs/internals/agent-protocol.md`, section 4.8).

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

use md5::{Digest, Md5};
use sha2::Sha256;

use crate::base::{GroupName, Shared};
use crate::group::{Directory, FileContent, FilePath, GroupFile};

/// MD5 checksum of a bundle in lower-case hex, as agents report it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BundleChecksum([u8; 32]);

/// Cache for the checksum of a bundle.
///
/// The checksum depends on the state only. It therefore does not matter when it is computed, or on which replica.
pub(crate) type ChecksumCache = Arc<OnceLock<BundleChecksum>>;

/// The files for agents with one group set. It is cheap to create and to clone. `pieces` builds the bytes.
#[derive(Clone, Debug)]
pub struct Bundle {
    groups: Shared<Vec<GroupName>>,
    /// One directory per group, in the order of the groups.
    directories: Vec<Directory>,
    ar_conf: FileContent,
    checksum: ChecksumCache,
}

impl Bundle {
    pub(crate) fn new(
        groups: Shared<Vec<GroupName>>,
        directories: Vec<Directory>,
        ar_conf: FileContent,
        checksum: ChecksumCache,
    ) -> Self {
        Self { groups, directories, ar_conf, checksum }
    }

    /// Returns the checksum of the bytes that are sent. The first call after a change of a file reads all of them, at
    /// most 64 MiB.
    pub fn checksum(&self) -> BundleChecksum {
        *self.checksum.get_or_init(|| {
            let mut hash = Md5::new();
            self.pieces().iter().for_each(|piece| hash.update(piece));
            BundleChecksum::of(&hash.finalize())
        })
    }

    /// Returns the work to compute the checksum of a bundle with these files.
    pub(crate) fn checksum_cost<'a>(directories: impl Iterator<Item = &'a Directory>, ar_conf: &FileContent) -> usize {
        let of_file = |file: &GroupFile| 1_000 + 20 * file.path.as_str().len() + 2 * file.content.len();
        2 * ar_conf.len() + directories.flat_map(Directory::values).map(of_file).sum::<usize>()
    }

    /// Returns the checksum if it was computed before.
    pub fn cached_checksum(&self) -> Option<BundleChecksum> {
        self.checksum.get().copied()
    }

    /// Returns the number of bytes of the files.
    pub fn file_bytes(&self) -> usize {
        self.directories.iter().flat_map(Directory::values).map(|file| file.content.len()).sum()
    }

    /// Returns the bytes of the bundle, in pieces that are shared with the state.
    pub fn pieces(&self) -> Vec<FileContent> {
        self.pieces_with(|_, _, content| content.clone())
    }

    /// Like [`Bundle::pieces`], with another content for each file of a group.
    pub fn pieces_with(
        &self,
        content_of: impl Fn(&GroupName, &FilePath, &FileContent) -> FileContent,
    ) -> Vec<FileContent> {
        let head = text(format!("#{}\n!{} ar.conf\n", self.name(), self.ar_conf.len()));
        let mut pieces = vec![head, self.ar_conf.clone()];
        for (path, files) in self.overlaid() {
            let mut parts = Vec::new();
            for (group, file) in files {
                if path.is_agent_conf() && self.groups.len() > 1 {
                    parts.push(text(format!("<!-- Source file: {group}/{path} -->\n")));
                }
                parts.push(content_of(group, &file.path, &file.content));
            }
            let bytes: usize = parts.iter().map(|part| part.len()).sum();
            pieces.push(text(format!("!{bytes} {path}\n")));
            pieces.extend(parts);
        }
        pieces
    }

    /// Returns the files of all groups, in order of their paths and then of the groups. Each has its group, and whether
    /// the bundle contains it.
    pub(crate) fn sources(&self) -> Vec<(&GroupName, &GroupFile, bool)> {
        let overlaid = self.overlaid();
        let mut sources = Vec::new();
        for (group, directory) in self.groups.iter().zip(&self.directories) {
            for (path, file) in directory {
                let is_used = overlaid.get(path).is_some_and(|files| files.iter().any(|(used, _)| *used == group));
                sources.push((group, file, is_used));
            }
        }
        sources.sort_by(|(_, one, _), (_, other, _)| one.path.cmp(&other.path));
        sources
    }

    /// Returns the name of the group. For several groups, returns the start of a hash of their names.
    fn name(&self) -> String {
        if let [group] = self.groups.as_slice() {
            return group.to_string();
        }
        let list = self.groups.iter().map(GroupName::as_str).collect::<Vec<_>>().join(",");
        Sha256::digest(list.as_bytes()).iter().take(4).map(|byte| format!("{byte:02x}")).collect()
    }

    /// Returns all files, in order of their paths. If groups have the same path, the last group wins, but
    /// configurations are concatenated. If one group has a file where another has a directory, the later one wins as
    /// well.
    fn overlaid(&self) -> BTreeMap<FilePath, Vec<(&GroupName, &GroupFile)>> {
        let mut files: BTreeMap<FilePath, Vec<(&GroupName, &GroupFile)>> = BTreeMap::new();
        for (group, directory) in self.groups.iter().zip(&self.directories) {
            for (path, file) in directory {
                // Nothing is below a known file, so one that is in the way comes directly before the path.
                let previous = files.range::<FilePath, _>(..path).next_back().map(|(known, _)| known);
                if let Some(above) = previous.filter(|known| path.is_below(known)).cloned() {
                    files.remove(&above);
                }
                let behind = files.range::<FilePath, _>((Bound::Excluded(path), Bound::Unbounded));
                let below: Vec<_> =
                    behind.map(|(known, _)| known).take_while(|known| known.is_below(path)).cloned().collect();
                below.iter().for_each(|known| _ = files.remove(known));
                if path.is_agent_conf() {
                    files.entry(path.clone()).or_default().push((group, file));
                } else {
                    files.insert(path.clone(), vec![(group, file)]);
                }
            }
        }
        files
    }
}

fn text(text: String) -> FileContent {
    FileContent::new(text.into_bytes())
}

impl BundleChecksum {
    fn of(digest: &[u8]) -> Self {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        let mut text = [b'0'; 32];
        for (byte, pair) in digest.iter().zip(text.as_chunks_mut().0) {
            *pair = [DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]];
        }
        Self(text)
    }

    /// Returns the 32 hex digits.
    pub fn as_str(&self) -> &str {
        str::from_utf8(&self.0).expect("hex digits are ASCII")
    }
}

impl fmt::Display for BundleChecksum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for BundleChecksum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::LogIndex;
    use crate::cluster::AR_CONF;
    use crate::group::GroupFile;

    fn directory(files: &[(&str, &str)]) -> Directory {
        let file = |(path, content): &(&str, &str)| {
            let path: FilePath = path.parse().expect("a path");
            let content = text((*content).to_owned());
            (path.clone(), GroupFile { path, content, revision: LogIndex::new(1), previous: None })
        };
        files.iter().map(file).collect()
    }

    fn bundle(groups: &[(&str, &[(&str, &str)])]) -> Bundle {
        let names = groups.iter().map(|(name, _)| name.parse().expect("a group name")).collect();
        let directories = groups.iter().map(|(_, files)| directory(files)).collect();
        Bundle::new(Shared::new(names), directories, text(AR_CONF.to_owned()), ChecksumCache::default())
    }

    fn built(bundle: &Bundle) -> String {
        String::from_utf8(bundle.pieces().iter().flat_map(|piece| piece.to_vec()).collect()).expect("text")
    }

    /// Returns the part after `ar.conf`.
    fn files(bundle: &Bundle) -> String {
        built(bundle).split_once(AR_CONF).expect("every bundle contains ar.conf").1.to_owned()
    }

    #[test]
    fn bundle_has_ar_conf_first_and_files_in_walk_order() {
        let bundle =
            bundle(&[("web", &[("b.txt", "bb"), ("a/z", ""), ("agent.conf", "<agent_config/>"), ("a-b", "x")])]);
        assert!(built(&bundle).starts_with("#web\n!228 ar.conf\nrestart-ossec0 - "), "{}", built(&bundle));
        assert_eq!(files(&bundle), "!0 a/z\n!1 a-b\nx!15 agent.conf\n<agent_config/>!2 b.txt\nbb");
    }

    #[test]
    fn last_group_wins_and_configurations_are_joined() {
        let web: &[(&str, &str)] = &[("agent.conf", "<w/>\n"), ("same", "web"), ("web", "1")];
        let db: &[(&str, &str)] = &[("agent.conf", "<d/>"), ("same", "db")];
        let both = bundle(&[("web", web), ("db", db), ("empty", &[])]);
        // SHA-256 of "web,db,empty"
        assert_eq!(built(&both).lines().next(), Some("#c43d2e46"));
        let conf = "<!-- Source file: web/agent.conf -->\n<w/>\n<!-- Source file: db/agent.conf -->\n<d/>";
        assert_eq!(files(&both), format!("!{} agent.conf\n{conf}!2 same\ndb!1 web\n1", conf.len()));
        assert_ne!(
            both.checksum(),
            bundle(&[("db", db), ("web", web), ("empty", &[])]).checksum(),
            "the order of the groups matters"
        );
    }

    #[test]
    fn later_group_wins_a_file_and_directory_conflict() {
        let file: &[(&str, &str)] = &[("a", "file"), ("a.txt", "t")];
        let tree: &[(&str, &str)] = &[("a/b", "1"), ("a/c/d", "2")];
        assert_eq!(files(&bundle(&[("one", file), ("two", tree)])), "!1 a/b\n1!1 a/c/d\n2!1 a.txt\nt");
        assert_eq!(files(&bundle(&[("one", tree), ("two", file)])), "!4 a\nfile!1 a.txt\nt");
    }

    #[test]
    fn checksum_covers_the_bundle_bytes() {
        let bundle = bundle(&[("web", &[("agent.conf", "<agent_config/>")])]);
        assert_eq!(bundle.cached_checksum(), None);
        assert_eq!(bundle.checksum(), BundleChecksum::of(&Md5::digest(built(&bundle))));
        assert_eq!(bundle.clone().cached_checksum(), Some(bundle.checksum()), "copies share the cached checksum");
    }

    mod orders {
        use proptest::prelude::*;

        use super::*;

        proptest! {
            /// If the checksum changed without a reason, agents would restart again and again.
            #[test]
            fn trap_11_a_bundle_depends_on_its_files_and_not_on_their_history(
                files in proptest::collection::btree_map("[a-c](/[a-c]([a-c.-]?[a-c-])?){0,2}", "[a-z<>#!\n]{0,40}", 0..12),
                dropped in proptest::collection::vec("[a-c](/[a-c]){0,2}", 0..4),
            ) {
                let straight: Vec<_> = files.iter().map(|(path, content)| (path.as_str(), content.as_str())).collect();
                let one = bundle(&[("web", &straight), ("db", &straight[..straight.len() / 2])]);
                let mut crooked = directory(&dropped.iter().map(|path| (path.as_str(), "old")).collect::<Vec<_>>());
                straight.iter().rev().for_each(|file| crooked.extend(directory(&[*file])));
                dropped.iter().filter(|path| !files.contains_key(*path)).for_each(|path| {
                    crooked.remove(&path.parse::<FilePath>().expect("a path"));
                });
                let groups: Vec<GroupName> = ["web", "db"].map(|name| name.parse().expect("a name")).to_vec();
                let half = directory(&straight[..straight.len() / 2]);
                let ar_conf = text(AR_CONF.to_owned());
                let other = Bundle::new(Shared::new(groups), vec![crooked, half], ar_conf, ChecksumCache::default());
                prop_assert_eq!(built(&one), built(&other));
                prop_assert_eq!(one.checksum(), other.checksum());
            }
        }
    }
}
