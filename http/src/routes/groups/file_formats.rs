//! Converts the files of a group that are not an `agent.conf` into the JSON of Wazuh's API.
//!
//! Lines that do not have the expected form are skipped.

use serde_json::{Value, json};

/// Returns the entries of rootcheck's list of files. A line has the form `FILE ! NAME ::LINK`.
pub(super) fn rootkit_files(text: &str) -> Vec<Value> {
    let entry = |line: &str| {
        let (rest, link) = split_last(line, "::")?;
        let (file, name) = split_last(rest, "!")?;
        Some(json!({"filename": file.trim(), "name": name.trim(), "link": link.trim()}))
    };
    without_comments(text).filter_map(entry).collect()
}

/// Returns the entries of rootcheck's list of trojans. A line has the form `FILE !TEXT!`, and may end with a description.
pub(super) fn rootkit_trojans(text: &str) -> Vec<Value> {
    let described = |line: &str| {
        let (rest, description) = split_last(line, "!")?;
        let (file, name) = split_last(rest, "!")?;
        Some(json!({"filename": file.trim(), "name": name.trim(), "description": description.trim()}))
    };
    let plain = |line: &str| {
        let (file, name) = split_last(line.strip_suffix('!')?, "!")?;
        Some(json!({"filename": file.trim(), "name": name.trim()}))
    };
    without_comments(text).filter_map(|line| described(line).or_else(|| plain(line))).collect()
}

/// Returns the variables and controls of a rootcheck policy. As in Wazuh, the list of controls begins with an empty object.
pub(super) fn policy(text: &str) -> Value {
    let (mut variables, mut controls) = (std::collections::BTreeMap::new(), Vec::<(Value, Vec<&str>)>::new());
    for line in without_comments(text).map(str::trim_start) {
        if let Some(control) = control(line) {
            controls.push((control, Vec::new()));
        } else if let [kind, b':', _, ..] = line.as_bytes()
            && kind.is_ascii_alphanumeric()
        {
            if let Some((_, checks)) = controls.last_mut() {
                checks.push(line);
            }
        } else if let Some(variable) = line.strip_prefix('$').and_then(|it| it.split_once('=')) {
            variables.insert(variable.0, variable.1);
        }
    }
    let controls = controls.into_iter().map(|(mut control, checks)| {
        control["checks"] = checks.into();
        control
    });
    json!({"vars": variables, "controls": Vec::from_iter([json!({})].into_iter().chain(controls))})
}

/// Reads the title of a control: `[NAME {CIS: 1.1} {PCI_DSS: 2.2}] [CONDITION] [REFERENCE]`.
fn control(line: &str) -> Option<Value> {
    let (rest, reference) = line.strip_prefix('[')?.rsplit_once(']')?.0.rsplit_once('[')?;
    let (rest, condition) = rest.trim_end().strip_suffix(']')?.rsplit_once('[')?;
    let mut parts = rest.trim_end().strip_suffix(']')?.split('{');
    let name = parts.next()?.trim();
    let tags: Vec<_> = parts.filter_map(|tag| tag.split_once('}')?.0.split_once(':')).collect();
    let of = |standard| Vec::from_iter(tags.iter().filter(|tag| tag.0.starts_with(standard)).map(|tag| tag.1.trim()));
    let mut control = json!({"name": name, "cis": of("CIS"), "pci": of("PCI")});
    for (key, value) in [("condition", condition), ("reference", reference)] {
        if !value.is_empty() {
            control[key] = value.into();
        }
    }
    Some(control)
}

/// Returns the files of a `merged.mg`. After its first line, each file follows a line `!SIZE NAME`.
pub(super) fn bundle(bytes: &[u8]) -> Vec<Value> {
    let line = |bytes: &'_ [u8]| memchr::memchr(b'\n', bytes).map(|end| end + 1);
    let mut rest = line(bytes).map_or(&[][..], |end| &bytes[end..]);
    let next = || {
        let (header, after) = rest.split_at(line(rest)?);
        let (size, name) = std::str::from_utf8(header).ok()?.strip_prefix('!')?.trim_end().split_once(' ')?;
        let (content, after) = after.split_at_checked(size.parse().ok()?)?;
        rest = after;
        Some(json!({"file_name": name, "file_size": content.len(), "file_content": String::from_utf8_lossy(content)}))
    };
    std::iter::from_fn(next).collect()
}

fn without_comments(text: &str) -> impl Iterator<Item = &str> {
    text.trim_start_matches('\u{feff}').lines().filter(|line| !line.trim_start().starts_with('#'))
}

/// Splits at the last separator that has text on both sides.
fn split_last<'a>(line: &'a str, separator: &str) -> Option<(&'a str, &'a str)> {
    let mut splits = line.rmatch_indices(separator).map(|(at, _)| (&line[..at], &line[at + separator.len()..]));
    splits.find(|(before, after)| !before.is_empty() && !after.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::to_value;

    use super::*;

    #[test]
    fn rootkit_lists_skip_comments_and_other_lines() {
        let files = rootkit_files("# a ! b ::c\r\ntmp/kit  ! Kit ::/kit.php\r\nno/link ! Kit ::\r\n");
        assert_eq!(to_value(files).unwrap(), json!([{"filename": "tmp/kit", "name": "Kit", "link": "/kit.php"}]));
        let expected =
            json!([{"filename": "ls", "name": "a|b"}, {"filename": "ps", "name": "c", "description": "Kit"}]);
        assert_eq!(to_value(rootkit_trojans("ls !a|b!\nps !c!Kit\ntext\n")).unwrap(), expected);
    }

    #[test]
    fn policy_has_variables_and_controls() {
        let text = "$dirs=/a,/b;\n[Root login {CIS: 6.2 X} {PCI_DSS: 4.1}] [any] []\nf:/etc/a -> r:b;\n# f:c\n";
        let control = json!({"name": "Root login", "cis": ["6.2 X"], "pci": ["4.1"], "condition": "any", "checks": ["f:/etc/a -> r:b;"]});
        assert_eq!(to_value(policy(text)).unwrap(), json!({"vars": {"dirs": "/a,/b;"}, "controls": [{}, control]}));
    }

    #[test]
    fn bundle_is_split_by_sizes_and_not_by_lines() {
        let expected = json!([
            {"file_name": "a b", "file_size": 6, "file_content": "!1 c\nd"},
            {"file_name": "e", "file_size": 0, "file_content": ""},
        ]);
        assert_eq!(to_value(bundle(b"#web\n!6 a b\n!1 c\nd!0 e\n")).unwrap(), expected);
    }
}
