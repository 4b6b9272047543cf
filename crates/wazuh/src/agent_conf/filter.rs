//! Filters of a block: which agents it is for.

use muster_control::matches_pattern;

use crate::agent_conf::element::Element;
use crate::agent_conf::finding::Severity::{Ignored, Rejected};
use crate::agent_conf::findings::Findings;
use crate::agent_conf::quoted::{quoted, short};

/// Name of the roots.
pub(crate) const ROOT: &str = "agent_config";

/// Versions of Windows, as agents report them.
const WINDOWS: [&str; 12] = [
    "7 Professional",
    "8.1 Pro",
    "10 Home",
    "10 Pro",
    "10 Enterprise",
    "11 Pro",
    "Server 2008 R2 Standard",
    "Server 2012 R2 Standard",
    "Server 2016 Standard",
    "Server 2019 Standard",
    "Server 2022 Standard",
    "Server 2025 Datacenter",
];

/// Checks the name and the attributes of a root. Returns whether agents use its sections.
pub(crate) fn check_root(root: &Element, findings: &mut Findings) -> bool {
    if root.name != ROOT {
        let message = format_args!("agents do not know this root element: write the sections in '<{ROOT}>'");
        findings.add(root.line, format_args!("{}", short(&root.name)), Rejected, message);
        return false;
    }
    for (name, value) in &root.attributes {
        match name.as_str() {
            "name" | "os" | "profile" if value.contains('*') => {
                let value = quoted(value);
                let message = format_args!("'*' in the filter {value} is no wildcard: write only a part of the {name}");
                findings.add(root.line, format_args!("{ROOT}"), Ignored, message);
            }
            "name" | "os" | "profile" | "overwrite" => {}
            _ => {
                let message = format_args!(
                    "the attribute {} is unknown, so it does not limit the block: remove it",
                    quoted(name)
                );
                findings.add(root.line, format_args!("{ROOT}"), Ignored, message);
            }
        }
    }
    true
}

/// Returns whether a block is for agents for Windows too.
pub(crate) fn includes_windows(root: &Element) -> bool {
    root.attribute("os").is_none_or(|pattern| {
        let system = |version| format!("Microsoft Windows {version} [Ver: 10.0.17763] |host |x86_64 - Wazuh v4.14.7");
        WINDOWS.iter().any(|version| matches_pattern(pattern, &system(version)))
    })
}

/// Returns whether an agent with this name, line about its system, and profile uses a block.
pub fn is_block_for(root: &Element, name: &str, system: &str, profile: &str) -> bool {
    let facts = [("name", name), ("os", system), ("profile", profile)];
    facts.into_iter().all(|(filter, fact)| root.attribute(filter).is_none_or(|pattern| matches_pattern(pattern, fact)))
}
