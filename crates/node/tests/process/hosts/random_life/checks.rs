//! What must hold after each step.

use rand::seq::IndexedRandom as _;
use serde_json::Value;

use super::Life;
use crate::program::wait_for;

/// The table of `muster cluster status`.
pub(super) struct Status {
    /// Hosts with a vote.
    pub(super) voters: Vec<usize>,
    /// The last line, about the fault tolerance.
    pub(super) verdict: String,
}

impl Life {
    pub(super) fn status(&self) -> Result<Status, String> {
        let table = self.ask("cluster status")?;
        let rows: Vec<Vec<&str>> = table.lines().map(|line| line.split_whitespace().collect()).collect();
        let votes = |id: &u64| rows.iter().any(|row| row[0] == id.to_string() && row[3] != "learner");
        let voters = self.members.iter().filter(|(_, id)| votes(id)).map(|(host, _)| *host).collect();
        Ok(Status { voters, verdict: table.lines().last().unwrap_or_default().to_owned() })
    }

    /// Checks a cluster whose links are whole.
    pub(super) fn check(&mut self) {
        self.running().into_iter().for_each(|host| self.hosts[host].until_ready());
        self.check_agent_ids();
        let status = self.until("the best possible number of voters", || {
            let status = self.status()?;
            let learners = self.running().into_iter().filter(|host| !status.voters.contains(host)).count();
            let (voters, reachable) = (status.voters.len(), self.running().len() - learners);
            let best = [5, 3].into_iter().find(|count| voters + learners >= *count).unwrap_or(1);
            let line = format!("voters: {reachable} of {voters} reachable, ");
            let expected = if reachable > voters / 2 + 1 { "tolerates" } else { "no fault tolerance" };
            let has_settled = voters >= best && status.verdict.starts_with(&format!("{line}{expected}"));
            if has_settled { Ok(status) } else { Err(format!("expected {best} voters: {}", status.verdict)) }
        });
        self.check_verdict(&status);
        self.running().into_iter().for_each(|host| self.hosts[host].until_ready());
    }

    /// Checks that the promised fault tolerance exists, or that a problem reports its absence.
    pub(super) fn check_verdict(&mut self, status: &Status) {
        if status.verdict.contains("tolerates") {
            let victim = *self.running().choose(&mut self.random).expect("a node runs");
            self.history.push(format!("[kill {victim}]"));
            self.crash(victim);
            let starts = self.hosts[victim].read("run/muster.log").matches("replica started").count();
            let name = format!("survivor-{}", self.next_number());
            let mut attempts = 0; // each has another name, because a failed one may have had its effect
            let agent = self.until("a write after the loss of a node", || {
                attempts += 1;
                self.ask(&format!("agents register {name}-{attempts} -o json"))
            });
            self.record_agent(&agent, name);
            self.hosts[victim].systemctl("enable");
            // Behind a cut link, the node may not reach the leader.
            let logs = |count| self.hosts[victim].read("run/muster.log").matches("replica started").count() > count;
            wait_for("start of the node", || logs(starts).then_some(()));
        } else if self.members.len() > 1 {
            self.until("a problem about the fault tolerance", || {
                let problems = self.ask("problems").unwrap_or_else(|errors| errors);
                let is_named =
                    ["too_few_voters", "quorum_at_risk", "lost_node"].iter().any(|kind| problems.contains(kind));
                if is_named { Ok(()) } else { Err(problems) }
            });
        }
    }

    /// Registers an agent on every host that is ready, whether or not it belongs to the cluster.
    pub(super) fn check_agent_ids(&mut self) {
        for host in 0..self.hosts.len() {
            let name = format!("agent-{}-of-host-{host}", self.next_number());
            if self.hosts[host].is_ready()
                && let Ok(agent) = self.hosts[host].attempt(&format!("agents register {name} -o json"))
            {
                self.record_agent(&agent, name);
            }
        }
    }

    fn record_agent(&mut self, output: &str, name: String) {
        let agent: Value = serde_json::from_str(output).expect("JSON");
        let id = agent["id"].as_str().unwrap_or_else(|| panic!("no id in {agent}"));
        let earlier = self.agents.insert(id.to_owned(), name.clone());
        assert_eq!(earlier, None, "{name} got the id {id} of another agent");
    }
}
