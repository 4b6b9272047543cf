//! Address at which agents reach the cluster through a balancer, NAT or published ports.

use std::fmt;
use std::str::FromStr;

use muster_net::host::host;

/// `HOST`, `HOST:PORT` or `HOST:PORT:ENROLLMENT_PORT`. With one port, enrollment has the next one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentAddress {
    /// A valid host name or IP address, without brackets.
    pub(crate) host: String,
    /// Ports of the secure channel and of enrollment. `None`: those of the node.
    pub(crate) ports: Option<(u16, u16)>,
}

/// The text is not an address for agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected HOST, HOST:PORT or HOST:PORT:ENROLLMENT_PORT; an IPv6 address with a port needs brackets")]
pub struct NotAnAgentAddress;

impl FromStr for AgentAddress {
    type Err = NotAnAgentAddress;

    fn from_str(text: &str) -> Result<Self, NotAnAgentAddress> {
        let text = text.trim();
        if let Ok(host) = host(text) {
            return Ok(Self { host, ports: None });
        }
        let (rest, last) = split_port(text)?;
        if let Ok(host) = host(rest) {
            return Ok(Self { host, ports: Some((last, last.checked_add(1).ok_or(NotAnAgentAddress)?)) });
        }
        let (name, first) = split_port(rest)?;
        Ok(Self { host: host(name).map_err(|_| NotAnAgentAddress)?, ports: Some((first, last)) })
    }
}

/// Separates the port at the end from the text before it.
fn split_port(text: &str) -> Result<(&str, u16), NotAnAgentAddress> {
    let (rest, port) = text.rsplit_once(':').ok_or(NotAnAgentAddress)?;
    let number = port.parse::<u16>().ok().filter(|number| *number != 0 && !port.starts_with('+'));
    Ok((rest, number.ok_or(NotAnAgentAddress)?))
}

impl fmt::Display for AgentAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ports {
            None => f.write_str(&self.host),
            Some((port, enrollment)) if self.host.contains(':') => write!(f, "[{}]:{port}:{enrollment}", self.host),
            Some((port, enrollment)) => write!(f, "{}:{port}:{enrollment}", self.host),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_with_up_to_two_ports() {
        for (text, host, ports) in [
            (" lb.example.com\n", "lb.example.com", None),
            ("2001:db8::1", "2001:db8::1", None),
            ("[2001:db8::1]:1524", "2001:db8::1", Some((1524, 1525))),
            ("[2001:db8::1]:443:8443", "2001:db8::1", Some((443, 8443))),
            ("lb.example.com:65535:1515", "lb.example.com", Some((65535, 1515))),
        ] {
            let address = AgentAddress { host: host.to_owned(), ports };
            assert_eq!(text.parse::<AgentAddress>(), Ok(address.clone()));
            assert_eq!(address.to_string().parse::<AgentAddress>(), Ok(address));
        }
        for wrong in ["a b", "a'b", "<a>", "$(id)", "-a", "a:0", "a:+1", "a:65535", "a:1:", "a:1:2:3", "https://a"] {
            assert_eq!(wrong.parse::<AgentAddress>(), Err(NotAnAgentAddress), "{wrong}");
        }
    }
}
