//! Log lines that simulated agents send as events.

use rand::RngExt;
use rand::rngs::StdRng;

/// Text in front of the number of a line.
const BEFORE_NUMBER: &str = " app[812]: line ";

/// Returns a numbered log line of an agent, with its source and at least this size. Half of it is random, because real
/// logs compress to about half of their size. The shortest line ends with its number.
pub(crate) fn log_line(name: &str, number: u64, bytes: usize, random: &mut StdRng) -> String {
    let mut line = format!("/var/log/syslog:Nov 25 16:00:00 {name}{BEFORE_NUMBER}{number}");
    while line.len() < bytes / 2 {
        line.push_str(&format!(" {:07x}", random.random::<u32>() >> 4));
    }
    let missing = bytes.saturating_sub(line.len());
    line.extend(" session opened for user root by (uid=0);".chars().cycle().take(missing));
    line
}

/// Returns the name of the agent and the number of the line, if this event is a log line of a simulated agent.
pub fn parse_log_line(event: &str) -> Option<(&str, u64)> {
    let (head, tail) = event.split_once(BEFORE_NUMBER)?;
    Some((head.rsplit(' ').next()?, tail.split(' ').next()?.parse().ok()?))
}
