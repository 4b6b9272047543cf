//! Finds the sections that the user added to a configuration of `muster dev`, such as `[notify]`.

use std::collections::BTreeSet;

/// Returns all sections of `previous` that `written` does not have, with their comments. `written` is the new text of
/// `muster dev`.
///
/// It copies lines and no parsed values, because these have no comments.
pub(super) fn user_sections(previous: &str, written: &str) -> String {
    let own: BTreeSet<&str> = written.lines().filter_map(section).collect();
    let (mut kept, mut is_kept) = (String::new(), false);
    // Comments belong to the line after them, and those at the end of the file to the user.
    let mut comments = String::new();
    for line in previous.lines() {
        if let Some(name) = section(line) {
            is_kept = !own.contains(name);
        }
        comments.push_str(line);
        comments.push('\n');
        let text = line.trim_start();
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        if is_kept {
            kept.push_str(&comments);
        }
        comments.clear();
    }
    kept.push_str(&comments);
    kept.trim_matches('\n').to_owned()
}

/// Returns the first part of the name if this line begins a section: `notify` for `[[notify.webhooks]]`.
/// `[api.oidc]` counts as a section of its own, because `muster dev` writes `[api]`.
fn section(line: &str) -> Option<&str> {
    let name = line.trim_start().strip_prefix('[')?;
    let name = name.strip_prefix('[').unwrap_or(name).trim_start();
    if name.starts_with("api.oidc") {
        return Some("api.oidc");
    }
    let end = name.find([']', '.', ' ', '\t'])?;
    Some(name[..end].trim_matches(['"', '\'']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_sections_keep_their_comments() {
        let written = "# written\n\n[node]\nid = 1\n\n[api]\nlisten = [\"a\"]\n";
        assert_eq!(user_sections(written, written), "");
        assert_eq!(user_sections("", written), "");
        let added =
            "# To the chat.\n[[notify.webhooks]]\nkinds = [\n    # All\n]\n\n[ stream ]\naudit = \"a\"\n\n# [upstream]";
        assert_eq!(user_sections(&format!("{written}\n{added}\n"), written), added);
        let between = written.replace("[api]", &format!("{added}\n[api]"));
        assert_eq!(user_sections(&between, written), added.trim_end_matches("\n\n# [upstream]"));
        assert_eq!(user_sections("[api.x]\na = 1\n[\"node\"]\n# more\nb = 2\n", written), "", "replaced");
        assert_eq!(user_sections("[api]\na = 1\n[api.oidc]\nb = 2\n", written), "[api.oidc]\nb = 2");
    }
}
