//! Makes a refusal of analysisd readable. It lists its warnings first and the cause last, and seldom names a file.

use muster_control::{FileKind, RulesetFiles};

/// Number of files that are named.
const SHOWN_FILES: usize = 3;

/// Returns the messages with the cause first. If the cause quotes a name, it gets the files that use this name.
pub(super) fn explained(mut messages: Vec<String>, files: &RulesetFiles) -> Vec<String> {
    let Some(cause) = messages.pop() else { return messages };
    let name = cause.split('\'').nth(1).filter(|name| !name.is_empty() && !cause.contains("etc/"));
    let forms = name.map(|name| [format!(">{name}<"), format!("\"{name}\""), format!("<{name}>")]);
    let uses = |content: &[u8]| forms.iter().flatten().any(|form| String::from_utf8_lossy(content).contains(form));
    let users = files.iter().filter(|file| file.path.kind() != FileKind::Lists && uses(&file.content));
    let users: Vec<_> = users.take(SHOWN_FILES + 1).map(|file| format!("etc/{}", file.path)).collect();
    let cause = match users.len() {
        1..=SHOWN_FILES => format!("{}: {cause}", users.join(" or ")),
        _ => cause,
    };
    messages.insert(0, cause);
    messages
}
