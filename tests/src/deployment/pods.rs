//! The pods of the Helm chart, as containers on this machine.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use rand::RngExt;
use reqwest::Client;
use serde_json::json;
use tempfile::TempDir;

use crate::clients::api::Api;
use crate::cluster::node_layout::PASSWORD;
use crate::deployment::chart::{Chart, Container};
use crate::deployment::docker;
use crate::machine::commands::{clean_up, run, text};
use crate::machine::root::require_root;

/// Number of pods, which is the default of the chart.
const PODS: usize = 3;

/// Name of the secret with the certificates, which is the default of the chart.
const CERTIFICATES: &str = "muster-certificates";

/// Containers with the host names, users, files, arguments, probes and hooks of the chart's pods. When it is dropped,
/// it removes everything that it created.
#[derive(Debug)]
pub struct Pods {
    directory: TempDir,
    /// Name of the network. The names of the containers and of the image start with it.
    name: String,
    image: String,
    chart: Chart,
    /// Start of the addresses on this machine that forward to the pods.
    subnet: [u8; 3],
    clients: Vec<Api>,
    /// Client for the probes. Like Kubernetes, it does not verify certificates.
    prober: Client,
}

impl Pods {
    /// Builds the image with this program, creates the certificates as in the instructions of the chart, and starts the
    /// pods. The API users and new agents have the password [`PASSWORD`].
    ///
    /// # Panics
    /// Without Docker, root or helm, or if a container does not start.
    pub fn start(program: &str) -> Self {
        docker::require_engine();
        require_root("set the owners of volumes");
        muster_net::install_crypto_provider();
        let mut random = rand::rng();
        let name = format!("muster-test-{:08x}", random.random::<u32>());
        let directory = tempfile::Builder::new().prefix("muster-test-").tempdir().expect("the directory is accessible");
        let values = json!({
            "image": { "repository": name, "tag": "first" },
            "users": { "wazuhPassword": PASSWORD, "wazuhWuiPassword": PASSWORD },
            "enrollment": { "password": PASSWORD },
            "agentService": { "addresses": ["agents.example.com:443:8443"] },
            "apiService": { "urls": ["https://api.example.com:55000"] },
            "backup": { "size": "1Gi", "unencrypted": true },
            "config": { "api": "requests_per_minute = 0" }, // tests send more requests than the default limit allows
        });
        let values_file = directory.path().join("values.json");
        fs::write(&values_file, values.to_string()).expect("the directory is writable");
        let chart = Chart::render(&values_file);
        let prober = Client::builder().tls_danger_accept_invalid_certs(true).no_proxy().build();
        let mut pods = Self {
            directory,
            image: format!("{name}:first"),
            name,
            chart,
            // The range 127.0.0.0/8 is loopback. A random part of it has the ports of the chart free.
            subnet: [127, random.random_range(1..255), random.random()],
            clients: Vec::new(),
            prober: prober.expect("the client configuration is valid"),
        };
        pods.install(&fs::canonicalize(program).expect("the program exists"));
        pods
    }

    fn install(&mut self, program: &Path) {
        docker::build_image(&self.image, program);
        let secrets = self.directory.path().join("secrets");
        fs::create_dir(&secrets).expect("the directory is writable");
        self.chart.create_secrets(program, &self.hosts(), &secrets);
        self.trust_server_certificate();
        run(Command::new("docker").args(["network", "create", &self.name]));
        for number in 0..PODS {
            self.create(number);
        }
    }

    /// Puts a server certificate with a further host into the secret, and updates its volumes in the running pods. So the
    /// nodes get new certificates too. The clients then trust only the new server certificate.
    ///
    /// # Panics
    /// If the program creates no certificate.
    pub fn replace_certificates(&mut self, program: &str) {
        let secrets = self.directory.path().join("secrets");
        let certificates = secrets.join(CERTIFICATES);
        for file in ["server.pem", "server.key"] {
            fs::remove_file(certificates.join(file)).expect("the instructions create the file");
        }
        run(Command::new(program)
            .args(["certs", "server", "--host=new.example.com", "--host", &self.hosts(), "--dir"])
            .arg(&certificates));
        for number in 0..PODS {
            self.chart.project_secrets(&secrets, &self.directory.path().join(Chart::pod(number)));
        }
        self.trust_server_certificate();
    }

    fn trust_server_certificate(&mut self) {
        let certificate = self.directory.path().join("secrets").join(CERTIFICATES).join("server.pem");
        let certificate = fs::read_to_string(certificate).expect("the instructions create the certificate");
        self.clients = Api::of((0..PODS).map(|number| SocketAddr::from((self.address(number), 55_000))), &certificate);
    }

    /// Returns whether the volume for the backups of a pod contains one.
    pub fn has_backup(&self, number: usize) -> bool {
        let files = fs::read_dir(self.directory.path().join(Chart::pod(number)).join("backups/muster"));
        files.into_iter().flatten().flatten().any(|file| file.path().extension().is_some_and(|end| end == "snapshot"))
    }

    /// Returns the key of the certificate authority in the secret.
    ///
    /// # Panics
    /// If the secret has none.
    pub fn authority_key(&self) -> String {
        let file = self.directory.path().join("secrets").join(CERTIFICATES).join("ca.key");
        fs::read_to_string(file).expect("the instructions create the key")
    }

    /// Returns all files in the volumes of a running node that contain a private key in PEM, by their paths in the
    /// container. It reads them through the mounts of the node's process.
    ///
    /// # Panics
    /// If the node does not run.
    pub fn readable_keys(&self, number: usize) -> BTreeMap<PathBuf, String> {
        let format = "{{.State.Pid}}{{range .Mounts}} {{.Destination}}{{end}}";
        let facts = run(Command::new("docker").args(["inspect", "--format", format, &self.container(number)]));
        let (process, mounts) = facts.split_once(' ').expect("the container has volumes");
        let mut open: Vec<PathBuf> = mounts.split_whitespace().map(PathBuf::from).collect();
        let mut keys = BTreeMap::new();
        while let Some(path) = open.pop() {
            let from_here = format!("/proc/{process}/root{}", path.display());
            if let Ok(entries) = fs::read_dir(&from_here) {
                open.extend(entries.flatten().map(|entry| path.join(entry.file_name())));
            } else if let Ok(content) = fs::read_to_string(&from_here)
                && content.contains("PRIVATE KEY-----")
            {
                keys.insert(path, content);
            }
        }
        keys
    }

    /// Creates the containers of a pod. The pod keeps the volumes of its claims.
    ///
    /// # Panics
    /// If a container does not start.
    pub fn create(&self, number: usize) {
        let (pod, address) = (Chart::pod(number), self.address(number));
        let volumes = self.directory.path().join(&pod);
        self.chart.create_volumes(&self.directory.path().join("secrets"), &volumes);
        let arguments = |container| self.chart.arguments(&pod, container, &volumes);
        run(Command::new("docker").args(["run", "--rm", "--network=none"]).args(arguments(Container::Init)));
        let mut command = Command::new("docker");
        command.args(["run", "--detach", "--no-healthcheck", "--name", &self.container(number)]);
        command.args(["--network", &self.name]);
        command.args(self.chart.host_names(&pod).map(|name| format!("--network-alias={name}")));
        let ports = self.chart.ports();
        command.args(ports.map(|(port, protocol)| format!("--publish={address}:{port}:{port}/{protocol}")));
        run(command.args(arguments(Container::Node)));
        let options = ["run", "--detach", "--no-healthcheck", "--network=none", "--name", &self.sidecar(number)];
        run(Command::new("docker").args(options).args(arguments(Container::Sidecar)));
    }

    /// Deletes a pod as Kubernetes does. The sidecar gets SIGTERM at once, and the node after its `preStop` hook. All
    /// share the grace period.
    ///
    /// # Panics
    /// If the hook fails, or a container does not stop within the grace period.
    pub fn delete(&self, number: usize) {
        let start = Instant::now();
        let stop = |container: &str| {
            let left = self.chart.grace_period().saturating_sub(start.elapsed()).as_secs().to_string();
            run(Command::new("docker").args(["stop", "-t", &left, container]));
            let code = run(Command::new("docker").args(["inspect", "--format", "{{.State.ExitCode}}", container]));
            assert_eq!(code.trim(), "0", "{container} did not stop in order");
            run(Command::new("docker").args(["rm", container]));
        };
        stop(&self.sidecar(number));
        run(Command::new("docker").args(["exec", &self.container(number)]).args(self.chart.pre_stop()));
        stop(&self.container(number));
        self.chart.clear_volumes(&self.directory.path().join(Chart::pod(number)));
    }

    /// Kills the process of a pod.
    ///
    /// # Panics
    /// If it does not run.
    pub fn kill(&self, number: usize) {
        run(Command::new("docker").args(["kill", &self.container(number)]));
    }

    /// Starts the process of a pod again after [`Pods::kill`].
    ///
    /// # Panics
    /// If it does not start.
    pub fn start_again(&self, number: usize) {
        run(Command::new("docker").args(["start", &self.container(number)]));
    }

    /// Runs a probe of the chart once, for example `readinessProbe`.
    ///
    /// # Errors
    /// If Kubernetes would count the result as a failure.
    pub async fn probe(&self, number: usize, probe: &str) -> Result<(), String> {
        let (url, timeout) = self.chart.probe(probe, self.address(number));
        let response = self.prober.get(url).timeout(timeout).send().await;
        let response = response.map_err(|error| format!("{probe}: {error:?}"))?;
        let status = response.status();
        if status.is_success() || status.is_redirection() {
            return Ok(());
        }
        Err(format!("{probe}: {status} {}", response.text().await.unwrap_or_default()))
    }

    /// Returns the log of the node in a pod.
    ///
    /// # Panics
    /// If Docker does not start.
    pub fn log(&self, number: usize) -> String {
        text(&Command::new("docker").args(["logs", &self.container(number)]).output().expect("Docker is installed"))
    }

    /// Returns a client for each pod.
    pub fn clients(&self) -> &[Api] {
        &self.clients
    }

    /// Returns the addresses on this machine that forward to a port of the pods.
    pub fn addresses(&self, port: u16) -> Vec<String> {
        (0..PODS).map(|number| format!("{}:{port}", self.address(number))).collect()
    }

    /// Returns the addresses of all pods, separated by commas.
    fn hosts(&self) -> String {
        (0..PODS).map(|number| self.address(number).to_string()).collect::<Vec<_>>().join(",")
    }

    fn address(&self, number: usize) -> Ipv4Addr {
        let [a, b, c] = self.subnet;
        Ipv4Addr::new(a, b, c, u8::try_from(number + 1).expect("there are few pods"))
    }

    fn container(&self, number: usize) -> String {
        format!("{}-{}", self.name, Chart::pod(number))
    }

    fn sidecar(&self, number: usize) -> String {
        format!("{}-sidecar", self.container(number))
    }
}

impl Drop for Pods {
    fn drop(&mut self) {
        let containers: Vec<String> =
            (0..PODS).flat_map(|number| [self.container(number), self.sidecar(number)]).collect();
        if std::thread::panicking() {
            for container in &containers {
                docker::keep_log(container, Command::new("docker").args(["logs", container]), self.directory.path());
            }
            self.directory.disable_cleanup(true);
            eprintln!("--- all files are in {}", self.directory.path().display());
        }
        clean_up(Command::new("docker").args(["rm", "--force"]).args(&containers));
        clean_up(Command::new("docker").args(["network", "rm", &self.name]));
        clean_up(Command::new("docker").args(["image", "rm", "--force", &self.image]));
    }
}
