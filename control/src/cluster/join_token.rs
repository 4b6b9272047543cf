//! Tokens with which a new host joins the cluster.

use minicbor::{Decode, Encode};

use crate::base::{Millis, NodeId, Timestamp, UserId, levels};
use crate::enrollment::TokenAuthor;

/// The permission for one host to join as a certain node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct JoinToken {
    /// Id that the host gets.
    #[n(0)]
    pub node: NodeId,
    /// Hash of the secret. The cluster never stores the secret itself.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub secret_hash: [u8; 32],
    /// Time from which the token is refused.
    #[n(2)]
    pub expires_at: Timestamp,
    /// Identifies the host that has used the token. Only this host can use it again.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub claim: Option<[u8; 32]>,
    /// Creator of the token, and the id of that user. The token works only while its creator could create one.
    /// `None` below [`FeatureLevel::V0_5`](crate::FeatureLevel::V0_5).
    #[n(4)]
    pub author: Option<(TokenAuthor, UserId)>,
    /// Time at which the token ended with its creator, or with the revocation of all tokens.
    #[n(5)]
    pub revoked_at: Option<Timestamp>,
}

/// See [`Change::JoinToken`](crate::Change::JoinToken).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum JoinTokenChange {
    /// Creates a token, and reserves a node id for it.
    #[n(0)]
    Create {
        /// See [`JoinToken::secret_hash`].
        #[cbor(n(0), with = "minicbor::bytes")]
        secret_hash: [u8; 32],
        /// Lowest id to reserve. The proposer also knows the members that have not registered yet.
        #[n(1)]
        lowest_node: NodeId,
        /// Time within which a host must use the token.
        #[n(2)]
        valid_for: Millis,
    },
    /// Binds a token to the host that presents it. Only nodes propose this.
    #[n(1)]
    Redeem {
        /// See [`JoinToken::secret_hash`].
        #[cbor(n(0), with = "minicbor::bytes")]
        secret_hash: [u8; 32],
        /// See [`JoinToken::claim`].
        #[cbor(n(1), with = "minicbor::bytes")]
        claim: [u8; 32],
    },
}
levels! { enum JoinTokenChange { V0_4: Create { secret_hash, lowest_node, valid_for }, Redeem { secret_hash, claim } } }
