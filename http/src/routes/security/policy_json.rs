//! Parser for policies (`docs/internals/wazuh-api.md`, section 2.20).

use muster_control::{PolicyBody, ShortText};
use serde_json::{Map, Value};

use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Maximum number of resources that `&` combines.
const MOST_PARTS: usize = 2;

/// Reason why a policy is invalid.
pub(crate) enum BadPolicy {
    /// The request violates the schema.
    Schema(Problem),
    /// The whole request is refused.
    Refused(Problem),
    /// The policy is malformed. The response lists this as a failure of the policy.
    Malformed,
}

/// Parses a policy. Names of actions, kinds of resources and the effect are converted to lower case. Their meaning is
/// not checked.
///
/// # Errors
/// If the policy is invalid.
pub(crate) fn read_policy(policy: &Map<String, Value>) -> Result<PolicyBody, BadPolicy> {
    let (actions, resources) = (texts(policy, "actions")?, texts(policy, "resources")?);
    let effect = policy.get("effect").and_then(Value::as_str).ok_or_else(|| schema("effect", "a text"))?;
    if policy.len() > 3 {
        return Err(BadPolicy::Malformed);
    }
    if actions.len() * resources.len() > PolicyBody::PAIRS_LIMIT {
        let most = PolicyBody::PAIRS_LIMIT;
        let problem = format!("body: policy: more than {most} pairs of an action and a resource");
        return Err(BadPolicy::Schema(Problem::schema(problem)));
    }
    Ok(PolicyBody {
        actions: actions.into_iter().map(action).collect::<Result<_, _>>()?,
        resources: resources.into_iter().map(resource).collect::<Result<_, _>>()?,
        effect: label(effect.to_lowercase())?,
    })
}

fn texts<'a>(policy: &'a Map<String, Value>, name: &str) -> Result<Vec<&'a str>, BadPolicy> {
    let items = policy.get(name).and_then(Value::as_array);
    let texts = items.and_then(|items| items.iter().map(Value::as_str).collect::<Option<Vec<_>>>());
    let texts = texts.ok_or_else(|| schema(name, "a list of texts"))?;
    if texts.len() > PolicyBody::LIMIT {
        return Err(schema(name, &format!("a list of at most {} strings", PolicyBody::LIMIT)));
    }
    Ok(texts)
}

fn schema(name: &str, what: &str) -> BadPolicy {
    BadPolicy::Schema(Problem::schema(format!("body: policy: {name} must be {what}")))
}

/// Parses an action: `word:word`.
pub(crate) fn action(text: &str) -> Result<ShortText, BadPolicy> {
    match text.split_once(':') {
        Some((subject, verb)) if is_word(subject) && is_word(verb) => label(text.to_lowercase()),
        _ => Err(BadPolicy::Malformed),
    }
}

/// Parses a resource: `type:attribute:value`, or two of these combined by `&`.
pub(crate) fn resource(text: &str) -> Result<ShortText, BadPolicy> {
    let parts: Vec<String> = text.split('&').map(part).collect::<Option<_>>().ok_or(BadPolicy::Malformed)?;
    if parts.len() > MOST_PARTS {
        return Err(BadPolicy::Refused(Problem::refused(ErrorCode::PolicyResources)));
    }
    label(parts.join("&"))
}

fn part(text: &str) -> Option<String> {
    let (kind, rest) = text.split_once(':')?;
    let (attribute, value) = rest.split_once(':')?;
    let is_value = !value.is_empty() && !value.chars().any(|c| c.is_whitespace() || c.is_control());
    let is_one = [kind, attribute].into_iter().all(|name| name == "*" || is_word(name)) && is_value;
    is_one.then(|| format!("{}:{}:{value}", kind.to_lowercase(), attribute.to_lowercase()))
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
}

fn label(text: String) -> Result<ShortText, BadPolicy> {
    text.parse().map_err(|_| BadPolicy::Malformed)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(policy: &Value) -> Result<PolicyBody, BadPolicy> {
        read_policy(policy.as_object().unwrap())
    }

    fn with(actions: &[&str], resources: &[&str]) -> Value {
        json!({"actions": actions, "resources": resources, "effect": "allow"})
    }

    #[test]
    fn names_are_written_in_lower_case_and_values_are_not() {
        let policy =
            json!({"actions": ["Agent:READ"], "resources": ["Agent:Group:Web&NODE:id:One"], "effect": "Maybe"});
        let body = read(&policy).unwrap_or_else(|_| panic!("{policy}"));
        let label = |text: &str| text.parse::<ShortText>().unwrap();
        assert_eq!(body.actions, [label("agent:read")]);
        assert_eq!(body.resources, [label("agent:group:Web&node:id:One")]);
        assert_eq!(body.effect, label("maybe"));
    }

    #[test]
    fn unknown_actions_and_resources_are_accepted() {
        let resources =
            ["*:*:*", "rule:file:0010-rules.xml", "nope:nope:*", "agent:*:*", "agent:id:001&agent:group:web"];
        assert!(read(&with(&["nope:nope", "active-response:command"], &resources)).is_ok());
        assert!(read(&with(&[], &[])).is_ok());
        assert!(read(&with(&vec!["a:b"; 64], &vec!["a:b:c"; 1_024])).is_ok());
    }

    #[test]
    fn malformed_policies_differ_from_schema_errors() {
        let mut fourth = with(&["agent:read"], &["agent:id:*"]);
        fourth["name"] = json!("x");
        let long = format!("agent:id:{}", "x".repeat(1_024));
        for malformed in [
            fourth,
            with(&["agent"], &[]),
            with(&["agent:read:all"], &[]),
            with(&["*:*"], &[]),
            with(&["agent:"], &[]),
            with(&[], &["agent:id"]),
            with(&[], &["*:*"]),
            with(&[], &["agent:id:"]),
            with(&[], &["agent:id:0 1"]),
            with(&[], &["agent:id:001&group"]),
            with(&[], &[&long]),
        ] {
            assert!(matches!(read(&malformed), Err(BadPolicy::Malformed)), "{malformed}");
        }
        for none in [
            json!({}),
            json!({"actions": [], "resources": []}),
            json!({"actions": [1], "resources": [], "effect": "allow"}),
            json!({"actions": "agent:read", "resources": [], "effect": "allow"}),
            json!({"actions": [], "resources": [], "effect": true}),
            with(&vec!["a:b"; 1_025], &[]),
            with(&vec!["a:b"; 65], &vec!["a:b:c"; 1_024]),
        ] {
            assert!(matches!(read(&none), Err(BadPolicy::Schema(_))), "{none}");
        }
        let three = with(&[], &["agent:id:1&agent:id:2&agent:id:3"]);
        assert!(matches!(read(&three), Err(BadPolicy::Refused(_))));
    }
}
