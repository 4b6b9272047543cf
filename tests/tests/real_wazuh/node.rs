//! muster on the host of a manager: its process, its commands and its API.

use std::fs::{self, File};
use std::io::Write;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::installation::Installation;
use crate::wait::{until, until_within};

/// Files of the host, beside the folder of the manager.
pub(crate) const CONFIG: &str = "../etc/muster.toml";
const API_CERTIFICATE: &str = "../etc/server.pem";

/// The node on one host.
#[derive(Clone, Copy)]
pub(crate) struct Node<'a>(pub(crate) &'a Installation);

/// Creates the certificates of a cluster with a node on each host, and returns their folder.
pub(crate) fn create_certificates(hosts: &[&Installation]) -> Result<PathBuf> {
    let (node, folder) = (Node(hosts[0]), hosts[0].path("../certs"));
    node.run(&["certs", "authority", "--cluster", "prod", "--dir", &folder])?;
    let addresses: Vec<_> = hosts.iter().map(|host| host.address().to_string()).collect();
    for (id, address) in (1..).zip(&addresses) {
        let id = format!("{id}");
        node.run(&["certs", "node", "--cluster", "prod", "--dir", &folder, "--node", &id, "--host", address])?;
    }
    node.run(&["certs", "server", "--dir", &folder, "--host", &addresses.join(",")])?;
    Ok(folder.into())
}

impl Node<'_> {
    /// Writes the files that the user provides for the node with this id. They belong to root, as after a copy.
    pub(crate) fn configure(self, id: usize, master: Ipv4Addr, certificates: &Path) -> Result<()> {
        let host = self.0;
        fs::create_dir(host.path("../data"))?;
        fs::create_dir(host.path("../etc"))?;
        for file in ["ca.pem", &format!("node-{id}.pem"), &format!("node-{id}.key"), "server.pem", "server.key"] {
            fs::copy(certificates.join(file), host.path(&format!("../etc/{file}")))?;
        }
        let config = include_str!("files/muster.toml")
            .replace("{id}", &id.to_string())
            .replace("{name}", &host.name)
            .replace("{address}", &host.address().to_string())
            .replace("{data}", &host.path("../data"))
            .replace("{master}", &master.to_string())
            .replace("{join}", &(id > 1).to_string());
        Ok(fs::write(host.path(CONFIG), config)?)
    }

    /// Runs `muster manager setup`.
    pub(crate) fn set_up(self, options: &[&str]) -> Result<()> {
        let (home, config) = (self.0.home.display().to_string(), self.0.path(CONFIG));
        self.run(&[&["manager", "setup", "--home", &home, "--config", &config], options].concat()).map(drop)
    }

    /// Starts the node as the user of the manager.
    pub(crate) fn start(self) -> Result<()> {
        let (program, config) = (self.program(), self.0.path(CONFIG));
        let command =
            ["setpriv", "--reuid=wazuh", "--regid=wazuh", "--init-groups", &program, "serve", "--config", &config];
        let pid = self.0.machine()?.spawn(&self.0.path("../muster.log"), &command)?;
        Ok(fs::write(self.0.path("../muster.pid"), pid)?)
    }

    pub(crate) fn until_ready(self) -> Result<()> {
        let config = self.0.path(CONFIG);
        until(&format!("a ready node on {}", self.0.name), || self.run(&["health", "--config", &config]).map(drop))
    }

    /// Ends the node with a signal, if it runs.
    pub(crate) fn end(self, signal: &str) -> Result<()> {
        self.0.machine()?.end(&self.0.read("../muster.pid"), signal)
    }

    /// Runs `muster manager check`.
    pub(crate) fn check_manager(self) -> Result<String> {
        self.run(&["manager", "check", "--config", &self.0.path(CONFIG)])
    }

    pub(crate) fn until_manager_check_passes(self) -> Result<()> {
        until(&format!("a check without faults on {}", self.0.name), || self.check_manager().map(drop))
    }

    /// Returns the path of the user's copy of the first passwords.
    pub(crate) fn passwords(self) -> String {
        self.0.path("../../passwords.toml")
    }

    /// Returns the password of the user `wazuh`.
    pub(crate) fn password(self) -> Result<String> {
        let passwords: toml::Table = fs::read_to_string(self.passwords())?.parse()?;
        Ok(passwords.get("wazuh").and_then(toml::Value::as_str).context("wazuh has no password")?.to_owned())
    }

    /// Logs in at this node, and runs a command that uses the API.
    pub(crate) fn command(self, arguments: &[&str]) -> Result<String> {
        let (address, ca) = (self.0.address().to_string(), self.0.path(API_CERTIFICATE));
        self.run(&["login", &address, "--ca", &ca, "--password-file", &self.passwords()])?;
        self.run(arguments)
    }

    /// Sends a request to the API, and returns the body of the response. `options` are those of curl.
    pub(crate) fn try_request(self, method: &str, path: &str, options: &[&str]) -> Result<Value> {
        self.curl(method, path, &[&["--oauth2-bearer", self.token()?.as_str()], options].concat())
    }

    /// Reads a path with one login until the body of the response matches, and returns that body.
    pub(crate) fn until_response(
        self,
        path: &str,
        timeout: Duration,
        matches: impl Fn(&Value) -> bool,
    ) -> Result<Value> {
        let token = self.token()?;
        until_within(&format!("the expected response to {path}"), timeout, || {
            let body = self.curl("GET", path, &["--oauth2-bearer", &token])?;
            ensure!(matches(&body), "{body}");
            Ok(body)
        })
    }

    fn token(self) -> Result<String> {
        let password = self.password()?;
        let login = self.curl("POST", "/security/user/authenticate", &["--user", &format!("wazuh:{password}")])?;
        let token = login["data"]["token"].as_str().with_context(|| format!("no login: {login}"))?;
        Ok(token.to_owned())
    }

    /// Like [`Self::try_request`], for a request that must succeed.
    pub(crate) fn request(self, method: &str, path: &str, options: &[&str]) -> Result<Value> {
        let body = self.try_request(method, path, &[&["--fail-with-body"], options].concat())?;
        ensure!(body["error"].as_u64().unwrap_or(0) == 0, "{method} {path}: {body}");
        Ok(body)
    }

    fn curl(self, method: &str, path: &str, options: &[&str]) -> Result<Value> {
        let (ca, url) = (self.0.path(API_CERTIFICATE), self.url(path));
        let body = self.0.machine()?.run("curl", &[&["-sS", "--cacert", &ca, "-X", method, &url], options].concat())?;
        serde_json::from_str(&body).with_context(|| format!("{method} {path}: {body}"))
    }

    /// Runs the program, and records its output in `commands.log`.
    fn run(self, arguments: &[&str]) -> Result<String> {
        let result = self.0.machine()?.run(self.program(), arguments);
        let output = result.as_ref().map_or_else(|error| error.to_string(), String::clone);
        let mut log = File::options().create(true).append(true).open(self.0.path("../commands.log"))?;
        writeln!(log, "$ muster {}\n{output}", arguments.join(" "))?;
        result
    }

    fn url(self, path: &str) -> String {
        format!("https://{}:55000{path}", self.0.address())
    }

    fn program(self) -> String {
        self.0.path("../../muster")
    }
}
