//! Finds uploads without an effect. analysisd has no message for a file that it does not read, or for a bad line of a
//! list.

use muster_control::{FileKind, RulesetPath, list_entry};
use muster_wazuh::agent_conf::{Element, read_elements};

/// The folders and files that `ossec.conf` names.
pub(super) struct NamedFiles {
    /// Options of all `<ruleset>` sections.
    options: Vec<Element>,
}

impl NamedFiles {
    /// Returns `None` if the file is malformed. analysisd then refuses the reload with the reason.
    pub(super) fn new(conf: &[u8]) -> Option<Self> {
        let sections = read_elements(conf).ok()?.into_iter().flat_map(|root| root.children);
        Some(Self {
            options: sections
                .filter(|section| section.name == "ruleset")
                .flat_map(|section| section.children)
                .collect(),
        })
    }

    /// Returns whether an option with this tag names a path below `etc`.
    fn has(&self, tag: &str, path: &str) -> bool {
        let mut values = self.options.iter().filter(|option| option.name == tag).map(|option| option.text.trim());
        values.any(|value| value.trim_end_matches('/').trim_end_matches(".cdb").ends_with(&format!("etc/{path}")))
    }

    /// Returns a warning if analysisd does not read this file.
    pub(super) fn check(&self, path: &RulesetPath) -> Option<String> {
        let folder = path.as_str().rsplit_once('/').map_or("", |(folder, _)| folder);
        let (folder_tag, file_tag) = match path.kind() {
            FileKind::Lists if self.has("list", path.as_str()) => return None,
            FileKind::Lists => return Some(not_read(path, "list", path.as_str())),
            FileKind::Decoders => ("decoder_dir", "decoder_include"),
            FileKind::Rules => ("rule_dir", "rule_include"),
        };
        (!self.has(folder_tag, folder) && !self.has(file_tag, path.as_str()))
            .then(|| not_read(path, folder_tag, folder))
    }
}

fn not_read(path: &RulesetPath, tag: &str, value: &str) -> String {
    format!(
        "etc/{path} has no effect: add <{tag}>etc/{value}</{tag}> to ossec.conf on all hosts, and restart the managers"
    )
}

/// Returns a warning if analysisd skips or misreads lines of this list.
pub(super) fn check_list(path: &RulesetPath, content: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(content);
    let is_bad = |line: &str| !line.trim().is_empty() && !line.starts_with('#') && list_entry(line).is_none();
    let mut bad = (1..).zip(text.lines()).filter(|(_, line)| is_bad(line));
    match bad.next() {
        Some((first, _)) => {
            let count = 1 + bad.count();
            Some(format!(
                "etc/{path}: wazuh-analysisd skips line {first}, which is not KEY:VALUE or KEY: (such lines: {count})"
            ))
        }
        None => text
            .starts_with('\u{feff}')
            .then(|| format!("etc/{path}: the byte order mark becomes part of the first key")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_named_folders_and_lists_are_read() {
        let named = NamedFiles::new(
            b"<ossec_config><ruleset>\r\n<rule_dir pattern=\".xml$\"> etc/rules/ </rule_dir><!-- <list>etc/lists/old</list> -->\
             <list>etc/lists/a.cdb</list><decoder_include>etc/decoders/d.xml</decoder_include>\
             </ruleset></ossec_config>",
        ).unwrap();
        let is_read = |path: &str| named.check(&path.parse().unwrap()).is_none();
        assert!(["rules/r.xml", "lists/a", "decoders/d.xml"].into_iter().all(is_read));
        assert!(!["rules/sub/r.xml", "lists/old", "lists/b", "decoders/e.xml"].into_iter().any(is_read));
    }

    #[test]
    fn skipped_lines_of_a_list_are_counted() {
        let check = |content: &str| check_list(&"lists/a".parse().unwrap(), content.as_bytes());
        assert_eq!(check("# note\r\n\r\na:\r\n"), None);
        assert!(check("a:\nb\nc\n").unwrap().ends_with("line 2, which is not KEY:VALUE or KEY: (such lines: 2)"));
        assert!(check("\u{feff}a:").unwrap().contains("byte order mark"));
    }
}
