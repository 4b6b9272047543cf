//! Rules that give roles to `run_as` logins and to single sign-on (`docs/reference/wazuh-api.md`, section 1.14).
//!
//! [`muster_wazuh::role_rule`] defines the syntax.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use muster_control::{RoleId, Rule, RuleId, RuleSource, Security, ShortText, User, UserId};
use muster_net::LogThrottle;
use muster_wazuh::role_rule::{Anchoring, EvaluationBudget, RuleExpression, Unusable};
use serde_json::{Map, Value};

/// The user `wazuh-wui`, with which the dashboard logs in. The reserved rules apply only to it.
const DASHBOARD: UserId = UserId::new(2);

/// Shortest time between two warnings about rules.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Time that a login may take to find the rules whose patterns match only a prefix.
const PREFIX_CHECK_TIMEOUT: Duration = Duration::from_millis(200);

/// The rules could not be evaluated in time.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the role mapping rules were not evaluated in time")]
pub(crate) struct OutOfTime;

/// Returns the roles that the rules give to a `run_as` login, sorted by id. A rule that exceeds its evaluation limit
/// does not match, so it cannot block the other rules. `person` is only for the log.
///
/// # Errors
/// If the evaluation does not end before `until`.
pub(crate) fn roles_for(
    security: &Security,
    (user, person): (&User, &str),
    context: &Map<String, Value>,
    until: Instant,
) -> Result<Vec<RoleId>, OutOfTime> {
    roles_by(security, |rule| is_for(rule, user.id), (user.name.as_str(), person), context, until)
}

/// Like [`roles_for`], for the claims of an ID token. The reserved rules do not apply.
///
/// # Errors
/// If the evaluation does not end before `until`.
pub(crate) fn roles_for_person(
    security: &Security,
    user: &str,
    claims: &Map<String, Value>,
    until: Instant,
) -> Result<Vec<RoleId>, OutOfTime> {
    roles_by(security, |rule| rule.applies_to(RuleSource::Sso), (user, ""), claims, until)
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
    (user, person): (&str, &str),
    context: &Map<String, Value>,
    until: Instant,
) -> Result<Vec<RoleId>, OutOfTime> {
    let (mut judged, mut roles) = (BTreeMap::new(), Vec::new());
    for role in security.roles() {
        for rule in role.rules.iter().filter_map(|id| security.rule(*id)).filter(|rule| applies(rule)) {
            let is_met = match judged.get(&rule.id) {
                Some(is_met) => *is_met,
                None => is_met(rule, context, &EvaluationBudget::new(until))?,
            };
            judged.insert(rule.id, is_met);
            if is_met {
                roles.push(role.id);
                break;
            }
        }
    }
    let until = until.min(Instant::now() + PREFIX_CHECK_TIMEOUT);
    for (rule, is_met) in differing_from_prefixes(security, judged, context, until) {
        let (rule_id, rule, person) = (rule.id.get(), rule.name.as_str(), ShortText::truncated(person));
        let person = person.as_str();
        if is_met {
            tracing::warn!(
                rule_id,
                rule,
                user,
                person,
                "role mapping gives its roles, because a negated pattern matches only a prefix"
            );
        } else {
            tracing::warn!(
                rule_id,
                rule,
                user,
                person,
                "role mapping gives no role, because its pattern matches only a prefix"
            );
        }
    }
    Ok(roles)
}

/// Returns the judged rules that would have the opposite result if patterns matched prefixes, as they did up to version
/// 0.5.0. Each has its actual result. The search is only for the log, so it skips the rules that are left at `until`.
fn differing_from_prefixes<'a>(
    security: &'a Security,
    judged: BTreeMap<RuleId, bool>,
    context: &Map<String, Value>,
    until: Instant,
) -> Vec<(&'a Rule, bool)> {
    let with_prefixes = |rule: &Rule| {
        let budget = EvaluationBudget::with_anchoring(until, Anchoring::Prefix);
        let body = serde_json::from_str(rule.body.as_str()).ok().filter(|_| budget.lasts())?;
        let is_met = RuleExpression::read(&body, &budget).ok()?.is_met_by(context);
        (!budget.is_over() && !budget.is_spent()).then_some(is_met)
    };
    let rules = judged.into_iter().filter_map(|(id, is_met)| Some((security.rule(id)?, is_met)));
    rules.filter(|(rule, is_met)| rule.body.as_str().contains("\"r'") && with_prefixes(rule) == Some(!is_met)).collect()
}

fn is_for(rule: &Rule, user: UserId) -> bool {
    rule.applies_to(RuleSource::RunAs) && (!rule.id.is_reserved() || user == DASHBOARD)
}

fn is_met(rule: &Rule, context: &Map<String, Value>, budget: &Rc<EvaluationBudget>) -> Result<bool, OutOfTime> {
    if !budget.lasts() {
        return Err(OutOfTime);
    }
    let read = serde_json::from_str(rule.body.as_str()).map_err(|_| Unusable::Unknown);
    match read.and_then(|body| RuleExpression::read(&body, budget)) {
        Ok(demand) => {
            let is_met = demand.is_met_by(context);
            if budget.is_over() {
                return Err(OutOfTime);
            }
            if budget.is_spent() {
                warn_throttled(rule, "role mapping rule exceeds its evaluation limit, it gives no role");
            }
            Ok(is_met && !budget.is_spent())
        }
        Err(Unusable::OutOfTime) => Err(OutOfTime),
        Err(Unusable::Unknown) => {
            warn_throttled(rule, "invalid role mapping rule, it gives no role");
            Ok(false)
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
    use muster_control::{Change, ChangeId, Control, Entry, FeatureLevel, SecurityChange, Timestamp};
    use serde_json::json;

    use super::*;

    #[test]
    fn rules_that_depend_on_a_prefix_are_found_for_the_log() {
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        let rules = [
            ("lost", json!({"FIND": {"groups": "r'wazuh-admin'"}})),
            ("gained", json!({"NOT": {"FIND": {"groups": "r'wazuh-'"}}})),
            ("kept", json!({"FIND": {"groups": "r'wazuh-.*'"}})),
        ];
        for ((name, body), id) in rules.into_iter().zip(1..) {
            let create = SecurityChange::CreateRule(name.parse().unwrap(), body.to_string().parse().unwrap(), None);
            let (index, change) = (control.index().next(), Change::Security(create));
            let change_id = ChangeId::new([id; 16]);
            control.apply(&Entry { index, timestamp: Timestamp::default(), change_id, fingerprint: 0, change });
        }
        let (context, until) = (json!({"groups": ["wazuh-admin-trainees"]}), Instant::now() + Duration::from_secs(60));
        let (context, security) = (context.as_object().unwrap(), control.security());
        let judge = |rule: &Rule| (rule.id, is_met(rule, context, &EvaluationBudget::new(until)).unwrap());
        let found = differing_from_prefixes(security, security.rules().map(judge).collect(), context, until);
        let found: Vec<_> = found.into_iter().map(|(rule, is_met)| (rule.name.as_str(), is_met)).collect();
        assert_eq!(found, [("lost", false), ("gained", true)]);
    }
}
