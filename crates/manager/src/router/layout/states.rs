//! Tables of the topic `rsync`. They have the data of the deltas, in another order.

use super::common::{BROWSER_EXTENSIONS, GROUPS, SERVICES, USERS};
use super::{Table, Union, table};

/// The tables, by the `component` of an event. Wazuh has three more for FIM, which nobody sends or reads.
pub(super) const ATTRIBUTES: Union = &[
    ("syscollector_hotfixes", HOTFIXES),
    ("syscollector_hwinfo", HWINFO),
    ("syscollector_network_address", NETWORK_ADDRESS),
    ("syscollector_network_iface", NETWORK_IFACE),
    ("syscollector_network_protocol", NETWORK_PROTOCOL),
    ("syscollector_osinfo", OSINFO),
    ("syscollector_packages", PACKAGES),
    ("syscollector_ports", PORTS),
    ("syscollector_processes", PROCESSES),
    ("syscollector_users", USERS),
    ("syscollector_groups", GROUPS),
    ("syscollector_browser_extensions", BROWSER_EXTENSIONS),
    ("syscollector_services", SERVICES),
];

const HOTFIXES: Table = table! {
    checksum, hotfix, scan_time
};

const HWINFO: Table = table! {
    board_serial, checksum, cpu_cores: I64, cpu_mhz: F64, cpu_name, ram_free: I64, ram_total: I64, ram_usage: I64,
    scan_time
};

const NETWORK_ADDRESS: Table = table! {
    address, broadcast, checksum, iface, item_id, netmask, proto: I64, scan_time
};

const NETWORK_IFACE: Table = table! {
    adapter, checksum, item_id, mac, mtu: I64, name, rx_bytes: I64, rx_dropped: I64, rx_errors: I64, rx_packets: I64,
    scan_time, state, tx_bytes: I64, tx_dropped: I64, tx_errors: I64, tx_packets: I64, type
};

const NETWORK_PROTOCOL: Table = table! {
    checksum, dhcp, gateway, iface, item_id, metric, scan_time, type
};

const OSINFO: Table = table! {
    architecture, checksum, hostname, os_build, os_codename, os_display_version, os_major, os_minor, os_name,
    os_patch, os_platform, os_release, os_version, release, scan_time, sysname, version
};

const PACKAGES: Table = table! {
    architecture, checksum, description, format, groups, install_time, item_id, location, multiarch, name, priority,
    scan_time, size: I64, source, vendor, version
};

const PORTS: Table = table! {
    checksum, inode: I64, item_id, local_ip, local_port: I64, pid: I64, process, protocol, remote_ip,
    remote_port: I64, rx_queue: I64, scan_time, state, tx_queue: I64
};

const PROCESSES: Table = table! {
    argvs, checksum, cmd, egroup, euser, fgroup, name, nice: I64, nlwp: I64, pgrp: I64, pid, ppid: I64, priority: I64,
    processor: I64, resident: I64, rgroup, ruser, scan_time, session: I64, sgroup, share: I64, size: I64,
    start_time: I64, state, stime: I64, suser, tgid: I64, tty: I64, utime: I64, vm_size: I64
};
