//! Searches a pattern without backtracking, with the Shift-And algorithm.
//!
//! Each byte of the pattern except `%` is one bit of the state. The bit is set if the pattern up to this byte matches
//! the end of the text that was read. So each byte of the text costs one step for every 64 bytes of the pattern.

/// Number of bytes of a pattern that one step compares.
pub(super) const BLOCK_BYTES: usize = u64::BITS as usize;

/// Tables for the search of one pattern.
#[derive(Clone, Debug)]
pub(super) struct Matcher {
    blocks: Vec<Block>,
    /// Bit of the last position, in the last block.
    last: u64,
}

/// The tables for 64 positions.
#[derive(Clone, Debug)]
struct Block {
    /// Positions that accept each byte. `_` accepts the first byte of any character.
    accepting: [u64; 256],
    /// Positions of `_`. They stay set until their character ends.
    any_character: u64,
    /// Positions before a `%`. They stay set.
    any_text: u64,
}

impl Block {
    /// Returns the state after a byte. `carry` is the bit before the first position.
    fn step(&self, state: u64, carry: u64, byte: u8) -> u64 {
        let kept = if is_inside_character(byte) { self.any_text | self.any_character } else { self.any_text };
        (((state << 1) | carry) & self.accepting[byte as usize]) | (state & kept)
    }
}

impl Matcher {
    /// Creates the tables for a pattern in lower case.
    pub(super) fn new(needle: &[u8], has_wildcards: bool) -> Self {
        let (mut blocks, mut last) = (Vec::<Block>::new(), 0_u64);
        for &byte in needle {
            if has_wildcards && byte == b'%' {
                blocks.last_mut().into_iter().for_each(|block| block.any_text |= last);
                continue;
            }
            last <<= 1;
            if last == 0 {
                blocks.push(Block { accepting: [0; 256], any_character: 0, any_text: 0 });
                last = 1;
            }
            let block = blocks.last_mut().expect("the first position adds a block");
            if has_wildcards && byte == b'_' {
                block.any_character |= last;
            } else {
                block.accepting[usize::from(byte)] |= last;
                block.accepting[usize::from(byte.to_ascii_uppercase())] |= last;
            }
        }
        for block in blocks.iter_mut().filter(|block| block.any_character != 0) {
            for byte in (0..=u8::MAX).filter(|byte| !is_inside_character(*byte)) {
                block.accepting[usize::from(byte)] |= block.any_character;
            }
        }
        Self { blocks, last }
    }

    /// Returns whether a text contains the pattern.
    pub(super) fn is_in(&self, text: &str) -> bool {
        match self.blocks.as_slice() {
            [] => true,
            [block] => {
                let mut state = 0;
                text.as_bytes().iter().any(|byte| {
                    state = block.step(state, 1, *byte);
                    state & self.last != 0
                })
            }
            blocks => {
                // A block gets its state when a match first reaches it.
                let mut states = vec![0];
                text.as_bytes().iter().any(|byte| {
                    if states.len() < blocks.len() && states[states.len() - 1] >> 63 != 0 {
                        states.push(0);
                    }
                    let mut carry = 1;
                    for (state, block) in states.iter_mut().zip(blocks) {
                        (*state, carry) = (block.step(*state, carry, *byte), *state >> 63);
                    }
                    states.get(blocks.len() - 1).is_some_and(|state| state & self.last != 0)
                })
            }
        }
    }
}

fn is_inside_character(byte: u8) -> bool {
    byte & 0b1100_0000 == 0b1000_0000
}
