//! When an agent was last seen. The log lacks most keepalives, so showing, filtering and deciding differ.

use crate::agent::{Agent, Status};
use crate::base::{AgentId, Epoch, FeatureLevel, Millis, NodeId, Timestamp};
use crate::control::Control;
use crate::session::{Activity, AgentTimes, OVERDUE_AFTER};

/// Time that a node with a new lease needs to copy the keepalives that it has missed.
const COPIED_AFTER: Millis = Millis::from_secs(6);

impl Control {
    /// Returns a copy for readers, with times that one node knows of. `apply` never reads them, and snapshots of Raft do not
    /// contain them.
    #[must_use]
    pub fn with_times(&self, activity: Activity, times: AgentTimes) -> Self {
        let mut copy = self.clone();
        copy.times[activity as usize] = times;
        copy
    }

    /// Returns a copy with all the times of another state.
    #[must_use]
    pub fn with_times_of(&self, other: &Self) -> Self {
        Self { times: other.times.clone(), ..self.clone() }
    }

    /// Returns the times from [`Control::with_times`].
    pub fn times(&self, activity: Activity) -> &AgentTimes {
        &self.times[activity as usize]
    }

    /// Returns a copy of the times to which new ones can be added. From time to time, it leaves out removed agents.
    pub fn swept_times(&self, activity: Activity) -> AgentTimes {
        let mut times = self.times(activity).clone();
        // A time can arrive before this node has applied the registration of its agent.
        times.sweep(|id| self.agents.get(id).is_some() || id > self.last_agent || self.free_ids.contains(id));
        times
    }

    /// Returns the times that the log does not have, for the agents after an id, in order of the ids.
    pub fn unlogged_times(&self, activity: Activity, after: AgentId) -> impl Iterator<Item = (AgentId, Timestamp)> {
        let logged = move |agent: &Agent| agent.last_keepalive.filter(|_| activity == Activity::Keepalive);
        self.times(activity)
            .after(after)
            .filter(move |(agent, at)| self.agents.get(*agent).is_some_and(|agent| Some(*at) > logged(agent)))
    }

    /// Returns the time of the last event that any node has received from an agent. Wazuh 5.x agents are not tracked.
    pub fn last_event(&self, agent: &Agent) -> Option<Timestamp> {
        // An agent that got its id back has the time of its earlier registration until it connects.
        let is_tracked = agent.polling.is_none() && agent.status != Status::NeverConnected;
        self.times(Activity::Event).get(agent.id).filter(|_| is_tracked)
    }

    /// Returns the time of the agent's last startup or keepalive, for readers. Nodes may differ for a moment, so `apply`
    /// must use [`Control::alive_until`].
    pub fn latest_keepalive(&self, agent: &Agent) -> Option<Timestamp> {
        // The first session sets a time that is later than all of an earlier agent with this id.
        if agent.epoch == Epoch::default() || agent.status == Status::NeverConnected {
            return agent.last_keepalive;
        }
        agent.last_keepalive.max(self.times(Activity::Keepalive).get(agent.id))
    }

    /// Works like [`Control::latest_keepalive`], for filters. If this node misses the keepalives of an agent that is not
    /// overdue, the result is an estimate, which must not be shown. So no filter takes such an agent for one that has
    /// been silent for long.
    pub fn presumed_keepalive(&self, agent: &Agent) -> Option<Timestamp> {
        let known = self.latest_keepalive(agent);
        // Twice the limit, because the owner needs time to report an overdue agent.
        let earliest = Some(Timestamp::from_millis(self.clock.as_millis().saturating_sub(2 * OVERDUE_AFTER.get())));
        if known < earliest && is_withheld(agent) { earliest } else { known }
    }

    /// Returns the agents for which [`Control::is_idle`] holds, in order of the ids. The proposer of a removal names them,
    /// because the log takes them for alive until they are overdue.
    pub fn idle_agents(&self, here: NodeId, age: Millis, now: Timestamp) -> impl Iterator<Item = &Agent> {
        self.agents.iter().map(|agent| &**agent).filter(move |agent| self.is_idle(agent, here, age, now))
    }

    /// Returns whether the keepalives of an agent are withheld, and the last one is at least `age` old.
    ///
    /// `here` is the node whose times this state carries. The result is `false` if that node may have missed keepalives.
    pub fn is_idle(&self, agent: &Agent, here: NodeId, age: Millis, now: Timestamp) -> bool {
        let latest = self.latest_keepalive(agent);
        if !is_withheld(agent) || latest.is_none_or(|at| now.since(at) < age) {
            return false;
        }
        let leased_at = self.node(here).filter(|node| node.lease_until.is_some()).map(|node| node.lease_changed_at);
        let has_copied = leased_at.is_some_and(|at| now.since(at.unwrap_or_default()) >= COPIED_AFTER);
        let is_own = agent.session.as_ref().is_some_and(|session| session.node == here);
        (is_own || has_copied) && latest == self.presumed_keepalive(agent)
    }

    /// Returns the latest time at which the agent may have sent a keepalive, as far as the log shows. Decisions against an
    /// agent use it: it is never too early because keepalives were withheld.
    pub fn alive_until(&self, agent: &Agent, now: Timestamp) -> Option<Timestamp> {
        if self.level < FeatureLevel::V0_3 || agent.epoch == Epoch::default() {
            return agent.last_keepalive;
        }
        // A node that lost its lease could not commit what it withheld, whether or not it resumed the session later.
        let unknown_until = match &agent.session {
            Some(_) if is_withheld(agent) => Some(now),
            Some(session) => Some(session.opened_at),
            None => agent.lost_node_at(),
        };
        agent.last_keepalive.max(unknown_until)
    }
}

fn is_withheld(agent: &Agent) -> bool {
    agent.session.as_ref().is_some_and(|session| session.withholds.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{AgentSet, ShortText};
    use crate::enrollment::{ApproveEnrollment, EnrollAgent, EnrollAgents, EnrollmentOutcome, RemoveAgents};
    use crate::log::{Change, Outcome};
    use crate::session::LivenessUpdate;
    use crate::snapshot::Record;
    use crate::testing::{Script, enrollment};

    const TEN_MINUTES: u64 = 600_000;

    /// Returns an agent whose owner has withheld its keepalives for ten minutes.
    fn withheld() -> (Script, AgentId, Epoch) {
        let mut script = Script::new();
        script.node(1);
        let (agent, epoch) = script.connected(1);
        let keepalive_at = Some(script.control.clock());
        script
            .record_liveness(LivenessUpdate { agent, epoch, keepalive_at, info: None, withholds: Some(true) })
            .unwrap();
        script.keep_leases(TEN_MINUTES);
        (script, agent, epoch)
    }

    /// Removes the agent if it was not seen for a minute. Returns whether it is gone.
    fn is_removed(script: &mut Script, agent: AgentId) -> bool {
        let remove =
            RemoveAgents { agents: AgentSet::All, statuses: None, older_than: Millis::from_secs(60), idle: None };
        script.apply(Change::RemoveAgents(remove));
        script.control.agents().get(agent).is_none()
    }

    #[test]
    fn withheld_agent_is_removed_only_when_overdue() {
        let (mut script, agent, epoch) = withheld();
        assert!(!is_removed(&mut script, agent));
        script.keepalive(agent, epoch).unwrap();
        script.keep_leases(OVERDUE_AFTER.get());
        assert!(is_removed(&mut script, agent));
    }

    #[test]
    fn idle_agent_is_removed_unless_the_log_has_news() {
        for has_news in [false, true] {
            let (mut script, agent, epoch) = withheld();
            if has_news {
                let keepalive_at = Some(script.control.clock());
                let update = LivenessUpdate { agent, epoch, keepalive_at, info: None, withholds: Some(true) };
                script.record_liveness(update).unwrap();
            }
            let (older_than, idle) = (Millis::from_secs(30), Some(vec![agent]));
            let remove = RemoveAgents { agents: AgentSet::All, statuses: None, older_than, idle };
            let change = Change::RemoveAgents(remove);
            assert_eq!(change.needs(), FeatureLevel::V0_3);
            script.apply(change);
            assert_eq!(script.control.agents().get(agent).is_some(), has_news);
        }
    }

    #[test]
    fn agent_is_idle_only_if_the_node_knows_its_keepalives() {
        let (mut script, agent, _) = withheld();
        script.node(2);
        let now = script.control.clock();
        let count = |here, secs_ago: u64, at: Timestamp| {
            let mut times = AgentTimes::default();
            times.extend([(agent, Timestamp::from_secs(now.as_secs() - secs_ago))]);
            let control = script.control.with_times(Activity::Keepalive, times);
            control.idle_agents(NodeId::new(here), Millis::from_secs(30), at).count()
        };
        assert_eq!([10, 40, 300].map(|secs_ago| count(1, secs_ago, now)), [0, 1, 0], "an overdue time was missed");
        let later = now.plus(COPIED_AFTER);
        assert_eq!([count(2, 40, now), count(2, 40, later)], [0, 1], "a node with a new lease copies first");
        assert_eq!(count(3, 40, later), 0, "a node without a lease is sent nothing");
    }

    #[test]
    fn withheld_agent_is_replaced_only_when_overdue() {
        let (mut script, agent, epoch) = withheld();
        let valid_for = Millis::new(TEN_MINUTES);
        script.apply(Change::ApproveEnrollment(ApproveEnrollment { agents: AgentSet::All, valid_for, from: None }));
        let key = "1e".repeat(32).parse().unwrap();
        let enroll = EnrollAgent {
            key,
            registered_from: Some(ShortText::truncated("10.0.0.9")),
            ..enrollment(script.agent(agent).name.as_str())
        };
        let continues = |script: &mut Script| {
            let outcome = script.apply(Change::EnrollAgents(EnrollAgents { enrollments: vec![enroll.clone()] }));
            matches!(outcome, Outcome::Enrollments(each) if matches!(each[..], [EnrollmentOutcome::Continued(_)]))
        };
        assert!(!continues(&mut script));
        script.keepalive(agent, epoch).unwrap();
        script.keep_leases(OVERDUE_AFTER.get());
        assert!(continues(&mut script));
    }

    #[test]
    fn silence_counts_from_the_loss_of_the_owner() {
        for is_resumed in [false, true] {
            let (mut script, agent, epoch) = withheld();
            script.restart_node(1);
            if is_resumed {
                script.resume(agent, 1, epoch);
            }
            assert_eq!(script.agent(agent).session.is_some(), is_resumed);
            assert!(!is_removed(&mut script, agent));
            script.keep_leases(60_000);
            assert!(is_removed(&mut script, agent));
        }
    }

    #[test]
    fn only_records_for_backups_have_withheld_keepalives() {
        let (script, agent, _) = withheld();
        let at = Timestamp::from_secs(script.control.clock().as_secs());
        let mut times = AgentTimes::default();
        times.extend([(agent, at)]);
        let control = script.control.with_times(Activity::Keepalive, times);
        let time = |record: Record| if let Record::Agent(agent) = record { agent.last_keepalive } else { None };
        assert_eq!(control.records_with_keepalives().find_map(time), Some(at));
        assert_eq!(control.records().find_map(time), script.agent(agent).last_keepalive);
    }

    #[test]
    fn times_of_removed_agents_do_not_accumulate() {
        let (mut script, staying, _) = withheld();
        let (at, coming) = (Timestamp::from_secs(1), AgentId::new(50_000));
        let mut times = AgentTimes::default();
        times.extend([(staying, at), (coming, at)]);
        for _ in 0..1_000 {
            let (agent, _) = script.connected(1);
            times = script.control.with_times(Activity::Keepalive, times).swept_times(Activity::Keepalive);
            times.extend([(agent, at)]);
            script.remove(agent);
        }
        assert_eq!([times.get(staying), times.get(coming)], [Some(at); 2]);
        assert!(times.after(AgentId::MANAGER).count() < 300);
    }

    #[test]
    fn time_is_withheld_only_if_the_log_has_an_earlier_one() {
        let (script, agent, _) = withheld();
        let count = |agent, at| {
            let mut times = AgentTimes::default();
            times.extend([(agent, at)]);
            script
                .control
                .with_times(Activity::Keepalive, times)
                .unlogged_times(Activity::Keepalive, AgentId::MANAGER)
                .count()
        };
        let (now, unknown) = (script.control.clock(), AgentId::new(99));
        assert_eq!([count(agent, now), count(agent, Timestamp::from_secs(1)), count(unknown, now)], [1, 0, 0]);
    }

    #[test]
    fn readers_get_a_known_time_and_only_filters_an_estimate() {
        let (mut script, agent, _) = withheld();
        let never_connected = script.enroll();
        let now = script.control.clock();
        assert_eq!(script.control.latest_keepalive(&script.agent(agent)), script.agent(agent).last_keepalive);
        let estimate = script.control.presumed_keepalive(&script.agent(agent)).unwrap();
        assert_eq!(now.since(estimate), Millis::from_secs(120));

        let mut times = AgentTimes::default();
        times.extend([(agent, now), (never_connected, now)]);
        let control = script.control.with_times(Activity::Keepalive, times);
        assert_eq!(control.latest_keepalive(&script.agent(agent)), Some(Timestamp::from_secs(now.as_secs())));
        assert_eq!(control.latest_keepalive(&script.agent(never_connected)), None);
    }
}
