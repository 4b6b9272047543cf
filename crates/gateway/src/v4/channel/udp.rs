//! The secure channel on UDP: one socket, without connections. The reader finds the agent of each datagram. A worker
//! then decrypts the datagram. All datagrams of one agent go to the same worker.

mod association;
mod backlog;
mod challenges;
mod drop_reason;
mod held_messages;
mod paced_pushes;
mod replay_window;
mod sink;
mod socket;
mod worker;

use std::net::IpAddr;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::Duration;

use muster_control::Agent;
use muster_spool::LossCause;
use muster_wazuh::v4::envelope::{Envelope, PONG};
use muster_wazuh::v4::frame::MAX_FRAME;
use socket2::SockRef;
use tokio::net::UdpSocket;
use tokio::sync::Semaphore;
use tokio::sync::mpsc;
use tokio::sync::mpsc::{Receiver, Sender};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use self::association::session_address;
use self::backlog::Backlog;
use self::drop_reason::DatagramDropReason;
use self::socket::Route;
use self::worker::{Arrival, Lookup, Worker};
use super::Channel;
use super::agent_lookup::identify;
use super::authenticated_agent::{find, find_linearizable};
use super::close_reason::CloseReason;

pub(crate) use self::socket::bind;

/// Largest number of datagrams that wait for one worker. A common limit applies to their bytes.
const ARRIVAL_BACKLOG: usize = 4_096;

/// Largest number of datagrams with unknown ids that wait for a linearizable read.
const UNKNOWN_AT_ONCE: usize = 1_024;

/// Largest datagram with an unknown id that may wait for this read, in bytes. The first message of an agent is a
/// startup, which is shorter.
const STARTUP_BYTES: usize = 1_024;

/// Cause of the loss of datagrams for which the backlog has no space.
const BACKLOG_FULL: LossCause =
    LossCause { label: "busy", reason: "datagrams arrived faster than the node could handle them" };

/// Delay after a failed read.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// Reads datagrams and passes them to the workers.
struct Reader {
    channel: Arc<Channel>,
    socket: Arc<UdpSocket>,
    workers: Vec<Sender<Arrival>>,
    backlog: Backlog,
    unknown: Arc<Semaphore>,
}

/// A datagram without an id that could not be decrypted with the key for its address.
pub(super) type Unopened = (Vec<u8>, Route);

impl Channel {
    /// Handles datagrams until `stop`. Open sessions stay until the channel is closed.
    pub(crate) async fn listen_for_datagrams(self: Arc<Self>, socket: UdpSocket, stop: CancellationToken) {
        let socket = Arc::new(socket);
        let (unopened, again) = mpsc::channel(UNKNOWN_AT_ONCE);
        // A backlog gives one agent a quarter of its datagrams.
        let per_agent = challenges::MAX_CONCURRENT * held_messages::MAX_MESSAGES;
        let hold_space = Arc::new(Backlog::new(self.config.channel.udp_backlog, 4 * per_agent));
        let workers = (0..available_parallelism().map_or(1, usize::from)).map(|_| {
            let (sender, arrivals) = mpsc::channel(ARRIVAL_BACKLOG);
            Worker::spawn(&self, socket.clone(), arrivals, unopened.clone(), hold_space.clone());
            sender
        });
        let reader = Arc::new(Reader {
            workers: workers.collect(),
            backlog: Backlog::new(self.config.channel.udp_backlog, ARRIVAL_BACKLOG),
            unknown: Arc::new(Semaphore::new(UNKNOWN_AT_ONCE)),
            channel: self,
            socket,
        });
        tokio::select! {
            () = stop.cancelled() => {}
            () = reader.read(again) => {}
        }
        reader.read_the_rest();
    }
}

impl Reader {
    async fn read(self: &Arc<Self>, mut again: Receiver<Unopened>) {
        let mut buffer = vec![0; MAX_FRAME];
        loop {
            let received = tokio::select! {
                received = socket::receive(&self.socket, &mut buffer) => received,
                Some((bytes, from)) = again.recv() => {
                    self.count(self.look_up(Lookup::Second, None, &bytes, from));
                    continue;
                }
            };
            match received {
                Ok((length, from)) => {
                    self.count(self.take(&buffer[..length], from));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot read from the UDP socket, retrying");
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Handles the datagrams that the kernel received before the stop. It reads the socket directly, because tokio may
    /// not have reported them yet.
    fn read_the_rest(self: &Arc<Self>) {
        // The workers keep the socket open a little longer. Connected to itself, it accepts no more datagrams of agents.
        if let Err(error) = self.socket.local_addr().and_then(|own| SockRef::from(&*self.socket).connect(&own.into())) {
            tracing::debug!(%error, "cannot close the UDP port before its last datagrams are read");
        }
        let mut buffer = vec![0; MAX_FRAME];
        for _ in 0..ARRIVAL_BACKLOG {
            let Ok((length, from)) = socket::receive_now(&self.socket, &mut buffer) else { return };
            self.count(self.take(&buffer[..length], from));
        }
    }

    fn count(&self, taken: Result<(), DatagramDropReason>) {
        if let Err(cause) = taken {
            self.channel.metrics.datagram_dropped(cause.label());
        }
    }

    fn take(self: &Arc<Self>, bytes: &[u8], from: Route) -> Result<(), DatagramDropReason> {
        self.channel.metrics.received_bytes.inc_by(bytes.len() as u64);
        let envelope =
            Envelope::parse(bytes).inspect_err(|error| self.channel.log_refusal((*error).into(), None, from.peer));
        let Envelope::Sealed(sealed) = envelope? else {
            _ = socket::send_now(&self.socket, PONG, from); // if the reply is lost, the client repeats its ping
            return Ok(());
        };
        match identify(&self.channel.replica.view().control, sealed.id, peer(from)) {
            Ok(agent) => self.dispatch(agent.clone(), bytes, from, Lookup::First),
            Err(CloseReason::UnknownAgent) => self.look_up(Lookup::First, sealed.id, bytes, from),
            Err(close_reason) => {
                self.channel.log_refusal(close_reason, sealed.id, from.peer);
                Err(close_reason.into())
            }
        }
    }

    fn dispatch(&self, agent: Arc<Agent>, bytes: &[u8], from: Route, lookup: Lookup) -> Result<(), DatagramDropReason> {
        let worker = &self.workers[agent.id.get() as usize % self.workers.len()];
        let Some((reserved, place)) = self.backlog.reserve(agent.id, bytes.len()).zip(worker.try_reserve().ok()) else {
            // There is no time to decrypt the datagram. Nearly all that come from the agent's address are events.
            if session_address(&agent) == Some(peer(from)) {
                self.channel.events.lose(agent.id, BACKLOG_FULL, 1);
            }
            return Err(DatagramDropReason::Busy);
        };
        place.send(Arrival { agent, from, bytes: bytes.to_vec(), reserved, lookup });
        Ok(())
    }

    /// Finds the agent with a linearizable read, because another node may have enrolled it a moment ago.
    fn look_up(
        self: &Arc<Self>,
        lookup: Lookup,
        id: Option<&str>,
        bytes: &[u8],
        from: Route,
    ) -> Result<(), DatagramDropReason> {
        if bytes.len() > STARTUP_BYTES {
            return Err(CloseReason::UnknownAgent.into());
        }
        let permit = self.unknown.clone().try_acquire_owned().map_err(|_| DatagramDropReason::Busy)?;
        let (reader, id, bytes) = (self.clone(), id.map(str::to_owned), bytes.to_vec());
        self.channel.udp_tasks.spawn(async move {
            let found = tokio::select! {
                () = reader.channel.udp_hang_up.cancelled() => Err(CloseReason::Stopping),
                found = find(&reader.channel, id.as_deref(), peer(from)), if lookup == Lookup::First => found,
                found = find_linearizable(&reader.channel, id.as_deref(), peer(from)), if lookup == Lookup::Second => found,
            };
            let found =
                found.inspect_err(|close_reason| reader.channel.log_refusal(*close_reason, id.as_deref(), from.peer));
            let taken =
                found.map_err(DatagramDropReason::from).and_then(|agent| reader.dispatch(agent, &bytes, from, lookup));
            reader.count(taken);
            drop(permit);
        });
        Ok(())
    }
}

/// Returns the address that is compared with registered addresses.
fn peer(from: Route) -> IpAddr {
    from.peer.ip().to_canonical()
}
