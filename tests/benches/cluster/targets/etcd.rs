//! A cluster of three etcd processes with TLS, to compare muster with.

mod grpc;

use std::env;
use std::ffi::{OsStr, OsString};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use muster_control::NodeId;
use muster_node::Authority;
use muster_tests::Ports;
use rustls::ClientConfig;
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout_at};

use crate::wire;
use grpc::Grpc;

/// The peer. Other versions have other rates.
pub(super) const NAME: &str = "etcd 3.5";

const NODES: u16 = 3;
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// The running cluster. It is stopped when this value is dropped.
pub(crate) struct Etcd {
    processes: Vec<Child>,
    clients: Vec<SocketAddr>,
    tls: Arc<ClientConfig>,
    directory: TempDir,
    _ports: Ports,
}

/// One connection, with the messages of etcd's public API (`etcdserverpb`, version 3).
pub(crate) struct EtcdClient(Grpc);

#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// Without `serializable`, the read is linearizable.
#[derive(Clone, PartialEq, prost::Message)]
struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RangeResponse {
    #[prost(int64, tag = "4")]
    count: i64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Empty {}

#[derive(Clone, PartialEq, prost::Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

impl Etcd {
    /// Returns the program in `BENCH_ETCD`, or else `etcd`.
    ///
    /// # Errors
    /// If it is not installed, or has another version.
    pub(crate) fn program() -> anyhow::Result<OsString> {
        let program = env::var_os("BENCH_ETCD").unwrap_or_else(|| "etcd".into());
        let printed = Command::new(&program).arg("--version").output().map(|output| output.stdout).unwrap_or_default();
        ensure!(printed.starts_with(b"etcd Version: 3.5."), "set BENCH_ETCD to {NAME} (Debian 13: etcd-server)");
        Ok(program)
    }

    /// Starts three processes with their default settings, and with data on the same disk as the nodes of muster.
    ///
    /// # Errors
    /// If the cluster does not accept a write in time.
    pub(crate) async fn start(program: &OsStr) -> anyhow::Result<Self> {
        let directory = tempfile::Builder::new().prefix("muster-bench-").tempdir()?;
        let ports = Ports::take();
        let authority = Authority::keep(directory.path(), "etcd".parse()?)?;
        let addresses: Vec<SocketAddr> = (0..2 * NODES).map(|port| ports.address(port)).collect();
        let (clients, peers) = addresses.split_at(usize::from(NODES));
        let members: Vec<String> =
            peers.iter().enumerate().map(|(node, address)| format!("node-{node}=https://{address}")).collect();
        let mut tls = wire::trusting(authority.certificate().as_bytes())?;
        tls.alpn_protocols = vec![b"h2".to_vec()];
        let mut etcd =
            Self { processes: Vec::new(), clients: clients.to_vec(), tls: Arc::new(tls), directory, _ports: ports };
        for (node, (client, peer)) in clients.iter().zip(peers).enumerate() {
            let name = format!("node-{node}");
            let pair = authority.issue(NodeId::new(node as u64 + 1), &["127.0.0.1".to_owned()])?;
            pair.save(etcd.directory.path(), &name)?;
            let [client, peer] = [client, peer].map(|address| format!("https://{address}"));
            let file = |name: String| etcd.directory.path().join(name);
            let (certificate, key) = (file(format!("{name}.pem")), file(format!("{name}.key")));
            let mut command = Command::new(program);
            command.args(["--name", &name, "--initial-cluster", &members.join(",")]);
            command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
            command.args(["--peer-client-cert-auth", "--logger", "zap", "--log-level", "error"]);
            command.arg("--data-dir").arg(file(format!("{name}.data")));
            command.arg("--cert-file").arg(&certificate).arg("--peer-cert-file").arg(&certificate);
            command.arg("--key-file").arg(&key).arg("--peer-key-file").arg(&key);
            command.arg("--peer-trusted-ca-file").arg(file("ca.pem".to_owned()));
            let process = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().context("cannot start etcd")?;
            etcd.processes.push(process);
        }
        let deadline = Instant::now() + START_TIMEOUT;
        while let Err(error) = timeout_at(deadline, etcd.try_write()).await.context("etcd does not respond")? {
            ensure!(Instant::now() < deadline, "etcd does not accept writes: {error:#}");
            sleep(Duration::from_millis(100)).await;
        }
        Ok(etcd)
    }

    async fn try_write(&self) -> anyhow::Result<()> {
        for node in 0..self.clients.len() {
            self.connect(node).await?.put(EtcdClient::EXISTING).await?;
        }
        Ok(())
    }

    /// Returns the process ids of the nodes.
    pub(crate) fn processes(&self) -> Vec<u32> {
        self.processes.iter().map(Child::id).collect()
    }

    /// Opens a connection to a node.
    ///
    /// # Errors
    /// If the connection fails.
    pub(crate) async fn connect(&self, node: usize) -> anyhow::Result<EtcdClient> {
        Ok(EtcdClient(Grpc::open(wire::connect(&self.tls, self.clients[node]).await?).await?))
    }

    /// Returns the leader.
    ///
    /// # Errors
    /// If a node does not respond, or none leads.
    pub(crate) async fn leader(&self) -> anyhow::Result<usize> {
        for node in 0..self.clients.len() {
            let mut client = self.connect(node).await?;
            let status: StatusResponse = client.0.call("/etcdserverpb.Maintenance/Status", &Empty {}).await?;
            if status.header.is_some_and(|header| header.member_id == status.leader) {
                return Ok(node);
            }
        }
        bail!("etcd has no leader")
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        for process in &mut self.processes {
            process.kill().and_then(|()| process.wait()).ok(); // it may have ended already
        }
    }
}

impl EtcdClient {
    /// A key that every new cluster contains.
    pub(crate) const EXISTING: &str = "existing";

    /// Writes a key with a value of the same length.
    ///
    /// # Errors
    /// If the request fails.
    pub(crate) async fn put(&mut self, key: &str) -> anyhow::Result<()> {
        let request = PutRequest { key: key.into(), value: key.into() };
        let _: Empty = self.0.call("/etcdserverpb.KV/Put", &request).await?;
        Ok(())
    }

    /// Reads a key with a linearizable read.
    ///
    /// # Errors
    /// If the request fails, or the key is missing.
    pub(crate) async fn get(&mut self, key: &str) -> anyhow::Result<()> {
        let response: RangeResponse = self.0.call("/etcdserverpb.KV/Range", &RangeRequest { key: key.into() }).await?;
        ensure!(response.count == 1, "{key} is missing");
        Ok(())
    }
}
