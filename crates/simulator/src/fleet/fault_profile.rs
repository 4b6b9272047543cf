//! Fault profiles for some of the agents of a run.

use std::str::FromStr;
use std::time::Duration;

use crate::faults::{InjectedFaults, RecurringFault, RestartFault};

macro_rules! profiles {
    ($($(#[$doc:meta])* $name:ident => $text:literal, $help:literal;)*) => {
        /// Named set of faults that an agent has during the whole run.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum FaultProfile {
            $($(#[$doc])* $name,)*
        }

        impl FaultProfile {
            /// All profiles, in the order of the help text.
            pub(crate) const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the name on the command line.
            pub(crate) fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }

            /// Returns a description of one line.
            pub(crate) fn help(self) -> &'static str {
                match self {
                    $(Self::$name => $help,)*
                }
            }
        }
    };
}

profiles! {
    /// Ignores requests.
    NeverAnswers => "never-answers", "ignores all requests, including restarts";
    /// Replies late.
    AnswersLate => "answers-late", "executes requests and replies after the time --late, on the current connection";
    /// Does not return from its first restart.
    DiesRestarting => "dies-restarting", "replies to a restart, sends its shutdown message, and never connects again";
    /// Replies `ok ` without an effect.
    OnlySaysOk => "only-says-ok", "replies ok to a restart but does not restart, as with a restart lock";
    /// Replies `err`.
    RefusesRestarts => "refuses-restarts", "replies err to each com restart, so only active response can restart it";
    /// Loses the evidence of its restarts.
    LosesStarted => "loses-started", "loses each \"Agent started\" event, which proves a restart";
    /// Sends no shutdown message.
    EndsSilently => "ends-silently", "sends no shutdown message when it restarts, as after SIGKILL";
    /// Reconnects repeatedly.
    Flaps => "flaps", "closes its connection and connects again, at the interval --every";
    /// Shares its key with a second machine.
    Clones => "clones", "a second machine uses its key from another address; it is counted too";
    /// Sends invalid frames.
    Garbage => "garbage", "sends a frame that cannot be decrypted, at the interval --every";
    /// Sends incomplete frames.
    HalfFrame => "half-frame", "sends an incomplete frame, and then nothing until its connection ends";
    /// Has active response disabled.
    NoActiveResponse => "no-active-response", "has active response disabled, so only com restart can restart it";
    /// Cannot store group files.
    RejectsFiles => "rejects-files", "stores no group files, as with a full disk, and reports none";
}

impl FaultProfile {
    /// Returns the faults of the profile.
    pub(crate) fn faults(self, late: Duration, every: Duration) -> InjectedFaults {
        let mut faults = InjectedFaults::default();
        match self {
            Self::NeverAnswers => faults.never_answers = true,
            Self::AnswersLate => faults.answer_after = late,
            Self::DiesRestarting => faults.on_restart = RestartFault::NeverReturn,
            Self::OnlySaysOk => faults.on_restart = RestartFault::AnswerOnly,
            Self::RefusesRestarts => faults.refuse_restarts = u32::MAX,
            Self::LosesStarted => faults.lose_started = u32::MAX,
            Self::EndsSilently => faults.omit_shutdown = true,
            Self::Flaps => faults.again = Some((RecurringFault::Flap, every)),
            // The second machine is a separate agent.
            Self::Clones => {}
            Self::Garbage => faults.again = Some((RecurringFault::Garbage, every)),
            Self::HalfFrame => faults.again = Some((RecurringFault::HalfFrame, every)),
            Self::NoActiveResponse => faults.active_response_disabled = true,
            Self::RejectsFiles => faults.rejects_files = true,
        }
        faults
    }
}

impl FromStr for FaultProfile {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = || Self::ALL.iter().map(|profile| profile.name()).collect::<Vec<_>>().join(", ");
        let known = Self::ALL.iter().find(|profile| profile.name() == text).copied();
        known.ok_or_else(|| format!("'{text}' is not a fault profile, expected one of {}", names()))
    }
}

/// Fault profile, and the percentage of agents that have it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Share {
    pub(crate) profile: FaultProfile,
    pub(crate) percent: f64,
}

impl FromStr for Share {
    type Err = String;

    /// Parses `flaps=5` or `flaps=2.5%`.
    fn from_str(text: &str) -> Result<Self, String> {
        let (name, percent) = text
            .split_once('=')
            .ok_or_else(|| format!("'{text}' has no percentage, expected for example {text}=10"))?;
        let percent: f64 = percent
            .trim_end_matches('%')
            .parse()
            .ok()
            .filter(|percent| (0.0..=100.0).contains(percent))
            .ok_or_else(|| format!("'{percent}' is not a percentage, expected a number from 0 to 100"))?;
        Ok(Self { profile: name.parse()?, percent })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_a_name_and_a_percentage() {
        assert_eq!("flaps=5".parse(), Ok(Share { profile: FaultProfile::Flaps, percent: 5.0 }));
        assert_eq!("half-frame=2.5%".parse(), Ok(Share { profile: FaultProfile::HalfFrame, percent: 2.5 }));
        for (bad, expected) in
            [("flaps", "flaps=10"), ("flaps=x", "from 0 to 100"), ("flaps=101", "100"), ("fly=1", "flaps")]
        {
            let error = bad.parse::<Share>().unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn each_fault_profile_except_clones_injects_a_fault() {
        let faults = |profile: &FaultProfile| profile.faults(Duration::from_secs(3), Duration::from_secs(10));
        let harmless: Vec<_> =
            FaultProfile::ALL.iter().filter(|profile| faults(profile) == InjectedFaults::default()).collect();
        assert_eq!(harmless, [&FaultProfile::Clones]);
    }
}
