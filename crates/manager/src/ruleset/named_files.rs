//! Finds uploads without an effect. analysisd has no message for a file that it does not read.

use muster_control::{FileKind, RulesetPath};
use muster_wazuh::agent_conf::{Element, read_elements};

/// Pattern for the names in a folder whose option has none.
const DEFAULT_PATTERN: &str = ".xml$";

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

    /// Returns the options with this tag that name a path below `etc`.
    fn naming(&self, tag: &str, path: &str) -> impl Iterator<Item = &Element> {
        let end = format!("etc/{path}");
        let names = move |value: &str| value.trim().trim_end_matches('/').trim_end_matches(".cdb").ends_with(&end);
        self.options.iter().filter(move |option| option.name == tag && names(&option.text))
    }

    fn has(&self, tag: &str, path: &str) -> bool {
        self.naming(tag, path).next().is_some()
    }

    /// Returns a warning if analysisd skips a file with this name in its folder.
    pub(super) fn check_name(&self, path: &RulesetPath) -> Option<String> {
        let (folder, name) = path.as_str().rsplit_once('/')?;
        let (folder_tag, file_tag) = tags(path.kind())?;
        let patterns =
            self.naming(folder_tag, folder).map(|option| option.attribute("pattern").unwrap_or(DEFAULT_PATTERN));
        let patterns = Some(patterns.collect::<Vec<_>>().join("|")).filter(|patterns| !patterns.is_empty());
        let pattern = patterns.as_deref().unwrap_or(DEFAULT_PATTERN);
        (!self.has(file_tag, path.as_str()) && !may_match(pattern, name)).then(|| {
            format!("etc/{path} has no effect: wazuh-analysisd reads only files whose names match {pattern} there")
        })
    }

    /// Returns a warning if `ossec.conf` names neither this file nor its folder.
    pub(super) fn check(&self, path: &RulesetPath) -> Option<String> {
        let folder = path.as_str().rsplit_once('/').map_or("", |(folder, _)| folder);
        let Some((folder_tag, file_tag)) = tags(path.kind()) else {
            return (!self.has("list", path.as_str())).then(|| not_read(path, "list", path.as_str()));
        };
        (!self.has(folder_tag, folder) && !self.has(file_tag, path.as_str()))
            .then(|| not_read(path, folder_tag, folder))
    }
}

/// Returns the options that name a folder and a file of this kind. Lists have no folders.
fn tags(kind: FileKind) -> Option<(&'static str, &'static str)> {
    match kind {
        FileKind::Decoders => Some(("decoder_dir", "decoder_include")),
        FileKind::Rules => Some(("rule_dir", "rule_include")),
        FileKind::Lists => None,
    }
}

/// Matches a pattern of Wazuh, in which a dot is a plain character and case is ignored. Returns `true` for a pattern with
/// classes or groups, whose result is unknown.
fn may_match(pattern: &str, name: &str) -> bool {
    let (pattern, name) = (pattern.to_ascii_lowercase(), name.to_ascii_lowercase());
    let matches = |text: &str| match (text.strip_prefix('^'), text.strip_suffix('$')) {
        (Some(start), Some(_)) => start.strip_suffix('$') == Some(&name),
        (Some(start), None) => name.starts_with(start),
        (None, Some(end)) => name.ends_with(end),
        (None, None) => name.contains(text),
    };
    pattern.contains(['\\', '(']) || pattern.split('|').any(matches)
}

fn not_read(path: &RulesetPath, tag: &str, value: &str) -> String {
    format!(
        "etc/{path} has no effect: add <{tag}>etc/{value}</{tag}> to ossec.conf on all hosts, and restart the managers"
    )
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
    fn name_must_match_the_pattern_of_its_folder() {
        let named = NamedFiles::new(
            b"<ossec_config><ruleset><rule_dir>etc/rules</rule_dir><rule_include>etc/rules/one.txt</rule_include>\
              <decoder_dir pattern=\"^own_|.dec$\">etc/decoders</decoder_dir></ruleset></ossec_config>",
        )
        .unwrap();
        let check = |path: &str| named.check_name(&path.parse().unwrap());
        for path in ["rules/a.xml", "rules/A.XML", "rules/one.txt", "decoders/own_a", "decoders/a.dec", "lists/a"] {
            assert_eq!(check(path), None, "{path}");
        }
        for path in ["rules/logins.xml.txt", "rules/more_logins", "decoders/a.xml", "rules/docs/README.md"] {
            assert!(check(path).is_some_and(|warning| !warning.contains("ossec.conf")), "{path}");
        }
    }
}
