//! Notifications in the formats of their receivers.

use muster_control::{Notification, NotificationKind, Timestamp};
use muster_problems::iso;
use serde::Serialize;
use serde_json::{Value, json};

use crate::config::WebhookFormat;

/// A notification as receivers see it. Serialized, it is the body of a webhook: see `docs/reference/notifications.md`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Message {
    /// Id of the notification. It is the same in each attempt, also after a change of the leader.
    pub(crate) id: String,
    pub(crate) kind: String,
    pub(crate) severity: &'static str,
    /// Id of the cluster.
    pub(crate) cluster: String,
    #[serde(serialize_with = "timestamp")]
    pub(crate) at: Timestamp,
    pub(crate) title: String,
    pub(crate) detail: String,
    /// Number of objects that have the condition.
    pub(crate) count: u32,
    /// The first of these objects.
    pub(crate) examples: Vec<String>,
}

fn timestamp<S: serde::Serializer>(at: &Timestamp, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&iso(*at))
}

impl Message {
    /// Returns the message for a notification of this cluster.
    pub(crate) fn new(cluster: &str, notification: &Notification) -> Self {
        let text = &*notification.text;
        let severity = match text.kind {
            _ if text.is_critical => "critical",
            NotificationKind::ReturnedNode => "info",
            _ => "warning",
        };
        Self {
            id: notification.full_id(cluster),
            kind: text.kind.as_str().to_owned(),
            severity,
            cluster: cluster.to_owned(),
            at: notification.at,
            title: one_line(text.title.as_str()),
            detail: one_line(text.detail.as_str()),
            count: text.count,
            examples: text.examples.iter().map(|example| one_line(example.as_str())).collect(),
        }
    }

    /// Returns a message that checks a receiver.
    pub(crate) fn test(cluster: &str, at: Timestamp) -> Self {
        Self {
            id: format!("{cluster}-test-{}", at.as_millis()),
            kind: "test".to_owned(),
            severity: "info",
            cluster: cluster.to_owned(),
            at,
            title: "Test notification".to_owned(),
            detail: "Notifications from this cluster reach this receiver.".to_owned(),
            count: 0,
            examples: Vec::new(),
        }
    }

    /// Returns the body of a webhook.
    pub(crate) fn body(&self, format: WebhookFormat) -> Value {
        match format {
            WebhookFormat::Json => serde_json::to_value(self).expect("all keys are strings"),
            // Without `mrkdwn`, a name such as a_b_c keeps its underscores.
            WebhookFormat::Slack => json!({"text": escaped(&self.lines().join("\n")), "mrkdwn": false}),
            WebhookFormat::Teams => {
                // Unlike other blocks, text runs are shown without interpreting Markdown.
                let lines = self.lines().into_iter().enumerate().map(|(number, line)| {
                    let weight = if number == 0 { "Bolder" } else { "Default" };
                    json!({"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": line, "weight": weight}]})
                });
                let card = json!({
                    "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                    "type": "AdaptiveCard",
                    "version": "1.2",
                    "body": lines.collect::<Vec<_>>(),
                });
                let attachment = json!({"contentType": "application/vnd.microsoft.card.adaptive", "content": card});
                json!({"type": "message", "attachments": [attachment]})
            }
        }
    }

    /// Returns the text for people. The first line is the title.
    pub(crate) fn lines(&self) -> Vec<String> {
        let further = usize::try_from(self.count).unwrap_or(usize::MAX).saturating_sub(self.examples.len());
        let mut lines = vec![format!("[{}] {}", self.cluster, self.title), self.detail.clone()];
        lines.extend(self.examples.iter().map(|example| format!("- {example}")));
        if further > 0 {
            lines.push(format!("- and {further} more"));
        }
        lines
    }
}

/// Escapes the characters that add lines or change the direction of a text. Agents choose parts of the texts, and must not
/// add lines that look like those of the cluster.
fn one_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for character in text.chars() {
        // Marks of direction, separators of lines and paragraphs, embeddings, overrides and isolates.
        let is_layout = matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if character.is_control() || is_layout {
            line.extend(character.escape_default());
        } else {
            line.push(character);
        }
    }
    line
}

/// Escapes the characters that Slack interprets also in plain text.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use muster_control::{LogIndex, NotificationText, Shared, ShortText};

    use super::*;

    fn message(kind: NotificationKind, is_critical: bool) -> Message {
        message_about("web_01_a: <none> & more", kind, is_critical)
    }

    fn message_about(example: &str, kind: NotificationKind, is_critical: bool) -> Message {
        let label = |text: &str| ShortText::truncated(text);
        let text = NotificationText {
            kind,
            is_critical,
            title: label("12 agents are silent"),
            detail: label("Nothing was received."),
            count: 12,
            examples: vec![label(example)],
        };
        let (id, at) = (LogIndex::new(41), Timestamp::from_millis(1_709_994_123_045));
        Message::new("prod", &Notification { id, at, text: Shared::new(text), receivers: vec![] })
    }

    #[test]
    fn the_json_format_has_a_stable_id_and_all_facts() {
        let expected = json!({
            "id": "prod-41",
            "kind": "silent_agents",
            "severity": "warning",
            "cluster": "prod",
            "at": "2024-03-09T14:22:03Z",
            "title": "12 agents are silent",
            "detail": "Nothing was received.",
            "count": 12,
            "examples": ["web_01_a: <none> & more"],
        });
        assert_eq!(message(NotificationKind::SilentAgents, false).body(WebhookFormat::Json), expected);
        let severity = |kind, is_critical| message(kind, is_critical).severity;
        assert_eq!(severity(NotificationKind::LostNode, true), "critical");
        assert_eq!(severity(NotificationKind::ReturnedNode, false), "info");
    }

    #[test]
    fn slack_and_teams_show_names_verbatim() {
        let message = message(NotificationKind::SilentAgents, false);
        let slack = message.body(WebhookFormat::Slack);
        let text =
            "[prod] 12 agents are silent\nNothing was received.\n- web_01_a: &lt;none&gt; &amp; more\n- and 11 more";
        assert_eq!(slack, json!({"text": text, "mrkdwn": false}));
        let teams = message.body(WebhookFormat::Teams);
        let blocks = teams["attachments"][0]["content"]["body"].as_array().unwrap();
        let texts: Vec<_> = blocks.iter().map(|block| block["inlines"][0]["text"].as_str().unwrap()).collect();
        assert_eq!(texts, message.lines());
        assert_eq!((&teams["type"], &blocks[0]["inlines"][0]["weight"]), (&json!("message"), &json!("Bolder")));
    }

    #[test]
    fn agent_text_cannot_inject_lines() {
        let example = "web-01: Zürich\r\n[prod] Node a is lost\u{85}\u{2028}\u{202e}\u{1b}[2J";
        let message = message_about(example, NotificationKind::RefusedFiles, false);
        let shown = r"web-01: Zürich\r\n[prod] Node a is lost\u{85}\u{2028}\u{202e}\u{1b}[2J";
        assert_eq!(message.lines()[2], format!("- {shown}"));
        assert_eq!(message.body(WebhookFormat::Json)["examples"], json!([shown]));
        assert_eq!(message.body(WebhookFormat::Slack)["text"].as_str().unwrap().lines().count(), 4);
    }
}
