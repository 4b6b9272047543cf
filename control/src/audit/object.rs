//! Finds the audit records that name an object.

use std::str::FromStr;

use crate::audit::{AuditRecord, AuditSubject, SubjectKind as Kind};
use crate::base::{AgentId, CommandId, LogIndex, ShortText};
use crate::security::ApiKeyLabel;

/// Object that audit records name. Its text is a kind with an id or a name, such as `agent 001` or `role readonly`.
///
/// Objects can be renamed, and a record without typed fields contains either the id or the name. Therefore look both up
/// with [`AuditObject::resolved_in`] before the search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditObject {
    pub(super) kind: Kind,
    /// Id in the form that records contain.
    pub(super) id: Option<String>,
    pub(super) name: Option<String>,
    /// Whether the text has the name. Otherwise another object that had this name is not meant.
    pub(super) is_named: bool,
}

/// The text names no object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected an object such as 'agent 001', 'group web', 'user ops', 'role readonly', 'command 17' or 'node 2'")]
pub struct NotAnAuditObject;

/// Objects of one kind in the target of a record.
struct Mention<'a> {
    kind: Kind,
    /// Whether the items are ids. Otherwise they are names.
    has_ids: bool,
    /// Items, separated by blanks.
    items: &'a str,
}

impl FromStr for AuditObject {
    type Err = NotAnAuditObject;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (kind, object) = text.trim().split_once(' ').ok_or(NotAnAuditObject)?;
        let object = object.trim_start();
        if kind != "file" && object.contains(char::is_whitespace) {
            return Err(NotAnAuditObject);
        }
        let number = object.parse::<u64>().ok().map(|number| number.to_string());
        let name = Some(object.to_owned());
        let (kind, id, name) = match kind {
            "agent" => match object.parse::<AgentId>() {
                Ok(id) => (Kind::Agent, Some(id.to_string()), None),
                Err(_) => (Kind::Agent, None, name),
            },
            "group" => (Kind::Group, None, name),
            "user" => (Kind::User, number, name),
            "role" => (Kind::Role, number, name),
            "policy" => (Kind::Policy, number, name),
            "rule" => (Kind::Rule, number, name),
            "file" => (Kind::File, None, name),
            "api_key" => (Kind::ApiKey, name.clone(), name),
            "token" => (Kind::Token, name, None),
            "command" if number.is_some() => (Kind::Command, number, None),
            "node" if number.is_some() => (Kind::Node, number, None),
            "node" => (Kind::Node, None, name),
            _ => return Err(NotAnAuditObject),
        };
        Ok(Self { kind, is_named: name.is_some(), id, name })
    }
}

impl AuditObject {
    /// Returns whether a record names the object. That includes the API key of its request.
    pub fn is_in(&self, record: &AuditRecord) -> bool {
        let Some(facts) = record.facts() else {
            return self.is_named_by(record.index, record.change.as_str(), record.target.as_str());
        };
        let agent = self.id.as_ref().filter(|_| self.kind == Kind::Agent).and_then(|id| id.parse::<AgentId>().ok());
        let has_agent = |(first, last): &(AgentId, AgentId)| agent.is_some_and(|id| (*first..=*last).contains(&id));
        let is_key = |key: &ApiKeyLabel| self.is(&AuditSubject::with_id(Kind::ApiKey, key.id, Some(key.name.as_str())));
        facts.objects.iter().any(|object| self.is(object))
            || facts.api_key.as_ref().is_some_and(is_key)
            || facts.more_agents.iter().any(has_agent)
    }

    fn is(&self, object: &AuditSubject) -> bool {
        let is_same = |own: &Option<String>, theirs: &Option<ShortText>| {
            own.is_some() && own.as_deref() == theirs.as_ref().map(ShortText::as_str)
        };
        let has_name = (self.is_named || object.id.is_none()) && is_same(&self.name, &object.name);
        object.kind == self.kind && (has_name || is_same(&self.id, &object.id))
    }

    /// Returns whether a record without typed fields names the object. `index`, `change` and `target` are fields of the record.
    ///
    /// A record of a long list names only its first 16 items. Changes of all agents, of a group or of a node do not name
    /// the agents.
    fn is_named_by(&self, index: LogIndex, change: &str, target: &str) -> bool {
        let is_new_command = ["issue_command", "roll_out"].contains(&change);
        if self.kind == Kind::Command && is_new_command {
            // The id of a command is the log index of the change that issued it.
            return self.id.as_ref().is_some_and(|id| id.parse::<CommandId>() == Ok(CommandId::new(index.get())));
        }
        mentions(change, target).into_iter().flatten().any(|mention| {
            let identifier = if mention.has_ids { &self.id } else { &self.name };
            mention.kind == self.kind && identifier.as_ref().is_some_and(|identifier| mention.has(identifier))
        })
    }
}

impl<'a> Mention<'a> {
    fn ids(kind: Kind, items: &'a str) -> Option<Self> {
        Some(Self { kind, has_ids: true, items })
    }

    fn names(kind: Kind, items: &'a str) -> Option<Self> {
        Some(Self { kind, has_ids: false, items })
    }

    fn has(&self, identifier: &str) -> bool {
        // A long list ends with a number, such as `and 4 more`.
        let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let cut = self.items.strip_suffix(" more").and_then(|items| items.rsplit_once(" and "));
        let items = cut.filter(|(_, further)| is_number(further)).map_or(self.items, |(items, _)| items);
        items.split(' ').any(|item| item == identifier)
    }
}

/// Returns the objects in the target of a record. The texts are those of `words.rs`.
fn mentions<'a>(change: &str, target: &'a str) -> [Option<Mention<'a>>; 2] {
    let parts = |separator: &str| target.split_once(separator).unwrap_or((target, ""));
    match change {
        "issue_command" | "roll_out" => [recipients(target), None],
        "steer_command" => [Mention::ids(Kind::Command, parts(" ").1), None],
        "drain_node" => [Mention::ids(Kind::Node, parts(",").0), None],
        "enroll_agent" | "enroll_agents" => [Mention::names(Kind::Agent, target), None],
        "reenroll_agent" => [Mention::ids(Kind::Agent, parts(" from ").0), None],
        "assign_group" => {
            let (agents, group) = parts(" to ");
            [Mention::ids(Kind::Agent, agents), Mention::names(Kind::Group, group)]
        }
        "unassign_group" | "leave_groups" => {
            let (agents, groups) = parts(" from ");
            [Mention::ids(Kind::Agent, agents), Mention::names(Kind::Group, groups)]
        }
        "create_group" | "remove_groups" => [Mention::names(Kind::Group, target), None],
        "put_group_file" | "remove_group_file" => [Mention::names(Kind::Group, parts("/").0), None],
        "create_user" | "rehash" | "revoke_tokens" | "import_security" => [Mention::names(Kind::User, target), None],
        "set_password" | "remove_users" => [Mention::ids(Kind::User, target), None],
        "set_run_as" => [Mention::ids(Kind::User, parts(" ").0), None],
        "link_roles" => [Mention::ids(Kind::User, parts(" to ").1), None],
        "unlink_roles" => [Mention::ids(Kind::User, parts(" from ").1), None],
        // All other changes of agents begin with their ids.
        other if other.ends_with("_agent") || other.ends_with("_agents") => [Mention::ids(Kind::Agent, target), None],
        _ => [None, None],
    }
}

/// Returns the recipients of a command, such as those of `restart: group web`.
fn recipients(target: &str) -> Option<Mention<'_>> {
    let (_, recipients) = target.rsplit_once(": ")?;
    let (first, others) = recipients.split_once(' ').unwrap_or((recipients, ""));
    match first {
        "group" | "groups" => Mention::names(Kind::Group, others),
        "node" | "nodes" => Mention::ids(Kind::Node, others),
        _ => Mention::ids(Kind::Agent, recipients),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{AgentSet, FeatureLevel};
    use crate::group::AssignGroup;
    use crate::log::Change;
    use crate::security::SecurityChange;
    use crate::testing::{Script, enrollment};

    /// Returns the changes of the records that name an object, the oldest first.
    fn found(script: &Script, object: &str) -> Vec<String> {
        let object = object.parse::<AuditObject>().expect("an object").resolved_in(&script.control);
        let mut records = script.control.audit_log();
        records.retain(|record| object.is_in(record));
        records.iter().rev().map(|record| record.change.to_string()).collect()
    }

    #[test]
    fn records_are_found_by_the_id_and_by_the_name_of_an_object() {
        // Records of level 5 have only a text.
        for level in [FeatureLevel::MANAGER_HOSTS, FeatureLevel::NEWEST] {
            let mut script = Script::at_level(level).with_first_user();
            let user = script.user("ops");
            script.secure(SecurityChange::SetPassword(user, ShortText::truncated("hash"))).expect("a new password");
            script.apply_by("wazuh", Change::EnrollAgent(enrollment("web-01")));
            script.apply_by("wazuh", Change::EnrollAgent(enrollment("web-02")));
            script.apply_by("wazuh", Change::CreateGroup("web".parse().expect("a name")));
            let (agents, group) = (AgentSet::Only(vec![AgentId::new(1)]), "web".parse().expect("a name"));
            script.apply_by("wazuh", Change::AssignGroup(AssignGroup { agents, group, replace: false }));

            for object in ["user ops", "user 100"] {
                assert_eq!(found(&script, object), ["create_user", "set_password"], "{object}");
            }
            for object in ["agent 001", "agent 1", "agent web-01"] {
                assert_eq!(found(&script, object), ["enroll_agent", "assign_group"], "{object}");
            }
            assert_eq!(found(&script, "agent web-02"), ["enroll_agent"]);
            assert_eq!(found(&script, "group web"), ["create_group", "assign_group"]);
            assert!(found(&script, "group we").is_empty());
        }
    }

    #[test]
    fn each_kind_of_record_names_its_objects() {
        for (object, change, target) in [
            ("agent 002", "remove_agents", "001 002 and 4 more"),
            ("agent 002", "reenroll_agent", "002 from 10.0.0.5"),
            ("agent 002", "roll_out", "upgrade to v4.14.7: 001 002"),
            ("agent 002", "leave_groups", "002 from web db"),
            ("group db", "leave_groups", "002 from web db"),
            ("group db", "put_group_file", "db/agent.conf"),
            ("group db", "issue_command", "restart: groups web db"),
            ("user 100", "link_roles", "1 2 to 100"),
            ("user 100", "unlink_roles", "all from 100"),
            ("user 100", "set_run_as", "100 true"),
            ("user b", "import_security", "a b c"),
            ("command 17", "roll_out", "restart: all"),
            ("command 9", "steer_command", "pause 9"),
            ("node 2", "drain_node", "node 2, not any more"),
            ("node 2", "issue_command", "restart: node 2"),
        ] {
            let object: AuditObject = object.parse().expect("an object");
            assert!(object.is_named_by(LogIndex::new(17), change, target), "{object:?}: {change} {target}");
        }
    }

    #[test]
    fn id_of_another_object_kind_does_not_match() {
        for (object, change, target) in [
            ("agent 400", "remove_agents", "001 002 and 400 more"),
            ("agent 002", "issue_command", "restart: group 002"),
            ("group 002", "issue_command", "restart: 002"),
            ("command 9", "issue_command", "restart: all"),
            ("user 1", "link_roles", "1 2 to 100"),
            ("node 2", "remove_users", "2"),
        ] {
            let object: AuditObject = object.parse().expect("an object");
            assert!(!object.is_named_by(LogIndex::new(17), change, target), "{object:?}: {change} {target}");
        }
    }

    #[test]
    fn an_object_has_a_kind_and_a_name() {
        for text in ["", "agent", "agent ", "web", "team red", "user a b", "command restart"] {
            assert_eq!(text.parse::<AuditObject>(), Err(NotAnAuditObject), "{text:?}");
        }
    }
}
