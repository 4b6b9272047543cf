//! Two machines that use the key of one agent.

use minicbor::{Decode, Encode};

use crate::base::{Millis, ShortText, Timestamp};

/// Time after the last refused connection for which a conflict counts: 10 min. A refused machine returns within about a
/// minute.
const KEY_CONFLICT_LASTS: Millis = Millis::from_secs(600);

/// A key conflict: one machine keeps the agent's session, and its node or another one refuses a second machine.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KeyConflict {
    /// Time of the first refused connection.
    #[n(0)]
    pub since: Timestamp,
    /// Time of the last refused connection.
    #[n(1)]
    pub last_at: Timestamp,
    /// Address and port of the machine that was refused last.
    #[n(2)]
    pub peer: ShortText,
}

impl KeyConflict {
    /// Returns whether the refused machine may still be there.
    pub fn is_current(&self, now: Timestamp) -> bool {
        now.since(self.last_at) < KEY_CONFLICT_LASTS
    }

    /// Returns the conflict after another refused connection.
    pub(crate) fn after(known: Option<&Self>, peer: ShortText, now: Timestamp) -> Self {
        let since = known.filter(|known| known.is_current(now)).map_or(now, |known| known.since);
        Self { since, last_at: now, peer }
    }
}
