mod sections;

use std::path::Path;

use muster_wazuh::v4::enrollment::Password;

use super::*;

/// Configuration with the required keys only.
const MINIMAL: &str = r#"
[node]
id = 1
name = "node-1"
address = "192.0.2.1"
data_dir = "/var/lib/muster"

[cluster]
id = "muster"
members = [
    { id = 1, address = "192.0.2.1:1516" },
    { id = 2, address = "192.0.2.2:1516" },
    { id = 3, address = "192.0.2.3:1516" },
]

[peers]
ca = "/etc/muster/ca.pem"
certificate = "/etc/muster/node-1.pem"
key = "/etc/muster/node-1.key"
"#;

const EXAMPLE: &str = include_str!("../../../../deploy/muster.example.toml");

fn parse(text: &str) -> Result<Config, ConfigError> {
    Config::parse(text, Path::new("/etc/muster/muster.toml"))
}

fn error(more: &str) -> String {
    let message = parse(&format!("{MINIMAL}{more}")).expect_err(more).to_string();
    assert!(!message.contains('\n'), "more than one line: {message}");
    message
}

#[test]
fn the_example_shows_every_default() {
    assert_eq!(parse(EXAMPLE).unwrap().effective(), parse(MINIMAL).unwrap().effective());
}

#[test]
fn active_responses_default_to_the_file_of_the_manager() {
    let file = |more: &str| parse(&format!("{MINIMAL}[events]\n{more}")).unwrap().events.active_responses;
    let of_manager = file("answers = \"/var/ossec/queue/alerts/ar\"");
    assert_eq!(of_manager.as_deref(), Some(Path::new("/var/ossec/etc/shared/ar.conf")));
    assert_eq!(file("answers = \"/run/ar\""), None);
    let named = file("answers = \"/var/ossec/queue/alerts/ar\"\nactive_responses = \"ar.conf\"");
    assert_eq!(named.as_deref(), Some(Path::new("/etc/muster/ar.conf")));
}

#[test]
fn the_example_explains_every_key() {
    let optional = "[api]\ncertificate = \"a\"\nkey = \"b\"\n[events]\nsocket = \"s\"\nanswers = \"a\"\n\
         active_responses = \"r\"\nengine_socket = \"e\"\nspool_size = \"1GiB\"\n\
         [https_agents]\nlisten = \"127.0.0.1:1517\"\ncertificate = \"a\"\nkey = \"b\"\nca = \"c\"\n\
         [stream]\naudit = \"a\"\nevents = \"tls://a:1\"\nca = \"b\"\ncertificate = \"c\"\nkey = \"d\"\n\
         [users]\nwazuh_password = \"d\"\nwazuh_wui_password = \"e\"\n\
         [upstream]\nurl = \"https://a\"\nca = \"b\"\nuser = \"c\"\n@\n\
         [notify.group_silent_after]\nlaptops = \"0s\"\n[notify.group_quiet_after]\nservers = \"30m\"\n\
         [[notify.webhooks]]\nname = \"a\"\nurl = \"https://a\"\nsecret_file = \"b\"\nca = \"c\"\n\
         [[notify.webhooks]]\nname = \"b\"\nurl_file = \"a\"\nformat = \"slack\"\n\
         [notify.mail]\nserver = \"a:25\"\nuser = \"b\"\npassword_file = \"c\"\n\
         from = \"a\\u0040b\"\nto = [\"a\\u0040b\"]\n\
         [enrollment]\ncertificate = \"a\"\nkey = \"b\"\nssl_agent_ca = \"c\"\n@";
    // Only one of these keys is allowed.
    for password in ["password = \"secret\"", "password_file = \"f\""] {
        let effective = parse(&format!("{MINIMAL}{optional}").replace('@', password)).unwrap().effective();
        for line in effective.lines().filter(|line| line.contains(" = ") && !line.starts_with(' ')) {
            let key = line.split(" = ").next().unwrap();
            let explained = EXAMPLE.lines().any(|line| line.trim_start_matches("# ").starts_with(&format!("{key} = ")));
            assert!(explained, "{key}");
        }
    }
}

#[test]
fn v5_listener_is_off_and_uses_the_node_certificate_by_default() {
    assert!(parse(MINIMAL).unwrap().https_agents.tls().is_none());
    let listener = |more: &str| {
        let text = format!("{MINIMAL}[https_agents]\nlisten = \"0.0.0.0:1517\"\n{more}");
        let config = parse(&text).unwrap().https_agents;
        (config.certificate.unwrap(), config.ca)
    };
    let of_node: (PathBuf, Option<PathBuf>) = ("/etc/muster/node-1.pem".into(), Some("/etc/muster/ca.pem".into()));
    assert_eq!(listener(""), of_node);
    assert_eq!(listener("certificate = \"a\"\nkey = \"b\""), ("/etc/muster/a".into(), None));
}

#[test]
fn a_stream_has_a_file_or_a_syslog_receiver_as_its_target() {
    let target = |text: &str| parse(&format!("{MINIMAL}[stream]\naudit = \"{text}\"")).unwrap().stream.audit.unwrap();
    assert_eq!(target("audit.json"), StreamTarget::File("/etc/muster/audit.json".into()));
    assert_eq!(target("unix:/dev/log"), StreamTarget::Datagrams(DatagramAddress::Unix("/dev/log".into())));
    assert_eq!(target("udp://[::1]:514"), StreamTarget::Datagrams(DatagramAddress::Udp("[::1]:514".to_owned())));
    let both = "[stream]\naudit = \"tcp://a:1\"\nevents = \"tcp://a:1\"";
    assert!(parse(&format!("{MINIMAL}{both}")).is_ok(), "a receiver accepts several streams");
}

#[test]
fn an_unknown_key_is_named_with_its_line() {
    let message = error("[channel]\nlisten = \"0.0.0.0:1514\"\nmax_strangrs = 5\n");
    let line = MINIMAL.lines().count() + 3;
    assert!(message.starts_with(&format!("/etc/muster/muster.toml: line {line}: ")), "{message}");
    assert!(message.contains("max_strangrs") && message.contains("max_strangers"), "{message}");
}

#[test]
fn an_unknown_table_is_refused() {
    assert!(error("[chanel]\n").contains("chanel"));
}

#[test]
fn only_a_joining_node_may_be_missing_from_members() {
    let fourth = MINIMAL.replacen("id = 1", "id = 4", 1);
    assert!(parse(&fourth).unwrap_err().to_string().contains("node.id"));
    let joins = fourth.replace("id = \"muster\"\n", "id = \"muster\"\njoin = true\n");
    assert!(parse(&joins).unwrap().cluster.join);
    let alone = MINIMAL.replace("id = \"muster\"\n", "id = \"muster\"\njoin = true\n");
    let alone = alone.lines().filter(|line| !line.contains("192.0.2.2:") && !line.contains("192.0.2.3:"));
    let message = parse(&alone.collect::<Vec<_>>().join("\n")).unwrap_err().to_string();
    assert!(message.contains("at least one other node"), "{message}");
}

#[test]
fn only_member_must_be_a_voter() {
    assert!(parse(MINIMAL).unwrap().node.voter);
    let learner = MINIMAL.replacen("[node]\n", "[node]\nvoter = false\n", 1);
    assert!(!parse(&learner).unwrap().node.voter);
    let alone = learner.lines().filter(|line| !line.contains("192.0.2.2:") && !line.contains("192.0.2.3:"));
    let message = parse(&alone.collect::<Vec<_>>().join("\n")).unwrap_err().to_string();
    assert!(message.contains("node.voter"), "{message}");
}

#[test]
fn witness_refuses_a_manager_and_needs_its_vote() {
    let witness = MINIMAL.replacen("[node]\n", "[node]\nwitness = true\n", 1);
    assert!(!parse(&witness).unwrap().lacks_event_receiver());
    let alone = witness.lines().filter(|line| !line.contains("192.0.2.2:") && !line.contains("192.0.2.3:"));
    for (text, expected) in [
        (witness.replacen("[node]\n", "[node]\nvoter = false\n", 1), "node.voter = false and node.witness"),
        (format!("{witness}[manager]\nhome = '/var/ossec'\n"), "manager.home and node.witness"),
        (format!("{witness}[events]\nsocket = 'queue'\n"), "events.socket and node.witness"),
        (format!("{witness}[https_agents]\nlisten = '0.0.0.0:1517'\n"), "https_agents.listen and node.witness"),
        (alone.collect::<Vec<_>>().join("\n"), "the only member"),
    ] {
        let message = parse(&text).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn a_missing_key_is_named() {
    let text = MINIMAL.replace("name = \"node-1\"\n", "");
    assert!(parse(&text).unwrap_err().to_string().contains("`name`"));
}

#[test]
fn a_value_of_the_wrong_type_is_not_shown() {
    for (more, end) in [
        ("[backup]\nrecipients = \"AGE-SECRET-KEY-1, expected X\"", "invalid type: string, expected a sequence"),
        ("[backup]\nrecipients = 83749261", "invalid type: integer, expected a sequence"),
        ("[backup]\nrecipients = [[\"x\"]]", "invalid type: sequence, expected a string"),
    ] {
        let message = error(more);
        assert!(message.contains(": line ") && message.ends_with(end), "{more}: {message}");
    }
}

#[test]
fn short_timeouts_keep_the_short_leader_lease() {
    let lease = |more: &str| parse(&format!("{MINIMAL}{more}")).unwrap().raft.election_max.as_millis();
    assert_eq!(["", "[api]\nrequest_timeout = \"2s\""].map(lease), [2_000, 600]);
    assert!(error("[api]\nrequest_timeout = \"2s\"\n[raft]\nelection_max = \"2s\"").contains("4400ms"));
}

#[test]
fn conflicting_keys_are_named_with_their_values() {
    for (more, keys) in [
        ("[raft]\nheartbeat = \"1s\"", ["raft.heartbeat = 2500ms", "raft.election_min = 300ms"]),
        ("[raft]\nelection_min = \"2s\"", ["raft.election_min = 2s", "raft.election_max = 2s"]),
        ("[raft]\nelection_max = \"5s\"", ["raft.heartbeat = 10400ms", "node.session_lease = 10s"]),
        ("[raft]\nelection_max = \"4s\"", ["raft.heartbeat = 8400ms", "raft.propose_deadline = 8s"]),
        ("[raft]\nread_deadline = \"1s\"", ["raft.heartbeat = 4400ms", "raft.read_deadline = 1s"]),
        ("[raft]\npropose_deadline = \"1m\"", ["raft.propose_deadline = 1m", "remembered = 1m"]),
        ("[enrollment]\ncommit_within = \"1m\"", ["enrollment.commit_within = 1m", "remembered = 1m"]),
        ("[agents]\ncommit_within = \"5m\"", ["agents.commit_within = 5m", "remembered = 1m"]),
        ("[api]\nrequest_timeout = \"2m\"", ["api.request_timeout = 2m", "remembered = 1m"]),
        ("[api]\nrequest_timeout = \"1s\"", ["raft.heartbeat = 4400ms", "api.request_timeout = 1s"]),
        ("[api]\nsend_within = \"119s\"", ["api.send_within = 119s", "= 2m"]),
        ("[agents]\nseen_interval = \"15m\"", ["agents.seen_interval = 15m", "agents.disconnection_time = 15m"]),
        ("[enrollment]\nmax_per_peer = 1000", ["enrollment.max_per_peer = 1000", "enrollment.max_in_flight = 999"]),
        ("[channel]\nmax_connections = 9", ["channel.max_strangers = 16384", "channel.max_connections = 9"]),
        (
            "[channel]\nlisten = \"[::]:1515\"\n[enrollment]\nlisten = \"[::]:1515\"",
            ["enrollment.listen", "channel.listen"],
        ),
        ("[api]\nlisten = [\"127.0.0.1:1516\"]", ["peers.listen = 0.0.0.0:1516", "api.listen = 127.0.0.1:1516"]),
        (
            "[https_agents]\nlisten = \"[::]:1517\"\n[api]\nlisten = [\"[::]:1517\"]",
            ["https_agents.listen", "api.listen"],
        ),
    ] {
        let message = error(more);
        assert!(keys.iter().all(|key| message.contains(key)), "{more}: {message}");
    }
}

#[test]
fn a_value_out_of_range_is_named() {
    for (more, key) in [
        ("[raft]\nchange_size = \"1KiB\"", "raft.change_size = 1KiB"),
        ("[raft]\nchange_size = \"33MiB\"", "raft.change_size = 33MiB"),
        ("[raft]\nproposals_in_flight = 0", "raft.proposals_in_flight = 0"),
        ("[api]\nlisten = []", "api.listen"),
        ("[api]\ncertificate = \"x\"", "api.key"),
        ("[enrollment]\nkey = \"x\"", "enrollment.certificate"),
        ("[channel]\nprotocol = []", "channel.protocol = []"),
        ("[https_agents]\nca = \"x\"", "https_agents.certificate is required"),
        ("[https_agents]\nprefix = \"wazuh\"", "https_agents.prefix = \"wazuh\""),
        ("[https_agents]\nmanager_sockets = \"/run/vd-http.sock\"", "expected the directory of the sockets"),
        ("[https_agents]\nmax_connections = 0", "https_agents.max_connections = 0"),
        ("[channel]\nconnection_overtake_time = \"61m\"", "channel.connection_overtake_time = 61m"),
        ("[channel]\nudp_backlog = \"1KiB\"", "channel.udp_backlog = 1KiB"),
        ("[channel]\nstrangers_backlog = \"1KiB\"", "channel.strangers_backlog = 1KiB"),
        ("[api]\ntoken_lifetime = \"1500ms\"", "api.token_lifetime = 1500ms"),
        ("[api]\nbalancers = [\"lb\", \"10.0.0.0/33\"]", "api.balancers = \"10.0.0.0/33\""),
        ("[enrollment]\npassword = \"ab\"", "enrollment.password"),
        ("[enrollment]\npassword = \"secret\"\npassword_file = \"x\"", "enrollment.password_file"),
        ("[enrollment]\nbalancers = [\"10.0.0\"]", "enrollment.balancers = \"10.0.0\""),
        ("[channel]\nbalancers = [\"10.0.0\"]", "channel.balancers = \"10.0.0\""),
        ("[https_agents]\nbalancers = [\"10.0.0\"]", "https_agents.balancers = \"10.0.0\""),
        ("[enrollment]\nssl_verify_host = true", "enrollment.ssl_agent_ca is required"),
        ("[enrollment]\npassword_block = \"0s\"", "enrollment.password_block = 0"),
        ("[enrollment]\nenrollments_window = \"0s\"", "enrollment.enrollments_window = 0"),
        ("[agents]\npushes_per_second = 0", "agents.pushes_per_second = 0"),
        ("[agents]\nrebalance_per_second = 0", "agents.rebalance_per_second = 0"),
        ("[agents]\nmanager_version = \"latest\"", "agents.manager_version = \"latest\""),
        ("[events]\nspool_size = \"1KiB\"", "events.spool_size = 1KiB"),
        ("[events]\nsocket = \"x\"\nanswers = \"x\"", "events.answers = /etc/muster/x"),
        ("[events]\nsocket = \"x\"\nengine_socket = \"x\"", "events.engine_socket = /etc/muster/x"),
        ("[stream]\naudit = \"x\"\nevents = \"x\"", "stream.events = /etc/muster/x"),
        ("[stream]\naudit = \"http://a:1\"", "stream.audit = \"http://a:1\": expected a path, or unix:"),
        ("[stream]\nevents = \"udp://a\"", "stream.events = \"udp://a\": expected HOST:PORT"),
        ("[stream]\nevents = \"tls://a:1\"", "stream.ca is required"),
        ("[stream]\nevents = \"tcp://a:1\"\nca = \"x\"", "tls:// is required with stream.ca"),
        ("[log]\nfilter = \"muster=lots\"", "log.filter = \"muster=lots\""),
        ("[upstream]\nuser = \"x\"", "upstream.url is required"),
        ("[upstream]\nurl = \"http://a\"", "upstream.url = [not shown]"),
        ("[upstream]\nurl = \"https://me:secret@a\"", "upstream.url = [not shown]"),
        ("[upstream]\nurl = \"https://a\"\nuser = \"x\"", "upstream.password_file is required"),
        ("[upstream]\nurl = \"https://a\"\nuser = \"x\"\npassword = \"x\"", "upstream.ca is required"),
        ("[upstream]\nurl = \"https://a\"\nca = \"x\"\npassword = \"x\"", "upstream.user is required"),
        ("[upstream]\ntimeout = \"0s\"", "upstream.timeout = 0"),
        ("[notify]\nagent_silent_after = \"59s\"", "notify.agent_silent_after = 59s"),
        ("[notify.group_silent_after]\n\"a b\" = \"1h\"", "notify.group_silent_after = \"a b\""),
        ("[[notify.webhooks]]\nname = \"mail\"\nurl = \"https://a\"\nformat = \"slack\"", "name = \"mail\""),
        ("[[notify.webhooks]]\nname = \"a\"\nurl = \"https://a\"", "notify.webhooks.secret_file is required"),
        ("[[notify.webhooks]]\nname = \"a\"\nurl = \"http://a/token\"", "notify.webhooks.url = [not shown]"),
        ("[[notify.webhooks]]\nname = \"a\"", "url or url_file is required"),
        ("[notify.mail]\nserver = \"a\"\nfrom = \"a@b\"\nto = [\"a@b\"]", "notify.mail.server = \"a\""),
        ("[notify.mail]\nserver = \"a:25\"\nfrom = \"a@b\"\nto = []", "notify.mail.to = []"),
        ("[notify.mail]\nserver = \"a:25\"\nfrom = \"a\"\nto = []", "notify.mail.from = \"a\""),
        (
            "[notify.mail]\nserver = \"a:25\"\nfrom = \"a@b\"\nto = [\"a@b\"]\nkinds = [\"x\"]",
            "notify.mail.kinds = \"x\": expected one of no_quorum, restored_node, ",
        ),
        (
            "[notify]\ndisk_space = \"512MiB\"\n[notify.mail]\nserver = \"a:25\"\nfrom = \"a@b\"\nto = [\"a@b\"]",
            "notify.disk_space = 512MiB must be more than raft.disk_reserve = 512MiB",
        ),
        (
            "[agents]\nseen_interval = \"2m\"\n[notify]\nagent_silent_after = \"3m\"\n\
             [notify.mail]\nserver = \"a:25\"\nfrom = \"a@b\"\nto = [\"a@b\"]",
            "notify.agent_silent_after = 3m must be at least twice agents.seen_interval = 4m",
        ),
        (
            "[agents]\nseen_interval = \"2m\"\n[notify.group_silent_after]\nservers = \"1m\"\n\
             [notify.mail]\nserver = \"a:25\"\nfrom = \"a@b\"\nto = [\"a@b\"]",
            "notify.group_silent_after = 1m must be at least twice agents.seen_interval = 4m",
        ),
    ] {
        let message = error(more);
        assert!(message.contains(key), "{more}: {message}");
    }
    for (from, to, key) in [
        ("name = \"node-1\"", "name = \"a b\"", "node.name"),
        ("id = \"muster\"", "id = \"Muster\"", "cluster.id"),
        ("address = \"192.0.2.1\"", "address = \"192.0.2.1:55000\"", "node.address"),
        ("id = 1\nname", "id = 4\nname", "node.id = 4"),
        ("{ id = 2,", "{ id = 1,", "cluster.members = id 1"),
        ("192.0.2.3:1516", "192.0.2.2:1516", "cluster.members = 192.0.2.2:1516"),
        ("192.0.2.3:1516", "192.0.2.3", "cluster.members = 192.0.2.3: expected HOST:PORT"),
        ("192.0.2.3:1516", "a,b:1516", "cluster.members = a,b:1516: expected HOST:PORT"),
        ("address = \"192.0.2.1\"", "address = \"a,b\"", "node.address"),
    ] {
        let message = parse(&MINIMAL.replace(from, to)).unwrap_err().to_string();
        assert!(message.contains(key), "{to}: {message}");
    }
}

#[test]
fn every_path_is_checked() {
    let optional = [
        ("api", "certificate", "key = \"a\""),
        ("api", "key", "certificate = \"a\""),
        ("enrollment", "certificate", "key = \"a\""),
        ("enrollment", "key", "certificate = \"a\""),
        ("enrollment", "ssl_agent_ca", ""),
        ("enrollment", "password_file", ""),
        ("events", "socket", ""),
        ("events", "answers", ""),
        ("events", "engine_socket", ""),
        ("stream", "audit", ""),
        ("stream", "ca", "audit = \"tls://a:1\""),
        ("upgrades", "directory", ""),
        ("upstream", "ca", "url = \"https://a\"\nuser = \"b\"\npassword = \"c\""),
        ("upstream", "password_file", "url = \"https://a\"\nuser = \"b\"\nca = \"c\""),
        ("notify.mail", "ca", "server = \"a:25\"\nfrom = \"a@b\"\nto = [\"a@b\"]"),
    ];
    for (path, cause) in [("", "expected a path"), ("~ops/x", "write the full path")] {
        for (table, key, others) in optional {
            let message = error(&format!("[{table}]\n{others}\n{key} = \"{path}\"\n"));
            assert!(message.starts_with(&format!("{table}.{key} = \"{path}\": {cause}")), "{message}");
        }
        for (key, old) in [
            ("node.data_dir", "/var/lib/muster"),
            ("peers.ca", "/etc/muster/ca.pem"),
            ("peers.certificate", "/etc/muster/node-1.pem"),
            ("peers.key", "/etc/muster/node-1.key"),
        ] {
            let message = parse(&MINIMAL.replace(old, path)).unwrap_err().to_string();
            assert!(message.starts_with(&format!("{key} = \"{path}\": {cause}")), "{message}");
        }
    }
    let home = std::env::home_dir().unwrap();
    assert_eq!(parse(&MINIMAL.replace("/var/lib/muster", "~/data")).unwrap().node.data_dir, home.join("data"));
}

#[test]
fn configuration_is_read_in_utf8_and_utf16() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = MINIMAL.replace('\n', "\r\n");
    let utf16 = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.clone().into_bytes(), format!("\u{feff}{text}").into_bytes(), utf16] {
        std::fs::write(file.path(), bytes).unwrap();
        assert_eq!(Config::load(file.path()).unwrap().node.address, "192.0.2.1");
    }
}

#[test]
fn secrets_are_not_shown() {
    let more = "[enrollment]\npassword = \"hunter2\"\n[users]\nwazuh_password = \"hunter2\"\n\
         [upstream]\nurl = \"https://a\"\nca = \"b\"\nuser = \"c\"\npassword = \"hunter2\"\n\
         [[notify.webhooks]]\nname = \"a\"\nurl = \"https://a/hunter2\"\nformat = \"slack\"\n";
    let config = parse(&format!("{MINIMAL}{more}")).unwrap();
    assert_eq!(config.enrollment.password.as_ref().map(Password::reveal), Some("hunter2"));
    for shown in [config.effective(), format!("{config:?}")] {
        assert!(!shown.contains("hunter2"), "{shown}");
        assert!(shown.contains("[secret]"), "{shown}");
    }
}

#[test]
fn relative_paths_resolve_against_the_config_file() {
    let config = parse(&MINIMAL.replace("/var/lib/muster", "data").replace("/etc/muster/ca.pem", "../ca.pem")).unwrap();
    assert_eq!(config.node.data_dir, Path::new("/etc/muster/data"));
    assert_eq!(config.peers.ca, Path::new("/etc/muster/../ca.pem"));
}

#[test]
fn reported_version_comes_from_the_configuration() {
    let config = parse(&format!("{MINIMAL}[agents]\nmanager_version = \"4.13.1\"")).unwrap();
    assert_eq!(config.agents.manager_version.to_string(), "v4.13.1");
}

#[test]
fn all_conflicting_timeouts_are_reported_at_once() {
    let text = format!("{}\n[raft]\nelection_max = \"20s\"\n", super::MINIMAL);
    let error = Config::parse(&text, Path::new("muster.toml")).unwrap_err().to_string();
    assert!(
        ["node.session_lease", "raft.read_deadline", "api.request_timeout"].iter().all(|key| error.contains(key)),
        "{error}"
    );
}
