//! The chained records, and the rules for their removal.
//!
//! A record is removed for its age, or because the audit log is full. Each user has a share for each kind of record, from
//! which no other user can remove anything. A share may also borrow all free space, which it returns when any record needs
//! it. The numbers of removed records stay, so that a check can distinguish them from records that somebody deleted.

use imbl::{OrdMap, OrdSet, Vector};
use minicbor::{Decode, Encode};

use crate::audit::{
    AuditDetails, AuditFacts, AuditHash, AuditKind, AuditParameters, AuditRecord, AuditReport, AuditRetention,
    AuditSubject, ShareKey, SubjectKind,
};
use crate::base::{ClockJumps, FeatureLevel, LogIndex, Shared, ShortText, Timestamp, UserName};

/// Memory of a record, of one of its objects, and of a range of agents, without their texts. In bytes.
const RECORD_BYTES: u64 = 512;
const OBJECT_BYTES: u64 = 96;
const RANGE_BYTES: u64 = 8;

/// Memory of the order in a record, without its long texts. In bytes.
const ORDER_BYTES: u64 = 192;

/// Bytes that a share frees at least, besides those of the new record. One notice then stands for several records.
const MIN_FREED: u64 = 16 << 10;

/// Smallest share that replaces its own records while the audit log is full. Smaller ones use the reserve.
const MIN_SHARE: u64 = 256 << 10;

/// Size up to which a share has borrowed nothing, even in the smallest audit log.
const NEVER_BORROWED: u64 = 128 << 10;

/// Largest number of records that one entry removes for their age, so that it does not delay others.
const EXPIRY_BATCH: usize = 1_000;

/// The end of the chain, and its settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AuditHead {
    /// Number of the newest record. It is zero before the first one.
    #[n(0)]
    pub sequence: u64,
    /// Hash of the newest record.
    #[n(1)]
    pub hash: AuditHash,
    /// The settings.
    #[n(2)]
    pub retention: AuditRetention,
    /// Number of records that were ever removed before their time.
    #[n(3)]
    pub removed_early: u64,
    /// Highest log index of a removed record.
    #[n(4)]
    pub(super) displaced: LogIndex,
}

/// The audit records with a hash.
#[derive(Clone, Debug, Default)]
pub struct AuditChain {
    pub(super) head: AuditHead,
    records: OrdMap<u64, Shared<AuditRecord>>,
    /// First and last number of each run of removed records. A stored record is between two runs.
    pub(super) removed: OrdMap<u64, u64>,
    /// Derived from the records, like `bytes`.
    shares: OrdMap<ShareKey, Share>,
    /// The shares above [`NEVER_BORROWED`], so that a full audit log does not search the shares of all users.
    large: OrdSet<ShareKey>,
    bytes: u64,
}

#[derive(Clone, Debug, Default)]
struct Share {
    /// Numbers of the records, the oldest first.
    sequences: Vector<u64>,
    bytes: u64,
}

impl AuditChain {
    /// Returns the end of the chain, and its settings.
    pub fn head(&self) -> &AuditHead {
        &self.head
    }

    /// Returns the size of the stored records, in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the stored records with higher numbers than this one, the oldest first.
    pub fn after(&self, sequence: u64) -> impl Iterator<Item = &AuditRecord> {
        self.records.range(sequence.saturating_add(1)..).map(|(_, record)| &**record)
    }

    /// Returns the stored records of one entry. Log indexes ascend with the numbers, so it needs no scan.
    pub fn at(&self, index: LogIndex) -> impl Iterator<Item = &AuditRecord> {
        let (mut low, mut high) = (0, self.head.sequence);
        while low < high {
            let middle = low.midpoint(high);
            match self.records.get_next(&middle) {
                Some((_, record)) if record.index < index => low = middle + 1,
                _ => high = middle,
            }
        }
        self.records.range(low..).map(|(_, record)| &**record).take_while(move |record| record.index == index)
    }

    /// Returns the first and last number of each run of removed records that ends after this number.
    pub fn removed_after(&self, sequence: u64) -> impl Iterator<Item = (u64, u64)> {
        let start = self.removed.get_prev(&sequence).map_or(0, |(first, _)| *first);
        self.removed.range(start..).map(|(first, last)| (*first, *last)).filter(move |(_, last)| *last > sequence)
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Shared<AuditRecord>> {
        self.records.values()
    }

    pub(crate) fn set_retention(&mut self, retention: AuditRetention) {
        self.head.retention = retention;
    }

    /// Adds a record. If that removes older ones, a notice says so.
    pub(crate) fn append(&mut self, report: AuditReport, index: LogIndex, now: Timestamp, level: FeatureLevel) {
        let needed = bytes_of(&report.user, &report.target, &report.facts);
        let lends = level >= FeatureLevel::V0_8;
        if lends {
            self.reclaim(needed, index, now, level);
        }
        let (key, limit, freed) = self.share_for(&report, lends);
        if self.share_bytes(&key) + needed > limit
            && let Some(notice) = self.shrink(&key, limit.saturating_sub(needed + freed))
        {
            self.link(notice, key.clone(), index, now, level);
        }
        self.link(report, key, index, now, level);
    }

    /// Takes space back from the share that has borrowed most, if a record of this size would fill the audit log.
    fn reclaim(&mut self, needed: u64, index: LogIndex, now: Timestamp, level: FeatureLevel) {
        let size = self.head.retention.bytes();
        let Some(missing) = (self.bytes + needed).checked_sub(size - size / 8) else { return };
        let borrowed = |key: &ShareKey| self.share_bytes(key).saturating_sub(size / divisor(key.kind));
        // The notice goes to the same share, and must not make it a borrower again.
        let Some(key) =
            self.large.iter().filter(|key| borrowed(key) > MIN_FREED).max_by_key(|key| borrowed(key)).cloned()
        else {
            return;
        };
        let freed = borrowed(&key).min(missing + MIN_FREED.max(size / divisor(key.kind) / 16));
        if let Some(notice) = self.shrink(&key, self.share_bytes(&key) - freed) {
            self.link(notice, key, index, now, level);
        }
    }

    /// Removes records that have reached their age.
    pub(super) fn expire(&mut self, now: Timestamp, jumps: &ClockJumps) {
        for _ in 0..EXPIRY_BATCH {
            let oldest = self.records.get_min().map(|(_, record)| record);
            let due = oldest.filter(|record| now.since(jumps.shifted(record.at)) >= self.head.retention.age());
            let Some(key) = due.and_then(|record| Some(record.details.as_ref()?.share.clone())) else { return };
            self.remove_oldest(&key);
        }
    }

    /// Returns the share for a record, its limit, and the bytes that it frees at this limit.
    ///
    /// The last eighth of the size is for the reserves. If the rest is used up, no share grows.
    fn share_for(&self, report: &AuditReport, borrows: bool) -> (ShareKey, u64, u64) {
        let size = self.head.retention.bytes();
        let limit = size / divisor(report.kind);
        let most = if borrows { size } else { limit };
        let own = ShareKey { kind: report.kind, owner: Some(report.owner()) };
        let used = self.share_bytes(&own);
        if self.bytes < size - size / 8 {
            (own, most, MIN_FREED.max(limit / 16))
        } else if used >= MIN_SHARE {
            (own, most.min(used), MIN_FREED)
        } else {
            (ShareKey { owner: None, ..own }, limit / 4, MIN_FREED)
        }
    }

    fn share_bytes(&self, key: &ShareKey) -> u64 {
        self.shares.get(key).map_or(0, |share| share.bytes)
    }

    /// Removes the oldest records of a share until it has this size. Returns the notice about them. Never alter its
    /// words: they are part of the state.
    fn shrink(&mut self, key: &ShareKey, bytes: u64) -> Option<AuditReport> {
        let first = self.remove_oldest(key)?;
        let (mut last, mut count) = (first, 1);
        while self.share_bytes(key) > bytes {
            (last, count) = (self.remove_oldest(key)?, count + 1);
        }
        self.head.removed_early += count;
        let owner = key.owner.as_ref().map_or("the reserve", UserName::as_str);
        let target =
            format!("{count} {} of {owner}, from record {first} to {last}: the share is full", plural(key.kind));
        let mut notice = AuditReport::new(key.kind, UserName::of_audit("cluster"), "remove_audit_records", &target);
        notice.facts.objects.extend(key.owner.iter().map(|user| AuditSubject::named(SubjectKind::User, user.as_str())));
        Some(notice)
    }

    /// Removes the oldest record of a share, and returns its number.
    fn remove_oldest(&mut self, key: &ShareKey) -> Option<u64> {
        let share = self.shares.get_mut(key)?;
        let sequence = share.sequences.pop_front()?;
        let record = self.records.remove(&sequence)?;
        let bytes = bytes_of(&record.user, &record.target, record.facts()?);
        (share.bytes, self.bytes) = (share.bytes - bytes, self.bytes - bytes);
        if share.bytes <= NEVER_BORROWED && share.bytes + bytes > NEVER_BORROWED {
            self.large.remove(key);
        }
        if share.sequences.is_empty() {
            self.shares.remove(key);
        }
        self.head.displaced = self.head.displaced.max(record.index);
        let before = self.removed.get_prev(&sequence).filter(|(_, last)| **last + 1 == sequence);
        let first = before.map_or(sequence, |(first, _)| *first);
        let last = self.removed.remove(&(sequence + 1)).unwrap_or(sequence);
        self.removed.insert(first, last);
        Some(sequence)
    }

    /// Makes a report the newest record.
    fn link(&mut self, report: AuditReport, share: ShareKey, index: LogIndex, now: Timestamp, level: FeatureLevel) {
        let AuditReport { user, is_run_as, change, target, refusal, mut facts, kind: _ } = report;
        if level >= FeatureLevel::V0_8 {
            facts.parameters.get_or_insert_default();
        }
        let (sequence, previous) = (self.head.sequence + 1, self.head.hash);
        let details = Some(Box::new(AuditDetails { sequence, previous, hash: AuditHash::default(), share, facts }));
        let mut record = AuditRecord { index, at: now, user, is_run_as, change, target, refusal, details };
        let hash = AuditHash::of(&record.hashed_json());
        record.details.iter_mut().for_each(|details| details.hash = hash);
        (self.head.sequence, self.head.hash) = (sequence, hash);
        self.insert(Shared::new(record));
    }

    /// Stores a record that is newer than all others.
    pub(super) fn insert(&mut self, record: Shared<AuditRecord>) {
        let Some(details) = &record.details else { return };
        let bytes = bytes_of(&record.user, &record.target, &details.facts);
        let share = self.shares.entry(details.share.clone()).or_default();
        share.sequences.push_back(details.sequence);
        (share.bytes, self.bytes) = (share.bytes + bytes, self.bytes + bytes);
        if share.bytes > NEVER_BORROWED && share.bytes - bytes <= NEVER_BORROWED {
            self.large.insert(details.share.clone());
        }
        self.records.insert(details.sequence, record.clone());
    }
}

/// Returns the number by which the size is divided for one share. A quarter of each share, added up, must be less than
/// an eighth of the size: these are the reserves.
const fn divisor(kind: AuditKind) -> u64 {
    match kind {
        AuditKind::Change => 4,
        AuditKind::Read => 16,
        AuditKind::Login => 32,
        AuditKind::Response => 40,
        AuditKind::Attempt | AuditKind::FailedLogin => 64,
    }
}

const fn plural(kind: AuditKind) -> &'static str {
    match kind {
        AuditKind::Change => "changes",
        AuditKind::Read => "reads",
        AuditKind::Login => "logins",
        AuditKind::Response => "active responses",
        AuditKind::Attempt => "attempts",
        AuditKind::FailedLogin => "failed logins",
    }
}

/// Returns about the memory that a record needs. The result is the same on every machine.
fn bytes_of(user: &UserName, target: &ShortText, facts: &AuditFacts) -> u64 {
    let query = facts.selector.as_ref().and_then(|selector| selector.query.as_ref());
    let own = [Some(target), Some(&facts.action), facts.reason.as_ref(), facts.address.as_ref(), query];
    let of_objects = facts.objects.iter().flat_map(|object| [object.id.as_ref(), object.name.as_ref()]);
    let message = facts.version.as_ref().and_then(|version| version.message.as_ref());
    let of_order = facts.order.iter().flat_map(|order| order.texts()).chain([message]);
    let texts: usize = own.into_iter().chain(of_objects).chain(of_order).flatten().map(|it| it.as_str().len()).sum();
    let order = if facts.order.is_some() { ORDER_BYTES } else { 0 };
    let lists = OBJECT_BYTES * facts.objects.len() as u64 + RANGE_BYTES * facts.more_agents.len() as u64;
    let parameters = facts.parameters.as_ref().map_or(0, AuditParameters::bytes);
    RECORD_BYTES + lists + order + parameters + (texts + user.as_str().len()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(chain: &mut AuditChain, level: FeatureLevel, (kind, user): (AuditKind, &str), count: usize) {
        let report = AuditReport::new(kind, user.parse().unwrap(), "action", "target");
        (0..count).for_each(|_| chain.append(report.clone(), LogIndex::new(1), Timestamp::default(), level));
    }

    const RESPONSE: (AuditKind, &str) = (AuditKind::Response, "analysis@node-1");

    #[test]
    fn responses_stay_while_the_audit_log_has_space() {
        for (level, loses_records) in [(FeatureLevel::V0_7, true), (FeatureLevel::NEWEST, false)] {
            let mut chain = AuditChain::default();
            append(&mut chain, level, RESPONSE, 9_000);
            assert_eq!(chain.head.removed_early > 0, loses_records);
        }
    }

    #[test]
    fn no_record_goes_before_the_audit_log_is_full() {
        for kind in [AuditKind::Change, AuditKind::Read, AuditKind::Login, AuditKind::Attempt, AuditKind::FailedLogin] {
            let mut chain = AuditChain::default();
            chain.set_retention(AuditRetention { days: 90, mebibytes: 8 });
            append(&mut chain, FeatureLevel::NEWEST, (kind, "script"), 13_000);
            assert!(chain.bytes > 6 << 20 && chain.head.removed_early == 0, "{kind:?}");
        }
    }

    #[test]
    fn full_audit_log_takes_back_only_borrowed_space() {
        let mut chain = AuditChain::default();
        chain.set_retention(AuditRetention { days: 90, mebibytes: 8 });
        let users = ["first", "second", "third"];
        append(&mut chain, FeatureLevel::NEWEST, (AuditKind::Change, "quiet"), 100);
        users.iter().for_each(|user| append(&mut chain, FeatureLevel::NEWEST, (AuditKind::Change, user), 15_000));
        let records = |user: &str| chain.iter().filter(|record| record.user.as_str() == user).count();
        assert_eq!(records("quiet"), 100);
        assert!(users.iter().all(|user| records(user) > 3_900) && chain.bytes <= 7 << 20, "{:?}", users.map(records));
    }

    #[test]
    fn former_borrower_keeps_its_share() {
        let mut chain = AuditChain::default();
        chain.set_retention(AuditRetention { days: 90, mebibytes: 8 });
        append(&mut chain, FeatureLevel::NEWEST, (AuditKind::Change, "busy"), 5_000);
        for user in ["first", "second", "third"] {
            append(&mut chain, FeatureLevel::NEWEST, (AuditKind::Change, user), 3_500);
        }
        let records = |chain: &AuditChain| chain.iter().filter(|record| record.user.as_str() == "busy").count();
        let before = records(&chain);
        append(&mut chain, FeatureLevel::NEWEST, (AuditKind::FailedLogin, "guesser"), 5_000);
        assert!(before > 3_800 && records(&chain) == before, "{before}, then {}", records(&chain));
    }

    #[test]
    fn flood_of_responses_takes_no_space_from_users() {
        let mut chain = AuditChain::default();
        chain.set_retention(AuditRetention { days: 90, mebibytes: 8 });
        for _ in 0..2 {
            append(&mut chain, FeatureLevel::NEWEST, RESPONSE, 15_000);
            append(&mut chain, FeatureLevel::NEWEST, (AuditKind::Change, "ops"), 1_500);
            assert!((6 << 20..=7 << 20).contains(&chain.bytes), "{}", chain.bytes);
        }
        assert_eq!(chain.iter().filter(|record| record.user.as_str() == "ops").count(), 3_000);
    }
}
