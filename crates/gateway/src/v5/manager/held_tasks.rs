//! Tasks of the manager that wait for their agents.
//!
//! Agents confirm no task, a response can get lost, and an agent ignores tasks directly after its start. So the node
//! repeats each task, and the agent executes its id once. Each batch has a file, which is written before the first offer.
//! The file outlasts the process. It is not synced, because a response for all agents makes one file for each.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use muster_control::AgentId;
use serde_json::{Value, json};

use crate::limits::RefusalThrottle;

/// Least number of responses that contain a task. An agent tries each notify message four times.
const MIN_OFFERS: usize = 6;

/// Shortest time from the first offer to the last one.
const OFFERED_FOR: Duration = Duration::from_secs(60);

/// Time after which a task is removed although its agent stays away. It must be below the 24 h for which agents remember
/// the ids.
const LIFETIME: Duration = Duration::from_secs(3_600);

/// Most tasks in one response. An agent with this number gets no further ones from the manager.
const AGENT_TASKS: usize = 100;

/// Bytes of all tasks above which further ones stay with the manager.
const CAPACITY: usize = 64 << 20;

/// The tasks of all agents.
pub(super) struct HeldTasks {
    directory: PathBuf,
    opened_at: (SystemTime, Instant),
    batches: Mutex<Batches>,
    throttle: RefusalThrottle,
}

#[derive(Default)]
struct Batches {
    /// Batches of each agent, the oldest first.
    by_agent: BTreeMap<AgentId, Vec<Batch>>,
    bytes: usize,
}

/// Tasks from one response of the manager.
struct Batch {
    /// JSON array of the tasks.
    text: String,
    tasks: usize,
    file: PathBuf,
    received_at: SystemTime,
    first_offer_at: Option<SystemTime>,
    offers: usize,
    is_finished: bool,
}

impl Batch {
    fn new(text: String, tasks: usize, file: PathBuf, received_at: SystemTime) -> Self {
        Self { text, tasks, file, received_at, first_offer_at: None, offers: 0, is_finished: false }
    }

    /// Reads a file with the name `AGENT-RANDOM`.
    fn read(file: &Path) -> io::Result<(AgentId, Self)> {
        let agent = file.file_name().and_then(|name| name.to_str()?.split_once('-')?.0.parse().ok());
        let agent = AgentId::new(agent.ok_or(io::ErrorKind::InvalidFilename)?);
        let text = fs::read_to_string(file)?;
        let tasks = serde_json::from_str::<Vec<Value>>(&text)?.len();
        Ok((agent, Self::new(text, tasks, file.to_owned(), fs::metadata(file)?.modified()?)))
    }

    fn is_open(&self, now: SystemTime) -> bool {
        !self.is_finished && now.duration_since(self.received_at).unwrap_or_default() < LIFETIME
    }
}

impl HeldTasks {
    /// Reads the files in `directory`, which may be missing.
    pub(super) fn open(directory: &Path) -> Self {
        let held = Self {
            directory: directory.to_owned(),
            opened_at: (SystemTime::now(), Instant::now()),
            batches: Mutex::default(),
            throttle: Default::default(),
        };
        let mut found = Vec::new();
        for file in fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()) {
            match Batch::read(&file) {
                Ok(batch) => found.push(batch),
                Err(error) => {
                    tracing::warn!(file = %file.display(), %error, "removed a damaged file of manager tasks");
                    _ = fs::remove_file(file);
                }
            }
        }
        found.sort_by_key(|(_, batch)| batch.received_at);
        found.into_iter().for_each(|(agent, batch)| held.insert(agent, batch));
        held
    }

    /// Returns the time for the other methods. It ignores jumps of the wall clock, which would delete all tasks.
    pub(super) fn now(&self) -> SystemTime {
        self.opened_at.0 + self.opened_at.1.elapsed()
    }

    /// Returns whether the node may fetch further tasks for an agent.
    pub(super) fn has_space(&self, agent: AgentId) -> bool {
        let batches = self.batches();
        let tasks: usize = batches.by_agent.get(&agent).into_iter().flatten().map(|batch| batch.tasks).sum();
        if batches.bytes >= CAPACITY
            && let Some(suppressed) = self.throttle.pass("full")
        {
            tracing::warn!(suppressed, "too many active responses wait for agents, further ones stay with the manager");
        }
        batches.bytes < CAPACITY && tasks < AGENT_TASKS
    }

    /// Stores tasks. It never refuses them, because the manager no longer has them. It blocks for the file.
    pub(super) fn add(&self, agent: AgentId, tasks: &[Value], now: SystemTime) {
        let text = json!(tasks).to_string();
        let file = self.directory.join(format!("{agent}-{:016x}", rand::random::<u64>()));
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&self.directory);
        if let Err(error) = created.and_then(|()| fs::write(&file, &text))
            && let Some(suppressed) = self.throttle.pass("write")
        {
            let file = file.display();
            tracing::warn!(%file, %error, suppressed, "cannot save the manager's tasks, keeping them in memory only");
        }
        self.insert(agent, Batch::new(text, tasks.len(), file, now));
    }

    /// Returns the tasks for one response to an agent.
    pub(super) fn offer(&self, agent: AgentId, now: SystemTime) -> Vec<Value> {
        let (mut batches, mut tasks) = (self.batches(), Vec::new());
        for batch in batches.by_agent.get_mut(&agent).into_iter().flatten().filter(|batch| batch.is_open(now)) {
            if !tasks.is_empty() && tasks.len() + batch.tasks > AGENT_TASKS {
                break;
            }
            tasks.extend(serde_json::from_str::<Vec<Value>>(&batch.text).unwrap_or_default());
            let offered_for = now.duration_since(*batch.first_offer_at.get_or_insert(now)).unwrap_or_default();
            batch.offers += 1;
            batch.is_finished = batch.offers >= MIN_OFFERS && offered_for >= OFFERED_FOR;
        }
        tasks
    }

    /// Removes the batches that need no further offer, and those that are too old. It blocks for the files.
    pub(super) fn remove_finished(&self, now: SystemTime) {
        let mut removed = Vec::new();
        {
            let mut batches = self.batches();
            batches.by_agent.retain(|agent, held| {
                removed.extend(held.extract_if(.., |batch| !batch.is_open(now)).map(|batch| (*agent, batch)));
                !held.is_empty()
            });
            batches.bytes -= removed.iter().map(|(_, batch)| batch.text.len()).sum::<usize>();
        }
        for (agent, batch) in removed {
            if batch.offers == 0
                && let Some(suppressed) = self.throttle.pass_agent("expired", agent)
            {
                let tasks = batch.tasks;
                tracing::warn!(agent_id = %agent, tasks, suppressed, "agent did not return, its active responses expired");
            }
            _ = fs::remove_file(batch.file);
        }
    }

    fn insert(&self, agent: AgentId, batch: Batch) {
        let mut batches = self.batches();
        batches.bytes += batch.text.len();
        batches.by_agent.entry(agent).or_default().push(batch);
    }

    fn batches(&self) -> MutexGuard<'_, Batches> {
        self.batches.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AGENT: AgentId = AgentId::new(7);

    #[test]
    fn task_is_repeated_for_a_number_of_offers_and_a_time() {
        let (directory, start) = (tempfile::tempdir().unwrap(), SystemTime::now());
        let held = HeldTasks::open(directory.path());
        for (step, expected) in [(5, 13), (100, MIN_OFFERS)] {
            held.add(AGENT, &[json!(1)], start);
            let times = (0..).map(|offer| start + Duration::from_secs(offer * step));
            assert_eq!(times.take_while(|now| held.offer(AGENT, *now) == [json!(1)]).count(), expected);
            held.remove_finished(start);
            assert_eq!((held.batches().bytes, fs::read_dir(directory.path()).unwrap().count()), (0, 0));
        }
    }

    #[test]
    fn tasks_outlast_the_process_until_they_expire() {
        let (directory, now) = (tempfile::tempdir().unwrap(), SystemTime::now());
        HeldTasks::open(directory.path()).add(AGENT, &[json!(1)], now);
        fs::write(directory.path().join("007-cut"), "[{").unwrap();
        let held = HeldTasks::open(directory.path());
        assert_eq!((held.offer(AGENT, now), held.offer(AgentId::new(8), now)), (vec![json!(1)], vec![]));
        held.remove_finished(now + 2 * LIFETIME);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    #[test]
    fn at_a_limit_tasks_stay_with_the_manager() {
        let (directory, now, other) = (tempfile::tempdir().unwrap(), SystemTime::now(), AgentId::new(8));
        let held = HeldTasks::open(directory.path());
        held.add(AGENT, &vec![json!(1); 60], now);
        held.add(AGENT, &vec![json!(2); 60], now);
        assert_eq!([AGENT, other].map(|agent| held.has_space(agent)), [false, true]);
        (0..MIN_OFFERS).for_each(|_| assert_eq!(held.offer(AGENT, now), vec![json!(1); 60]));
        held.offer(AGENT, now + OFFERED_FOR);
        assert_eq!(held.offer(AGENT, now + OFFERED_FOR), vec![json!(2); 60]);
        held.batches().bytes = CAPACITY;
        assert!(!held.has_space(other));
    }
}
