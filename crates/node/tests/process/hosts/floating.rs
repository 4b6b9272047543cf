//! Floating addresses in a subnet with other machines. `tests/hosts/lib/floating.sh` does the same with systemd and Wazuh.

use std::fs;
use std::process::Stdio;

use muster_tests::{Keepalived, TestNetwork};

use super::host::Host;
use crate::program::wait_for;

const FLOATING: &str = "198.18.0.50";

/// Returns the first host of a network, with a manager.
fn master(network: &TestNetwork) -> Host {
    with_keepalived(Host::in_network(&network.hosts()[0]).with_manager("master"))
}

fn with_keepalived(host: Host) -> Host {
    host.write("settings.toml", &host.read("settings.toml").replace(&host.address(1), "0.0.0.0:1514"));
    host.write("usr/sbin/keepalived", "");
    host
}

fn plan(address: &str) -> String {
    format!("host init --dry-run --hosts 1 --floating-address {address}")
}

#[test]
#[ignore = "needs root"]
fn address_of_another_machine_is_refused() {
    let network = TestNetwork::create(2);
    let (host, gateway) = (master(&network), network.hosts()[1]);
    let firewall = "table inet filter { chain input { type filter hook input priority 0; policy drop; }; }";
    assert!(gateway.command("nft").arg(firewall).status().unwrap().success());
    host.assert_fails(&plan("198.18.0.2/24"), "198.18.0.2 is in use by the machine with the MAC address");
    host.assert_fails(&plan("198.18.0.255"), "broadcast address");
    host.assert_fails(&plan("2001:db8::50"), "set it to \"[::]:1514\"");
    // Some clouds answer ARP for every address.
    gateway.ip("route add local 198.18.0.128/25 dev lo");
    host.assert_fails(&plan("198.18.0.200"), "use a load balancer");

    let fixture = |name: &str| format!("{}/tests/fixtures/keepalived/{name}.conf", env!("CARGO_MANIFEST_DIR"));
    host.write("etc/keepalived/conf.d/web.conf", &fs::read_to_string(fixture("neighbour")).unwrap());
    for (name, file) in [("latin-1", "keepalived.conf"), ("with-include", "conf.d/web.conf")] {
        fs::copy(fixture(name), host.path("etc/keepalived/keepalived.conf")).unwrap();
        host.assert_fails(&plan(FLOATING), &format!("{file} already uses the router id 50"));
        host.assert_fails(&plan("192.0.2.80"), &format!("{file} already uses 192.0.2.80"));
    }
    host.assert_no_node();
}

#[test]
#[ignore = "slow, needs root and keepalived"]
fn router_id_of_a_neighbour_is_refused() {
    let network = TestNetwork::create(2);
    let (host, neighbour) = (master(&network), network.hosts()[1]);
    let _daemon = Keepalived::neighbour(neighbour, &host.path("run"), "198.18.0.80", 50);
    wait_for("the neighbour's address", || neighbour.ip("address show").contains("198.18.0.80").then_some(()));
    host.assert_fails(&plan(FLOATING), "198.18.0.2 already uses the VRRP router id 50");
    host.write("sys/fs/selinux/enforce", "1");
    assert!(host.attempt(&plan("198.18.0.51")).unwrap().contains("warning: SELinux is enforcing"));
}

#[test]
#[ignore = "slow, needs root and keepalived"]
fn join_is_refused_if_the_network_drops_the_address() {
    let network = TestNetwork::create(2);
    let [first, second] = [0, 1].map(|number| with_keepalived(Host::in_network(&network.hosts()[number])));
    let tokens = first.run("host init -y --hosts 2");
    let join = format!("host join --dry-run {}", tokens["tokens"][0]["token"].as_str().unwrap());
    let section = format!("[floating]\naddresses = ['{FLOATING}']\ndirectory = '{}'\n", first.path("run").display());
    first.write("etc/muster/muster.toml", &(first.read("etc/muster/muster.toml") + &section));
    let _daemon = Keepalived::neighbour(network.hosts()[0], &first.path("run"), FLOATING, 50);
    first.systemctl("disable");
    first.systemctl("enable");
    first.until_ready();
    let is_held = || first.run("cluster status")["members"][0]["health"]["floating_addresses"][0]["held"] == true;
    wait_for("the holder", || is_held().then_some(()));

    let filter = |ip: &str, arp: &str| {
        let chain = "chain input { type filter hook input priority 0;";
        let rules = format!("flush ruleset; table ip f {{ {chain} {ip} }}; }}; table arp f {{ {chain} {arp} }}; }}");
        assert!(network.hosts()[1].command("nft").arg(rules).status().unwrap().success());
    };
    filter("ip protocol 112 drop;", &format!("arp saddr ip {FLOATING} drop;"));
    second.assert_fails(&join, "receives no VRRP advertisement");
    filter(&format!("ip saddr {FLOATING} drop;"), "");
    second.assert_fails(&join, "anti-spoofing");
    second.assert_no_node();
    filter("", "");
    second.attempt(&join).unwrap();
}

#[test]
#[ignore = "slow, needs root"]
fn primary_address_is_released_and_a_rollback_returns_it() {
    let network = TestNetwork::create(1);
    let (host, machine) = (master(&network), network.hosts()[0]);
    machine.ip(&format!("address flush dev eth0\naddress add {FLOATING}/24 dev eth0"));
    machine.ip(&format!(
        "route add default via 198.18.0.254 src {FLOATING}\nroute add 10.0.0.0/8 via 198.18.0.253 table 7"
    ));
    host.write("etc/network/interfaces", &format!("iface eth0 inet static\n    address {FLOATING}/24\n"));
    host.write("run/finds-its-address", "");
    host.assert_fails(&plan(FLOATING), "add an unused one with `ip address add ADDRESS/24 dev eth0`");
    machine.ip("address add 198.18.0.1/24 dev eth0");
    let show = "ip -4 -brief address show eth0; ip -4 route; ip -4 route show table 7";
    let network_now = || String::from_utf8(host.program("sh").args(["-c", show]).output().unwrap().stdout).unwrap();
    let before = network_now();

    // bash takes the place of sshd. Its connection stays open in the backlog of a listener.
    std::os::unix::fs::symlink("/bin/bash", host.path("bin/sshd")).unwrap();
    let listen = "import socket, sys; listener = socket.create_server(('', 22)); sys.stdin.read()";
    let session = format!("until exec 3<>/dev/tcp/{FLOATING}/22; do sleep 0.1; done; touch run/session; read _");
    let start = |program: &str, script: &str| {
        host.program(program).args(["-c", script]).stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap()
    };
    let processes = [start("python3", listen), start("sshd", &session)];
    wait_for("the session", || host.path("run/session").exists().then_some(()));
    host.assert_fails(&plan(FLOATING), "the SSH session from 198.18.0.50 would hang");
    for mut process in processes {
        process.wait().unwrap();
    }

    let shown = host.attempt(&plan(FLOATING)).unwrap();
    assert!(shown.contains("Plan for host-1 at 198.18.0.1") && shown.contains("etc/network/interfaces"), "{shown}");
    assert_eq!(network_now(), before);
    host.fault_at("^start muster$", &format!("{{ {show}; }} >\"$ROOT/run/network\"; exit 1"));
    host.assert_fails(&format!("host init -y --hosts 1 --floating-address {FLOATING}"), "previous configuration");
    let released = before.replace(&format!("{FLOATING}/24 "), "").replace(FLOATING, "198.18.0.1");
    assert_eq!((host.read("run/network"), network_now()), (released, before));
}

#[test]
fn renewed_certificate_keeps_the_floating_address() {
    let host = Host::new(1);
    host.run("host init -y --hosts 1");
    host.write(
        "etc/muster/muster.toml",
        &(host.read("etc/muster/muster.toml") + "[floating]\naddresses = ['192.0.2.10']\n"),
    );
    host.run("certs renew --dir etc/muster --host 127.0.0.1 etc/muster/node.pem");
    let certificate = fs::read(host.path("etc/muster/node.pem")).unwrap();
    let (_, certificate) = x509_parser::pem::parse_x509_pem(&certificate).unwrap();
    let names = format!("{:?}", certificate.parse_x509().unwrap().subject_alternative_name().unwrap().unwrap().value);
    assert!(names.contains("[192, 0, 2, 10]") && names.contains("[127, 0, 0, 1]"), "{names}");
}
