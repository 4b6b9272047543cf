//! A rule without extensions selects the agents that a list with the same `q` has.

use muster_control::SetGroupRule;

use super::*;
use crate::routes::groups::rule::compile;

/// Fields of rules, with values that are near to those of the agents.
const FIELDS: &[(&[&str], &[&str])] = &[
    (&["name"], &["web-1", "WEB", "w_b", "w%1", "d'_1", "db_1", "debian"]),
    (
        &["ip", "registerIP"],
        &["any", "10.0.", "10.0.0.1", "::ffff:10.0.0.1", "10.0.0.0/8", "2001:0db8:", "2001:db8:0::2"],
    ),
    (&["version"], &["4.9", "v4.10.0", "Wazuh v4.14.7", "v4.1"]),
    (&["os.version", "os.major", "os.minor", "os.build"], &["12", "12.0", "9", "04", "22", "19045"]),
    (&["os.platform", "os.name", "os.arch", "os.codename"], &["debian", "WIN", "e", "x86_64", "bookworm", "Debian 12"]),
    (&["os.uname"], &["web-1 |6", "linux |host", "É", "%smp"]),
];

fn clause() -> impl Strategy<Value = String> {
    let field = one_of(FIELDS).prop_flat_map(|(names, values)| {
        (one_of(names), prop_oneof![8 => one_of(values), 1 => Just("null"), 1 => Just("all")])
    });
    let (operator, quote) = (one_of(&["=", "!=", "<", ">", "~", "~"][..]), one_of(&["", "", "`"][..]));
    (field, operator, quote)
        .prop_map(|((name, value), operator, quote)| format!("{name}{operator}{quote}{value}{quote}"))
        .prop_filter("a condition of both languages", |text| compile(text).is_ok_and(|rule| !rule.is_extended()))
}

fn rule() -> impl Strategy<Value = String> {
    clause().prop_recursive(3, 8, 3, |part| {
        (prop::collection::vec(part, 2..4), one_of(&[";", ","][..]), any::<bool>()).prop_map(
            |(parts, separator, is_enclosed)| {
                if is_enclosed { format!("({})", parts.join(separator)) } else { parts.join(separator) }
            },
        )
    })
}

/// Returns the report of a system whose fields all differ.
fn whole_system() -> Step {
    let [name, version, major, minor, codename, build, platform, arch] =
        ["Debian 12", "22.04", "22", "04", "bookworm", "19045", "debian", "x86_64"]
            .map(|text| Some(ShortText::truncated(text)));
    let os = Shared::new(OperatingSystem { name, version, major, minor, codename, build, platform, arch });
    Step::Report(Box::new(AgentInfo { os, ..AgentInfo::default() }))
}

/// Returns the ids that `GET /agents?q=` lists, without agent 000.
fn listed(control: &Control, rule: &str) -> Vec<u32> {
    let encoded = rule.bytes().fold("q=".to_owned(), |text, byte| format!("{text}%{byte:02X}"));
    let ((mut ids, _), _) = results(control, &IndexCache::default(), &scope(SCOPES[0]), &encoded);
    ids.retain(|id| *id != 0);
    ids
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn members_are_the_agents_that_the_query_lists(
        steps in prop::collection::vec((one_of(IDS), prop_oneof![8 => step(), 1 => Just(whole_system())]), 80..160),
        rules in prop::collection::vec(rule(), 16),
    ) {
        let mut control = cluster();
        let groups: Vec<GroupName> = (0..rules.len()).map(|number| format!("rule-{number}").parse().unwrap()).collect();
        // Each rule is applied to the agents that exist, and then follows their changes.
        let mut unset = groups.iter().zip(&rules);
        for (number, (id, step)) in steps.into_iter().enumerate() {
            take_step(&mut control, id, step);
            if number % 5 == 0 && let Some((group, rule)) = unset.next() {
                apply(&mut control, Change::CreateGroup(group.clone()));
                let set = SetGroupRule { group: group.clone(), rule: Some(compile(rule).unwrap()) };
                apply(&mut control, Change::from_bytes(&Change::SetGroupRule(set).to_bytes()).unwrap());
            }
        }
        for (group, rule) in groups.iter().zip(&rules) {
            let members: Vec<u32> = control.agents().in_group(group).map(AgentId::get).collect();
            prop_assert_eq!(members, listed(&control, rule), "{}", rule);
        }
    }
}
