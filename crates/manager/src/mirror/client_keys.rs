//! `etc/client.keys`. At its start, modulesd deletes the data of every agent that this file lacks.
//!
//! The file has the real keys, so that a manager can take over the agents again without the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use muster_control::{Agent, AgentId, Control};

use crate::files;

/// Mode of the file.
const MODE: u32 = 0o640;

/// Extension of the copy of the file as the node found it first.
const ORIGINAL: &str = "before-muster";

/// Extension of the file with the lines of foreign agents. Without it, such a line could not be told from an outdated one
/// once the cluster has assigned the same id.
const FOREIGN: &str = "foreign";

/// Extension of the file with the lines that were added on this host, and whose ids the cluster has given to other agents.
/// The node only appends to it.
const DISPLACED: &str = "displaced";

/// Number of agents that a fault names. More names may not fit into its text.
const NAMED: usize = 3;

/// Keeps the file equal to the agents of the cluster.
pub(super) struct ClientKeys {
    path: PathBuf,
    /// Identity of the file after the last repair. The file is read again only if it differs.
    version: Option<FileVersion>,
    foreign: Option<BTreeSet<AgentId>>,
    /// Highest assigned id at the last repair. The node has written no line with a higher one.
    last_agent: Option<AgentId>,
}

/// Inode, size, and time of the last change.
type FileVersion = (u64, u64, i64, i64);

/// One line of the file.
struct Line<'a> {
    text: &'a str,
    name: &'a str,
    key: &'a str,
    /// Whether it only reserves the id of a removed agent.
    is_removed: bool,
}

impl ClientKeys {
    pub(super) fn new(path: PathBuf) -> Self {
        Self { path, version: None, foreign: None, last_agent: None }
    }

    /// Returns the agents of the manager that are not agents of the cluster. Their lines, rows and databases stay as
    /// they are. Returns `None` as long as the file could not be read.
    pub(super) fn foreign(&self) -> Option<&BTreeSet<AgentId>> {
        self.foreign.as_ref()
    }

    /// Returns the agents that `manage_agents` has marked as removed since the last repair. A missing line means nothing,
    /// because a package replaces the file for a while.
    pub(super) fn removed_by_others(&self, control: &Control) -> Vec<AgentId> {
        if self.version.is_none() || self.version == version(&self.path) {
            return Vec::new();
        }
        let content = read(&self.path).unwrap_or_default();
        let has_key =
            |id: AgentId, key: &str| control.agents().get(id).is_some_and(|agent| agent.key.to_string() == key);
        let text = String::from_utf8_lossy(&content);
        lines(&text)
            .into_iter()
            .filter(|(id, line)| line.is_removed && has_key(*id, line.key))
            .map(|(id, _)| id)
            .collect()
    }

    /// Writes the file if it differs. `has_changed` says whether the cluster has other keys than at the last call.
    ///
    /// # Errors
    /// The fault for the operator.
    pub(super) fn repair(&mut self, control: &Control, has_changed: bool) -> Result<(), String> {
        if has_changed || self.version.is_none() || self.version != version(&self.path) {
            self.version = None;
            self.write(control).map_err(|error| {
                format!(
                    "Cannot write {}: {error}. At its next start, the manager deletes the data of agents that this file \
                     lacks. Run muster manager check.",
                    self.path.display()
                )
            })?;
            (self.version, self.last_agent) = (version(&self.path), Some(control.last_agent()));
        }
        self.foreign().and_then(|foreign| self.describe(control, foreign)).map_or(Ok(()), Err)
    }

    /// Returns the fault for the foreign agents that do the most harm. An import accepts only ids that the cluster has
    /// never assigned, so the fault suggests it only after the other lines are gone.
    fn describe(&self, control: &Control, foreign: &BTreeSet<AgentId>) -> Option<String> {
        let path = self.path.display();
        let hidden = foreign.iter().filter_map(|id| control.agents().get(*id));
        if let Some(agents) = list(hidden.map(|agent| format!("{} ({})", agent.id, agent.name))) {
            return Some(format!(
                "The manager on this host sends no active responses to these agents: {agents}. In {path}, their ids \
                 belong to machines that the manager had before muster. Delete the lines with these ids from \
                 that file on this host, and register the other machines with muster agents register."
            ));
        }
        let displaced_path = self.path.with_added_extension(DISPLACED);
        let displaced = read(&displaced_path).unwrap_or_default();
        if let Some(ids) = list(lines(&String::from_utf8_lossy(&displaced)).keys().map(AgentId::to_string)) {
            return Some(format!(
                "client.keys had other names and keys than the cluster has for these ids: {ids}. The lines have moved \
                 to {}. If a line is from manage_agents -a, its machine cannot connect: register it with muster agents \
                 register NAME, and give it the new key. Then delete that file.",
                displaced_path.display()
            ));
        }
        let first = foreign.first()?;
        if let Some(ids) = list(foreign.iter().filter(|id| control.was_removed(**id)).map(AgentId::to_string)) {
            return Some(format!(
                "{path} has agents with the ids of agents that the cluster has removed: {ids}. They cannot connect to \
                 muster. Delete their lines on this host, and register the machines with muster agents register."
            ));
        }
        Some(format!(
            "{path} has agents that the cluster does not have: {}, for example {first}. They cannot connect to muster. \
             Delete their lines, or take them over with muster import before new agents get their ids. After manage_agents -a, run: muster import --client-keys {}",
            foreign.len(),
            self.path.with_added_extension(FOREIGN).display()
        ))
    }

    fn write(&mut self, control: &Control) -> io::Result<()> {
        let [copy, foreign_path] = [ORIGINAL, FOREIGN].map(|extension| self.path.with_added_extension(extension));
        let is_first = !copy.try_exists()?;
        let (current, stored) = (read(&self.path)?, read(&foreign_path)?);
        let [current_text, stored_text] = [&current, &stored].map(|bytes| String::from_utf8_lossy(bytes));
        let known = if is_first { &current_text } else { &stored_text };
        let mut kept = kept_lines(control, &current_text, known, self.last_agent);
        if !is_first {
            self.displace(control, &current_text, &mut kept)?;
        }
        let foreign = || kept.iter().filter(|(_, line)| !line.is_removed);
        self.foreign = Some(foreign().map(|(id, _)| *id).collect());

        // The copy is written second, because it ends the first start.
        match foreign().map(|(_, line)| format!("{}\n", line.text)).collect::<String>() {
            text if text == stored_text => {}
            text if text.is_empty() => fs::remove_file(&foreign_path)?,
            text => files::replace(&foreign_path, text.as_bytes(), MODE)?,
        }
        if is_first {
            files::replace(&copy, &current[..], MODE)?;
        }
        let text = content(control, &kept);
        if text.as_bytes() != current || !self.path.exists() {
            files::replace(&self.path, text.as_bytes(), MODE)?;
        }
        Ok(())
    }

    /// Saves the lines of `current` that would hide an agent of the cluster, and removes them from `kept`. They are saved
    /// before any other file changes.
    ///
    /// An agent that the manager had before muster keeps its line, because its row has groups that are stored nowhere else.
    fn displace(&self, control: &Control, current: &str, kept: &mut BTreeMap<AgentId, Line<'_>>) -> io::Result<()> {
        let hides = |(id, line): &(AgentId, Line<'_>)| {
            !line.is_removed
                && control.agents().get(*id).is_some_and(|agent| !is_same_agent(agent, line.name, line.key))
        };
        let hiding: Vec<_> = all_lines(current).filter(hides).collect();
        if hiding.is_empty() {
            return Ok(());
        }
        let path = self.path.with_added_extension(DISPLACED);
        let (original, saved) = (read(&self.path.with_added_extension(ORIGINAL))?, read(&path)?);
        let [original_text, saved_text] = [&original, &saved].map(|bytes| String::from_utf8_lossy(bytes));
        let (original, saved_lines) = (lines(&original_text), BTreeSet::from_iter(saved_text.lines()));
        let mut added = String::new();
        for (id, line) in hiding {
            let is_same = |other: &Line<'_>| other.key == line.key;
            if kept.get(&id).is_some_and(is_same) {
                if original.get(&id).is_some_and(is_same) {
                    continue;
                }
                kept.remove(&id);
            }
            if !saved_lines.contains(line.text) {
                added.extend([line.text, "\n"]);
            }
        }
        if added.is_empty() {
            return Ok(());
        }
        let separator = if saved.is_empty() || saved.ends_with(b"\n") { "" } else { "\n" };
        files::replace(&path, &[&saved[..], separator.as_bytes(), added.as_bytes()].concat()[..], MODE)
    }
}

/// Joins the first items, or returns `None` if there are none. It gives no count, which each enrollment could change.
fn list(mut items: impl Iterator<Item = String>) -> Option<String> {
    let named: Vec<String> = items.by_ref().take(NAMED).collect();
    let rest = if items.next().is_some() { " and others" } else { "" };
    (!named.is_empty()).then(|| format!("{}{rest}", named.join(", ")))
}

/// Returns the lines of `current` that do not belong to the cluster.
///
/// A line stays if the cluster never assigned its id. It also stays if the cluster has given its id to another agent, and
/// the line is in `foreign` or has an id above `last_written`.
fn kept_lines<'a>(
    control: &Control,
    current: &'a str,
    foreign: &str,
    last_written: Option<AgentId>,
) -> BTreeMap<AgentId, Line<'a>> {
    let foreign = lines(foreign);
    let mut kept = lines(current);
    kept.retain(|id, line| {
        let agent = control.agents().get(*id);
        let is_new = last_written.is_some_and(|last| *id > last);
        let was_foreign =
            !line.is_removed && (is_new || foreign.get(id).is_some_and(|foreign| foreign.key == line.key));
        let is_imported = || agent.is_some_and(|agent| is_same_agent(agent, line.name, line.key));
        (agent.is_none() && !control.was_removed(*id)) || (was_foreign && !is_imported())
    });
    kept
}

/// Returns whether an agent of the manager with the same id is this agent. A rename keeps the key, and a new key keeps the
/// name.
pub(super) fn is_same_agent(agent: &Agent, name: &str, key: &str) -> bool {
    agent.has_name(name) || agent.key.to_string() == key
}

/// Returns the content of the file.
fn content(control: &Control, kept: &BTreeMap<AgentId, Line<'_>>) -> String {
    let mut all = BTreeMap::new();
    // A manager assigns ids above the highest one in the file.
    let last = control.last_agent();
    if last != AgentId::MANAGER {
        all.insert(last, format!("{last} !removed-{last} any {:064}\n", 0));
    }
    all.extend(control.agents().iter().map(|agent| {
        let name = control.agents().name_in_key_file(agent);
        (agent.id, format!("{} {name} {} {}\n", agent.id, agent.address, agent.key))
    }));
    all.extend(kept.iter().map(|(id, line)| (*id, format!("{}\n", line.text))));
    all.into_values().collect()
}

/// Returns the lines that start with an id. A manager ignores the others.
fn all_lines(text: &str) -> impl Iterator<Item = (AgentId, Line<'_>)> {
    text.trim_start_matches('\u{feff}').lines().map(str::trim_end).filter_map(|text| {
        let (id, rest) = text.split_once(' ')?;
        let mut words = rest.split_ascii_whitespace();
        let (name, key) = (words.next().unwrap_or_default(), words.nth(1).unwrap_or_default());
        Some((id.parse().ok()?, Line { text, name, key, is_removed: name.starts_with(['!', '#']) }))
    })
}

/// Returns one line for each id: that of an agent, if there is one.
fn lines(text: &str) -> BTreeMap<AgentId, Line<'_>> {
    let mut lines = BTreeMap::new();
    for (id, line) in all_lines(text) {
        if !line.is_removed || !lines.contains_key(&id) {
            lines.insert(id, line);
        }
    }
    lines
}

/// Reads a file. A missing one is empty.
fn read(path: &Path) -> io::Result<Vec<u8>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        read => read,
    }
}

fn version(path: &Path) -> Option<FileVersion> {
    fs::metadata(path).ok().map(|file| (file.ino(), file.size(), file.ctime(), file.ctime_nsec()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use muster_control::{Change, RenameAgent};

    use super::*;
    use crate::mirror::testing::State;

    struct Host {
        directory: tempfile::TempDir,
        keys: ClientKeys,
    }

    impl Host {
        fn with(content: &str) -> Self {
            let directory = tempfile::tempdir().unwrap();
            fs::write(directory.path().join("client.keys"), content).unwrap();
            Self { keys: ClientKeys::new(directory.path().join("client.keys")), directory }
        }

        /// Returns the content of the file and the foreign ids after a repair.
        fn repaired(&mut self, state: &State) -> (String, Vec<u32>) {
            let result = self.keys.repair(&state.control, true);
            let foreign: Vec<u32> = self.keys.foreign().unwrap().iter().map(|id| id.get()).collect();
            assert_eq!(result.is_ok(), foreign.is_empty(), "{result:?}");
            (fs::read_to_string(&self.keys.path).unwrap(), foreign)
        }
    }

    #[test]
    fn renamed_agent_keeps_the_name_of_its_blowfish_key() {
        let (mut host, mut state) = (Host::with(""), State::new());
        let [web, db] = [("web", "aa"), ("db", "bb")].map(|(name, key)| state.enroll(name, key));
        state.apply(Change::RenameAgent(RenameAgent { agent: web, name: "shop".parse().unwrap() }));
        assert_eq!(host.repaired(&state).0, "001 web any aa\n002 db any bb\n");
        state.apply(Change::RenameAgent(RenameAgent { agent: db, name: "web".parse().unwrap() }));
        assert_eq!(host.repaired(&state).0, "001 shop any aa\n002 db any bb\n", "a name stays unique");
    }

    #[test]
    fn client_keys_follows_enrollment_and_removal() {
        let (mut host, mut state) = (Host::with(""), State::new());
        let [_, second] = [("web", "aa"), ("db", "bb")].map(|(name, key)| state.enroll(name, key));
        assert_eq!(host.repaired(&state), ("001 web any aa\n002 db any bb\n".to_owned(), vec![]));
        assert_eq!(fs::metadata(&host.keys.path).unwrap().permissions().mode() & 0o777, MODE);
        state.remove(second);
        assert_eq!(host.repaired(&state).0, format!("001 web any aa\n002 !removed-002 any {:064}\n", 0));
    }

    #[test]
    fn foreign_agents_stay_in_client_keys_until_imported() {
        let original = "\u{feff}001 web any aa\r\n# comment\r\n002 !gone any x\r\n003 db 10.0.0.3 cc\r\n";
        let (mut host, mut state) = (Host::with(original), State::new());
        let kept = "001 web any aa\n002 !gone any x\n003 db 10.0.0.3 cc\n";
        assert_eq!(host.repaired(&state), (kept.to_owned(), vec![1, 3]));
        state.enroll("web", "aa");
        assert_eq!(host.repaired(&state), (kept.to_owned(), vec![3]));
        assert_eq!(fs::read_to_string(host.directory.path().join("client.keys.before-muster")).unwrap(), original);
    }

    #[test]
    fn id_assigned_before_the_import_replaces_nothing() {
        let (mut host, mut state) = (Host::with("001 web any aa\n"), State::new());
        let trial = state.enroll("trial", "ff");
        assert_eq!(host.repaired(&state), ("001 web any aa\n".to_owned(), vec![1]));
        state.remove(trial);
        assert_eq!(host.repaired(&state), ("001 web any aa\n".to_owned(), vec![1]));
        fs::write(&host.keys.path, "").unwrap();
        assert!(host.repaired(&state).1.is_empty(), "the operator has deleted the line");
    }

    #[test]
    fn foreign_key_added_later_is_preserved() {
        let (mut host, mut state) = (Host::with(""), State::new());
        host.repaired(&state);
        fs::write(&host.keys.path, "001 web any aa\n").unwrap();
        host.repaired(&state);
        let trial = state.enroll("trial", "ff");
        state.remove(trial);
        host.keys = ClientKeys::new(host.keys.path.clone());
        assert_eq!(host.repaired(&state), ("001 web any aa\n".to_owned(), vec![1]));
    }

    #[test]
    fn added_line_gives_way_to_the_agent_of_the_cluster() {
        for is_seen_before in [true, false] {
            let (mut host, mut state) = (Host::with(""), State::new());
            state.enroll("web", "aa");
            let own = host.repaired(&state).0;
            fs::write(&host.keys.path, format!("{own}002 stray any bb\n")).unwrap();
            if is_seen_before {
                let fault = host.keys.repair(&state.control, false).unwrap_err();
                let import = fault.split_once("muster import --client-keys ").unwrap().1;
                assert_eq!(fs::read_to_string(import).unwrap(), "002 stray any bb\n");
            }

            state.enroll("db", "cc");
            let displaced = host.directory.path().join("client.keys.displaced");
            for _ in 0..2 {
                let fault = host.keys.repair(&state.control, true).unwrap_err();
                assert!(fault.contains("these ids: 002. ") && fault.contains(displaced.to_str().unwrap()), "{fault}");
                assert_eq!(fs::read_to_string(&host.keys.path).unwrap(), format!("{own}002 db any cc\n"));
                assert_eq!(fs::read_to_string(&displaced).unwrap(), "002 stray any bb\n");
                assert_eq!(host.keys.foreign(), Some(&BTreeSet::new()), "the row belongs to the cluster's agent");
                host.keys = ClientKeys::new(host.keys.path.clone());
            }
            assert_eq!(fs::metadata(&displaced).unwrap().permissions().mode() & 0o777, MODE);
            fs::remove_file(displaced).unwrap();
            host.keys.repair(&state.control, false).unwrap();
        }
    }

    #[test]
    fn unseen_line_survives_the_removal_of_its_id() {
        let (mut host, mut state) = (Host::with(""), State::new());
        host.repaired(&state);
        fs::write(&host.keys.path, "001 stray any bb\n").unwrap();
        let trial = state.enroll("trial", "ff");
        state.remove(trial);
        assert_eq!(host.repaired(&state), ("001 stray any bb\n".to_owned(), vec![1]));
    }

    #[test]
    fn fault_names_the_agent_that_an_original_line_hides() {
        let (mut host, mut state) = (Host::with("001 old any bb\n"), State::new());
        host.repaired(&state);
        state.enroll("db", "cc");
        let fault = host.keys.repair(&state.control, true).unwrap_err();
        assert!(fault.contains("no active responses to these agents: 001 (db). "), "{fault}");
        assert!(fault.contains("Delete the lines") && !fault.contains("muster import"), "{fault}");

        fs::write(&host.keys.path, "").unwrap();
        assert_eq!(host.repaired(&state), ("001 db any cc\n".to_owned(), vec![]));
    }

    #[test]
    fn fault_suggests_no_import_of_a_used_id() {
        let (mut host, mut state) = (Host::with("001 web any aa\n009 db any bb\n"), State::new());
        host.repaired(&state);
        let trial = state.enroll("trial", "ff");
        state.remove(trial);
        let fault = host.keys.repair(&state.control, true).unwrap_err();
        assert!(fault.contains("has removed: 001. ") && !fault.contains("muster import"), "{fault}");
    }

    #[test]
    fn fault_has_room_for_its_advice() {
        let foreign: String = (1..=9).map(|id| format!("00{id} old-{id} any a{id}\n")).collect();
        let (mut host, mut state) = (Host::with(&foreign), State::new());
        for id in 1..=9 {
            state.enroll(&format!("{id:x>128}"), &format!("b{id}"));
        }
        let fault = host.keys.repair(&state.control, true).unwrap_err();
        assert!(fault.contains("3) and others. "), "{fault}");
        assert_eq!(muster_control::ShortText::truncated(&fault).as_str(), fault);
    }

    #[test]
    fn imported_agent_can_be_removed() {
        let (mut host, mut state) = (Host::with("001 web any aa\n"), State::new());
        host.repaired(&state);
        let agent = state.enroll("web", "aa");
        host.repaired(&state);
        state.remove(agent);
        assert!(host.repaired(&state).0.starts_with("001 !removed"));
        assert!(!host.directory.path().join("client.keys.foreign").exists());
    }

    #[test]
    fn changed_file_is_repaired() {
        let (mut host, mut state) = (Host::with(""), State::new());
        state.enroll("web", "aa");
        host.repaired(&state);
        fs::write(&host.keys.path, "001 web any ab\n").unwrap();
        host.keys.repair(&state.control, false).unwrap();
        assert_eq!(fs::read_to_string(&host.keys.path).unwrap(), "001 web any aa\n");
    }

    #[test]
    fn unreadable_file_is_a_fault() {
        let directory = tempfile::tempdir().unwrap();
        let mut keys = ClientKeys::new(directory.path().join("client.keys"));
        fs::create_dir(&keys.path).unwrap();
        assert!(keys.repair(&State::new().control, true).unwrap_err().starts_with("Cannot write "));
        assert_eq!(keys.foreign(), None);
    }

    #[test]
    fn agent_that_another_program_removes_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        let (path, mut state) = (directory.path().join("client.keys"), State::new());
        let [first, _] = [("web", "a"), ("db", "b")].map(|(name, key)| state.enroll(name, &key.repeat(64)));
        let mut keys = ClientKeys::new(path.clone());
        fs::write(&path, "").unwrap();
        assert_eq!(keys.removed_by_others(&state.control), [], "the node has not written the file yet");
        keys.repair(&state.control, true).unwrap();
        fs::write(&path, fs::read_to_string(&path).unwrap().replace(" web ", " !web ")).unwrap();
        assert_eq!(keys.removed_by_others(&state.control), [first]);
        fs::write(&path, "").unwrap();
        assert_eq!(keys.removed_by_others(&state.control), [], "a package has brought an empty file");
    }
}
