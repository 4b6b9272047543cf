use proptest::prelude::*;

use super::*;

/// Some fields of an agent.
#[derive(Default)]
struct Agent {
    id: u64,
    name: &'static str,
    version: Option<&'static str>,
    groups: &'static [&'static str],
    /// Seconds since the Unix epoch.
    seen: Option<u64>,
    lost: Option<u64>,
}

impl FieldSource<&'static str> for Agent {
    fn any(&self, field: &'static str, mut holds: impl FnMut(FieldValue<'_>) -> bool) -> bool {
        match field {
            "id" => holds(FieldValue::Number(self.id)),
            "name" => holds(FieldValue::Text(self.name)),
            "version" | "release" => self.version.is_some_and(|text| holds(FieldValue::Text(text))),
            "group" => self.groups.iter().any(|name| holds(FieldValue::Text(name))),
            "seen" => self.seen.is_some_and(|secs| holds(FieldValue::At(Timestamp::from_secs(secs)))),
            "lost" => self.lost.is_some_and(|secs| holds(FieldValue::At(Timestamp::from_secs(secs)))),
            _ => panic!("{field}"),
        }
    }
}

/// 2024-03-09T12:00:00Z
const NOON: u64 = 1_709_985_600;
const HOUR: u64 = 3_600;

const AGENTS: [Agent; 4] = [
    Agent {
        id: 1,
        name: "web-1",
        version: Some("Wazuh v4.14.7"),
        groups: &["default", "Web"],
        seen: Some(NOON),
        lost: None,
    },
    Agent {
        id: 2,
        name: "DB-1",
        version: Some("Wazuh v4.9.0"),
        groups: &["default"],
        seen: Some(NOON - 2 * HOUR),
        lost: Some(NOON - HOUR),
    },
    Agent { id: 10, name: "new", version: None, groups: &[], seen: None, lost: None },
    Agent {
        id: 21,
        name: "a (b)",
        version: Some("Wazuh v3.13.2"),
        groups: &["database"],
        seen: Some(NOON - 48 * HOUR),
        lost: None,
    },
];

fn field(name: &str) -> Option<(&'static str, FieldType)> {
    let fields = [
        ("id", FieldType::Number),
        ("name", FieldType::Text),
        ("version", FieldType::Text),
        ("release", FieldType::Version), // the same value
        ("group", FieldType::List),
        ("seen", FieldType::Date),
        ("lost", FieldType::Seconds),
    ];
    fields.into_iter().find(|(known, _)| *known == name)
}

#[test]
fn versions_are_compared_by_their_numbers() {
    let none: [u64; 0] = [];
    for (text, expected) in [
        ("release<Wazuh v4.12.0", &[2, 21][..]),
        ("release<v4.9.0", &[21]),
        ("release>4.9", &[1]),
        ("release=4.9.0", &[2]),
        ("release=WAZUH V4.9.0", &[2]),
        ("release!=v4.9.0", &[1, 21]),
        ("release~4.1", &[1]),
        ("release<nothing", &none),
        ("release=null", &[10]),
    ] {
        assert_eq!(found(text), *expected, "{text}");
    }
}

fn parse(text: &str) -> Result<Option<Database<&'static str>>, Problem> {
    Database::parse(text, field)
}

#[track_caller]
fn found(text: &str) -> Vec<u64> {
    let conditions = parse(text).unwrap_or_else(|problem| panic!("{text}: {problem:?}"));
    let holds = |agent: &&Agent| conditions.as_ref().is_none_or(|c| c.hold(*agent, Timestamp::from_secs(NOON + 60)));
    AGENTS.iter().filter(holds).map(|agent| agent.id).collect()
}

#[test]
fn clauses_match_as_documented() {
    let (none, all): ([u64; 0], [u64; 4]) = ([], [1, 2, 10, 21]);
    for (text, expected) in [
        // Numbers in different formats.
        ("id=1", &[1][..]),
        ("id=001", &[1]),
        ("id!=1", &[2, 10, 21]),
        ("id<5", &[1, 2]),
        ("id>1.5", &[2, 10, 21]),
        ("id~1", &[1, 10, 21]),
        ("id~_0", &[10]),
        ("id~a", &none),
        ("id=a", &none),
        ("id!=a", &all),
        ("id<a", &all),
        ("id>a", &none),
        ("id<1e999", &all),
        // Texts, without regard to case.
        ("name=WEB-1", &[1]),
        ("name=web'1", &[1]),
        ("name=web\"1", &[1]),
        ("name=web%", &none),
        ("name!=web-1", &[2, 10, 21]),
        ("name~b-", &[1, 2]),
        ("name~w%1", &[1]),
        ("name~n_w", &[10]),
        ("name<db-2", &[2, 21]),
        ("version>wazuh v4.14.7", &[2]), // compared as texts
        ("name=a (b)", &[21]),
        ("name~(b)", &[21]),
        // No value.
        ("version!=x", &[1, 2, 21]),
        ("version=null", &[10]),
        ("version!=null", &[10]),
        ("version~null", &[10]),
        ("seen=null", &[10]),
        ("name=null", &none),
        ("name=all", &all),
        ("name=nobody,id=all", &none),
        ("seen=all", &all),
        // Lists.
        ("group=web", &[1]),
        ("group!=web", &[2, 21]),
        ("group!=default", &[21]),
        ("group~data", &[21]),
        ("group~t%w", &[1]),
        ("group~t_we", &[1]),
        ("group=null", &[10]),
        ("group!=null", &[10]),
        // Timestamps.
        ("seen=2024-03-09 12:00:00", &[1]),
        ("seen!=2024-03-09 12:00:00", &[2, 21]),
        ("seen<2024-03-09T12:00:00Z", &[2, 21]),
        ("seen>2024-03-09", &[1, 2]),
        ("seen~2024-03-09T12:00:00.5+00:00", &[1]),
        // Ages.
        ("seen<1h", &[1]),
        ("seen=1h", &[1]),
        ("seen>1h", &[2, 21]),
        ("seen!=1d12h", &[21]),
        ("seen~1d12h", &[21]),
        ("seen<7261", &[1, 2]),
        // A timestamp that is a number.
        ("lost<1709985600", &[2]),
        ("lost=2024-03-09", &none),
        ("lost=2024-03-09T11:00:00+00:00", &[2]),
        ("lost<2024-03-09", &none),
        // Values between backquotes have no wildcards and no keywords.
        ("name=`WEB-1`", &[1]),
        ("name=`web'1`", &none),
        ("name~`w%1`", &none),
        ("name~`(b`", &[21]),
        ("name=`all`", &none),
        ("version=`null`", &none),
        ("name=`x,id=1`", &none),
        ("(name=`new` ,group=`web`);id>0", &[1, 10]),
        // Combined conditions.
        ("name~b;id=1,id=10", &[1, 10]),
        ("id=10,name~b;id=1", &[1, 10]),
        ("name~b;(id=1,id=10)", &[1]),
        ("((id=1),((id=2;name~db)))", &[1, 2]),
        ("( id=1 ) ; ( name~web)", &[1]),
        ("id=1;;name~web;", &[1]),
        ("id=1,,id=2,", &[1, 2]),
        ("id=1;(id=1;)", &[1]),
        ("id=1 and more", &none),
        (" id=1", &[1]),
    ] {
        assert_eq!(found(text), *expected, "{text}");
    }
}

#[test]
fn errors_have_the_documented_code_and_position() {
    use ErrorCode::{Query, QueryDate, QueryField, QueryOperator, Store};
    let deep = format!("{}id=1{}", "(".repeat(51), ")".repeat(51));
    for (text, code, place) in [
        ("id", Query, 3),
        ("=1", Query, 1),
        ("id*1", Query, 3),
        ("id=", Query, 4),
        (";id=1", Query, 1),
        ("()", Query, 2),
        (")id=1", Query, 1),
        ("(", Query, 2),
        ("id =1", Query, 3),
        ("id=1;name*x", Query, 10),
        ("id=1&name=x", Query, 5),
        ("i..d=1", Query, 5),
        (&deep[..], Query, 51),
        ("nope=1", QueryField, 1),
        ("id=1;(nope=1)", QueryField, 7),
        ("nope>=1", QueryField, 1),
        ("nope=all", QueryField, 1),
        ("id>=1", QueryOperator, 1),
        ("id=1,id==2", QueryOperator, 6),
        ("group<x", QueryOperator, 1),
        ("group>x", QueryOperator, 1),
        ("seen>zz", QueryDate, 1),
        ("id=1;seen=1w", QueryDate, 6),
        ("(id=1", Store, 1),
        ("id=1;(name=x;(id=2)", Store, 6),
        ("id=1)", Store, 5),
        ("id=1;name", Store, 10),
        ("id=1;name,id=2", Store, 10),
        ("id=1;()", Store, 7),
        ("(id=1)name=x", Store, 7),
        ("name=a(b", Store, 7),
        ("name!=web*", Query, 10),
        ("name=a\nb", Query, 7),
        ("name=`a", Query, 6),
        ("name=`a``", Query, 6),
        ("name=`a`b", Query, 9),
        ("name~``", Query, 8),
        ("name=é;é=1", QueryField, 8),
    ] {
        let message = format!("{:?}", parse(text).expect_err(text));
        assert!(message.contains(&format!("Some({code:?})")), "{text}: {message}");
        assert!(message.contains(&format!("at character {place} of q")), "{text}: {message}");
    }
}

#[test]
fn errors_name_the_valid_syntax() {
    for (text, advice) in [
        ("seen>yesterday", "2024-03-09T14:22:03+02:00, or an age"),
        ("name=Server 2008, Enterprise", "between backquotes"),
        ("name=R&D", "between backquotes"),
    ] {
        let problem = format!("{:?}", parse(text).expect_err(text));
        assert!(problem.contains(advice), "{text}: {problem}");
    }
}

#[test]
fn long_queries_and_many_clauses_are_refused() {
    let clauses = |count: usize| vec!["id=1"; count].join(",");
    assert_eq!(found(&clauses(1_000)), [1]);
    assert!(parse(&clauses(1_001)).is_err());
    let looks = |count: usize| vec!["name~new"; count].join(",");
    assert_eq!(found(&looks(100)), [10]);
    assert!(parse(&looks(101)).is_err());
    assert!(parse(&format!("name={}", "x".repeat(16 * 1024))).is_err());
    assert!(parse(&"é".repeat(32 * 1024)).is_err());
    assert!(parse(&"(".repeat(16 * 1024)).is_err());
    let deep = format!("{}id=1{}", "(".repeat(50), ")".repeat(50));
    assert_eq!(found(&deep), [1]);
}

#[test]
fn dates_are_parsed_in_any_clause() {
    let has_dates = |text: &str| parse(text).unwrap().unwrap().has_dates();
    assert!(has_dates("id=1,(name=x;seen>1d)"));
    assert!(!has_dates("id=1,(name=x;lost=1),seen=all"));
}

/// Query as a tree, with a simple evaluation to compare with.
#[derive(Clone, Debug)]
enum Naive {
    Clause(&'static str, &'static str, String),
    All(Vec<Naive>),
    Any(Vec<Naive>),
}

impl Naive {
    fn text(&self) -> String {
        let join = |parts: &[Self], separator| parts.iter().map(Self::part).collect::<Vec<_>>().join(separator);
        match self {
            Self::Clause(field, operator, value) => format!("{field}{operator}{value}"),
            Self::All(parts) => join(parts, ";"),
            Self::Any(parts) => join(parts, ","),
        }
    }

    fn part(&self) -> String {
        match self {
            Self::Clause(..) => self.text(),
            Self::All(_) | Self::Any(_) => format!("({})", self.text()),
        }
    }

    fn holds(&self, agent: &Agent) -> bool {
        match self {
            Self::All(parts) => parts.iter().all(|part| part.holds(agent)),
            Self::Any(parts) => parts.iter().any(|part| part.holds(agent)),
            Self::Clause("id", operator, value) => {
                let number: u64 = value.parse().unwrap();
                compare(operator, agent.id.cmp(&number), agent.id.to_string().contains(value))
            }
            Self::Clause("version", _, value) if value == "null" => agent.version.is_none(),
            Self::Clause(field, operator, value) => {
                let text = if *field == "name" { Some(agent.name) } else { agent.version };
                let value = value.to_lowercase();
                text.map(str::to_lowercase)
                    .is_some_and(|text| compare(operator, text.cmp(&value), text.contains(&value)))
            }
        }
    }
}

fn compare(operator: &str, order: Ordering, contains: bool) -> bool {
    match operator {
        "=" => order.is_eq(),
        "!=" => order.is_ne(),
        "<" => order.is_lt(),
        ">" => order.is_gt(),
        _ => contains,
    }
}

fn naive() -> impl Strategy<Value = Naive> {
    let operator = prop::sample::select(&["=", "!=", "<", ">", "~"][..]);
    let clause = prop_oneof![
        (operator.clone(), 0..25_u32).prop_map(|(operator, id)| Naive::Clause("id", operator, format!("{id:03}"))),
        (operator.clone(), "web-1|DB-1|b|new|E").prop_map(|(operator, value)| Naive::Clause("name", operator, value)),
        (operator, "null|wazuh v4\\.9\\.0|4\\.1")
            .prop_map(|(operator, value)| Naive::Clause("version", operator, value)),
    ];
    clause.prop_recursive(4, 24, 4, |inner| {
        let parts = prop::collection::vec(inner, 1..4);
        prop_oneof![parts.clone().prop_map(Naive::All), parts.prop_map(Naive::Any)]
    })
}

proptest! {
    #[test]
    fn arbitrary_text_is_parsed_or_refused(text in "\\PC{0,40}|[a-z01=!<>~;,().` ]{0,40}|((id|seen|group)[=~]?[0-9();,]{0,3}){0,9}") {
        if let Ok(Some(conditions)) = parse(&text) {
            AGENTS.iter().for_each(|agent| _ = conditions.hold(agent, Timestamp::from_secs(NOON)));
        }
    }

    #[test]
    fn any_value_is_found_between_backquotes(name in "(?s).{1,20}|[a`,;()=%_' ]{1,8}|all|null") {
        let quoted = format!("`{}`", name.replace('`', "``"));
        let agent = Agent { name: name.leak(), ..Agent::default() };
        for (operator, expected) in [("=", true), ("~", true), ("!=", false)] {
            let conditions = parse(&format!("(name{operator}{quoted});id=0")).unwrap().unwrap();
            prop_assert_eq!(conditions.hold(&agent, Timestamp::from_secs(NOON)), expected);
        }
    }

    #[test]
    fn compound_queries_agree_with_their_clauses(query in naive()) {
        let expected: Vec<u64> = AGENTS.iter().filter(|agent| query.holds(agent)).map(|agent| agent.id).collect();
        prop_assert_eq!(found(&query.text()), expected, "{}", query.text());
    }

    /// `;` binds tighter than `,`.
    #[test]
    fn and_binds_tighter_than_or(
        query in prop::collection::vec(prop::collection::vec(0..3_u64, 1..4), 1..4)
    ) {
        let all = |ids: &Vec<u64>| ids.iter().map(|id| format!("id<{id}")).collect::<Vec<_>>().join(";");
        let text = query.iter().map(all).collect::<Vec<_>>().join(",");
        let holds = |agent: &&Agent| query.iter().any(|ids| ids.iter().all(|id| agent.id < *id));
        let expected: Vec<u64> = AGENTS.iter().filter(holds).map(|agent| agent.id).collect();
        prop_assert_eq!(found(&text), expected, "{}", text);
    }
}
