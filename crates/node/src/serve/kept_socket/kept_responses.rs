//! The active responses that the keeper has read. A file passes them to the next node, also across starts that fail.

use std::collections::VecDeque;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_manager::Home;

/// Largest size of all responses, in bytes. Above it, the oldest ones are discarded.
const MAX_BYTES: usize = 16 << 20;

/// Datagrams with their arrival in seconds since the Unix epoch, oldest first.
#[derive(Debug, Default)]
pub(super) struct KeptResponses {
    responses: VecDeque<(u64, Vec<u8>)>,
    bytes: usize,
}

impl KeptResponses {
    /// Reads and removes the file. A file that stays counts as empty, because a response must not run twice.
    pub(super) fn take(home: &Home) -> Self {
        let content = fs::read(path(home)).and_then(|content| fs::remove_file(path(home)).map(|()| content));
        let (content, mut kept) = (content.unwrap_or_default(), Self::default());
        let mut rest = content.as_slice();
        while let Some((arrival, datagram, following)) = decode(rest) {
            kept.push(arrival, datagram.to_vec());
            rest = following;
        }
        kept
    }

    /// Adds a response that has just arrived. Returns the number of responses that it displaces.
    pub(super) fn add(&mut self, datagram: &[u8]) -> u64 {
        self.push(now(), datagram.to_vec())
    }

    fn push(&mut self, arrival: u64, datagram: Vec<u8>) -> u64 {
        let mut discarded = 0;
        self.bytes += datagram.len();
        self.responses.push_back((arrival, datagram));
        while self.bytes > MAX_BYTES
            && let Some((_, oldest)) = self.responses.pop_front()
        {
            self.bytes -= oldest.len();
            discarded += 1;
        }
        discarded
    }

    /// Moves the responses to the end of the file. Returns the number of responses that are discarded instead.
    pub(super) fn store(&mut self, home: &Home) -> u64 {
        if self.responses.is_empty() {
            return 0;
        }
        let (mut all, mut content) = (Self::take(home), Vec::new());
        let new = std::mem::take(self).responses;
        let discarded: u64 = new.into_iter().map(|(arrival, datagram)| all.push(arrival, datagram)).sum();
        for (arrival, datagram) in &all.responses {
            content.extend_from_slice(&arrival.to_le_bytes());
            content.extend_from_slice(&(datagram.len() as u32).to_le_bytes());
            content.extend_from_slice(datagram);
        }
        let is_written = muster_net::write_atomically(&path(home), &content, 0o600).is_ok();
        discarded + if is_written { 0 } else { all.responses.len() as u64 }
    }

    /// Returns each datagram with its age.
    pub(super) fn with_ages(self) -> Vec<(Duration, Vec<u8>)> {
        let now = now();
        let age = |arrival: u64| Duration::from_secs(now.saturating_sub(arrival));
        self.responses.into_iter().map(|(arrival, datagram)| (age(arrival), datagram)).collect()
    }
}

/// Returns the arrival and the datagram of the first response, and the bytes after it.
fn decode(bytes: &[u8]) -> Option<(u64, &[u8], &[u8])> {
    let (arrival, rest) = bytes.split_first_chunk::<8>()?;
    let (length, rest) = rest.split_first_chunk::<4>()?;
    let (datagram, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    Some((u64::from_le_bytes(*arrival), datagram, rest))
}

fn path(home: &Home) -> PathBuf {
    home.alerts_dir().join("kept-responses")
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_responses_of_all_keepers_are_taken_once() {
        let directory = tempfile::tempdir().unwrap();
        let (home, mut kept) = (Home::new(directory.path().to_owned()), KeptResponses::default());
        kept.add(b"no folder");
        assert_eq!(kept.store(&home), 1);
        fs::create_dir_all(home.alerts_dir()).unwrap();
        kept.add(&vec![0; MAX_BYTES - 5]);
        kept.push(now() - 100, b"first".to_vec());
        assert_eq!(kept.store(&home), 0);
        kept.add(b"second");
        assert_eq!(kept.store(&home), 1);
        let [(age, first), (_, second)] = <[_; 2]>::try_from(KeptResponses::take(&home).with_ages()).unwrap();
        assert!(age.as_secs() >= 100 && first == b"first" && second == b"second");
        assert!(KeptResponses::take(&home).responses.is_empty());
    }
}
