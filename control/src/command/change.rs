//! Changes about commands, their deliveries, and the evidence for them.

use minicbor::{Decode, Encode};

use crate::base::{AgentId, CommandId, Epoch, MessageCounter, Millis, Selector, Shared, ShortText, UserName, levels};
use crate::command::{
    ActiveResponse, CommandKind, DaemonReport, DirectDelivery, Probe, RolloutPlan, StateReply, TriggeredResponse,
    Upgrade,
};

/// See [`Change::IssueCommand`](crate::Change::IssueCommand).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct IssueCommand {
    /// Kind of the command.
    #[n(0)]
    pub kind: CommandKind,
    /// Agents that the command is for.
    #[n(1)]
    pub selector: Selector,
    /// User that requested the command, or the analysis daemon that wrote it. It is `None` if the cluster issues it.
    #[n(2)]
    pub issuer: Option<UserName>,
    /// Time after which an unsent delivery expires.
    #[n(3)]
    pub send_within: Millis,
    /// Program to run. Only an active response has one.
    #[n(4)]
    pub active_response: Option<Shared<ActiveResponse>>,
    /// Package to install. Only an upgrade has one.
    #[n(5)]
    pub upgrade: Option<Shared<Upgrade>>,
    /// Messages of an analysis daemon, if a rule triggered the active response. They replace its input.
    #[n(6)]
    pub triggered: Option<Shared<TriggeredResponse>>,
    /// Set if the node has delivered the triggered response by itself. The command then only records this.
    #[n(7)]
    pub direct: Option<DirectDelivery>,
    /// Result of [`Control::count_selected`](crate::Control::count_selected) for the user's selector, if the proposer has
    /// narrowed it.
    #[n(8)]
    pub selected: Option<u32>,
}
levels! { struct IssueCommand {
    FIRST: kind, selector, issuer, send_within, active_response, upgrade;
    WAZUH_COMPATIBILITY: triggered;
    V0_5: direct;
    V0_8: selected
} }

impl IssueCommand {
    /// Returns a command without an active response or an upgrade.
    pub fn new(kind: CommandKind, selector: Selector, issuer: Option<UserName>, send_within: Millis) -> Self {
        Self {
            kind,
            selector,
            issuer,
            send_within,
            active_response: None,
            upgrade: None,
            triggered: None,
            direct: None,
            selected: None,
        }
    }
}

/// See [`Change::RollOut`](crate::Change::RollOut).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RollOut {
    /// Command and its agents. The deadline of the plan replaces its `send_within`.
    #[n(0)]
    pub issue: IssueCommand,
    /// Steps of the rollout.
    #[n(1)]
    pub plan: RolloutPlan,
}
levels! { struct RollOut { FIRST: issue, plan } }

/// See [`Change::ControlRollout`](crate::Change::ControlRollout).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ControlRollout {
    /// Id of the command.
    #[n(0)]
    pub command: CommandId,
    /// Action to apply.
    #[n(1)]
    pub action: RolloutAction,
}
levels! { struct ControlRollout { FIRST: command, action } }

/// Action on a command that was issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum RolloutAction {
    /// Releases no more deliveries.
    #[n(0)]
    Pause,
    /// Releases deliveries again.
    #[n(1)]
    Resume,
    /// Cancels all deliveries that were not sent.
    #[n(2)]
    Cancel,
    /// Releases deliveries also outside the maintenance windows of their agents.
    #[n(3)]
    OverrideWindows,
}
levels! { enum RolloutAction { FIRST: Pause, Resume, Cancel; V0_3: OverrideWindows } }

/// See [`Change::MarkSent`](crate::Change::MarkSent).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MarkSent {
    /// One item for each delivery that a node is about to send.
    #[n(0)]
    pub sends: Vec<Send>,
}
levels! { struct MarkSent { FIRST: sends } }

/// Request for the permit to send one delivery.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Send {
    /// Agent that receives it.
    #[n(0)]
    pub agent: AgentId,
    /// Epoch of the session that it will use.
    #[n(1)]
    pub epoch: Epoch,
    /// Id of the command.
    #[n(2)]
    pub command: CommandId,
    /// Number of the attempt, counted from 1. It is `None` in entries of versions that had one message format for each
    /// kind. Such attempts follow the rules of those versions.
    #[n(3)]
    pub attempt: Option<u32>,
    /// Highest message number that the agent has sent in this session.
    #[n(4)]
    pub heard: Option<MessageCounter>,
    /// The probe. From [`FeatureLevel::V0_7`](crate::FeatureLevel::V0_7) on, each restart and reconnect needs one.
    #[n(5)]
    pub probe: Option<Probe>,
}
levels! { struct Send { FIRST: agent, epoch, command, attempt; WAZUH_COMPATIBILITY: heard; V0_7: probe } }

/// See [`Change::Receipts`](crate::Change::Receipts).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Receipts {
    /// Receipts in the order in which they arrived.
    #[n(0)]
    pub receipts: Vec<Receipt>,
}
levels! { struct Receipts { FIRST: receipts } }

/// Evidence for the current delivery to one agent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Receipt {
    /// Agent that the evidence is about.
    #[n(0)]
    pub agent: AgentId,
    /// Epoch of the session in which the evidence arrived. Reports of the owner about its own writes name the session
    /// of the send permit.
    #[n(1)]
    pub epoch: Epoch,
    /// Command that the evidence is about, if the evidence names one.
    #[n(2)]
    pub command: Option<CommandId>,
    /// The evidence.
    #[n(3)]
    pub evidence: Evidence,
    /// Number of the attempt that the evidence is about, if it names one. A late reply to one attempt proves nothing
    /// about the next.
    #[n(4)]
    pub attempt: Option<u32>,
}
levels! { struct Receipt { FIRST: agent, epoch, command, evidence, attempt } }

/// Evidence from an agent or its owner. A shutdown and a startup are separate changes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Evidence {
    /// The agent replied `ok`: it accepted the command. This does not prove that it executed it.
    #[n(0)]
    Replied,
    /// The agent replied `err` with this text: it did nothing.
    #[n(1)]
    Refused(#[n(0)] ShortText),
    /// [`Evidence::ProcessStarted`] in logs below level 11.
    #[n(2)]
    Started,
    /// [`Evidence::StateReplied`] in logs below level 11.
    #[n(3)]
    State(#[n(0)] ProcessState),
    /// The owner wrote nothing to the connection.
    #[n(4)]
    Unwritten,
    /// The owner wrote the whole message to the connection.
    #[n(5)]
    Written,
    /// The owner is sending the package of an upgrade to the agent.
    #[n(6)]
    Preparing,
    /// The owner could not send the package of an upgrade, for this reason. Nothing was installed.
    #[n(7)]
    Unprepared(#[n(0)] ShortText),
    /// The agent reported a successful upgrade.
    #[n(8)]
    Upgraded,
    /// The agent reported a failed upgrade, with this reason.
    #[n(9)]
    NotUpgraded(#[n(0)] ShortText),
    /// A node is about to send the last byte of a package to an agent without a connection.
    #[n(23)]
    Downloaded,
    /// The owner has asked the daemons of the agent.
    #[n(10)]
    Daemons(#[n(0)] DaemonReport),
    /// A process of the agent reported "Agent started", in the message with this number.
    #[n(11)]
    ProcessStarted(#[n(0)] MessageCounter),
    /// The agent replied to a request for its state.
    #[n(12)]
    StateReplied(#[n(0)] StateReply),
}
levels! { enum Evidence {
    FIRST: Replied, Refused(a), Started, State(a), Unwritten, Written, Preparing, Unprepared(a), Upgraded,
        NotUpgraded(a);
    V0_3: Downloaded;
    V0_4: Daemons(a);
    V0_7: ProcessStarted(a), StateReplied(a)
} }

/// State of the agent's process, in logs below level 11.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ProcessState {
    /// Whether this process has sent a keepalive.
    #[n(0)]
    pub has_sent_keepalive: bool,
    /// Message numbers of the process. They need
    /// [`FeatureLevel::WAZUH_COMPATIBILITY`](crate::FeatureLevel::WAZUH_COMPATIBILITY).
    #[n(1)]
    pub numbers: Option<ProcessNumbers>,
}
levels! { struct ProcessState { FIRST: has_sent_keepalive; WAZUH_COMPATIBILITY: numbers } }

/// Message numbers that show the age of an agent's process. An agent numbers its messages across processes, and each
/// process counts its own messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ProcessNumbers {
    /// Upper limit for the number of the first message of this process.
    #[n(0)]
    pub first: MessageCounter,
    /// Number of the reply that contained the state.
    #[n(1)]
    pub reply: MessageCounter,
}
levels! { struct ProcessNumbers { WAZUH_COMPATIBILITY: first, reply } }

impl ProcessNumbers {
    /// Returns whether this process sent the message with this number.
    ///
    /// If the agent lost its counter, the result is `false` as long as the new counter has not passed `number`.
    pub fn include(self, number: MessageCounter) -> bool {
        self.first <= number && number < self.reply
    }
}
