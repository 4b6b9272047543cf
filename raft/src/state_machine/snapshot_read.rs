//! Reads snapshots and rejects incomplete or damaged ones.

use std::fs::File;
use std::io;
use std::io::{BufReader, Read};
use std::os::unix::fs::FileExt;
use std::sync::mpsc;
use std::sync::mpsc::{Receiver, SyncSender};
use std::{panic, thread};

use bytes::{Buf, Bytes};
use muster_control::{Control, Record, Restore};
use sha2::{Digest, Sha256};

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
#[derive(Default)]
pub(crate) struct Restored {
    pub(crate) last: Option<LogId>,
    pub(crate) membership: StoredMembership,
    pub(crate) control: Control,
}

/// Reads a whole snapshot.
///
/// # Errors
/// `InvalidData` if it is damaged. [`LaterVersion`] if it is intact, but this version does not support it.
pub(crate) fn read_snapshot(snapshot: &SnapshotFile) -> io::Result<Restored> {
    read_state(&mut BufReader::with_capacity(256 << 10, AtOffset { file: snapshot.file(), offset: 0 }))
}

/// Reads a whole snapshot from any source, in one pass. This thread checks and decodes the records while another one
/// builds the state from them.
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
        let read = read_sections(file, sender);
        // An error of the other thread is earlier in the file, and has ended the reading.
        let restore = restoring.join().unwrap_or_else(|cause| panic::resume_unwind(cause))?;
        read?;
        Ok(Restored { last, membership, control: restore.finish().map_err(damaged)? })
    })
}

fn restore(sections: Receiver<Vec<Record>>) -> io::Result<Restore> {
    let mut restore = Restore::new();
    sections.into_iter().flatten().try_for_each(|record| restore.push(record)).map_err(damaged)?;
    Ok(restore)
}

/// Sends the records of each section, and checks the trailer.
fn read_sections(file: &mut impl Read, sections: SyncSender<Vec<Record>>) -> io::Result<()> {
    let mut hash = Sha256::new();
    let mut found = proto::SnapshotTrailer::default();
    let trailer: proto::SnapshotTrailer = loop {
        let (kind, payload) = read_envelope(file)?;
        match kind {
            EnvelopeKind::SnapshotSection => {
                let records = read_section(&payload, &mut hash)?;
                found.sections += 1;
                found.records += records.len() as u64;
                sections.send(records).map_err(|_| io::Error::other("restoring the state has ended"))?;
            }
            EnvelopeKind::SnapshotTrailer => break envelope::decode(kind, payload)?,
            other => return Err(damaged(format!("unexpected {other:?} after the header"))),
        }
    };
    found.state_hash = Bytes::copy_from_slice(&hash.finalize());
    if trailer != found {
        return Err(damaged("the trailer does not match the contents"));
    }
    if file.read(&mut [0])? != 0 {
        return Err(damaged("there is data after the trailer"));
    }
    Ok(())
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

/// Decodes the records of a section, and adds them to the hash.
fn read_section(mut section: &[u8], hash: &mut Sha256) -> io::Result<Vec<Record>> {
    let mut records = Vec::new();
    while !section.is_empty() {
        let length = section.try_get_u32_le().map_err(damaged)? as usize;
        let (record, rest) =
            section.split_at_checked(length).ok_or_else(|| damaged("a record is longer than its section"))?;
        section = rest;
        hash_record(hash, record);
        // The checksum of the envelope was correct, so the record is not damaged but from a later version.
        let record = Record::from_bytes(record)
            .map_err(|error| LaterVersion { what: "the snapshot".to_owned(), why: error.to_string() })?;
        records.push(record);
    }
    Ok(records)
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
