//! Texts that differ between agents, packed in lower case, so that one pass searches many agents.

use memchr::memchr_iter;
use memchr::memmem::Finder;
use muster_control::{Agent, Uname};

/// Ends the text of each row. UTF-8 does not contain this byte, so no match spans two rows.
const END: u8 = 0xff;

/// Separates two texts of one row. UTF-8 does not contain this byte either.
const SEPARATOR: u8 = 0xfe;

/// Number of bytes whose rows are counted at once.
const CHUNK: usize = 512;

/// A text that differs between agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OwnText {
    Name,
    /// See [`Agent::ip`].
    Address,
    /// The registered address and the host name, unless they repeat the address and the name.
    Others,
}

impl OwnText {
    const ALL: [Self; 3] = [Self::Name, Self::Address, Self::Others];

    /// Appends the text of an agent, as a column stores it.
    fn write(self, agent: &Agent, bytes: &mut Vec<u8>) {
        let start = bytes.len();
        match self {
            Self::Name => bytes.extend_from_slice(agent.name.as_str().as_bytes()),
            Self::Address => bytes.extend_from_slice(agent.ip().as_bytes()),
            Self::Others => {
                if agent.address.as_str() != agent.ip() {
                    bytes.extend_from_slice(agent.address.as_str().as_bytes());
                }
                if let Some([_, host, _]) = agent.info.uname().map(Uname::parts)
                    && !host.eq_ignore_ascii_case(agent.name.as_str())
                {
                    bytes.push(SEPARATOR);
                    bytes.extend_from_slice(host.as_bytes());
                }
            }
        }
        bytes[start..].make_ascii_lowercase();
        bytes.push(END);
    }
}

/// The texts of the rows of one block. The positions of rows are counted when they are needed, which saves a sixth of
/// the memory of the index.
#[derive(Clone, Default)]
pub(super) struct Texts {
    /// By [`OwnText`].
    columns: [Vec<u8>; OwnText::ALL.len()],
    rows: usize,
}

impl Texts {
    /// Returns whether two versions of an agent can have different texts.
    pub(super) fn differ(one: &Agent, other: &Agent) -> bool {
        let [one, other] =
            [one, other].map(|agent| (&agent.name, agent.ip(), agent.address.as_str(), agent.info.uname()));
        one != other
    }

    pub(super) fn insert(&mut self, row: usize, agent: &Agent) {
        for (text, column) in OwnText::ALL.into_iter().zip(&mut self.columns) {
            let before = column.len();
            let start = if row == self.rows { before } else { start_of(row, column) };
            text.write(agent, column);
            column[start..].rotate_left(before - start);
        }
        self.rows += 1;
    }

    pub(super) fn remove(&mut self, row: usize) {
        for column in &mut self.columns {
            let start = start_of(row, column);
            column.drain(start..start + row_len(&column[start..]));
        }
        self.rows -= 1;
    }

    /// Sets the rows in which the finder has a match.
    pub(super) fn find(&self, text: OwnText, finder: &Finder<'_>, rows: &mut [bool]) {
        let (mut row, mut rest) = (0, &self.columns[text as usize][..]);
        while let Some(found) = finder.find(rest) {
            row += memchr_iter(END, &rest[..found]).count();
            rows[row] = true;
            row += 1;
            rest = &rest[found + row_len(&rest[found..])..];
        }
    }
}

/// Returns the position of a row in a column.
fn start_of(row: usize, column: &[u8]) -> usize {
    let (mut start, mut rows_left) = (0, row);
    for chunk in column.chunks(CHUNK) {
        let ends = memchr_iter(END, chunk).count();
        if ends >= rows_left {
            break;
        }
        (start, rows_left) = (start + chunk.len(), rows_left - ends);
    }
    (0..rows_left).fold(start, |start, _| start + row_len(&column[start..]))
}

/// Returns the number of bytes up to the next row.
fn row_len(bytes: &[u8]) -> usize {
    memchr::memchr(END, bytes).expect("each row has an end") + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_found_across_chunks() {
        let (mut column, mut starts) = (Vec::new(), Vec::new());
        for len in [CHUNK - 1, 0, 0, 3 * CHUNK].into_iter().chain(0..100) {
            starts.push(column.len());
            column.extend(std::iter::repeat_n(b'a', len).chain([END]));
        }
        assert_eq!((0..starts.len()).map(|row| start_of(row, &column)).collect::<Vec<_>>(), starts);
    }
}
