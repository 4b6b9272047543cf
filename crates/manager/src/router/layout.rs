//! The FlatBuffers tables of the router in Wazuh 4.14. They drive the encoder and the decoder.

mod common;
mod deltas;
mod states;

use flatbuffers::VOffsetT;
use muster_control::AgentVersion;

/// The fields of a table with their names, in the order of their slots.
pub(super) type Table = &'static [(&'static str, Kind)];

/// The tables of a union with their names. The first one has the number 1.
pub(super) type Union = &'static [(&'static str, Table)];

/// Type of a field.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Text,
    /// A number that is left out if it is 0. So is [`Kind::F64`].
    I64,
    F64,
    /// A number that is stored also if it is 0. So are the other optional ones.
    OptionalI32,
    OptionalI64,
    OptionalF64,
    /// A table. It is required, because subscribers read it without a check.
    Table(Table),
    /// The number of a table in a union. The next field is that table.
    Selector(Union),
    /// The table that the field before it selects. It is required too.
    Selected,
}

/// Lists the fields of a table. A field without a kind is a text.
macro_rules! table {
    (@kind) => { $crate::router::layout::Kind::Text };
    (@kind $kind:ident $($inner:expr)?) => { $crate::router::layout::Kind::$kind $(($inner))? };
    ($($name:ident $(: $kind:ident $(($inner:expr))?)?),*) => {
        &[$((stringify!($name), table!(@kind $($kind $($inner)?)?))),*]
    };
}
use table;

const AGENT_INFO: Table = table! { agent_id, agent_ip, agent_name, agent_version };

const DELTA: Table = table! {
    agent_info: Table(AGENT_INFO), data_type: Selector(deltas::PROVIDERS), data: Selected, operation
};

const SYNC_MESSAGE: Table = table! { agent_info: Table(AGENT_INFO), data_type: Selector(SYNC_DATA), data: Selected };

const SYNC_DATA: Union = &[
    ("state", STATE),
    ("integrity_check_global", table! { attributes_type, id: I64, begin, end, checksum }),
    ("integrity_check_left", table! { attributes_type, id: I64, begin, end, tail, checksum }),
    ("integrity_check_right", table! { attributes_type, id: I64, begin, end, checksum }),
    ("integrity_clear", table! { attributes_type, id: I64 }),
];

const STATE: Table = table! {
    attributes_type: Selector(states::ATTRIBUTES), attributes: Selected, index, path, value_name, arch
};

/// A topic of the router.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// Changes that a scan of the agent has found.
    Deltas,
    /// Messages of the synchronization between an agent and wazuh-db.
    Sync,
}

impl Topic {
    /// Returns the name of the topic, which is also that of its socket.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Deltas => "deltas-syscollector",
            Self::Sync => "rsync",
        }
    }

    /// Returns the root table of the messages.
    pub(super) const fn root(self) -> Table {
        match self {
            Self::Deltas => DELTA,
            Self::Sync => SYNC_MESSAGE,
        }
    }
}

/// Returns whether a manager of this version has these tables. Other versions have other types or union numbers.
pub(super) fn is_known(version: AgentVersion) -> bool {
    (version.major, version.minor) == (4, 14)
}

/// Returns the fields of a table with their offsets in its vtable.
pub(super) fn slots(table: Table) -> impl Iterator<Item = (VOffsetT, &'static str, Kind)> {
    (0..).zip(table).map(|(slot, (name, kind))| (flatbuffers::field_index_to_field_offset(slot), *name, *kind))
}
