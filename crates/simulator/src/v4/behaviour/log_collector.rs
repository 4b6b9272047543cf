//! The log of an agent. It grows at a constant rate, whether or not the agent has a session.

use std::collections::VecDeque;
use std::time::Duration;

use muster_wazuh::v4::{Event, FromAgent};
use rand::RngExt;

use super::Behaviour;
use crate::log_line::log_line;
use crate::stats::Count;

/// Number of lines that a real log collector keeps while its agent is offline. It drops the later ones.
const BUFFERED_LINES: usize = 1_024;

/// Largest number of lines per call. Further lines follow after the received messages.
const BURST: usize = 64;

/// Position in the log. It survives a restart, like that of a real collector with `only-future-events` set to `no`.
#[derive(Debug, Default)]
pub(super) struct LogCollector {
    /// Number of the newest line. The first line has the number 1.
    newest: u64,
    /// Time of the next line. `None` before the first session, and during a pause.
    due: Option<Duration>,
    is_paused: bool,
    /// Numbers of the lines that wait for a session.
    buffered: VecDeque<u64>,
}

impl LogCollector {
    /// Returns the time at which a connected agent has a line to send. It may be in the past.
    pub(super) fn next_due(&self) -> Option<Duration> {
        if self.buffered.is_empty() { self.due } else { Some(Duration::ZERO) }
    }

    pub(super) fn pause(&mut self) {
        (self.due, self.is_paused) = (None, true);
    }
}

impl Behaviour {
    /// Starts the log at a random time within its interval, so that the agents of a fleet are not synchronous.
    pub(super) fn begin_log(&mut self) {
        if self.log.due.is_none() && !self.log.is_paused {
            self.log.due = self.config.events.map(|load| self.now + load.every.mul_f64(self.random.random()));
        }
    }

    pub(super) fn resume_log(&mut self) {
        self.log.is_paused = false;
        self.begin_log();
    }

    /// Reads the new lines while the agent cannot send them.
    pub(super) fn buffer_lines(&mut self) {
        while let Some(number) = self.read_line() {
            if self.log.buffered.len() < BUFFERED_LINES {
                self.log.buffered.push_back(number);
            } else {
                self.stats.add(Count::EventsLost);
            }
        }
    }

    /// Sends the buffered lines, and then the new ones.
    pub(super) fn send_lines(&mut self) {
        let Some(load) = self.config.events else { return };
        for _ in 0..BURST {
            let Some(number) = self.log.buffered.pop_front().or_else(|| self.read_line()) else { return };
            let bytes = load.bytes.saturating_sub("1:".len());
            let text = log_line(self.identity.name.as_str(), number, bytes, &mut self.random);
            self.stats.add(Count::Events);
            self.send_message(&FromAgent::Event(Event { queue: b'1', text: text.as_bytes() }));
        }
    }

    /// Returns the number of the next line, if its time has come.
    fn read_line(&mut self) -> Option<u64> {
        let due = self.log.due.filter(|due| *due <= self.now)?;
        self.log.due = Some(due + self.config.events?.every);
        self.log.newest += 1;
        self.stats.add(Count::LogLines);
        Some(self.log.newest)
    }
}
