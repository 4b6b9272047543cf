//! The operator's own keepalived on this host. Its advertisements do not reach a listener on the same host.

use std::net::IpAddr;
use std::path::PathBuf;

use anyhow::ensure;

use super::network_files::read_matching;
use crate::host::machine::Machine;

/// Returns `/etc/keepalived/keepalived.conf` and the files that it includes, each with its words.
pub(super) fn read(machine: &Machine) -> Vec<(PathBuf, Vec<String>)> {
    let mut files: Vec<(PathBuf, Vec<String>)> = Vec::new();
    let mut open = read_matching(&machine.path("etc/keepalived"), "keepalived.conf");
    while let Some((path, text)) = open.pop() {
        let path = path.canonicalize().unwrap_or(path);
        if files.iter().any(|(known, _)| *known == path) {
            continue;
        }
        let lines = text.lines().filter_map(|line| line.split(['#', '!']).next());
        let words = Vec::from_iter(lines.flat_map(str::split_whitespace).map(|word| word.trim_matches('"').to_owned()));
        // `includer`, `includem` and the others differ only in what they check.
        for pair in words.windows(2).filter(|pair| pair[0].starts_with("include") && pair[0].len() <= 8) {
            open.extend(match pair[1].strip_prefix('/') {
                Some(pattern) => read_matching(&machine.path(""), pattern),
                None => read_matching(path.parent().unwrap_or(&path), &pair[1]),
            });
        }
        files.push((path, words));
    }
    files
}

/// Checks that these files use neither the address nor its router id.
pub(super) fn check_no_conflict(
    files: &[(PathBuf, Vec<String>)],
    address: IpAddr,
    router_id: u32,
) -> anyhow::Result<()> {
    for (path, words) in files {
        let path = path.display();
        ensure!(
            !words.iter().any(|word| word.split('/').any(|part| part.parse() == Ok(address))),
            "{path} already uses {address}"
        );
        ensure!(
            !words.windows(2).any(|pair| pair[0] == "virtual_router_id" && pair[1].parse() == Ok(router_id)),
            "{path} already uses the router id {router_id}; set another floating.router_id on all hosts"
        );
    }
    Ok(())
}
