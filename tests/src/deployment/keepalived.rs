//! A real keepalived beside a node, as the service `muster-keepalived` runs it.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::Host;
use crate::cluster::node_layout::NodeLayout;
use crate::cluster::settings::Settings;

/// Takes the place of systemd until its input closes. The arguments are muster, keepalived, the directory and `muster.toml`.
const SERVICE: &str = r#"
(
    trap 'kill $!; wait; exit' TERM
    while :; do
        nice -n -10 "$0" host run-keepalived "$1" --directory "$2" & wait $!
        sleep 1 & wait $!
        "$0" host keepalived-config --config "$3"
    done
) & read _; kill $!; wait"#;

/// The process. It ends with the test.
#[derive(Debug)]
pub struct Keepalived(Child);

impl Keepalived {
    /// Adds floating addresses to the settings of nodes with their own networks. Agents use the usual ports.
    pub fn settings(settings: Settings, addresses: &[String]) -> Settings {
        settings
            .with("floating.addresses", addresses.to_vec())
            .with("floating.directory", "floating")
            .with("channel.listen", "0.0.0.0:1514")
            .with("enrollment.listen", "0.0.0.0:1515")
    }

    /// Returns the programs of keepalived 2.2 and 2.3. The first one is the installed one.
    ///
    /// # Panics
    /// If the other one cannot be unpacked.
    pub fn versions() -> [String; 2] {
        let other = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../tools/other-keepalived"))
            .stderr(Stdio::inherit())
            .output();
        let other = other.ok().filter(|output| output.status.success()).expect("the other version is available");
        ["keepalived".to_owned(), String::from_utf8_lossy(&other.stdout).trim().to_owned()]
    }

    /// Starts the installed keepalived with the configuration that the program writes for a node.
    pub fn start(program: impl AsRef<Path>, node: &NodeLayout) -> Self {
        Self::start_version(program, node, "keepalived")
    }

    /// Starts this program of keepalived. Like the service, it starts again after a failure.
    ///
    /// # Panics
    /// If the node has no network of its own, or no floating address.
    pub fn start_version(program: impl AsRef<Path>, node: &NodeLayout, keepalived: &str) -> Self {
        let host = node.host.expect("the node has its own network");
        let written =
            host.command(program.as_ref()).args(["host", "keepalived-config", "--config"]).arg(node.config()).status();
        assert!(written.expect("the program runs").success());
        let log = File::create(node.dir.join("keepalived.log")).expect("the directory is writable");
        let mut command = host.command("sh");
        command
            .args(["-c", SERVICE])
            .arg(program.as_ref())
            .arg(keepalived)
            .arg(node.dir.join("floating"))
            .arg(node.config());
        Self(command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log).spawn().expect("the shell starts"))
    }

    /// Starts the keepalived of another machine in the subnet, which holds `address` with this router id. Its files are in
    /// `directory`.
    ///
    /// # Panics
    /// If the directory is not writable.
    pub fn neighbour(host: Host, directory: &Path, address: &str, router_id: u8) -> Self {
        let config = format!(
            "global_defs {{\nrouter_id proxy\n}}\nvrrp_instance web {{\ninterface eth0\nvirtual_router_id {router_id}\n\
             priority 255\nvirtual_ipaddress {{\n{address}\n}}\n}}\n"
        );
        fs::write(directory.join("neighbour.conf"), config).expect("the directory is writable");
        let script = "keepalived --dont-fork --vrrp --no-syslog --use-file=$0/neighbour.conf --pid=$0/neighbour.pid \
                      --vrrp_pid=$0/neighbour-vrrp.pid & read _; kill $!; wait";
        Self(
            host.command("sh")
                .args(["-c", script])
                .arg(directory)
                .stdin(Stdio::piped())
                .spawn()
                .expect("the shell starts"),
        )
    }
}

impl Drop for Keepalived {
    fn drop(&mut self) {
        self.0.wait().expect("the shell ends when its input closes");
    }
}
