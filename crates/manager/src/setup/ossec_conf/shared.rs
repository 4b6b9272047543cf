//! The parts of `ossec.conf` that must be equal on all hosts: how they are compared and copied.
//!
//! Collectors, log files, commands of the manager's own modules and everything else stay with their host.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use muster_wazuh::agent_conf::{Element, ReadError, read_elements};

use super::OssecConf;
use crate::setup::SetupError;
use crate::setup::xml_file::{XmlFile, value};

/// Options of which the order has no effect.
const UNORDERED: [&str; 6] = ["decoder_exclude", "email_to", "host", "list", "rule_exclude", "white_list"];

/// Active responses that come with Wazuh. They follow its version, and are not copied.
const OWN_RESPONSES: [&str; 15] = [
    "default-firewall-drop",
    "disable-account",
    "firewall-drop",
    "firewalld-drop",
    "host-deny",
    "ip-customblock",
    "ipfw",
    "kaspersky",
    "kaspersky.py",
    "npf",
    "pf",
    "restart-wazuh",
    "restart.sh",
    "route-null",
    "wazuh-slack",
];

/// A section that must be equal on all hosts.
#[derive(Clone, Copy, Debug)]
pub struct SharedSection {
    name: &'static str,
    form: Form,
}

#[derive(Clone, Copy, Debug)]
enum Form {
    /// Each block is one item.
    Blocks,
    /// The options of all blocks add up. These belong to the host.
    OptionsExcept(&'static [&'static str]),
    /// The same, but only these are shared.
    Options(&'static [&'static str]),
}

impl SharedSection {
    /// All of them. A command comes before the responses that use it.
    pub const ALL: [Self; 13] = [
        Self::new(
            "global",
            Form::OptionsExcept(&[
                "compress_alerts",
                "forward_to",
                "helo_server",
                "limits",
                "max_output_size",
                "queue_size",
                "rotate_interval",
                "update_check",
            ]),
        ),
        Self::new("alerts", Form::OptionsExcept(&[])),
        Self::new("ruleset", Form::OptionsExcept(&[])),
        Self::new("syscheck", Form::Options(&["alert_new_files", "auto_ignore"])),
        Self::new("vulnerability-detection", Form::OptionsExcept(&[])),
        Self::new("indexer", Form::OptionsExcept(&["ssl"])),
        Self::new("command", Form::Blocks),
        Self::new("active-response", Form::Blocks),
        Self::new("integration", Form::Blocks),
        Self::new("email_alerts", Form::Blocks),
        Self::new("reports", Form::Blocks),
        Self::new("syslog_output", Form::Blocks),
        Self::new("database_output", Form::Blocks),
    ];

    /// Folder of the scripts that the manager runs as root.
    pub const RESPONSES: &'static str = "active-response/bin/";

    const fn new(name: &'static str, form: Form) -> Self {
        Self { name, form }
    }

    /// Returns the name that operators see, such as `<ruleset>`.
    pub fn part(self) -> String {
        format!("<{}>", self.name)
    }

    /// Returns whether the section can name scripts.
    pub fn has_scripts(self) -> bool {
        ["command", "integration"].contains(&self.name)
    }

    /// Returns the shared blocks or options of a file.
    fn items(self, file: &XmlFile) -> Vec<Element> {
        let blocks = file.sections(self.name);
        let (names, are_shared) = match self.form {
            Form::Blocks => return blocks,
            Form::OptionsExcept(names) => (names, false),
            Form::Options(names) => (names, true),
        };
        let options = blocks.into_iter().flat_map(|block| block.children);
        options.filter(|option| names.contains(&option.name.as_str()) == are_shared).collect()
    }

    fn items_named(self, file: &XmlFile, name: &str) -> Vec<Element> {
        self.items(file).into_iter().filter(|item| item.name == name).collect()
    }

    fn canonical(self, items: &[Element]) -> String {
        canonical(items, matches!(self.form, Form::Blocks))
    }

    /// Replaces the items of one name, at the place of the first. The others keep their lines and comments.
    fn replace(self, file: &mut XmlFile, name: &str, new: &[Element]) -> Result<(), ReadError> {
        let old = self.items_named(file, name);
        if self.canonical(&old) == self.canonical(new) {
            return Ok(());
        }
        let is_block = matches!(self.form, Form::Blocks);
        let text = new.iter().map(written).collect::<Vec<_>>().join(if is_block { "\n\n" } else { "\n" });
        // The manager refuses a response that comes before its command.
        let first = old.first().filter(|_| !new.is_empty() && self.name != "active-response");
        old.iter().skip(usize::from(first.is_some())).rev().try_for_each(|item| file.remove(item))?;
        match (first, file.sections(self.name).first().filter(|_| !is_block)) {
            _ if new.is_empty() => Ok(()),
            (Some(first), _) => file.replace(first, &text),
            (None, Some(block)) => file.append(block, &text),
            (None, None) => {
                let text = if is_block { text } else { block(self.name, &text) };
                let end = file.bytes().len();
                file.splice(end..end, &format!("\n{}\n", block("ossec_config", &text)))
            }
        }
    }
}

impl OssecConf {
    /// Returns the shared content of a section in a form that ignores comments, layout, and order without an effect.
    pub fn canonical(&self, section: SharedSection) -> String {
        section.canonical(&section.items(&self.file))
    }

    /// Returns the shared content of a section, for [`OssecConf::adopt`] on another host.
    pub fn export(&self, section: SharedSection) -> String {
        let text = section.items(&self.file).iter().map(written).collect::<Vec<_>>().join("\n");
        if matches!(section.form, Form::Blocks) { text } else { block(section.name, &text) }
    }

    /// Replaces the shared content of a section. It takes nothing else from the text, which comes from another host.
    ///
    /// # Errors
    /// If the text is invalid.
    pub fn adopt(&mut self, section: SharedSection, exported: &str) -> Result<(), SetupError> {
        let invalid = |reason: &dyn ToString| format!("cannot take over {}: {}", section.part(), reason.to_string());
        let source = XmlFile::parse(block_as_is(exported)).map_err(|error| self.error(invalid(&error)))?;
        let (new, mut file) = (section.items(&source), self.file.clone());
        let names: BTreeSet<_> = section.items(&file).into_iter().chain(new.clone()).map(|item| item.name).collect();
        for name in names {
            let items = section.items_named(&source, &name);
            // Writing and parsing must give the same elements, or the text could add other sections.
            let is_faithful = |item: &Element| {
                let parsed = read_elements(written(item).as_bytes());
                parsed.is_ok_and(|parsed| canonical(&parsed, false) == canonical(std::slice::from_ref(item), false))
            };
            // Root runs a command's arguments, so no markup in them may pass for a secret that the plan hides.
            let has_markup = |option: &Element| written(option).matches('<').count() > 2;
            let hides_arguments = name == "command"
                && items.iter().flat_map(|item| &item.children).any(has_markup)
                && canonical(&items, false) != canonical(&section.items_named(&file, &name), false);
            if hides_arguments || !items.iter().all(is_faithful) {
                return Err(self.error(invalid(&"copy it by hand, because it has unusual characters")));
            }
            section.replace(&mut file, &name, &items).map_err(|error| self.error(invalid(&error)))?;
        }
        self.file = file;
        Ok(())
    }

    /// Returns the paths of the operator's scripts that a section names. They may be missing, as most responses run
    /// only on agents.
    pub fn scripts(&self, section: SharedSection) -> BTreeSet<String> {
        let is_plain = |name: &&str| {
            !name.starts_with('.') && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
        };
        let blocks = section.items(&self.file);
        let names = |option| blocks.iter().filter_map(move |block| value(block, option)).filter(is_plain);
        match section.name {
            "command" => {
                let own = names("executable").filter(|name| !OWN_RESPONSES.contains(name));
                own.map(|name| format!("{}{name}", SharedSection::RESPONSES)).collect()
            }
            "integration" => {
                // The usual script is a copy of Wazuh's wrapper, which runs the Python file of the same name.
                let own = names("name").filter(|name| name.starts_with("custom-"));
                own.flat_map(|name| ["", ".py"].map(|suffix| format!("integrations/{name}{suffix}"))).collect()
            }
            _ => BTreeSet::new(),
        }
    }
}

/// Sorts by name, so that only the order among equal names counts. With `is_unordered`, that does not count either.
fn canonical(elements: &[Element], is_unordered: bool) -> String {
    let form = |element: &Element| {
        let attributes: BTreeSet<_> = element.attributes.iter().collect();
        let content = match &element.children[..] {
            [] => format!("{:?}", element.text.trim().lines().map(str::trim).collect::<Vec<_>>()),
            children => canonical(children, false),
        };
        format!("{:?}{attributes:?}({content})", element.name)
    };
    let mut forms: Vec<_> = elements.iter().map(|element| (element.name.as_str(), form(element))).collect();
    forms.sort_by_cached_key(|(name, form)| (*name, (is_unordered || UNORDERED.contains(name)).then(|| form.clone())));
    forms.into_iter().map(|(_, form)| form).collect()
}

/// Returns the text of an element. The manager's parser knows no entities, so nothing is escaped.
fn written(element: &Element) -> String {
    let mut start = element.name.clone();
    for (name, value) in &element.attributes {
        let quote = if value.contains('"') { '\'' } else { '"' };
        start.push_str(&format!(" {name}={quote}{value}{quote}"));
    }
    let content = match &element.children[..] {
        [] => element.text.replace("\r\n", "\n"),
        children => indented(&children.iter().map(written).collect::<Vec<_>>().join("\n")),
    };
    format!("<{start}>{content}</{}>", element.name)
}

fn block(name: &str, content: &str) -> String {
    format!("<{name}>{}</{name}>", indented(content))
}

fn block_as_is(content: &str) -> Vec<u8> {
    format!("<ossec_config>{content}</ossec_config>").into_bytes()
}

fn indented(content: &str) -> String {
    let lines = content.lines().map(|line| if line.is_empty() { "\n".to_owned() } else { format!("\n  {line}") });
    lines.chain(["\n".to_owned()]).collect()
}
