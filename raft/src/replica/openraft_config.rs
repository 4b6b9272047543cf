//! The configuration that is passed to openraft.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

use crate::config::{ReplicaConfig, Tuning};
use crate::error::StartError;

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Checks the configuration for contradictions before any file is opened.
pub(crate) fn validate(config: &ReplicaConfig) -> Result<(), StartError> {
    let refuse = |reason: String| Err(StartError::Config(reason));
    let mut ids: Vec<_> = config.members.iter().map(|member| member.node_id).collect();
    ids.sort_unstable();
    if let Some(twice) = ids.windows(2).find(|pair| pair[0] == pair[1]) {
        return refuse(format!("node {} is listed twice among the members", twice[0]));
    }
    if !config.joins && !ids.contains(&config.node_id) {
        return refuse(format!("node {} is not among the members", config.node_id));
    }
    if config.joins && ids.iter().all(|id| *id == config.node_id) {
        return refuse("a node that joins a cluster needs members to connect to".to_owned());
    }
    if ids.first().is_some_and(|id| id.get() == 0) {
        return refuse("node id 0 is invalid, node ids start at 1".to_owned());
    }
    let Tuning { heartbeat, election_min, election_max, change_bytes, .. } = config.tuning;
    if heartbeat * 5 / 2 >= election_min || election_min >= election_max {
        return refuse(format!(
            "2.5 heartbeats must be less than election_min, and that less than election_max: \
             {heartbeat:?}, {election_min:?}, {election_max:?}"
        ));
    }
    if change_bytes > crate::peer::MESSAGE_BYTES_MAX / 2 {
        return refuse(format!("change_bytes must be at most {}", crate::peer::MESSAGE_BYTES_MAX / 2));
    }
    Ok(())
}

/// Converts the configuration.
pub(crate) fn settings(config: &ReplicaConfig) -> Result<Config, StartError> {
    let tuning = &config.tuning;
    let election_max = millis(tuning.election_max);
    let settings = Config {
        cluster_name: config.cluster_id.to_string(),
        heartbeat_interval: millis(tuning.heartbeat),
        // No heartbeat is sent if replication has contacted the follower in this time.
        heartbeat_min_interval: Some(millis(tuning.heartbeat)),
        election_timeout_min: millis(tuning.election_min),
        election_timeout_max: election_max,
        max_payload_entries: 1024,
        max_append_entries: Some(4096),
        snapshot_policy: SnapshotPolicy::Never, // see `SnapshotSchedule`
        // A follower receives a snapshot only if the entries that it needs are purged.
        max_in_snapshot_log_to_keep: tuning.logs_to_keep,
        purge_batch_size: (tuning.logs_to_keep / 16).clamp(1, 4096),
        api_channel_size: Some(8192),
        enable_pre_vote: Some(true),
        // openraft would start a single election directly after the start, when the other nodes may not run yet.
        // `LeaderFailureDetector::lead_again` does it when they follow this node.
        enable_leader_restore: Some(false),
        // `RestoreGuard` refuses a follower that has lost entries. If it has no evidence, the leader must still stop
        // counting them. Without this setting, it would count them in a release build, and panic in a debug build.
        allow_log_reversion: Some(true),
        quorum_loss_probe_interval: Some(election_max * 3),
        ..Config::default()
    };
    settings.validate().map_err(|error| StartError::Config(error.to_string()))
}

#[cfg(test)]
mod tests {
    use muster_control::NodeId;

    use super::*;
    use crate::config::{MemberConfig, PeerTls};

    fn config() -> ReplicaConfig {
        let member = |node| MemberConfig { node_id: NodeId::new(node), address: "host:1".to_owned() };
        ReplicaConfig {
            cluster_id: "test".parse().expect("a name"),
            node_id: NodeId::new(2),
            node_name: "two".parse().expect("a name"),
            joins: false,
            founding_delay: Duration::ZERO,
            may_vote: true,
            resolves_only_running_nodes: false,
            predecessors: Vec::new(),
            data_dir: "unused".into(),
            listen: "127.0.0.1:0".parse().expect("an address"),
            members: [1, 2, 3].map(member).to_vec(),
            tls: PeerTls { ca_pem: String::new(), certificate_pem: String::new(), key_pem: String::new() },
            tuning: Tuning::default(),
        }
    }

    fn refused(spoil: impl FnOnce(&mut ReplicaConfig)) -> String {
        let mut config = config();
        spoil(&mut config);
        validate(&config).expect_err("the configuration is invalid").to_string()
    }

    #[test]
    fn default_tuning_is_valid() {
        validate(&config()).expect("valid");
        settings(&config()).expect("valid");
    }

    #[test]
    fn invalid_configuration_is_refused_with_a_reason() {
        assert!(refused(|config| config.node_id = NodeId::new(4)).contains("node 4 is not among"));
        assert!(refused(|config| config.members[0].node_id = NodeId::new(3)).contains("node 3 is listed twice"));
        let joins_nobody = refused(|config| {
            config.joins = true;
            config.members.retain(|member| member.node_id == config.node_id);
        });
        assert!(joins_nobody.contains("members to connect to"));
        assert!(refused(|config| config.members[0].node_id = NodeId::new(0)).contains("start at 1"));
        assert!(refused(|config| config.tuning.heartbeat = config.tuning.election_min).contains("election_min"));
        assert!(refused(|config| config.tuning.election_min = config.tuning.election_max).contains("election_max"));
        assert!(refused(|config| config.tuning.change_bytes = usize::MAX).contains("change_bytes"));
    }
}
