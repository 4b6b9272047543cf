//! Changes that an operator has made with Wazuh's own tools, and that the cluster undoes or ignores.
//!
//! The node remembers an undone edit only in memory, until the cluster has the change or an hour has passed.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use muster_control::{AgentId, Control, GroupName, LocalEdit, RulesetPath, ShortText, Timestamp};

/// Time for which an undone edit is reported. The operator may not want it any more.
const REPORTED_FOR: Duration = Duration::from_secs(3_600);

/// Number of undone edits that the node remembers.
const MAX_EDITS: usize = 10_000;

/// An edit that the node has undone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UndoneEdit {
    /// The key of an agent was removed.
    Removal(AgentId),
    /// An agent was put into the `wanted` groups, while the cluster had the `present` ones.
    Groups { agent: AgentId, wanted: Vec<GroupName>, present: Vec<GroupName> },
    /// A file of the ruleset was edited, while the cluster had the checksum `present`.
    Ruleset { path: RulesetPath, copy: PathBuf, present: String },
}

impl UndoneEdit {
    fn is_open(&self, control: &Control) -> bool {
        match self {
            Self::Removal(agent) => control.agents().get(*agent).is_some(),
            Self::Groups { agent, present, .. } => {
                control.agents().get(*agent).is_some_and(|it| *it.groups == *present)
            }
            Self::Ruleset { path, present, .. } => {
                control.ruleset().files().get(path).is_some_and(|file| file.checksum() == present)
            }
        }
    }

    /// Returns the subject and the description.
    fn describe(&self) -> (&'static str, String) {
        match self {
            Self::Removal(agent) => (
                "client.keys",
                format!(
                    "Agent {agent} was removed from client.keys, but is still in the cluster and may be connected. Run \
                     `muster agents remove {agent}`."
                ),
            ),
            Self::Groups { agent, wanted, present } => {
                let added = wanted.iter().find(|group| !present.contains(group)).map(|group| format!(" --to {group}"));
                let left = present.iter().find(|group| !wanted.contains(group)).map(|group| format!(" --from {group}"));
                let options: String = added.into_iter().chain(left).collect();
                let detail = format!(
                    "The groups of agent {agent} were changed on the host, and the node has undone that. Run `muster \
                     agents assign {agent}{options}`."
                );
                ("global.db", detail)
            }
            Self::Ruleset { path, copy, .. } => (
                "ruleset",
                format!(
                    "etc/{path} was edited on the host, and the node has undone that. Run `muster ruleset put {path} {}`.",
                    copy.display()
                ),
            ),
        }
    }
}

/// The local edits of one host. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct LocalEdits(Arc<Mutex<BTreeMap<UndoneEdit, Instant>>>);

impl LocalEdits {
    pub(crate) fn note(&self, edit: UndoneEdit) {
        let mut edits = self.undone();
        if edits.len() < MAX_EDITS && edits.insert(edit.clone(), Instant::now()).is_none() {
            tracing::warn!(detail = edit.describe().1, "local edit undone");
        }
    }

    /// Returns the first edit of each subject that the cluster still lacks, without its time. `ignored` describes those
    /// in the group folders.
    pub fn open(&self, control: &Control, ignored: Vec<String>) -> Vec<LocalEdit> {
        let mut all: Vec<_> = {
            let mut edits = self.undone();
            edits.retain(|edit, at| at.elapsed() < REPORTED_FOR && edit.is_open(control));
            edits.keys().map(UndoneEdit::describe).collect()
        };
        all.extend(ignored.into_iter().map(|detail| ("etc/shared", detail)));
        let of_subject = |edits: &[(&str, String)]| {
            let (subject, first) = &edits[0];
            let more = if edits.len() > 1 { format!(" Edits of this kind: {}.", edits.len()) } else { String::new() };
            let [subject, detail] = [*subject, &format!("{first}{more}")].map(ShortText::truncated);
            LocalEdit { subject, detail, since: Timestamp::default() }
        };
        all.chunk_by(|one, next| one.0 == next.0).map(of_subject).collect()
    }

    fn undone(&self) -> MutexGuard<'_, BTreeMap<UndoneEdit, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
