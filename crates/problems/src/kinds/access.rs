//! Role mappings that two kinds of login can reach, and API keys that expire soon.

use muster_control::{ApiKey, Millis, Resource, Timestamp};

use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::{Object, Problem, Severity, id_of};
use crate::time_format::iso;

/// Largest number of mappings that the problem names.
const NAMED: usize = 10;

/// Longest time between the warning about an API key and its expiry: 14 days.
const KEY_WARNING: Millis = Millis::from_secs(14 * 86_400);

/// Lifetime below which a key is meant to expire: 2 days.
const TEMPORARY_KEY: Millis = Millis::from_secs(2 * 86_400);

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "mapping_without_source",
        meaning: "A role mapping applies both to single sign-on and to run_as logins, which supply their own claims.",
        severity: "warning",
        subject: Subject::Security,
        find: |facts| Vec::from_iter(without_source(facts)),
        advice: Advice {
            action: "Set the sources",
            steps: &[step(
                "Set the mapping's source to sso if it is for your identity provider, or to run_as if it is for the Wazuh dashboard. Affected users have to log in again.",
                "muster role-mappings change NAME --source sso",
            )],
            page: None,
        },
        manual: "docs/operations/single-sign-on.md#set-it-up",
        titles: ["Role mapping {} has no source", "{} role mappings have no source"],
        pace: Pace::Spaced,
        released: None,
        alert: None,
    },
    Kind {
        name: "expiring_api_key",
        meaning: "An API key is in the last quarter of its lifetime, and expires within 14 days. Keys issued for less than two days are ignored.",
        severity: "warning",
        subject: Subject::Security,
        find: expiring_keys,
        advice: Advice {
            action: "Rotate the key",
            steps: &[
                step(
                    "Log in as the key's owner, create a new key with the same permissions, and switch the script to the new key.",
                    "muster api-keys create NEW_NAME --lifetime 90d --allow GRANT",
                ),
                step("Revoke the old key.", "muster api-keys revoke NAME"),
            ],
            page: Some("settings/api-keys"),
        },
        manual: "docs/guide/automation.md#rotate-or-revoke-a-key",
        titles: ["API key {} expires soon", "{} API keys expire soon"],
        pace: Pace::Spaced,
        released: None,
        alert: None,
    },
];

/// Returns the readable mappings that both kinds of login can reach, as one problem.
fn without_source(facts: &Facts<'_>) -> Option<Problem> {
    let rules = facts.has_single_sign_on.then(|| facts.control.security().rules_of_both_sources())?;
    let readable = rules.filter(|rule| facts.reader.security.allows(Resource::Rule(rule.id)));
    let names: Vec<&str> = readable.map(|rule| rule.name.as_str()).collect();
    let listed = names.chunks(NAMED).next()?.join(", ");
    let more = if names.len() > NAMED { " and others" } else { "" };
    let detail = format!(
        "These role mappings apply both to single sign-on and to run_as logins: {listed}{more}. A run_as login supplies its own claims, so it can obtain the roles that these mappings grant. Restrict each mapping to one source: muster role-mappings change NAME --source sso, or --source run_as."
    );
    let objects = names.iter().map(|name| Object::new(id_of(name), name, None)).collect();
    Some(Problem::of(objects, Severity::Warning, None, detail))
}

fn expiring_keys(facts: &Facts<'_>) -> Vec<Problem> {
    let problem = |key: &ApiKey| {
        let lifetime = key.expires_at.since(key.created_at);
        let since = Timestamp::from_millis(key.expires_at.as_millis() - KEY_WARNING.get().min(lifetime.get() / 4));
        if lifetime < TEMPORARY_KEY || facts.now < since || key.is_expired(facts.now) || !facts.reader.reads_key(key) {
            return None;
        }
        let name = format!("{} of {}", key.label.name, key.owner);
        let detail = format!("API key {name} expires at {}. Rotate or revoke it.", iso(key.expires_at));
        Some(Problem::new(key.created_in.get(), &name, Severity::Warning, Some(since), detail))
    };
    facts.control.security().api_keys().filter_map(problem).collect()
}
