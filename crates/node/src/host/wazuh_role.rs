//! Decides whether a manager may start without muster: one authority must assign agent ids, and a worker needs a master.
//!
//! Every manager except a worker assigns agent ids, so such a manager starts only when the last host leaves.
//! Until then only muster assigns agent ids, and afterwards only Wazuh does.

use anyhow::{bail, ensure};
use serde::{Deserialize, Serialize};

/// The manager that takes the place of the former Wazuh master.
#[derive(Serialize, Deserialize)]
pub(super) struct NewMaster {
    pub(super) address: String,
    pub(super) is_this_host: bool,
}

/// A manager that is about to start without muster.
pub(super) struct WazuhRole<'a> {
    /// Whether it was a Wazuh worker before muster.
    pub(super) was_worker: bool,
    /// Ids of the remaining nodes, if they are known.
    pub(super) others: Option<Vec<u64>>,
    /// Whether node 1 began the cluster on the master's host. That is unknown after a manual setup or a restore.
    pub(super) is_master_node_1: bool,
    /// Whether the cluster is expected to continue without this node, although it was not asked.
    pub(super) cluster_continues: bool,
    /// The address that the restored `ossec.conf` has for the master, if the master's host no longer has it.
    pub(super) outdated_address: Option<String>,
    pub(super) new_master: Option<&'a NewMaster>,
}

impl WazuhRole<'_> {
    /// Returns a note about what the operator has to check.
    ///
    /// # Errors
    /// If the manager would assign agent ids beside the cluster, or would be a worker without a master.
    pub(super) fn check(&self) -> anyhow::Result<Option<&'static str>> {
        let becomes_master = self.new_master.is_some_and(|master| master.is_this_host);
        ensure!(
            self.was_worker || self.new_master.is_none() || becomes_master,
            "this manager was not a Wazuh worker, so --master can only be its own node.address"
        );
        let assigns_ids = !self.was_worker || becomes_master;
        let Some(others) = &self.others else {
            ensure!(
                !(assigns_ids && self.cluster_continues),
                "the cluster continues without this node, and this manager would assign agent ids beside it; add --no-start"
            );
            return Ok(assigns_ids.then_some(
                "this manager will assign agent ids, so muster must not run on a host that is down or unreachable now",
            ));
        };
        if assigns_ids && !others.is_empty() {
            bail!(
                "this manager will not be a Wazuh worker and must leave last, or Wazuh and muster would both assign agent \
                 ids; run `muster host leave` on the other hosts first, or add --no-start to retire only this host"
            );
        }
        let is_master_gone = self.is_master_node_1 && !others.contains(&1) && self.new_master.is_none();
        if !assigns_ids && (others.is_empty() || is_master_gone) {
            bail!(
                "this manager is a Wazuh worker, and the host of its master is no longer in the cluster; choose one former \
                 worker as the new master, and run `muster host leave --master ITS_ADDRESS` with its node.address on every \
                 worker, and on that one last"
            );
        }
        if let (Some(address), None) = (&self.outdated_address, self.new_master) {
            bail!(
                "the previous ossec.conf expects the Wazuh master at {address}, but no host of the cluster has this \
                 address; run `muster host leave --master ADDRESS` with the master's present node.address on every \
                 host, and on the master last"
            );
        }
        Ok((becomes_master && self.was_worker)
            .then_some("this manager's own API becomes the API of the cluster, so check its users and passwords"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the error for a former worker. `master` says whether `--master` names this host or another one.
    fn refusal(others: &[u64], master: Option<bool>) -> Option<String> {
        let master = master.map(|is_this_host| NewMaster { address: "192.0.2.2".to_owned(), is_this_host });
        let role = WazuhRole {
            was_worker: true,
            others: Some(others.to_vec()),
            is_master_node_1: true,
            cluster_continues: false,
            outdated_address: None,
            new_master: master.as_ref(),
        };
        role.check().err().map(|error| error.to_string())
    }

    #[test]
    fn worker_needs_a_master_that_leaves_last() {
        assert_eq!(
            [refusal(&[1, 3], None), refusal(&[3, 4], Some(false)), refusal(&[], Some(true))],
            [None, None, None]
        );
        assert!(refusal(&[3, 4], None).unwrap().contains("--master"));
        assert!(refusal(&[], None).unwrap().contains("--master"));
        assert!(refusal(&[], Some(false)).unwrap().contains("--master"));
        assert!(refusal(&[3], Some(true)).unwrap().contains("must leave last"));
    }
}
