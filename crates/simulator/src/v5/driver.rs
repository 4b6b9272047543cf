//! Runs the behaviour of an agent with real requests and a real clock.

use std::net::IpAddr;
use std::sync::Arc;

use muster_wazuh::v4::ClientKeyLine;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep_until};

use super::behaviour::{HttpsBehaviour, HttpsEffect, HttpsInput};
use super::identity::Enrolled;
use crate::clock::Clock;
use crate::https::HttpsNodes;
use crate::operator_action::OperatorAction;
use crate::pending::{Pending, ready};

/// Agent of version 5.0 or later that runs.
pub(crate) struct HttpsDriver {
    pub(crate) behaviour: HttpsBehaviour,
    pub(crate) nodes: HttpsNodes,
    pub(crate) clock: Clock,
    /// Source address of its connections.
    pub(crate) from: Option<IpAddr>,
}

impl HttpsDriver {
    /// Runs the agent until an order stops it, it ends by itself, or all order senders are dropped.
    pub(crate) async fn run(mut self, mut operator_actions: UnboundedReceiver<OperatorAction>) {
        self.behaviour.address = self.nodes.own_address(self.from).await;
        let mut current: Option<Pending<HttpsInput>> = None;
        let mut wake = Box::pin(sleep_until(Instant::now()));
        loop {
            let due = self.clock.instant(self.behaviour.wake_at());
            if wake.deadline() != due {
                wake.as_mut().reset(due);
            }
            let input = tokio::select! {
                biased;
                action = operator_actions.recv() => match action {
                    Some(action) => HttpsInput::OperatorAction(action),
                    None => return,
                },
                result = ready(&mut current) => result,
                () = &mut wake => HttpsInput::Woken,
            };
            self.behaviour.handle(self.clock.now(), input);
            while let Some(effect) = self.behaviour.next_effect() {
                match effect {
                    HttpsEffect::Send(request) => {
                        let (nodes, from) = (self.nodes.clone(), self.from);
                        current = Some(Box::pin(async move { HttpsInput::Responded(nodes.send(request, from).await) }));
                    }
                    HttpsEffect::Enroll(identity) => current = Some(self.enroll(identity)),
                    HttpsEffect::End => return,
                }
            }
        }
    }

    fn enroll(&self, identity: Arc<ClientKeyLine>) -> Pending<HttpsInput> {
        let (config, server) = (Arc::clone(&self.behaviour.config), self.behaviour.server);
        Box::pin(async move {
            let Some(enroller) = &config.enroller else { return HttpsInput::Enrolled(Enrolled::Never) };
            HttpsInput::Enrolled(match enroller.renew(&identity, config.release, server).await {
                Ok(identity) => Enrolled::As(identity),
                Err(error) => {
                    tracing::debug!(agent_id = %identity.id, %error, "agent enrollment failed");
                    if error.is_final() { Enrolled::Never } else { Enrolled::NotYet }
                }
            })
        })
    }
}
