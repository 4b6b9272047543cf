//! Decodes the values that many agents have in common only once. Their next occurrences are recognized by their bytes.

use std::hash::BuildHasher;
use std::ops::Range;

use foldhash::fast::FixedState;
use minicbor::Decoder;
use minicbor::decode::Error;

use super::Interner;
use crate::agent::uname::split_at_host;
use crate::agent::{CommonInfo, StoredInfo};
use crate::base::{GroupName, Shared, ShortText};
use crate::group::PreviousGroups;

/// Largest size of the keys of one kind, in bytes. Above it, their table starts empty.
const LIMIT: usize = 32 << 20;

/// Number of positions in a table. It starts empty when it has values for half of them.
const SLOTS: usize = 1 << 18;

/// Number of consecutive slots in which a key can be.
const PROBES: usize = 4;

/// Numbers of the fields of [`AgentInfo`](crate::AgentInfo) that differ between hosts.
const ADDRESS: u64 = 4;
const UNAME: u64 = 6;

/// Context in which an agent is decoded. The result is equal with and without a cache.
pub trait DecodeContext {
    /// Returns the cache, if there is one.
    fn cache(&mut self) -> Option<&mut DecodeCache>;
}

impl DecodeContext for () {
    fn cache(&mut self) -> Option<&mut DecodeCache> {
        None
    }
}

impl DecodeContext for DecodeCache {
    fn cache(&mut self) -> Option<&mut DecodeCache> {
        Some(self)
    }
}

/// Shared values by their encoding.
#[derive(Debug, Default)]
pub struct DecodeCache {
    /// Shares each value before it enters a table.
    pub(crate) interner: Interner,
    groups: Table<Shared<Vec<GroupName>>>,
    previous_groups: Table<Option<Shared<PreviousGroups>>>,
    infos: Table<Shared<CommonInfo>>,
    /// Buffer for a key of `infos`.
    key: Vec<u8>,
}

impl DecodeCache {
    /// Decodes the groups of an agent.
    pub(crate) fn groups(
        d: &mut Decoder<'_>,
        context: &mut impl DecodeContext,
    ) -> Result<Shared<Vec<GroupName>>, Error> {
        let Some(Self { interner, groups, .. }) = context.cache() else { return d.decode() };
        let mut start = d.clone();
        groups.get_or_decode(next_item(d)?, || {
            let mut groups = start.decode()?;
            interner.share_groups(&mut groups);
            Ok(groups)
        })
    }

    /// Decodes the previous groups of an agent.
    pub(crate) fn previous_groups(
        d: &mut Decoder<'_>,
        context: &mut impl DecodeContext,
    ) -> Result<Option<Shared<PreviousGroups>>, Error> {
        let Some(Self { interner, previous_groups, .. }) = context.cache() else { return d.decode() };
        let mut start = d.clone();
        previous_groups.get_or_decode(next_item(d)?, || {
            // The value has the index of its entry, so a later entry can share only its list.
            let mut previous: Option<PreviousGroups> = start.decode()?;
            if let Some(previous) = &mut previous {
                interner.share_groups(&mut previous.groups);
            }
            Ok(previous.map(Shared::new))
        })
    }

    /// Decodes agent info. The key of its common part has everything except the address and the host name.
    pub(crate) fn info(d: &mut Decoder<'_>, context: &mut impl DecodeContext) -> Result<StoredInfo, Error> {
        let Some(Self { interner, infos, key, .. }) = context.cache() else { return d.decode() };
        let mut start = d.clone();
        let Some(fields) = d.array()? else {
            *d = start;
            return d.decode();
        };
        let (mut address, mut host) = (None, None);
        key.clear();
        for field in 0..fields {
            match field {
                ADDRESS => address = d.decode()?,
                UNAME => {
                    let uname: Option<&str> = d.decode()?;
                    if uname.is_some_and(|uname| uname.len() > ShortText::LIMIT) {
                        return Err(Error::message("the output of uname is too long").at(d.position()));
                    }
                    let parts = uname.map(split_at_host);
                    host = parts.map(|[_, host, _]| ShortText::truncated(host));
                    let around = parts.map(|[before, _, after]| (before, after));
                    minicbor::encode(around, &mut *key).expect("encoding into memory cannot fail");
                }
                _ => key.extend_from_slice(next_item(d)?),
            }
        }
        let common = infos.get_or_decode(key, || {
            let mut common = start.decode::<StoredInfo>()?.common;
            interner.share_info(&mut common);
            Ok(common)
        })?;
        Ok(StoredInfo { address, host, common })
    }
}

/// Skips one value, and returns its bytes. Unlike [`Decoder::skip`], it does not check that short texts are UTF-8: the bytes
/// are decoded afterwards, unless equal ones were decoded before. RFC 8949, appendix B, lists the initial bytes.
fn next_item<'b>(d: &mut Decoder<'b>) -> Result<&'b [u8], Error> {
    let (input, start) = (d.input(), d.position());
    let (mut end, mut items) = (start, 1_usize);
    while items > 0 {
        items -= 1;
        match *input.get(end..).ok_or_else(Error::end_of_input)? {
            [0xf6, ..] => end += 1, // null
            [text @ 0x60..=0x77, ..] => end += 1 + usize::from(text - 0x60),
            [0x78, text_len, ..] => end += 2 + usize::from(text_len),
            [array @ 0x80..=0x97, ..] => (end, items) = (end + 1, items + usize::from(array - 0x80)),
            _ => {
                d.set_position(end);
                d.skip()?;
                end = d.position();
            }
        }
    }
    d.set_position(end);
    input.get(start..end).ok_or_else(Error::end_of_input)
}

/// A hash table that may forget values. Agents choose the keys, but collisions cost little time, so the hash needs no
/// secret key.
#[derive(Debug)]
struct Table<T> {
    /// Positions in `values`, counted from 1. A free slot has 0.
    slots: Vec<u32>,
    /// Each value with the position of its key.
    values: Vec<(Range<usize>, T)>,
    /// All keys. Separate allocations would leave gaps between the records of the agents when they are freed.
    keys: Vec<u8>,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self { slots: vec![0; SLOTS + PROBES], values: Vec::new(), keys: Vec::new() }
    }
}

impl<T: Clone> Table<T> {
    fn get_or_decode(&mut self, key: &[u8], decode: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        let first = FixedState::default().hash_one(key) as usize % SLOTS;
        let mut slots = first..first + PROBES;
        for position in self.slots[slots.clone()].iter().map_while(|slot| slot.checked_sub(1)) {
            let (known, value) = &self.values[position as usize];
            if self.keys[known.clone()] == *key {
                return Ok(value.clone());
            }
        }
        let value = decode()?;
        if self.keys.len() + key.len() > LIMIT || self.values.len() == SLOTS / 2 {
            *self = Self::default();
        }
        let (start, slot) = (self.keys.len(), slots.find(|slot| self.slots[*slot] == 0).unwrap_or(first));
        self.keys.extend_from_slice(key);
        self.values.push((start..self.keys.len(), value.clone()));
        self.slots[slot] = self.values.len() as u32;
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::agent::{AgentInfo, OperatingSystem, RefusedFiles};

    fn decoded(bytes: &[u8], cache: &mut DecodeCache) -> Option<StoredInfo> {
        let mut decoder = Decoder::new(bytes);
        let info = DecodeCache::info(&mut decoder, cache).ok()?;
        assert_eq!(decoder.position(), bytes.len());
        Some(info)
    }

    proptest! {
        #[test]
        fn cached_info_equals_the_encoded_one(
            steps in prop::collection::vec((0..9_usize, prop::option::of("( \\||[ |a]){0,4}")), 0..60),
        ) {
            // Each report differs from the one before it in one field.
            let (mut cache, mut texts) = (DecodeCache::default(), <[Option<ShortText>; 9]>::default());
            for (field, text) in steps {
                texts[field] = text.as_deref().map(ShortText::truncated);
                let [version, name, config_sum, merged_sum, address, labels, uname, part, profile] = texts.clone();
                let labels = labels.map(|text| text.as_str().into());
                let os = Shared::new(OperatingSystem { name, ..OperatingSystem::default() });
                let refused_files = part.map(|part| Shared::new(RefusedFiles { checksum: part.clone(), part }));
                let info = AgentInfo { version, os, config_sum, merged_sum, address, labels, uname, refused_files, profile };
                prop_assert_eq!(decoded(&minicbor::to_vec(&info).unwrap(), &mut cache), Some(info.into()));
            }
        }
    }

    #[test]
    fn known_template_does_not_admit_a_long_uname() {
        let (mut cache, none) = (DecodeCache::default(), None::<&str>);
        let accepted = [1, 1_015, 1_016].map(|len| {
            let uname = format!("Linux |{} |", "h".repeat(len));
            let bytes = minicbor::to_vec((none, OperatingSystem::default(), none, none, none, none, uname)).unwrap();
            decoded(&bytes, &mut cache).is_some()
        });
        assert_eq!((accepted, cache.infos.values.len()), ([true, true, false], 1));
    }

    #[test]
    fn next_item_is_one_whole_value() {
        for len in [0, 1, 23, 24, 255, 256] {
            let item = minicbor::to_vec((u64::MAX, vec![(None::<u8>, "ä"); len], "a".repeat(len))).unwrap();
            let twice = item.repeat(2);
            let mut decoder = Decoder::new(&twice);
            assert_eq!([(); 2].map(|()| next_item(&mut decoder).unwrap()), [&item[..]; 2]);
            assert!((0..item.len()).all(|cut| next_item(&mut Decoder::new(&item[..cut])).is_err()));
        }
    }

    #[test]
    fn colliding_keys_keep_their_own_values() {
        let mut table = Table::default();
        for number in 0..SLOTS {
            assert_eq!(table.get_or_decode(&number.to_le_bytes(), || Ok(number)).unwrap(), number);
        }
        assert_eq!(table.values.len(), SLOTS / 2);
    }

    #[test]
    fn full_table_starts_empty() {
        let mut table = Table::default();
        let mut get = |key: &[u8], value| table.get_or_decode(key, || Ok(value)).unwrap();
        assert_eq!([get(b"a", 1), get(b"a", 2), get(&vec![0; LIMIT], 3), get(b"a", 4)], [1, 1, 3, 4]);
        assert_eq!(table.keys, b"a");
    }
}
