//! Opens an address in the browser of the user.

use std::env;
use std::ffi::OsString;
use std::process::Stdio;

use reqwest::Url;
use tokio::process::Command;

/// Starts the browser if this machine has one, and does not wait for it. The user can always open the address by hand.
pub(super) fn open(url: &Url) {
    let Some(program) = program(|name| env::var_os(name).filter(|value| !value.is_empty())) else { return };
    let mut command = Command::new(&program);
    // In its own process group, the browser survives Ctrl-C.
    command.arg(url.as_str()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
    if let Err(error) = command.spawn() {
        eprintln!("muster: warning: cannot start {}, open the address yourself: {error}", program.display());
    }
}

/// Returns the program that opens addresses. Over SSH, the user does not sit at the desktop of this machine.
fn program(variable: impl Fn(&str) -> Option<OsString>) -> Option<OsString> {
    let is_set = |name: &str| variable(name).is_some();
    let has_desktop = (is_set("DISPLAY") || is_set("WAYLAND_DISPLAY")) && !is_set("SSH_CONNECTION");
    variable("BROWSER").or_else(|| has_desktop.then(|| "xdg-open".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_local_desktop_opens_a_browser_by_itself() {
        let with = |names: &[&str]| program(|name| names.contains(&name).then(|| "firefox".into()));
        assert_eq!(with(&[]), None);
        assert_eq!(with(&["WAYLAND_DISPLAY"]), Some("xdg-open".into()));
        assert_eq!(with(&["DISPLAY", "SSH_CONNECTION"]), None);
        assert_eq!(with(&["BROWSER", "SSH_CONNECTION"]), Some("firefox".into()));
    }
}
