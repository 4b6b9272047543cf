//! Reads the audit records in the file of a stream.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use anyhow::{Context, ensure};
use flate2::bufread::MultiGzDecoder;
use serde_json::Value;

use super::chain_check::ChainCheck;

/// Longest line, in bytes. A record has less than 64 KiB.
const LINE_LIMIT: u64 = 16 << 20;

/// Beginning of each record of a stream. A syslog receiver may write a header before it.
const BEGINNING: &str = r#"{"id":""#;

/// Adds the records of a file, which may be compressed with gzip. Returns the number of lines that are no audit records.
///
/// A damaged line between two records is no fault: the chain shows whether a record is missing there. Neither is a last
/// line without its end, which the node is writing.
///
/// # Errors
/// Fails if the file cannot be read.
pub(super) fn read(path: &Path, check: &mut ChainCheck) -> anyhow::Result<u64> {
    let context = || format!("cannot read {}", path.display());
    let mut file = BufReader::new(File::open(path).with_context(context)?);
    let start = file.fill_buf().with_context(context)?;
    let is_utf16 = start.starts_with(&[0xff, 0xfe]) || start.starts_with(&[0xfe, 0xff]);
    ensure!(!is_utf16, "{} is in UTF-16: convert it to UTF-8", path.display());
    if start.starts_with(&[0x1f, 0x8b]) {
        read_lines(BufReader::new(MultiGzDecoder::new(file)), path, check).with_context(context)
    } else {
        read_lines(file, path, check).with_context(context)
    }
}

fn read_lines(mut file: impl BufRead, path: &Path, check: &mut ChainCheck) -> anyhow::Result<u64> {
    let (mut bytes, mut others) = (Vec::new(), 0);
    // Number of the last record, and the place of a damaged line after it.
    let (mut last, mut damaged) = (None::<u64>, None);
    for number in 1_u64.. {
        bytes.clear();
        let length = file.by_ref().take(LINE_LIMIT).read_until(b'\n', &mut bytes)?;
        if length == 0 {
            break;
        }
        ensure!((length as u64) < LINE_LIMIT, "line {number} is longer than 16 MiB: this is not an audit stream file");
        let (line, place) = (String::from_utf8_lossy(&bytes), format!("{}, line {number}", path.display()));
        // Other programs may have written the record again, with blanks or with another order of the fields.
        let mut starts = [line.find('{'), line.find(BEGINNING)].into_iter().flatten();
        match starts.find_map(|start| serde_json::from_str::<Value>(&line[start..]).ok()) {
            Some(mut record) if record["event"] == "audit" && record["data"].is_object() => {
                let data = record["data"].take();
                let index = record["id"].as_str().and_then(|id| id.split('.').next()?.parse().ok());
                let agrees = record["at"] == data["at"] && index == data["index"].as_u64();
                let Some(sequence) = check.add(data, place.clone()) else { continue };
                if !agrees {
                    check.fault(sequence, format!("was changed: 'id' or 'at' differs from its data ({place})"));
                }
                if let Some(place) = damaged.take().filter(|_| last.is_none() && sequence > 1) {
                    check.fault(sequence - 1, format!("is damaged ({place})"));
                }
                last = Some(sequence);
            }
            // A record of the API, for example from `muster audit -o json | jq -c '.[]'`.
            Some(record) if record["change"].is_string() => _ = check.add(record, place),
            None if line.contains(BEGINNING) && line.ends_with('\n') => {
                (damaged, others) = (damaged.or(Some(place)), others + 1);
            }
            _ => others += u64::from(!line.trim().is_empty()),
        }
    }
    if let Some((last, place)) = last.zip(damaged) {
        check.fault(last.saturating_add(1), format!("is damaged ({place})"));
    }
    Ok(others)
}
