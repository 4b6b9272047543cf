//! The program of a message of the analysis daemon that goes through the log (`docs/internals/agent-protocol.md`, section 4.9).

use std::borrow::Cow;

use muster_control::{MessageFormat, ResponseName};
use serde::Deserialize;

use super::{AnalysisMessage, InvalidAnalysisMessage};

/// Name of an active response whose own name the API cannot show.
const UNNAMED: &str = "unnamed";

impl AnalysisMessage<'_> {
    /// Returns the name of the program and the format of an active response. The daemon selects the format by the
    /// agent's version. Another message has no format, and its first word is its name.
    ///
    /// # Errors
    /// If an active response in JSON names no program.
    pub fn program(&self) -> Result<(ResponseName, Option<MessageFormat>), InvalidAnalysisMessage> {
        if self.is_response { program_of(self.text) } else { Ok((named(first_word(self.text)), None)) }
    }
}

/// Returns the name of the program in a message for the agent's active response, and the format of the message.
fn program_of(text: &[u8]) -> Result<(ResponseName, Option<MessageFormat>), InvalidAnalysisMessage> {
    #[derive(Deserialize)]
    struct Body<'a> {
        #[serde(borrow)]
        command: Cow<'a, str>,
    }
    if text.trim_ascii_start().first() != Some(&b'{') {
        return Ok((named(first_word(text)), Some(MessageFormat::ExecdText)));
    }
    // Agents ignore what follows the object.
    let body = serde_json::Deserializer::from_slice(text).into_iter::<Body<'_>>().next();
    let body = body.and_then(Result::ok).ok_or(InvalidAnalysisMessage::UnknownFormat)?;
    Ok((named(&body.command), Some(MessageFormat::ExecdJson)))
}

fn first_word(text: &[u8]) -> &str {
    let word = text.split(u8::is_ascii_whitespace).find(|word| !word.is_empty()).unwrap_or_default();
    str::from_utf8(word).unwrap_or(UNNAMED)
}

/// Returns a name for the API. A message with an unusual name is delivered all the same.
fn named(program: &str) -> ResponseName {
    let fits = |c: char| c.is_ascii_alphanumeric() || "_-/:\\".contains(c);
    program.parse().unwrap_or_else(|_| {
        let similar: String = program.chars().take(255).map(|c| if fits(c) { c } else { '_' }).collect();
        similar.parse().unwrap_or_else(|_| UNNAMED.parse().expect("the text is a valid name"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const JSON: &str = r#"{"version":1,"origin":{"name":"node01","module":"wazuh-analysisd"},"command":"firewall-drop600","parameters":{"extra_args":[],"alert":{"data":{"srcip":"10.0.0.9"}}}}"#;

    fn program(flags: &str, text: &str) -> Result<(String, Option<MessageFormat>), InvalidAnalysisMessage> {
        let datagram = format!("(local_source) [] {flags} 001 {text}");
        let (program, format) = AnalysisMessage::parse(datagram.as_bytes())?.program()?;
        Ok((program.to_string(), format))
    }

    #[test]
    fn text_names_program_and_format() {
        for (flags, text, name, format) in [
            ("NRN", JSON, "firewall-drop600", Some(MessageFormat::ExecdJson)),
            ("NRN", "host-deny0 - 10.0.0.9 1577.42 5712", "host-deny0", Some(MessageFormat::ExecdText)),
            ("N!S", "syscheck restart", "syscheck", None),
        ] {
            assert_eq!(program(flags, text), Ok((name.to_owned(), format)));
        }
    }

    #[test]
    fn json_without_a_program_is_refused() {
        for text in [r#"{"version":1,"command":"#, r#"{"version":1}"#, r#"{"command":7}"#] {
            assert_eq!(program("NRN", text), Err(InvalidAnalysisMessage::UnknownFormat), "{text}");
        }
    }

    #[test]
    fn an_unusual_name_of_a_program_does_not_stop_its_message() {
        for (name, shown) in [("my script!0", "my_script_0"), ("../../x", "__/__/x"), ("", UNNAMED)] {
            assert_eq!(program("NRN", &format!(r#"{{"command":"{name}"}}"#)).unwrap().0, shown, "{name:?}");
        }
    }
}
