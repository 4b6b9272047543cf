//! The IP addresses of this host.

use std::io;
use std::net::{IpAddr, SocketAddr};

use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::SockaddrStorage;

/// One address of a network interface.
#[derive(Clone, Debug)]
pub struct LocalAddress {
    /// Name of the interface.
    pub interface: String,
    /// The address.
    pub address: IpAddr,
    /// The mask of its subnet.
    pub mask: IpAddr,
    /// Whether the interface has a link.
    pub has_link: bool,
}

impl LocalAddress {
    /// Returns all addresses of this host.
    ///
    /// # Errors
    /// If the kernel does not list them.
    pub fn all() -> io::Result<Vec<Self>> {
        let ip = |address: Option<SockaddrStorage>| Some(socket_address(&address?)?.ip());
        let convert = |InterfaceAddress { interface_name, address, netmask, flags, .. }| {
            // An alias such as `eth0:1` is only a label.
            Some(Self {
                interface: interface_name.split(':').next()?.to_owned(),
                address: ip(address)?,
                mask: ip(netmask)?,
                has_link: flags.contains(InterfaceFlags::IFF_RUNNING),
            })
        };
        Ok(getifaddrs()?.filter_map(convert).collect())
    }

    /// Returns whether another address is in the same subnet.
    pub fn is_neighbour(&self, other: IpAddr) -> bool {
        match (self.address, self.mask, other) {
            _ if other == self.address => false,
            (IpAddr::V4(own), IpAddr::V4(mask), IpAddr::V4(other)) => own & mask == other & mask,
            (IpAddr::V6(own), IpAddr::V6(mask), IpAddr::V6(other)) => own & mask == other & mask,
            _ => false,
        }
    }

    /// Returns the length of the subnet's prefix.
    pub fn prefix_length(&self) -> u32 {
        match self.mask {
            IpAddr::V4(mask) => mask.to_bits().count_ones(),
            IpAddr::V6(mask) => mask.to_bits().count_ones(),
        }
    }

    /// Returns whether the address has a subnet, as in a host's network configuration. keepalived adds addresses without one.
    pub fn has_subnet(&self) -> bool {
        self.prefix_length() < if self.address.is_ipv4() { 32 } else { 128 }
    }

    /// Returns whether another address is the network address or the broadcast address of the subnet.
    pub fn reserves(&self, other: IpAddr) -> bool {
        match (self.address, self.mask, other) {
            (IpAddr::V4(own), IpAddr::V4(mask), IpAddr::V4(other)) => {
                self.prefix_length() < 31 && [own & mask, own | !mask].contains(&other)
            }
            (IpAddr::V6(own), IpAddr::V6(mask), IpAddr::V6(other)) => self.prefix_length() < 127 && own & mask == other,
            _ => false,
        }
    }
}

pub(crate) fn socket_address(address: &SockaddrStorage) -> Option<SocketAddr> {
    address.as_sockaddr_in().map(|v4| (*v4).into()).or_else(|| address.as_sockaddr_in6().map(|v6| (*v6).into()))
}
