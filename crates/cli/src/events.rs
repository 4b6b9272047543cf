//! `muster events`: changes of the cluster, as they happen.

mod line;

use std::io;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use muster_api::client::is_unavailable;
use muster_api::watch::{EventKind, Watch, WatchEvent, WatchQuery};
use serde_json::{Value, json};
use time::OffsetDateTime;
use tokio::time::error::Elapsed;
use tokio::time::{sleep, timeout};

use crate::client::{Client, CommonArgs, UNEXPECTED_RESPONSE};
use crate::output::{Format, OutputArgs, structured, write};
use line::line;

/// Time after which the client connects again, with a renewed token.
const CONNECTION_LIFETIME: Duration = Duration::from_secs(300);

/// Delay after a lost connection.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Arguments of `muster events`.
#[derive(Debug, Args)]
pub struct EventsArgs {
    /// Only changes to these kinds of objects, comma separated. Default: all.
    #[arg(long, value_name = "KIND", value_delimiter = ',', value_parser = KINDS)]
    kind: Vec<String>,
    #[command(flatten)]
    common: CommonArgs<OutputArgs>,
}

/// Kinds of changed objects. A session is the connection of an agent, and a delivery is a command to one agent.
const KINDS: [&str; 7] = ["agent", "session", "delivery", "command", "group", "node", "security"];

/// Change of an object.
#[derive(Debug)]
pub(crate) struct Event {
    /// Kind of the object.
    kind: String,
    /// The object after the change, as the node sent it.
    data: Value,
    /// Kind and data together. `None` for an event that this version does not know.
    pub(crate) typed: Option<WatchEvent>,
}

impl Event {
    fn new(kind: &str, data: Value) -> Self {
        let event = Self { kind: kind.to_owned(), data, typed: None };
        Self { typed: serde_json::from_value(event.to_json()).ok(), ..event }
    }

    /// Returns the JSON of a [`WatchEvent`].
    fn to_json(&self) -> Value {
        json!({ "event": self.kind, "data": self.data })
    }
}

/// Prints events until the user ends the command.
///
/// # Errors
/// Fails if the cluster refuses the request.
pub async fn run(args: &EventsArgs) -> anyhow::Result<()> {
    let mut client = args.common.cluster.log_in().await?;
    let kinds = args.kind.iter().map(|kind| kind.as_str().into()).collect();
    follow(&mut client, kinds, |event| Ok(write(&text(event, args.common.output.format)?)?)).await
}

/// Returns an event in a format. JSON has one line for each event.
pub(crate) fn text(event: &Event, format: Format) -> anyhow::Result<String> {
    let object = event.to_json();
    Ok(match format {
        // The stream contains no time.
        Format::Table => line(event, OffsetDateTime::now_utc()),
        Format::Json => format!("{object}\n"),
        Format::Yaml => format!("---\n{}", structured(&object, Format::Yaml)?),
        Format::Name => format!("{}\n", event.kind),
    })
}

/// Passes each change of objects of these kinds to `take`. Continues after lost connections without missing an event, and
/// reports on standard error when no node responds.
///
/// # Errors
/// Fails if the cluster refuses the request or the login. Also returns the errors of `take`, except if the reader of the output has
/// closed the pipe.
pub(crate) async fn follow(
    client: &mut Client,
    kinds: Vec<EventKind>,
    mut take: impl FnMut(&Event) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let watch = Watch::request(&WatchQuery { kinds, ..WatchQuery::default() });
    let mut last: Option<String> = None;
    client.frontend().report_outages();
    loop {
        let request = last.iter().fold(watch.clone(), |request, id| request.with_header("last-event-id", id));
        let mut parser = Parser::default();
        let read = |part: &[u8]| {
            parser.push(part, |id, event| {
                match event {
                    Some(Event { typed: Some(WatchEvent::Gap(_)), .. }) => {
                        eprintln!("warning: some events were missed")
                    }
                    Some(Event { typed: Some(WatchEvent::Start(_) | WatchEvent::End(_)), .. }) | None => {}
                    Some(event) => take(&event)?,
                }
                last = id.or(last.take());
                Ok(())
            })
        };
        let stream = async {
            client.keep_login().await?;
            client.download(request, read).await
        };
        match timeout(CONNECTION_LIFETIME, stream).await {
            Err(_) => {}
            Ok(Ok(())) => sleep(RETRY_DELAY).await,
            Ok(Err(error)) if is_connection_lost(&error) => sleep(RETRY_DELAY).await,
            Ok(Err(error)) => match error.downcast_ref::<io::Error>() {
                Some(cause) if cause.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
                _ => return Err(error),
            },
        }
    }
}

/// Returns whether no node could respond, or a node interrupted its response. All other errors are permanent, for example
/// an expired login.
fn is_connection_lost(error: &anyhow::Error) -> bool {
    is_unavailable(error) || error.is::<Elapsed>()
}

/// Reads server-sent events (WHATWG HTML, section 9.2) in the format that nodes write.
#[derive(Default)]
struct Parser {
    /// Bytes of an incomplete event.
    rest: Vec<u8>,
}

impl Parser {
    /// Passes the id and the data of each complete event to `take`. Heartbeats have only an id.
    fn push(
        &mut self,
        part: &[u8],
        mut take: impl FnMut(Option<String>, Option<Event>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.rest.extend_from_slice(part);
        while let Some(end) = self.rest.windows(2).position(|bytes| bytes == b"\n\n") {
            let block: Vec<u8> = self.rest.drain(..end + 2).collect();
            let block = String::from_utf8(block).context(UNEXPECTED_RESPONSE)?;
            let field = |name: &str| block.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
            let event = field("event").zip(field("data")).map(|(kind, data)| {
                let data = serde_json::from_str(data).context(UNEXPECTED_RESPONSE)?;
                anyhow::Ok(Event::new(kind, data))
            });
            take(field("id").map(str::to_owned), event.transpose()?)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use muster_api::client::Refusal;
    use reqwest::StatusCode;

    use super::*;

    #[test]
    fn events_continue_after_a_lost_majority() {
        let refused = |status| anyhow::Error::new(Refusal::new(status, "")).context("/v1/watch");
        assert!(is_connection_lost(&refused(StatusCode::SERVICE_UNAVAILABLE)));
        assert!(!is_connection_lost(&refused(StatusCode::FORBIDDEN)));
    }

    #[test]
    fn events_are_read_from_parts_of_any_size() {
        let stream =
            b"id: 7\nevent: start\ndata: {\"revision\":8}\n\n:\nid: 9\n\nid: 9.2\nevent: agent\ndata: {}\n\nid: 10";
        for size in [1, 7, 1000] {
            let (mut parser, mut ids, mut kinds) = (Parser::default(), Vec::new(), Vec::new());
            for part in stream.chunks(size) {
                let take = |id, event: Option<Event>| {
                    ids.extend(id);
                    kinds.extend(event.map(|event| event.kind));
                    Ok(())
                };
                parser.push(part, take).unwrap();
            }
            assert_eq!(
                (ids, kinds),
                (["7", "9", "9.2"].map(str::to_owned).into(), ["start", "agent"].map(str::to_owned).into())
            );
        }
    }

    #[test]
    fn json_has_one_line_for_each_event() {
        let event = Event::new("group", json!({ "name": "web" }));
        let line = text(&event, Format::Json).unwrap();
        assert_eq!(line.lines().count(), 1);
        assert_eq!(serde_json::from_str::<Value>(&line).unwrap()["data"]["name"], "web");
        assert!(text(&event, Format::Table).unwrap().contains("  group web: "));
    }
}
