//! Preflight of an upgrade: finds the agents whose nodes have no package for them.
//!
//! The state does not contain the packages, so each node is asked. An agent is left out only if its upgrade cannot
//! work: it would get the command at once, from a node that is known to lack the package. Otherwise the package may be
//! there in time, and the dry run only warns. If a node does not reply in time, its agents stay in the command.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use muster_control::{Action, AgentId, Control, Node, NodeId, Release, Resource, RollOut, Selector, Upgrade};
use muster_raft::{NodeRpcHandler, NodeRpcTopic, View};
use tokio::time::Instant;

use crate::app::App;
use crate::config::{MissingPackage, PackageCheck};
use crate::extract::write_context::WriteContext;
use crate::response::envelope::FailedItems;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Timeout for the reply of a node, which may have to ask its repository.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Largest number of packages that are checked. Agents report their platforms, so there can be any number of them.
const MAX_PACKAGES: usize = 64;

/// Paths at which one package may be.
type Paths = Vec<String>;

/// Agents that need the same package, each with its owner if it is connected.
type Agents = Vec<(AgentId, Option<NodeId>)>;

/// Replies to a list of [`Paths`] with the reason why each package is missing, or `null`.
pub(crate) struct PackageHandler(pub(crate) Option<Arc<dyn PackageCheck>>);

impl NodeRpcHandler for PackageHandler {
    fn reply(&self, request: Bytes, _: Instant) -> BoxFuture<'static, Bytes> {
        let check = self.0.clone();
        Box::pin(async move {
            let packages: Vec<Paths> = serde_json::from_slice(&request).unwrap_or_default();
            let mut checks = Vec::new();
            if let Some(check) = &check {
                for paths in packages.iter().take(MAX_PACKAGES) {
                    checks.push(check.missing(paths));
                }
            }
            let reasons = join_all(checks).await;
            Bytes::from(serde_json::to_vec(&reasons).expect("a list of texts and flags"))
        })
    }
}

/// Removes the agents without a package from an upgrade to a release, and adds them to `failures`. Returns the
/// agents that stay in the command, although they may get no package.
///
/// # Errors
/// If the state cannot be read.
pub(super) async fn check(
    app: &App,
    writer: &WriteContext,
    roll_out: &mut RollOut,
    failures: &mut FailedItems,
) -> Result<FailedItems, Problem> {
    let mut warnings = FailedItems::default();
    let Some(Upgrade::Release(release)) = roll_out.issue.upgrade.as_deref().cloned() else { return Ok(warnings) };
    let caller = writer.read(app).await?;
    let (planned, permissions) = (roll_out.clone(), caller.permissions().clone());
    let group = move |view: &View| {
        // The dry run or the change reports a refusal of the whole command.
        let targets = view.control.preview_targets(&planned, &permissions).map(|(targets, _)| targets);
        Ok(by_package(&view.control, &release, &targets.unwrap_or_default()))
    };
    let cost = caller.view.control.agents().len();
    let needs = app.scan(caller.view.clone(), cost, group).await.map_err(Problem::before_change)?;
    let packages: Vec<&Paths> = needs.iter().take(MAX_PACKAGES).map(|(paths, _)| paths).collect();
    let request = Bytes::from(serde_json::to_vec(&packages).map_err(|error| Problem::internal(&error))?);
    let control = &caller.view.control;
    let nodes: Vec<&Node> =
        control.nodes().filter(|node| node.lease_until.is_some() && !control.is_witness(node.id)).collect();
    let asked: Vec<_> = nodes.iter().map(|node| ask(app, node.id, request.clone())).collect();
    let replies = join_all(asked).await;

    let plan = &roll_out.plan;
    let is_immediate = plan.not_before.is_none() && plan.canaries == 0 && plan.max_in_flight.is_none();
    let readable = caller.scope(Action::ClusterRead);
    let (mut left_out, mut warned) = (BTreeSet::new(), BTreeSet::new());
    for (node, reasons) in nodes.into_iter().zip(replies) {
        for ((_, agents), missing) in needs.iter().zip(reasons) {
            let Some(MissingPackage { mut reason, is_certain }) = missing else { continue };
            if readable.allows(Resource::Node(&node.name)) {
                reason = format!("{}: {reason}", node.name);
            }
            // An agent without an owner can come to any node.
            for (agent, owner) in agents.iter().filter(|(_, owner)| owner.is_none_or(|owner| owner == node.id)) {
                if is_certain && is_immediate && owner.is_some() {
                    left_out.insert(*agent);
                    failures.add_because(ErrorCode::NoPackage, &reason, agent);
                } else if warned.insert(*agent) {
                    warnings.add_because(ErrorCode::NoPackage, &reason, agent);
                }
            }
        }
    }
    match &mut roll_out.issue.selector {
        _ if left_out.is_empty() => {}
        Selector::Agents(ids) => ids.retain(|id| !left_out.contains(id)),
        selector => {
            let targets: BTreeSet<AgentId> = needs.iter().flat_map(|(_, agents)| agents).map(|(id, _)| *id).collect();
            *selector = Selector::Among(targets.difference(&left_out).copied().collect());
        }
    }
    Ok(warnings)
}

/// Returns the agents of each package, the most needed package first.
fn by_package(control: &Control, release: &Release, targets: &[AgentId]) -> Vec<(Paths, Agents)> {
    let mut needs: BTreeMap<Paths, Agents> = BTreeMap::new();
    for agent in targets.iter().filter_map(|id| control.agents().get(*id)) {
        let owner = agent.session_node().filter(|_| agent.is_connected());
        needs.entry(release.paths_for(&agent.info.os)).or_default().push((agent.id, owner));
    }
    let mut needs = Vec::from_iter(needs);
    needs.sort_by_key(|(_, agents)| std::cmp::Reverse(agents.len()));
    needs
}

/// Returns the reply of a node to the request. It is empty if the node does not reply.
async fn ask(app: &App, node: NodeId, request: Bytes) -> Vec<Option<MissingPackage>> {
    let deadline = Instant::now() + TIMEOUT;
    let Some(_turn) = app.remote_turn(deadline).await else { return Vec::new() };
    let reply = app.replica().node_rpc().with_topic(NodeRpcTopic::Packages).request(node, request, deadline).await;
    reply.ok().and_then(|reply| serde_json::from_slice(&reply).ok()).unwrap_or_default()
}
