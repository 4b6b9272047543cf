//! Inventory events of agents.

use muster_manager::router::{InventoryEvent, decode};

/// Turns a datagram into a message for the router. The verifier must accept each message. It must have the tables that
/// subscribers read without a check, and name the agent of the datagram.
pub fn inventory(datagram: &[u8]) {
    let Some(event) = InventoryEvent::parse(datagram) else { return };
    let Ok(Some(message)) = event.to_message(None) else { return };
    let fields = decode(event.topic, &message).expect("the verifier accepts the message");
    assert_eq!(fields["agent_info"]["agent_id"], event.agent.to_string());
    assert!(fields["operation"].is_string() || !fields["data"]["attributes_type"].is_null(), "{fields}");
}
