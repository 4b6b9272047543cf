//! The fields of an agent object (`docs/internals/wazuh-api.md`, section 3.1).

use crate::agent_index::Facet;
use crate::list::query_language::FieldType;

macro_rules! fields {
    ($($(#[$doc:meta])* $name:ident = $text:literal;)*) => {
        /// A field, with the name that clients use to select it and to sort by it. Nested objects have one entry for
        /// each of their fields.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Field {
            $($(#[$doc])* $name,)*
        }

        impl Field {
            /// All fields, in the order of the response.
            pub(crate) const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the name in the API.
            pub(crate) const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }
        }
    };
}

// The fields of `os` must come first and together, because they are written as one nested object.
fields! {
    /// Architecture, such as `x86_64`.
    OsArch = "os.arch";
    /// Build number, on Windows.
    OsBuild = "os.build";
    /// Code name, such as `bookworm`.
    OsCodename = "os.codename";
    /// First number of the version.
    OsMajor = "os.major";
    /// Second number of the version.
    OsMinor = "os.minor";
    /// Name, such as `Debian GNU/Linux`.
    OsName = "os.name";
    /// Platform, such as `debian`.
    OsPlatform = "os.platform";
    /// Output of `uname`.
    OsUname = "os.uname";
    /// Version, such as `12`.
    OsVersion = "os.version";
    /// Groups of the agent, in order of priority.
    Group = "group";
    /// Last known IP address.
    Ip = "ip";
    /// Checksum of the agent's configuration.
    ConfigSum = "configSum";
    /// Time of the last startup message or keepalive.
    LastKeepAlive = "lastKeepAlive";
    /// Connection status.
    Status = "status";
    /// Whether the agent has the current files of its groups.
    GroupConfigStatus = "group_config_status";
    /// Reason for the status.
    StatusCode = "status_code";
    /// Checksum of the group files that the agent has.
    MergedSum = "mergedSum";
    /// Time of the registration.
    DateAdd = "dateAdd";
    /// Address from which the agent may connect.
    RegisterIp = "registerIP";
    /// Id of the agent.
    Id = "id";
    /// Time of the last disconnection.
    DisconnectionTime = "disconnection_time";
    /// Node that owned the agent last.
    NodeName = "node_name";
    /// Version of the agent.
    Version = "version";
    /// Name of the agent.
    Name = "name";
    /// Node that received the agent info.
    Manager = "manager";
    /// Visible labels. Wazuh does not have the fields from here on.
    Labels = "labels";
    /// Time of the last event that the agent has collected.
    LastEvent = "lastEvent";
    /// Why the agent is not connected.
    OfflineReason = "offlineReason";
    /// Since when the agent is not connected.
    OfflineSince = "offlineSince";
}

impl Field {
    /// Fields of Wazuh's agent object. Clients that name no fields get these.
    pub(crate) const DEFAULT: &'static [Self] = Self::ALL.split_at(Self::Labels as usize).0;

    /// Fields of the nested object `os`.
    pub(crate) const IN_OS: &'static [Self] = Self::ALL.split_at(Self::Group as usize).0;

    /// All other fields.
    pub(crate) const OUTSIDE_OS: &'static [Self] = Self::ALL.split_at(Self::IN_OS.len()).1;

    /// Returns the fields that a name in `select` means.
    pub(crate) fn selected(name: &str) -> Option<&'static [Self]> {
        if name == "all" { Some(Self::ALL) } else { Self::ALL.chunks(1).find(|field| field[0].name() == name) }
    }

    /// Returns the field with this name.
    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|field| field.name() == name)
    }

    /// Returns the field with this name, and its type in the query language.
    pub(crate) fn queried(name: &str) -> Option<(Self, FieldType)> {
        Self::named(name).map(|field| (field, field.kind()))
    }

    fn kind(self) -> FieldType {
        match self {
            Self::Id | Self::StatusCode => FieldType::Number,
            Self::DisconnectionTime => FieldType::Seconds,
            Self::Ip | Self::RegisterIp => FieldType::Address,
            Self::DateAdd | Self::LastKeepAlive | Self::LastEvent | Self::OfflineSince => FieldType::Date,
            Self::Group | Self::Labels => FieldType::List,
            Self::Version | Self::OsVersion => FieldType::Version,
            Self::OsArch
            | Self::OsBuild
            | Self::OsCodename
            | Self::OsMajor
            | Self::OsMinor
            | Self::OsName
            | Self::OsPlatform
            | Self::OsUname
            | Self::ConfigSum
            | Self::Status
            | Self::GroupConfigStatus
            | Self::MergedSum
            | Self::NodeName
            | Self::Name
            | Self::OfflineReason
            | Self::Manager => FieldType::Text,
        }
    }

    /// Returns the facet in which the agents of a class have the same value of this field.
    pub(crate) fn facet(self) -> Option<Facet> {
        match self {
            Self::Status | Self::StatusCode | Self::NodeName | Self::Manager => Some(Facet::Connection),
            Self::Group | Self::GroupConfigStatus | Self::MergedSum | Self::ConfigSum => Some(Facet::Files),
            Self::Labels => Some(Facet::Labels),
            Self::OsUname => None,
            field => (field == Self::Version || field.os_leaf().is_some()).then_some(Facet::System),
        }
    }

    /// Returns the name inside of `os`, if the field belongs to it.
    pub(crate) fn os_leaf(self) -> Option<&'static str> {
        self.name().strip_prefix("os.")
    }
}

/// A set of fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fields(u32);

impl Fields {
    /// All fields.
    pub(crate) const ALL: Self = Self(u32::MAX);

    /// Returns the set of these fields.
    pub(crate) fn of(fields: &[Field]) -> Self {
        Self(fields.iter().fold(0, |bits, field| bits | 1 << *field as u32))
    }

    /// Adds a field to the set.
    pub(crate) fn with(self, field: Field) -> Self {
        Self(self.0 | 1 << field as u32)
    }

    /// Checks whether the set contains the field.
    pub(crate) fn contains(self, field: Field) -> bool {
        self.0 & 1 << field as u32 != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_found_by_their_names_and_fit_the_set() {
        assert!(Field::ALL.len() <= 32);
        for field in Field::ALL {
            assert_eq!(Field::named(field.name()), Some(*field));
        }
        for unknown in ["os", "internal_key", "ID", ""] {
            assert_eq!(Field::named(unknown), None);
        }
    }

    #[test]
    fn leaves_of_os_come_first_and_together() {
        assert!(Field::IN_OS.iter().all(|field| field.os_leaf().is_some()));
        assert!(Field::OUTSIDE_OS.iter().all(|field| field.os_leaf().is_none()));
    }

    #[test]
    fn a_field_set_contains_the_added_fields() {
        let some = Fields::of(&[Field::OsArch, Field::Manager]).with(Field::Id);
        let contained: Vec<Field> = Field::ALL.iter().copied().filter(|field| some.contains(*field)).collect();
        assert_eq!(contained, [Field::OsArch, Field::Id, Field::Manager]);
    }
}
