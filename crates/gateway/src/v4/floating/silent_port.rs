//! Lets agents wait for the next holder of an address.
//!
//! An agent whose connection is refused sleeps for its `retry_interval`, 10 s by default. If its SYN gets no reply, its
//! kernel repeats the SYN after 1 s, and reaches the next holder.

use std::io;
use std::net::SocketAddr;

use socket2::{Domain, SockFilter, Socket, Type};

/// The BPF program `ret #0`, which drops every packet.
const DROP_ALL: [SockFilter; 1] = [SockFilter::new(0x06, 0, 0, 0)];

/// Ignores new connections to one address while it exists. The kernel prefers it to a listener on all addresses.
pub(super) struct SilentPort {
    _socket: Socket,
}

impl SilentPort {
    pub(super) fn open(address: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.set_reuse_port(true)?;
        socket.attach_filter(&DROP_ALL)?;
        socket.bind(&address.into())?;
        socket.listen(1)?;
        Ok(Self { _socket: socket })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::timeout;

    use super::*;
    use crate::v4::listener::Listener;

    #[tokio::test]
    async fn agent_is_neither_refused_nor_accepted_until_the_next_holder() {
        let old = Listener::bind(([0, 0, 0, 0], 0).into(), 1).unwrap();
        old.share_port();
        let address = SocketAddr::from(([127, 0, 0, 1], old.address().unwrap().port()));
        let silent = SilentPort::open(address).unwrap();
        let mut connecting = Box::pin(TcpStream::connect(address));
        assert!(timeout(Duration::from_millis(100), &mut connecting).await.is_err());
        drop(old);
        let next = Socket::new(Domain::IPV4, Type::STREAM.nonblocking(), None).unwrap();
        next.set_reuse_port(true).unwrap();
        next.bind(&SocketAddr::from(([0, 0, 0, 0], address.port())).into()).unwrap();
        next.listen(1).unwrap();
        drop(silent);
        let next = TcpListener::from_std(next.into()).unwrap();
        let both = timeout(Duration::from_secs(30), async { tokio::try_join!(connecting, next.accept()) });
        both.await.unwrap().unwrap();
    }
}
