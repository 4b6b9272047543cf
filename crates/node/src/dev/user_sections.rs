//! Finds the sections that the user added to a configuration of `muster dev`, such as `[notify]`.

use toml_edit::{DocumentMut, Item, TomlError};

/// Returns all sections of `previous` that `written` does not have, with their comments. `written` is the new text of
/// `muster dev`. `[api.oidc]` counts as a section of its own, because `muster dev` writes `[api]`.
///
/// # Errors
/// Fails if a text is not valid TOML.
pub(super) fn user_sections(previous: &str, written: &str) -> Result<String, TomlError> {
    let (mut kept, own): (DocumentMut, DocumentMut) = (previous.parse()?, written.parse()?);
    let is_section = |item: &Item| item.is_array_of_tables() || item.as_table().is_some_and(|table| !table.is_dotted());
    kept.retain(|name, item| is_section(item) && (name == "api" || !own.contains_key(name)));
    if let Some(api) = kept.get_mut("api").and_then(Item::as_table_mut) {
        api.retain(|name, item| is_section(item) && name == "oidc");
        api.set_implicit(true);
    }
    Ok(kept.to_string().trim_matches('\n').to_owned())
}

#[cfg(test)]
mod tests {
    fn user_sections(previous: &str, written: &str) -> String {
        super::user_sections(previous, written).unwrap()
    }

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
