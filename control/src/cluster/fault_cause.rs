//! The causes of the faults in a health verdict.

use std::fmt;

macro_rules! causes {
    ($($(#[$doc:meta])* $variant:ident = $keyword:literal,)*) => {
        /// The cause of a [`NodeFault`](crate::NodeFault). Its keyword appears in the API and between nodes.
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum FaultCause {
            $($(#[$doc])* $variant,)*
            /// A cause that only another version knows.
            Other(String),
        }

        impl FaultCause {
            /// Returns the keyword.
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $keyword,)*
                    Self::Other(keyword) => keyword,
                }
            }
        }

        impl From<&str> for FaultCause {
            fn from(keyword: &str) -> Self {
                match keyword {
                    $($keyword => Self::$variant,)*
                    _ => Self::Other(keyword.to_owned()),
                }
            }
        }
    };
}

causes! {
    /// Less than `raft.disk_reserve` is free in the data directory.
    DiskFull = "disk_full",
    /// A sync of the log does not end.
    LogStalled = "log_stalled",
    /// Syncs of the log are slow.
    SlowDisk = "slow_disk",
    /// The process often waits for the CPU.
    Overloaded = "overloaded",
    /// The leader has seen many elections recently.
    UnstableLeader = "unstable_leader",
    /// The node is a voter, although its configuration forbids that.
    VoterConflict = "voter_conflict",
    /// The node hears the leader, but does not reach the leader's state.
    NotReplicating = "not_replicating",
    /// The node is far behind the leader.
    Lagging = "lagging",
    /// The node does not respond, and the reason is unknown.
    NoReport = "no_report",
    /// The node and another voter cannot connect.
    NoLink = "no_link",
    /// Only small packets pass between the node and another voter.
    LargePacketsLost = "large_packets_lost",
    /// The host name in a peer address cannot be resolved.
    PeerName = "peer_name",
    /// A peer certificate has expired, or is not trusted.
    PeerCertificate = "peer_certificate",
    /// The node is not in contact with a leader.
    NoLeader = "no_leader",
    /// The node knows a leader, but its reads fail.
    ReadsFail = "reads_fail",
    /// The node has not applied all committed entries.
    CatchingUp = "catching_up",
    /// The feature level of the cluster is too old for this version.
    OldFeatureLevel = "old_feature_level",
    /// A restore on the host of a member has replaced the cluster.
    Replaced = "replaced",
    /// The cluster is about to replace the signing key.
    SigningKey = "signing_key",
    /// The node has stopped, or is stopping.
    Stopped = "stopped",
    /// A floating address does not work.
    FloatingAddress = "floating_address",
    /// The node cannot send events to the analysis daemon.
    AnalysisDown = "analysis_down",
    /// The manager has no disk space for alerts.
    AlertsDiskFull = "alerts_disk_full",
    /// The spool is full, or cannot be written.
    Spool = "spool",
    /// The node cannot receive active responses.
    ResponseSocket = "response_socket",
    /// The analysis daemon may still use the response socket of an earlier process.
    ResponseSocketClosed = "response_socket_closed",
    /// Another interface to the manager does not work, such as its database.
    ManagerInterface = "manager_interface",
}

impl fmt::Display for FaultCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_keyword_is_passed_on_unchanged() {
        assert_eq!(FaultCause::from("disk_full"), FaultCause::DiskFull);
        assert_eq!(FaultCause::from("of_a_later_version").as_str(), "of_a_later_version");
    }
}
