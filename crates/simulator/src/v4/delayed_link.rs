//! Connection of an agent over a line with latency.
//!
//! Everything that the agent receives, also the end of the connection, is delayed by a whole round trip, and what it sends
//! is not delayed. A server cannot tell this from half of the delay in each direction: in both cases, the agent goes on
//! sending for one round trip after the server has closed the connection.

use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::link::Link;
use crate::config::AgentConfig;

/// A [`Link`] with a round-trip time.
pub(crate) struct DelayedLink {
    link: Link,
    round_trip: Duration,
    /// Messages on their way to the agent, with the time of their arrival. An error is the last one.
    in_flight: VecDeque<(Instant, io::Result<Vec<u8>>)>,
}

impl DelayedLink {
    /// Connects to the server with this index.
    pub(crate) async fn open(config: &AgentConfig, server: usize, from: Option<IpAddr>) -> io::Result<Self> {
        let round_trip = config.round_trip;
        if !round_trip.is_zero() {
            sleep(round_trip).await;
        }
        let link = Link::open(config.transport, &config.servers[server], from).await?;
        Ok(Self { link, round_trip, in_flight: VecDeque::new() })
    }

    /// Returns the agent's own address.
    pub(crate) fn local_address(&self) -> io::Result<IpAddr> {
        self.link.local_address()
    }

    /// Sends complete messages.
    pub(crate) async fn send(&mut self, envelopes: &[Vec<u8>]) -> io::Result<()> {
        self.link.send(envelopes).await.or_else(|error| self.delay_error(error))
    }

    /// Sends bytes without a frame.
    pub(crate) async fn send_raw(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.link.send_raw(bytes).await.or_else(|error| self.delay_error(error))
    }

    /// Waits for the next message. Every error ends the connection.
    ///
    /// # Cancel safety
    /// Cancel safe: messages stay in flight.
    pub(crate) async fn receive(&mut self) -> io::Result<Vec<u8>> {
        if self.round_trip.is_zero() {
            return self.link.receive().await;
        }
        loop {
            let (arrival, is_open) = (self.in_flight.front().map(|(arrival, _)| *arrival), self.is_open());
            tokio::select! {
                biased;
                () = sleep_until(arrival.unwrap_or_else(Instant::now)), if arrival.is_some() => {
                    return self.in_flight.pop_front().expect("a message is in flight").1;
                }
                received = self.link.receive(), if is_open => {
                    self.in_flight.push_back((Instant::now() + self.round_trip, received));
                }
            }
        }
    }

    /// Passes the error of a write to [`DelayedLink::receive`], because the server's reset needs time too.
    fn delay_error(&mut self, error: io::Error) -> io::Result<()> {
        if self.round_trip.is_zero() {
            return Err(error);
        }
        if self.is_open() {
            self.in_flight.push_back((Instant::now() + self.round_trip, Err(error)));
        }
        Ok(())
    }

    fn is_open(&self) -> bool {
        self.in_flight.back().is_none_or(|(_, received)| received.is_ok())
    }
}
