//! The settings that must be equal on all hosts: their comparison, and the copy by `join` and `sync`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use super::host::Host;
use super::join;
use crate::program::wait_for;

const CONF: &str = "var/ossec/etc/ossec.conf";
const RESPONSE: &str = "var/ossec/active-response/bin/block.sh";
const INTEGRATION: &str = "var/ossec/integrations/custom-chat";

/// SHA-256 sum of the text `block`.
const RESPONSE_SUM: &str = "496aca80e4d8f29fb8e8cd816c3afb48d3f103970b3a2ee1600c08ca67326dee";

const DETECTION: &str = "<ossec_config>
<ruleset><list>etc/lists/admins</list></ruleset>
<command><name>block</name><executable>block.sh</executable></command>
<integration><name>custom-chat</name><api_key>s3cr3t</api_key></integration>
<wodle name=\"aws-s3\"><disabled>no</disabled></wodle>
</ossec_config>
";

fn append(host: &Host, file: &str, text: &str) {
    host.write(file, &(host.read(file) + text));
}

fn fresh_manager(number: u8) -> Host {
    let host = Host::new(number).with_manager("master");
    host.write("var/ossec/etc/client.keys", "");
    for folder in ["active-response/bin", "integrations"] {
        fs::create_dir_all(host.path("var/ossec").join(folder)).expect("a directory");
    }
    host
}

/// Returns a first host with its own detection, and a fresh one that has joined with these options.
fn two_managers(options: &str) -> (Host, Host) {
    let (first, second) = (fresh_manager(1), fresh_manager(2));
    append(&first, CONF, DETECTION);
    first.write(RESPONSE, "block");
    first.write(INTEGRATION, "chat");
    first.start_beside_manager("host init -y --hosts 1");
    second.start_beside_manager(&(join(&first.run("host token")) + options));
    (first, second)
}

/// Waits until the problems of this kind have these parts in their descriptions.
fn until_problems(host: &Host, kind: &str, expected: &[&str]) {
    wait_for(&format!("{kind} with {expected:?}"), || {
        let (_, output) = host.status("problems -o json");
        assert!(!output.contains("s3cr3t"), "{output}");
        let problems: serde_json::Value = serde_json::from_str(&output).ok()?;
        let all = problems.as_array().or(problems["problems"].as_array())?.iter();
        let details: Vec<_> = all.filter(|one| one["kind"] == kind).filter_map(|one| one["detail"].as_str()).collect();
        let matches = details.iter().zip(expected).all(|(detail, part)| detail.contains(part));
        (matches && details.len() == expected.len()).then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn script_for_root_is_copied_only_with_its_sum() {
    let (first, second) = two_managers("");
    let conf = second.read(CONF);
    assert!(conf.contains("etc/lists/admins") && conf.contains("s3cr3t") && !conf.contains("aws-s3"), "{conf}");
    assert_eq!(fs::metadata(second.path(INTEGRATION)).unwrap().permissions().mode() & 0o777, 0o750);
    assert!(!second.path(RESPONSE).exists());
    until_problems(&first, "host_drift", &["host-2 differs from host-1 in the scripts of <command>."]);
    let (code, impact) = first.status("cluster impact --node host-1");
    assert!(code == Some(2) && impact.contains("collects aws-s3") && impact.contains("move to host-2"), "{impact}");

    assert!(first.attempt("host token").unwrap().contains(&format!(" --accept-script block.sh={RESPONSE_SUM}\n")));
    assert_eq!(second.run("host sync -y --from host-1 --accept-script 00")["changed"], false);
    assert_eq!(second.run(&format!("host sync -y --from 1 --accept-script {RESPONSE_SUM}"))["changed"], true);
    assert!(!second.read("run/calls").contains("restart"), "a script needs no restart");
    until_problems(&first, "host_drift", &[]);
    let audit = first.run("audit").to_string();
    assert!(
        audit.contains("read_shared_settings") && audit.contains("node 1, with the join token of node 2"),
        "{audit}"
    );
}

#[test]
#[ignore = "slow"]
fn sync_goes_back_if_the_manager_fails() {
    let (first, second) = two_managers(&format!(" --accept-script {RESPONSE_SUM}"));
    let (good, before) = (first.read(CONF), [CONF, INTEGRATION].map(|file| second.read(file)));
    first.write(INTEGRATION, "another chat");
    second.write("var/ossec/bin/wazuh-execd", "#!/bin/sh\n! grep ERROR \"$ROOT/var/ossec/etc/ossec.conf\" >&2\n");
    fs::set_permissions(second.path("var/ossec/bin/wazuh-execd"), fs::Permissions::from_mode(0o755)).unwrap();
    for (list, reason) in [("ERROR", "wazuh-execd refuses"), ("breaks-the-start", "has its previous settings again")] {
        first.write(CONF, &good.replace("admins", list));
        second.assert_fails("host sync -y --from host-1", reason);
        assert_eq!([CONF, INTEGRATION].map(|file| second.read(file)), before);
    }

    second.write("var/ossec/bin/wazuh-execd", "#!/bin/sh\nkill -KILL $PPID\n");
    assert_eq!(second.status("host sync -y --from host-1").0, None, "the command ends while it validates");
    assert_ne!(second.read(CONF), before[0]);
    fs::remove_file(second.path("var/ossec/bin/wazuh-execd")).unwrap();
    second.assert_fails("host sync --from host-1", "--yes");
    assert_eq!([CONF, INTEGRATION].map(|file| second.read(file)), before);

    first.write(CONF, &good.replace("admins", "operators").replace("s3cr3t", "new-s3cr3t"));
    until_problems(&first, "host_drift", &["in <ruleset>, <integration> of ossec.conf, and in the scripts of <int"]);
    let plan = second.attempt("host sync --dry-run --from host-1").unwrap();
    assert!(plan.contains("+") && plan.contains("etc/lists/operators") && !plan.contains("s3cr3t"), "{plan}");
    second.run("host sync -y --from host-1");
    until_problems(&first, "host_drift", &[]);
}

#[test]
#[ignore = "slow"]
fn file_that_undoes_the_setup_is_refused_and_reported() {
    let host = fresh_manager(1);
    let original = host.read(CONF);
    host.start_beside_manager("host init -y --hosts 1");
    host.write("original.conf", &original);
    host.assert_fails("cluster put-config -y --node 1 original.conf", "undoes the setup of muster: in <cluster>");

    host.write(CONF, &original);
    let (code, output) = host.status("cluster check-config");
    assert!(code == Some(1) && output.contains("in <remote>, a <remote> block accepts agents"), "{output}");
    wait_for("problem", || host.status("problems -o json").1.contains("ossec.conf undoes the setup").then_some(()));
}

/// The manager of the new host has a repository, and accepts only TCP. But only the settings of the cluster count.
#[test]
fn fresh_manager_gets_the_protocols_and_packages_of_the_cluster() {
    let (first, second) = (Host::new(1), fresh_manager(2));
    let command = join(&first.run("host init -y")["tokens"][0]);
    let plan = second.attempt(&format!("{command} --dry-run")).expect("a plan");
    assert!(plan.contains("+[upstream]") && !plan.contains("[upgrades]"), "{plan}");
    second.start_beside_manager(&command);
    assert!(std::net::UdpSocket::bind(second.address(1)).is_err(), "the node has not opened its UDP port");
}

#[test]
#[ignore = "slow"]
fn different_limit_of_the_analysis_daemon_is_drift() {
    let (first, second) = (fresh_manager(1), fresh_manager(2));
    first.write("var/ossec/etc/local_internal_options.conf", "analysisd.decoder_order_size=1024\n");
    first.start_beside_manager("host init -y --hosts 1");
    second.start_beside_manager(&join(&first.run("host token")));
    until_problems(
        &second,
        "host_drift",
        &["host-2 differs from host-1 in local_internal_options.conf. The same event"],
    );
}

#[test]
#[ignore = "slow"]
fn sections_of_the_node_are_copied_with_their_secrets() {
    let [first, second] = [1, 2].map(Host::new);
    let hook =
        |name| format!("[[notify.webhooks]]\nname = '{name}'\nformat = 'slack'\nurl = 'https://127.0.0.1:1/s3cr3t'\n");
    append(&first, "settings.toml", &hook("chat"));
    second.run(&join(&first.run("host init -y")["tokens"][0]));
    assert_eq!(second.read("etc/muster/shared.notify.webhooks.1.url_file"), "https://127.0.0.1:1/s3cr3t\n");

    append(&first, "etc/muster/muster.toml", &format!("{}[agents]\nlost_after = '3m'\n", hook("pager")));
    first.systemctl("disable");
    first.systemctl("enable");
    until_problems(&second, "host_drift", &["host-2 differs from host-1 in [agents], [notify] of muster.toml."]);
    let config = second.read("etc/muster/muster.toml");
    second.write("etc/muster/muster.toml", &config.replace("[node]\n", "[node]\nown_settings = ['[agents]']\n"));
    second.run("host sync -y --from host-1");
    until_problems(&second, "host_drift", &[]);
    let config = second.read("etc/muster/muster.toml");
    assert!(config.contains("pager") && !config.contains("lost_after") && !config.contains("s3cr3t"), "{config}");

    second.run("host leave -y");
    second.assert_no_node();
}
