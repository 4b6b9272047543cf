//! Conversions of refusals, and of failed changes, reads, agent queries and upstream requests.

use std::time::Duration;

use muster_control::{
    ApiKeyRefusal, ConfigRefusal, EnrollmentTokenRefusal, JoinTokenRefusal, LogIndex, QuotaRefusal, Refusal,
    RulesetRefusal, SecurityRefusal, VersionRefusal, WindowRefusal,
};
use muster_raft::{MembersError, NotApplied, ProposeError, ReadError};

use super::{Problem, ProblemKind};
use crate::agent_query::AgentQueryError;
use crate::response::error_code::ErrorCode;
use crate::upstream::UpstreamRequestError;

impl Problem {
    /// The state machine refused the whole request.
    pub(crate) fn from_refusal(refusal: Refusal, index: LogIndex) -> Self {
        let code = ErrorCode::from(refusal);
        let kind = match refusal {
            Refusal::UnknownAgent | Refusal::UnknownGroup | Refusal::UnknownUser => ProblemKind::NotFound,
            Refusal::UnknownNode
            | Refusal::DuplicateName(_)
            | Refusal::DuplicateAddress(_)
            | Refusal::NameOfNode
            | Refusal::IdTaken
            | Refusal::IdUsedUp
            | Refusal::Manager
            | Refusal::NotActive
            | Refusal::UnknownVersion
            | Refusal::UnknownResponse
            | Refusal::RetiredResponse
            | Refusal::NotEligible
            | Refusal::GroupExists
            | Refusal::GroupReserved
            | Refusal::GroupRetained
            | Refusal::AlreadyMember
            | Refusal::NotMember
            | Refusal::OnlyDefault
            | Refusal::TooManyGroups
            | Refusal::UnknownFile
            | Refusal::FileDiffers
            | Refusal::FileTooLarge
            | Refusal::FileBinary
            | Refusal::PathConflict
            | Refusal::FilesFull
            | Refusal::UserExists
            | Refusal::UnderUpgrade
            | Refusal::TooOldForCommand
            | Refusal::TooOldToUpgrade
            | Refusal::NotOlder
            | Refusal::NoPackage
            | Refusal::Migration(_)
            | Refusal::GroupsProtected => ProblemKind::Refused,
            Refusal::Denied(_) | Refusal::NotForUsers | Refusal::Security(SecurityRefusal::MorePermissions) => {
                ProblemKind::Denied
            }
            Refusal::Security(SecurityRefusal::UnknownRole) => ProblemKind::NotFound,
            Refusal::Security(
                SecurityRefusal::PasswordChanged
                | SecurityRefusal::IdTaken
                | SecurityRefusal::Differs
                | SecurityRefusal::DanglingLink,
            ) => ProblemKind::Internal,
            Refusal::Security(SecurityRefusal::SsoUser) => return Self::schema(refusal.to_string()).at(index),
            Refusal::Security(_) => ProblemKind::Refused,
            Refusal::TooManyDeliveries | Refusal::TooManyRollouts | Refusal::StagingFull => ProblemKind::NotApplied,
            Refusal::Quota(QuotaRefusal::Deliveries | QuotaRefusal::ResponseBytes) => ProblemKind::NotApplied,
            Refusal::Quota(QuotaRefusal::StagedParts | QuotaRefusal::EnrollmentTokens) => {
                return Self::conflict(refusal.to_string()).at(index);
            }
            Refusal::Quota(_) => ProblemKind::Refused,
            Refusal::Ruleset(RulesetRefusal::Busy | RulesetRefusal::NoHost) => ProblemKind::NotApplied,
            Refusal::GroupRule(_) => ProblemKind::Refused,
            Refusal::Ruleset(_) => ProblemKind::Refused,
            Refusal::InvalidToken => return Self::invalid_token().at(index),
            Refusal::ApiKey(ApiKeyRefusal::Unknown) => {
                return Self::not_found_without_code("no API key has this id").at(index);
            }
            Refusal::ApiKey(ApiKeyRefusal::NeedsPassword | ApiKeyRefusal::NoLogin) => {
                return Self::forbidden(refusal.to_string()).at(index);
            }
            Refusal::ApiKey(_) | Refusal::JoinToken(JoinTokenRefusal::TooMany) => {
                return Self::conflict(refusal.to_string()).at(index);
            }
            Refusal::JoinToken(_) => return Self::forbidden(refusal.to_string()).at(index),
            Refusal::UnknownCommand => return Self::unknown_command().at(index),
            Refusal::UnknownRetention => {
                return Self::not_found_without_code("there is no such retention policy").at(index);
            }
            Refusal::EnrollmentToken(EnrollmentTokenRefusal::Unknown) => {
                return Self::not_found_without_code("no enrollment token has this id").at(index);
            }
            Refusal::EnrollmentToken(_) => return Self::conflict(refusal.to_string()).at(index),
            Refusal::NoWaitingDelivery | Refusal::KeyReused | Refusal::OutcomeEvicted => {
                return Self::conflict(refusal.to_string()).at(index);
            }
            Refusal::LastNode | Refusal::ImportIncomplete | Refusal::NothingToUndo | Refusal::PreviousNotStored => {
                return Self::conflict(refusal.to_string()).at(index);
            }
            Refusal::Version(VersionRefusal::Staged | VersionRefusal::Outdated)
            | Refusal::Config(ConfigRefusal::Changed) => {
                return Self::conflict(refusal.to_string()).at(index);
            }
            Refusal::Version(VersionRefusal::Unknown) => {
                return Self::not_found_without_code(
                    "the group has no such version: its history lists those that are stored",
                )
                .at(index);
            }
            Refusal::Window(WindowRefusal::NoWindows) => {
                return Self::not_found_without_code("the group has no maintenance windows").at(index);
            }
            Refusal::NoTimeToSend | Refusal::Config(_) | Refusal::Version(_) | Refusal::Window(_) => {
                return Self::schema(refusal.to_string()).at(index);
            }
            Refusal::IdsExhausted
            | Refusal::StaleEpoch
            | Refusal::NoLease
            | Refusal::StaleGeneration
            | Refusal::ChangeIdReused
            | Refusal::AlreadyInitialized
            | Refusal::NotQueued
            | Refusal::Incomplete
            | Refusal::NoOpenDelivery
            | Refusal::NodeNameTaken
            | Refusal::RemovedNode
            | Refusal::RetentionPaused
            | Refusal::NodeDrains => ProblemKind::Internal,
        };
        let retry_after = (kind == ProblemKind::NotApplied).then_some(Duration::from_secs(1));
        Self { retry_after, ..Self::new(kind, Some(code), refusal.to_string()) }.at(index)
    }
}

impl From<ProposeError> for Problem {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotApplied(NotApplied::TooLarge) => {
                Self::schema("nothing was changed: the request is too large to be replicated")
            }
            ProposeError::NotApplied(
                reason @ (NotApplied::NoLeader
                | NotApplied::Overloaded
                | NotApplied::DiskFull
                | NotApplied::Stopping
                | NotApplied::Upgrading),
            ) => Self::not_applied(format!("nothing was changed: {reason}")),
            ProposeError::OutcomeUnknown | ProposeError::Stopped => Self::outcome_unknown(),
        }
    }
}

impl From<ReadError> for Problem {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NoQuorum => {
                Self::unavailable("no quorum within the request timeout; nothing was read or changed")
            }
            ReadError::Stopped => Self::unavailable("this node is shutting down; nothing was read or changed"),
        }
    }
}

impl From<MembersError> for Problem {
    fn from(error: MembersError) -> Self {
        match error {
            MembersError::NoMember(_) => Self::new(ProblemKind::NotFound, None, error.to_string()),
            MembersError::Refused(why) => Self::conflict(why),
            MembersError::Busy | MembersError::NoLeader => Self::not_applied(format!("nothing was changed: {error}")),
            MembersError::OutcomeUnknown | MembersError::Stopped => Self::outcome_unknown(),
        }
    }
}

impl From<AgentQueryError> for Problem {
    fn from(why: AgentQueryError) -> Self {
        let with_text = |code: ErrorCode, text: &str| Self::refused_for(code, format!("{}: {text}", code.message()));
        match why {
            AgentQueryError::UnknownAgent => Self::not_found(ErrorCode::UnknownAgent),
            AgentQueryError::NotActive => Self::refused(ErrorCode::OnlyActive),
            AgentQueryError::NotInTime => Self::refused(ErrorCode::NoReply),
            AgentQueryError::NotKnown(text) => with_text(ErrorCode::NoConfiguration, &text),
            AgentQueryError::Component(text) => with_text(ErrorCode::ComponentUnreachable, &text),
            AgentQueryError::Moving => Self {
                code: Some(ErrorCode::NoReply),
                ..Self::unavailable("the agent is moving between nodes; try again")
            },
            AgentQueryError::NodeUnreachable(node) => {
                let detail = format!(
                    "the node with the id {node}, which has the agent's connection, cannot be reached; try again"
                );
                Self { code: Some(ErrorCode::NodeUnreachable), ..Self::unavailable(detail) }
            }
            AgentQueryError::NotCarried(node) => {
                Self::internal(&format!("malformed reply from node {node} to an agent query"))
            }
            AgentQueryError::Busy => Self::unavailable("too many agent queries in progress"),
            AgentQueryError::NoQuorum => ReadError::NoQuorum.into(),
            AgentQueryError::Stopping => ReadError::Stopped.into(),
        }
    }
}

impl From<UpstreamRequestError> for Problem {
    fn from(why: UpstreamRequestError) -> Self {
        let gateway = |detail: &str| Self::new(ProblemKind::Upstream, None, format!("{detail}; nothing was changed"));
        match why {
            UpstreamRequestError::Busy => Self::unavailable("too many requests to the upstream manager in progress"),
            UpstreamRequestError::Unreachable => {
                gateway("the upstream manager is unreachable: check that its API runs at upstream.url")
            }
            UpstreamRequestError::Untrusted => {
                gateway("the certificate of the upstream manager is not trusted: check upstream.ca")
            }
            UpstreamRequestError::LoginRefused => {
                gateway("the upstream manager rejected the login: check upstream.user and its password")
            }
            UpstreamRequestError::Unfit => {
                gateway("upstream.url did not respond like a working Wazuh API: check the manager's log")
            }
            UpstreamRequestError::Silent => {
                let detail = "the upstream manager did not respond in time; nothing was changed. To wait longer, raise upstream.timeout";
                Self::new(ProblemKind::UpstreamTimeout, Some(ErrorCode::TimedOut), detail)
            }
            UpstreamRequestError::OutcomeUnknown => {
                let detail = "the upstream manager did not respond within upstream.timeout, or the connection broke: \
                              the change may have been applied, or may still be applied";
                Self::new(ProblemKind::OutcomeUnknown, Some(ErrorCode::TimedOut), detail)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::response::problem::tests::json;

    #[test]
    fn not_applied_and_unknown_differ_in_status_and_type_everywhere() {
        for native in [false, true] {
            for reason in [
                NotApplied::NoLeader,
                NotApplied::Overloaded,
                NotApplied::DiskFull,
                NotApplied::Stopping,
                NotApplied::Upgrading,
            ] {
                let problem = Problem::from(ProposeError::from(reason));
                assert_eq!(json(&problem, native)["type"], "/problems/not-applied");
                assert_eq!((problem.status().as_u16(), problem.retry_after.is_some()), (503, true));
            }
            for error in [ProposeError::OutcomeUnknown, ProposeError::Stopped] {
                let problem = Problem::from(error);
                assert_eq!(json(&problem, native)["type"], "/problems/outcome-unknown");
                assert_eq!((problem.status().as_u16(), problem.retry_after), (504, None));
            }
        }
    }
}
