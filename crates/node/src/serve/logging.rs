//! Log of the process: lines on standard output, and the newest lines in memory for the API.

use std::fmt;
use std::fmt::Write as _;
use std::time::{SystemTime, UNIX_EPOCH};

use anstream::{AutoStream, ColorChoice};
use muster_http::{LogLevel, LogLine, ProcessLog};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use crate::config::{LogConfig, LogFormat};

/// Starts the log and returns its newest lines. A second call in one process has no effect and returns an empty log.
pub(super) fn start(config: &LogConfig) -> ProcessLog {
    let layer = match config.format {
        LogFormat::Text => {
            let colour = AutoStream::choice(&std::io::stdout()); // depends on the terminal, `NO_COLOR` and others
            tracing_subscriber::fmt::layer().with_ansi(colour != ColorChoice::Never).boxed()
        }
        LogFormat::Json => tracing_subscriber::fmt::layer().json().flatten_event(true).boxed(),
    };
    let log = ProcessLog::default();
    let memory = MemoryLayer(log.clone()).with_filter(config.targets());
    let _ = tracing_subscriber::registry().with(layer.with_filter(config.targets())).with(memory).try_init();
    log
}

/// Copies each event to the log in memory.
struct MemoryLayer(ProcessLog);

impl<S: Subscriber> Layer<S> for MemoryLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut text = EventText::default();
        event.record(&mut text);
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.0.write(LogLine {
            at_ms: u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX),
            level: level(*event.metadata().level()),
            tag: tag(event.metadata().target()),
            text: text.message + &text.fields,
        });
    }
}

/// Message of an event, and its fields as text.
#[derive(Default)]
struct EventText {
    message: String,
    fields: String,
}

impl Visit for EventText {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a `String` never fails.
        _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

fn level(level: Level) -> LogLevel {
    match level {
        Level::ERROR => LogLevel::Error,
        Level::WARN => LogLevel::Warning,
        Level::INFO => LogLevel::Info,
        Level::DEBUG => LogLevel::Debug,
        Level::TRACE => LogLevel::Debug2,
    }
}

/// Returns the crate of an event, in the spelling of Wazuh's daemons.
fn tag(target: &str) -> String {
    target.split("::").next().unwrap_or_default().replace('_', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_line_has_component_level_message_and_fields() {
        let log = ProcessLog::default();
        let subscriber = tracing_subscriber::registry().with(MemoryLayer(log.clone()));
        tracing::subscriber::with_default(subscriber, || {
            tracing::warn!(target: "muster_raft::peer", term = 3, name = "x", "leader elected");
        });
        let shown = format!("{log:?}");
        for part in ["leader elected term=3 name=", "Warning", "\"muster-raft\""] {
            assert!(shown.contains(part), "{shown}");
        }
    }
}
