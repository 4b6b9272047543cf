//! The ruleset: the rules, decoders and lists that all Wazuh managers of the cluster get.
//!
//! A change takes two entries. The first one starts a [`RulesetTrial`] and selects a host. This host loads the files into
//! its analysis daemon, and proposes the verdict. Only an accepted change becomes part of the ruleset.

mod apply;
mod change;
mod files;
mod host;
mod list;
mod path;
mod record;
mod trial;

use imbl::{OrdMap, Vector};

use crate::base::{LogIndex, NodeId, Shared};

pub use change::{ProposeRuleset, RulesetChange, RulesetEdit};
pub use files::{RulesetFile, RulesetFiles};
pub use host::{HostState, RulesetHost};
pub use list::list_entry;
pub use path::{InvalidRulesetPath, RulesetPath};
pub use record::RulesetRecord;
pub use trial::{RulesetResult, RulesetTrial, TrialReport, Verdict};

/// The files, the change that is being tried, and what each host has loaded.
#[derive(Clone, Debug, Default)]
pub struct Ruleset {
    pub(crate) files: RulesetFiles,
    pub(crate) revision: LogIndex,
    pub(crate) is_tried: bool,
    pub(crate) trial: Option<RulesetTrial>,
    /// The latest results, the oldest first.
    pub(crate) results: Vector<Shared<RulesetResult>>,
    pub(crate) hosts: OrdMap<NodeId, Shared<RulesetHost>>,
}

impl Ruleset {
    /// Number of results that are stored.
    pub(crate) const RESULTS_LIMIT: usize = 32;

    /// Returns the files.
    pub fn files(&self) -> &RulesetFiles {
        &self.files
    }

    /// Returns the id of the last change of the files. It is zero before the first one.
    pub fn revision(&self) -> LogIndex {
        self.revision
    }

    /// Returns whether an analysis daemon has loaded this revision. After an import, none has at first.
    pub fn is_tried(&self) -> bool {
        self.is_tried
    }

    /// Returns the change that a host is trying. There is at most one.
    pub fn trial(&self) -> Option<&RulesetTrial> {
        self.trial.as_ref()
    }

    /// Returns the result of a change, if it is one of the last 32.
    pub fn result(&self, change: LogIndex) -> Option<&RulesetResult> {
        self.results.iter().map(|result| &**result).find(|result| result.change == change)
    }

    /// Returns whether the entry with this index has started a trial, which is open or one of the last 32.
    pub fn has_trial(&self, change: LogIndex) -> bool {
        self.trial.as_ref().is_some_and(|trial| trial.change == change) || self.result(change).is_some()
    }

    /// Returns the last report of a node.
    pub fn host(&self, node: NodeId) -> Option<&RulesetHost> {
        self.hosts.get(&node).map(|host| &**host)
    }
}
