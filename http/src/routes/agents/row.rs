//! An agent in a list, with field values that are borrowed from the state.

pub(super) mod absence;

use std::num::NonZeroU32;

use muster_api::ApiTimestamp;
use muster_api::wazuh::agents as api;
use muster_control::{
    Agent, AgentId, AgentVersion, Control, GroupName, Node, OperatingSystem, Resource, ShortText, Status, Timestamp,
    Uname,
};
use serde::ser::{Serialize, SerializeMap, Serializer};

use self::absence::Absence;
use super::field::{Field, Fields};
use super::labels::Labels;
use crate::list::query_language::{FieldSource, FieldValue};

/// Placeholder for missing values in counts.
pub(crate) const PLACEHOLDER: &str = "N/A";

/// Last keepalive of agent 000, as clients expect it: the end of the year 9999.
const NEVER_LATE: Timestamp = Timestamp::from_millis(253_402_300_799_000);

/// Agent 000, which represents the manager. It is not stored. All nodes derive it from the node with the lowest id.
#[derive(Clone, Debug)]
pub(crate) struct Manager {
    node: Node,
    /// Version in the format that agents report.
    version: String,
}

impl Manager {
    /// Returns the manager, or `None` before the first node has registered.
    pub(crate) fn of(control: &Control, version: AgentVersion) -> Option<Self> {
        let first = control.nodes().min_by_key(|node| control.is_witness(node.id));
        first.map(|node| Self { node: node.clone(), version: format!("Wazuh {version}") })
    }

    /// Returns the host name of the node.
    pub(crate) fn host_name(&self) -> &str {
        host_name(&self.node)
    }
}

/// Returns the host name of a node, or its name if it has not reported its system. The host name is the second part of the
/// `uname` line.
pub(crate) fn host_name(node: &Node) -> &str {
    let uname = node.system.as_ref().and_then(|system| system.uname.as_ref());
    let host_name = uname.and_then(|uname| uname.as_str().split('|').nth(1)).map(str::trim);
    host_name.filter(|name| !name.is_empty()).unwrap_or(node.name.as_str())
}

/// An agent in a list.
#[derive(Clone, Copy)]
pub(crate) enum Row<'a> {
    /// A registered agent, and the state with the names of the nodes.
    Agent(&'a Agent, &'a Control),
    /// Agent 000.
    Manager(&'a Manager),
}

/// Value of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Value<'a> {
    /// No value.
    Missing,
    /// Id of an agent.
    Id(AgentId),
    /// A small number.
    Number(u8),
    /// A timestamp.
    At(Timestamp),
    /// A text.
    Text(&'a str),
    /// The output of `uname`, which the state stores in parts. It is not empty.
    Uname(Uname<'a>),
    /// Names of groups in order of priority, at least one.
    Groups(&'a [GroupName]),
    /// Visible labels, at least one.
    Labels(Labels<'a>),
}

impl<'a> Row<'a> {
    /// Returns the agent as a resource for permissions.
    pub(crate) fn resource(&self) -> Resource<'_> {
        match self {
            Self::Agent(agent, _) => agent.as_resource(),
            Self::Manager(_) => Resource::Agent(AgentId::MANAGER, &[]),
        }
    }

    /// Returns the id of the agent.
    pub(crate) fn id(&self) -> AgentId {
        match self {
            Self::Agent(agent, _) => agent.id,
            Self::Manager(_) => AgentId::MANAGER,
        }
    }

    /// Returns the value of a field.
    pub(crate) fn value(&self, field: Field) -> Value<'a> {
        match self {
            Self::Agent(agent, control) => agent_value(agent, control, field),
            Self::Manager(manager) => manager_value(manager, field),
        }
    }

    /// Reads from each part of the record to load it into the CPU cache. The result has no meaning.
    pub(crate) fn touch(&self) -> u64 {
        match self {
            Self::Agent(agent, _) => {
                let name = agent.name.as_str().len() as u64;
                name ^ agent.revision.get() ^ agent.last_keepalive.map_or(0, Timestamp::as_secs)
            }
            Self::Manager(_) => 0,
        }
    }

    /// Returns the text of a field, if it has one. For [`Field::OsUname`], use [`Row::uname`].
    pub(crate) fn text(&self, field: Field) -> Option<&'a str> {
        match self.value(field) {
            Value::Text(text) => Some(text),
            Value::Missing
            | Value::Id(_)
            | Value::Number(_)
            | Value::At(_)
            | Value::Uname(_)
            | Value::Groups(_)
            | Value::Labels(_) => None,
        }
    }

    /// Returns the output of `uname`, if it is known.
    pub(crate) fn uname(&self) -> Option<Uname<'a>> {
        if let Value::Uname(uname) = self.value(Field::OsUname) { Some(uname) } else { None }
    }
}

/// Converts the [`Field::DEFAULT`] fields.
impl From<Row<'_>> for api::Agent {
    fn from(row: Row<'_>) -> Self {
        let text = |field| row.text(field).map(str::to_owned);
        let timestamp =
            |field| if let Value::At(at) = row.value(field) { Some(ApiTimestamp::offset(at)) } else { None };
        let os = api::AgentOs {
            arch: text(Field::OsArch),
            build: text(Field::OsBuild),
            codename: text(Field::OsCodename),
            major: text(Field::OsMajor),
            minor: text(Field::OsMinor),
            name: text(Field::OsName),
            platform: text(Field::OsPlatform),
            uname: row.uname().map(Uname::to_text),
            version: text(Field::OsVersion),
        };
        Self {
            os: (os != api::AgentOs::default()).then_some(os),
            group: match row.value(Field::Group) {
                Value::Groups(names) => Some(names.iter().map(GroupName::to_string).collect()),
                _ => None,
            },
            ip: text(Field::Ip),
            config_sum: text(Field::ConfigSum),
            last_keep_alive: timestamp(Field::LastKeepAlive),
            status: text(Field::Status),
            group_config_status: text(Field::GroupConfigStatus),
            status_code: if let Value::Number(code) = row.value(Field::StatusCode) { Some(code) } else { None },
            merged_sum: text(Field::MergedSum),
            date_add: timestamp(Field::DateAdd),
            register_ip: text(Field::RegisterIp),
            id: Some(row.id().to_string()),
            disconnection_time: timestamp(Field::DisconnectionTime),
            node_name: text(Field::NodeName),
            version: text(Field::Version),
            name: text(Field::Name),
            manager: text(Field::Manager),
            labels: None,
            last_event: None,
            offline_reason: None,
            offline_since: None,
        }
    }
}

/// Returns all fields of an agent, also those that Wazuh does not have.
pub(super) fn with_labels(agent: &Agent, control: &Control) -> api::Agent {
    let owned = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
    let labels = Labels::of(agent).map(|labels| labels.to_map().into_iter().map(owned).collect());
    let absence = Absence::of(agent);
    api::Agent {
        labels,
        offline_reason: absence.map(|absence| absence.reason().to_owned()),
        offline_since: absence.map(|absence| ApiTimestamp::offset(absence.since(agent, control))),
        last_event: control.last_event(agent).map(ApiTimestamp::offset),
        ..Row::Agent(agent, control).into()
    }
}

impl FieldSource<Field> for Row<'_> {
    fn any(&self, field: Field, holds: impl FnMut(FieldValue<'_>) -> bool) -> bool {
        let value = match (self, field) {
            (Self::Agent(agent, control), Field::LastKeepAlive) => {
                control.presumed_keepalive(agent).map_or(Value::Missing, Value::At)
            }
            _ => self.value(field),
        };
        value.any(field, holds)
    }
}

/// An object that has this value in each field.
impl FieldSource<Field> for Value<'_> {
    fn any(&self, _: Field, mut holds: impl FnMut(FieldValue<'_>) -> bool) -> bool {
        match *self {
            Value::Missing => false,
            Value::Id(id) => holds(FieldValue::Number(id.get().into())),
            Value::Number(number) => holds(FieldValue::Number(number.into())),
            Value::At(at) => holds(FieldValue::At(at)),
            Value::Text(text) => holds(FieldValue::Text(text)),
            Value::Uname(uname) => holds(FieldValue::Text(&uname.to_text())),
            Value::Groups(names) => names.iter().any(|name| holds(FieldValue::Text(name.as_str()))),
            Value::Labels(labels) => labels.any(|text| holds(FieldValue::Text(text))),
        }
    }
}

impl Value<'_> {
    /// Reads the first byte of a text, for the same reason as [`Row::touch`].
    pub(crate) fn touch(&self) -> u8 {
        let text = match self {
            Self::Text(text) => text.as_bytes(),
            Self::Uname(uname) => uname.parts()[1].as_bytes(),
            Self::Groups(names) => names.first().map_or(&[][..], |name| name.as_str().as_bytes()),
            Self::Missing | Self::Id(_) | Self::Number(_) | Self::At(_) | Self::Labels(_) => &[],
        };
        text.first().copied().unwrap_or(0)
    }
}

fn manager_value<'a>(manager: &'a Manager, field: Field) -> Value<'a> {
    match field {
        Field::Id => Value::Id(AgentId::MANAGER),
        Field::Name | Field::NodeName => Value::Text(manager.node.name.as_str()),
        Field::Manager => Value::Text(manager.host_name()),
        Field::Ip | Field::RegisterIp => Value::Text("127.0.0.1"),
        Field::Status => Value::Text(Status::Active.as_str()),
        Field::StatusCode => Value::Number(0),
        Field::GroupConfigStatus => Value::Text(SYNCED),
        Field::Version => Value::Text(&manager.version),
        Field::DateAdd => Value::At(manager.node.started_at),
        Field::LastKeepAlive => Value::At(NEVER_LATE),
        Field::Group
        | Field::ConfigSum
        | Field::MergedSum
        | Field::DisconnectionTime
        | Field::Labels
        | Field::LastEvent
        | Field::OfflineReason
        | Field::OfflineSince => Value::Missing,
        of_system => match &manager.node.system {
            Some(system) => system_value(&system.os, system.uname.as_ref().map(Uname::from), of_system),
            None => Value::Missing,
        },
    }
}

/// Name of the node of an agent that has none.
pub(super) const UNKNOWN_NODE: &str = "unknown";

const SYNCED: &str = "synced";
pub(super) const NOT_SYNCED: &str = "not synced";

fn agent_value<'a>(agent: &'a Agent, control: &'a Control, field: Field) -> Value<'a> {
    match field {
        Field::Id => Value::Id(agent.id),
        Field::Name => Value::Text(agent.name.as_str()),
        Field::Ip => Value::Text(agent.ip()),
        Field::RegisterIp => Value::Text(agent.address.as_str()),
        Field::Status => Value::Text(agent.shown_status().as_str()),
        Field::StatusCode => Value::Number(agent.status_code.number()),
        Field::GroupConfigStatus => Value::Text(if control.is_synced(agent) { SYNCED } else { NOT_SYNCED }),
        Field::DateAdd => Value::At(agent.registered_at),
        Field::NodeName => Value::Text(node_name(agent, control).unwrap_or(UNKNOWN_NODE)),
        Field::Group if agent.groups.is_empty() => Value::Missing,
        Field::Group => Value::Groups(&agent.groups),
        Field::LastKeepAlive => control.latest_keepalive(agent).map_or(Value::Missing, Value::At),
        Field::LastEvent => control.last_event(agent).map_or(Value::Missing, Value::At),
        Field::OfflineReason => Absence::of(agent).map_or(Value::Missing, |it| Value::Text(it.reason())),
        Field::OfflineSince => Absence::of(agent).map_or(Value::Missing, |it| Value::At(it.since(agent, control))),
        Field::DisconnectionTime => agent.disconnected_at().map_or(Value::Missing, Value::At),
        // Agents report to the node that owns them. Clients expect the field only after the first agent info.
        Field::Manager if agent.info.version.is_none() && agent.info.uname().is_none() => Value::Missing,
        Field::Manager => owner(agent, control).map_or(Value::Missing, |node| Value::Text(host_name(node))),
        // The agent info is read only for these fields, because it costs two more memory accesses for each row.
        Field::Version => text(&agent.info.version),
        Field::ConfigSum => text(&agent.info.config_sum),
        Field::MergedSum => text(&agent.info.merged_sum),
        Field::Labels => Labels::of(agent).map_or(Value::Missing, Value::Labels),
        of_system => system_value(&agent.info.os, agent.info.uname(), of_system),
    }
}

/// Returns the value of a field of the nested object `os`. Other fields have no value here.
pub(super) fn system_value<'a>(os: &'a OperatingSystem, uname: Option<Uname<'a>>, field: Field) -> Value<'a> {
    text(match field {
        Field::OsArch => &os.arch,
        Field::OsBuild => &os.build,
        Field::OsCodename => &os.codename,
        Field::OsMajor => &os.major,
        Field::OsMinor => &os.minor,
        Field::OsName => &os.name,
        Field::OsPlatform => &os.platform,
        Field::OsUname => return uname.filter(|uname| !uname.is_empty()).map_or(Value::Missing, Value::Uname),
        Field::OsVersion => &os.version,
        _ => return Value::Missing,
    })
}

/// Returns the name of the node that owns the agent, or owned it last.
pub(crate) fn node_name<'a>(agent: &Agent, control: &'a Control) -> Option<&'a str> {
    owner(agent, control).map(|node| node.name.as_str())
}

fn owner<'a>(agent: &Agent, control: &'a Control) -> Option<&'a Node> {
    agent.owner.and_then(|owner| control.node(owner))
}

fn text(text: &Option<ShortText>) -> Value<'_> {
    reported(text.as_ref()).map_or(Value::Missing, Value::Text)
}

/// Returns a text that an agent reported, unless it is missing or empty.
pub(super) fn reported(text: Option<&ShortText>) -> Option<&str> {
    text.map(ShortText::as_str).filter(|text| !text.is_empty())
}

/// A field value for serialization.
struct JsonValue<'a>(Field, Value<'a>);

impl Serialize for JsonValue<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match (self.1, self.0) {
            (Value::Missing, Field::Group) => serializer.collect_seq([PLACEHOLDER]),
            (Value::Missing, _) => serializer.serialize_str(PLACEHOLDER),
            (Value::Id(id), _) => serializer.collect_str(&id),
            (Value::Number(number), _) => serializer.serialize_u8(number),
            (Value::At(at), _) => serializer.collect_str(&ApiTimestamp::offset(at)),
            (Value::Text(text), _) => serializer.serialize_str(text),
            (Value::Uname(uname), _) => serializer.collect_str(&uname),
            (Value::Groups(names), _) => serializer.collect_seq(names.iter().map(GroupName::as_str)),
            (Value::Labels(labels), _) => serializer.collect_map(labels.to_map()),
        }
    }
}

/// Number of agents with the same values.
pub(crate) type Count = NonZeroU32;

/// An agent object with some of its fields. Fields without a value are left out. In counts, they have a placeholder.
pub(crate) struct Item<'a> {
    /// The agent.
    pub(crate) row: Row<'a>,
    /// Fields to write.
    pub(crate) fields: Fields,
    /// Number of agents with these values, in counts only.
    pub(crate) count: Option<Count>,
}

impl Item<'_> {
    fn values(&self, among: &'static [Field]) -> impl Iterator<Item = (Field, Value<'_>)> {
        let selected = among.iter().copied().filter(|field| self.fields.contains(*field));
        selected
            .map(|field| (field, self.row.value(field)))
            .filter(|(_, value)| self.count.is_some() || *value != Value::Missing)
    }
}

impl Serialize for Item<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        if self.values(Field::IN_OS).next().is_some() {
            map.serialize_entry("os", &Os(self))?;
        }
        for (field, value) in self.values(Field::OUTSIDE_OS) {
            map.serialize_entry(field.name(), &JsonValue(field, value))?;
        }
        if let Some(count) = self.count {
            map.serialize_entry("count", &count)?;
        }
        map.end()
    }
}

/// The nested object `os`.
struct Os<'a>(&'a Item<'a>);

impl Serialize for Os<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let leaf = |(field, value): (Field, _)| Some((field.os_leaf()?, JsonValue(field, value)));
        serializer.collect_map(self.0.values(Field::IN_OS).filter_map(leaf))
    }
}

#[cfg(test)]
mod tests {
    use muster_control::{Generation, LogIndex, NodeId, NodeSystem, Shared};

    use super::*;

    fn manager(system: Option<NodeSystem>) -> Manager {
        let node = Node {
            id: NodeId::new(1),
            name: "node-1".parse().unwrap(),
            generation: Generation::new(1),
            started_at: Timestamp::from_millis(1_709_994_123_000),
            lease_until: None,
            address: ShortText::truncated("192.0.2.1"),
            version: ShortText::truncated("0.1.0"),
            revision: LogIndex::new(1),
            draining_since: None,
            system: system.map(Shared::new),
            responses: None,
            restart: None,
            keeps: None,
            lease_changed_at: None,
            manager_restart: None,
        };
        Manager { node, version: "Wazuh v4.14.7".to_owned() }
    }

    #[test]
    fn agent_000_has_the_format_of_wazuh() {
        let os = OperatingSystem { platform: Some(ShortText::truncated("debian")), ..OperatingSystem::default() };
        let manager = manager(Some(NodeSystem { os, uname: Some(ShortText::truncated("Linux |siem |6.1")) }));
        let item = Item { row: Row::Manager(&manager), fields: Fields::ALL, count: None };
        let expected = serde_json::json!({
            "id": "000", "name": "node-1", "manager": "siem", "node_name": "node-1", "ip": "127.0.0.1",
            "registerIP": "127.0.0.1", "status": "active", "status_code": 0, "group_config_status": "synced",
            "version": "Wazuh v4.14.7", "dateAdd": "2024-03-09T14:22:03+00:00",
            "lastKeepAlive": "9999-12-31T23:59:59+00:00", "os": {"platform": "debian", "uname": "Linux |siem |6.1"},
        });
        assert_eq!(serde_json::to_value(&item).unwrap(), expected);
    }

    #[test]
    fn only_selected_fields_are_written() {
        let manager = manager(None);
        assert_eq!(manager.host_name(), "node-1", "the node has not reported its system");
        let fields = Fields::of(&[Field::Id, Field::OsName, Field::Name]);
        let item = Item { row: Row::Manager(&manager), fields, count: None };
        assert_eq!(serde_json::to_string(&item).unwrap(), r#"{"id":"000","name":"node-1"}"#);
    }
}
