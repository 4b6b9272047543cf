//! The tables of `policies.toml`, `roles.toml` and `retention.toml`.

use std::collections::BTreeSet;

use muster_api::config::{ConfigFinding, ConfigKind};
use muster_control::{ConfigPart, Control, GroupName, ObjectName, PolicyBody, RetentionPolicy, ShortText};

use super::configuration::Declared;
use super::findings::Place;
use super::table::{Table, TableText, Value};
use crate::routes::agents::retention::DEFAULT_PERCENT;
use crate::routes::security::policy_json;

/// A policy that is not reserved.
pub(super) struct Policy {
    pub(super) name: ObjectName,
    pub(super) body: PolicyBody,
}

impl Declared for Policy {
    const PART: ConfigPart = ConfigPart::Policies;
    const KEYS: &'static [&'static str] = &["effect", "actions", "resources"];
    const COMMENT: &'static str =
        "# One table for each policy, with effect, actions and resources. Built-in policies are not listed.\n";

    fn kind() -> ConfigKind {
        ConfigKind::Policy
    }

    fn of_cluster(control: &Control) -> Vec<Self> {
        let own = control.security().policies().filter(|policy| !policy.id.is_reserved());
        own.map(|policy| Self { name: policy.name.clone(), body: policy.body.clone() }).collect()
    }

    fn read(name: &str, table: &Table, _: &Control) -> Result<Self, ConfigFinding> {
        let effect = |value: &Value| match value.text()?.to_lowercase().as_str() {
            effect @ ("allow" | "deny") => Ok(ShortText::truncated(effect)),
            _ => Err("expected \"allow\" or \"deny\"".to_owned()),
        };
        let actions = table.list("actions", |text, _| {
            policy_json::action(text).map_err(|_| format!("'{text}' is not an action such as agent:read"))
        })?;
        let resources = table.list("resources", |text, _| {
            policy_json::resource(text).map_err(|_| format!("'{text}' is not a resource such as agent:group:web"))
        })?;
        let body = PolicyBody {
            actions: actions.ok_or_else(|| table.lacks("actions"))?,
            resources: resources.ok_or_else(|| table.lacks("resources"))?,
            effect: table.get("effect", effect)?.ok_or_else(|| table.lacks("effect"))?,
        };
        let (items, pairs) = (PolicyBody::LIMIT, PolicyBody::PAIRS_LIMIT);
        if body.actions.len().max(body.resources.len()) > items || body.pairs() > pairs {
            let message = format!(
                "a policy may have at most {items} actions, {items} resources and {pairs} pairs of them: split it"
            );
            return Err(table.place.finding(message));
        }
        Ok(Self { name: table.name(name)?, body })
    }

    fn name(&self) -> &str {
        self.name.as_str()
    }

    fn write(&self, text: &mut TableText) {
        text.value("effect", if self.body.allows() { "allow" } else { "deny" });
        text.list("actions", &self.body.actions);
        text.list("resources", &self.body.resources);
    }
}

/// A role that is not reserved.
pub(super) struct Role {
    pub(super) name: ObjectName,
    /// Policies in their order, with their lines in a directory.
    pub(super) policies: Vec<(ObjectName, Option<usize>)>,
}

impl Declared for Role {
    const PART: ConfigPart = ConfigPart::Roles;
    const KEYS: &'static [&'static str] = &["policies"];
    const COMMENT: &'static str = "# One table for each role, with its policies. A later policy takes precedence. Built-in roles are not listed.\n";

    fn kind() -> ConfigKind {
        ConfigKind::Role
    }

    fn of_cluster(control: &Control) -> Vec<Self> {
        let security = control.security();
        let own = security.roles().filter(|role| !role.id.is_reserved());
        own.map(|role| {
            let policies = role.policies.iter().filter_map(|policy| security.policy(*policy));
            Self { name: role.name.clone(), policies: policies.map(|policy| (policy.name.clone(), None)).collect() }
        })
        .collect()
    }

    fn read(name: &str, table: &Table, _: &Control) -> Result<Self, ConfigFinding> {
        let mut listed = BTreeSet::new();
        let policies = table.list("policies", |text, place: &Place| {
            let policy = text.parse::<ObjectName>().map_err(|error| format!("{text}: {error}"))?;
            if listed.insert(policy.clone()) {
                Ok((policy, place.line))
            } else {
                Err(format!("{text} is listed twice"))
            }
        })?;
        Ok(Self { name: table.name(name)?, policies: policies.ok_or_else(|| table.lacks("policies"))? })
    }

    fn name(&self) -> &str {
        self.name.as_str()
    }

    fn write(&self, text: &mut TableText) {
        text.list("policies", self.policies.iter().map(|(policy, _)| policy));
    }
}

impl Declared for RetentionPolicy {
    const PART: ConfigPart = ConfigPart::Retention;
    const KEYS: &'static [&'static str] = &["disconnected_for", "never_connected_for", "max_percent"];
    const COMMENT: &'static str = "# One table for each retention policy, with the name of its group, or [all].\n\
        # Optional keys: disconnected_for, never_connected_for, max_percent.\n";

    fn kind() -> ConfigKind {
        ConfigKind::Retention
    }

    fn of_cluster(control: &Control) -> Vec<Self> {
        control.retention().states().map(|state| state.policy.clone()).collect()
    }

    fn read(name: &str, table: &Table, _: &Control) -> Result<Self, ConfigFinding> {
        let limit = |value: &Value| match value.duration()? {
            limit if limit.get() > 0 => Ok(limit),
            _ => Err("expected a positive duration".to_owned()),
        };
        let percent = |value: &Value| {
            let percent = u8::try_from(value.number()?).ok().filter(|percent| (1..=100).contains(percent));
            percent.ok_or_else(|| "expected 1 to 100".to_owned())
        };
        Ok(Self {
            group: if name == "all" { None } else { Some(table.name(name)?) },
            disconnected_for: table.get("disconnected_for", limit)?,
            never_connected_for: table.get("never_connected_for", limit)?,
            max_percent: table.get("max_percent", percent)?.unwrap_or(DEFAULT_PERCENT),
        })
    }

    fn name(&self) -> &str {
        self.group.as_ref().map_or("all", GroupName::as_str)
    }

    fn write(&self, text: &mut TableText) {
        for (key, limit) in
            [("disconnected_for", self.disconnected_for), ("never_connected_for", self.never_connected_for)]
        {
            if let Some(limit) = limit {
                text.value(key, limit.to_short_text());
            }
        }
        text.value("max_percent", self.max_percent);
    }
}
