//! The body of `PUT /groups/{id}/configuration`.

use crate::agent_conf::read_error::ReadError;
use crate::agent_conf::xml;

/// Text to store for the body of an upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upload {
    /// The text for the agents. It has as many lines as the body, and one more for each reference to a line feed.
    pub text: String,
    /// Whether the body is well-formed XML. If agents refuse the text, a Wazuh manager reports error 1114 for
    /// well-formed XML, and 1113 for other text.
    pub is_xml: bool,
}

/// Converts the body of an upload to the text for the agents.
///
/// Clients of the Wazuh API send XML. Agents decode no `&amp;`, and accept no space before `=` and in end tags.
/// Therefore this function decodes `&amp;`, `&quot;`, `&apos;` and numeric references, and moves such spaces. It keeps
/// `&lt;`, `&gt;`, `\<` and `\>`, as a Wazuh manager does. A body that is not well-formed, for example with `a && b`,
/// stays as it is: it was written for agents.
///
/// The result can still be refused: pass it to [`AgentConf::parse`](crate::agent_conf::AgentConf::parse).
///
/// # Errors
/// If the value of an attribute has both kinds of quotes, which agents cannot read.
pub fn from_upload(body: &str) -> Result<Upload, ReadError> {
    let text = xml::to_agent_text(body)?;
    let is_xml = text.is_some();
    Ok(Upload { text: text.unwrap_or_else(|| body.to_owned()), is_xml })
}
