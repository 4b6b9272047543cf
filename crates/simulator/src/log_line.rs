//! Log lines that simulated agents send as events.

use rand::Rng;
use rand::rngs::StdRng;

/// Returns a log line of an agent, with its source and at least this size. Half of it is random, because real logs
/// compress to about half of their size.
pub(crate) fn log_line(name: &str, bytes: usize, random: &mut StdRng) -> String {
    let mut line = format!("/var/log/syslog:Nov 25 16:00:00 {name} app[812]: ");
    while line.len() < bytes / 2 {
        line.push_str(&format!("{:08x}", random.random::<u32>()));
    }
    let missing = bytes.saturating_sub(line.len());
    line.extend(" session opened for user root by (uid=0);".chars().cycle().take(missing));
    line
}
