//! Listeners on a kernel without IPv6. Hardening guides add `ipv6.disable=1` long after the configuration was written.

use std::net::{Ipv4Addr, SocketAddr};

use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketType, socket};

use super::Config;

/// Returns whether the kernel refuses IPv6 sockets.
pub(super) fn applies() -> bool {
    socket(AddressFamily::INET6, SocketType::DGRAM, None).err() == Some(Errno::AFNOSUPPORT)
}

/// Reduces the listeners to the IPv4 addresses that they accept. Returns the keys that have changed.
///
/// A key that accepts no IPv4 address stays as it is, and fails the start.
pub(super) fn adapt(config: &mut Config) -> Vec<&'static str> {
    let mut changed = Vec::new();
    let single = [
        ("peers.listen", Some(&mut config.peers.listen)),
        ("enrollment.listen", Some(&mut config.enrollment.listen)),
        ("channel.listen", Some(&mut config.channel.listen)),
        ("https_agents.listen", config.https_agents.listen.as_mut()),
    ];
    for (key, listen) in single {
        if let Some(listen) = listen
            && let Some(part) = ipv4_part(*listen, &[])
            && part != *listen
        {
            *listen = part;
            changed.push(key);
        }
    }
    let all = &config.api.listen;
    let parts: Vec<SocketAddr> = all.iter().filter_map(|listen| ipv4_part(*listen, all)).collect();
    if !parts.is_empty() && parts != *all {
        config.api.listen = parts;
        changed.push("api.listen");
    }
    changed
}

/// Returns what a listener accepts of IPv4. `[::]` accepts all of it, unless `others` have an IPv4 address with its port.
fn ipv4_part(listen: SocketAddr, others: &[SocketAddr]) -> Option<SocketAddr> {
    if listen.is_ipv4() {
        return Some(listen);
    }
    let is_only_ipv6 = others.iter().any(|other| other.is_ipv4() && other.port() == listen.port());
    (listen.ip().is_unspecified() && !is_only_ipv6).then(|| SocketAddr::from((Ipv4Addr::UNSPECIFIED, listen.port())))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::MINIMAL;

    fn parse(settings: &str) -> Config {
        Config::parse(&format!("{MINIMAL}{settings}"), Path::new("muster.toml")).unwrap()
    }

    #[test]
    fn api_keeps_the_ipv4_addresses_that_it_accepted() {
        for (listen, expected, changes) in [
            ("'0.0.0.0:55000', '[::]:55000'", "[0.0.0.0:55000]", 1),
            ("'[::]:55000', '127.0.0.1:55000'", "[127.0.0.1:55000]", 1),
            ("'[::1]:55001', '[::]:55000'", "[0.0.0.0:55000]", 1),
            ("'[::1]:55000'", "[[::1]:55000]", 0),
            ("'0.0.0.0:55000'", "[0.0.0.0:55000]", 0),
        ] {
            let mut config = parse(&format!("api.listen = [{listen}]"));
            assert_eq!(adapt(&mut config).len(), changes, "{listen}");
            assert_eq!(format!("{:?}", config.api.listen), expected);
        }
    }

    #[test]
    fn port_on_all_addresses_falls_back_to_ipv4() {
        let mut config = parse("channel.listen = '[::]:1514'\nenrollment.listen = '[::1]:1515'");
        assert_eq!(adapt(&mut config), ["channel.listen"]);
        assert_eq!(config.channel.listen.to_string(), "0.0.0.0:1514");
    }
}
