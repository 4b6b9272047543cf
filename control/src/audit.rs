//! The audit log: what users requested and read, their logins, active responses that rules triggered, and the results.
//! `docs/operations/audit.md` describes it for auditors.
//!
//! A change becomes an [`AuditReport`] (`apply/facts.rs`, `apply/words.rs`). Nodes propose reports of what is not a
//! change, such as a login. `repeats.rs` counts frequent attempts, `chain.rs` stores the other reports, and `json.rs`
//! computes the hash. `apply/orders.rs` records how commands and staged versions end.

mod apply;
mod chain;
mod json;
mod object;
mod order;
mod parameters;
mod record;
mod repeats;
mod report;
mod retention;
mod unchained;

use std::cmp::Reverse;

use minicbor::{Decode, Encode};

use crate::base::{ClockJumps, FeatureLevel, LogIndex, Shared, Timestamp, UserName};

pub use chain::{AuditChain, AuditHead};
pub use json::AuditHash;
pub use object::{AuditObject, NotAnAuditObject};
pub use order::{AuditEnd, AuditFailure, AuditOrder, AuditVersion};
pub use parameters::{AuditParameters, AuditValue};
use record::ShareKey;
pub use record::{
    AuditDetails, AuditFacts, AuditKind, AuditRecord, AuditResult, AuditSelector, AuditSubject, SelectorKind,
    SubjectKind,
};
pub use repeats::AttemptWindow;
use repeats::Repeats;
pub use report::{AuditChange, AuditReport, RequestOrigin};
pub use retention::AuditRetention;
use unchained::Unchained;

/// Audit records after a log index.
#[derive(Clone, Debug)]
pub struct AuditTail<'a> {
    /// The stored records, the oldest first.
    pub records: Vec<&'a AuditRecord>,
    /// Newest log index whose record may be missing, because the cluster removed it.
    pub displaced: LogIndex,
}

/// A part of the audit log in a snapshot, other than a record.
#[derive(Clone, Debug, Encode, Decode)]
pub enum AuditPart {
    /// The end of the chain, and its settings.
    #[n(0)]
    Head(#[n(0)] AuditHead),
    /// First and last number of records that the cluster removed.
    #[n(1)]
    Removed(#[n(0)] u64, #[n(1)] u64),
    /// The latest attempts of a user.
    #[n(2)]
    Window(#[n(0)] UserName, #[n(1)] AttemptWindow),
}

/// The stored audit records.
#[derive(Clone, Debug, Default)]
pub(crate) struct Audit {
    unchained: Unchained,
    pub(crate) chain: AuditChain,
    pub(crate) repeats: Repeats,
}

impl Audit {
    /// Adds a record without typed fields and without a hash.
    pub(crate) fn add_unchained(&mut self, report: AuditReport, index: LogIndex, now: Timestamp) {
        self.unchained.remember(Shared::new(report.unchained(index, now)));
    }

    /// Adds a record to the chain, or counts it if its user makes many attempts.
    pub(crate) fn add(&mut self, report: AuditReport, index: LogIndex, now: Timestamp, level: FeatureLevel) {
        if let Some(report) = self.repeats.admit(report, now) {
            self.chain.append(report, index, now, level);
        }
    }

    /// Records the counts that are due, and removes old records. This has no timer: the leases of the nodes cause an
    /// entry every few seconds.
    pub(crate) fn advance(&mut self, index: LogIndex, now: Timestamp, jumps: &ClockJumps, level: FeatureLevel) {
        while let Some(summaries) = self.repeats.take_due(now) {
            summaries.into_iter().for_each(|summary| self.chain.append(summary, index, now, level));
        }
        self.chain.expire(now, jumps);
    }

    /// Returns the unchained records by their kind, then the chained ones.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Shared<AuditRecord>> {
        self.unchained.iter().chain(self.chain.iter())
    }

    /// Returns all records, the newest first.
    pub(crate) fn newest_first(&self) -> Vec<&AuditRecord> {
        let mut records: Vec<&AuditRecord> = self.chain.iter().rev().map(|record| &**record).collect();
        let chained = records.len();
        records.extend(self.unchained.iter().map(|record| &**record));
        records[chained..].sort_unstable_by_key(|record| Reverse(record.index));
        records
    }

    /// Returns the records after a log index. The cost depends on their number only.
    pub(crate) fn after(&self, index: LogIndex) -> AuditTail<'_> {
        let mut tail = self.unchained.after(index);
        let unchained = tail.records.len();
        tail.records.extend(self.chain.iter().rev().map(|record| &**record).take_while(|record| record.index > index));
        tail.records[unchained..].reverse();
        tail.displaced = tail.displaced.max(self.chain.head().displaced);
        tail
    }

    /// Returns what a snapshot needs besides the records.
    pub(crate) fn parts(&self) -> impl Iterator<Item = AuditPart> {
        let head = Some(*self.chain.head()).filter(|head| *head != AuditHead::default());
        let removed = self.chain.removed_after(0).map(|(first, last)| AuditPart::Removed(first, last));
        let windows = self.repeats.iter().map(|(user, window)| AuditPart::Window(user.clone(), window.clone()));
        head.map(AuditPart::Head).into_iter().chain(removed).chain(windows)
    }

    /// Adds a record of a snapshot.
    pub(crate) fn restore(&mut self, record: Shared<AuditRecord>) {
        if record.details.is_some() { self.chain.insert(record) } else { self.unchained.remember(record) }
    }

    /// Adds another part of a snapshot.
    pub(crate) fn restore_part(&mut self, part: AuditPart) {
        match part {
            AuditPart::Head(head) => self.chain.head = head,
            AuditPart::Removed(first, last) => _ = self.chain.removed.insert(first, last),
            AuditPart::Window(user, window) => self.repeats.insert(user, window),
        }
    }
}
