//! Makes a node fail, observes that it has failed, and brings it back.

use std::cell::Cell;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use muster_api::cluster::{
    ClusterMember, DrainNode, EndDraining, GetMembers, LeadershipQuery, Members, TransferLeadership,
};
use muster_api::wazuh::cluster::ListNodes;
use muster_cli::cluster::readiness;
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use super::agents::Agents;
use super::api::REQUEST_TIMEOUT;
use super::args::FaultKind;
use super::preflight::intolerance;
use super::script::Drill;
use super::target::{Node, Product};
use super::workload::create_group;

/// Time after the end of `--fail` in which the node must be seen to fail.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(20);

/// Time for which a recovered cluster must stay ready. It notices a stopped node within this time.
const STABLE_TIME: Duration = Duration::from_secs(3);

/// Replaces `{node}` and `{address}` in a command.
///
/// # Errors
/// Fails if a shell could interpret a value. The values come from the cluster, and quotes would not work inside the
/// operator's own quotes.
pub(super) fn with_node(command: &str, node: &Node) -> anyhow::Result<String> {
    let mut command = command.to_owned();
    for (placeholder, value) in [("{node}", &node.name), ("{address}", &node.host)] {
        let is_plain = value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._:-".contains(&byte));
        let is_safe = is_plain && !value.is_empty() && !value.starts_with('-');
        ensure!(is_safe || !command.contains(placeholder), "{value:?} is not safe as {placeholder} in a command");
        command = command.replace(placeholder, value);
    }
    Ok(command)
}

fn member<'a>(members: &'a Members, node: &Node) -> Option<&'a ClusterMember> {
    members.members.iter().find(|member| member.node_id == node.id)
}

fn generation(members: &Members, node: &Node) -> Option<u64> {
    Some(member(members, node)?.registered.as_ref()?.generation)
}

impl<'a> Drill<'a> {
    /// Makes a node fail, and returns when this was observed. Returns a description of the fault.
    ///
    /// # Errors
    /// Fails if the fault had no effect.
    pub(super) async fn inject(&self, node: &'a Node, agents: &Agents) -> anyhow::Result<String> {
        let is_muster = self.target.product == Product::Muster;
        let before = if is_muster { Some(self.api.members().await?) } else { None };
        let obstacle = |members| intolerance(members, node, self.args.fault()).or(readiness::stuck_address(members));
        if let Some(reason) = before.as_ref().and_then(obstacle) {
            bail!("{} was left alone, because the cluster is not ready: {reason}", node.name);
        }
        // The only API of a Wazuh cluster may be the one that fails, and waiting for it would prolong the outage.
        let restart = async || _ = timeout(REQUEST_TIMEOUT, self.restart_group(&self.api.url(0), agents)).await;
        if let (FaultKind::Planned, Some(before)) = (self.args.fault(), &before) {
            return tokio::join!(self.uninterrupted(self.transfer_and_drain(node, before)), restart()).0;
        }
        self.failed.set(Some(node));
        let has_ended = Cell::new(self.args.fail.is_none());
        let act = async {
            let Some(command) = &self.args.fail else {
                self.note(format!("SWITCH OFF {} NOW", node.name));
                sleep(self.args.recovery_timeout).await;
                return Ok(());
            };
            // The status does not decide, because `ssh HOST poweroff` fails when it works.
            let result = tokio::join!(self.uninterrupted(self.shell(command, node)), restart()).0;
            has_ended.set(true);
            sleep(EFFECT_TIMEOUT).await;
            result
        };
        let mut is_down = false;
        let observe = async {
            self.until_down(node, agents, before.as_ref()).await;
            self.note(format!("{} is down", node.name));
            is_down = true;
            // The command may have further steps, and must not overlap with `--recover`.
            while !has_ended.get() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        let result = tokio::select! {
            () = observe => Ok(()),
            result = act => result,
        };
        if !is_down {
            result?;
            bail!("the fault had no effect: {} kept running", node.name);
        }
        let has_led = before.map_or(node.leads, |members| members.leader == node.id);
        let role = if is_muster { "leader" } else { "master" };
        Ok(if has_led { format!("failure of the {role}") } else { "failure".to_owned() })
    }

    async fn transfer_and_drain(&self, node: &'a Node, before: &Members) -> anyhow::Result<String> {
        let can_transfer = before.members.iter().filter(|member| member.voter).count() > 1;
        if can_transfer {
            let request = TransferLeadership::request(&LeadershipQuery { from: Some(before.leader), to: None });
            let after: Members = self.api.ask(&request).await?.parse()?;
            ensure!(after.leader != before.leader, "the leadership transfer had no effect");
            self.note(format!(
                "the leadership moved from {} to {}",
                readiness::leader(before),
                readiness::leader(&after)
            ));
        }
        self.create(&self.run.drain_announcement(node.id, self.api.cluster_time().await?)).await?;
        self.failed.set(Some(node));
        self.api.ask(&DrainNode::request(node.id)).await?;
        let members = self.api.members().await?;
        let marker = member(&members, node).and_then(|member| self.run.drain_marker(member));
        let marker = marker.context("the drain had no effect")?;
        self.drain_marker.replace(Some(marker.clone()));
        self.create(&marker).await?;
        self.note(format!("{} is draining", node.name));
        Ok(if can_transfer { "leadership transfer and drain" } else { "drain" }.to_owned())
    }

    /// Creates a group. If only the response is lost, the repeated request is refused, because the group exists.
    pub(super) async fn create(&self, group: &str) -> anyhow::Result<()> {
        match self.api.ask(&create_group(group)).await {
            Err(error) if !error.to_string().contains("already exists") => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns when the other nodes report that a node is silent or has a new process. If they cannot report this, the
    /// node's agent port must stay silent.
    async fn until_down(&self, node: &Node, agents: &Agents, before: Option<&Members>) {
        let mut missed_pings = 0;
        while missed_pings < 2 {
            sleep(self.target.product.pace()).await;
            if let Some(before) = before
                && let Some(members) = self.members_now().await
            {
                let is_silent = member(&members, node).is_some_and(readiness::is_silent);
                if is_silent || generation(&members, node) != generation(before, node) {
                    return;
                }
                missed_pings = 0;
            } else if let Some(replies) = self.replies_to_agents(node, agents).await {
                missed_pings = if replies { 0 } else { missed_pings + 1 };
            } else if before.is_some() {
                missed_pings += 1; // the fault has stopped the whole cluster
            }
        }
    }

    /// Returns whether the node's agent port replies, or `None` if its address is unknown.
    async fn replies_to_agents(&self, node: &Node, agents: &Agents) -> Option<bool> {
        Some(self.target.ping(agents.address_of(node)?).await.is_ok())
    }

    /// Returns whether a failed node runs again, for example because systemd has restarted it.
    pub(super) async fn is_back(&self, node: &Node, agents: &Agents) -> bool {
        match self.target.product {
            _ if self.args.fault() == FaultKind::Planned => false,
            Product::Muster => {
                let members = self.members_now().await;
                members.is_some_and(|members| member(&members, node).is_some_and(|it| !readiness::is_silent(it)))
            }
            Product::Wazuh => self.replies_to_agents(node, agents).await == Some(true),
        }
    }

    async fn members_now(&self) -> Option<Members> {
        timeout(STABLE_TIME, self.api.send_to_any(&GetMembers::request())).await.ok()?.ok()?.parse().ok()
    }

    /// Undoes the current fault, if there is one. It does not wait for the node.
    pub(super) async fn undo_fault(&self) -> anyhow::Result<()> {
        let Some(node) = self.failed.get() else { return Ok(()) };
        if self.args.fault() == FaultKind::Planned {
            // If the operator has drained the node again meanwhile, that drain stays.
            let members = self.api.members().await?;
            let current = member(&members, node).and_then(|member| self.run.drain_marker(member));
            if self.drain_marker.borrow().as_ref().is_none_or(|own| Some(own) == current.as_ref()) {
                self.api.ask(&EndDraining::request(node.id)).await?;
                self.note(format!("ended the drain of {}", node.name));
            }
            self.drain_marker.take();
        } else if let Some(command) = &self.args.recover {
            self.shell(command, node).await?;
        } else {
            self.note(format!("SWITCH ON {} NOW", node.name));
        }
        self.failed.set(None);
        Ok(())
    }

    /// Waits until the cluster is complete again. Before the fault of `next`, the real agents must be back too. Returns
    /// what is missing at the timeout.
    pub(super) async fn until_recovered(&self, agents: &Agents, next: Option<&Node>) -> Result<(), String> {
        let (began, mut ready_since) = (Instant::now(), None);
        loop {
            match self.missing(agents, next).await {
                None if ready_since.get_or_insert_with(Instant::now).elapsed() >= STABLE_TIME => return Ok(()),
                None => {}
                Some(missing) if began.elapsed() > self.args.recovery_timeout => return Err(missing),
                Some(_) => ready_since = None,
            }
            sleep(self.target.product.pace() * 2).await;
        }
    }

    async fn missing(&self, agents: &Agents, next: Option<&Node>) -> Option<String> {
        if self.target.product == Product::Muster {
            let Some(members) = self.members_now().await else { return Some("no leader responds".to_owned()) };
            let returning = members.returning_agents.filter(|count| *count > 0);
            let missing = match next {
                Some(next) => intolerance(&members, next, self.args.fault())
                    .or_else(|| readiness::stuck_address(&members))
                    .or_else(|| returning.map(|count| format!("{count} agents have not reconnected"))),
                None => readiness::unready(&members),
            };
            if missing.is_some() {
                return missing;
            }
        } else {
            match self.api.send_to_any(&ListNodes::request()).await {
                Ok(reply) if reply.items().len() >= self.target.nodes.len() => {}
                Ok(_) => return Some("a worker is not connected to the master".to_owned()),
                Err(error) => {
                    if error.status == Some(401) {
                        self.api.renew_token().await;
                    }
                    return Some(error.to_string());
                }
            }
        }
        for address in agents.addresses().chain(&self.target.shared) {
            if let Err(cause) = self.target.ping(address).await {
                return Some(format!("agents cannot reach {address}: {cause}"));
            }
        }
        None
    }

    /// Runs a command of the operator. Its output goes to standard error, because standard output has the report.
    async fn shell(&self, command: &str, node: &Node) -> anyhow::Result<()> {
        let command = with_node(command, node)?;
        self.note(format!("running `{command}`"));
        let mut shell = Command::new("sh");
        // Ctrl-C and a closed terminal reach the command too, and must not end it halfway.
        let script = format!("trap '' INT HUP PIPE\n{command}");
        shell.args(["-c", &script]).stdin(Stdio::null()).stdout(std::io::stderr()).kill_on_drop(true);
        let status = timeout(self.args.recovery_timeout, shell.status()).await;
        let status = status.with_context(|| format!("`{command}` did not end"))?.context("cannot start sh")?;
        ensure!(status.success(), "`{command}` failed with {status}");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_names_enter_a_command() {
        let node = |name: &str| Node { name: name.to_owned(), host: "2001:db8::1".to_owned(), ..Node::default() };
        assert_eq!(with_node("off '{node}' {address}", &node("node-1")).unwrap(), "off 'node-1' 2001:db8::1");
        for name in ["a b", "a;b", "$(a)", "a'", "-f", "", "{address}"] {
            assert!(with_node("off {node}", &node(name)).is_err(), "{name}");
        }
        assert!(with_node("off {address}", &node("a b")).is_ok());
    }
}
