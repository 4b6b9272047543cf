//! Tables of the topic `deltas-syscollector`.

use super::common::{BROWSER_EXTENSIONS, GROUPS, SERVICES, USERS};
use super::{Table, Union, table};

/// The tables, by the `type` of an event.
pub(super) const PROVIDERS: Union = &[
    ("dbsync_network_iface", NETWORK_IFACE),
    ("dbsync_network_protocol", NETWORK_PROTOCOL),
    ("dbsync_network_address", NETWORK_ADDRESS),
    ("dbsync_osinfo", OSINFO),
    ("dbsync_hwinfo", HWINFO),
    ("dbsync_ports", PORTS),
    ("dbsync_packages", PACKAGES),
    ("dbsync_hotfixes", HOTFIXES),
    ("dbsync_processes", PROCESSES),
    ("dbsync_users", USERS),
    ("dbsync_groups", GROUPS),
    ("dbsync_browser_extensions", BROWSER_EXTENSIONS),
    ("dbsync_services", SERVICES),
];

const NETWORK_IFACE: Table = table! {
    scan_time, name, adapter, type, state, mtu: I64, mac, tx_packets: I64, rx_packets: I64, tx_bytes: I64,
    rx_bytes: I64, tx_errors: I64, rx_errors: I64, tx_dropped: I64, rx_dropped: I64, checksum, item_id
};

const NETWORK_PROTOCOL: Table = table! {
    scan_time, iface, type, gateway, dhcp, metric, checksum, item_id
};

const NETWORK_ADDRESS: Table = table! {
    scan_time, iface, proto: I64, address, netmask, broadcast, checksum, item_id
};

const OSINFO: Table = table! {
    scan_time, hostname, architecture, os_name, os_version, os_codename, os_major, os_minor, os_patch, os_build,
    os_platform, sysname, release, version, os_release, os_display_version, checksum
};

const HWINFO: Table = table! {
    scan_time, board_serial, cpu_name, cpu_cores: I64, cpu_mhz: F64, ram_total: I64, ram_free: I64, ram_usage: I64,
    checksum
};

const PORTS: Table = table! {
    scan_time, protocol, local_ip, local_port: I64, remote_ip, remote_port: I64, tx_queue: I64, rx_queue: I64,
    inode: I64, state, pid: I64, process, checksum, item_id
};

const PACKAGES: Table = table! {
    scan_time, name, version, vendor, install_time, location, architecture, groups, description, size: I64, priority,
    multiarch, source, format, checksum, item_id
};

const HOTFIXES: Table = table! {
    scan_time, hotfix, checksum
};

const PROCESSES: Table = table! {
    scan_time, pid, name, state, ppid: I64, utime: I64, stime: I64, cmd, argvs, euser, ruser, suser, egroup, rgroup,
    sgroup, fgroup, priority: I64, nice: I64, size: I64, vm_size: I64, resident: I64, share: I64, start_time: I64,
    pgrp: I64, session: I64, nlwp: I64, tgid: I64, tty: I64, processor: I64, checksum
};
