//! Converts the body of `POST /v1/commands` to a change.

use std::collections::BTreeSet;

use muster_api::commands::{self as api, NewCommand, NewCommandKind, PackageType, Targets, UpgradeTo};
use muster_control::{
    AgentVersion, CommandKind, FailureThreshold, GroupName, IssueCommand, Millis, NodeName, Offline, PackageKind,
    RollOut, RolloutPlan, Selector, Shared, Timestamp, Upgrade, UserName,
};

use crate::request::agent_argument::AgentArgument;
use crate::request::format;
use crate::request::params::Segment as _;
use crate::request::query::shown;
use crate::response::problem::Problem;
use crate::response::timestamp;
use crate::routes::agents::filter::Filter;
use crate::routes::commands::upgrades::RequestedRelease;

/// Default time between the start of a command and its deadline: one hour. A large rollout gets more.
pub(super) const SEND_WITHIN: Millis = Millis::from_secs(3_600);

/// The same for an upgrade to Wazuh 5.x: one day. It is usually for all agents, and a node sends few packages at a time.
const MIGRATE_WITHIN: Millis = Millis::from_secs(86_400);

/// Longest time until the deadline: 30 days. Until the deadline, every node stores the deliveries.
pub(super) const MAX_DURATION: Millis = Millis::from_secs(30 * 86_400);

/// Maximum number of groups or nodes in a selector, including duplicates.
const NAMES_LIMIT: usize = 1_000;

fn release(upgrade: &UpgradeTo, manager: AgentVersion) -> Result<Upgrade, Problem> {
    let version = upgrade.version.as_deref();
    if version.is_some_and(|text| !(format::VERSION.accepts)(text)) {
        return Err(Problem::schema("upgrade.version must have the form v4.14.9"));
    }
    let kind = upgrade.package_type.map(|package_type| match package_type {
        PackageType::Deb => PackageKind::Deb,
        PackageType::Rpm => PackageKind::Rpm,
    });
    RequestedRelease::new(version, upgrade.force, kind)?.under_or_wazuh_5(manager).map(Upgrade::Release)
}

/// Parses a number of failures, or a percentage.
///
/// # Errors
/// If it is out of range.
pub(in crate::routes) fn failure_threshold(threshold: &api::FailureThreshold) -> Result<FailureThreshold, Problem> {
    let parsed = match threshold {
        api::FailureThreshold::Count(count) => (*count > 0).then_some(FailureThreshold::Count(*count)),
        api::FailureThreshold::Percent(share) => percent(share).map(FailureThreshold::Percent),
    };
    let wrong =
        || Problem::schema("stop_after_failures must be a positive number, or a percentage from \"1%\" to \"100%\"");
    parsed.ok_or_else(wrong)
}

fn percent(share: &str) -> Option<u8> {
    let number = share.strip_suffix('%').filter(|number| number.bytes().all(|byte| byte.is_ascii_digit()))?;
    number.parse().ok().filter(|percent| (1..=100).contains(percent))
}

/// Target agents of the request.
pub(super) enum TargetSpec {
    /// A selector that is resolved when the change is applied.
    Selector(Selector),
    /// Listed agents, which need not exist.
    Listed(Vec<AgentArgument>),
    /// Agents that match a query, and its text.
    Query(Box<Filter>, String),
}

/// Converts the request to a change at the time `now`, for this version of the manager. The selector is resolved
/// later.
///
/// # Errors
/// If the request is invalid.
pub(super) fn to_change(
    body: NewCommand,
    issuer: &UserName,
    manager: AgentVersion,
    now: Timestamp,
) -> Result<(RollOut, TargetSpec), Problem> {
    let (kind, upgrade) = match (body.kind, &body.upgrade) {
        (NewCommandKind::Restart, None) => (CommandKind::Restart, None),
        (NewCommandKind::Reconnect, None) => (CommandKind::Reconnect, None),
        (NewCommandKind::Upgrade, Some(upgrade)) => {
            (CommandKind::Upgrade, Some(Shared::new(release(upgrade, manager)?)))
        }
        _ => return Err(Problem::schema("upgrade is required for kind upgrade, and invalid otherwise")),
    };
    let migrates = upgrade.as_ref().is_some_and(|upgrade| upgrade.installs_wazuh_5());
    let plan = plan(&body, now, if migrates { MIGRATE_WITHIN } else { SEND_WITHIN })?;
    let unresolved = Selector::Agents(Vec::new());
    let order = IssueCommand::new(kind, unresolved, Some(issuer.clone()), plan.deadline.since(now));
    Ok((RollOut { issue: IssueCommand { upgrade, ..order }, plan }, targets(body.selector)?))
}

fn plan(body: &NewCommand, now: Timestamp, send_within: Millis) -> Result<RolloutPlan, Problem> {
    if body.max_in_flight == Some(0) || body.canary == Some(0) {
        return Err(Problem::schema("max_in_flight and canary must be at least 1 if they are set"));
    }
    let not_before = body.not_before.as_deref().map(timestamp::read).transpose()?;
    let deadline = body.deadline.as_deref().map(timestamp::read).transpose()?;
    let deadline = deadline.unwrap_or(not_before.unwrap_or(now).max(now).plus(send_within));
    // Whether the deadline has passed is checked when the change is applied. A client that repeats a request with
    // its idempotency key then still receives the first result.
    if not_before.is_some_and(|begin| deadline <= begin) {
        return Err(Problem::schema("the deadline must be after not_before"));
    }
    if deadline.since(now).get() > MAX_DURATION.get() {
        return Err(Problem::schema("the deadline must be at most 30 days from now"));
    }
    Ok(RolloutPlan {
        max_in_flight: body.max_in_flight,
        stop_after: body.stop_after_failures.as_ref().map(failure_threshold).transpose()?,
        canaries: body.canary.unwrap_or(0),
        not_before,
        deadline,
        offline: match body.offline {
            Some(api::Offline::Wait) => Offline::Wait,
            _ => Offline::Fail,
        },
        windows: None,
    })
}

fn targets(selector: Targets) -> Result<TargetSpec, Problem> {
    let Targets { all, agents, groups, nodes, q } = selector;
    match (all, agents, groups, nodes, q) {
        (Some(true), None, None, None, None) => Ok(TargetSpec::Selector(Selector::All)),
        (None, Some(agents), None, None, None) => {
            non_empty(agents)?.iter().map(|text| agent(text)).collect::<Result<_, _>>().map(TargetSpec::Listed)
        }
        (None, None, Some(groups), None, None) => {
            Ok(TargetSpec::Selector(Selector::Groups(names(groups, GroupName::parse)?)))
        }
        (None, None, None, Some(nodes), None) => Ok(TargetSpec::Selector(Selector::Nodes(names(nodes, node)?))),
        (None, None, None, None, Some(query)) => Ok(TargetSpec::Query(Box::new(Filter::of_query(&query)?), query)),
        _ => Err(Problem::schema(
            "the selector must have exactly one of the fields all (true), agents, groups, nodes and q",
        )),
    }
}

fn agent(text: &str) -> Result<AgentArgument, Problem> {
    text.parse().map_err(|cause| Problem::schema(format!("body: selector.agents: '{}': {cause}", shown(text))))
}

fn non_empty(list: Vec<String>) -> Result<Vec<String>, Problem> {
    if list.is_empty() { Err(Problem::schema("a list in the selector must not be empty")) } else { Ok(list) }
}

/// Parses names, sorts them and removes duplicates.
fn names<T: Ord>(list: Vec<String>, parse: impl Fn(&str) -> Result<T, Problem>) -> Result<Vec<T>, Problem> {
    if list.len() > NAMES_LIMIT {
        return Err(Problem::schema("a selector may have at most 1000 groups or nodes"));
    }
    let names: BTreeSet<T> = non_empty(list)?.iter().map(|name| parse(name)).collect::<Result<_, _>>()?;
    Ok(names.into_iter().collect())
}

fn node(name: &str) -> Result<NodeName, Problem> {
    let name = if (format::NAMES.accepts)(name) { name.parse().ok() } else { None };
    name.ok_or_else(|| Problem::schema("the selector contains an invalid node name"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const NOW: Timestamp = Timestamp::from_secs(1_800_000_000); // 2027-01-15T08:00:00Z

    const MANAGER: AgentVersion = AgentVersion::new(4, 14, 7);

    fn read(body: Value) -> Option<RolloutPlan> {
        let issuer = "wazuh".parse().unwrap();
        let body: NewCommand = serde_json::from_value(body).ok()?;
        to_change(body, &issuer, MANAGER, NOW).ok().map(|(roll_out, _)| roll_out.plan)
    }

    fn with(name: &str, value: Value) -> Option<RolloutPlan> {
        let mut body = json!({"kind": "restart", "selector": {"all": true}});
        body[name] = value;
        read(body)
    }

    #[test]
    fn default_rollout_has_no_limits_and_lasts_an_hour() {
        let plan = with("kind", json!("reconnect")).unwrap();
        let (max_in_flight, stop_after, not_before, offline) = (None, None, None, Offline::Fail);
        let deadline = NOW.plus(SEND_WITHIN);
        assert_eq!(
            plan,
            RolloutPlan { max_in_flight, stop_after, canaries: 0, not_before, deadline, offline, windows: None }
        );
    }

    #[test]
    fn a_failure_threshold_is_a_count_or_a_percentage() {
        let threshold = |value: Value| with("stop_after_failures", value).and_then(|plan| plan.stop_after);
        assert_eq!(threshold(json!(5)), Some(FailureThreshold::Count(5)));
        assert_eq!(threshold(json!("5%")), Some(FailureThreshold::Percent(5)));
        for wrong in [json!(0), json!(-1), json!(1.5), json!("0%"), json!("101%"), json!("+5%"), json!("5"), json!([])]
        {
            assert_eq!(threshold(wrong.clone()), None, "{wrong}");
        }
    }

    #[test]
    fn the_deadline_is_after_the_start_and_within_30_days() {
        let window = |not_before: &str, deadline: &str| {
            let body =
                json!({"kind": "restart", "selector": {"all": true}, "not_before": not_before, "deadline": deadline});
            read(body).map(|plan| plan.deadline.since(plan.not_before.unwrap()).get())
        };
        assert_eq!(window("2027-01-15T09:00:00Z", "2027-01-15T10:30:00.5+01:00"), Some(1_800_500));
        assert!(window("2020-01-01T00:00:00Z", "2027-02-01T00:00:00Z").is_some());
        assert!(window("2020-01-01T00:00:00Z", "2027-01-15T08:00:00Z").is_some(), "the deadline may have passed");
        for (begin, end) in [
            ("2027-01-15T09:00:00Z", "2027-01-15T09:00:00Z"),
            ("2027-01-15T09:00:00Z", "2027-02-15T08:00:00Z"),
            ("2027-01-15 09:00", "2027-01-16T00:00:00Z"),
            ("1960-01-15T09:00:00Z", "2027-01-16T00:00:00Z"),
        ] {
            assert_eq!(window(begin, end), None, "{begin} to {end}");
        }
        assert_eq!(
            with("not_before", json!("2027-01-15T09:00:00Z")).unwrap().deadline,
            NOW.plus(Millis::from_secs(7_200))
        );
    }

    #[test]
    fn a_selector_has_exactly_one_valid_field() {
        let selector = |value: Value| with("selector", value).is_some();
        for one in [
            json!({"agents": ["001", "99999999999", "web-01"]}),
            json!({"groups": ["a", "b"]}),
            json!({"nodes": ["n-1"]}),
            json!({"nodes": vec!["n-1"; NAMES_LIMIT]}),
            json!({"q": "id=001"}),
        ] {
            assert!(selector(one.clone()), "{one}");
        }
        for wrong in [
            json!({}),
            json!("all"),
            json!({"all": false}),
            json!({"all": true, "agents": ["001"]}),
            json!({"agents": []}),
            json!({"agents": ["1"]}),
            json!({"agents": [1]}),
            json!({"agents": "001"}),
            json!({"groups": ["a b"]}),
            json!({"nodes": ["a b"]}),
            json!({"nodes": [""]}),
            json!({"groups": vec!["a"; NAMES_LIMIT + 1]}),
            json!({"nodes": vec!["n-1"; NAMES_LIMIT + 1]}),
            json!({"q": ""}),
            json!({"q": "id"}),
            json!({"q": ["id=001"]}),
            json!({"q": "id=001", "agents": ["001"]}),
        ] {
            assert!(!selector(wrong.clone()), "{wrong}");
        }
    }

    #[test]
    fn duplicate_names_in_a_selector_are_removed() {
        let named = json!({"kind": "restart", "selector": {"groups": ["b", "a", "b"]}});
        let body: NewCommand = serde_json::from_value(named).unwrap();
        let selection = to_change(body, &"wazuh".parse().unwrap(), MANAGER, NOW).ok().map(|(_, selection)| selection);
        let [a, b] = ["a", "b"].map(|name| GroupName::parse(name).ok().unwrap());
        assert!(matches!(selection, Some(TargetSpec::Selector(Selector::Groups(groups))) if groups == [a, b]));
    }

    #[test]
    fn only_an_upgrade_names_a_release() {
        let read = |kind: &str, upgrade: Value| {
            let body = json!({"kind": kind, "selector": {"all": true}, "upgrade": upgrade});
            read(body).is_some()
        };
        assert!(read("upgrade", json!({})) && read("upgrade", json!({"version": "4.9.0", "package_type": "rpm"})));
        assert!(read("upgrade", json!({"version": "4.99.0", "force": true})));
        assert!(read("upgrade", json!({"version": "5.0.0"})), "the manager need not be as new");
        for (kind, upgrade) in [
            ("upgrade", json!(null)),
            ("upgrade", json!({"version": "4.99.0"})),
            ("upgrade", json!({"version": "new"})),
            ("restart", json!({})),
        ] {
            assert!(!read(kind, upgrade.clone()), "{kind}: {upgrade}");
        }
    }

    #[test]
    fn invalid_and_unknown_fields_are_refused() {
        for (name, value) in [
            ("kind", json!("active_response")),
            ("kind", json!(null)),
            ("max_in_flight", json!(0)),
            ("max_in_flight", json!("5")),
            ("canary", json!(0)),
            ("canary", json!(-1)),
            ("offline", json!("maybe")),
            ("force", json!(true)),
        ] {
            assert!(with(name, value.clone()).is_none(), "{name}: {value}");
        }
        assert!(with("offline", json!("wait")).is_some_and(|plan| plan.offline == Offline::Wait));
        assert!(with("offline", json!(null)).is_some_and(|plan| plan.offline == Offline::Fail));
        let wrong = json!({"kind": "restart", "selector": {"all": true}, "offline": true});
        let refusal = serde_json::from_value::<NewCommand>(wrong).err().unwrap().to_string();
        assert!(refusal.contains("expected \"fail\" or \"wait\", found true"), "{refusal}");
        assert!(read(json!({"kind": "restart"})).is_none());
    }
}
