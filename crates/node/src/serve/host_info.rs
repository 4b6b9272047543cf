//! Describes the operating system of this node.

use std::env::consts::ARCH;
use std::ffi::CStr;
use std::fs;

use muster_control::{NodeSystem, ShortText};
use muster_wazuh::v4::OperatingSystem;

/// Files that describe the distribution. The first existing file is used (os-release(5)).
const RELEASES: [&str; 2] = ["/etc/os-release", "/usr/lib/os-release"];

/// Returns the values that an agent on this machine would report, so that clients see the same terms for nodes and
/// agents.
pub(super) fn system() -> NodeSystem {
    let kernel = rustix::system::uname();
    let parts = [kernel.sysname(), kernel.nodename(), kernel.release(), kernel.version()].map(CStr::to_string_lossy);
    let uname = format!("{} |{ARCH}", parts.join(" |"));
    host_info(&uname, &RELEASES.iter().find_map(|path| fs::read_to_string(path).ok()).unwrap_or_default())
}

fn host_info(uname: &str, release: &str) -> NodeSystem {
    let value = |key: &str| {
        let value = release.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
        value.map_or("", |value| value.trim().trim_matches(['"', '\'']))
    };
    let (name, platform, version) = (value("NAME"), value("ID"), value("VERSION"));
    let text = if name.is_empty() { uname.to_owned() } else { format!("{uname} [{name}|{platform}: {version}]") };
    let os = OperatingSystem::parse(&text);
    NodeSystem { os: (&os).into(), uname: os.uname.as_deref().map(ShortText::truncated) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(system: &NodeSystem) -> [Option<&str>; 7] {
        let os = &system.os;
        [&os.name, &os.platform, &os.version, &os.major, &os.codename, &os.arch, &system.uname]
            .map(|label| label.as_ref().map(ShortText::as_str))
    }

    #[test]
    fn host_info_has_the_format_of_an_agent() {
        let uname = "Linux |node-1 |6.1.0 |#1 SMP |x86_64";
        let debian = "PRETTY_NAME=\"Debian GNU/Linux 12 (bookworm)\"\nNAME=\"Debian GNU/Linux\"\nVERSION_ID=\"12\"\n\
                      VERSION=\"12 (bookworm)\"\nID=debian\n";
        let expected = ["Debian GNU/Linux", "debian", "12", "12", "bookworm", "x86_64", uname].map(Some);
        assert_eq!(texts(&host_info(uname, debian)), expected);
        let rolling = [Some("Arch Linux"), Some("arch"), None, None, None, Some("x86_64"), Some(uname)];
        assert_eq!(texts(&host_info(uname, "NAME='Arch Linux'\nID=arch\n")), rolling);
        let unknown = [None, None, None, None, None, Some("x86_64"), Some(uname)];
        assert_eq!(texts(&host_info(uname, "")), unknown);
    }

    #[test]
    fn host_info_reports_the_local_kernel() {
        let uname = system().uname.expect("it has a kernel");
        assert!(uname.as_str().starts_with("Linux |") && uname.as_str().ends_with(ARCH), "{uname}");
    }
}
