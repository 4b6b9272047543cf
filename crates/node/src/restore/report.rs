//! What a restore has done, and what the operator still has to do.

use std::fmt;
use std::path::PathBuf;

use muster_raft::ClusterId;

use super::Backup;
use super::saved_state::{description, timestamp_text};

/// Number of items that a note names.
const SHOWN: usize = 10;

/// Result of a restore. Its text ends with the operator's tasks.
pub(crate) struct Report {
    /// Tasks in their order. An installation inserts its own, such as the start of the nodes.
    pub(crate) todo: Vec<String>,
    pub(crate) agents: usize,
    pub(crate) has_new_passwords: bool,
    /// Directories with the previous states.
    pub(super) archives: Vec<PathBuf>,
    backup: String,
    cluster: ClusterId,
}

impl Report {
    pub(super) fn new(backup: &Backup, cluster: &ClusterId, todo: Vec<String>) -> Self {
        Self {
            todo,
            agents: 0,
            has_new_passwords: false,
            archives: Vec::new(),
            backup: description(&backup.saved, &hex::encode(backup.saved.view.state_hash())),
            cluster: cluster.clone(),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Backup of {}\n", self.backup)?;
        writeln!(f, "Restored as the new cluster {} with {} agents.", self.cluster, self.agents)?;
        self.archives.iter().try_for_each(|path| writeln!(f, "The previous state is in {}.", path.display()))?;
        f.write_str(&todo_text(&self.todo))
    }
}

impl Backup {
    /// Returns the tasks that a restore of this backup leaves in every installation. The data directories may have the later
    /// users, and a manager knows the later agents.
    pub(crate) fn todo(&self, data_dirs: &[PathBuf], has_manager: bool) -> Vec<String> {
        let later_users = self.options.seed.later_users(&self.saved, data_dirs, &mut Vec::new());
        let control = &self.saved.view.control;
        let time = timestamp_text(control.clock().as_secs());
        let valid = control.security().api_keys().filter(|key| key.expires_at > control.clock());
        let keys = Vec::from_iter(valid.map(|key| format!("{} (user {})", key.label.name, key.owner)));
        let key_file =
            self.options.identity.identity.as_deref().filter(|path| path.is_file() && !path.starts_with("/dev"));
        let tasks = [
            (self.options.seed.new_passwords).then(|| {
                "Give the new passwords of wazuh and wazuh-wui to their clients, such as the dashboard.".to_owned()
            }),
            (!keys.is_empty())
                .then(|| format!("Issue these API keys again, with `muster api-keys create`: {}.", keys.join(", "))),
            Some(format!("Repeat the changes made after {time}.")),
            later_users.is_none().then(|| {
                "Begin with any removed users and changed passwords, because the users are those of the backup."
                    .to_owned()
            }),
            (!has_manager).then(|| "Enroll the agents that were added after that time again.".to_owned()),
            key_file.map(|path| format!("Take the backup key {} off the nodes.", path.display())),
        ];
        tasks.into_iter().flatten().collect()
    }
}

/// Returns tasks as a numbered list.
pub(crate) fn todo_text(tasks: &[String]) -> String {
    let lines = tasks.iter().zip(1..).map(|(task, number): (_, usize)| format!("  {number}. {task}\n"));
    lines.fold("\nStill to do:\n".to_owned(), |text, line| text + &line)
}

/// Returns a note that names the first items, or `None` if there are none.
pub(super) fn note(text: &str, items: &[impl fmt::Display]) -> Option<String> {
    let shown = Vec::from_iter(items.iter().take(SHOWN).map(ToString::to_string)).join(", ");
    let more = if items.len() > SHOWN { format!(" and {} more", items.len() - SHOWN) } else { String::new() };
    (!items.is_empty()).then(|| format!("{text}: {shown}{more}"))
}
