//! Writes a snapshot.

use std::io;
use std::io::{BufWriter, Write};

use bytes::Bytes;
use muster_control::{Control, Record};
use ring::digest::{Context, SHA256};

use super::state_hash::hash_record;
use crate::encoding::envelope;
use crate::encoding::envelope::EnvelopeKind;
use crate::proto;
use crate::types::{LogId, StoredMembership};

/// Size at which a section ends.
const SECTION_BYTES: usize = 256 << 10;

/// Writes a snapshot to a file and returns the file. The caller must sync it.
pub(crate) fn write_snapshot<F: Write>(
    file: F,
    control: &Control,
    last: Option<&LogId>,
    membership: &StoredMembership,
) -> io::Result<F> {
    write_records(file, control.records(), last, membership)
}

/// Works like [`write_snapshot`], for a state that is given as records.
pub(crate) fn write_records<F: Write>(
    file: F,
    state: impl Iterator<Item = Record>,
    last: Option<&LogId>,
    membership: &StoredMembership,
) -> io::Result<F> {
    let mut file = BufWriter::new(file);
    let header = proto::SnapshotHeader {
        last: last.map(Into::into),
        membership: Some(membership.membership().into()),
        membership_at: membership.log_id().as_ref().map(Into::into),
    };
    file.write_all(&envelope::seal_message(EnvelopeKind::SnapshotHeader, &header))?;

    let mut hash = Context::new(&SHA256);
    let (mut sections, mut records) = (0, 0);
    let mut section = Vec::with_capacity(SECTION_BYTES * 2);
    let mut bytes = Vec::new();
    for record in state {
        bytes.clear();
        record.append_to(&mut bytes);
        hash_record(&mut hash, &bytes);
        records += 1;
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        section.extend_from_slice(&length.to_le_bytes());
        section.extend_from_slice(&bytes);
        if section.len() >= SECTION_BYTES {
            file.write_all(&envelope::seal(EnvelopeKind::SnapshotSection, &section))?;
            section.clear();
            sections += 1;
        }
    }
    if !section.is_empty() {
        file.write_all(&envelope::seal(EnvelopeKind::SnapshotSection, &section))?;
        sections += 1;
    }
    let state_hash = Bytes::copy_from_slice(hash.finish().as_ref());
    let trailer = proto::SnapshotTrailer { sections, records, state_hash };
    file.write_all(&envelope::seal_message(EnvelopeKind::SnapshotTrailer, &trailer))?;
    file.into_inner().map_err(io::IntoInnerError::into_error)
}
