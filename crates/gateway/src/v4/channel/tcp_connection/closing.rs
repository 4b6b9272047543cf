//! Ends a TCP connection without losing the events that are on their way.
//!
//! An agent never sends an event twice, and writes until it notices the end. So the node stops writing, makes the agent
//! close the connection, and reads until then. An agent sends no events before the ack of its startup.

use std::time::Duration;

use muster_spool::LossCause;
use muster_wazuh::v4::ToAgent;
use tokio::io::Interest;
use tokio::time::{sleep, timeout};

use super::Connection;
use crate::v4::channel::bounded_queue::Receiver;
use crate::v4::channel::close_reason::CloseReason;
use crate::v4::channel::connection_sink::give_back;
use crate::v4::session::{Input, ReplyDropReason};

/// Time in which an agent obeys a reconnect request. Agents before 4.2 ignore it, and notice only the half-close. The
/// request comes first, because a proxy such as nginx ends both directions at a half-close.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Time in which an agent must close its connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The same time for a connection that brings no event while the node stops. A large fleet always has a dead connection,
/// and the other agents try the node again after 10 s.
const SILENCE_AT_STOP: Duration = Duration::from_secs(3);

/// Largest number of bytes that are read without waiting, because a peer may send without pause. It is the largest receive
/// buffer that Linux gives a socket by default.
const MAX_ARRIVED_BYTES: usize = 6 << 20;

const CUT_OFF: LossCause = LossCause {
    label: "cut_off",
    reason: "the agent did not notice in time that the node closed its connection (the real number may be higher)",
};

impl Connection {
    /// Ends the connection, and handles all that the agent has sent.
    pub(super) async fn close(&mut self, close_reason: CloseReason) {
        if self.commands.is_none() && !self.is_verified {
            return;
        }
        self.is_over = true;
        let is_asked =
            close_reason == CloseReason::Moved || (close_reason == CloseReason::Stopping && self.ask_to_leave());
        self.report_end(close_reason).await;
        if matches!(close_reason, CloseReason::ByPeer | CloseReason::Broken) || self.is_key_revoked() {
            return;
        }
        self.has_late_event = false;
        let cut_off = self.channel.cut_off.clone();
        tokio::select! {
            has_closed = self.read_while_alive(is_asked) => if has_closed { return },
            () = sleep(CLOSE_TIMEOUT) => {}
            () = cut_off.cancelled() => {}
        }
        self.read_arrived().await;
        // The agent still writes, so it loses at least its next event. A dead connection loses nothing.
        if let Some(conversation) = self.conversation.as_ref().filter(|_| self.has_late_event) {
            self.channel.events.lose(conversation.agent(), CUT_OFF, 1);
        }
    }

    /// Writes a reconnect request, unless other messages wait before it. Returns whether it did.
    fn ask_to_leave(&mut self) -> bool {
        if self.frames.outbox.len() > 0 {
            return false;
        }
        self.push(&ToAgent::ForceReconnect.encode(), None);
        self.flush().is_ok() && self.frames.outbox.len() == 0
    }

    /// Reports the end to the session manager, after the messages that have arrived. They may include the agent's
    /// shutdown, which no other node receives.
    async fn report_end(&mut self, close_reason: CloseReason) {
        let Some(agent) = self.conversation.as_ref().map(|with| with.agent()) else { return };
        // These go first, or a shutdown among the remaining messages would prove a restart that the agent never got.
        let (unwritten, logged): (Vec<_>, Vec<_>) = self
            .frames
            .outbox
            .unwritten()
            .chain(self.commands.iter().flat_map(give_back))
            .partition(|it| it.is_direct());
        for permit in logged {
            self.channel.manager.send(Input::Unwritten { agent, permit }).await;
        }
        self.read_arrived().await;
        for _ in self.offers.iter().flat_map(Receiver::close) {
            self.channel.metrics.reply_dropped(ReplyDropReason::Gone.label());
        }
        self.report_written(agent).await;
        if let Some(connection) = self.conversation.as_ref().and_then(|with| with.connection()) {
            self.channel.key_owners.release(agent, connection);
            let is_lost = close_reason != CloseReason::Stopping;
            self.channel.manager.send(Input::Disconnected { agent, connection, unwritten, is_lost }).await;
        }
    }

    /// Returns whether the agent was removed or has another key. The node then does not wait for further messages.
    fn is_key_revoked(&self) -> bool {
        let (view, sender) = (self.channel.replica.view(), self.conversation.as_ref().map(|with| &with.sender));
        !sender.is_some_and(|it| view.control.agents().get(it.agent()).is_some_and(|agent| it.keyed.is_of(agent)))
    }

    /// Returns `true` when the agent has closed the connection, and `false` if it is silent while the node stops.
    async fn read_while_alive(&mut self, is_asked: bool) -> bool {
        let stopping = self.channel.hang_up.clone();
        let silence = async {
            stopping.cancelled().await;
            sleep(SILENCE_AT_STOP).await;
        };
        tokio::select! {
            () = self.until_agent_closes(is_asked) => return true,
            () = silence => {}
        }
        if !self.has_late_event {
            return false;
        }
        self.read_to_end().await;
        true
    }

    /// Makes the agent close the connection, and handles its messages until then.
    async fn until_agent_closes(&mut self, is_asked: bool) {
        if is_asked && timeout(REQUEST_TIMEOUT, self.read_to_end()).await.is_ok() {
            return;
        }
        if self.frames.half_close().is_ok() {
            self.read_to_end().await;
        } else {
            self.read_arrived().await;
        }
    }

    async fn read_to_end(&mut self) {
        while self.handle_frames().await
            && self.frames.ready(Interest::READABLE).await.is_ok()
            && self.frames.read().is_ok()
        {}
    }

    /// Handles the messages that have arrived, without waiting for more.
    async fn read_arrived(&mut self) {
        let mut remaining = MAX_ARRIVED_BYTES;
        while self.handle_frames().await && remaining > 0 {
            match self.frames.read_at_once() {
                Ok(0) | Err(_) => return,
                Ok(count) => remaining = remaining.saturating_sub(count),
            }
        }
    }

    /// Handles the complete frames in the buffer. Returns `false` if no further frame can follow.
    async fn handle_frames(&mut self) -> bool {
        loop {
            match self.frames.take().await {
                // An invalid message is no reason to drop the authentic ones behind it.
                Ok(Some(envelope)) => _ = self.envelope(&envelope).await,
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
    }
}
