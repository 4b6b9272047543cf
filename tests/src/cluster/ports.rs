//! Ports of one cluster.

use std::fs;
use std::fs::{File, OpenOptions};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use rand::Rng;

/// Number of ports in a block. They are enough for 25 nodes.
const BLOCK: u16 = 128;

/// Numbers of the blocks. They are above the well-known ports and below the ephemeral ports. Therefore no outgoing
/// connection takes a port while its node is down.
const RANGE: std::ops::Range<u16> = 80..250;

/// A block of loopback ports, reserved for one test until this is dropped.
#[derive(Debug)]
pub struct Ports {
    first: u16,
    _lock: File,
}

impl Ports {
    /// Reserves a block in which all ports are free.
    ///
    /// # Panics
    /// If 100 random blocks are in use.
    pub fn take() -> Self {
        let directory = std::env::temp_dir().join("muster-tests");
        fs::create_dir_all(&directory).expect("the temporary directory is writable");
        for _ in 0..100 {
            let first = rand::rng().random_range(RANGE) * BLOCK;
            let path = directory.join(format!("ports-{first}"));
            let lock = OpenOptions::new().create(true).append(true).open(path).expect("the lock file can be opened");
            let is_free = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
            if lock.try_lock().is_ok() && (first..first + BLOCK).all(is_free) {
                return Self { first, _lock: lock };
            }
        }
        panic!("no block of free ports found");
    }

    /// Returns a port of the block, by its number.
    ///
    /// # Panics
    /// If the number is not below 128.
    pub fn port(&self, number: u16) -> u16 {
        assert!(number < BLOCK, "port {number} is outside the block of {BLOCK}");
        self.first + number
    }

    /// Returns the loopback address of [`Ports::port`].
    pub fn address(&self, number: u16) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port(number)))
    }
}
