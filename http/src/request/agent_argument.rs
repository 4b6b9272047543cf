//! An agent in a request below `/v1`: its id or its name.

use std::str::FromStr;

use muster_api::query::AGENT;
use muster_control::AgentName;
use serde_json::Value;

use super::format;
use super::params::{AgentRef, Segment};
use super::query::shown;
use crate::openapi::schema;
use crate::response::problem::Problem;

/// `001`, `web-01` or `name:1001`.
///
/// Digits are always an id. If their meaning depended on the registered names, a machine could enroll under the name
/// `1001`, and receive the commands for the agent with that id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AgentArgument {
    Id(AgentRef),
    Name(AgentName),
}

impl AgentArgument {
    /// Returns the agent, unless its name must be looked up.
    pub(crate) fn id(&self) -> Option<AgentRef> {
        match self {
            Self::Id(id) => Some(id.clone()),
            Self::Name(_) => None,
        }
    }
}

impl FromStr for AgentArgument {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let argument = if text.bytes().all(|byte| byte.is_ascii_digit()) {
            (format::AGENT_ID.accepts)(text).then(|| Self::Id(AgentRef::new(text)))
        } else {
            text.strip_prefix("name:").unwrap_or(text).parse().ok().map(Self::Name)
        };
        argument.ok_or("expected an agent id such as 001, a name such as web-01, or name:1001 for a name of digits")
    }
}

impl Segment for AgentArgument {
    fn parse(text: &str) -> Result<Self, Problem> {
        text.parse().map_err(|cause| Problem::schema(format!("'{}' in the path: {cause}", shown(text))))
    }

    fn schema() -> Value {
        schema::like(AGENT, "001")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_are_an_id_unless_they_are_marked_as_a_name() {
        let name = |text: &str| Ok(AgentArgument::Name(text.parse().unwrap()));
        assert_eq!("1001".parse::<AgentArgument>(), Ok(AgentArgument::Id(AgentRef::new("1001"))));
        assert_eq!("name:1001".parse::<AgentArgument>(), name("1001"));
        assert_eq!("10.0.0.1".parse::<AgentArgument>(), name("10.0.0.1"));
        for wrong in ["", "1", "name:", "a b", "id:001", ".."] {
            assert!(wrong.parse::<AgentArgument>().is_err(), "{wrong}");
        }
    }
}
