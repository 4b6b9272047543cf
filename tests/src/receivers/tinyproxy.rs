//! A real HTTP proxy on a loopback address.

use std::fs::{self, File};
use std::path::PathBuf;
use std::time::Duration;

use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use crate::{Ports, until};

/// A tinyproxy that requires a login. It ends when it is dropped.
#[derive(Debug)]
pub struct Tinyproxy {
    process: Child,
    ports: Ports,
    directory: TempDir,
}

impl Tinyproxy {
    /// Starts the proxy, and waits until it listens.
    ///
    /// # Panics
    /// If tinyproxy is not installed, or does not start.
    pub async fn start(user: &str, password: &str) -> Self {
        let (ports, directory) = (Ports::take(), tempfile::tempdir().expect("the directory is accessible"));
        let (address, path) = (ports.address(0), |name: &str| directory.path().join(name));
        let (ip, port) = (address.ip(), address.port());
        let config = format!("Listen {ip}\nPort {port}\nTimeout 60\nLogLevel Connect\nBasicAuth {user} {password}\n");
        fs::write(path("tinyproxy.conf"), config).expect("the directory is writable");
        fs::write(path("password"), password).expect("the directory is writable");
        let log = File::create(path("log")).expect("the directory is writable");
        let mut command = Command::new("tinyproxy");
        command.args(["-d", "-c"]).arg(path("tinyproxy.conf")).stdout(log).kill_on_drop(true);
        let process = command.spawn().expect("tinyproxy is installed: run tools/install-prerequisites --faults");
        until("tinyproxy listens", Duration::from_secs(30), async || {
            TcpStream::connect(address).await.map_err(|error| error.to_string())
        })
        .await;
        Self { process, ports, directory }
    }

    /// Ends the process. The port stays reserved.
    ///
    /// # Panics
    /// If the process has ended before.
    pub async fn stop(&mut self) {
        self.process.kill().await.expect("the process runs");
    }

    /// Returns the URL of the proxy.
    pub fn url(&self) -> String {
        format!("http://{}", self.ports.address(0))
    }

    /// Returns the path of a file with the password.
    pub fn password_file(&self) -> PathBuf {
        self.directory.path().join("password")
    }

    /// Returns the number of requests for a tunnel to the server of this HTTPS URL.
    ///
    /// # Panics
    /// If the log is unreadable.
    pub fn tunnels_to(&self, url: &str) -> usize {
        let server = url.trim_start_matches("https://").split('/').next().unwrap_or_default();
        let log = fs::read_to_string(self.directory.path().join("log")).expect("the log is readable");
        log.matches(&format!("CONNECT {server} ")).count()
    }
}
