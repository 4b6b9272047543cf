//! What is wrong with a spool, and its description for the operator.

use std::time::{Duration, Instant};

use crate::config::SpoolConfig;
use crate::shares::Shares;

/// Time for which a full spool is reported.
const REPORTED_FOR: Duration = Duration::from_secs(300);

/// Reason why no record can be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DiskFault {
    /// The spool may not use the remaining disk space.
    NoSpace,
    /// Error of the operating system.
    Failed(String),
}

/// Present and recent faults of a spool.
#[derive(Debug, Default)]
pub(crate) struct Faults {
    pub(crate) disk: Option<DiskFault>,
    /// When a record was last dropped or refused for lack of space.
    full_at: Option<Instant>,
}

impl Faults {
    /// Notes that a record was dropped or refused for lack of space.
    pub(crate) fn note_full(&mut self) {
        self.full_at = Some(Instant::now());
    }

    /// Returns cause, effect and remedy of the most serious fault.
    pub(crate) fn describe(&self, config: &SpoolConfig, shares: &Shares, capacity: u64) -> Option<String> {
        let receiver = config.receiver;
        let directory = config.disk.as_ref().map(|disk| disk.directory.display().to_string()).unwrap_or_default();
        if let Some(fault) = &self.disk {
            let (cause, remedy) = match fault {
                DiskFault::NoSpace => ("too little disk space is free", "Free disk space."),
                DiskFault::Failed(error) => (error.as_str(), "Check the disk, and the owner of the directory."),
            };
            return Some(format!(
                "Events for {receiver} cannot be written to {directory}: {cause}. They wait only in memory, and are \
                 lost above events.backlog or if the node crashes. {remedy}"
            ));
        }
        let (storage, more_space) = match &config.disk {
            None => ("memory", "raise events.backlog"),
            Some(disk) if capacity < disk.limit() => ("spool", "free disk space"),
            Some(_) => ("spool", "raise events.spool_size"),
        };
        let is_nearly_full = shares.bytes > capacity / 4 * 3;
        let loudest = is_nearly_full.then(|| shares.majority()).flatten();
        let loudest = loudest.map(|agent| format!(", and agent {agent} uses most of it")).unwrap_or_default();
        let remedy = format!("Check that {receiver} runs and keeps up, or {more_space}.");
        match (self.full_at.is_some_and(|at| at.elapsed() < REPORTED_FOR), is_nearly_full) {
            (true, true) => Some(format!(
                "The {storage} for events that wait for {receiver} is full{loudest}. Events from the noisiest agents are \
                 dropped or refused. {remedy}"
            )),
            (true, false) => Some(format!(
                "Too many events waited for {receiver} within the last 5 minutes. Events from the noisiest agents were \
                 dropped or refused. {remedy}"
            )),
            (false, true) => Some(format!(
                "The {storage} for events that wait for {receiver} is nearly full{loudest}. When it is full, the loudest \
                 agents lose events. {remedy}"
            )),
            (false, false) => None,
        }
    }
}
