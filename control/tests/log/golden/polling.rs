//! Requests of agents without a connection, which require [`FeatureLevel::FLEET_MAINTENANCE`].

use muster_control::{
    AgentId, AgentInfo, Change, FeatureLevel, LogIndex, Poll, PollKind, RecordPolls, ShortText, Timestamp,
};

pub(super) const GOLDEN: &str = include_str!("polling.txt");

pub(super) fn changes() -> Vec<Change> {
    let (at, read_at) = (Timestamp::from_millis(1_700_000_000_000), LogIndex::new(40));
    let info = AgentInfo { version: Some(ShortText::truncated("Wazuh v5.0.0")), ..AgentInfo::default() };
    let poll = |kind, info| Poll { agent: AgentId::new(7), kind, at, read_at, info, started_at: None };
    let polls = vec![poll(PollKind::Startup, Some(info)), poll(PollKind::Notify, None), poll(PollKind::Shutdown, None)];
    let start = vec![poll(PollKind::Started, None)];
    let timed_start = vec![Poll { started_at: Some(at), ..poll(PollKind::Started, None) }];
    let changes = [polls, start, timed_start].map(|polls| Change::RecordPolls(RecordPolls { polls })).to_vec();
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::FLEET_MAINTENANCE));
    changes
}
