//! A real keepalived beside a node, as the service `muster-keepalived` runs it.

use std::fs::File;
use std::path::Path;
use std::process::{Child, Stdio};

use crate::cluster::node_layout::NodeLayout;
use crate::cluster::settings::Settings;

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

    /// Starts keepalived with the configuration that the program writes for a node.
    ///
    /// # Panics
    /// If the node has no network of its own, or no floating address.
    pub fn start(program: impl AsRef<Path>, node: &NodeLayout) -> Self {
        let (host, directory) =
            (node.host.expect("the node has its own network"), node.dir.join("floating/keepalived"));
        let written =
            host.command(program.as_ref()).args(["host", "keepalived-config", "--config"]).arg(node.config()).status();
        assert!(written.expect("the program runs").success());
        let script = "nice -n -10 keepalived --dont-fork --vrrp --log-console --no-syslog --use-file=$0/keepalived.conf \
                      --pid=$0/main.pid --vrrp_pid=$0/vrrp.pid & read _; kill $!; wait";
        let log = File::create(node.dir.join("keepalived.log")).expect("the directory is writable");
        let mut command = host.command("sh");
        command.args(["-c", script]).arg(directory).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log);
        Self(command.spawn().expect("the shell starts"))
    }
}

impl Drop for Keepalived {
    fn drop(&mut self) {
        self.0.wait().expect("the shell ends when its input closes");
    }
}
