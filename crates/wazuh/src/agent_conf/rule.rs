//! Rules for the options of a section.

use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity;
use crate::agent_conf::quoted::quoted;
use crate::agent_conf::scope::Scope;
use crate::agent_conf::suggestion::Suggestion;
use crate::agent_conf::value::Kind;

/// Rule for one option.
pub(crate) struct Rule {
    name: &'static str,
    check: Check,
}

enum Check {
    Nothing,
    Value(&'static Kind, Severity),
    WindowsValue(&'static Kind),
    Element(fn(&mut Scope<'_>, &Element)),
}

impl Rule {
    /// Any text is valid.
    pub(crate) const fn text(name: &'static str) -> Self {
        Self { name, check: Check::Nothing }
    }

    /// Agents reject the file if the value is wrong.
    pub(crate) const fn strict(name: &'static str, kind: &'static Kind) -> Self {
        Self { name, check: Check::Value(kind, Severity::Rejected) }
    }

    /// Agents ignore the option if the value is wrong.
    pub(crate) const fn lenient(name: &'static str, kind: &'static Kind) -> Self {
        Self { name, check: Check::Value(kind, Severity::Ignored) }
    }

    /// Only agents for Windows have this option. They reject the file if the value is wrong.
    pub(crate) const fn windows(name: &'static str, kind: &'static Kind) -> Self {
        Self { name, check: Check::WindowsValue(kind) }
    }

    /// The option has attributes, options of its own or several conditions.
    pub(crate) const fn element(name: &'static str, check: fn(&mut Scope<'_>, &Element)) -> Self {
        Self { name, check: Check::Element(check) }
    }

    fn apply(&self, scope: &mut Scope<'_>, option: &Element) {
        match self.check {
            Check::Value(kind, severity) => scope.check_text(option, kind, severity),
            Check::WindowsValue(kind) if !kind.accepts(&option.text) => {
                scope.report_windows(option, format_args!("{}", kind.explain(&option.text)));
            }
            Check::Element(check) => return check(scope, option),
            Check::Nothing | Check::WindowsValue(_) => {}
        }
        if let Some(child) = option.children.first() {
            let name = quoted(&child.name);
            let text = format_args!("agents ignore the element {name} in this text: write '\\<' for a '<' in the text");
            scope.report_option(option, Severity::Ignored, text);
        }
    }
}

/// Checks all options of a section. Unknown options have the given severity, or no effect.
pub(crate) fn check_options(scope: &mut Scope<'_>, section: &Element, rules: &[Rule], unknown: Option<Severity>) {
    check_all_options(scope, section, &[rules], unknown);
}

/// Checks all options of a section that has several lists of rules.
pub(crate) fn check_all_options(
    scope: &mut Scope<'_>,
    section: &Element,
    rules: &[&[Rule]],
    unknown: Option<Severity>,
) {
    for option in &section.children {
        let rules = rules.iter().copied().flatten();
        if let Some(rule) = rules.clone().find(|rule| rule.name == option.name) {
            rule.apply(scope, option);
        } else if let Some(severity) = unknown {
            let names = rules.map(|rule| rule.name);
            let hint = Suggestion { wrong: &option.name, names, otherwise: "remove it" };
            scope.report_option(option, severity, format_args!("the option is unknown: {hint}"));
        }
    }
}

/// Checks the options of an option.
pub(crate) fn check_nested(scope: &mut Scope<'_>, option: &Element, rules: &[Rule], unknown: Option<Severity>) {
    let name = format!("{}/{}", scope.name, option.name);
    let mut nested = Scope { name: &name, windows: scope.windows, findings: &mut *scope.findings };
    check_options(&mut nested, option, rules, unknown);
}

/// Checks a path, or a pattern with `type="sregex"`. Agents allow nothing else as the first attribute.
pub(crate) fn check_path_or_sregex(scope: &mut Scope<'_>, option: &Element) {
    if let Some((name, value)) = option.attributes.first().filter(|(name, value)| name != "type" || value != "sregex") {
        let (name, value) = (quoted(name), quoted(value));
        let text =
            format_args!("the first attribute is {name} with the value {value}: use type=\"sregex\" or no attribute");
        scope.report_option(option, Severity::Rejected, text);
    }
}
