//! The section `[floating]`, and the files through which the node and keepalived see each other.

use std::collections::BTreeSet;
use std::fs;
use std::net::IpAddr;
use std::num::NonZeroU8;
use std::path::PathBuf;
use std::time::Duration;

use muster_net::section;
use muster_net::settings::{InvalidSetting, Texts};

section! {
    /// Addresses that keepalived moves between the hosts.
    pub struct FloatingConfig {
        /// The addresses. If there are several, each has a host that it returns to.
        addresses: Vec<IpAddr> as Texts = Vec::new();
        /// VRRP router id of the first address. The others count up. `None`: the last byte of each address, or 255 for 0.
        router_id: Option<u32> = None;
        /// Directory of the files that the node and keepalived share.
        #[sharing = Local]
        directory: PathBuf = "/run/muster-floating".into();
    }
}

/// One address in the configuration with which keepalived has started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VrrpInstance {
    /// The floating address.
    pub address: IpAddr,
    /// The interface on which keepalived adds the address.
    pub interface: String,
    /// The VRRP router id.
    pub router_id: u32,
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
        let own_id = move |address| NonZeroU8::new(last_byte(address)).map_or(u8::MAX, NonZeroU8::get);
        let id = move |index, address| self.router_id.map_or(own_id(address).into(), |id| id.saturating_add(index));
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

    /// Checks that keepalived works. Returns a fault in spite of which it can take an address.
    ///
    /// # Errors
    /// Why it does not work. Both texts follow the node's name.
    pub fn check_keepalived(&self) -> Result<Option<String>, String> {
        let fault = fs::read_to_string(self.keepalived_fault()).ok().filter(|text| !text.is_empty());
        if self.is_keepalived_running() {
            return Ok(fault);
        }
        Err(fault.unwrap_or_else(|| {
            "cannot take a floating address, because the service muster-keepalived is not running: install keepalived if \
             it is missing, and run `systemctl start muster-keepalived`"
                .to_owned()
        }))
    }

    /// Returns the file in which the service `muster-keepalived` reports a fault.
    pub fn keepalived_fault(&self) -> PathBuf {
        self.directory.join("keepalived/fault")
    }

    /// Reads the addresses that keepalived has started with.
    pub fn instances(&self) -> Vec<VrrpInstance> {
        let text = fs::read_to_string(self.keepalived_config()).unwrap_or_default();
        let instance = |block: &str| {
            let value = |key: &str| block.lines().find_map(|line| line.trim().strip_prefix(key));
            Some(VrrpInstance {
                address: block.lines().find_map(|line| line.trim().parse().ok())?,
                interface: value("interface ")?.to_owned(),
                router_id: value("virtual_router_id ")?.parse().ok()?,
            })
        };
        text.split("\nvrrp_instance ").filter_map(instance).collect()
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
