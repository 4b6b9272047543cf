//! Text diffs for a plan.

use std::time::Instant;

use muster_api::config::text_form;
use muster_api::groups::text_diff::unified_diff;
use muster_control::secrets::holds_secret;

/// Largest file that gets a diff, in bytes.
const FILE_BYTES_LIMIT: usize = 1 << 20;

/// Largest number of lines of such a file.
const LINES_LIMIT: usize = 50_000;

/// Size of all diffs of a plan after which further changes get none, in bytes.
const PLAN_BYTES_LIMIT: usize = 8 << 20;

/// Writes the diffs of one plan.
pub(super) struct Differences {
    /// Time after which diffs are correct, but may be longer than necessary.
    deadline: Instant,
    bytes: usize,
}

impl Differences {
    pub(super) fn until(deadline: Instant) -> Self {
        Self { deadline, bytes: 0 }
    }

    /// Returns a unified diff, or a line with the reason why there is none. Plans end up in the logs of CI jobs, so a
    /// file with a secret has none.
    pub(super) fn of(&mut self, file: &str, old: &[u8], new: &[u8]) -> String {
        let reason = if holds_secret(old) || holds_secret(new) {
            "the file holds a secret"
        } else if is_large(old) || is_large(new) || self.bytes > PLAN_BYTES_LIMIT {
            "too large for a diff"
        } else if let (Some(old), Some(new)) = (as_text(old), as_text(new)) {
            let (old_name, new_name) = (format!("cluster/{file}"), format!("directory/{file}"));
            let text = unified_diff((&old_name, old), (&new_name, new), self.deadline);
            self.bytes += text.len();
            return text;
        } else {
            "not a text in UTF-8"
        };
        format!("{reason}: {} bytes in the cluster, {} bytes in the directory\n", old.len(), new.len())
    }
}

fn is_large(bytes: &[u8]) -> bool {
    bytes.len() > FILE_BYTES_LIMIT || memchr::memchr2_iter(b'\n', b'\r', bytes).count() > LINES_LIMIT
}

fn as_text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|_| !text_form::has_control_bytes(bytes))
}
