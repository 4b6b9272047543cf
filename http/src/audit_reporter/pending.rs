//! The reports that wait for their entry, and the counts of repeated requests.
//!
//! The first request of its sort gets a record and opens a window. The same requests within the window become one
//! further record with their count.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use muster_control::{AuditChange, AuditKind, AuditReport, Change, ChangeId, Timestamp, UserName};
use tokio::time::Instant;

/// Largest number of reports that wait. Further requests are counted by user, action and result.
const QUEUE_LIMIT: usize = 10_000;

/// Largest number of reports in one entry.
const BATCH: usize = 200;

/// Largest size of an entry with several reports, in bytes. It is below the smallest `raft.change_size`.
const BATCH_BYTES: usize = 48 << 10;

/// Returns the duration of a window, and the number of open windows that a user may have for this kind.
const fn window_limits(kind: AuditKind) -> (Duration, usize) {
    match kind {
        AuditKind::Login => (Duration::from_secs(3_600), 256),
        AuditKind::Read => (Duration::from_secs(60), 256),
        AuditKind::Attempt | AuditKind::FailedLogin => (Duration::from_secs(60), 16),
        AuditKind::Change | AuditKind::Response => (Duration::from_secs(60), 0),
    }
}

/// Reports that are not committed.
#[derive(Default)]
pub(super) struct Pending {
    queue: VecDeque<AuditReport>,
    /// Id and length of the proposed batch. A retry has the same id, so the batch is applied once.
    proposed: Option<(ChangeId, usize)>,
    committed: u64,
    windows: BTreeMap<(UserName, AuditKind), Vec<Window>>,
}

struct Window {
    /// The request that opened the window. It is `None` if the window counts requests that differ.
    first: Option<AuditReport>,
    counted: Option<AuditReport>,
    ends_at: Instant,
}

impl Pending {
    /// Adds a request. If it gets a record of its own, returns the number of committed reports that includes it.
    pub(super) fn add(&mut self, report: AuditReport, now: Instant, at: Timestamp) -> Option<u64> {
        let (duration, most) = window_limits(report.kind);
        let ends_at = now + duration;
        let windows = self.windows.entry((report.user.clone(), report.kind)).or_default();
        let mut dated = report.clone();
        dated.facts.since = Some(at);
        if let Some(window) = windows.iter_mut().find(|window| window.first.as_ref() == Some(&report)) {
            window.count(dated);
            return None;
        }
        // These need a permission, and each one matters.
        let is_privileged = matches!(report.kind, AuditKind::Read | AuditKind::Change);
        if self.queue.len() < QUEUE_LIMIT && (windows.len() < most || is_privileged) {
            if windows.len() < most {
                windows.push(Window { first: Some(report), counted: None, ends_at });
            }
            self.queue.push_back(dated);
            return Some(self.committed + self.queue.len() as u64);
        }
        let is_for_others = |window: &&mut Window| {
            window.first.is_none() && window.counted.as_ref().is_some_and(|counted| counted.is_like(&report))
        };
        match windows.iter_mut().find(is_for_others) {
            Some(window) => window.count(dated),
            None => windows.push(Window { first: None, counted: Some(dated), ends_at }),
        }
        None
    }

    /// Queues the counts of the windows that have ended at this time. `None` ends all windows.
    pub(super) fn end_windows(&mut self, now: Option<Instant>) {
        if now.is_some() && self.queue.len() >= QUEUE_LIMIT {
            return; // the windows continue to count
        }
        self.windows.retain(|_, windows| {
            let ended = windows.extract_if(.., |window| now.is_none_or(|now| window.ends_at <= now));
            self.queue.extend(ended.filter_map(|window| window.counted));
            !windows.is_empty()
        });
    }

    /// Returns the change to propose. It stays the same until it is confirmed.
    pub(super) fn batch(&mut self) -> Option<(ChangeId, Change)> {
        self.queue.front()?;
        let change = |length| Change::Audit(AuditChange::Report(self.queue.iter().take(length).cloned().collect()));
        let (id, length) = *self.proposed.get_or_insert_with(|| {
            let mut length = self.queue.len().min(BATCH);
            while length > 1 && change(length).to_bytes().len() > BATCH_BYTES {
                length /= 2;
            }
            (ChangeId::new(rand::random()), length)
        });
        Some((id, change(length)))
    }

    /// Encodes the id and length of the proposed batch, which may have been applied, then the queue and the open counts.
    /// The next process proposes these counts as if their windows had ended. Without reports, the result is empty.
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let counts = self.windows.values().flatten().filter_map(|window| window.counted.as_ref());
        let reports: Vec<AuditReport> = self.queue.iter().chain(counts).cloned().collect();
        if reports.is_empty() {
            return Vec::new();
        }
        let (id, length) = self.proposed.unwrap_or((ChangeId::new([0; 16]), 0));
        let reports = Change::Audit(AuditChange::Report(reports)).to_bytes();
        [id.as_bytes().as_slice(), (length as u32).to_le_bytes().as_slice(), reports.as_slice()].concat()
    }

    /// Decodes the result of [`Pending::to_bytes`].
    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        if bytes.is_empty() {
            return Some(Self::default());
        }
        let (id, rest) = bytes.split_first_chunk::<16>()?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let Change::Audit(AuditChange::Report(reports)) = Change::from_bytes(rest).ok()? else { return None };
        let length = u32::from_le_bytes(*length) as usize;
        let proposed = (1..=reports.len()).contains(&length).then_some((ChangeId::new(*id), length));
        Some(Self { queue: reports.into(), proposed, ..Self::default() })
    }

    /// Removes a batch that is committed. Returns the number of all committed reports.
    pub(super) fn confirm(&mut self, id: ChangeId) -> u64 {
        if let Some((_, length)) = self.proposed.take_if(|(proposed, _)| *proposed == id) {
            self.queue.drain(..length);
            self.committed += length as u64;
        }
        self.committed
    }
}

impl Window {
    fn count(&mut self, report: AuditReport) {
        match &mut self.counted {
            Some(counted) => counted.count(&report),
            None => self.counted = Some(report),
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_control::ShortText;

    use super::*;

    fn add(pending: &mut Pending, kind: AuditKind, client: usize, now: Instant) -> Option<u64> {
        let mut report = AuditReport::new(kind, "ops".parse().unwrap(), "login", "");
        report.facts.address = Some(ShortText::truncated(&format!("2001:db8::{client:x}")));
        pending.add(report, now, Timestamp::default())
    }

    #[test]
    fn a_batch_of_large_reports_fits_into_an_entry() {
        let mut pending = Pending::default();
        let report = AuditReport::new(AuditKind::Read, "ops".parse().unwrap(), "read_key", &"x".repeat(1_000));
        pending.queue.extend(std::iter::repeat_n(report, BATCH));
        let (id, change) = pending.batch().unwrap();
        assert!(change.to_bytes().len() <= BATCH_BYTES);
        assert!((1..BATCH as u64).contains(&pending.confirm(id)));
    }

    fn counts(pending: &Pending) -> Vec<u64> {
        pending.queue.iter().map(|report| report.facts.count).collect()
    }

    #[test]
    fn repeated_logins_become_one_count_per_hour() {
        let (mut pending, now) = (Pending::default(), Instant::now());
        assert_eq!(add(&mut pending, AuditKind::Login, 1, now), Some(1));
        assert!((0..10_000).all(|_| add(&mut pending, AuditKind::Login, 1, now).is_none()));
        assert_eq!(add(&mut pending, AuditKind::Login, 2, now), Some(2), "another address");
        pending.end_windows(Some(now + Duration::from_secs(3_599)));
        assert_eq!(counts(&pending), [1, 1]);
        pending.end_windows(Some(now + Duration::from_secs(3_600)));
        assert_eq!(counts(&pending), [1, 1, 10_000]);
        assert!(pending.queue[2].facts.address.is_some() && pending.windows.is_empty());
    }

    #[test]
    fn next_process_gets_the_same_batch_and_the_open_counts() {
        let (mut pending, now) = (Pending::default(), Instant::now());
        (0..4).for_each(|_| _ = add(&mut pending, AuditKind::Login, 1, now));
        let batch = pending.batch();
        let mut next = Pending::from_bytes(&pending.to_bytes()).unwrap();
        assert_eq!(counts(&next), [1, 3]);
        assert_eq!(next.batch(), batch);
        assert!(Pending::from_bytes(b"damaged").is_none());
    }

    #[test]
    fn failed_logins_of_many_addresses_are_counted() {
        let (mut pending, now) = (Pending::default(), Instant::now());
        (0..10_000).for_each(|client| _ = add(&mut pending, AuditKind::FailedLogin, client, now));
        pending.end_windows(None);
        assert_eq!(counts(&pending), [&[1; 16][..], &[9_984]].concat());
        assert_eq!(pending.queue[16].facts.address, None);
    }

    #[test]
    fn without_commits_the_queue_is_bounded() {
        let (mut pending, now) = (Pending::default(), Instant::now());
        (0..QUEUE_LIMIT + 500).for_each(|client| _ = add(&mut pending, AuditKind::Read, client, now));
        pending.end_windows(Some(now + Duration::from_secs(60)));
        assert_eq!(pending.queue.len(), QUEUE_LIMIT);
        let batch = pending.batch().unwrap();
        assert_eq!(pending.batch().unwrap(), batch, "a retry is the same change");
        assert_eq!([pending.confirm(batch.0), pending.confirm(batch.0)], [200, 200]);
        pending.end_windows(Some(now + Duration::from_secs(60)));
        assert_eq!(counts(&pending).iter().sum::<u64>(), QUEUE_LIMIT as u64 + 300, "no request is lost");
    }
}
