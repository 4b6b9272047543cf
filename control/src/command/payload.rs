//! The part of a command that depends on its kind.

mod stored;

use crate::base::Shared;
use crate::command::{ActiveResponse, Canaries, CommandHead, CommandKind, Configuration, TriggeredResponse, Upgrade};

/// What a command asks of its agents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Payload {
    /// Restarts the agent's processes.
    Restart,
    /// Closes the agent's connection.
    Reconnect,
    /// Runs a program at a user's request.
    ActiveResponse {
        /// Program to run. Once all deliveries have ended, only its name is stored.
        program: Shared<ActiveResponse>,
        /// Size that counts for the issuer's share until the command has finished. It is stored from
        /// [`FeatureLevel::V0_7`](crate::FeatureLevel::V0_7) on.
        bytes: Option<usize>,
    },
    /// Runs a program because a rule has triggered it.
    Triggered {
        /// Program to run. Once all deliveries have ended, only its name is stored.
        program: Shared<ActiveResponse>,
        /// Messages of the analysis daemon. Once all deliveries have ended, it contains no messages.
        response: Shared<TriggeredResponse>,
    },
    /// Installs a package.
    Upgrade {
        /// Package to install.
        package: Shared<Upgrade>,
        /// Task number of the first delivery. The numbers of the others follow, in order of agents.
        first_task: u64,
        /// See [`CommandHead::canaries`].
        canaries: Option<Shared<Canaries>>,
    },
    /// Rolls out the staged version of a group.
    Configuration {
        /// The staged version.
        version: Shared<Configuration>,
        /// See [`CommandHead::canaries`].
        canaries: Option<Shared<Canaries>>,
    },
}

impl Payload {
    /// Returns whether an active response still has its input.
    pub(super) fn has_content(&self) -> bool {
        match self {
            // A command from before level 11 keeps its arguments if all of them are empty.
            Self::ActiveResponse { program, bytes } => {
                !program.is_empty() || (bytes.is_some() && !program.arguments.is_empty())
            }
            Self::Triggered { program, response } => !program.is_empty() || !response.messages.is_empty(),
            _ => false,
        }
    }

    /// Removes the input of an active response.
    pub(super) fn clear_content(&mut self) {
        match self {
            Self::ActiveResponse { program, .. } => program.make_mut().clear_content(),
            Self::Triggered { program, response } => {
                // The owners still share the messages, so a change in place would copy them.
                *response = Shared::new(TriggeredResponse { format: response.format, messages: Vec::new() });
                if !program.is_empty() {
                    program.make_mut().clear_content();
                }
            }
            _ => {}
        }
    }

    pub(super) fn canaries_mut(&mut self) -> Option<&mut Canaries> {
        match self {
            Self::Upgrade { canaries, .. } | Self::Configuration { canaries, .. } => {
                canaries.as_mut().map(Shared::make_mut)
            }
            _ => None,
        }
    }
}

impl CommandHead {
    /// Returns the kind of the command.
    pub fn kind(&self) -> CommandKind {
        match self.payload {
            Payload::Restart => CommandKind::Restart,
            Payload::Reconnect => CommandKind::Reconnect,
            Payload::ActiveResponse { .. } | Payload::Triggered { .. } => CommandKind::ActiveResponse,
            Payload::Upgrade { .. } => CommandKind::Upgrade,
            Payload::Configuration { .. } => CommandKind::Configuration,
        }
    }

    /// Returns the program to run, if this is an active response.
    pub fn active_response(&self) -> Option<&Shared<ActiveResponse>> {
        match &self.payload {
            Payload::ActiveResponse { program, .. } | Payload::Triggered { program, .. } => Some(program),
            _ => None,
        }
    }

    /// Returns the size that counts for the issuer's share.
    pub(crate) fn response_bytes(&self) -> Option<usize> {
        match &self.payload {
            Payload::ActiveResponse { bytes, .. } => *bytes,
            _ => None,
        }
    }

    /// Returns the messages of the analysis daemon, if a rule triggered the active response.
    pub fn triggered(&self) -> Option<&Shared<TriggeredResponse>> {
        match &self.payload {
            Payload::Triggered { response, .. } => Some(response),
            _ => None,
        }
    }

    /// Returns the package to install, if this is an upgrade.
    pub fn upgrade(&self) -> Option<&Upgrade> {
        match &self.payload {
            Payload::Upgrade { package, .. } => Some(package),
            _ => None,
        }
    }

    /// Like [`CommandHead::upgrade`], for a caller that keeps the package.
    pub fn shared_upgrade(&self) -> Option<Shared<Upgrade>> {
        match &self.payload {
            Payload::Upgrade { package, .. } => Some(package.clone()),
            _ => None,
        }
    }

    /// Returns the task number of the first delivery, if this is an upgrade.
    pub fn first_task(&self) -> Option<u64> {
        match &self.payload {
            Payload::Upgrade { first_task, .. } => Some(*first_task),
            _ => None,
        }
    }

    /// Returns the staged version, if this is a configuration.
    pub fn configuration(&self) -> Option<&Shared<Configuration>> {
        match &self.payload {
            Payload::Configuration { version, .. } => Some(version),
            _ => None,
        }
    }

    /// Returns the canaries of a staged version or an upgrade, from [`FeatureLevel::V0_5`](crate::FeatureLevel::V0_5) on. In
    /// other rollouts, the first agents are the canaries for all.
    pub fn canaries(&self) -> Option<&Canaries> {
        match &self.payload {
            Payload::Upgrade { canaries, .. } | Payload::Configuration { canaries, .. } => canaries.as_deref(),
            _ => None,
        }
    }
}
