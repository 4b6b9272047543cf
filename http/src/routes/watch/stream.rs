//! The event stream of one client. Each event is built when the connection can send it, so slow clients use no memory
//! for waiting events.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::stream;
use muster_api::watch::{EndReason, WatchEnd, WatchRevision};
use muster_control::{LogIndex, ObjectChange, Security};
use muster_raft::{ChangeFeedReader, EntryChanges, FeedItem, View};
use serde::Serialize;
use tokio::time::{Interval, MissedTickBehavior, interval};

use super::EventPosition;
use super::event_data::{EventBuilder, Scopes, cost};
use super::filter::EventFilter;
use crate::app::App;
use crate::auth::token::Claims;
use crate::extract::read_context::ReadContext;
use crate::limits::shares::Reservation;
use crate::metrics::InFlightGuard;
use crate::response::problem::Problem;

/// Longest time without data: 15 s. The heartbeats keep connections through proxies open, and reveal closed ones.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// Maximum number of objects in one write.
const BATCH_OBJECTS: usize = 500;

/// A client of `/v1/watch`.
pub(super) struct Watcher {
    app: Arc<App>,
    changes: ChangeFeedReader,
    claims: Arc<Claims>,
    filter: Arc<EventFilter>,
    scopes: Scopes,
    /// Security state with which the token was last checked.
    security: Security,
    /// Position after the last event that was sent.
    position: EventPosition,
    /// Entry that is partly sent, and the number of its next object.
    current: Option<(EntryChanges, usize)>,
    heartbeat: Interval,
    state: State,
    _reservation: Reservation,
    _in_flight: InFlightGuard,
}

#[derive(PartialEq, Eq)]
enum State {
    Starting,
    Streaming,
    Ended,
}

impl Watcher {
    /// Creates the stream of a client that has received all events up to `position`.
    pub(super) fn new(
        app: Arc<App>,
        caller: &ReadContext,
        filter: EventFilter,
        position: EventPosition,
        reservation: Reservation,
    ) -> Self {
        let mut heartbeat = interval(HEARTBEAT);
        heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            changes: app.replica().follow(position.before()),
            claims: Arc::clone(caller.claims()),
            filter: Arc::new(filter),
            scopes: Scopes::of(caller.permissions()),
            security: caller.view.control.security().clone(),
            position,
            current: None,
            heartbeat,
            state: State::Starting,
            _reservation: reservation,
            _in_flight: InFlightGuard::new(&app.metrics.watchers),
            app,
        }
    }

    pub(super) fn into_body(self) -> Body {
        Body::from_stream(stream::unfold(self, |mut watcher| async {
            let bytes = watcher.next().await?;
            watcher.heartbeat.reset();
            Some((Ok::<_, !>(bytes), watcher))
        }))
    }

    /// Waits for the next events and returns them.
    async fn next(&mut self) -> Option<Bytes> {
        match self.state {
            State::Starting => {
                self.state = State::Streaming;
                return Some(self.event("start", &WatchRevision { revision: self.position.before().next().get() }));
            }
            State::Streaming => {}
            State::Ended => return None,
        }
        loop {
            let view = self.app.replica().view();
            if let Err(reason) = self.authorize(&view) {
                return Some(self.end(reason));
            }
            if let Some((entry, from)) = self.current.take() {
                match self.build_events(view, entry, from).await {
                    Ok(events) if events.is_empty() => continue,
                    Ok(events) => return Some(events.into()),
                    Err(_) => return Some(self.end(EndReason::Unavailable)),
                }
            }
            let lifetime = Duration::from_secs(self.claims.exp.saturating_sub(self.app.replica().now().as_secs()));
            tokio::select! {
                biased;
                () = self.app.stopping.cancelled() => return Some(self.end(EndReason::NodeStops)),
                item = self.changes.next() => match item {
                    None => return Some(self.end(EndReason::NodeStops)),
                    Some(FeedItem::Nothing(index)) => self.position = EventPosition::whole(index),
                    Some(FeedItem::Gap(index)) => {
                        self.position = EventPosition::whole(index);
                        return Some(self.event("gap", &WatchRevision { revision: index.get() }));
                    }
                    Some(FeedItem::Changed(entry)) => {
                        let sent = self.position.objects.filter(|_| self.position.index == entry.index);
                        self.current = Some((entry, sent.unwrap_or(0)));
                    }
                },
                _ = self.heartbeat.tick() => return Some(format!(":\nid: {}\n\n", self.position).into()),
                () = tokio::time::sleep(lifetime) => {}
            }
        }
    }

    /// Checks the token and the permissions of the client with the newest state.
    fn authorize(&mut self, view: &View) -> Result<(), EndReason> {
        if self.app.replica().now().as_secs() >= self.claims.exp {
            return Err(EndReason::TokenExpired);
        }
        if self.claims.has_ended(&view.control) {
            return Err(EndReason::TokenRevoked);
        }
        let security = view.control.security();
        if !security.is_same(&self.security) {
            let permissions =
                self.app.tokens.admit(&self.claims, &view.control).map_err(|_| EndReason::TokenRevoked)?;
            self.scopes = Scopes::of(&permissions);
            self.security = security.clone();
        }
        Ok(())
    }

    /// Returns the events for the next objects of an entry.
    async fn build_events(&mut self, view: View, entry: EntryChanges, from: usize) -> Result<String, Problem> {
        let from = from.min(entry.objects.len());
        let to = entry.objects.len().min(from + BATCH_OBJECTS);
        let (objects, filter, scopes) = (Arc::clone(&entry.objects), Arc::clone(&self.filter), self.scopes.clone());
        let cost = cost(&view.control, &scopes, &objects[from..to]);
        let index = entry.index;
        let is_whole = to == objects.len();
        let build_events = move |view: &View| {
            let builder = EventBuilder { control: &view.control, filter: &filter, scopes: &scopes };
            write(&builder, index, &objects[..to], from, is_whole).map_err(|error| Problem::internal(&error))
        };
        let events = self.app.scan(view, cost, build_events).await?;
        self.position = if is_whole { EventPosition::whole(index) } else { EventPosition { index, objects: Some(to) } };
        self.current = (!is_whole).then_some((entry, to));
        tokio::task::yield_now().await; // lets other tasks run before the next part of a long entry
        Ok(events)
    }

    fn event(&self, name: &str, data: &impl Serialize) -> Bytes {
        format_event(self.position, name, &serde_json::to_string(data).expect("the data has no map")).into()
    }

    fn end(&mut self, reason: EndReason) -> Bytes {
        self.state = State::Ended;
        self.event("end", &WatchEnd { reason })
    }
}

/// Returns the events for `objects`, starting at number `from`. If `is_whole` is true, they end the entry, and the last
/// event has the index of the entry as its id.
fn write(
    builder: &EventBuilder<'_>,
    index: LogIndex,
    objects: &[ObjectChange],
    from: usize,
    is_whole: bool,
) -> serde_json::Result<String> {
    let mut events = Vec::new();
    for (number, object) in objects.iter().enumerate().skip(from) {
        events.extend(builder.build(object)?.map(|event| (number + 1, event)));
    }
    let last = events.len();
    let mut text = String::new();
    for (count, (number, event)) in events.into_iter().enumerate() {
        let is_last = is_whole && count + 1 == last;
        let position =
            if is_last { EventPosition::whole(index) } else { EventPosition { index, objects: Some(number) } };
        text.push_str(&format_event(position, event.kind.as_str(), &event.data));
    }
    Ok(text)
}

fn format_event(id: EventPosition, name: &str, data: &str) -> String {
    let mut text = String::with_capacity(data.len() + 64);
    write!(text, "id: {id}\nevent: {name}\ndata: {data}\n\n").expect("writing to a string cannot fail");
    text
}
