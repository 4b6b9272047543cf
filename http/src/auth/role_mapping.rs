//! Rules that give roles to `run_as` logins and to single sign-on (`docs/internals/wazuh-api.md`, section 1.14).
//!
//! [`muster_wazuh::role_rule`] defines the syntax.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use muster_control::{ObjectName, Role, RoleId, Rule, RuleSource, Security, User, UserId};
use muster_net::LogThrottle;
use muster_wazuh::role_rule::{EvaluationBudget, RuleExpression, Unusable};
use serde_json::{Map, Value};

use crate::response::problem::Problem;

/// The user `wazuh-wui`, with which the dashboard logs in. The reserved rules apply only to it.
const DASHBOARD: UserId = UserId::new(2);

/// Shortest time between two warnings about rules.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Reason why the roles of a login are unknown.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MappingError {
    /// The deadline has passed.
    #[error("the role mapping rules were not evaluated in time")]
    OutOfTime,
    /// A rule has no result, and its role denies something. Without the role, the login could get more than intended.
    #[error(
        "the login is refused, because the role mapping {rule} {fault}, and its role {role} may restrict you. \
         Ask an administrator to correct the mapping"
    )]
    Undecided { rule: ObjectName, role: ObjectName, fault: RuleFault },
}

impl From<MappingError> for Problem {
    fn from(error: MappingError) -> Self {
        match error {
            MappingError::OutOfTime => Self::unavailable(error.to_string()),
            MappingError::Undecided { .. } => Self::roles_unknown(error.to_string()),
        }
    }
}

/// Reason why a rule has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RuleFault {
    #[error("is invalid")]
    Invalid,
    #[error("exceeds its evaluation limit")]
    TooExpensive,
}

/// Whether a rule matches a context.
type Verdict = Result<bool, RuleFault>;

/// Returns the roles that the rules give to a `run_as` login, sorted by id. A rule without a result gives no role.
///
/// # Errors
/// If the evaluation does not end before `until`, or if it remains unknown whether the login has a role with a denial.
pub(crate) fn roles_for(
    security: &Security,
    user: &User,
    context: &Map<String, Value>,
    until: Instant,
) -> Result<Vec<RoleId>, MappingError> {
    roles_by(security, |rule| is_for(rule, user.id), context, until)
}

/// Like [`roles_for`], for the claims of an ID token. The reserved rules do not apply.
///
/// # Errors
/// Those of [`roles_for`].
pub(crate) fn roles_for_person(
    security: &Security,
    claims: &Map<String, Value>,
    until: Instant,
) -> Result<Vec<RoleId>, MappingError> {
    roles_by(security, |rule| rule.applies_to(RuleSource::Sso), claims, until)
}

/// Returns the keys, at any depth, of the rules for single sign-on. It skips the rules that are left at `until`.
pub(crate) fn keys_for_people(security: &Security, until: Instant) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for rule in security.linked_rules(RuleSource::Sso).take_while(|_| Instant::now() < until) {
        let mut open: Vec<Value> = serde_json::from_str(rule.body.as_str()).into_iter().collect();
        while let Some(value) = open.pop() {
            match value {
                Value::Object(fields) => {
                    keys.extend(fields.keys().cloned());
                    open.extend(fields.into_values());
                }
                Value::Array(items) => open.extend(items),
                _ => {}
            }
        }
    }
    keys
}

fn roles_by(
    security: &Security,
    applies: impl Fn(&Rule) -> bool,
    context: &Map<String, Value>,
    until: Instant,
) -> Result<Vec<RoleId>, MappingError> {
    let (mut judged, mut roles) = (BTreeMap::new(), Vec::new());
    for role in security.roles() {
        let mut undecided = None;
        for rule in role.rules.iter().filter_map(|id| security.rule(*id)).filter(|rule| applies(rule)) {
            let verdict = match judged.get(&rule.id) {
                Some(verdict) => *verdict,
                None => evaluate(rule, context, &EvaluationBudget::new(until))?,
            };
            judged.insert(rule.id, verdict);
            match verdict {
                Ok(true) => {
                    roles.push(role.id);
                    undecided = None;
                    break;
                }
                Ok(false) => {}
                Err(fault) => undecided = undecided.or(Some((rule, fault))),
            }
        }
        if let Some((rule, fault)) = undecided.filter(|_| has_denial(security, role)) {
            return Err(MappingError::Undecided { rule: rule.name.clone(), role: role.name.clone(), fault });
        }
    }
    Ok(roles)
}

fn is_for(rule: &Rule, user: UserId) -> bool {
    rule.applies_to(RuleSource::RunAs) && (!rule.id.is_reserved() || user == DASHBOARD)
}

/// Returns whether a role can take permissions away, either from an earlier role or from the black mode.
fn has_denial(security: &Security, role: &Role) -> bool {
    role.policies.iter().filter_map(|id| security.policy(*id)).any(|policy| !policy.body.allows())
}

fn evaluate(rule: &Rule, context: &Map<String, Value>, budget: &Rc<EvaluationBudget>) -> Result<Verdict, MappingError> {
    if !budget.lasts() {
        return Err(MappingError::OutOfTime);
    }
    let read = serde_json::from_str(rule.body.as_str()).map_err(|_| Unusable::Unknown);
    match read.and_then(|body| RuleExpression::read(&body, budget)) {
        Ok(demand) => {
            let is_met = demand.is_met_by(context);
            if budget.is_over() {
                return Err(MappingError::OutOfTime);
            }
            if budget.is_spent() {
                warn_throttled(rule, "role mapping rule exceeds its evaluation limit, it gives no role");
                return Ok(Err(RuleFault::TooExpensive));
            }
            Ok(Ok(is_met))
        }
        Err(Unusable::OutOfTime) => Err(MappingError::OutOfTime),
        Err(Unusable::Unknown) => {
            warn_throttled(rule, "invalid role mapping rule, it gives no role");
            Ok(Err(RuleFault::Invalid))
        }
    }
}

/// Logs a warning about a rule. One limit applies to all rules, because every login evaluates them.
fn warn_throttled(rule: &Rule, what: &str) {
    static THROTTLE: LazyLock<LogThrottle> = LazyLock::new(|| LogThrottle::new(LOG_INTERVAL));
    if let Some(suppressed) = THROTTLE.pass(Instant::now().into()) {
        tracing::warn!(rule_id = rule.id.get(), rule = rule.name.as_str(), suppressed, "{what}");
    }
}

#[cfg(test)]
mod tests {
    use muster_control::{
        Change, ChangeId, Control, Entry, FeatureLevel, PolicyBody, SecurityChange, ShortText, Timestamp,
    };
    use serde_json::json;

    use super::*;

    fn apply(control: &mut Control, change: SecurityChange) {
        let (index, change) = (control.index().next(), Change::Security(change));
        let change_id = ChangeId::new(u128::from(index.get()).to_be_bytes());
        control.apply(&Entry { index, timestamp: Timestamp::default(), change_id, fingerprint: 0, change });
    }

    /// Returns the number of roles of a single sign-on, if these rules give the role `limited` with one policy.
    fn count_roles(effect: &str, rules: &[&Value], claims: &Value) -> Result<usize, MappingError> {
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        let [actions, resources] = ["agent:restart", "agent:id:001"].map(|text| vec![ShortText::truncated(text)]);
        let body = PolicyBody { actions, resources, effect: ShortText::truncated(effect) };
        apply(&mut control, SecurityChange::CreatePolicy("restart".parse().unwrap(), body));
        apply(&mut control, SecurityChange::CreateRole("limited".parse().unwrap()));
        let role = control.security().roles().last().unwrap().id;
        let policy = control.security().policies().last().unwrap().id;
        apply(&mut control, SecurityChange::LinkPolicies(role, vec![policy], None));
        for (number, body) in rules.iter().enumerate() {
            let (name, body) = (format!("rule-{number}").parse().unwrap(), body.to_string().parse().unwrap());
            apply(&mut control, SecurityChange::CreateRule(name, body, None));
            let rule = control.security().rules().last().unwrap().id;
            apply(&mut control, SecurityChange::LinkRules(role, vec![rule]));
        }
        let until = Instant::now() + Duration::from_secs(60);
        roles_for_person(control.security(), claims.as_object().unwrap(), until).map(|roles| roles.len())
    }

    #[test]
    fn undecided_denial_refuses_a_single_sign_on() {
        let claims = json!({"name": "ann", "groups": "a".repeat(100 << 10)});
        let (yes, no) = (json!({"MATCH": {"name": "ann"}}), json!({"MATCH": {"name": "bob"}}));
        let expensive = json!({"MATCH": {"groups": "r'[a-z]{3000}'"}});
        let invalid = json!({"MATCH": {"groups": "r'contractors"}});
        for (part, fault) in [(expensive, RuleFault::TooExpensive), (invalid, RuleFault::Invalid)] {
            for rule in [&part, &json!({"NOT": part})] {
                let (name, role) = ("rule-0".parse().unwrap(), "limited".parse().unwrap());
                let refusal = MappingError::Undecided { rule: name, role, fault };
                assert_eq!(count_roles("deny", &[rule, &no], &claims), Err(refusal), "{rule}");
                assert_eq!(count_roles("deny", &[rule, &yes], &claims), Ok(1), "another rule gives the role: {rule}");
                assert_eq!(count_roles("allow", &[rule], &claims), Ok(0), "the role restricts nothing: {rule}");
            }
        }
    }
}
