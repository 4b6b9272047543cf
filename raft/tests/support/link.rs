//! A proxy for connections. It can stall them while they stay open, or close them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// Forwards connections to one address unless it is stalled.
pub(crate) struct Link {
    address: SocketAddr,
    is_stalled: Arc<watch::Sender<bool>>,
    attempts: Arc<AtomicUsize>,
    connections: Arc<AtomicUsize>,
    breaks: watch::Sender<()>,
}

impl Link {
    pub(crate) async fn towards(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound");
        let is_stalled = Arc::new(watch::Sender::new(false));
        let stalls = Arc::clone(&is_stalled);
        let (attempts, connections) = (Arc::<AtomicUsize>::default(), Arc::<AtomicUsize>::default());
        let (attempted, connected) = (Arc::clone(&attempts), Arc::clone(&connections));
        let breaks = watch::Sender::new(());
        let broken = breaks.clone();
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                attempted.fetch_add(1, Ordering::Relaxed);
                // If the node does not run, close the connection.
                let Ok(far) = TcpStream::connect(target).await else { continue };
                connected.fetch_add(1, Ordering::Relaxed);
                near.set_nodelay(true).expect("connected");
                far.set_nodelay(true).expect("connected");
                let (near_read, near_write) = near.into_split();
                let (far_read, far_write) = far.into_split();
                let (forward, back) =
                    (carry(near_read, far_write, stalls.subscribe()), carry(far_read, near_write, stalls.subscribe()));
                let mut broken = broken.subscribe();
                tokio::spawn(async move {
                    tokio::select! {
                        _ = async { tokio::join!(forward, back) } => {}
                        _ = broken.changed() => {}
                    }
                });
            }
        });
        Self { address, is_stalled, attempts, connections, breaks }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the number of attempts to connect since the start. They fail while the node does not run.
    pub(crate) fn attempts(&self) -> usize {
        self.attempts.load(Ordering::Relaxed)
    }

    /// Returns the number of connections since the start.
    pub(crate) fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }

    pub(crate) fn stall(&self) {
        self.is_stalled.send_replace(true);
    }

    /// Closes all connections. New ones are forwarded.
    pub(crate) fn disconnect(&self) {
        self.breaks.send_replace(());
    }

    pub(crate) fn heal(&self) {
        self.is_stalled.send_replace(false);
    }
}

async fn carry(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    mut is_stalled: watch::Receiver<bool>,
) {
    let mut buffer = vec![0; 64 << 10];
    loop {
        let Ok(read @ 1..) = from.read(&mut buffer).await else { return };
        if is_stalled.wait_for(|is_stalled| !is_stalled).await.is_err() || to.write_all(&buffer[..read]).await.is_err()
        {
            return;
        }
    }
}
