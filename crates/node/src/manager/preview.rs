//! Shows a plan to the user, without secrets.
//!
//! The difference of a file has no context lines, because these can contain any secret of the user.

use std::fmt::Write;
use std::io::{self, IsTerminal as _};

use muster_manager::setup::{AccessChange, Account, Attributes, FileChange, Plan, changed_lines};

use crate::config::shared_settings::accepted_keys::ALL_KEYS;

/// Parts of the names of options in `ossec.conf` whose values are not shown.
const SECRET_NAMES: [&str; 6] = ["key", "options", "password", "secret", "token", "url"];

/// Returns the changes and notes of a plan.
///
/// Root runs the `<extra_args>` of active responses, so an operator at a terminal must see all of them. Any other output may
/// be a log, and gets none of them.
pub(crate) fn text(plan: &Plan) -> String {
    let access: String = plan.access.iter().map(access).collect();
    let notes: String = plan.notes.iter().map(|note| format!("note: {note}\n")).collect();
    let parts = plan
        .files
        .iter()
        .map(|change| file(change, io::stdout().is_terminal()))
        .chain([access, notes])
        .filter(|part| !part.is_empty());
    let text: String = parts.map(|part| part + "\n").collect();
    text.replace(|character: char| character.is_control() && !"\n\t".contains(character), "\u{fffd}")
}

fn file(change: &FileChange, shows_arguments: bool) -> String {
    let state = match (&change.before, &change.after) {
        (None, _) => format!(" (new, {})", owner_and_mode(change.attributes)),
        (_, None) => " (removed)".to_owned(),
        _ => String::new(),
    };
    let mut text = format!("--- {}{state}\n", change.path.display());
    if change.is_secret {
        return text;
    }
    let [before, after] = [&change.before, &change.after].map(|bytes| bytes.as_deref().unwrap_or_default());
    let [before, after] = [before, after].map(String::from_utf8_lossy);
    let old: Vec<&str> = before.lines().collect();
    let [old_bytes, new_bytes] = [&before, &after].map(|text| text.lines().map(str::as_bytes).collect::<Vec<_>>());
    let is_xml = [&before, &after].iter().any(|text| text.trim_start_matches('\u{feff}').trim_start().starts_with('<'))
        || change.path.ends_with("ossec.conf");
    let [old_shown, new_shown] = [&before, &after].map(|text| without_secrets(text, is_xml, shows_arguments));
    for (removed, added) in changed_lines(&old_bytes, &new_bytes) {
        let _ = writeln!(text, "@@ line {}{}", removed.start + 1, section(&old[..removed.start]));
        old_shown[removed].iter().for_each(|line| _ = writeln!(text, "-{line}"));
        new_shown[added].iter().for_each(|line| _ = writeln!(text, "+{line}"));
    }
    text
}

/// Names the table or the block that is open after these lines.
fn section(lines: &[&str]) -> String {
    let name = |line: &&str| {
        let word = line.split_whitespace().next()?;
        let is_block = ["<remote>", "<auth>", "<cluster>"].contains(&word);
        let is_end = ["</remote>", "</auth>", "</cluster>"].contains(&word);
        let is_table = word.starts_with('[') && word.ends_with(']');
        (is_block || is_table).then(|| format!(", after {word}")).or(is_end.then(String::new))
    };
    lines.iter().rev().find_map(name).unwrap_or_default()
}

/// Returns the lines of an XML or TOML file, without the values that may be secrets.
fn without_secrets(text: &str, is_xml: bool, shows_arguments: bool) -> Vec<String> {
    // Attributes do not count, or another host could hide any element from the operator.
    let is_secret = |tag: &str| {
        let name = tag.split_whitespace().next().unwrap_or_default();
        (name == "extra_args" && !shows_arguments)
            || (!name.starts_with(['/', '!']) && SECRET_NAMES.iter().any(|part| name.contains(part)))
    };
    let element = |part: &str| match part.split_once('>') {
        Some((tag, value)) if is_secret(tag) && !tag.ends_with('/') && !value.trim().is_empty() => {
            format!("{tag}>[secret]{}", "\n".repeat(value.matches('\n').count()))
        }
        _ if part.starts_with("extra_args") => part.to_owned(),
        _ => part.split_inclusive('\n').map(without_url_password).collect(),
    };
    if is_xml {
        return text.split('<').map(element).collect::<Vec<_>>().join("<").lines().map(str::to_owned).collect();
    }
    let secret_keys = ALL_KEYS.secret_keys();
    let assignment = |line: &str| {
        let mut equals = line.match_indices('=').map(|(at, _)| line.split_at(at + 1));
        let secret = equals.find(|(start, value)| {
            let name = start.trim_end_matches(['=', ' ', '\t', '"', '\'']);
            let is_upstream = name.ends_with("url") && value.starts_with(" \"https://127.0.0.1:");
            secret_keys.iter().any(|key| name.ends_with(key)) && !is_upstream
        });
        secret.map_or_else(|| line.to_owned(), |(start, _)| format!("{start} [secret]"))
    };
    text.lines().map(|line| assignment(&without_url_password(line))).collect()
}

/// Hides the user and the password of a URL. People rarely escape a password, so it ends only at the last `@`.
fn without_url_password(line: &str) -> String {
    let parts = line.split_once("://").and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once('@')?.1)));
    parts.map_or_else(|| line.to_owned(), |(scheme, host)| format!("{scheme}://[secret]@{host}"))
}

fn access(change: &AccessChange) -> String {
    let before = change.before.map_or("new".to_owned(), owner_and_mode);
    let content = if change.is_data_dir && change.before.is_some() { ", and the owner of its content" } else { "" };
    format!("{}: {before} -> {}{content}\n", change.path.display(), owner_and_mode(change.after))
}

fn owner_and_mode(Attributes { user, group, mode }: Attributes) -> String {
    format!("{}:{} {mode:04o}", Account::user_name(user), Account::group_name(group))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(before: &str, after: &str) -> String {
        shown_at(false, before, after)
    }

    fn shown_at(is_terminal: bool, before: &str, after: &str) -> String {
        let (before, after) = (Some(before.into()), Some(after.into()));
        file(
            &FileChange { path: "file".into(), before, after, attributes: Attributes::own(0), is_secret: false },
            is_terminal,
        )
    }

    #[test]
    fn only_changed_lines_are_shown() {
        let text = shown("<cluster>\r\n<a>hidden</a>\r\n<b>1</b>\r\n", "<cluster>\r\n<a>hidden</a>\r\n<b>2</b>\r\n");
        assert_eq!(text, "--- file\n@@ line 3, after <cluster>\n-<b>1</b>\n+<b>2</b>\n");
    }

    #[test]
    fn arguments_for_root_are_shown_only_at_a_terminal() {
        for line in ["<extra_args key=\"\">-rf /</extra_args>", "<extra_args>url=a://b -rf / @c</extra_args>"] {
            assert!(shown_at(true, "", line).contains(line));
            assert!(!shown("", line).contains("-rf"));
        }
    }

    #[test]
    fn secrets_in_changed_lines_are_hidden() {
        for line in [
            "<key>s3cr3t</key>",
            "<host>https://admin:p@/s3cr3t@indexer:9200</host>",
            "<key>\ns3cr3t\n</key>",
            "<a>1</a><haproxy_password>s3cr3t</haproxy_password>",
            "enrollment = { listen = \"a\", password = \"s3cr3t\" }",
            "url = \"https://hooks.example.com/s3cr3t\"",
        ] {
            let text = shown(line, "") + &shown("", line);
            assert!(text.contains("[secret]") && !text.contains("s3cr3t"), "{text}");
        }
        assert!(shown("", "password_file = \"authd.pass\"").contains("authd.pass"));
    }
}
