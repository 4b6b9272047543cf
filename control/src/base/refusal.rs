//! Reasons why a change, or a part of it, was refused.

mod api_key;
mod config;
mod enrollment_token;
mod group_rule;
mod join_token;
mod migration;
mod quota;
mod ruleset;
mod security;
mod version;
mod window;

use minicbor::{Decode, Encode};

use crate::base::{Action, AgentId, levels};

pub use api_key::ApiKeyRefusal;
pub use config::ConfigRefusal;
pub use enrollment_token::EnrollmentTokenRefusal;
pub use group_rule::GroupRuleRefusal;
pub use join_token::JoinTokenRefusal;
pub use migration::MigrationRefusal;
pub use quota::QuotaRefusal;
pub use ruleset::RulesetRefusal;
pub use security::SecurityRefusal;
pub use version::VersionRefusal;
pub use window::WindowRefusal;

/// Reason for a refusal. Every replica computes the same one.
///
/// Audit records contain the text of a refusal, so it is part of the state. Never alter it after a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
pub enum Refusal {
    /// No agent has this id.
    #[n(0)]
    #[error("unknown agent")]
    UnknownAgent,
    /// The update belongs to a session that has ended.
    #[n(1)]
    #[error("stale epoch")]
    StaleEpoch,
    /// The lease of the node has expired.
    #[n(2)]
    #[error("the node holds no lease")]
    NoLease,
    /// The update belongs to an earlier generation of the node.
    #[n(3)]
    #[error("stale generation")]
    StaleGeneration,
    /// No group has this name.
    #[n(4)]
    #[error("unknown group")]
    UnknownGroup,
    /// No node has this name.
    #[n(5)]
    #[error("unknown node")]
    UnknownNode,
    /// No user has this name.
    #[n(6)]
    #[error("unknown user")]
    UnknownUser,
    /// Another agent has this name.
    #[n(7)]
    #[error("agent {0} has this name")]
    DuplicateName(#[n(0)] AgentId),
    /// Another agent is registered with this address.
    #[n(8)]
    #[error("agent {0} has this address")]
    DuplicateAddress(#[n(0)] AgentId),
    /// The name belongs to a node.
    #[n(9)]
    #[error("a node has this name")]
    NameOfNode,
    /// There are no free agent ids.
    #[n(10)]
    #[error("agent ids are used up")]
    IdsExhausted,
    /// The request names the manager, which is not an agent.
    #[n(11)]
    #[error("not possible for the manager itself")]
    Manager,
    /// The agent is not active.
    #[n(12)]
    #[error("the agent is not active")]
    NotActive,
    /// The agent does not meet the conditions of the change.
    #[n(13)]
    #[error("the agent does not meet the conditions")]
    NotEligible,
    /// The group exists already.
    #[n(14)]
    #[error("the group exists")]
    GroupExists,
    /// The group cannot be removed.
    #[n(15)]
    #[error("the group is needed")]
    GroupReserved,
    /// The agent is in the group already.
    #[n(16)]
    #[error("the agent is in the group")]
    AlreadyMember,
    /// The agent is not in the group.
    #[n(17)]
    #[error("the agent is not in the group")]
    NotMember,
    /// The agent is in no group but the default one, which it cannot leave.
    #[n(18)]
    #[error("the agent is in the default group only")]
    OnlyDefault,
    /// The agent would exceed the limit of 128 groups.
    #[n(19)]
    #[error("at most 128 groups an agent")]
    TooManyGroups,
    /// Another change has used this change id.
    #[n(20)]
    #[error("the change id was used for another change")]
    ChangeIdReused,
    /// The cluster already has users.
    #[n(21)]
    #[error("the cluster is founded already")]
    AlreadyInitialized,
    /// The delivery is not waiting to be sent in this session.
    #[n(22)]
    #[error("the delivery is not waiting to be sent")]
    NotQueued,
    /// The agent has no current delivery that the evidence fits.
    #[n(23)]
    #[error("no delivery is under way for this evidence")]
    NoOpenDelivery,
    /// The change lists this user name twice.
    #[n(24)]
    #[error("the user exists")]
    UserExists,
    /// Another node has this name.
    #[n(25)]
    #[error("node name is taken")]
    NodeNameTaken,
    /// The number of open deliveries has reached its limit.
    #[n(26)]
    #[error("too many deliveries are open")]
    TooManyDeliveries,
    /// The author is not a user, or its tokens were revoked.
    #[n(27)]
    #[error("the token is not valid")]
    InvalidToken,
    /// Another agent has this id, or the agent has another name, key or address.
    #[n(28)]
    #[error("an agent with this id and another name, key or address is registered")]
    IdTaken,
    /// The id belonged to an agent that was removed.
    #[n(29)]
    #[error("the id was given before, to an agent that was removed")]
    IdUsedUp,
    /// The group has no file with this path.
    #[n(30)]
    #[error("the group has no file of this name")]
    UnknownFile,
    /// The group has a different file with this path, and the request must not replace it.
    #[n(31)]
    #[error("the group has another file of this name")]
    FileDiffers,
    /// The file exceeds the size limit.
    #[n(32)]
    #[error("a file of a group may have 10 MiB: split it")]
    FileTooLarge,
    /// The file contains zero bytes, which agents cannot receive.
    #[n(33)]
    #[error("a file with zero bytes does not get to agents: only text does")]
    FileBinary,
    /// The path is a directory, or one of its directories is a file.
    #[n(34)]
    #[error("a path cannot be a file and a directory: choose another name, or delete what stands there")]
    PathConflict,
    /// The files of all groups have reached their limit.
    #[n(35)]
    #[error("all groups together may have 10000 files of 64 MiB: delete some first")]
    FilesFull,
    /// The agent has not reported its version, and the message format depends on it.
    #[n(36)]
    #[error("the agent never told its version")]
    UnknownVersion,
    /// The command tables of agents have no program with this name. Never change the message: deliveries store it, so
    /// it is part of the state.
    #[n(37)]
    #[error("the active response is in no command table; put '!' in front to name it by its file")]
    UnknownResponse,
    /// The command lacks its active response or its upgrade, or has one that its kind does not allow.
    #[n(38)]
    #[error("the order does not say what is to be done")]
    Incomplete,
    /// The author lacks the permission for this action.
    #[n(39)]
    #[error("permission denied: {}", .0.as_str())]
    Denied(#[n(0)] Action),
    /// The agent would leave a group whose members the author may not change.
    #[n(40)]
    #[error("the agent is in a group whose members may not be changed")]
    GroupsProtected,
    /// Refusal about a user, role, policy or rule.
    #[n(41)]
    #[error(transparent)]
    Security(#[n(0)] SecurityRefusal),
    /// A user requested a change that only nodes may propose.
    #[n(42)]
    #[error("only nodes state this")]
    NotForUsers,
    /// No command has this id.
    #[n(43)]
    #[error("unknown command")]
    UnknownCommand,
    /// The command has no delivery that is held or queued.
    #[n(44)]
    #[error("nothing of the command waits any more")]
    NoWaitingDelivery,
    /// The deadline of the command has passed, or is not after its start.
    #[n(45)]
    #[error("there is no time to send it: the deadline is over, or not after the beginning")]
    NoTimeToSend,
    /// Another request has used this idempotency key.
    #[n(46)]
    #[error("the idempotency key was used for another request")]
    KeyReused,
    /// The request was applied with this idempotency key, but its result was too large to be stored.
    #[n(47)]
    #[error("this was done before under the idempotency key; what came of it is not remembered")]
    OutcomeEvicted,
    /// The number of unfinished rollouts has reached its limit.
    #[n(48)]
    #[error("too many commands go out step by step: wait until some are finished, or cancel them")]
    TooManyRollouts,
    /// The agent has an unfinished upgrade.
    #[n(49)]
    #[error("the agent is being upgraded")]
    UnderUpgrade,
    /// Agents with this version do not support remote upgrades.
    #[n(50)]
    #[error("the version of the agent is too old to be upgraded from afar")]
    TooOldToUpgrade,
    /// The agent has this version or a newer one.
    #[n(51)]
    #[error("the agent has this version or a newer one")]
    NotOlder,
    /// There is no package for the agent's platform, or the agent has not reported its platform.
    #[n(52)]
    #[error("there is no package for the platform of the agent")]
    NoPackage,
    /// The node was removed from the cluster.
    #[n(53)]
    #[error("the node was removed from the cluster")]
    RemovedNode,
    /// The node is being drained.
    #[n(54)]
    #[error("the node is being drained: it takes no agents")]
    NodeDrains,
    /// No other node accepts the agents of this one.
    #[n(55)]
    #[error("no other node takes agents: start one, or end the draining of one, first")]
    LastNode,
    /// Parts of the import are missing, or it has more parts than the request says.
    #[n(56)]
    #[error("not all parts of the import are there: parts are forgotten when none comes for ten minutes; begin again")]
    ImportIncomplete,
    /// The parts of unfinished imports have reached their limit.
    #[n(57)]
    #[error("too much of other imports waits for the rest of them: commit them, or wait ten minutes")]
    StagingFull,
    /// Agents with this version do not execute the command.
    #[n(58)]
    #[error("the version of the agent is too old for this command")]
    TooOldForCommand,
    /// The retention policy would remove too many agents at once.
    #[n(59)]
    #[error("too many agents at once: the policy is paused until an administrator confirms it")]
    RetentionPaused,
    /// There is no retention policy for this group.
    #[n(60)]
    #[error("there is no such retention policy")]
    UnknownRetention,
    /// The log entry is not the last change of any group file or membership that the author may change.
    #[n(61)]
    #[error("nothing to undo: it was changed again or undone, or you may not change it")]
    NothingToUndo,
    /// Refusal about an enrollment token.
    #[n(62)]
    #[error(transparent)]
    EnrollmentToken(#[n(0)] EnrollmentTokenRefusal),
    /// The agent cannot be upgraded to Wazuh 5.x.
    #[n(63)]
    #[error(transparent)]
    Migration(#[n(0)] MigrationRefusal),
    /// The retention policy of the group retains its members for longer than others.
    #[n(64)]
    #[error("without its retention policy, agents of the group would be removed earlier: remove the policy first")]
    GroupRetained,
    /// The former content of a file is not stored: see [`PreviousContent`](crate::PreviousContent).
    #[n(65)]
    #[error("the former content was not stored, because all of them take at most 16 MiB: upload the file again")]
    PreviousNotStored,
    /// Agents of Wazuh 5.x do not have the program of the active response. Never change the message: deliveries store
    /// it, so it is part of the state.
    #[n(66)]
    #[error("agents of Wazuh 5.x do not have this program: use block-ip or disable-account")]
    RetiredResponse,
    /// Refusal about rules, decoders or lists.
    #[n(67)]
    #[error(transparent)]
    Ruleset(#[n(0)] RulesetRefusal),
    /// The author has used up its share of a resource, or the cluster has too many groups.
    #[n(72)]
    #[error(transparent)]
    Quota(#[n(0)] QuotaRefusal),
    /// A group gets no new version, or no plan for staged changes.
    #[n(73)]
    #[error(transparent)]
    Version(#[n(0)] VersionRefusal),
    /// A change of the rule of a group, or of one of its automatic members, was refused.
    #[n(74)]
    #[error(transparent)]
    GroupRule(#[n(0)] GroupRuleRefusal),
    /// Refusal about maintenance windows.
    #[n(75)]
    #[error(transparent)]
    Window(#[n(0)] WindowRefusal),
    /// Refusal of a plan of the configuration.
    #[n(76)]
    #[error(transparent)]
    Config(#[n(0)] ConfigRefusal),
    /// Refusal about an API key.
    #[n(77)]
    #[error(transparent)]
    ApiKey(#[n(0)] ApiKeyRefusal),
    /// Refusal about a join token.
    #[n(78)]
    #[error(transparent)]
    JoinToken(#[n(0)] JoinTokenRefusal),
}
levels! { enum Refusal {
    LIMITS_AND_AUDIT: UnknownAgent, StaleEpoch, NoLease, StaleGeneration, UnknownGroup, UnknownNode, UnknownUser,
        DuplicateName(a), DuplicateAddress(a), NameOfNode, IdsExhausted, Manager, NotActive, NotEligible, GroupExists,
        GroupReserved, AlreadyMember, NotMember, OnlyDefault, TooManyGroups, ChangeIdReused, AlreadyInitialized,
        NotQueued, NoOpenDelivery, UserExists, NodeNameTaken, TooManyDeliveries, InvalidToken, IdTaken, IdUsedUp,
        UnknownFile, FileDiffers, FileTooLarge, FileBinary, PathConflict, FilesFull, UnknownVersion, UnknownResponse,
        Incomplete, Denied(a), GroupsProtected, Security(a), NotForUsers, UnknownCommand, NoWaitingDelivery,
        NoTimeToSend, KeyReused, OutcomeEvicted, TooManyRollouts, UnderUpgrade, TooOldToUpgrade, NotOlder, NoPackage,
        RemovedNode, NodeDrains, LastNode, ImportIncomplete, StagingFull, TooOldForCommand, RetentionPaused,
        UnknownRetention, NothingToUndo, EnrollmentToken(a), Migration(a), GroupRetained, PreviousNotStored,
        RetiredResponse, Ruleset(a), Quota(a);
    V0_3: Version(a), GroupRule(a), Window(a), Config(a), ApiKey(a);
    V0_4: JoinToken(a)
} }

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_that_deliveries_store_never_change() {
        for (refusal, message) in [
            (
                Refusal::UnknownResponse,
                "the active response is in no command table; put '!' in front to name it by its file",
            ),
            (Refusal::RetiredResponse, "agents of Wazuh 5.x do not have this program: use block-ip or disable-account"),
        ] {
            assert_eq!(refusal.to_string(), message, "nodes of two versions would store different messages");
        }
    }
}
