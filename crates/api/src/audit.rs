//! Operations below `/v1/audit`: the audit log, its hash chain and its retention.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use crate::commands::{CommandKind, StopCause};
use crate::query::{AUDIT_OBJECT, IP_ADDRESS, NAME, POINT_IN_TIME, PageQuery};
use crate::{ApiTimestamp, Confirmation};

operations! {
    /// Lists audit records of changes, logins and reads of keys, newest first.
    ListAuditRecords: GET "/v1/audit" query AuditQuery -> Audit;
    /// Lists audit records in the order of their hash chain.
    GetAuditChain: GET "/v1/audit/chain" query AuditChainQuery -> AuditChain;
    /// Returns how long audit records stay, and their size.
    GetAuditRetention: GET "/v1/audit/retention" -> AuditRetention;
    /// Sets how long audit records stay, and their largest size.
    SetAuditRetention: PUT "/v1/audit/retention" with NewAuditRetention -> Confirmation;
}

/// Parameters of [`ListAuditRecords`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct AuditQuery {
    /// Return only requests of this user.
    pub user: Option<String>,
    /// Return only records since this time: a date or time such as `2026-01-31` or `2026-01-31T12:00:00Z`, or a duration
    /// such as `1h` or `7d` for that long ago.
    #[schemars(pattern(POINT_IN_TIME))]
    pub since: Option<String>,
    /// Return only records before this time, in the format of `since`.
    #[schemars(pattern(POINT_IN_TIME))]
    pub until: Option<String>,
    /// Return only records that name this object: `agent 001`, `group web`, `user ops`, `role readonly`, `command 17` or
    /// `node 2`. An object can have its id or its name. A record names at most 32 objects, and has the ids of further agents.
    #[schemars(pattern(AUDIT_OBJECT))]
    pub object: Option<String>,
    /// Return only records with one of these actions, such as `restart` or `login`.
    #[serde(default)]
    #[schemars(inner(pattern(NAME)))]
    pub action: Vec<String>,
    /// Return only records with one of these results.
    #[serde(default)]
    pub result: Vec<AuditResult>,
    /// Return only changes that selected their objects in this way.
    pub selector: Option<SelectorKind>,
    /// Return only requests from this IP address.
    #[schemars(pattern(IP_ADDRESS))]
    pub address: Option<String>,
    /// Page of the list.
    #[serde(flatten)]
    pub page: PageQuery,
}

/// Parameters of [`GetAuditChain`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct AuditChainQuery {
    /// Return only records with a higher `sequence`.
    #[serde(default)]
    pub after: u64,
}

/// Audit records.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Audit {
    /// One page of the records, newest first.
    #[serde(rename = "deeds")]
    pub records: Vec<AuditJson>,
    /// Each of these records in words, in the same order.
    pub summaries: Vec<AuditSummary>,
    /// Number of items on all pages.
    pub total: usize,
    /// Log index of the state that was read.
    pub index: u64,
}

/// A record in words. It is not a part of the record, and no hash covers it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditSummary {
    /// Who did what, and what became of it. It is plain text for people, and its words can change.
    pub sentence: String,
    /// What has become of the request so far.
    pub outcome: AuditOutcome,
}

keywords! {
    /// What has become of a request.
    AuditOutcome {
        /// It took effect at once.
        Done = "done",
        /// It succeeded for some of its objects.
        Partial = "partial",
        /// It was refused.
        Refused = "refused",
        /// It changed nothing.
        Unchanged = "unchanged",
        /// The node did not learn the result, or no agent proved it.
        Unknown = "unknown",
        /// It was accepted, and this record does not say more.
        Ordered = "ordered",
        /// The command or the staged version has not ended.
        Pending = "pending",
        /// All agents proved it, or the node or manager is back.
        Confirmed = "confirmed",
        /// It was sent to agents, which do not report the result.
        Sent = "sent",
        /// It succeeded nowhere, or failures stopped it.
        Failed = "failed",
        /// It was cancelled.
        Cancelled = "cancelled",
        /// The staged version became the current one.
        Current = "current",
        /// The staged version did not pass its test.
        RolledBack = "rolled_back",
        /// A later version has taken the place of the staged one.
        Superseded = "superseded",
        /// The files were stored, and no agent or manager was there to test them.
        Untested = "untested",
    }
}

/// One page of the hash chain.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AuditChain {
    /// The records, in the order of their sequence numbers.
    pub records: Vec<AuditJson>,
    /// Sequence numbers on this page whose records the cluster has removed.
    pub removed: Vec<RemovedRecords>,
    /// Value of `after` for the next page. `null` on the last one.
    pub next: Option<u64>,
    /// Sequence number of the newest record.
    pub last_sequence: u64,
    /// Hash of the newest record.
    pub last_hash: String,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Consecutive audit records that the cluster has removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RemovedRecords {
    /// First sequence number.
    pub from: u64,
    /// Last sequence number.
    pub to: u64,
}

/// An [`AuditRecord`] in the exact JSON that the state machine writes. The hash of the record covers this text.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AuditJson(Box<RawValue>);

impl AuditJson {
    /// Returns the JSON of a stored record.
    ///
    /// # Errors
    /// If the state machine writes invalid JSON.
    pub fn new(record: &muster_control::AuditRecord) -> serde_json::Result<Self> {
        RawValue::from_string(record.to_json()).map(Self)
    }

    /// Returns the text.
    pub fn as_str(&self) -> &str {
        self.0.get()
    }

    /// Returns the fields of the record.
    ///
    /// # Errors
    /// If the JSON is no audit record.
    pub fn parse(&self) -> serde_json::Result<AuditRecord> {
        serde_json::from_str(self.as_str())
    }
}

impl JsonSchema for AuditJson {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        "AuditJson".into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        generator.subschema_for::<AuditRecord>()
    }
}

/// A request of a user, with its result. Records of earlier versions do not have the optional fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditRecord {
    /// Log index of the record.
    pub index: u64,
    /// Time of the record.
    pub at: ApiTimestamp,
    /// Author of the request.
    pub user: String,
    /// Whether the user logged in with an authorization context.
    pub run_as: bool,
    /// Kind of the change, such as `remove_agents`.
    pub change: String,
    /// Description of the objects.
    pub target: String,
    /// Reason why the request had no effect.
    pub refused: Option<String>,
    /// Missing in records of earlier versions.
    #[serde(flatten)]
    pub details: Option<AuditDetails>,
}

/// Typed fields of a record, and its position in the hash chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct AuditDetails {
    /// What the request did, as the parameter `action` names it.
    pub action: String,
    /// Result of the request.
    pub result: AuditResult,
    /// IP address of the client.
    #[schemars(extend("nullable" = true))]
    pub address: Option<String>,
    /// API key that the request used. Missing for other requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_key: Option<AuditApiKey>,
    /// The first objects of the request.
    pub objects: Vec<AuditObject>,
    /// Number of further objects.
    pub more_objects: u64,
    /// Ids of further agents, or ranges such as `004-017`.
    pub more_agents: Vec<String>,
    /// How the request selected its objects.
    #[schemars(extend("nullable" = true))]
    pub selector: Option<AuditSelector>,
    /// Version of a group that the request created, or that `order` rolls out. Missing in other records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<AuditVersion>,
    /// Earlier request that has ended, or that this one controls. Missing in other records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order: Option<AuditOrder>,
    /// Values of the request that are not objects, by name. Missing in records of versions before 0.8.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parameters: Option<Map<String, Value>>,
    /// Number of attempts that the record represents.
    pub count: u64,
    /// Time of the first of several attempts.
    #[schemars(extend("nullable" = true))]
    pub since: Option<ApiTimestamp>,
    /// Number of the record in the hash chain.
    pub sequence: u64,
    /// Hash of the record before it.
    pub previous: String,
    /// SHA-256 of the record without this field.
    pub hash: String,
}

keywords! {
    /// Result of a request.
    AuditResult {
        /// It succeeded. A command or a staged version was accepted, and a later record has its end.
        Done = "done",
        /// It succeeded for some of the objects that it listed.
        Partial = "partial",
        /// It was refused.
        Refused = "refused",
        /// It was not refused, but changed nothing.
        Unchanged = "unchanged",
        /// The node did not learn the result.
        Unknown = "unknown",
        /// An order ended without success. Only the record of its end has this result.
        Failed = "failed",
        /// An order was cancelled. Only the record of its end has this result.
        Cancelled = "cancelled",
    }
}

/// The version of a group that a record is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditVersion {
    /// Number of the version.
    pub number: u32,
    /// Reason that its author gave.
    pub message: Option<String>,
    /// Whether agents had to test it.
    pub staged: bool,
}

/// The earlier request that a record is about: a command or a staged version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditOrder {
    /// Log index of the request.
    pub index: u64,
    /// Author of the request.
    pub user: Option<String>,
    /// What the agents had to do.
    pub kind: CommandKind,
    /// Program of an active response, or release or package of an upgrade.
    pub detail: Option<String>,
    /// Number of agents.
    pub agents: u32,
    /// How it ended. Only the record of its end has this.
    pub end: Option<AuditEnd>,
}

/// The end of a command or of a staged version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditEnd {
    /// Cause of a stop or rollback.
    pub stopped_by: Option<StopCause>,
    /// User that cancelled it.
    pub cancelled_by: Option<String>,
    /// Number of agents that proved it.
    pub confirmed: u32,
    /// Number of those that confirmed a version without a check of all their daemons.
    pub unchecked: u32,
    /// Number of agents that were sent a message to which they never reply.
    pub written: u32,
    /// Number of agents on which it failed.
    pub failed: u32,
    /// Number of agents that were sent it, and proved nothing.
    pub unproven: u32,
    /// Number of agents that it did not reach in time.
    pub expired: u32,
    /// The failure of the agent with the lowest id.
    pub failure: Option<AuditFailure>,
}

/// Why a delivery failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditFailure {
    /// Name of the agent, or its id if it was removed.
    pub agent: String,
    /// Reason, such as `files_rejected`.
    pub reason: String,
    /// Text of the reason. It can come from the agent.
    pub detail: Option<String>,
}

/// The API key of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditApiKey {
    /// Id of the key.
    pub id: String,
    /// Name of the key.
    pub name: String,
}

/// An object that an audit record names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditObject {
    /// Kind of the object.
    pub kind: AuditObjectKind,
    /// Id of the object.
    pub id: Option<String>,
    /// Name of the object.
    pub name: Option<String>,
    /// Whether the request did not change this object.
    pub skipped: bool,
}

keywords! {
    /// Kind of an object that a record names.
    AuditObjectKind {
        /// An agent.
        Agent = "agent",
        /// A group.
        Group = "group",
        /// A user of the API.
        User = "user",
        /// A command.
        Command = "command",
        /// A node.
        Node = "node",
        /// A role.
        Role = "role",
        /// A policy.
        Policy = "policy",
        /// A rule that gives roles.
        Rule = "rule",
        /// A file.
        File = "file",
        /// An enrollment token.
        Token = "token",
        /// An API key.
        ApiKey = "api_key",
    }
}

/// How a request selected its objects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditSelector {
    /// Kind of the selector.
    pub kind: SelectorKind,
    /// Query by which the client selected the agents.
    pub query: Option<String>,
}

keywords! {
    /// Kind of a selector.
    SelectorKind {
        /// All objects for which the caller has the permission.
        All = "all",
        /// A list of objects.
        List = "list",
        /// The members of groups.
        Group = "group",
        /// The agents of nodes.
        Node = "node",
        /// The agents that match a query.
        Filter = "filter",
    }
}

/// Limits of the audit log, and its size.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditRetention {
    /// Age in days at which a record is removed.
    pub days: u32,
    /// Largest size of all records, in MiB.
    pub size_mib: u32,
    /// Size of all records, in bytes.
    pub used_bytes: u64,
    /// Number of records that were removed because of the size limit.
    pub removed_early: u64,
    /// Log index of the state that was read.
    pub index: u64,
}

/// The body of `PUT /v1/audit/retention`. Only administrators can lower a value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAuditRetention {
    /// Age in days at which a record is removed. Default: 90.
    #[schemars(range(min = 1, max = 3650))]
    pub days: u32,
    /// Largest size of all records in the memory of each node, in MiB. Default: 128.
    #[schemars(range(min = 8, max = 2048))]
    pub size_mib: u32,
}

#[cfg(test)]
mod tests {
    use muster_control::{LogIndex, ShortText, SubjectKind, Timestamp};

    use super::*;

    // `http/tests/api/events/audit_log.rs` compares records with details.
    #[test]
    fn a_record_without_details_matches_its_type() {
        let record = muster_control::AuditRecord {
            index: LogIndex::new(17),
            at: Timestamp::from_millis(1_709_994_123_045),
            user: "ops".parse().unwrap(),
            is_run_as: true,
            change: ShortText::truncated("remove_agents"),
            target: ShortText::truncated("001"),
            refusal: None,
            details: None,
        };
        let json = AuditJson::new(&record).unwrap();
        assert_eq!(serde_json::to_string(&json.parse().unwrap()).unwrap(), json.as_str());
    }

    #[test]
    fn keywords_are_those_of_the_state_machine() {
        fn assert_equal<K: JsonSchema, T>(stored: &[(&str, T)]) {
            let stored: Vec<&str> = stored.iter().map(|(keyword, _)| *keyword).collect();
            assert_eq!(schemars::schema_for!(K).as_value()["enum"], serde_json::json!(stored));
        }
        assert_equal::<AuditResult, _>(muster_control::AuditResult::WORDS);
        assert_equal::<AuditObjectKind, _>(SubjectKind::WORDS);
        assert_equal::<SelectorKind, _>(muster_control::SelectorKind::WORDS);
    }
}
