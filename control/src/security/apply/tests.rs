mod api_keys;
mod import;
mod key_owners;
mod limits;
mod manager_denials;
mod objects;
mod rule_sources;
mod strict;
mod tokens;

use crate::base::{ObjectName, Refusal, RoleId, RuleId, RuleText, ShortText};
use crate::security::{PerObject, PolicyBody, SecurityChange, SecurityObject};
use crate::testing::Script;

fn name(text: &str) -> ObjectName {
    text.parse().expect("a name")
}

fn rule_text(text: &str) -> RuleText {
    text.parse().expect("a rule")
}

fn body(resource: &str) -> PolicyBody {
    let label = |text: &str| ShortText::truncated(text);
    PolicyBody { actions: vec![label("agent:read")], resources: vec![label(resource)], effect: label("allow") }
}

fn rule(script: &mut Script, text: &str) -> RuleId {
    let body = rule_text(&format!(r#"{{"FIND":{{"user":"{text}"}}}}"#));
    match &script.secure(SecurityChange::CreateRule(name(text), body, None)).expect("a new rule").done[..] {
        [SecurityObject::Rule { id, .. }] => *id,
        other => panic!("{other:?}"),
    }
}

fn refusals(result: &Result<PerObject, Refusal>) -> Vec<Refusal> {
    result.as_ref().expect("not refused as a whole").refused.iter().map(|refused| refused.refusal).collect()
}

fn policies_of(script: &Script, role: RoleId) -> Vec<u64> {
    script.control.security().role(role).expect("the role exists").policies.iter().map(|id| id.get()).collect()
}
