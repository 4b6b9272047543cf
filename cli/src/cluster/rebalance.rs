//! `muster cluster rebalance`: moves agents from nodes with too many to the others.

use reqwest::Method;

use super::members::Members;
use super::{POLL_INTERVAL, check_level, read_members};
use crate::client::{Client, ClusterArgs};

const REBALANCE: &str = "/v1/cluster/rebalance";

/// Moves agents until no node has too many, or the remaining ones cannot move. With `is_dry_run`, it only prints them.
///
/// Agents choose the next node from their own configuration, and this node may have too many agents itself. Therefore more
/// than one round may be necessary.
///
/// # Errors
/// Fails if the cluster refuses the request.
pub(super) async fn rebalance(cluster: &ClusterArgs, is_dry_run: bool) -> anyhow::Result<Members> {
    let mut client = Client::log_in(cluster).await?;
    let mut members = read_members(&mut client).await?;
    check_level(&members)?;
    loop {
        let surplus = members.surplus_agents();
        if surplus == 0 {
            eprintln!("no node has too many agents");
            return Ok(members);
        }
        members.surplus().for_each(|line| eprintln!("{line}"));
        if is_dry_run {
            return Ok(members);
        }
        let _: serde_json::Value = client.ask_for(Method::PUT, REBALANCE).await?;
        members = until_moved(&mut client).await?;
        let left = members.surplus_agents();
        if left >= surplus {
            eprintln!("{left} agents stay, because they know no other node, or use UDP");
            return Ok(members);
        }
    }
}

/// Waits until no node moves agents any more, and prints the progress.
async fn until_moved(client: &mut Client) -> anyhow::Result<Members> {
    let mut shown = None;
    loop {
        let members = read_members(client).await?;
        if !members.are_rebalancing() {
            return Ok(members);
        }
        let left = members.surplus_agents();
        if shown.replace(left) != Some(left) {
            eprintln!("{left} agents remaining");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
