//! Ports of one cluster.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use rand::RngExt;

/// Number of ports in a block. They are enough for 25 nodes.
const BLOCK: u16 = 128;

/// Number of the port that marks a block as reserved. Unlike a lock file, it is visible to the test runs of all users and
/// checkouts on this machine.
const MARKER: u16 = BLOCK - 1;

/// Numbers of the blocks. They are above the well-known ports and below the ephemeral ports. Therefore no outgoing
/// connection takes a port while its node is down.
const RANGE: std::ops::Range<u16> = 80..250;

/// A block of loopback ports, reserved for one test until this is dropped.
#[derive(Debug)]
pub struct Ports {
    first: u16,
    _marker: TcpListener,
}

impl Ports {
    /// Reserves a block in which all ports are free.
    ///
    /// # Panics
    /// If 100 random blocks are in use.
    pub fn take() -> Self {
        let bind = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        for _ in 0..100 {
            let first = rand::rng().random_range(RANGE) * BLOCK;
            if let Ok(marker) = bind(first + MARKER)
                && (first..first + MARKER).all(|port| bind(port).is_ok())
            {
                return Self { first, _marker: marker };
            }
        }
        panic!("no block of free ports found");
    }

    /// Returns a port of the block, by its number.
    ///
    /// # Panics
    /// If the number is not below 127.
    pub fn port(&self, number: u16) -> u16 {
        assert!(number < MARKER, "port {number} is outside the block of {MARKER} usable ports");
        self.first + number
    }

    /// Returns the loopback address of [`Ports::port`].
    pub fn address(&self, number: u16) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port(number)))
    }
}
