//! Request numbers that contain the purpose of the request, so that any node can assign the reply.

use std::str::FromStr;

use muster_control::{CommandId, LogIndex};
use muster_wazuh::v4::RequestNumber;

/// Purpose of a request. Its number has at most 31 characters: a letter, the fields in hex, and a random number in hex, with
/// `-` between the numbers.
///
/// The random number makes each number unique, as agents require. Only the other parts are compared, so any node can
/// assign a reply from any connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestTag {
    /// `d`: one attempt of a command, counted from 1. A late `err` must not count for the next attempt.
    Deliver(CommandId, u32),
    /// `p`: the probe before a command, with the log index that the node had applied.
    Probe(LogIndex),
    /// `s`: a request for the agent's state after a restart, with the log index that the node had applied.
    State(LogIndex),
    /// `m`: a request whose only purpose is to use a message number of the agent, with its position among those of one write.
    Marker(u8),
}

/// The text is not a request number of muster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InvalidRequestTag;

impl RequestTag {
    /// Returns the message that `message` builds from a new request number.
    pub(crate) fn encode<T>(self, message: impl FnOnce(RequestNumber<'_>) -> T) -> T {
        let number = match self {
            Self::Deliver(command, attempt) => {
                format!("d{:x}-{attempt:x}-{:04x}", command.get(), rand::random::<u16>())
            }
            Self::Probe(index) => format!("p{:x}-{:08x}", index.get(), rand::random::<u32>()),
            Self::State(index) => format!("s{:x}-{:08x}", index.get(), rand::random::<u32>()),
            Self::Marker(position) => format!("m{position:x}-{:08x}", rand::random::<u32>()),
        };
        message(RequestNumber::new(&number).expect("a request number has only letters, digits and '-'"))
    }
}

impl FromStr for RequestTag {
    type Err = InvalidRequestTag;

    /// Versions before 0.7.0 put the command's id after `p` and `s`. It is a log index that they had applied, too.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let hex = |text: &str| u32::from_str_radix(text, 16).map_err(|_| InvalidRequestTag);
        let (purpose, rest) = text.split_at_checked(1).ok_or(InvalidRequestTag)?;
        let (index, rest) = rest.split_once('-').ok_or(InvalidRequestTag)?;
        let index = u64::from_str_radix(index, 16).map_err(|_| InvalidRequestTag)?;
        let (tag, noise) = match purpose {
            "d" => {
                let (attempt, noise) = rest.split_once('-').ok_or(InvalidRequestTag)?;
                (Self::Deliver(CommandId::new(index), hex(attempt)?), noise)
            }
            "p" => (Self::Probe(LogIndex::new(index)), rest),
            "s" => (Self::State(LogIndex::new(index)), rest),
            "m" => (Self::Marker(index.try_into().map_err(|_| InvalidRequestTag)?), rest),
            _ => return Err(InvalidRequestTag),
        };
        hex(noise).map(|_| tag)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(tag: RequestTag) -> String {
        tag.encode(|number| number.as_str().to_owned())
    }

    #[test]
    fn request_number_round_trips() {
        for index in [0, 7, u64::MAX] {
            let attempts = [1, u32::MAX].map(|attempt| RequestTag::Deliver(CommandId::new(index), attempt));
            let requests = [RequestTag::Probe(LogIndex::new(index)), RequestTag::State(LogIndex::new(index))];
            for tag in attempts.into_iter().chain(requests).chain([RequestTag::Marker(15)]) {
                assert_eq!(number(tag).parse(), Ok(tag));
            }
        }
    }

    #[test]
    fn attempts_of_one_command_have_different_numbers() {
        let numbers: std::collections::HashSet<String> =
            (0..8).map(|_| number(RequestTag::Deliver(CommandId::new(7), 1))).collect();
        assert!(numbers.len() > 1, "{numbers:?}");
    }

    #[test]
    fn foreign_request_numbers_are_rejected() {
        for text in
            ["", "d", "5f3a9c01", "d-1-1", "dx-1-1", "d1", "d1-", "d1-1", "d1-1-", "é1-1", "s1-123456789", "s1-1-1"]
        {
            assert_eq!(text.parse::<RequestTag>(), Err(InvalidRequestTag), "{text:?}");
        }
    }
}
