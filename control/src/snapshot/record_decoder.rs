//! Decodes the records of one snapshot.

use crate::agent::DecodeCache;
use crate::control::Control;
use crate::snapshot::{Record, Restore, RestoreError};

/// Decodes records, and lets their agents share equal values. It may run on another thread than the [`Restore`].
#[derive(Debug, Default)]
pub struct RecordDecoder(DecodeCache);

impl RecordDecoder {
    /// Decodes a record that [`Record::to_bytes`] of this or an earlier version encoded.
    ///
    /// # Errors
    ///
    /// If the bytes are damaged, or this version does not know the record.
    pub fn decode(&mut self, bytes: &[u8]) -> Result<Record, minicbor::decode::Error> {
        let mut record = minicbor::decode_with(bytes, &mut self.0)?;
        if let Record::Agent(agent) = &mut record {
            self.0.interner.share_decoded(agent.make_mut());
        } else if let Record::StagedPart(part) = &mut record
            && let Some(agents) = &mut part.agents
        {
            agents.make_mut().iter_mut().for_each(|agent| self.0.interner.share_decoded(agent.make_mut()));
        }
        Ok(record)
    }

    /// Works like [`Restore::finish`]. Later changes of the state share the decoded values too.
    ///
    /// # Errors
    ///
    /// If there was no record.
    pub fn finish(self, restore: Restore) -> Result<Control, RestoreError> {
        restore.finish_with(self.0.interner)
    }
}
