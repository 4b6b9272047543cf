//! Join tokens, with which a new host gets its certificate and becomes a member.
//!
//! Only a node with `peers.ca_key` serves these operations, except for the list. Binary values are written as hexadecimal digits.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ApiTimestamp;
use crate::cluster::ClusterMember;
use crate::cluster::hosts::SharedSettings;

operations! {
    /// Creates a join token for one new node. The caller needs `cluster:snapshot`, and `cluster:update_config` for all
    /// nodes, because a node receives the whole state.
    CreateJoinToken: POST "/v1/cluster/join-tokens" with NewJoinToken -> CreatedJoinToken;
    /// Lists the join tokens, without their secrets. The caller needs `cluster:snapshot`.
    ListJoinTokens: GET "/v1/cluster/join-tokens" -> JoinTokens;
    /// Returns the certificate authority of the cluster, with proof that this API belongs to it. It needs no login.
    GetAuthority: GET "/v1/cluster/authority" -> AuthorityProof;
    /// Performs one step of joining the cluster. The join token replaces the login, and each step can be repeated.
    JoinCluster: POST "/v1/cluster/join" with JoinRequest -> JoinProgress;
}

/// The body of `POST /v1/cluster/join-tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewJoinToken {
    /// Time until the token expires, such as `30m`. The default is `1h`, and the maximum is `24h`.
    pub lifetime: Option<String>,
}

/// A new join token. The cluster stores only a hash, so it cannot show the token again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CreatedJoinToken {
    /// The argument of `muster host join`.
    pub token: String,
    /// Id that the new node gets. Removing this id from the cluster revokes the token.
    pub node_id: u64,
    /// Time at which the token expires, unless it was used.
    pub expires_at: ApiTimestamp,
}

/// The join tokens that the cluster remembers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JoinTokens {
    /// The tokens, in the order of their node ids.
    pub items: Vec<JoinToken>,
}

/// A join token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JoinToken {
    /// Id that the new node gets. Removing this id from the cluster revokes the token.
    pub node_id: u64,
    /// `valid`; `used` by a host that has not joined yet; `joined`; `expired`; or `revoked`.
    pub state: String,
    /// Time at which the token expires. For a used one, this ends the time in which its host can repeat the join.
    pub expires_at: ApiTimestamp,
    /// User that created the token. It is unknown for tokens of version 0.4.0.
    pub created_by: Option<String>,
    /// Id of the API key that created the token.
    pub api_key: Option<String>,
}

/// What a new host needs to trust this API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuthorityProof {
    /// Certificate of the authority in PEM format. A join token contains its SHA-256 fingerprint.
    pub authority: String,
    /// Certificate of this API in PEM format.
    pub api_certificate: String,
    /// The authority's ECDSA signature of the line `muster API certificate`, followed by `api_certificate`.
    pub signature: String,
}

/// The body of `POST /v1/cluster/join`. Once a token is used, only `step` may differ between requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JoinRequest {
    /// What the cluster should do.
    pub step: JoinStep,
    /// Secret part of the join token.
    pub secret: String,
    /// A secret that only this host knows. It keeps others from repeating the request with a used token.
    pub host_secret: String,
    /// Public key of the new node: an uncompressed point on the curve P-256.
    pub public_key: String,
    /// Name of the new node.
    pub name: String,
    /// Address at which the other nodes reach it, as `host:port`.
    pub peer_address: String,
}

/// A step of joining the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JoinStep {
    /// Checks the token, the name and the address, and changes nothing.
    Check,
    /// Like `check`, and also returns the settings that must be equal on all hosts. The audit log records this.
    Copy,
    /// Binds the token to this host, and returns its certificate and the shared files.
    Redeem,
    /// Adds the running node as a learner.
    Add,
    /// Makes the node a voter if that leads to three or five voters, if necessary together with another learner.
    Promote,
}

/// The state of a join after one step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JoinProgress {
    /// Id of the new node.
    pub node_id: u64,
    /// Number of agents in the cluster.
    pub agents: usize,
    /// Members of the cluster.
    pub members: Vec<ClusterMember>,
    /// Settings that all nodes share, in the format of `muster.toml`.
    pub settings: String,
    /// Sections in the configuration of the responding node that a new node probably needs, but does not receive.
    pub unshared_sections: Vec<String>,
    /// Paths of the cluster's rules, decoders and lists, for each folder that the cluster has taken over. Only the step
    /// `check` returns them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ruleset: Option<BTreeMap<String, Vec<String>>>,
    /// Contents of the certificate and the other files, by file name. Only the step `redeem` returns them.
    pub files: BTreeMap<String, String>,
    /// Settings of the responding node, with their secrets. Only the step `copy` returns them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_settings: Option<SharedSettings>,
}
