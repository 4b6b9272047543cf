//! The section `[floating]`, and the files through which the node and keepalived see each other.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use muster_net::section;
use muster_net::settings::{InvalidSetting, Texts};

section! {
    /// Addresses that keepalived moves between the hosts.
    pub struct FloatingConfig {
        /// The addresses. If there are several, each has a host that it returns to.
        addresses: Vec<IpAddr> as Texts = Vec::new();
        /// VRRP router id of the first address. The others count up. `None`: each uses the last byte of its address.
        router_id: Option<u32> = None;
        /// Directory of the files that the node and keepalived share.
        #[sharing = Local]
        directory: PathBuf = "/run/muster-floating".into();
    }
}

impl FloatingConfig {
    /// Age at which a heartbeat file shows that its process has ended or hangs.
    pub const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(5);

    /// Returns each address with its VRRP router id.
    pub fn routers(&self) -> impl Iterator<Item = (IpAddr, u32)> {
        let last_byte = |address: IpAddr| match address {
            IpAddr::V4(address) => address.octets()[3],
            IpAddr::V6(address) => address.octets()[15],
        };
        let id = move |index, address| self.router_id.map_or(last_byte(address).into(), |id| id.saturating_add(index));
        (0..).zip(&self.addresses).map(move |(index, address)| (*address, id(index, *address)))
    }

    /// Checks that keepalived can use the addresses.
    ///
    /// # Errors
    /// Names the first address that it cannot use.
    pub fn check(&self) -> Result<(), InvalidSetting> {
        let (mut addresses, mut ids) = (BTreeSet::new(), BTreeSet::new());
        for (address, id) in self.routers() {
            let is_special = address.is_unspecified() || address.is_loopback() || address.is_multicast();
            let rule = if is_special || address != address.to_canonical() {
                "expected an unused address in the subnet of the hosts"
            } else if !addresses.insert(address) {
                "the address is listed twice"
            } else if !(1..=255).contains(&id) || !ids.insert((address.is_ipv6(), id)) {
                "it needs its own VRRP router id from 1 to 255; set floating.router_id"
            } else {
                continue;
            };
            return Err(InvalidSetting::new("floating.addresses", address, rule));
        }
        Ok(())
    }

    /// Returns the directory in which the node writes.
    pub fn node_directory(&self) -> PathBuf {
        self.directory.join("node")
    }

    /// Returns the file with the node's VRRP priority for an address.
    pub fn priority_file(&self, address: IpAddr) -> PathBuf {
        self.node_directory().join(address.to_string())
    }

    /// Returns the file that the node touches while it runs.
    pub fn node_heartbeat(&self) -> PathBuf {
        self.node_directory().join("alive")
    }

    /// Returns whether keepalived has touched its heartbeat file recently.
    pub fn is_keepalived_running(&self) -> bool {
        let touched_at = self.keepalived_heartbeat().metadata().and_then(|file| file.modified());
        touched_at.is_ok_and(|at| at.elapsed().unwrap_or_default() < Self::HEARTBEAT_TIMEOUT)
    }

    /// Returns the configuration with which keepalived has started.
    pub fn keepalived_config(&self) -> PathBuf {
        self.directory.join("keepalived/keepalived.conf")
    }

    /// Returns the file that keepalived touches while it runs.
    pub fn keepalived_heartbeat(&self) -> PathBuf {
        self.directory.join("keepalived/alive")
    }
}
