//! Converts a batch of imported agents to a change.

use muster_api::import::{IMPORT_LIMIT, ImportAgent, ImportBatch, ImportConflict, ImportPast};
use muster_control::{AgentId, ImportAgents, ImportedAgent, InvalidText, Past, RefusedAgent, StatusCode, Timestamp};

use crate::routes::agents::registered_address;

/// Describes an agent that cannot be imported.
pub(super) fn conflict(refused: &RefusedAgent) -> ImportConflict {
    ImportConflict { id: refused.agent.to_string(), reason: refused.refusal.to_string() }
}

/// Converts the batch to a change.
///
/// # Errors
/// A description of the invalid value.
pub(super) fn batch_change(batch: &ImportBatch) -> Result<ImportAgents, String> {
    let counts = [("agents", batch.agents.len()), ("groups", batch.groups.len()), ("removed", batch.removed.len())];
    check_counts(&counts, IMPORT_LIMIT)?;
    let agent = |(position, agent): (usize, &ImportAgent)| {
        imported_agent(agent).map_err(|error| format!("agents[{position}]: {error}"))
    };
    Ok(ImportAgents {
        through: id(&batch.through).map_err(|error| format!("through: {error}"))?,
        groups: all(&batch.groups).map_err(|error| format!("groups: {error}"))?,
        agents: batch.agents.iter().enumerate().map(agent).collect::<Result<_, _>>()?,
        removed: batch.removed.iter().map(|text| id(text)).collect::<Result<_, _>>()?,
        skip_conflicts: batch.skip_conflicts,
    })
}

fn imported_agent(agent: &ImportAgent) -> Result<ImportedAgent, String> {
    let text = |error: InvalidText| error.to_string();
    let id = id(&agent.id)?;
    id.check_spelling(&agent.id).map_err(|error| error.to_string())?;
    Ok(ImportedAgent {
        id,
        name: agent.name.parse().map_err(text)?,
        key: agent.key.parse().map_err(text)?,
        address: registered_address::imported(&agent.address).ok_or("must be 'any', an IP address or a network")?,
        groups: all(&agent.groups).map_err(text)?,
        registered_at: agent.registered_at.map(timestamp),
        past: agent.past.as_ref().map(last_connection).transpose()?,
        info: agent.report.to_info(),
    })
}

fn last_connection(past: &ImportPast) -> Result<Past, String> {
    let codes = [StatusCode::None, StatusCode::Shutdown, StatusCode::Silent, StatusCode::NodeLost];
    let status_code = codes.into_iter().find(|code| code.number() == past.status_code);
    Ok(Past {
        last_keepalive: past.last_keepalive.map(timestamp),
        disconnected_at: past.disconnected_at.map(timestamp),
        status_code: status_code.ok_or("status_code must be 0, 3, 4 or 5")?,
        // An invalid node name cannot belong to a node of the cluster.
        node: past.node_name.as_deref().and_then(|name| name.parse().ok()),
    })
}

/// Checks that no list of a request has more than `limit` items.
pub(super) fn check_counts(counts: &[(&str, usize)], limit: usize) -> Result<(), String> {
    match counts.iter().find(|(_, count)| *count > limit) {
        Some((what, count)) => Err(format!("{what}: at most {limit} in one request, not {count}")),
        None => Ok(()),
    }
}

fn id(text: &str) -> Result<AgentId, String> {
    match text.parse::<AgentId>() {
        Ok(id) if id <= AgentId::LAST => Ok(id),
        _ => Err(format!("'{text}' is not an agent id of at most eight digits")),
    }
}

fn all<T: std::str::FromStr>(texts: &[String]) -> Result<Vec<T>, T::Err> {
    texts.iter().map(|text| text.parse()).collect()
}

/// Converts Unix seconds to a timestamp. Values that are too large become the latest timestamp that the state can
/// store.
fn timestamp(secs: u64) -> Timestamp {
    Timestamp::from_millis(secs.saturating_mul(1000))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn agent() -> ImportAgent {
        let [id, name, address, key] = ["001", "web-01", "10.0.0.0/8", "k1"].map(str::to_owned);
        ImportAgent { id, name, address, key, ..ImportAgent::default() }
    }

    fn refused(change: impl FnOnce(&mut ImportBatch)) -> String {
        let mut batch = ImportBatch { through: "001".into(), agents: vec![agent()], ..ImportBatch::default() };
        assert!(batch_change(&batch).is_ok());
        change(&mut batch);
        batch_change(&batch).expect_err("the batch is invalid")
    }

    #[test]
    fn an_error_names_the_field_and_not_the_key() {
        let past = ImportPast { status_code: 9, ..ImportPast::default() };
        assert_eq!(
            refused(|batch| batch.through = "100000000".into()),
            "through: '100000000' is not an agent id of at most eight digits"
        );
        assert!(refused(|batch| batch.groups.push("a b".into())).starts_with("groups: not a valid group name"));
        assert!(refused(|batch| batch.agents[0].name = "a b".into()).starts_with("agents[0]: not a valid agent name"));
        assert!(refused(|batch| batch.agents[0].address = "nowhere".into()).contains("must be 'any'"));
        assert!(refused(|batch| batch.agents[0].past = Some(past)).contains("status_code"));
        assert!(!refused(|batch| batch.agents[0].key = "SECRET+".into()).contains("SECRET"));
        let many = |batch: &mut ImportBatch| batch.agents.extend(std::iter::repeat_n(agent(), IMPORT_LIMIT));
        assert_eq!(refused(many), "agents: at most 4000 in one request, not 4001");
    }
}
