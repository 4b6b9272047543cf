//! Files that agents accept, and that stop one of their daemons.

use muster_wazuh::agent_conf::{AgentConf, Severity};

/// Returns the warnings for a file whose group also has `ports.yml`.
fn warnings(conf: &str, policy: &str) -> Vec<String> {
    let group_file = |name: &str| (name == "ports.yml").then(|| policy.into());
    let findings = AgentConf::parse(conf.as_bytes()).expect("agents can parse the file").check_in_group(group_file);
    assert!(findings.worst() <= Some(Severity::StopsDaemon), "{conf}: {findings:?}");
    findings.report(Severity::StopsDaemon, usize::MAX)
}

fn localfile(format: &str, location: &str, rest: &str) -> String {
    format!("<localfile><log_format>{format}</log_format><location>{location}</location>{rest}</localfile>")
}

#[test]
fn target_needs_a_socket_for_the_same_agents() {
    let log = localfile("syslog", "/a", "<target>agent, archive</target>");
    let socket = |name: &str| format!("<socket><name>{name}</name><location>/s</location></socket>");
    for (filter, name, count) in
        [("", "archive", 0), (" os='Linux'", "archive", 0), (" name='db'", "archive", 1), ("", "x", 1)]
    {
        let conf = format!(
            "<agent_config os='Linux'>{log}</agent_config><agent_config{filter}>{}</agent_config>",
            socket(name)
        );
        let found = warnings(&conf, "");
        assert!(found.len() == count && found.iter().all(|text| text.contains("'archive'")), "{conf}: {found:?}");
    }
}

#[test]
fn locations_that_stop_the_collector_are_reported() {
    for (format, location, expected) in [
        ("syslog", "/var/log/above-90%.log", Some("'%'")),
        ("syslog", "/var/log/90%", Some("'%'")),
        ("syslog", "/var/log/above-90%%.log", None),
        ("syslog", "/var/log/%Y-%m-%d.log", None),
        ("syslog", "/var/log/%-d.log", None),
        ("syslog", "/var/log/90%.*", None),
        ("syslog", r"%LOCALAPPDATA%\app.log", None),
        ("eventchannel", "A%4/Operational", None),
        ("djb-multilog", "app/current", Some("relative path")),
        ("djb-multilog", "/var/log/app/current", None),
        ("syslog", "app/current", None),
        ("syslog", "/run/app/pipe", Some("named pipe")),
        ("json", "/run/app.fifo", Some("named pipe")),
        ("syslog-pipe", "/run/app", Some("named pipe")),
        ("syslog", "/var/log/pipe/pipeline.log", None),
    ] {
        let found = warnings(&format!("<agent_config>{}</agent_config>", localfile(format, location, "")), "");
        assert_eq!(found.len(), usize::from(expected.is_some()), "{location}: {found:?}");
        assert!(expected.is_none_or(|text| found[0].contains(text)), "{location}: {found:?}");
    }
}

#[test]
fn variables_of_a_shared_policy_must_be_texts() {
    let conf =
        |path: &str| format!("<agent_config><sca><policies><policy>{path}</policy></policies></sca></agent_config>");
    for (policy, line) in [
        ("policy: { id: a }\nvariables: { $dir: /run, $port: 22 }\n", Some(2)),
        ("variables:\r\n  $dir: /run\r\n\r\n# ports\r\n  $port: 22 # ssh\r\n", Some(5)),
        ("variables:\n  $port: [22, 23]\n", Some(2)),
        ("variables:\n  $port: '22'\n  $ports: 22,23\n", None),
        ("variables:\n  $dir: /run\nchecks:\n  $port: 22\n", None),
    ] {
        for path in ["etc/shared/ports.yml", "/var/ossec/etc/shared/ports.yml", r"shared\ports.yml"] {
            let found = warnings(&conf(path), policy);
            assert_eq!(found.len(), usize::from(line.is_some()), "{policy}: {found:?}");
            assert!(line.is_none_or(|line| found[0].contains(&format!("'$port' in line {line} "))), "{found:?}");
        }
        assert!(warnings(&conf("ruleset/sca/ports.yml"), policy).is_empty());
    }
}
