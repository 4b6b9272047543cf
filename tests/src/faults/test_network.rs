//! Networks whose links can be cut. Each node has its own network namespace, and one bridge connects all of them.
//!
//! The namespaces have no names, so they end with their last process, and these processes end with the test. A test
//! that was killed leaves nothing behind. Only a [`PortForwarder`](crate::faults::port_forwarder::PortForwarder) connects such
//! a network to others.

use std::ffi::OsStr;
use std::io::{Read, Write};
use std::net::Ipv4Addr;
use std::process::{Child, Command, Stdio};

use crate::machine::root;

/// First three bytes of all addresses. The range is reserved for benchmarks (RFC 2544).
const SUBNET: [u8; 3] = [198, 18, 0];

/// A network namespace, identified by a process in it. It may belong to a container.
#[derive(Clone, Copy, Debug)]
pub struct Host {
    /// Id of a process in the namespace.
    pub pid: u32,
    /// Address of this network for the other nodes.
    pub address: Ipv4Addr,
}

impl Host {
    /// Returns a command that runs a program in this network. The child has the process id of the program.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{}/ns/net", self.pid)).arg(program);
        command
    }

    /// Runs commands of `ip`, one in each line, and returns their output.
    pub fn ip(&self, commands: &str) -> String {
        self.run("ip", &["-batch", "-"], &format!("{commands}\n"))
    }

    /// Runs a program in this network with `script` as its input, and returns its output.
    pub(crate) fn run(&self, program: &str, arguments: &[&str], script: &str) -> String {
        let mut command = self.command(program);
        command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}"));
        child
            .stdin
            .take()
            .expect("the stream is piped")
            .write_all(script.as_bytes())
            .expect("the program reads its input");
        let output = child.wait_with_output().expect("the process ends");
        assert!(output.status.success(), "{command:?} of {script:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    }
}

/// Networks for the nodes of a cluster. They end when this is dropped.
#[derive(Debug)]
pub struct TestNetwork {
    hosts: Vec<Host>,
    switch: Host,
    _holders: Vec<NamespaceHolder>,
}

impl TestNetwork {
    /// Creates networks for this number of nodes.
    ///
    /// # Panics
    /// If this process is not root, or cannot create them.
    pub fn create(nodes: u8) -> Self {
        root::require_root("create networks");
        let [a, b, c] = SUBNET;
        let holder = NamespaceHolder::start();
        let switch = Host { pid: holder.0.id(), address: Ipv4Addr::UNSPECIFIED };
        switch.run("ip", &["-batch", "-"], "link add switch type bridge\nlink set switch up\n");
        let mut network = Self { hosts: Vec::new(), switch, _holders: vec![holder] };
        for number in 1..=nodes {
            let holder = NamespaceHolder::start();
            let host = Host { pid: holder.0.id(), address: Ipv4Addr::new(a, b, c, number) };
            let cable = format!(
                "link add to-{number} type veth peer name eth0 netns {}\nlink set to-{number} master switch up\n",
                host.pid
            );
            switch.run("ip", &["-batch", "-"], &cable);
            let settings = format!("link set lo up\naddress add {}/24 dev eth0\nlink set eth0 up\n", host.address);
            host.run("ip", &["-batch", "-"], &settings);
            network.hosts.push(host);
            network._holders.push(holder);
        }
        network
    }

    /// Returns the networks, one for each node.
    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// Connects a host to the bridge, or silences it. Its link stays up, so the host does not notice.
    pub fn set_connected(&self, number: usize, is_connected: bool) {
        let master = if is_connected { "master switch" } else { "nomaster" };
        self.switch.run("ip", &["-batch", "-"], &format!("link set to-{} {master}\n", number + 1));
    }
}

/// An idle process that keeps a new network namespace open. It ends when this process ends, because its input closes.
#[derive(Debug)]
struct NamespaceHolder(Child);

impl NamespaceHolder {
    fn start() -> Self {
        let mut command = Command::new("unshare");
        command.args(["--net", "cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut holder = Self(command.spawn().expect("unshare starts"));
        // Until the process responds, it may still be in the network of this process, which must not change.
        holder.0.stdin.as_mut().expect("the stream is piped").write_all(b"?").expect("the process reads its input");
        holder.0.stdout.as_mut().expect("the stream is piped").read_exact(&mut [0]).expect("root can create networks");
        holder
    }
}

impl Drop for NamespaceHolder {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).expect("the process can be killed");
    }
}
