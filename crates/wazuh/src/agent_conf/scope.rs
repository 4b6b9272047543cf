//! The place of the check: a section or an option with options of its own.

use std::fmt;

use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity;
use crate::agent_conf::findings::Findings;
use crate::agent_conf::quoted::{quoted, short};
use crate::agent_conf::value::Kind;

/// A section, and where findings about it go.
pub(crate) struct Scope<'a> {
    /// Name of the section for messages, for example `wodle command` or `syscheck/whodata`.
    pub(crate) name: &'a str,
    /// Whether the block is also for agents for Windows.
    pub(crate) windows: bool,
    pub(crate) findings: &'a mut Findings,
}

impl Scope<'_> {
    /// Reports a finding about the section itself.
    pub(crate) fn report(&mut self, section: &Element, severity: Severity, message: fmt::Arguments<'_>) {
        self.findings.add(section.line, format_args!("{}", short(self.name)), severity, message);
    }

    /// Reports a finding about an option of the section.
    pub(crate) fn report_option(&mut self, option: &Element, severity: Severity, message: fmt::Arguments<'_>) {
        self.findings.add(option.line, format_args!("{}/{}", self.name, short(&option.name)), severity, message);
    }

    /// Reports an option that only agents for Windows reject, if the block is for them.
    pub(crate) fn report_windows(&mut self, option: &Element, message: fmt::Arguments<'_>) {
        if self.windows {
            self.report_option(option, Severity::RejectedBySome, format_args!("on Windows: {message}"));
        }
    }

    /// Reports a section that only agents for Windows reject, if the block is for them.
    pub(crate) fn report_windows_section(&mut self, section: &Element, message: fmt::Arguments<'_>) {
        if self.windows {
            self.report(section, Severity::RejectedBySome, format_args!("on Windows: {message}"));
        }
    }

    /// Checks the text of an option.
    pub(crate) fn check_text(&mut self, option: &Element, kind: &Kind, severity: Severity) {
        if !kind.accepts(&option.text) {
            self.report_option(option, severity, format_args!("{}", kind.explain(&option.text)));
        }
    }

    /// Checks the value of an attribute, if the option has this attribute.
    pub(crate) fn check_attribute(&mut self, option: &Element, name: &str, kind: &Kind, severity: Severity) {
        if let Some(value) = option.attribute(name).filter(|value| !kind.accepts(value)) {
            self.report_option(option, severity, format_args!("attribute '{name}': {}", kind.explain(value)));
        }
    }

    /// Reports all attributes except these.
    pub(crate) fn check_attribute_names(&mut self, option: &Element, known: &[&str], severity: Severity) {
        for (name, _) in option.attributes.iter().filter(|(name, _)| !known.contains(&name.as_str())) {
            let name = quoted(name);
            self.report_option(option, severity, format_args!("the attribute {name} is unknown: remove it"));
        }
    }

    /// Reports a required option that the section does not have.
    pub(crate) fn require(&mut self, section: &Element, option: &str) {
        if !section.has(option) {
            self.report(section, Severity::Rejected, format_args!("the option '{option}' is missing: add it"));
        }
    }
}
