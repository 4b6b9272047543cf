//! Reads snapshots and rejects incomplete or damaged ones.

use std::fs::File;
use std::io;
use std::io::{BufReader, Read};
use std::os::unix::fs::FileExt;
use std::sync::mpsc;
use std::sync::mpsc::{Receiver, SyncSender};
use std::{panic, thread};

use bytes::{Buf, Bytes};
use muster_control::{Control, Record, RecordDecoder, Restore};
use ring::digest::{Context, SHA256};

use super::snapshot_file::SnapshotFile;
use super::state_hash::hash_record;
use crate::encoding::convert::stored_membership;
use crate::encoding::envelope;
use crate::encoding::envelope::{CHECKSUM_BYTES, EnvelopeKind, HEADER_BYTES};
use crate::error::LaterVersion;
use crate::proto;
use crate::types::{LogId, StoredMembership};

/// Size limit for an envelope in a snapshot. A larger length field means damage.
const ENVELOPE_BYTES_MAX: usize = 256 << 20;

/// Number of decoded sections that may wait for the thread that builds the state.
const WAITING_SECTIONS: usize = 8;

/// Contents of a snapshot.
pub(crate) struct Restored {
    pub(crate) last: Option<LogId>,
    pub(crate) membership: StoredMembership,
    pub(crate) control: Control,
}

impl Default for Restored {
    fn default() -> Self {
        Self { last: None, membership: StoredMembership::default(), control: Control::at_first_level() }
    }
}

/// The payload of a section, and its decoded records.
type Section = (Bytes, Vec<Record>);

/// Reads a whole snapshot.
///
/// # Errors
/// `InvalidData` if it is damaged. [`LaterVersion`] if it is intact, but this version does not support it.
pub(crate) fn read_snapshot(snapshot: &SnapshotFile) -> io::Result<Restored> {
    read_state(&mut BufReader::with_capacity(256 << 10, AtOffset { file: snapshot.file(), offset: 0 }))
}

/// Reads a whole snapshot from any source, in one pass. This thread decodes the records while another one hashes
/// them and builds the state.
///
/// # Errors
/// As for [`read_snapshot`].
pub(crate) fn read_state(file: &mut impl Read) -> io::Result<Restored> {
    read_state_after(read_header(file)?, file)
}

/// Like [`read_state`], after the payload of the header was read.
pub(crate) fn read_state_after(header: Bytes, file: &mut impl Read) -> io::Result<Restored> {
    let (last, membership) = decode_header(header)?;
    let (sender, receiver) = mpsc::sync_channel(WAITING_SECTIONS);
    thread::scope(|scope| {
        let builder = thread::Builder::new().name("muster-restore".to_owned());
        let restoring = builder.spawn_scoped(scope, move || restore(receiver))?;
        let mut decoder = RecordDecoder::default();
        let trailer = read_sections(file, &mut decoder, sender);
        // An error of the other thread is earlier in the file, and has ended the reading.
        let (restore, found) = restoring.join().unwrap_or_else(|cause| panic::resume_unwind(cause))?;
        if trailer? != found {
            return Err(damaged("the trailer does not match the contents"));
        }
        if file.read(&mut [0])? != 0 {
            return Err(damaged("there is data after the trailer"));
        }
        Ok(Restored { last, membership, control: decoder.finish(restore).map_err(damaged)? })
    })
}

/// Restores the records. Also returns the trailer that these sections must have.
fn restore(sections: Receiver<Section>) -> io::Result<(Restore, proto::SnapshotTrailer)> {
    let (mut restore, mut hash) = (Restore::new(), Context::new(&SHA256));
    let mut found = proto::SnapshotTrailer::default();
    for (payload, records) in sections {
        found.sections += 1;
        found.records += records.len() as u64;
        let mut rest = &payload[..];
        for record in records {
            hash_record(&mut hash, take_record(&mut rest)?);
            restore.push(record).map_err(damaged)?;
        }
    }
    found.state_hash = Bytes::copy_from_slice(hash.finish().as_ref());
    Ok((restore, found))
}

/// Sends each section, and returns the trailer.
fn read_sections(
    file: &mut impl Read,
    decoder: &mut RecordDecoder,
    sections: SyncSender<Section>,
) -> io::Result<proto::SnapshotTrailer> {
    loop {
        let (kind, payload) = read_envelope(file)?;
        match kind {
            EnvelopeKind::SnapshotSection => {
                let records = decode_section(&payload, decoder)?;
                sections.send((payload, records)).map_err(|_| io::Error::other("restoring the state has ended"))?;
            }
            EnvelopeKind::SnapshotTrailer => return Ok(envelope::decode(kind, payload)?),
            other => return Err(damaged(format!("unexpected {other:?} after the header"))),
        }
    }
}

/// Reads only the header of a snapshot.
pub(crate) fn read_snapshot_header(snapshot: &SnapshotFile) -> io::Result<(Option<LogId>, StoredMembership)> {
    decode_header(read_header(&mut AtOffset { file: snapshot.file(), offset: 0 })?)
}

fn read_header(file: &mut impl Read) -> io::Result<Bytes> {
    let (kind, payload) = read_envelope(file)?;
    if kind != EnvelopeKind::SnapshotHeader {
        return Err(damaged(format!("it starts with {kind:?} instead of a header")));
    }
    Ok(payload)
}

fn decode_header(payload: Bytes) -> io::Result<(Option<LogId>, StoredMembership)> {
    let header: proto::SnapshotHeader = envelope::decode(EnvelopeKind::SnapshotHeader, payload)?;
    Ok((header.last.map(Into::into), stored_membership(header.membership_at, header.membership)?))
}

/// Reads one envelope.
pub(crate) fn read_envelope(file: &mut impl Read) -> io::Result<(EnvelopeKind, Bytes)> {
    let mut bytes = vec![0; HEADER_BYTES];
    file.read_exact(&mut bytes)?;
    let header = envelope::open_header(&bytes)?;
    if header.payload_bytes > ENVELOPE_BYTES_MAX {
        return Err(damaged("an envelope is too long"));
    }
    bytes.resize(HEADER_BYTES + header.payload_bytes + CHECKSUM_BYTES, 0);
    file.read_exact(&mut bytes[HEADER_BYTES..])?;
    Ok(envelope::open(&Bytes::from(bytes))?)
}

fn decode_section(mut section: &[u8], decoder: &mut RecordDecoder) -> io::Result<Vec<Record>> {
    let mut records = Vec::new();
    while !section.is_empty() {
        // The checksum of the envelope was correct, so the record is not damaged but from a later version.
        let record = decoder
            .decode(take_record(&mut section)?)
            .map_err(|error| LaterVersion { what: "the snapshot".to_owned(), why: error.to_string() })?;
        records.push(record);
    }
    Ok(records)
}

/// Removes the first record from the bytes of a section.
fn take_record<'a>(section: &mut &'a [u8]) -> io::Result<&'a [u8]> {
    let length = section.try_get_u32_le().map_err(damaged)? as usize;
    section.split_off(..length).ok_or_else(|| damaged("a record is longer than its section"))
}

fn damaged(reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the snapshot is damaged: {reason}"))
}

/// Reads a shared file without changing its position.
struct AtOffset<'a> {
    file: &'a File,
    offset: u64,
}

impl Read for AtOffset<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(buffer, self.offset)?;
        self.offset += read as u64;
        Ok(read)
    }
}
