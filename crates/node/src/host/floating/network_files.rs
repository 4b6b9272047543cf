//! The host's permanent network configuration. muster only reads it: there are too many formats to edit it safely.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use muster_manager::setup::safe_fs;

/// The files of ifupdown, Netplan, systemd-networkd, NetworkManager, and the scripts of RHEL and SUSE.
const FILES: [&str; 7] = [
    "etc/network/interfaces",
    "etc/network/interfaces.d/*",
    "etc/netplan/*.yaml",
    "etc/systemd/network/*.network",
    "etc/systemd/network/*.network.d/*.conf",
    "etc/NetworkManager/system-connections/*",
    "etc/sysconfig/network*/ifcfg-*",
];

/// Returns the files below a directory that match a pattern, with their texts. Their encoding does not matter.
pub(super) fn read_matching(directory: &Path, pattern: &str) -> Vec<(PathBuf, String)> {
    let pattern = Path::new(&glob::Pattern::escape(&directory.to_string_lossy())).join(pattern);
    let paths = glob::glob(&pattern.to_string_lossy()).into_iter().flatten().flatten();
    let read = |path: PathBuf| Some((path.clone(), String::from_utf8_lossy(&safe_fs::read(&path).ok()?).into_owned()));
    paths.filter_map(read).collect()
}

/// Returns the first file that gives the host this address at boot.
pub(super) fn find(root: &Path, address: IpAddr) -> Option<PathBuf> {
    let mut files = FILES.iter().flat_map(|pattern| read_matching(root, pattern));
    files.find(|(_, text)| text.lines().any(|line| assigns(line, address))).map(|(path, _)| path)
}

/// Returns what the operator still has to change for a floating address, in words that follow the name of the host.
pub(in crate::host) fn reminder(root: &Path, address: IpAddr) -> Option<String> {
    let file = find(root, address)?;
    Some(format!(
        "still has the floating address {address} in {}, so a reboot would bring it back beside its holder: replace it \
         there with the host's own address, and apply the change, such as with `netplan apply`, `networkctl reload` or `nmcli \
         connection reload` and `up`",
        file.display()
    ))
}

/// An address of the host has a prefix length, or a key that says so. A name server or gateway has neither.
fn assigns(line: &str, address: IpAddr) -> bool {
    let line = line.split('#').next().unwrap_or_default().to_ascii_lowercase();
    let words =
        Vec::from_iter(line.split(|c: char| c.is_whitespace() || "=,;\"'[]".contains(c)).filter(|it| !it.is_empty()));
    let key = words.first().copied().unwrap_or_default();
    let is_route = key.starts_with("route") || words.iter().any(|word| ["route", "to:", "destination"].contains(word));
    let is_own = |word: &&str| match word.split_once('/') {
        Some((own, _)) => own.parse() == Ok(address),
        None => word.parse() == Ok(address) && (key == "address" || key.starts_with("ipaddr")),
    };
    !is_route && words.iter().any(is_own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_address_of_the_host_counts() {
        let assigns = |line: &str| assigns(line, [192, 0, 2, 10].into());
        for line in [
            "    address 192.0.2.10",
            "\taddress 192.0.2.10/24\r",
            "      addresses: [\"192.0.2.1/24\", \"192.0.2.10/24\"]",
            "        - 192.0.2.10/24",
            "Address=192.0.2.10/24",
            "address1=192.0.2.10/24,192.0.2.254",
            "IPADDR2=\"192.0.2.10\"",
        ] {
            assert!(assigns(line), "{line}");
        }
        for line in [
            "# address 192.0.2.10/24",
            "address 192.0.2.100/24",
            "address1=192.0.2.1/24,192.0.2.10",
            "      addresses: [192.0.2.10]",
            "dns-nameservers 192.0.2.10",
            "route1=192.0.2.10/32,192.0.2.254",
        ] {
            assert!(!assigns(line), "{line}");
        }
    }
}
