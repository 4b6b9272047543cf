//! The check that ends a test: every log line has reached an analysis daemon once, and each node accounts for its events.

use std::time::Duration;

use muster_simulator::{Agent, Count, Fleet};

use crate::cluster::Cluster;
use crate::until;

/// Timeout until the events have arrived. It covers the 50 s in which a stock agent changes its server.
const DEADLINE: Duration = Duration::from_secs(70);

/// Number of lines of one agent that a kill may lose or duplicate. At 50 lines a second, these are the promised two
/// seconds, and three more in which a node on a busy machine has not read its sockets.
const LINES_PER_KILL: u64 = 250;

impl Cluster {
    /// Pauses the logs of the agents, and checks the sum of the events:
    ///
    /// - Each line has reached an analysis daemon exactly once. For each kill of a node, an agent may have one short gap.
    /// - On each running node, received equals delivered plus waiting plus lost. Without a kill, nothing is lost.
    ///
    /// The cluster needs [`Settings::with_analysis_daemons`](crate::Settings::with_analysis_daemons), and the agents
    /// [`logging_config`](crate::logging_config).
    ///
    /// # Panics
    /// If the sum is still wrong after 70 s.
    pub async fn check_events(&self, fleet: &Fleet) {
        assert!(!self.daemons.is_empty(), "the test needs Settings::with_analysis_daemons");
        let kills: u64 = self.nodes.iter().map(|node| node.kills()).sum();
        for (agent, before) in Vec::from_iter(fleet.agents().iter().map(|agent| (agent, logged(agent)))) {
            until("a new line of each agent arrives", DEADLINE, async || {
                let newest = self.arrived(agent).last().copied().unwrap_or_default();
                if newest > before { Ok(()) } else { Err(format!("{}: only line {newest}", agent.identity().name)) }
            })
            .await;
        }
        fleet.pause_logs().await;
        until("the sum of the events is right", DEADLINE, async || {
            let flaw = |agent: &Agent| {
                let flaw = check_lines(logged(agent), &self.arrived(agent), kills).err()?;
                let (name, dropped) = (&agent.identity().name, agent.stats().get(Count::EventsLost));
                Some(format!("{name}: {flaw}; its own buffer dropped {dropped}"))
            };
            let mut flaws: Vec<String> = fleet.agents().iter().filter_map(flaw).collect();
            for number in (0..self.size()).filter(|number| self.nodes[*number].runs()) {
                let name = self.nodes[number].layout().name();
                flaws.extend(self.check_counters(number).await.err().map(|flaw| format!("{name}: {flaw}")));
            }
            if flaws.is_empty() { Ok(()) } else { Err(flaws.join("\n")) }
        })
        .await;
    }

    /// Returns the numbers of an agent's lines that have reached any daemon, in ascending order.
    fn arrived(&self, agent: &Agent) -> Vec<u64> {
        let name = agent.identity().name.as_str();
        let of_daemons = self.daemons.iter().filter_map(|daemon| daemon.received().lines.get(name).cloned());
        let mut numbers: Vec<u64> = of_daemons.flatten().collect();
        numbers.sort_unstable();
        numbers
    }

    /// Checks the counters of a node against each other, and against its daemon.
    async fn check_counters(&self, number: usize) -> Result<(), String> {
        let response = self.api(number).probe("/metrics").await.map_err(|error| format!("{error:?}"))?;
        let metrics = String::from_utf8_lossy(&response.bytes);
        let [received, delivered, waiting, lost] = ["received_total", "forwarded_total", "waiting", "dropped_total"]
            .map(|name| sum_of_series(&metrics, &format!("muster_agent_events_{name}")));
        let (node, read) = (&self.nodes[number], self.daemons[number].received().events);
        // The counters start again with each process, so the daemon may have read more.
        let is_right = received == delivered + waiting + lost
            && waiting == 0
            && delivered <= read
            && (lost == 0 || node.kills() > 0);
        let counts = format!("{received} received, {delivered} delivered, {waiting} waiting, {lost} lost");
        if is_right { Ok(()) } else { Err(format!("{counts}, and its daemon has read {read}")) }
    }
}

fn logged(agent: &Agent) -> u64 {
    agent.stats().get(Count::LogLines)
}

/// Returns the sum of a metric over all its labels.
fn sum_of_series(metrics: &str, name: &str) -> u64 {
    let series = metrics.lines().filter_map(|line| line.strip_prefix(name)).filter(|it| it.starts_with([' ', '{']));
    series.filter_map(|series| series.rsplit(' ').next()?.parse::<u64>().ok()).sum()
}

/// Checks that the ascending numbers in `arrived` are 1 to `logged`, except for what this number of kills explains.
fn check_lines(logged: u64, arrived: &[u64], kills: u64) -> Result<(), String> {
    let (mut gaps, mut duplicates, mut expected) = (Vec::new(), 0, 1);
    for &number in arrived.iter().chain(&[logged + 1]) {
        duplicates += u64::from(number < expected);
        gaps.extend((number > expected).then_some(expected..number));
        expected = number + 1;
    }
    let is_explained = gaps.len() as u64 <= kills
        && gaps.iter().all(|gap| gap.end - gap.start <= LINES_PER_KILL * kills && gap.end <= logged)
        && duplicates <= LINES_PER_KILL * kills;
    if is_explained { Ok(()) } else { Err(format!("of {logged} lines, {gaps:?} are missing and {duplicates} doubled")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_kill_explains_a_gap_or_a_duplicate() {
        let kills_needed = |logged, arrived: &[u64]| (0..3).find(|kills| check_lines(logged, arrived, *kills).is_ok());
        assert_eq!(kills_needed(3, &[1, 2, 3]), Some(0));
        assert_eq!(kills_needed(3, &[2, 3]), Some(1));
        assert_eq!(kills_needed(3, &[1, 2, 2, 3]), Some(1));
        assert_eq!(kills_needed(5, &[1, 3, 5]), Some(2));
        assert_eq!(kills_needed(3, &[1, 2]), None, "the last line follows all kills");
        assert_eq!(kills_needed(1_000, &[1, 1_000]), None);
    }
}
