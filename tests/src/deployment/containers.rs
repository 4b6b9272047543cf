//! The cluster of `compose.yaml`, with its own image, names, address and secrets.

use std::ffi::OsStr;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rand::RngExt;
use tempfile::TempDir;

use crate::clients::api::Api;
use crate::cluster::node_layout::PASSWORD;
use crate::cluster::nodes;
use crate::cluster::nodes::Nodes;
use crate::deployment::docker;
use crate::faults::test_network::Host;
use crate::machine::commands::{ROOT, clean_up, run};
use crate::until;

/// Timeout for the start of a node, also on a loaded machine.
const START: Duration = Duration::from_secs(90);

/// Three nodes in containers. When it is dropped, it removes everything that it created.
#[derive(Debug)]
pub struct Containers {
    directory: TempDir,
    /// Project name, which is part of the name of every Docker object.
    name: String,
    image: String,
    program: PathBuf,
    address: Ipv4Addr,
    compose: &'static [&'static str],
    clients: Vec<Api>,
}

impl Containers {
    /// Builds the image with this program, creates the secrets, starts the nodes with this `api.request_timeout`, and
    /// waits until all are ready.
    ///
    /// # Panics
    /// If Docker is missing, or if a node is not ready within 90 s.
    pub async fn start(program: &str, request_timeout: Duration) -> Self {
        let compose = docker::compose();
        muster_net::install_crypto_provider();
        let mut random = rand::rng();
        let name = format!("muster-test-{:08x}", random.random::<u32>());
        let mut containers = Self {
            directory: tempfile::Builder::new().prefix("muster-test-").tempdir().expect("the directory is accessible"),
            image: format!("{name}:first"),
            name,
            program: fs::canonicalize(program).expect("the program exists"),
            // The range 127.0.0.0/8 is loopback. A random address in it has the ports of `compose.yaml` free.
            address: Ipv4Addr::new(127, random.random_range(1..255), random.random(), random.random_range(1..255)),
            compose,
            clients: Vec::new(),
        };
        let containers = tokio::task::spawn_blocking(move || {
            containers.prepare(request_timeout);
            containers.compose(["up", "--detach"]);
            containers
        });
        let containers = containers.await.expect("the containers start");
        containers.ready().await;
        containers
    }

    fn prepare(&mut self, request_timeout: Duration) {
        let directory = self.directory.path();
        docker::build_image(&self.image, &self.program);
        fs::copy(Path::new(ROOT).join("compose.yaml"), directory.join("compose.yaml")).expect("the file can be copied");
        fs::create_dir(directory.join("secrets")).expect("the directory is accessible");
        // Both users have the same password, because clients of the tests switch between them.
        for file in ["password", "wazuh-wui-password"] {
            fs::write(directory.join("secrets").join(file), PASSWORD).expect("the file is accessible");
        }
        self.admin(&["setup"]);
        for number in 0..3 {
            // Tests send more requests than the default rate limit allows.
            let config = directory.join("secrets").join(service(number)).join("muster.toml");
            let text = fs::read_to_string(&config).expect("the configuration is accessible");
            let api =
                format!("[api]\nrequests_per_minute = 0\nrequest_timeout = \"{}ms\"\n", request_timeout.as_millis());
            fs::write(&config, text.replace("[api]\n", &api)).expect("the configuration is accessible");
        }
        let certificate = fs::read_to_string(directory.join("secrets/server.pem")).expect("the certificate is valid");
        self.clients = Api::of((0..3).map(|number| self.port(number, 55_000)), &certificate);
    }

    /// Waits until all nodes are ready.
    ///
    /// # Panics
    /// If Docker is missing, or if a node is not ready within 90 s.
    pub async fn ready(&self) {
        for number in 0..3 {
            self.node_ready(number).await;
        }
    }

    /// Waits until a node is ready. The first one has the number 0.
    ///
    /// # Panics
    /// If the node is not ready within 90 s.
    pub async fn node_ready(&self, number: usize) {
        until("the node in the container is ready", START, async || {
            let response = self.clients[number].probe("/readyz").await.map_err(|error| format!("{error:?}"))?;
            if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
        })
        .await;
    }

    /// Returns a client of a node.
    pub fn api(&self, number: usize) -> &Api {
        &self.clients[number]
    }

    /// Returns the address on this machine that forwards to a port of a node.
    pub fn port(&self, number: usize, port: u16) -> SocketAddr {
        let shift = 10 * u16::try_from(number).expect("there are three nodes");
        SocketAddr::from((self.address, port + shift))
    }

    /// Returns the enrollment password.
    ///
    /// # Panics
    /// If the secrets do not contain it.
    pub fn enrollment_password(&self) -> String {
        let path = self.directory().join("secrets/enrollment-password");
        fs::read_to_string(path).expect("the password is readable").trim_end().to_owned()
    }

    /// Waits until every node has the same state.
    ///
    /// # Panics
    /// If two hashes differ at one index, or the nodes do not reach the same index within 60 s.
    pub async fn agree(&self) {
        nodes::agree(&self.clients).await;
    }

    /// Selects another image, with the same program, for nodes that start from now on.
    ///
    /// # Panics
    /// If the image cannot be tagged.
    pub fn release(&mut self) {
        let next = format!("{}:next", self.name);
        run(Command::new("docker").args(["tag", &self.image, &next]));
        self.image = next;
    }

    /// Recreates the container of a node from the newest image, as in `docs/operations/compose.md`.
    ///
    /// # Panics
    /// If the container uses another image.
    pub fn upgrade(&self, number: usize) {
        self.compose(["up", "--detach", "--no-deps", "--force-recreate", &service(number)]);
        assert_eq!(self.inspect(number, "{{.Config.Image}}"), self.image);
    }

    /// Replaces a node by one with another id, as in `docs/operations/compose.md`.
    ///
    /// # Panics
    /// If the cluster refuses the new node, or cannot reach it.
    pub fn replace(&self, number: usize) {
        let service = service(number);
        self.compose(["stop", &service]);
        self.admin(&["replace", &service]);
        self.compose(["up", "--detach", &service]);
        self.admin(&["add", &service]);
    }

    fn admin(&self, arguments: &[&str]) {
        self.compose(["run", "--rm", "-T", "admin"].iter().chain(arguments));
    }

    /// Returns the health status that the Docker engine reports for a node.
    ///
    /// # Panics
    /// If there is none.
    pub fn health(&self, number: usize) -> String {
        self.inspect(number, "{{.State.Health.Status}}")
    }

    /// Returns data that the Docker engine reports for the container of a node.
    fn inspect(&self, number: usize, format: &str) -> String {
        let id = self.compose(["ps", "--quiet", &service(number)]);
        run(Command::new("docker").args(["inspect", "--format", format, id.trim()])).trim().to_owned()
    }

    /// Runs Docker Compose and returns its output.
    fn compose<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> String {
        run(&mut self.composing(arguments))
    }

    fn composing<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Command {
        let mut command = self.command(self.compose[0]);
        command.args(&self.compose[1..]).args(arguments);
        command
    }

    /// Returns the shell command that starts Docker Compose.
    pub fn compose_command(&self) -> String {
        self.compose.join(" ")
    }

    /// Returns a command that runs in the project's directory, with the environment for Docker Compose.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.directory).env("COMPOSE_PROJECT_NAME", &self.name).env("MUSTER_IMAGE", &self.image);
        command.envs(["MUSTER_BIND", "MUSTER_HOSTS"].map(|name| (name, self.address.to_string())));
        // The backups then belong to the user who deletes the directory.
        let owner = fs::metadata(&self.directory).expect("the directory exists");
        command.env("MUSTER_STATE", self.directory.path());
        command.envs((owner.uid() != 0).then(|| ("MUSTER_USER", format!("{}:{}", owner.uid(), owner.gid()))));
        command
    }
}

impl Nodes for Containers {
    fn clients(&self) -> &[Api] {
        &self.clients
    }

    fn directory(&self) -> &Path {
        self.directory.path()
    }

    fn hosts(&self) -> Vec<Host> {
        let host = |number| {
            let printed =
                self.inspect(number, "{{.State.Pid}} {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}");
            let (pid, address) = printed.split_once(' ').expect("the output has two fields");
            Host {
                pid: pid.parse().expect("the process runs"),
                address: address.parse().expect("the container has an address"),
            }
        };
        (0..3).map(host).collect()
    }

    fn pid(&self, node: usize) -> u32 {
        self.inspect(node, "{{.State.Pid}}").parse().expect("the process runs")
    }

    async fn pause(&self, node: usize) {
        self.compose(["pause", &service(node)]);
    }

    async fn resume(&self, node: usize) {
        self.compose(["unpause", &service(node)]);
    }

    async fn kill(&mut self, node: usize) {
        self.compose(["kill", &service(node)]);
    }

    async fn start_again(&mut self, node: usize) {
        self.compose(["up", "--detach", &service(node)]);
    }
}

impl Drop for Containers {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for number in 0..3 {
                let logs = &mut self.composing(["logs", "--no-color", &service(number)]);
                docker::keep_log(&service(number), logs, self.directory.path());
            }
            self.directory.disable_cleanup(true);
            eprintln!("--- all files are in {}", self.directory().display());
        }
        clean_up(&mut self.composing(["down", "--volumes", "--timeout", "1"]));
        let first = format!("{}:first", self.name);
        clean_up(Command::new("docker").args(["image", "rm", "--force", &first, &self.image]));
    }
}

fn service(number: usize) -> String {
    format!("node-{}", number + 1)
}
