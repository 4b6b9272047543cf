//! Checks the hash chain of audit records: `docs/operations/audit.md`, "Verify the hash chain".

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;
use std::str::FromStr;

use muster_control::AuditHash;
use serde_json::Value;

/// Number and hash of a record, from an earlier check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Anchor {
    pub(super) sequence: u64,
    pub(super) hash: String,
}

impl FromStr for Anchor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_hash = |hash: &str| hash.len() == 64 && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
        let parts = text.trim().split_once(':').filter(|(_, hash)| is_hash(hash));
        let anchor = parts.and_then(|(sequence, hash)| Some((sequence.parse().ok()?, hash.to_ascii_lowercase())));
        let anchor = anchor.filter(|(sequence, _)| *sequence > 0).map(|(sequence, hash)| Self { sequence, hash });
        anchor.ok_or("expected the number of a record, a colon and its hash of 64 hexadecimal digits")
    }
}

impl fmt::Display for Anchor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.sequence, self.hash)
    }
}

/// Collects records in any order, and finds the first one that is missing or changed.
#[derive(Default)]
pub(super) struct ChainCheck {
    /// Number of the first record that must exist. Earlier ones are ignored.
    from: Option<u64>,
    links: BTreeMap<u64, Link>,
    /// First and last number of each run of records that the cluster has removed.
    removed: BTreeMap<u64, u64>,
    /// One text for each number of a record that has a fault.
    faults: BTreeMap<u64, String>,
    repeated: u64,
    /// Number of records without a hash.
    unchained: u64,
    /// Log index and place of the newest one of them.
    newest_unchained: Option<(u64, String)>,
}

struct Link {
    index: u64,
    previous: String,
    hash: String,
    place: String,
}

/// Result of a check that found no fault.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Intact {
    pub(super) records: usize,
    pub(super) first: u64,
    pub(super) last: Anchor,
    /// Number of records after the first one that the cluster has removed.
    pub(super) removed: u64,
    pub(super) repeated: u64,
    pub(super) unchained: u64,
}

/// Reason why the records are not known to be intact.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum NotIntact {
    #[error("{first}{}", if *further > 0 { format!("; further faults: {further}") } else { String::new() })]
    Broken { first: String, further: usize },
    #[error("no audit record with a hash was found; records that earlier versions wrote without one: {0}")]
    Empty(u64),
    #[error("the cluster has removed record {0} of --anchor: check the files of a stream, or use a later anchor")]
    AnchorRemoved(u64),
}

impl ChainCheck {
    pub(super) fn new(from: Option<u64>) -> Self {
        Self { from, ..Self::default() }
    }

    /// Adds a record. `place` says where it is, such as `audit.json, line 7`. Returns its number, if it has one.
    pub(super) fn add(&mut self, mut record: Value, place: String) -> Option<u64> {
        let index = record["index"].as_u64().unwrap_or(u64::MAX);
        let Some(sequence) = record["sequence"].as_u64() else {
            self.unchained += 1;
            self.newest_unchained = self.newest_unchained.take().max(Some((index, place)));
            return None;
        };
        let stated = record.as_object_mut().and_then(|fields| fields.remove("hash"));
        record.sort_all_objects();
        let hash = AuditHash::of(&record.to_string()).to_string();
        if stated.as_ref().and_then(Value::as_str) != Some(&hash) {
            self.fault(sequence, format!("was changed: its content does not have its hash ({place})"));
        }
        if self.from.is_some_and(|from| sequence < from) {
            return Some(sequence);
        }
        // With the stated hash, a changed record is one fault, and the next record is none.
        let hash = stated.as_ref().and_then(Value::as_str).map_or(hash, str::to_owned);
        let previous = record["previous"].as_str().unwrap_or_default().to_owned();
        match self.links.entry(sequence) {
            Entry::Vacant(entry) => _ = entry.insert(Link { index, previous, hash, place }),
            Entry::Occupied(known) if known.get().hash == hash => self.repeated += 1,
            Entry::Occupied(known) => {
                let places = format!("{}, and {place}", known.get().place);
                let cause = "one was changed, or the cluster was restored from a snapshot";
                self.fault(sequence, format!("has two versions ({places}): {cause}"));
            }
        }
        Some(sequence)
    }

    /// Accepts that the records with these numbers are missing.
    pub(super) fn allow_removed(&mut self, first: u64, last: u64) {
        self.removed.entry(first).and_modify(|known| *known = last.max(*known)).or_insert(last);
    }

    /// Notes a fault of a record. `text` continues the words `record 17`.
    pub(super) fn fault(&mut self, sequence: u64, text: String) {
        if self.from.is_none_or(|from| sequence >= from) {
            self.faults.entry(sequence).or_insert(text);
        }
    }

    /// Checks the links between the records, and that they include the anchors.
    ///
    /// # Errors
    /// If a record is missing or changed, or if there is nothing to check.
    pub(super) fn finish(mut self, anchors: &[Anchor]) -> Result<Intact, NotIntact> {
        let links = std::mem::take(&mut self.links);
        let mut next = self.from.or(links.keys().next().copied()).unwrap_or(u64::MAX);
        for (sequence, link) in &links {
            match sequence.checked_sub(1).and_then(|before| links.get_key_value(&before)) {
                Some((number, before)) if before.hash != link.previous && !self.faults.contains_key(sequence) => {
                    self.fault(
                        *number,
                        format!("was changed: the next record follows another hash ({})", before.place),
                    );
                }
                Some(_) => {}
                None => self.require_removed(next, sequence.saturating_sub(1), &format!("before {}", link.place)),
            }
            next = sequence.saturating_add(1);
        }
        let mut removed_anchor = None;
        for Anchor { sequence, hash } in anchors {
            let known = links.get(sequence).map(|link| &link.hash);
            match known.or(links.get(&sequence.saturating_add(1)).map(|link| &link.previous)) {
                Some(known) if known == hash => {}
                Some(_) => self.fault(*sequence, "or an earlier one was changed: the anchor has another hash".into()),
                None => {
                    self.require_removed(next.min(*sequence), *sequence, "up to the anchor");
                    removed_anchor = Some(*sequence);
                }
            }
        }
        if let Some((index, place)) = self.newest_unchained.take()
            && links.values().next().is_some_and(|first| first.index < index)
        {
            let before =
                links.iter().take_while(|(_, link)| link.index < index).last().map_or(0, |(number, _)| *number);
            self.fault(before.saturating_add(1), format!("was changed or inserted: it has no number ({place})"));
        }
        if let Some((sequence, text)) = self.faults.pop_first() {
            return Err(NotIntact::Broken { first: format!("record {sequence} {text}"), further: self.faults.len() });
        }
        let ends = links.keys().next().zip(links.last_key_value());
        let (first, (sequence, last)) = ends.ok_or(NotIntact::Empty(self.unchained))?;
        if let Some(sequence) = removed_anchor {
            return Err(NotIntact::AnchorRemoved(sequence));
        }
        let (records, last) = (links.len(), Anchor { sequence: *sequence, hash: last.hash.clone() });
        let removed = (sequence - first) - (records as u64 - 1);
        Ok(Intact { records, first: *first, last, removed, repeated: self.repeated, unchained: self.unchained })
    }

    /// Notes a fault unless the cluster has removed all records with these numbers.
    fn require_removed(&mut self, mut first: u64, last: u64, place: &str) {
        while let Some((_, end)) = self.removed.range(..=first).next_back().filter(|(_, end)| **end >= first) {
            let Some(after) = end.checked_add(1) else { return };
            first = after;
        }
        if first <= last {
            let others = if first < last { format!(", and so are those up to {last}") } else { String::new() };
            self.fault(first, format!("is missing{others} ({place})"));
        }
    }
}
