//! Alters the values of a golden line. The result is any change that a node decodes, which is more than the API permits.

use std::ops::Range;

use muster_control::{Change, Control};

use super::chance::Chance;
use super::templates::{TEMPLATES, Template};
use super::value::Value;

pub(super) const DAY: u64 = 86_400_000;

/// Numbers that stand for the present and the near future in golden lines.
pub(super) const GOLDEN_TIMES: Range<u64> = 1_700_000_000_000..1_800_000_000_000;

/// Texts that can replace each other. The first ones of each list occur in golden lines.
const SIMILAR_TEXTS: [&[&str]; 16] = [
    &["web", "db", "default", "lab"],
    &["web-01", "shop", "kiosk%07", "web-02", "Web-01", "db-01", "db-02", "mail", "laptop", "aa", "gate", "ns1", "ns2"],
    &["ops", "name", "python", "technical", "audit", "night", "guest", "build"],
    &["any", "10.0.0.0/8", "any", "any", "10.0.0.0/24", "10.0.0.7", "2001:db8::/32"],
    &["10.0.0.5", "10.0.0.6", "2001:db8::5"],
    &["Wazuh v4.14.7", "Wazuh v4.14.9", "Wazuh v4.13.0", "Wazuh v4.1.0", "Wazuh v3.13.0"],
    &["v4.14.9", "v4.13.0", "v5.0.0"],
    &["agent.conf", "rules/local.txt", "local.txt", "old.txt", "rules"],
    &["lists/a", "lists/b", "rules/a.xml", "decoders/a.xml"],
    &["agent:read", "agent:restart", "agent:delete", "agent:modify_group", "group:update_config", "security:update"],
    &["agent:id:001", "agent:group:web", "agent:id:*", "group:id:web", "group:id:*", "user:id:*", "*:*:*"],
    &["agent:*", "group:*", "*:*"],
    &[r#"{"FIND":{"username":"elastic"}}"#, r#"{"FIND":{"a":"b"}}"#, r#"{"MATCH":{"a":"b"}}"#, r#"{"FIND":{"c":1}}"#],
    &["allow", "deny"],
    &["firewall-drop0", "restart-wazuh0"],
    &["a", "web", "%b_0%", "10.0.0.0/24", "4.14", "12"],
];

const ODD_TEXTS: [&str; 12] = ["", " ", "*", ":", "%", "_", "/", ".", "|", "ß", "İ𝄞", "99999999999999999999"];

const ODD_NUMBERS: [u64; 12] =
    [100, 255, 1_000, 10_079, 65_535, 600_000, DAY, 99_999_999, (1 << 31) - 1, (1 << 32) - 1, u64::MAX / 2, u64::MAX];

/// Returns the change of a template with similar values, after some attempts to replace a value with any other one.
pub(super) fn vary(template: &Template, mutations: u64, control: &Control, chance: &mut Chance) -> Change {
    let mut value = template.value.clone();
    for _ in 0..mutations {
        let mut next = value.clone();
        // The first path is that of the variant, which stays.
        let path = chance.of(&next.paths()[1..]);
        mutate(next.at(&path).expect("the path exists"), template, &path, chance);
        if next.to_change().is_some() {
            value = next;
        }
    }
    let mut similar = value.clone();
    let ids = if template.name == "security" { security_ids(control) } else { Vec::new() };
    make_similar(&mut similar, control.clock().as_millis(), &ids, chance);
    similar.to_change().or_else(|| value.to_change()).expect("the value was checked")
}

/// Returns the ids of the users, roles, policies and rules that were added.
fn security_ids(control: &Control) -> Vec<u64> {
    let security = control.security();
    let ids = security.users().map(|user| user.id.get()).chain(security.roles().map(|role| role.id.get()));
    let ids = ids.chain(security.policies().map(|policy| policy.id.get()));
    ids.chain(security.rules().map(|rule| rule.id.get())).filter(|id| *id >= 100).collect()
}

fn make_similar(value: &mut Value, now: u64, security_ids: &[u64], chance: &mut Chance) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| make_similar(item, now, security_ids, chance)),
        Value::Number(time) if GOLDEN_TIMES.contains(time) => {
            *time = now + (*time - GOLDEN_TIMES.start) + chance.of(&[0, 0, 0, 1, 5_000, 600_000, 9 * DAY]);
        }
        Value::Number(id @ 100..110) if !chance.one_in(8) => chance.set(id, security_ids.iter().copied()),
        Value::Text(text) if !chance.one_in(4) => {
            if let Some(similar) = SIMILAR_TEXTS.iter().find(|similar| similar.contains(&text.as_str())) {
                *text = chance.of(similar).to_owned();
            }
        }
        Value::Bytes(content) if content.ends_with(b"\n") => *content = content.repeat(chance.of(&[1, 2, 3])),
        _ => {}
    }
}

fn mutate(value: &mut Value, template: &Template, path: &[usize], chance: &mut Chance) {
    match (chance.below(8), value) {
        (0, value) => *value = Value::Null,
        // The same field of another line of this kind.
        (1, value) => {
            let other = chance.pick(TEMPLATES.iter().filter(|other| other.variant == template.variant));
            chance.set(value, other.and_then(|other| other.value.clone().at(path).cloned()));
        }
        (2..5, value @ Value::Null) => *value = Value::Number(number(GOLDEN_TIMES.start, chance)),
        (2, value) | (_, value @ (Value::Null | Value::Other(_))) => *value = any_value(chance),
        (_, Value::Bool(flag)) => *flag = !*flag,
        (_, Value::Number(old)) => *old = number(*old, chance),
        (_, Value::Negative(old)) => *old = chance.of(&[-1, -43_200, -86_399, 50_400, i32::MIN.into()]),
        (_, Value::Text(text)) => {
            let kept: String = text.chars().take(chance.below(2 * text.len() as u64) as usize).collect();
            *text = kept + &chance.of(&ODD_TEXTS).repeat(chance.of(&[1, 1, 2, 31, 127, 250]));
        }
        (3, Value::Bytes(bytes)) => bytes.resize(chance.of(&[0, 1, 5_000]), b'x'),
        (_, Value::Bytes(bytes)) => {
            if let Some(byte) = chance.pick(bytes) {
                *byte = chance.below(256) as u8;
            }
        }
        (3, Value::Array(items)) => items.retain(|_| chance.one_in(2)),
        (4, Value::Array(items)) => items.push(any_value(chance)),
        (_, Value::Array(items)) => items.extend_from_within(..),
    }
}

fn number(old: u64, chance: &mut Chance) -> u64 {
    match chance.below(5) {
        0 => chance.below(3),
        1 => chance.below(16),
        2 => chance.of(&[old.wrapping_add(1), old.wrapping_sub(1), old / 2]),
        _ => chance.of(&ODD_NUMBERS),
    }
}

/// Returns any part of any golden line.
fn any_value(chance: &mut Chance) -> Value {
    let mut whole = chance.pick(TEMPLATES.iter()).expect("there are golden lines").value.clone();
    let path = chance.of(&whole.paths());
    whole.at(&path).expect("the path exists").clone()
}
