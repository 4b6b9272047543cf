use muster_control::Timestamp;
use proptest::prelude::*;

use super::*;

/// User: name, id, roles, last login.
struct User(&'static str, u64, &'static [u64], &'static str);

impl FieldSource<u8> for User {
    fn any(&self, field: u8, mut holds: impl FnMut(FieldValue<'_>) -> bool) -> bool {
        match field {
            0 => holds(FieldValue::Text(self.0)),
            1 => holds(FieldValue::Number(self.1)),
            2 => self.2.iter().any(|role| holds(FieldValue::Number(*role))),
            3 => holds(FieldValue::Text(self.3)),
            4 => holds(FieldValue::At(Timestamp::from_secs(self.1))),
            _ => false,
        }
    }
}

const USERS: [User; 3] = [
    User("wazuh", 1, &[1], "2024-03-09T12:00:00Z"),
    User("Wui", 2, &[1, 3], "2024-03-10"),
    User("guest", 10, &[], "never"),
];

fn field(name: &str) -> Option<u8> {
    let names = ["username", "id", "roles", "seen", "created", "nothing"];
    names.iter().position(|known| *known == name).and_then(|index| u8::try_from(index).ok())
}

fn parse(text: &str) -> Result<Memory<u8>, Problem> {
    Memory::parse(text, field)
}

#[track_caller]
fn found(text: &str) -> Vec<u64> {
    let conditions = parse(text).unwrap();
    USERS.iter().filter(|user| conditions.hold(*user)).map(|user| user.1).collect()
}

#[test]
fn clauses_match_as_documented() {
    let none: [u64; 0] = [];
    for (text, expected) in [
        ("username=wazuh", &[1][..]),
        ("username=Wazuh", &none), // case matters
        ("username!=wazuh", &[2, 10]),
        ("username~w", &[1]),
        ("username~u", &[1, 2, 10]),
        ("username<a", &[2]),
        ("username>Wui", &[1, 10]),
        ("id=01", &[1]),
        ("id<10", &[1, 2]),
        ("id>1", &[2, 10]),
        ("id~1", &[1, 10]),
        ("id=x", &none),
        ("id!=x", &[1, 2, 10]),
        ("id<x", &none),
        // One of several values.
        ("roles=3", &[2]),
        ("roles!=1", &[2]),
        ("roles=1", &[1, 2]),
        // A field without a value, and an unknown field.
        ("nothing!=1", &none),
        ("unknown=1", &none),
        ("username=null", &none),
        ("username!=all", &[1, 2, 10]),
        // Dates, if both sides are dates.
        ("seen=2024-03-09 12:00:00", &[1]),
        ("seen>2024-03-09", &[1, 2, 10]), // the last one is compared as text
        ("seen<2024-03-10T00:00:00Z", &[1]),
        ("seen=never", &[10]),
        ("created<1970-01-01T00:00:02Z", &[1]),
        // Alternatives of combined clauses. Parentheses are ignored.
        ("username=guest,id<10;username~W", &[2, 10]),
        ("(username=guest,id<10);username~W", &[2, 10]),
        ("us(er)name=gu)est", &[10]),
        ("username= guest", &none), // spaces are part of the value
        (" username=guest", &[10]),
    ] {
        assert_eq!(found(text), *expected, "{text}");
    }
}

#[test]
fn a_value_with_parentheses_is_found() {
    for (text, expected) in [
        ("username=(a) baseline (1)", true),
        ("(id=2,username=(a) baseline (1))", true),
        ("username!=(a) baseline (1)", false),
        ("username~line (1)", true),
        ("username=(a) baseline (2)", false),
        ("username~`) baseline (`", true),
    ] {
        assert_eq!(parse(text).unwrap().hold(&User("(a) baseline (1)", 1, &[], "")), expected, "{text}");
    }
}

#[test]
fn versions_are_ordered_by_their_numbers() {
    for (text, expected) in [("username<4.12.0", true), ("username>4.12.0", false), ("username=4.9", false)] {
        assert_eq!(parse(text).unwrap().hold(&User("4.9.0", 1, &[], "")), expected, "{text}");
    }
}

#[test]
fn syntax_error_reports_its_position() {
    for (text, place) in [
        ("id", 3),
        ("id;id=1", 3),
        ("id=1;", 6),
        ("id=1;;id=2", 6),
        (",id=1", 1),
        ("id=", 4),
        ("id>=1", 1),
        ("id=1;id==2", 6),
        ("id*1", 3),
        ("id=1*", 5),
        ("id=`1", 4),
        ("id=`1`2", 7),
        ("()", 3),
        (".id=1", 4),
        ("é=é;*", 5),
    ] {
        let message = format!("{:?}", parse(text).unwrap_err());
        assert!(message.contains("Some(Query)"), "{text}: {message}");
        assert!(message.contains(&format!("at character {place} of q")), "{text}: {message}");
    }
}

proptest! {
    #[test]
    fn arbitrary_text_is_parsed_or_refused(text in "\\PC{0,40}|[a-z=!<>~;,().` ]{0,40}") {
        if let Ok(conditions) = parse(&text) {
            USERS.iter().for_each(|user| _ = conditions.hold(user));
        }
    }

    #[test]
    fn any_value_is_found_between_backquotes(name in "(?s).{1,20}|[a`,;()= ]{1,8}") {
        let conditions = parse(&format!("(username=`{}`);id=1", name.replace('`', "``"))).unwrap();
        prop_assert!(conditions.hold(&User(name.leak(), 1, &[], "")));
    }

    /// Reference implementation after `docs/internals/wazuh-api.md`, section 1.9: it splits the query at commas, then at
    /// semicolons.
    #[test]
    fn alternatives_agree_with_splitting(
        query in prop::collection::vec(prop::collection::vec(("id|roles|nope", "=|!=|<|>|~", 0..12_u64), 1..4), 1..4)
    ) {
        let clause = |(field, operator, value): &(String, String, u64)| format!("{field}{operator}{value}");
        let all = |clauses: &Vec<_>| clauses.iter().map(clause).collect::<Vec<_>>().join(";");
        let text = query.iter().map(all).collect::<Vec<_>>().join(",");
        let holds = |user: &User, (field, operator, value): &(String, String, u64)| {
            let values = match &field[..] {
                "id" => &[user.1][..],
                "roles" => user.2,
                _ => &[],
            };
            values.iter().any(|found| match &operator[..] {
                "=" => found == value,
                "!=" => found != value,
                "<" => found < value,
                ">" => found > value,
                _ => found.to_string().contains(&value.to_string()),
            })
        };
        let expected: Vec<u64> = USERS
            .iter()
            .filter(|user| query.iter().any(|clauses| clauses.iter().all(|clause| holds(user, clause))))
            .map(|user| user.1)
            .collect();
        prop_assert_eq!(found(&text), expected, "{}", text);
    }
}
