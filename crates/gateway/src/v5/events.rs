//! Events of agents (`docs/internals/agent-protocol-5.md`, section 4.1): reports about commands and group files, and
//! copies for other processes.

use std::sync::Arc;

use hyper::HeaderMap;
use hyper::body::{Bytes, Incoming};
use muster_raft::Replica;
use muster_spool::{AgentShares, Refusal};
use muster_wazuh::v5::{Event, RequestError, parse_events, without_other_lines};

use crate::events::EventForwarder;
use crate::v5::authentication::Caller;
use crate::v5::engine::Engine;
use crate::v5::group_files::GroupFiles;
use crate::v5::metrics::{BatchResult, Metrics};
use crate::v5::poll_recorder::PollRecorder;
use crate::v5::request_body;
use crate::v5::request_body::exceeded;
use crate::v5::tasks::Tasks;

/// Largest batch of events that is read, in bytes, also after decompression. Agents send a batch at 1 MiB, and split a
/// larger one.
const MAX_EVENTS: usize = 4 << 20;

/// Handles batches of events.
pub(crate) struct Events {
    replica: Replica,
    polls: Arc<PollRecorder>,
    tasks: Arc<Tasks>,
    files: Arc<GroupFiles>,
    forwarder: Arc<EventForwarder>,
    engine: Option<Engine>,
    /// Memory for batches that are being received. All agents can send at once, for example after an
    /// interruption.
    space: AgentShares,
    /// Batches that are being decoded. Each one uses a thread and many times the memory of its body, so an agent has one.
    decoding: AgentShares,
    metrics: Metrics,
}

impl Events {
    /// Creates an instance that forwards events to these processes.
    pub(crate) fn new(
        replica: Replica,
        polls: Arc<PollRecorder>,
        tasks: Arc<Tasks>,
        forwarder: Arc<EventForwarder>,
        engine: Option<Engine>,
        space: AgentShares,
        metrics: Metrics,
    ) -> Self {
        let files = Arc::new(GroupFiles::new(replica.clone(), Arc::clone(&polls)));
        let decoding = AgentShares::new(1, usize::MAX);
        Self { replica, polls, tasks, files, forwarder, engine, space, decoding, metrics }
    }

    /// Returns the group files, whose refusals arrive as events.
    pub(crate) fn files(&self) -> Arc<GroupFiles> {
        Arc::clone(&self.files)
    }

    /// Accepts a batch. Without a receiver, it drops the batch, and reads it only if it can contain a report for the
    /// log.
    ///
    /// # Errors
    /// With [`RequestError::Unavailable`] and [`RequestError::TooMany`], the agent keeps the batch and sends it again.
    /// With [`RequestError::TooLarge`], it splits the batch. It drops the batch after an error in its content, which only
    /// matters to a receiver.
    pub(crate) async fn accept(
        &self,
        headers: &HeaderMap,
        body: Incoming,
        caller: &Caller,
    ) -> Result<(), RequestError> {
        let has_receiver = self.forwarder.has_socket() || self.engine.is_some();
        let expects_report = caller.view.control.expects_report(&caller.agent, self.replica.now());
        if !has_receiver {
            self.metrics.batch(BatchResult::NoReceiver);
            if !expects_report && !self.files.expects_refusal(caller) {
                return request_body::discard(body).await;
            }
        }
        let space = self.space.take(caller.agent.id, 0).map_err(exceeded)?;
        let (body, _space) = request_body::read_counted(body, MAX_EVENTS, space).await?;
        let _decoding = self.decoding.take(caller.agent.id, 1).map_err(exceeded)?;
        let batch = request_body::encoding(headers).and_then(|encoding| encoding.decode(body, MAX_EVENTS));
        if !has_receiver {
            // The agent would only repeat what no receiver needs.
            let batch = batch.unwrap_or_default();
            match parse_events(&batch, caller.agent.id) {
                Ok(events) => self.read_reports(&events, caller, expects_report).await?,
                Err(RequestError::TooLarge) => return Err(RequestError::TooLarge), // a part may contain the report
                Err(_) => {}
            }
            return Ok(());
        }
        let batch = batch?;
        let events = parse_events(&batch, caller.agent.id)?;
        self.read_reports(&events, caller, expects_report).await?;
        // Both receivers get the batch or none does, because the agent sends a refused one again.
        let for_engine = self.engine.as_ref().map(|engine| (engine, Bytes::from(without_other_lines(&batch))));
        if let Some((engine, text)) = &for_engine {
            engine.check(caller.agent.id, text).map_err(refused)?;
        }
        if self.forwarder.has_socket() {
            let text = |event: &Event<'_>| (event.queue, [&event.location[..], b":", &event.message[..]].concat());
            self.forwarder.forward(&caller.agent, events.iter().map(text)).map_err(refused)?;
            self.metrics.batch(BatchResult::Analysis);
        }
        if let Some((engine, text)) = for_engine {
            engine.push(caller.agent.id, text);
        }
        self.forwarder.received().inc_by(events.len() as u64);
        Ok(())
    }

    /// Reports to the log what the agent says about its group files. With `expects_report`, also what it says about its
    /// process and its upgrade.
    async fn read_reports(
        &self,
        events: &[Event<'_>],
        caller: &Caller,
        expects_report: bool,
    ) -> Result<(), RequestError> {
        let refused = events.iter().rev().find_map(Event::refused_files);
        if let Some(part) = refused {
            self.files.refused(caller, part).await?;
        }
        if !expects_report {
            return Ok(());
        }
        if let Some(started_at) = events.iter().filter_map(|event| event.process_started_at()).max() {
            self.polls.add_start(caller, started_at);
        }
        if let Some(result) = events.iter().find_map(|event| event.upgrade_result()) {
            self.tasks.upgraded(caller, result);
        }
        Ok(())
    }
}

/// Returns the error with which an agent keeps a batch.
fn refused(refusal: Refusal) -> RequestError {
    match refusal {
        Refusal::Full => RequestError::Unavailable,
        Refusal::TooLarge => RequestError::TooLarge,
    }
}
