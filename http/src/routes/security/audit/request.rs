//! What a record requests, in words that begin with a verb: `add web-01 to the group db`.

use muster_control::SubjectKind::{self, Command, File};
use muster_control::{AuditValue, AuditVersion};

use super::order;
use super::row::{Row, after, and, aside, count, quoted, without_quotes};

/// One template in each line: actions, the verb, its past tense, and the rest of the words.
///
/// `{name}` is a parameter, the objects of a kind, or a phrase of [`Request::phrase`]. `{name:noun}` counts, and
/// `{!name}` negates a flag. Words in `[]` are left out if a value in them is missing or false. If such a value is outside
/// of `[]`, the next template of the action applies.
const TEMPLATES: &str = include_str!("templates.txt");

/// A record, with the version of a group that it has created.
#[derive(Clone, Copy)]
pub(super) struct Request<'a> {
    pub(super) row: Row<'a>,
    pub(super) version: Option<&'a AuditVersion>,
}

/// Returns the columns of each template.
pub(super) fn templates() -> impl Iterator<Item = [&'static str; 4]> {
    TEMPLATES.lines().filter_map(|line| line.split('|').map(str::trim).collect::<Vec<_>>().try_into().ok())
}

impl Request<'_> {
    /// Returns the words in the infinitive and in the past tense. A record from before version 0.8.0 has no parameters,
    /// so its words only repeat its change and its target.
    pub(super) fn words(self) -> [String; 2] {
        let Row(record) = self.row;
        let mut own = templates().filter(|[actions, ..]| {
            self.row.parameters().is_some() && actions.split(' ').any(|it| it == record.action())
        });
        let plain = || format!("the request {}{}", record.change, aside(&[&quoted(record.target.as_str())]));
        let filled = own.find_map(|[_, verb, past, rest]| Some(([verb, past], self.fill(rest)?)));
        let (verbs, rest) = filled.unwrap_or_else(|| (["make", "made"], plain()));
        let note = self.parameter("overrides_windows").map_or("", |_| ", ignoring maintenance windows");
        verbs.map(|verb| format!("{verb} {rest}{note}"))
    }

    fn fill(self, template: &str) -> Option<String> {
        let parts = template.split(['[', ']']).zip([false, true].into_iter().cycle());
        let filled = parts.map(|(part, is_optional)| {
            let pieces = part.split(['{', '}']).zip([false, true].into_iter().cycle());
            let words: Option<String> = pieces
                .map(|(text, is_name)| if is_name { self.phrase(text, is_optional) } else { Some(text.to_owned()) })
                .collect();
            words.or_else(|| is_optional.then(String::new))
        });
        filled.collect()
    }

    /// Returns the words for a name in a template. A condition that holds has empty words.
    fn phrase(self, name: &str, is_optional: bool) -> Option<String> {
        let (row, record) = (self.row, self.row.0);
        if let Some((_, kind)) = SubjectKind::WORDS.iter().find(|(word, _)| *word == name) {
            return (!is_optional || row.list(*kind).len() > 0).then(|| row.the(*kind));
        }
        match name {
            "agents" => Some(row.agents()),
            "recipients" => Some(row.agents() + &order::origin(row)),
            "target" => Some(record.target.as_str()).filter(|target| !target.is_empty()).map(without_quotes),
            "paths" => {
                let mut paths = row.list(File); // the name of a file begins with its group
                paths.names.iter_mut().for_each(|path| *path = path.split_once('/').map_or(*path, |(_, path)| path));
                Some(paths.join(File))
            }
            "version" => self.version.map(|it| format!("version {}{}", it.number, after(", ", &order::message(it)))),
            "order" => order::subject(row).or_else(|| Some(row.the(Command))),
            "rollout" => record.facts()?.version.as_ref().map(|_| String::new()),
            "staged" => {
                let is_staged = self.version.is_some_and(|version| version.is_staged) || row.list(Command).len() > 0;
                (is_staged && row.has_effect()).then(String::new)
            }
            "sso" => (record.user.is_of_sso() || (record.is_run_as && record.user.is_reserved())).then(String::new),
            "own" => (record.target.as_str() == record.user.as_str()).then(String::new),
            _ => self.parameter(name),
        }
    }

    fn parameter(self, name: &str) -> Option<String> {
        let (name, noun) = name.split_once(':').unwrap_or((name, ""));
        match self.row.parameters()?.get(name.trim_start_matches('!'))? {
            AuditValue::Flag(flag) => (*flag != name.starts_with('!')).then(String::new),
            AuditValue::Number(value) if noun.is_empty() => Some(value.to_string()),
            AuditValue::Number(value) => Some(count(*value, noun)),
            AuditValue::Duration(duration) => Some(duration.to_short_text()),
            AuditValue::Text(text) => Some(without_quotes(text.as_str())),
            AuditValue::List(items) => Some(and(&items.iter().map(ToString::to_string).collect::<Vec<_>>())),
        }
    }
}
