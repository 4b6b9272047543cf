//! Identifiers, texts, time and refusals: the types that all subjects use.

mod action;
mod applied_at;
mod backlog;
mod before_after;
mod clock_jumps;
mod encoded_len;
mod enrollment_token_id;
mod feature_level;
mod id_map;
mod idempotency_key;
mod ids;
mod journaled_map;
mod levels;
mod refusal;
mod selector;
mod shared;
mod staged_parts;
mod text;
mod timer;
mod timestamp;
mod version;
mod version_number;
mod work;

pub use action::Action;
pub(crate) use applied_at::AppliedAt;
pub use backlog::Backlog;
pub(crate) use backlog::WaitingReport;
pub use before_after::BeforeAfter;
pub(crate) use before_after::versions;
pub use clock_jumps::ClockJumps;
pub(crate) use encoded_len::encoded_len;
pub use enrollment_token_id::{EnrollmentTokenId, NotAnEnrollmentTokenId};
pub use feature_level::FeatureLevel;
pub(crate) use id_map::IdMap;
pub use idempotency_key::IdempotencyKey;
pub use ids::{
    AgentId, ChangeId, CommandId, Epoch, Generation, LogIndex, MessageCounter, NodeId, NotAnAgentId, PaddedAgentId,
    PolicyId, RoleId, RuleId, UserId,
};
pub(crate) use journaled_map::JournaledMap;
pub(crate) use levels::{Leveled, levels};
pub use refusal::{
    ApiKeyRefusal, ConfigRefusal, EnrollmentTokenRefusal, GroupRuleRefusal, JoinTokenRefusal, MigrationRefusal,
    QuotaRefusal, Refusal, RulesetRefusal, SecurityRefusal, VersionRefusal, WindowRefusal,
};
pub use selector::{AgentSet, Selector};
pub use shared::Shared;
pub use staged_parts::CommitImport;
pub use text::{
    AgentName, AlertText, ArgumentText, ClientKey, GroupName, InvalidText, NodeName, ObjectName, RegisteredAddress,
    ResponseName, RuleText, ShortText, UserName,
};
pub use timer::Timer;
pub(crate) use timer::Timers;
pub use timestamp::{Millis, Timestamp};
pub use version::{AgentVersion, NotAVersion};
pub use version_number::VersionNumber;
pub(crate) use work::{MILLISECOND, Meter, Work};

/// Map for frequent lookups. Users choose the keys, so they must not know the seed.
#[expect(clippy::disallowed_types, reason = "the order of these maps is never read")]
pub(crate) type Lookup<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;
