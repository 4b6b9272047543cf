//! Request numbers that contain the purpose of the request, so that any node can assign the reply.

use std::fmt;
use std::str::FromStr;

use muster_control::CommandId;

/// Purpose of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// One attempt of a command for this agent.
    Deliver {
        /// Number of the attempt, from 1.
        attempt: u32,
    },
    /// Requests the process state of the agent, because the result of a command is unproven. It shows whether the
    /// process is a new one.
    RequestState,
    /// Makes the agent send a message before it gets a restart. The content of the reply does not matter.
    Probe,
}

/// Request number of a command. There are three forms, with at most 31 characters:
///
/// - `d`, the command in hex, `-`, the attempt in hex, `-` and a random number in hex.
/// - `s`, the command in hex, `-` and a random number in hex.
/// - `p`, and the same parts as after `s`.
///
/// The random number makes each number unique, as agents require. Only the other parts are compared, so any node can
/// assign a reply from any connection. The attempt ensures that a late `err` does not count for the next attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestTag {
    /// The purpose.
    pub(crate) purpose: Purpose,
    /// The command.
    pub(crate) command: CommandId,
    noise: u32,
}

/// The text is not a request number of muster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InvalidRequestTag;

impl RequestTag {
    /// Returns a number for one attempt.
    pub(crate) fn new(purpose: Purpose, command: CommandId) -> Self {
        let noise = match purpose {
            Purpose::Deliver { .. } => rand::random::<u16>().into(),
            Purpose::RequestState | Purpose::Probe => rand::random(),
        };
        Self { purpose, command, noise }
    }
}

impl fmt::Display for RequestTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { purpose, command, noise } = self;
        match purpose {
            Purpose::Deliver { attempt } => write!(f, "d{:x}-{attempt:x}-{noise:04x}", command.get()),
            Purpose::RequestState => write!(f, "s{:x}-{noise:08x}", command.get()),
            Purpose::Probe => write!(f, "p{:x}-{noise:08x}", command.get()),
        }
    }
}

impl FromStr for RequestTag {
    type Err = InvalidRequestTag;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let hex = |text: &str| u32::from_str_radix(text, 16).map_err(|_| InvalidRequestTag);
        let (purpose, rest) = text.split_at_checked(1).ok_or(InvalidRequestTag)?;
        let (command, rest) = rest.split_once('-').ok_or(InvalidRequestTag)?;
        let (purpose, noise) = match purpose {
            "d" => {
                let (attempt, noise) = rest.split_once('-').ok_or(InvalidRequestTag)?;
                (Purpose::Deliver { attempt: hex(attempt)? }, noise)
            }
            "s" => (Purpose::RequestState, rest),
            "p" => (Purpose::Probe, rest),
            _ => return Err(InvalidRequestTag),
        };
        let command = u64::from_str_radix(command, 16).map_err(|_| InvalidRequestTag)?;
        Ok(Self { purpose, command: CommandId::new(command), noise: hex(noise)? })
    }
}

#[cfg(test)]
mod tests {
    use muster_wazuh::v4::RequestNumber;

    use super::*;

    #[test]
    fn request_number_round_trips() {
        let attempts = [1, u32::MAX].map(|attempt| Purpose::Deliver { attempt });
        for purpose in attempts.into_iter().chain([Purpose::RequestState, Purpose::Probe]) {
            for command in [0, 7, u64::MAX] {
                let tag = RequestTag::new(purpose, CommandId::new(command));
                let text = tag.to_string();
                assert!(RequestNumber::new(&text).is_ok(), "{text}");
                assert_eq!(text.parse(), Ok(tag));
            }
        }
    }

    #[test]
    fn attempts_of_one_command_have_different_numbers() {
        let number = || RequestTag::new(Purpose::Deliver { attempt: 1 }, CommandId::new(7)).to_string();
        let numbers: std::collections::HashSet<String> = (0..8).map(|_| number()).collect();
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
