//! Counts the numbered log lines of `muster drill`, which reads these metrics to find out whether any line was lost.

use std::sync::atomic::AtomicU64;
use std::time::{SystemTime, UNIX_EPOCH};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// What follows the agent id in a datagram, if the agent belongs to a drill.
const DRILL_AGENT: &[u8] = b"] (muster-drill-";

/// The drill's lines that this process has passed on. Clones share the counters.
#[derive(Clone, Debug, Default)]
pub(super) struct DrillCount {
    events: Counter,
    numbers: Counter,
    /// 1 if the lines are counted when the analysis daemon has accepted them, and 0 if they are counted on arrival.
    pub(super) at_daemon: Gauge,
}

impl DrillCount {
    /// Creates the metrics and adds them to `registry`.
    pub(super) fn register(registry: &mut Registry) -> Self {
        let (count, start) = (Self::default(), Gauge::<u64, AtomicU64>::default());
        start.set(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs());
        let Self { events, numbers, at_daemon } = count.clone();
        registry.register("muster_drill_events", "Log lines of `muster drill` that this node has passed on", events);
        registry.register("muster_drill_event_numbers", "Sum of the numbers of the drill's log lines", numbers);
        let help = "1 if the drill's lines count when the analysis daemon takes them; without a manager, they count on arrival";
        registry.register("muster_drill_count_at_daemon", help, at_daemon);
        registry.register("muster_drill_count_start_seconds", "Unix time at which the drill's counters were 0", start);
        count
    }

    /// Counts a datagram for the analysis daemon, if it is a line of a drill.
    pub(super) fn add(&self, datagram: &[u8]) {
        if let Some(number) = line_number(datagram) {
            // The sum comes first: a reader that finds all lines counted must find their numbers too.
            self.numbers.inc_by(number.into());
            self.events.inc();
        }
    }
}

/// Returns the number at the end of `1:[ID] (muster-drill-...) any->LOCATION:TEXT NUMBER`. It reads only the first bytes of
/// other datagrams.
fn line_number(datagram: &[u8]) -> Option<u32> {
    let id_and_rest = datagram.strip_prefix(b"1:[")?;
    let digits = id_and_rest.iter().position(|byte| !byte.is_ascii_digit())?;
    let rest = id_and_rest[digits..].strip_prefix(DRILL_AGENT)?;
    str::from_utf8(rest.rsplit(|byte| *byte == b' ').next()?).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbered_lines_of_a_drill_count() {
        let count = DrillCount::default();
        for datagram in [
            "1:[017] (muster-drill-0123456789ab-3) any->/var/log/syslog:app[812]: line 40",
            "1:[1018] (muster-drill-0123456789ab-4) any->/var/log/syslog:app[812]: line 2",
            "1:[017] (muster-drill-0123456789ab-3) any->wazuh-agent:ossec: Agent started: 'name->any'.",
            "1:[001] (web-01) any->/var/log/syslog:[017] (muster-drill-0123456789ab-3) line 7",
        ] {
            count.add(datagram.as_bytes());
        }
        assert_eq!((count.events.get(), count.numbers.get()), (2, 42));
    }
}
