//! The servers in the configuration of an agent, and what a move to the next one costs (section 6.6).

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use serde_json::Value;

/// Defaults of `max_retries`, and of `retry_interval` in seconds.
const DEFAULT_ATTEMPTS: u32 = 5;
const DEFAULT_INTERVAL: u32 = 10;

/// One `<server>` of an agent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Server {
    /// Its address. An agent reports a name as `NAME/ADDRESS`.
    pub address: String,
    /// Its port.
    pub port: Option<u64>,
}

impl Server {
    /// Returns the IP address, if the agent has reported one.
    pub fn ip(&self) -> Option<IpAddr> {
        self.address.rsplit('/').next()?.parse().ok()
    }

    /// Returns whether the server has this name or IP address. Agents write IPv6 addresses in full.
    pub fn is_at(&self, host: &str) -> bool {
        self.address.split('/').any(|part| part.eq_ignore_ascii_case(host))
            || self.ip().is_some_and(|ip| host.parse() == Ok(ip))
    }
}

/// The servers of an agent, with its retry settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerList {
    /// The servers. There is at least one.
    pub servers: BTreeSet<Server>,
    /// The server of `<enrollment>`, which the agent tries before its other servers when it enrolls.
    pub enrollment: Option<Server>,
    /// Whether the agent uses UDP for a server. It then does not notice a closed port.
    pub has_udp: bool,
    /// Largest number of failed attempts after which the agent tries its next server.
    pub attempts: u32,
    /// Longest time that these attempts take.
    retry_time: Duration,
}

impl ServerList {
    /// Time for which a move keeps an agent with default settings offline. It also counts for unknown settings.
    pub const DEFAULT_MOVE_TIME: Duration = Duration::from_secs(DEFAULT_ATTEMPTS as u64 * DEFAULT_INTERVAL as u64);

    /// Longest move that costs no more than a reconnect, after which a busy agent pauses for 5 s anyway. During a slower
    /// move, the agent's log collector may exceed its buffer of 1,024 lines, and drop further lines.
    pub const QUICK_MOVE_TIME: Duration = Duration::from_secs(5);

    /// Parses the JSON in the reply to `agent getconfig client`.
    pub fn parse(json: &[u8]) -> Option<Self> {
        let config: Value = serde_json::from_slice(json).ok()?;
        let entries = config["client"]["server"].as_array()?;
        let enrollment = &config["client"]["enrollment"];
        let number = |value: &Value, default| value.as_u64().map_or(default, |it| it.try_into().unwrap_or(u32::MAX));
        let attempts = |entry: &Value| number(&entry["max_retries"], DEFAULT_ATTEMPTS);
        let retry_time = |entry: &Value| {
            Duration::from_secs(number(&entry["retry_interval"], DEFAULT_INTERVAL).into()) * attempts(entry)
        };
        let server = |entry: &Value| {
            Some(Server { address: entry["address"].as_str()?.to_owned(), port: entry["port"].as_u64() })
        };
        Some(Self {
            servers: entries.iter().map(server).collect::<Option<_>>()?,
            enrollment: enrollment["manager_address"]
                .as_str()
                .map(|address| Server { address: address.to_owned(), port: enrollment["port"].as_u64() }),
            has_udp: entries.iter().any(|entry| entry["protocol"] == "udp"),
            attempts: entries.iter().map(attempts).max()?,
            retry_time: entries.iter().map(retry_time).max()?,
        })
    }

    /// Returns the server, if there is only one. It may be a balancer or a floating address.
    pub fn only(&self) -> Option<&Server> {
        self.servers.first().filter(|_| self.servers.len() == 1)
    }

    /// Returns the time for which a move keeps the agent offline. An agent repeats its attempts at a server that refuses
    /// it. An only server does not refuse it, but leads to the next node at once, or never.
    pub fn move_time(&self) -> Duration {
        if self.only().is_some() { Duration::ZERO } else { self.retry_time }
    }

    /// Returns whether a move takes at most [`ServerList::QUICK_MOVE_TIME`].
    pub fn moves_quickly(&self) -> bool {
        self.move_time() <= Self::QUICK_MOVE_TIME
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STOCK: &str = r#"{"address":"192.0.2.1","port":1514,"max_retries":5,"retry_interval":10,"protocol":"tcp"}"#;
    const TUNED: &str = r#"{"address":"a/192.0.2.2","port":1514,"max_retries":1,"retry_interval":1,"protocol":"tcp"}"#;

    fn parse(servers: &[&str]) -> Option<ServerList> {
        ServerList::parse(format!(r#"{{"client":{{"notify_time":20,"server":[{}]}}}}"#, servers.join(",")).as_bytes())
    }

    #[test]
    fn move_takes_as_long_as_the_slowest_retries() {
        for (servers, seconds) in [
            ([STOCK, STOCK], 0),
            ([TUNED, STOCK], 50),
            ([TUNED, &TUNED.replace("1514", "1614")], 1),
            ([TUNED, r#"{"address":"b","max_retries":1}"#], 10),
            ([TUNED, r#"{"address":"b"}"#], 50),
        ] {
            let list = parse(&servers).unwrap();
            assert_eq!((list.move_time().as_secs(), list.moves_quickly()), (seconds, seconds <= 1), "{servers:?}");
        }
    }

    #[test]
    fn servers_have_an_address_and_a_protocol() {
        assert_eq!(parse(&[TUNED]).unwrap().only().unwrap().ip(), Some([192, 0, 2, 2].into()));
        assert!(parse(&[STOCK, r#"{"address":"b","protocol":"udp"}"#]).unwrap().has_udp);
        assert_eq!([parse(&[]), parse(&["{}"]), ServerList::parse(b"{}"), ServerList::parse(b"")], [const { None }; 4]);
    }
}
