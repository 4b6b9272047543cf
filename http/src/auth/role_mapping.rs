//! Rules that give roles to `run_as` logins and to single sign-on (`docs/reference/wazuh-api.md`, section 1.14).
//!
//! [`muster_wazuh::role_rule`] defines the syntax.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use muster_control::{RoleId, Rule, RuleSource, Security, User, UserId};
use muster_net::LogThrottle;
use muster_wazuh::role_rule::{EvaluationBudget, RuleExpression, Unusable};
use serde_json::{Map, Value};

/// The user `wazuh-wui`, with which the dashboard logs in. The reserved rules apply only to it.
const DASHBOARD: UserId = UserId::new(2);

/// Shortest time between two warnings about rules.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The rules could not be evaluated in time.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the role mapping rules were not evaluated in time")]
pub(crate) struct OutOfTime;

/// Returns the roles that the rules give to a `run_as` login, sorted by id. A rule that exceeds its evaluation limit
/// does not match, so it cannot block the other rules.
///
/// # Errors
/// If the evaluation does not end before `until`.
pub(crate) fn roles_for(
    security: &Security,
    user: &User,
    context: &Map<String, Value>,
    until: Instant,
) -> Result<Vec<RoleId>, OutOfTime> {
    roles_by(security, |rule| is_for(rule, user.id), context, until)
}

/// Like [`roles_for`], for the claims of an ID token. The reserved rules do not apply.
///
/// # Errors
/// If the evaluation does not end before `until`.
pub(crate) fn roles_for_person(
    security: &Security,
    claims: &Map<String, Value>,
    until: Instant,
) -> Result<Vec<RoleId>, OutOfTime> {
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
    Ok(roles)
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
