//! One waiting event or batch, and its format in files.
//!
//! ```text
//! u32 marker | u32 CRC-32C of the rest | u32 length of the data | u32 agent | u64 number | u64 timestamp | data
//! ```
//!
//! Numbers are little endian. After damage, the marker shows where the next record starts. Each file has a random one,
//! so that an agent cannot hide a record in the text of an event.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::{Buf, BufMut, Bytes};
use muster_control::AgentId;

/// Bytes before the data. They also count for the limit in memory, where a record needs about as much.
pub(crate) const HEADER: usize = 32;

/// Position of the first byte that the checksum covers.
const CHECKED_FROM: usize = 8;

/// One event, or one batch of events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Agent that sent it.
    pub agent: AgentId,
    /// What the receiver gets.
    pub data: Bytes,
    /// Its lane. In a file, the name of the file shows it.
    pub(crate) lane: u8,
    /// Place in the order of the lane. Numbers grow, also across restarts, and have gaps.
    pub(crate) number: u64,
    /// Arrival, in milliseconds since 1970.
    pub(crate) timestamp: u64,
}

/// Content of a file.
#[derive(Debug, Default)]
pub(crate) struct Decoded {
    /// The intact records.
    pub(crate) records: Vec<Record>,
    /// Number of places with other bytes. At least one record is lost in each.
    pub(crate) damaged: u64,
}

/// Returns the present time in milliseconds since 1970.
pub(crate) fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64)
}

impl Record {
    /// Returns the bytes that the record needs.
    pub(crate) fn size(&self) -> u64 {
        (HEADER + self.data.len()) as u64
    }

    /// Returns the index of its lane.
    pub(crate) fn lane(&self) -> usize {
        self.lane.into()
    }

    /// Returns the record at the start of `bytes`, if it is complete and intact.
    fn decode(bytes: &Bytes, marker: u32, lane: u8) -> Option<Self> {
        let mut header = bytes.get(..HEADER)?;
        if header.get_u32_le() != marker {
            return None;
        }
        let (checksum, length) = (header.get_u32_le(), header.get_u32_le());
        let end = HEADER.checked_add(length as usize)?;
        (crc32c::crc32c(bytes.get(CHECKED_FROM..end)?) == checksum).then(|| Self {
            agent: AgentId::new(header.get_u32_le()),
            number: header.get_u64_le(),
            timestamp: header.get_u64_le(),
            data: bytes.slice(HEADER..end),
            lane,
        })
    }
}

/// Returns the bytes of these records for a file with this marker.
pub(crate) fn encode(records: &[Record], marker: u32) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(records.iter().map(Record::size).sum::<u64>() as usize);
    for record in records {
        let start = bytes.len();
        bytes.put_u32_le(marker);
        bytes.put_u32_le(0);
        bytes.put_u32_le(u32::try_from(record.data.len()).expect("events are smaller than 4 GiB"));
        bytes.put_u32_le(record.agent.get());
        bytes.put_u64_le(record.number);
        bytes.put_u64_le(record.timestamp);
        bytes.put_slice(&record.data);
        let checksum = crc32c::crc32c(&bytes[start + CHECKED_FROM..]);
        bytes[start + 4..start + CHECKED_FROM].copy_from_slice(&checksum.to_le_bytes());
    }
    bytes
}

/// Returns all intact records of a file, also those behind a damaged place.
pub(crate) fn decode(mut bytes: Bytes, marker: u32, lane: u8) -> Decoded {
    let mut decoded = Decoded::default();
    let mut is_in_damage = false;
    while !bytes.is_empty() {
        let record = Record::decode(&bytes, marker, lane);
        bytes.advance(record.as_ref().map_or(1, |record| record.size() as usize));
        decoded.damaged += u64::from(record.is_none() && !is_in_damage);
        is_in_damage = record.is_none();
        decoded.records.extend(record);
    }
    decoded
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(number: u64, data: &[u8]) -> Record {
        Record { agent: AgentId::new(7), data: Bytes::copy_from_slice(data), lane: 0, number, timestamp: 9 }
    }

    #[test]
    fn record_format_is_stable() {
        let bytes = encode(&[record(2, b"hi")], 0x0403_0201);
        let rest = b"\x02\0\0\0\x07\0\0\0\x02\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0hi";
        assert_eq!(bytes, [&[1, 2, 3, 4], &crc32c::crc32c(rest).to_le_bytes(), &rest[..]].concat());
    }

    #[test]
    fn changed_byte_loses_only_its_record() {
        let records = [record(1, b"one"), record(2, b"two"), record(3, b"six")];
        let bytes = encode(&records, 77);
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 0x40;
            let mut expected = records.to_vec();
            expected.remove(at / (HEADER + 3));
            let decoded = decode(changed.into(), 77, 0);
            assert_eq!((decoded.records, decoded.damaged), (expected, 1), "byte {at}");
        }
    }

    #[test]
    fn record_embedded_in_a_torn_event_is_not_decoded() {
        let hidden = [encode(&[record(u64::MAX, b"forged")], 78), b"rest".to_vec()].concat();
        let mut bytes = encode(&[record(1, &hidden)], 77);
        bytes.pop();
        assert_eq!(decode(bytes.into(), 77, 0).records, []);
    }
}
