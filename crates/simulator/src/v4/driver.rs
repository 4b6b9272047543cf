//! Runs the behaviour of an agent with real sockets and a real clock.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_wazuh::v4::ClientKeyLine;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::behaviour::{Behaviour, Effect, Input};
use super::delayed_link::DelayedLink;
use crate::clock::Clock;
use crate::config::AgentConfig;
use crate::https::HttpsNodes;
use crate::operator_action::OperatorAction;
use crate::pending::{Pending, ready};
use crate::release::Release;
use crate::stats::AgentStats;
use crate::v5::{Cause, HttpsBehaviour, HttpsDriver};

pub(crate) struct Driver {
    pub(crate) config: Arc<AgentConfig>,
    pub(crate) behaviour: Behaviour,
    pub(crate) clock: Clock,
    /// Source address of its connections.
    pub(crate) from: Option<IpAddr>,
    /// Counters of the agent.
    pub(crate) stats: Arc<AgentStats>,
    /// Upgrade to version 5.0 or later that the agent installs.
    pub(crate) migration: Migration,
}

/// Upgrade of an agent to version 5.0 or later.
#[derive(Default)]
pub(crate) struct Migration {
    /// Check of the nodes before the installation.
    probing: Option<Pending<(Release, Option<HttpsNodes>)>>,
    /// Nodes that the upgraded agent uses.
    nodes: Option<HttpsNodes>,
    /// Version of the next process.
    release: Option<Release>,
}

/// Open connection and operations in progress.
#[derive(Default)]
struct Open {
    link: Option<DelayedLink>,
    /// Message that a slow agent is still reading. It is lost with the connection.
    reading: Option<Pending<Vec<u8>>>,
    dialing: Option<Pending<io::Result<DelayedLink>>>,
    enrolling: Option<Pending<Option<ClientKeyLine>>>,
}

impl Driver {
    /// Runs the agent until an order stops it, it ends by itself, or all order senders are dropped.
    pub(crate) async fn run(mut self, mut operator_actions: UnboundedReceiver<OperatorAction>) {
        self.serve(&mut operator_actions).await;
        if let Some(upgraded) = self.upgraded() {
            Box::pin(upgraded.run(operator_actions)).await; // few agents need this memory
        }
    }

    /// Runs the agent until its end, or until its upgrade to version 5.0 or later.
    async fn serve(&mut self, operator_actions: &mut UnboundedReceiver<OperatorAction>) {
        let mut open = Open::default();
        let mut wake = Box::pin(sleep_until(Instant::now()));
        loop {
            let due = self.clock.instant(self.behaviour.wake_at());
            if wake.deadline() != due {
                wake.as_mut().reset(due);
            }
            let is_heard = self.behaviour.listens() && open.reading.is_none();
            // An operator's action takes effect before any unread message, so a move drops these messages.
            tokio::select! {
                biased;
                action = operator_actions.recv() => {
                    self.handle(Input::OperatorAction(action.unwrap_or(OperatorAction::Stop)));
                }
                dialed = ready(&mut open.dialing) => match dialed.and_then(|link| Ok((link.local_address()?, link))) {
                    Ok((address, link)) => {
                        open.link = Some(link);
                        self.handle(Input::Connected(address));
                    }
                    Err(error) => {
                        tracing::debug!(agent_id = %self.behaviour.identity().id, %error, "agent connection failed");
                        self.handle(Input::Unreachable);
                    }
                },
                identity = ready(&mut open.enrolling) => self.handle(Input::Enrolled(identity)),
                (release, nodes) = ready(&mut self.migration.probing) => {
                    self.migration.nodes = nodes;
                    self.handle(Input::Probed(release, self.migration.nodes.is_some()));
                }
                received = receive(&mut open.link), if is_heard => match received {
                    Ok(envelope) => match self.behaviour.faults().read_after {
                        delay if delay.is_zero() => self.handle(Input::Envelope(&envelope)),
                        delay => open.reading = Some(delayed(envelope, delay)),
                    },
                    Err(error) => self.lost(&mut open, &error),
                },
                envelope = ready(&mut open.reading) => self.handle(Input::Envelope(&envelope)),
                () = &mut wake => self.handle(Input::Woken),
            }
            if self.carry_out(&mut open).await {
                return;
            }
        }
    }

    fn handle(&mut self, input: Input<'_>) {
        self.behaviour.handle(self.clock.now(), input);
    }

    fn lost(&mut self, open: &mut Open, error: &io::Error) {
        tracing::debug!(agent_id = %self.behaviour.identity().id, %error, "connection lost");
        (open.link, open.reading) = (None, None);
        self.handle(Input::Lost);
    }

    /// Executes the effects. Returns whether the agent has ended.
    async fn carry_out(&mut self, open: &mut Open) -> bool {
        while let Some(effect) = self.behaviour.next_effect() {
            match effect {
                Effect::Send(envelope) => {
                    // Consecutive messages are sent with one write.
                    let mut envelopes = vec![envelope];
                    while let Some(envelope) = self.behaviour.next_envelope() {
                        envelopes.push(envelope);
                    }
                    let Some(link) = &mut open.link else {
                        self.behaviour.discount_unwritten(envelopes.len());
                        continue;
                    };
                    let sent = timeout(self.config.timings.reconnect_timeout(), link.send(&envelopes)).await;
                    if !matches!(sent, Ok(Ok(()))) {
                        self.behaviour.discount_unwritten(envelopes.len());
                    }
                    self.check_write(open, sent);
                }
                Effect::SendRaw(bytes) => {
                    let Some(link) = &mut open.link else { continue };
                    let sent = timeout(self.config.timings.reconnect_timeout(), link.send_raw(&bytes)).await;
                    self.check_write(open, sent);
                }
                Effect::Connect(server) => {
                    *open = Open::default();
                    let (config, from) = (self.config.clone(), self.from);
                    open.dialing = Some(Box::pin(async move { DelayedLink::open(&config, server, from).await }));
                }
                Effect::Close => *open = Open::default(),
                Effect::Enroll(server, identity) => open.enrolling = self.enroll(server, identity),
                Effect::Probe(release, root_ca) => self.migration.probing = Some(self.probe(release, root_ca)),
                Effect::Migrate(release) => {
                    self.migration.release = Some(release);
                    return true;
                }
                Effect::End => return true,
            }
        }
        false
    }

    /// Checks whether the upgraded agent can reach the nodes.
    fn probe(&self, release: Release, root_ca: Option<Vec<u8>>) -> Pending<(Release, Option<HttpsNodes>)> {
        let (nodes, from) = (self.config.https.clone(), self.from);
        let server = self.stats.server().unwrap_or_default();
        Box::pin(async move {
            let Some(nodes) = nodes else { return (release, None) };
            (release, nodes.for_upgrade(root_ca.as_deref(), server, from).await)
        })
    }

    /// Returns the agent after its upgrade to version 5.0 or later. It keeps its identity.
    fn upgraded(self) -> Option<HttpsDriver> {
        let Self { config, behaviour, clock, from, stats, migration } = self;
        let (release, nodes) = (migration.release?, migration.nodes?);
        let config = Arc::new(AgentConfig { release, https: Some(nodes.clone()), ..(*config).clone() });
        let (identity, server) = (behaviour.identity().clone(), stats.server().unwrap_or_default());
        let start = (clock.now(), Some(Cause::Upgrade(release)));
        let behaviour = HttpsBehaviour::new(config, identity, server, rand::random(), start, stats)
            .with_faults(behaviour.faults().clone());
        Some(HttpsDriver { behaviour, nodes, clock, from })
    }

    /// Handles the result of a write. An error or a timeout ends the connection.
    fn check_write(&mut self, open: &mut Open, sent: Result<io::Result<()>, Elapsed>) {
        if let Err(error) = sent.map_err(io::Error::from).flatten() {
            self.lost(open, &error);
        }
    }

    fn enroll(&self, server: usize, identity: Arc<ClientKeyLine>) -> Option<Pending<Option<ClientKeyLine>>> {
        let (enroller, release) = (self.config.enroller.clone()?, self.config.release);
        Some(Box::pin(async move {
            match enroller.renew(&identity, release, server).await {
                Ok(identity) => Some(identity),
                Err(error) => {
                    tracing::debug!(agent_id = %identity.id, %error, "agent enrollment failed");
                    None
                }
            }
        }))
    }
}

fn delayed(envelope: Vec<u8>, delay: Duration) -> Pending<Vec<u8>> {
    Box::pin(async move {
        sleep(delay).await;
        envelope
    })
}

async fn receive(link: &mut Option<DelayedLink>) -> io::Result<Vec<u8>> {
    match link {
        Some(link) => link.receive().await,
        None => std::future::pending().await,
    }
}
