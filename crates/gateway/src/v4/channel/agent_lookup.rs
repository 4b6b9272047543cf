//! Finds the agent that sent a message (`docs/internals/agent-protocol.md`, section 3.2).

use std::net::IpAddr;
use std::sync::Arc;

use muster_control::{Agent, AgentId, Control};
use muster_wazuh::v4::{AddressPattern, wire_address};

use super::close_reason::CloseReason;

/// Finds the agent by the id that precedes the message, or by its address if there is no id.
pub(crate) fn identify<'a>(
    control: &'a Control,
    id: Option<&str>,
    peer: IpAddr,
) -> Result<&'a Arc<Agent>, CloseReason> {
    let found = match id {
        Some(id) => by_id(control, id),
        None => by_address(control, peer),
    };
    let agent = found.ok_or(CloseReason::UnknownAgent)?;
    let pattern = agent.address.as_str().parse().unwrap_or(AddressPattern::Any);
    if pattern.admits(peer) { Ok(agent) } else { Err(CloseReason::ForeignAddress) }
}

/// Finds an agent by its id. Ids are compared as text: `1` is not `001`.
fn by_id<'a>(control: &'a Control, id: &str) -> Option<&'a Arc<Agent>> {
    let number: AgentId = id.parse().ok()?;
    control.agents().get(number).filter(|agent| agent.id.to_string() == id)
}

fn by_address(control: &Control, peer: IpAddr) -> Option<&Arc<Agent>> {
    control.agents().at_address(&wire_address(peer).parse().ok()?)
}

#[cfg(test)]
mod tests {
    use muster_control::{Change, ChangeId, EnrollAgent, Entry, FeatureLevel, LogIndex, Timestamp};

    use super::*;

    fn enrolled(addresses: &[&str]) -> Control {
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        for (index, address) in (1..).zip(addresses) {
            let change = Change::EnrollAgent(EnrollAgent {
                address: address.parse().unwrap(),
                ..EnrollAgent::new(format!("agent-{index}").parse().unwrap(), "0f".repeat(32).parse().unwrap())
            });
            let (timestamp, change_id) = (Timestamp::from_millis(index), ChangeId::new([index as u8; 16]));
            control.apply(&Entry { index: LogIndex::new(index), timestamp, change_id, fingerprint: 0, change });
        }
        control
    }

    fn found(control: &Control, id: Option<&str>, peer: &str) -> Result<u32, CloseReason> {
        identify(control, id, peer.parse().unwrap()).map(|agent| agent.id.get())
    }

    #[test]
    fn an_id_is_looked_up_as_text() {
        let control = enrolled(&["any"]);
        assert_eq!(found(&control, Some("001"), "10.0.0.1"), Ok(1));
        for unknown in ["1", "0001", "002", "000"] {
            assert_eq!(found(&control, Some(unknown), "10.0.0.1"), Err(CloseReason::UnknownAgent), "{unknown}");
        }
    }

    #[test]
    fn agent_is_accepted_only_from_its_registered_address() {
        let control = enrolled(&["10.0.0.0/8", "10.1.0.1"]);
        assert_eq!(found(&control, Some("001"), "10.9.9.9"), Ok(1));
        assert_eq!(found(&control, Some("001"), "11.0.0.1"), Err(CloseReason::ForeignAddress));
        assert_eq!(found(&control, Some("002"), "10.1.0.2"), Err(CloseReason::ForeignAddress));
    }

    #[test]
    fn agent_without_id_is_identified_by_address() {
        let control = enrolled(&["10.1.0.1"]);
        assert_eq!(found(&control, None, "::ffff:10.1.0.1"), Ok(1));
        assert_eq!(found(&control, None, "10.1.0.2"), Err(CloseReason::UnknownAgent));
    }
}
