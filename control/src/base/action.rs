//! Actions that policies allow or deny.

use minicbor::{Decode, Encode};

use crate::base::FeatureLevel;

macro_rules! actions {
    ($($number:literal $name:ident = $word:literal,)*) => {
        /// An action that operations require a permission for (`docs/internals/wazuh-api.md`, sections 1.14 and 2.0).
        ///
        /// With strict permissions, the results of log entries depend on this list. So a new action needs a feature level
        /// of its own: see [`Action::since`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
        #[cbor(index_only)]
        pub enum Action {
            $(
                #[doc = concat!("`", $word, "`")]
                #[n($number)]
                $name,
            )*
        }

        impl Action {
            /// All actions.
            pub(crate) const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the name of the action in policies.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => $word,)*
                }
            }

            /// Returns the action with this name in policies, or `None` if no operation uses it.
            pub fn called(word: &str) -> Option<Self> {
                match word {
                    $($word => Some(Self::$name),)*
                    _ => None,
                }
            }
        }
    };
}

actions! {
    0 AgentRead = "agent:read",
    1 AgentCreate = "agent:create",
    2 AgentDelete = "agent:delete",
    3 AgentRestart = "agent:restart",
    4 AgentReconnect = "agent:reconnect",
    5 AgentModifyGroup = "agent:modify_group",
    6 GroupRead = "group:read",
    7 GroupCreate = "group:create",
    8 GroupDelete = "group:delete",
    9 GroupUpdateConfig = "group:update_config",
    10 GroupModifyAssignments = "group:modify_assignments",
    11 ActiveResponse = "active-response:command",
    12 ClusterRead = "cluster:read",
    13 ClusterStatus = "cluster:status",
    14 SecurityRead = "security:read",
    15 SecurityCreate = "security:create",
    16 SecurityCreateUser = "security:create_user",
    17 SecurityUpdate = "security:update",
    18 SecurityDelete = "security:delete",
    19 SecurityReadConfig = "security:read_config",
    20 SecurityUpdateConfig = "security:update_config",
    21 SecurityRevoke = "security:revoke",
    22 SecurityEditRunAs = "security:edit_run_as",
    23 AgentImport = "agent:import",
    24 AgentExport = "agent:export",
    25 SecurityImport = "security:import",
    26 AgentUninstall = "agent:uninstall",
    27 ClusterReadApiConfig = "cluster:read_api_config",
    28 AgentUpgrade = "agent:upgrade",
    29 TaskStatus = "task:status",
    31 ClusterUpdateConfig = "cluster:update_config",
    32 ClusterRestart = "cluster:restart",
    33 CiscatRead = "ciscat:read",
    34 DecodersDelete = "decoders:delete",
    35 DecodersRead = "decoders:read",
    36 DecodersUpdate = "decoders:update",
    37 EventIngest = "event:ingest",
    38 ListsDelete = "lists:delete",
    39 ListsRead = "lists:read",
    40 ListsUpdate = "lists:update",
    41 LogtestRun = "logtest:run",
    42 MitreRead = "mitre:read",
    43 RootcheckClear = "rootcheck:clear",
    44 RootcheckRead = "rootcheck:read",
    45 RulesDelete = "rules:delete",
    46 RulesRead = "rules:read",
    47 RulesUpdate = "rules:update",
    48 ScaRead = "sca:read",
    49 SyscheckClear = "syscheck:clear",
    50 SyscheckRead = "syscheck:read",
    51 SyscollectorRead = "syscollector:read",
    52 ClusterSnapshot = "cluster:snapshot",
    53 RootcheckRun = "rootcheck:run",
    54 SyscheckRun = "syscheck:run",
}

impl Action {
    /// Returns the feature level from which the results of log entries may depend on this action.
    pub(crate) const fn since(self) -> FeatureLevel {
        match self {
            Self::RootcheckRun | Self::SyscheckRun => FeatureLevel::V0_4,
            _ => FeatureLevel::FIRST,
        }
    }

    /// Returns whether Wazuh does not have this action. Such an action always needs a policy that allows it, even in
    /// black mode: the authors of the existing policies could not deny it.
    pub const fn is_own(self) -> bool {
        matches!(self, Self::AgentImport | Self::AgentExport | Self::SecurityImport | Self::ClusterSnapshot)
    }
}
