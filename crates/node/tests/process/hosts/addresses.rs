//! Hosts with several networks, NAT, IPv6, or a certificate for a wildcard.

use std::net::ToSocketAddrs as _;

use muster_tests::TestNetwork;
use toml::Table;

use super::host::Host;
use super::join;

fn config(host: &Host) -> Table {
    host.read("etc/muster/muster.toml").parse().expect("TOML")
}

/// Removes the line that starts with this text from the settings.
fn unset(host: &Host, start: &str) {
    let settings = host.read("settings.toml").replace('\u{feff}', "");
    let kept: Vec<_> = settings.lines().filter(|line| !line.starts_with(start)).collect();
    host.write("settings.toml", &kept.join("\n"));
}

#[test]
#[ignore = "needs root"]
fn first_host_keeps_the_address_and_port_of_its_workers() {
    let network = TestNetwork::create(1);
    let master = Host::in_network(&network.hosts()[0]).with_manager("master");
    let (file, ip) = ("var/ossec/etc/ossec.conf", master.ip);
    let cluster = format!("<port>1600</port><bind_addr>{ip}</bind_addr><nodes><node>{ip}</node></nodes></cluster>");
    master.write(file, &master.read(file).replace("</cluster>", &cluster));
    unset(&master, "peers.listen");
    let plan = master.attempt("host init --dry-run --hosts 1 --address 127.0.0.1").unwrap();
    assert!(plan.contains(&format!("names {ip} as the master")) && plan.contains(&format!("only on {ip}")), "{plan}");

    master.write("run/finds-its-address", "");
    master.start_beside_manager("host init -y --hosts 1");
    let config = config(&master);
    assert_eq!(config["node"]["address"].as_str(), Some(&*ip.to_string()));
    for address in [&config["peers"]["listen"], &config["cluster"]["members"][0]["address"]] {
        assert_eq!(address.as_str(), Some(&*format!("{ip}:1600")));
    }
}

#[test]
fn commands_reach_their_node_with_a_wildcard_certificate() {
    let (first, second) = (Host::new(1), Host::new(2));
    let pair = rcgen::generate_simple_self_signed(["*.example.com".to_owned()]).unwrap();
    first.write("api.pem", &pair.cert.pem());
    first.write("api.key", &pair.signing_key.serialize_pem());
    let [certificate, key] = ["api.pem", "api.key"].map(|name| first.path(name).display().to_string());
    let api = format!("api = {{ certificate = '{certificate}', key = '{key}', ");
    first.write("settings.toml", &first.read("settings.toml").replace("api = { ", &api));
    unset(&first, "users.");
    let report = first.attempt("host init -y --hosts 1").unwrap();
    assert!(report.contains("muster login NAME.example.com:") && report.contains("replace NAME"), "{report}");

    let with_generated_password = |host: &Host, line: &str| {
        let output = host.command(line).env_remove("MUSTER_PASSWORD").output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    };
    second.run(&format!("{} --dry-run", join(&with_generated_password(&first, "host token -o json"))));
    with_generated_password(&first, "host leave -y -o json");
    first.assert_no_node();
}

#[test]
fn host_behind_nat_creates_tokens() {
    let host = Host::new(1);
    assert!(host.attempt("host init -y --hosts 1 --address 192.0.2.99").unwrap().contains("only behind NAT"));
    assert!(host.run("host token")["token"].as_str().unwrap().contains("@192.0.2.99:"));
    host.run("host leave -y");
}

#[test]
#[ignore = "needs root"]
fn ports_listen_in_the_family_of_the_name() {
    let network = TestNetwork::create(1);
    let host = Host::in_network(&network.hosts()[0]);
    // Debian has this name for ::1 only.
    let name = if ("ip6-localhost", 0).to_socket_addrs().is_ok() { "ip6-localhost" } else { "::1" };
    for key in ["peers.", "channel.", "enrollment.", "api "] {
        unset(&host, key);
    }
    host.run(&format!("host init -y --hosts 1 --address {name}"));
    let config = config(&host);
    let listen = ["peers", "channel", "enrollment", "api"].map(|section| config[section]["listen"].to_string());
    assert!(listen.iter().all(|address| address.contains("[::]:")), "{listen:?}");
    host.run("host token");
}

#[test]
fn address_that_no_host_can_use_is_refused() {
    for address in ["0.0.0.0", "::"] {
        Host::new(1).assert_fails(&format!("host init -y --address {address}"), "no other host can reach this one");
    }
}

#[test]
fn repeat_with_another_address_is_refused_at_once() {
    let (first, second) = (Host::new(1), Host::new(2));
    let line = join(&first.run("host init -y")["tokens"][0]);
    second.kill_at(&format!("{line} --address 127.0.0.22"), "Requesting");
    second.assert_fails(&line, "--address differs from the plan that was confirmed earlier, for host-2 at 127.0.0.22");
    second.assert_fails(&line, "run `muster host leave`, and get a new token");
    assert!(second.attempt("host leave -y").unwrap().contains("needs a new token"));
    _ = first.attempt("cluster remove -y --node 2"); // the kill may have come after the node was added
    second.run(&join(&first.run("host token")));
}
