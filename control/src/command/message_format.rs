//! The wire format of a command.

use minicbor::{Decode, Encode};

use crate::base::{AgentVersion, ShortText, levels};

/// Wire format of a command (`docs/internals/agent-protocol.md`, sections 4.1 and 4.7).
///
/// It does not depend on the platform: `ar.conf` names the programs for all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum MessageFormat {
    /// `#!-req N com restart`: restarts any 4.x agent, with any configuration. It is the only restart with a reply.
    #[n(0)]
    ComRestart,
    /// `#!-force_reconnect`.
    #[n(1)]
    ForceReconnect,
    /// `#!-execd` and a JSON object: active response for agents from 4.2.0 on.
    #[n(2)]
    ExecdJson,
    /// `#!-execd` and plain text: active response for agents before 4.2.0.
    #[n(3)]
    ExecdText,
    /// `#!-req N` and the command to install a package that the agent has received. It has a reply.
    #[n(4)]
    Install,
    /// Task in the responses to an agent without a connection (`docs/internals/agent-protocol-5.md`, section 6).
    #[n(5)]
    Task,
}
levels! { enum MessageFormat {
    WAZUH_COMPATIBILITY: ComRestart, ForceReconnect, ExecdJson, ExecdText, Install;
    FLEET_MAINTENANCE: Task
} }

impl MessageFormat {
    /// Returns the active response format for this agent version. For an unknown version, it is the JSON format, which
    /// nearly all agents support.
    pub fn execd(version: Option<&ShortText>) -> Self {
        const JSON_SINCE: AgentVersion = AgentVersion::new(4, 2, 0);
        let version = version.and_then(|text| text.as_str().parse::<AgentVersion>().ok());
        if version.is_some_and(|version| version < JSON_SINCE) { Self::ExecdText } else { Self::ExecdJson }
    }

    /// Returns whether the agent's active response executes the message. There is no reply. The message is lost without
    /// notice while the active response is disabled or reloads.
    pub const fn is_execd(self) -> bool {
        matches!(self, Self::ExecdJson | Self::ExecdText)
    }

    /// Returns whether the agent replies to the message.
    pub(crate) const fn gets_reply(self) -> bool {
        matches!(self, Self::ComRestart | Self::Install)
    }

    /// Returns the name of the format in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ComRestart => "com_restart",
            Self::ForceReconnect => "force_reconnect",
            Self::ExecdJson => "execd_json",
            Self::ExecdText => "execd_text",
            Self::Install => "install",
            Self::Task => "task",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agents_from_4_2_or_of_unknown_version_get_json() {
        for (version, format) in [
            (Some("Wazuh v3.13.6"), MessageFormat::ExecdText),
            (Some("Wazuh v4.1.5"), MessageFormat::ExecdText),
            (Some("Wazuh v4.2.0"), MessageFormat::ExecdJson),
            (Some("Wazuh v4.14.7"), MessageFormat::ExecdJson),
            (Some("x"), MessageFormat::ExecdJson),
            (None, MessageFormat::ExecdJson),
        ] {
            assert_eq!(MessageFormat::execd(version.map(ShortText::truncated).as_ref()), format, "{version:?}");
        }
    }
}
