//! What agents do not accept in a file that they can parse.

use std::fmt;

/// Effect of a finding on the agents that the block is for, from the mildest to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// Agents ignore the option or section, and use the rest of the file. A Wazuh manager accepts the file.
    Ignored,
    /// Agents accept the file, and one of their daemons may then stop. A Wazuh manager accepts the file.
    StopsDaemon,
    /// Agents of Wazuh 5.x may reject the whole file. Others ignore the section.
    RejectedByWazuh5,
    /// Some agents reject the whole file, for example agents for Windows. The message names them. A Wazuh manager
    /// accepts the file.
    RejectedBySome,
    /// Agents reject the whole file and keep their settings until they restart. A Wazuh manager refuses the file.
    Rejected,
    /// Agents crash, or stop working in an endless loop. Such a file must never reach an agent.
    Crash,
}

impl Severity {
    /// All severities, from the mildest to the worst.
    pub const ALL: [Self; 6] =
        [Self::Ignored, Self::StopsDaemon, Self::RejectedByWazuh5, Self::RejectedBySome, Self::Rejected, Self::Crash];
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ignored => "agents ignore this",
            Self::StopsDaemon => "a daemon of the agent may stop",
            Self::RejectedByWazuh5 => "agents of Wazuh 5.x may reject the whole file",
            Self::RejectedBySome => "some agents reject the whole file",
            Self::Rejected => "agents reject the whole file",
            Self::Crash => "agents crash",
        })
    }
}

/// One thing that agents do not accept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// Line of the element. The first line is 1.
    pub line: usize,
    /// Section and option, for example `localfile/log_format`.
    pub option: String,
    /// What it does to agents.
    pub severity: Severity,
    /// What is wrong, and the expected value or the next step.
    pub message: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, {}: {} ({})", self.line, self.option, self.message, self.severity)
    }
}
