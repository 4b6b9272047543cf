//! Texts that differ between agents, packed in lower case, so that one pass searches many agents.

use std::io::Write as _;
use std::ops::Range;

use memchr::memmem::Finder;
use muster_control::{Agent, Uname};

/// Ends each text. UTF-8 does not contain this byte, so no match spans two texts.
const END: u8 = 0xff;

/// A text that differs between agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OwnText {
    Name,
    /// The id with at least three digits.
    Id,
    /// See [`Agent::ip`].
    Address,
    /// The registered address and the host name, unless they repeat the address and the name.
    Others,
}

impl OwnText {
    const ALL: [Self; 4] = [Self::Name, Self::Id, Self::Address, Self::Others];

    /// Appends the text of an agent, as a column stores it.
    fn write(self, agent: &Agent, bytes: &mut Vec<u8>) {
        let start = bytes.len();
        match self {
            Self::Name => bytes.extend_from_slice(agent.name.as_str().as_bytes()),
            Self::Id => write!(bytes, "{}", agent.id).expect("writing into memory cannot fail"),
            Self::Address => bytes.extend_from_slice(agent.ip().as_bytes()),
            Self::Others => {
                if agent.address.as_str() != agent.ip() {
                    bytes.extend_from_slice(agent.address.as_str().as_bytes());
                }
                if let Some([_, host, _]) = agent.info.uname().map(Uname::parts)
                    && !host.eq_ignore_ascii_case(agent.name.as_str())
                {
                    bytes.push(END);
                    bytes.extend_from_slice(host.as_bytes());
                }
            }
        }
        bytes[start..].make_ascii_lowercase();
        bytes.push(END);
    }
}

/// The texts of the rows of one block, by [`OwnText`].
#[derive(Clone, Default)]
pub(super) struct Texts([Column; OwnText::ALL.len()]);

#[derive(Clone, Default)]
struct Column {
    bytes: Vec<u8>,
    /// Position after each row.
    ends: Vec<u32>,
}

impl Texts {
    /// Returns whether a row has the texts of an agent.
    pub(super) fn has(&self, row: usize, agent: &Agent) -> bool {
        let mut bytes = Vec::new();
        OwnText::ALL.into_iter().zip(&self.0).all(|(text, column)| {
            bytes.clear();
            text.write(agent, &mut bytes);
            column.bytes[column.range(row)] == bytes
        })
    }

    pub(super) fn insert(&mut self, row: usize, agent: &Agent) {
        for (text, column) in OwnText::ALL.into_iter().zip(&mut self.0) {
            let (start, before) = (column.start(row), column.bytes.len());
            text.write(agent, &mut column.bytes);
            let len = column.bytes.len() - before;
            column.bytes[start..].rotate_right(len);
            column.ends.insert(row, offset(start));
            column.ends[row..].iter_mut().for_each(|end| *end += offset(len));
        }
    }

    pub(super) fn remove(&mut self, row: usize) {
        for column in &mut self.0 {
            let len = column.bytes.drain(column.range(row)).len();
            column.ends.remove(row);
            column.ends[row..].iter_mut().for_each(|end| *end -= offset(len));
        }
    }

    /// Sets the rows in which the finder has a match.
    pub(super) fn find(&self, text: OwnText, finder: &Finder<'_>, rows: &mut [bool]) {
        let Column { bytes, ends } = &self.0[text as usize];
        let (mut row, mut start) = (0, 0);
        while let Some(found) = finder.find(&bytes[start..]) {
            while ends[row] as usize <= start + found {
                row += 1;
            }
            rows[row] = true;
            start = ends[row] as usize;
        }
    }
}

impl Column {
    fn start(&self, row: usize) -> usize {
        row.checked_sub(1).map_or(0, |before| self.ends[before] as usize)
    }

    fn range(&self, row: usize) -> Range<usize> {
        self.start(row)..self.ends[row] as usize
    }
}

fn offset(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("a block has few and short texts")
}
