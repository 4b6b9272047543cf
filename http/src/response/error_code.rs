//! Error codes that clients evaluate (`docs/internals/wazuh-api.md`, section 4), with their messages.

use muster_control::{GroupRuleRefusal, QuotaRefusal, Refusal, RulesetRefusal, SecurityRefusal, WindowRefusal};

use crate::agent_query::AgentQueryError;

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $number:literal, $message:literal $(, $remediation:literal)?;)*) => {
        /// Error code. The variants are sorted by number.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum ErrorCode {
            $($(#[$doc])* $name,)*
        }

        impl ErrorCode {
            /// Returns the number.
            pub(crate) const fn number(self) -> u16 {
                match self {
                    $(Self::$name => $number,)*
                }
            }

            /// Returns the message.
            pub(crate) const fn message(self) -> &'static str {
                match self {
                    $(Self::$name => $message,)*
                }
            }

            /// Returns the suggested action.
            pub(crate) const fn remediation(self) -> Option<&'static str> {
                match self {
                    $(Self::$name => codes!(@remediation $($remediation)?),)*
                }
            }

            /// Returns the code with this number, if muster has it.
            pub(crate) fn with_number(number: u64) -> Option<Self> {
                Self::ALL.iter().copied().find(|code| u64::from(code.number()) == number)
            }

            const ALL: &'static [Self] = &[$(Self::$name,)*];
        }
    };
    (@remediation) => { None };
    (@remediation $text:literal) => { Some($text) };
}

codes! {
    /// The authorization context is too large.
    ContextTooLarge = 413, "The authorization context is too large";
    /// Unexpected internal error.
    Internal = 1000, "Internal error", "Look into the log of the node that answered";
    /// A file cannot be stored at this path.
    FileNotWritable = 1005, "The file cannot be written";
    /// The file does not exist.
    UnknownFile = 1006, "The file does not exist", "List the files, for example with GET /groups/{group_id}/files";
    /// The request needs the agent's version, which is unknown.
    UnknownVersion = 1015, "The version of the agent is not known", "Wait for the next keepalive of the agent";
    /// The cluster cannot process the request at the moment.
    NotReady = 1017, "The cluster is not ready to answer", "Try again after the time told in Retry-After";
    /// The file does not have the expected format.
    Unreadable = 1101, "The file could not be interpreted", "Ask for it with raw=true";
    /// The configuration section does not have this field.
    NoField = 1103, "The configuration section has no such field", "Ask for the whole section";
    /// Agents accept only text files.
    FileType = 1104, "The file type is not supported";
    /// The node has no such configuration section.
    NoSection = 1106, "The configuration has no such section", "Ask for the whole configuration";
    /// Agents cannot parse the configuration, and it is not well-formed XML.
    MalformedXml = 1113, "The XML is malformed", "Correct the named line";
    /// Agents would reject the configuration.
    ConfigurationRefused = 1114, "The configuration is refused", "Correct the named lines";
    /// Agents would crash.
    ConfigurationCrash = 1115, "The configuration crashes agents", "Remove the named option";
    /// The component has no such section.
    NoConfiguration = 1116, "The component has no such configuration", "Ask for another section";
    /// The component does not exist or does not reply.
    ComponentUnreachable = 1117, "The component cannot be reached", "See whether it is there and runs";
    /// There was no reply, or a malformed one.
    NoReply = 1118, "The component gave no answer", "Ask again";
    /// The path is below `/experimental`.
    Experimental = 1122, "The experimental operations are not available", "Use the operations for single agents";
    /// The API does not change the configuration of nodes.
    NotWritable = 1126, "The API cannot change the configuration of a muster node", "Edit the configuration file of the node and restart it";
    /// The section belongs to another component.
    ConfigurationName = 1128, "The component has no configuration of this name";
    /// The manager reads no rules from this folder.
    RuleFolder = 1209, "The manager reads no rules from this folder", "Use etc/rules, or a subfolder that ossec.conf names as rule_dir";
    /// The default rules belong to the package of the manager.
    DefaultRules = 1210, "The default rules cannot be changed", "Overwrite the rule in a file of etc/rules";
    /// Agent 000 does not have these statistics.
    NotOfManager = 1310, "Not available for agent 000, which stands for the manager", "Choose another agent";
    /// The list cannot be sorted by this field.
    SortField = 1403, "Cannot sort by this field", "Use a field of the listed objects, with a leading + or - for all of them";
    /// The query does not follow the query language.
    Query = 1407, "The query is not understood";
    /// The items of the list do not have this field.
    QueryField = 1408, "The query names an unknown field";
    /// The field does not support this operator.
    QueryOperator = 1409, "The query has an operator that is not allowed";
    /// The value that is compared with a date is neither a date nor a duration.
    QueryDate = 1412, "The query has neither a date nor a span of time where there should be one";
    /// A rule file cannot be converted to JSON.
    RuleFileNotXml = 1413, "The rule file is not well-formed XML", "Ask for it with raw=true";
    /// No rule file has this name.
    UnknownRuleFile = 1415, "The rule file does not exist", "List the files with GET /v1/ruleset";
    /// A decoder file cannot be converted to JSON.
    DecoderFileNotXml = 1501, "The decoder file is not well-formed XML", "Ask for it with raw=true";
    /// No decoder file has this name.
    UnknownDecoderFile = 1503, "The decoder file does not exist", "List the files with GET /v1/ruleset";
    /// The manager reads no decoders from this folder.
    DecoderFolder = 1505, "The manager reads no decoders from this folder", "Use etc/decoders, or a subfolder that ossec.conf names as decoder_dir";
    /// The default decoders belong to the package of the manager.
    DefaultDecoders = 1506, "The default decoders cannot be changed", "Put the decoder into a file of etc/decoders";
    /// The active response is not in the agent's command table, or the agent does not have its program.
    UnknownResponse = 1652, "The active response is not defined", "Put ! in front of the name of its file; agents of Wazuh 5.x have block-ip and disable-account";
    /// No agent has this id.
    UnknownAgent = 1701, "Agent does not exist", "List the agents with GET /agents";
    /// Agent 000 represents the manager.
    Manager = 1703, "Not possible for agent 000, which stands for the manager", "Choose another agent";
    /// An agent or a node has this name.
    NameTaken = 1705, "The name is already used", "Choose another name";
    /// The address is malformed, or another agent has it.
    Address = 1706, "The address is invalid or already used", "Use any, an IPv4 or IPv6 address, or a network without host bits";
    /// Only active agents receive commands.
    NotActive = 1707, "Agent is not active", "Wait until the agent is connected";
    /// Another agent has or had this id.
    IdTaken = 1708, "The id is already used", "Choose another id";
    /// No group has this name.
    UnknownGroup = 1710, "The group does not exist", "List the groups with GET /groups";
    /// The group already exists.
    GroupExists = 1711, "The group already exists", "Choose another name";
    /// The default group cannot be deleted.
    DefaultGroup = 1712, "The default group cannot be deleted", "Leave it out";
    /// A file of the server has this name.
    GroupNameReserved = 1713, "The group name is reserved", "Choose another name";
    /// The field to select does not exist.
    SelectField = 1724, "Cannot select this field", "Use fields of the listed objects; of nested objects their leaves";
    /// An agent cannot be registered.
    Registration = 1725, "The agent cannot be registered";
    /// A node is a master or a worker.
    NodeType = 1728, "The node type is invalid", "Use master or worker";
    /// No node has this name.
    UnknownNode = 1730, "The node does not exist", "List the nodes with GET /cluster/nodes";
    /// The agent does not meet the filters of the request.
    NotEligible = 1731, "The agent does not meet the filters of the request", "Look at older_than, status and the other filters";
    /// The agent is not a member of the group.
    NotMember = 1734, "The agent is not in this group", "Look at the groups of the agent";
    /// The agent's version does not support the feature.
    AgentTooOld = 1735, "The version of the agent is too old for this", "Upgrade the agent";
    /// An agent can be in at most 128 groups.
    TooManyGroups = 1737, "The agent is in the maximum number of groups", "Remove it from another group first";
    /// The agent name is too long.
    NameTooLong = 1738, "The name of the agent is too long", "Use at most 128 characters";
    /// Only connected agents can process queries.
    OnlyActive = 1740, "Only possible for active agents", "Wait until the agent is connected";
    /// An agent without other groups stays in the default group.
    OnlyDefault = 1745, "The agent is in the default group only and cannot leave it";
    /// The agent is already a member of the group.
    AlreadyMember = 1751, "The agent is already in this group", "Leave it out";
    /// The change would remove the agent from a group that the caller may not change.
    GroupsProtected = 1752, "The agent is in a group whose members may not be changed", "Ask for the permission on its other groups";
    /// Agents that are members on their own word would get a secret. Wazuh does not have this code.
    SecretForUntrusted = 1795, "The files hold a secret, and agents have joined the group by its rule or without a password", "Check the members and assign them to the group, or use another group";
    /// A rollout skips the agent. Wazuh has no maintenance windows and not this code.
    WindowsConflict = 1796, "The maintenance windows of the agent's groups are never open together", "Change its groups or their windows, or override the windows";
    /// The default group cannot have a rule. Wazuh has no such rules and not this code.
    RuleOfDefaultGroup = 1797, "The default group cannot have a rule", "Create another group";
    /// The rule of the group selects the agent. Wazuh has no such rules and not this code.
    AutomaticMember = 1798, "The agent is a member because the rule of the group selects it", "Change the rule, with PUT /v1/groups/{group_id}/rule";
    /// A retention policy protects the members of the group. Wazuh has no such policies and not this code.
    GroupRetained = 1799, "Without the retention policy of the group, its agents would be removed earlier", "Remove the policy first, with DELETE /v1/agents/retention/{group_id}";
    /// A line of a list has no key.
    MalformedList = 1800, "The list is malformed", "Write KEY:VALUE or KEY: in each line";
    /// No list has this name.
    UnknownList = 1802, "The list does not exist", "List the files with GET /v1/ruleset";
    /// Wazuh finds lists by their names, without folders.
    ListInSubfolder = 1805, "A subfolder has a list with this name", "Choose another name, or use muster ruleset push";
    /// There is no stored upgrade task.
    NoTask = 1813, "The agent has no upgrade that is remembered", "Upgrade it with PUT /agents/upgrade";
    /// There is no package for the agent's platform.
    NoPackage = 1819, "There are no packages for the platform of the agent", "If the agent is new, wait for its first keepalive";
    /// An upgrade is in progress.
    UnderUpgrade = 1820, "The agent is being upgraded", "Wait until that ends; see GET /agents/upgrade_result";
    /// Agents with this version cannot be upgraded remotely.
    TooOldToUpgrade = 1821, "The version of the agent is too old to be upgraded from afar", "Upgrade it on its host";
    /// The agent has this version or a newer one.
    NotOlder = 1822, "The agent has this version or a newer one", "Use force=true to install it nevertheless";
    /// An agent must not be newer than the manager.
    NewerThanManager = 1823, "The version is newer than that of the manager", "Use force=true to install it nevertheless";
    /// The agent could not use the cluster after an upgrade to Wazuh 5.x. Wazuh does not have this code.
    CannotMigrate = 1899, "The agent cannot be upgraded to Wazuh 5.x", "See the reasons with muster agents migrate --dry-run";
    /// The upload must not replace the file.
    FileExists = 1905, "The file already exists", "Choose another name, or use overwrite=true";
    /// The file to delete does not exist.
    NoFileToDelete = 1906, "The file does not exist", "List the files with GET /v1/ruleset";
    /// The analysis daemon refuses the ruleset without the file.
    NotDeleted = 1907, "The file was not deleted";
    /// The upstream manager rejects its `ossec.conf`.
    InvalidConfiguration = 1908, "The configuration of the manager is invalid", "Correct its ossec.conf";
    /// The body is not text.
    BodyNotText = 1911, "The body is not UTF-8";
    /// The body is missing.
    BodyMissing = 1912, "The body is missing";
    /// The analysis daemon or the upstream manager did not reload the ruleset, or there is no such manager.
    NotReloaded = 1914, "The ruleset was not reloaded", "Nodes with manager.home reload after each change. For other reloads, set upstream.url to the API of the manager";
    /// Condition that the database of Wazuh rejects: an offset that is too large, or an incomplete query.
    Store = 2003, "The list cannot be made", "Use an offset that fits 63 bits, and close what the query opens";
    /// The cluster did not answer in time.
    TimedOut = 3021, "The request timed out";
    /// The node that has the agent's connection is unreachable.
    NodeUnreachable = 3022, "The node cannot be reached", "Ask again: its agents go to other nodes";
    /// No host is known to have all scan results of the agent. Wazuh does not have this code.
    IncompleteResults = 3096, "The results may be incomplete", "Ask again after the agent's next scan";
    /// A request to the upstream manager has failed for a reason without a code of its own. Wazuh does not have this code.
    ManagerFailed = 3097, "The request to the Wazuh manager has failed", "Look into the log of the manager";
    /// A Wazuh manager analyzes the events of the node's agents, but the node does not know the API of this manager. Wazuh
    /// does not have this code.
    NoUpstream = 3098, "The Wazuh manager that analyzes the events has this data", "Set upstream.url of the node to the API of this manager";
    /// Only the node itself knows its settings and the responses of its upstream manager. Wazuh does not have this
    /// code, because its master knows all nodes.
    NodeElsewhere = 3099, "This is known to the node itself alone", "Ask the node itself";
    /// The caller does not have the permission.
    Denied = 4000, "Permission denied", "Ask an administrator for the permission";
    /// The request contains no change.
    NothingToModify = 4001, "The body names nothing to modify", "Name at least one field";
    /// No role has this id.
    UnknownRole = 4002, "The role does not exist", "List the roles with GET /security/roles";
    /// Another role or rule has this name or content.
    RoleTaken = 4005, "The name or the content is that of another one", "Choose another name, or use the other one";
    /// The policy is malformed.
    MalformedPolicy = 4006, "The policy is malformed", "Use actions word:word, resources type:attribute:value, and an effect";
    /// No policy has this id.
    UnknownPolicy = 4007, "The policy does not exist", "List the policies with GET /security/policies";
    /// Default objects cannot be changed.
    Reserved = 4008, "Reserved: it is neither changed nor removed", "Choose one with an id of at least 100";
    /// Another policy has this name or content.
    PolicyTaken = 4009, "The name or the content is that of another policy", "Choose another name, or use the other one";
    /// The role does not have the policy.
    LacksPolicy = 4010, "The role does not have this policy";
    /// The role has the policy.
    HasPolicy = 4011, "The role already has this policy";
    /// The changed policy would have the name or content of another policy.
    PolicyTakenByOther = 4013, "The name or the content is that of another policy", "Choose another name, or use the other one";
    /// The user does not have the role.
    LacksRole = 4016, "The user does not have this role";
    /// The user has the role.
    HasRole = 4017, "The user already has this role";
    /// The resource type does not exist.
    UnknownResource = 4019, "The resource does not exist", "List the resources with GET /security/resources";
    /// The operation does not exist.
    UnknownEndpoint = 4020, "The endpoint does not exist", "Write it like GET /agents/{agent_id}/key";
    /// No rule has this id.
    UnknownRule = 4022, "The rule does not exist", "List the rules with GET /security/rules";
    /// The role already has the rule.
    HasRule = 4023, "The role already has this rule";
    /// The role does not have the rule.
    LacksRule = 4024, "The role does not have this rule";
    /// The change would delay other writes for too long. Wazuh has no limit and not this code.
    TooMuchWork = 4098, "The change is too large", "Split it into smaller changes";
    /// The number of objects is at its limit. Wazuh has no limit and not this code.
    TooManyObjects = 4099, "There are too many of them", "Remove some first";
    /// The resources of the policy are invalid.
    PolicyResources = 4500, "The resources of the policy cannot be combined", "Combine at most two with &";
    /// The user already exists.
    UserTaken = 5000, "The user already exists", "Choose another name";
    /// No user has this name.
    UnknownUser = 5001, "The user does not exist";
    /// Default users cannot be removed.
    ReservedUser = 5004, "The first users of a cluster are not removed", "Choose one with an id of at least 100";
    /// The password is too simple.
    PasswordTooSimple = 5007, "The password is too simple",
        "Use 8 to 64 characters, with a lower-case letter, an upper-case letter, a digit and a symbol";
    /// A user cannot remove its own account.
    OwnAccount = 5008, "Nobody removes its own account", "Ask another administrator";
    /// The password is too short or too long.
    PasswordLength = 5009, "The password has the wrong length",
        "Use 8 to 64 characters, with a lower-case letter, an upper-case letter, a digit and a symbol";
    /// Only default users can change the passwords of default users.
    ReservedPassword = 5011, "The passwords of the first users are changed by one of them only", "Log in as one of them";
    /// The address of the client is blocked.
    Blocked = 6000, "Too many failed logins from this address; it is blocked for a while";
    /// The rate limit is reached.
    RateLimit = 6001, "Too many requests", "Ask again after the time told in Retry-After";
    /// The user may not use `run_as`.
    RunAsRefused = 6004, "The user may not log in for others", "Ask an administrator for allow_run_as";
}

impl ErrorCode {
    /// Returns the code for a failed agent query. Returns `None` if the agent is not the cause.
    pub(crate) fn of_agent(why: &AgentQueryError) -> Option<Self> {
        match why {
            AgentQueryError::UnknownAgent => Some(Self::UnknownAgent),
            AgentQueryError::NotActive => Some(Self::NotActive),
            AgentQueryError::Moving | AgentQueryError::NotInTime => Some(Self::NoReply),
            AgentQueryError::NotKnown(_) => Some(Self::NoConfiguration),
            AgentQueryError::Component(_) => Some(Self::ComponentUnreachable),
            AgentQueryError::NodeUnreachable(_) => Some(Self::NodeUnreachable),
            AgentQueryError::NotCarried(_)
            | AgentQueryError::Busy
            | AgentQueryError::NoQuorum
            | AgentQueryError::Stopping => None,
        }
    }
}

impl From<Refusal> for ErrorCode {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::UnknownAgent => Self::UnknownAgent,
            Refusal::UnknownGroup => Self::UnknownGroup,
            Refusal::UnknownNode => Self::UnknownNode,
            Refusal::UnknownUser => Self::UnknownUser,
            Refusal::DuplicateName(_) | Refusal::NameOfNode => Self::NameTaken,
            Refusal::DuplicateAddress(_) => Self::Address,
            Refusal::IdTaken | Refusal::IdUsedUp => Self::IdTaken,
            Refusal::IdsExhausted => Self::Registration,
            Refusal::Manager => Self::Manager,
            Refusal::NotActive => Self::NotActive,
            Refusal::UnknownVersion => Self::UnknownVersion,
            Refusal::UnknownResponse | Refusal::RetiredResponse => Self::UnknownResponse,
            Refusal::NotEligible => Self::NotEligible,
            Refusal::GroupExists => Self::GroupExists,
            Refusal::GroupReserved => Self::DefaultGroup,
            Refusal::GroupRetained => Self::GroupRetained,
            Refusal::AlreadyMember => Self::AlreadyMember,
            Refusal::NotMember => Self::NotMember,
            Refusal::OnlyDefault => Self::OnlyDefault,
            Refusal::TooManyGroups => Self::TooManyGroups,
            Refusal::TooManyDeliveries | Refusal::TooManyRollouts | Refusal::StagingFull => Self::NotReady,
            Refusal::Quota(QuotaRefusal::Deliveries | QuotaRefusal::ResponseBytes) => Self::NotReady,
            Refusal::Quota(QuotaRefusal::GroupFiles | QuotaRefusal::OwnFiles | QuotaRefusal::Ruleset) => Self::FileNotWritable,
            Refusal::Quota(QuotaRefusal::Work) => Self::TooMuchWork,
            Refusal::Quota(_) => Self::TooManyObjects,
            Refusal::UnknownFile => Self::UnknownFile,
            Refusal::FileBinary => Self::FileType,
            Refusal::FileDiffers | Refusal::FileTooLarge | Refusal::PathConflict | Refusal::FilesFull => {
                Self::FileNotWritable
            }
            Refusal::UnderUpgrade => Self::UnderUpgrade,
            Refusal::LastNode => Self::NotReady,
            Refusal::TooOldToUpgrade => Self::TooOldToUpgrade,
            Refusal::TooOldForCommand => Self::AgentTooOld,
            Refusal::NotOlder => Self::NotOlder,
            Refusal::NoPackage => Self::NoPackage,
            Refusal::Window(WindowRefusal::NeverOpen(_)) => Self::WindowsConflict,
            Refusal::GroupRule(GroupRuleRefusal::DefaultGroup) => Self::RuleOfDefaultGroup,
            Refusal::GroupRule(GroupRuleRefusal::Full | GroupRuleRefusal::LongPatterns) => Self::TooManyObjects,
            Refusal::GroupRule(GroupRuleRefusal::AutomaticMember) => Self::AutomaticMember,
            Refusal::GroupRule(GroupRuleRefusal::Secret) => Self::SecretForUntrusted,
            Refusal::Ruleset(refusal) => refusal.into(),
            Refusal::Migration(_) => Self::CannotMigrate,
            // Refusals of changes that only nodes propose.
            Refusal::StaleEpoch
            | Refusal::NoLease
            | Refusal::StaleGeneration
            | Refusal::ChangeIdReused
            | Refusal::AlreadyInitialized
            | Refusal::NotQueued
            | Refusal::Incomplete
            | Refusal::NoOpenDelivery
            | Refusal::NodeNameTaken
            | Refusal::RemovedNode
            | Refusal::NodeDrains
            // Refusals of operations that Wazuh does not have, so there is no code for them.
            | Refusal::UnknownCommand
            | Refusal::NoWaitingDelivery
            | Refusal::NothingToUndo
            | Refusal::PreviousNotStored
            | Refusal::KeyReused
            | Refusal::OutcomeEvicted
            | Refusal::NoTimeToSend
            | Refusal::RetentionPaused
            | Refusal::UnknownRetention
            | Refusal::ImportIncomplete
            | Refusal::ApiKey(_)
            | Refusal::JoinToken(_)
| Refusal::Config(_)
            | Refusal::Version(_)
            | Refusal::Window(_)
            | Refusal::EnrollmentToken(_) => Self::Internal,
            Refusal::UserExists => Self::UserTaken,
            Refusal::GroupsProtected => Self::GroupsProtected,
            Refusal::Denied(_) | Refusal::NotForUsers => Self::Denied,
            Refusal::Security(refusal) => refusal.into(),
            Refusal::InvalidToken => Self::Denied, // For a single item. If the whole request fails, the response has no code.
        }
    }
}

impl From<RulesetRefusal> for ErrorCode {
    fn from(refusal: RulesetRefusal) -> Self {
        match refusal {
            RulesetRefusal::Busy | RulesetRefusal::NoHost => Self::NotReady,
            RulesetRefusal::Exists => Self::FileExists,
            RulesetRefusal::Missing => Self::NoFileToDelete,
            RulesetRefusal::Invalid => Self::NotReloaded,
            RulesetRefusal::TooLarge
            | RulesetRefusal::Full
            | RulesetRefusal::InTheWay
            | RulesetRefusal::NothingToContinue
            | RulesetRefusal::NotRead => Self::FileNotWritable,
            RulesetRefusal::NoTrial | RulesetRefusal::PlanRefused => Self::Internal,
        }
    }
}

impl From<SecurityRefusal> for ErrorCode {
    fn from(refusal: SecurityRefusal) -> Self {
        match refusal {
            SecurityRefusal::UnknownRole => Self::UnknownRole,
            SecurityRefusal::UnknownPolicy => Self::UnknownPolicy,
            SecurityRefusal::UnknownRule => Self::UnknownRule,
            SecurityRefusal::RoleExists | SecurityRefusal::RuleExists => Self::RoleTaken,
            SecurityRefusal::PolicyExists => Self::PolicyTaken,
            SecurityRefusal::Reserved | SecurityRefusal::SsoUser => Self::Reserved,
            SecurityRefusal::ReservedUser => Self::ReservedUser,
            SecurityRefusal::OwnAccount => Self::OwnAccount,
            SecurityRefusal::ReservedPassword => Self::ReservedPassword,
            SecurityRefusal::HasRole => Self::HasRole,
            SecurityRefusal::LacksRole => Self::LacksRole,
            SecurityRefusal::HasPolicy => Self::HasPolicy,
            SecurityRefusal::LacksPolicy => Self::LacksPolicy,
            SecurityRefusal::HasRule => Self::HasRule,
            SecurityRefusal::LacksRule => Self::LacksRule,
            SecurityRefusal::TooMany => Self::TooManyObjects,
            SecurityRefusal::MorePermissions => Self::Denied,
            // Refusals of nodes and imports, which the API reports as text.
            SecurityRefusal::PasswordChanged
            | SecurityRefusal::IdTaken
            | SecurityRefusal::Differs
            | SecurityRefusal::DanglingLink => Self::Internal,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_much_work_advises_to_split_the_change() {
        let code = ErrorCode::from(Refusal::Quota(QuotaRefusal::Work));
        assert_eq!(code.remediation(), Some("Split it into smaller changes"));
    }

    #[test]
    fn codes_sort_by_their_numbers() {
        assert!(ErrorCode::ALL.windows(2).all(|pair| pair[0] < pair[1] && pair[0].number() < pair[1].number()));
    }
}
