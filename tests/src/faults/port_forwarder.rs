//! Port forwarding into the network of a node, which other networks cannot reach.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::process::{Child, ExitCode, Stdio};
use std::thread;

use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;

use crate::faults::test_network::Host;

/// First argument that makes the program under test a port forwarder.
const ARGUMENT: &str = "forward-port";

/// Forwards connections from a loopback address to the same loopback address in the network of a host. Cut links do not
/// affect it.
#[derive(Debug)]
pub(crate) struct PortForwarder(Child);

impl PortForwarder {
    /// Starts the forwarder: a process of `program` in the network of the host. It gets the listening socket from this
    /// process, because a socket stays in the network where it was created.
    pub(crate) fn open(program: &Path, host: Host, address: SocketAddr) -> Self {
        let outside = TcpListener::bind(address).expect("the test's port is free");
        let mut command = host.command(program);
        command.arg(ARGUMENT).stdin(Stdio::piped()).stdout(OwnedFd::from(outside));
        Self(command.spawn().expect("the program starts"))
    }
}

impl Drop for PortForwarder {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).expect("the process can be killed");
    }
}

/// Returns whether this process was started as a port forwarder.
pub fn is_port_forwarder() -> bool {
    std::env::args().nth(1).is_some_and(|argument| argument == ARGUMENT)
}

/// Forwards connections until the process that started it ends or drops the [`PortForwarder`].
///
/// # Panics
/// If this process was not started as a port forwarder.
pub fn run_port_forwarder() -> ExitCode {
    thread::spawn(|| {
        io::copy(&mut io::stdin(), &mut io::sink()).ok(); // the input carries no data, only its end
        std::process::exit(0);
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("the runtime starts");
    let Err(error) = runtime.block_on(carry());
    eprintln!("port forwarder: {error}");
    ExitCode::FAILURE
}

async fn carry() -> io::Result<!> {
    let outside = TcpListener::from(io::stdout().as_fd().try_clone_to_owned()?);
    outside.set_nonblocking(true)?;
    let address = outside.local_addr()?;
    let outside = tokio::net::TcpListener::from_std(outside)?;
    loop {
        let (mut near, _) = outside.accept().await?;
        tokio::spawn(async move {
            // If the node does not run, the forwarder closes the connection.
            let Ok(mut far) = TcpStream::connect(address).await else { return };
            near.set_nodelay(true).and_then(|()| far.set_nodelay(true)).expect("connected");
            copy_bidirectional(&mut near, &mut far).await.ok(); // either side may close the connection
        });
    }
}
