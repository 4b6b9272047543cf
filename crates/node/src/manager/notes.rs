//! What a setup has to tell the operator. A caller that settles a matter itself removes its note.

use std::fmt;

/// The notes of a setup.
#[derive(Default)]
pub(crate) struct SetupNotes {
    /// Notes that every caller shows.
    pub(crate) general: Vec<String>,
    pub(super) kept: Vec<KeptSetting>,
    /// Says that the certificate of the API lacks the node's address.
    pub(crate) uncertified_address: Option<String>,
}

impl SetupNotes {
    /// Removes the note about a setting that the caller has chosen on purpose.
    pub(crate) fn accept(&mut self, setting: &str) {
        self.kept.retain(|kept| kept.name != setting);
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let kept = self.kept.iter().map(KeptSetting::to_string);
        kept.chain(self.general.iter().chain(&self.uncertified_address).cloned()).collect()
    }
}

/// A setting for which the file has another value than the manager.
pub(super) struct KeptSetting {
    /// Table and key, such as `api.listen`.
    pub(super) name: String,
    pub(super) of_manager: String,
}

impl fmt::Display for KeptSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} stays as the configuration has it; the manager has {}", self.name, self.of_manager)
    }
}
