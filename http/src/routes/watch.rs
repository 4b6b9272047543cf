//! `GET /v1/watch`: state changes as server-sent events (WHATWG HTML, section 9.2).

mod event_data;
mod filter;
pub(crate) mod record_feed;
pub(crate) mod records;
mod stream;

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use muster_api::Raw;
use muster_api::watch::Watch;
use muster_control::LogIndex;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::limits::shares::Exceeded;
use crate::openapi::{DescribeOperation, Operation, schema};
use crate::request::declared::QueryOf;
use crate::response::api_response::ApiResponse;
use crate::response::problem::{Problem, ProblemKind};
use filter::EventFilter;
use stream::Watcher;

/// Header in which a client that reconnects sends the id of the last event that it received.
const LAST_EVENT_ID: &str = "last-event-id";

/// Position in the event stream, and the id of an event. `17` means after the whole entry 17, `17.2` means after two
/// objects of it.
///
/// An entry can change many objects, and a connection can fail between two of their events. All nodes list the objects
/// of an entry in the same order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EventPosition {
    index: LogIndex,
    /// Number of objects of the entry that were sent. `None` means all.
    objects: Option<usize>,
}

impl EventPosition {
    const fn whole(index: LogIndex) -> Self {
        Self { index, objects: None }
    }

    /// Returns the last entry that was sent completely.
    const fn before(self) -> LogIndex {
        match self.objects {
            None => self.index,
            Some(_) => LogIndex::new(self.index.get().saturating_sub(1)),
        }
    }
}

impl fmt::Display for EventPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.index.get())?;
        self.objects.map_or(Ok(()), |objects| write!(f, ".{objects}"))
    }
}

impl FromStr for EventPosition {
    type Err = Problem;

    fn from_str(text: &str) -> Result<Self, Problem> {
        let invalid = || Problem::schema("header 'last-event-id' is not a valid event id");
        let number = |text: &str| {
            let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
            text.parse::<u64>().ok().filter(|_| is_number).ok_or_else(invalid)
        };
        match text.split_once('.') {
            None => Ok(Self::whole(LogIndex::new(number(text)?))),
            Some((index, objects)) => {
                let objects = usize::try_from(number(objects)?).map_err(|_| invalid())?;
                Ok(Self { index: LogIndex::new(number(index)?), objects: Some(objects) })
            }
        }
    }
}

/// Position of the last event that the client received, if it reconnects.
pub(in crate::routes) struct LastEventId(Option<EventPosition>);

impl FromRequestParts<Arc<App>> for LastEventId {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &Arc<App>) -> Result<Self, Problem> {
        let id = parts.headers.get(LAST_EVENT_ID);
        id.map(|id| id.to_str().unwrap_or_default().parse()).transpose().map(Self)
    }
}

impl DescribeOperation for LastEventId {
    fn document(operation: &mut Operation) {
        operation.takes_header("Last-Event-ID", schema::like(r"^[0-9]{1,18}(\.[0-9]{1,18})?$", "17.2"));
        operation.may_fail(&[ProblemKind::Schema]);
    }
}

/// Streams changes from a log index on, until the client closes the connection.
///
/// The last event id takes precedence over `from`, so a client can repeat its first request to reconnect.
pub(in crate::routes) async fn watch(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    LastEventId(last): LastEventId,
    QueryOf(query): QueryOf<Watch>,
) -> Result<ApiResponse<Raw>, Problem> {
    let (from, filter) = (query.from, EventFilter::new(query)?);
    caller.require_linearizable()?;
    let now = caller.view.index;
    let position =
        last.unwrap_or_else(|| EventPosition::whole(from.map_or(now, |from| LogIndex::new(from.saturating_sub(1)))));
    if position.before() > now {
        return Err(Problem::schema(format!("the newest log index is {}", now.get())).at(now));
    }
    let reservation = app.watchers.reserve(caller.author().user.as_str(), 1).map_err(|exceeded| match exceeded {
        Exceeded::User => {
            Problem::share_used(format!("each user is limited to {} watches", app.watchers.of_user())).at(now)
        }
        Exceeded::Node => Problem::unavailable("too many clients use /v1/watch").at(now),
    })?;
    Ok(ApiResponse::events(now, Watcher::new(app, &caller, filter, position, reservation).into_body()).described_as())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_id_names_an_entry_or_a_part_of_it() {
        for text in ["0", "17", "17.2"] {
            assert_eq!(text.parse::<EventPosition>().unwrap().to_string(), text);
        }
        let before = |text: &str| text.parse::<EventPosition>().unwrap().before().get();
        assert_eq!((before("17"), before("17.2"), before("0.1")), (17, 16, 0));
        for text in ["", "x", "-1", "+1", "17.", ".2", "17.2.1", "1 ", "99999999999999999999"] {
            assert!(text.parse::<EventPosition>().is_err(), "{text}");
        }
    }
}
