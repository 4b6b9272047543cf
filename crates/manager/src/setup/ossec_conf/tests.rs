use super::*;

const IDENTITY: Identity<'_> = Identity { cluster: "prod", node: "manager-2", random: 0xabc };

const WORKER: &str = "\
<ossec_config>
  <remote>
    <connection>secure</connection>
    <port>2514</port>
    <protocol>TCP, udp</protocol>
    <local_ip>192.0.2.2</local_ip>
    <queue_size>500000</queue_size>
    <agents><allow_higher_versions>yes</allow_higher_versions></agents>
  </remote>
</ossec_config>

<ossec_config>
  <global><agents_disconnection_time>600</agents_disconnection_time></global>
  <auth>
    <use_password>yes</use_password>
    <ssl_agent_ca>etc/agents.pem</ssl_agent_ca>
    <force>
      <disconnected_time enabled=\"no\">0</disconnected_time>
      <after_registration_time>120m</after_registration_time>
    </force>
  </auth>
  <cluster>
    <name>prod</name>
    <node_name>worker01</node_name>
    <node_type>worker</node_type>
    <key>00000000000000000000000000000001</key>
    <nodes>
      <node>192.0.2.1</node>
    </nodes>
  </cluster>
</ossec_config>
";

fn parse(text: impl AsRef<[u8]>) -> OssecConf {
    OssecConf::parse(&Home::new("/nowhere".into()), text.as_ref().to_vec()).unwrap()
}

fn ports() -> Ports {
    Ports::new(1516, [1514, 1515, 1518], None)
}

/// Returns the corrected file, and checks that it needs no further correction.
fn corrected(text: impl AsRef<[u8]>) -> Vec<u8> {
    let (bytes, corrections) = parse(text).correct(IDENTITY, ports()).unwrap();
    assert!(!corrections.is_empty());
    let again = parse(&bytes).correct(Identity { random: 1, ..IDENTITY }, ports()).unwrap();
    assert_eq!(again, (bytes.clone(), Vec::new()));
    bytes
}

fn corrected_text(text: &str) -> String {
    String::from_utf8(corrected(text)).unwrap()
}

fn settings(text: &str) -> Settings {
    let mut settings = Settings::default();
    parse(text).translate(&mut settings).unwrap();
    settings
}

#[test]
fn worker_becomes_a_master_on_loopback() {
    let file = parse(corrected(WORKER)).file;
    let [cluster, remote, auth] = ["cluster", "remote", "auth"].map(|name| file.sections(name).pop().unwrap());
    for (name, expected) in [
        ("node_name", "manager-2"),
        ("node_type", "master"),
        ("key", "00000000000000000000000000000001"),
        ("bind_addr", "127.0.0.1"),
        ("disabled", "no"),
    ] {
        assert_eq!(value(&cluster, name), Some(expected));
    }
    assert_eq!(value(cluster.last("nodes").unwrap(), "node"), Some("127.0.0.1"));
    assert!(is_syslog(&remote) && file.sections("remote").len() == 1);
    let [first, second] = [&cluster, &remote].map(|block| value(block, "port").unwrap().parse::<u16>().unwrap());
    // Another process can hold a port for a moment, so the order varies.
    assert!(1518 < first.min(second) && first != second, "{first}, {second}");
    assert_eq!((value(&auth, "disabled"), value(&auth, "use_password")), (Some("yes"), Some("yes")));
}

#[test]
fn options_become_settings_of_muster() {
    let settings = settings(WORKER);
    let expected = [
        r#"enrollment.listen = "0.0.0.0:1515""#,
        r#"enrollment.password_file = "/nowhere/etc/authd.pass""#,
        r#"enrollment.ssl_agent_ca = "/nowhere/etc/agents.pem""#,
        "enrollment.ssl_verify_host = false",
        "enrollment.use_source_ip = false",
        "enrollment.force.disconnected_time_enabled = false",
        r#"enrollment.force.after_registration_time = "2h""#,
        r#"channel.listen = "192.0.2.2:2514""#,
        r#"channel.protocol = ["tcp","udp"]"#,
        "agents.allow_higher_versions = true",
        r#"agents.disconnection_time = "10m""#,
    ];
    assert_eq!(settings.lines(), expected);
    assert!(settings.notes.iter().any(|note| note.contains("does not support <queue_size>")));
}

#[test]
fn closed_enrollment_stays_closed() {
    let secure = "<remote><connection>secure</connection></remote>";
    for (blocks, expected) in [
        (secure.to_owned(), "127.0.0.1:1515"),
        (format!("{secure}<auth><disabled>yes</disabled></auth>"), "127.0.0.1:1515"),
        (format!("{secure}<auth><remote_enrollment>no</remote_enrollment><port>99</port></auth>"), "127.0.0.1:99"),
        (format!("{secure}<auth><ipv6>yes</ipv6></auth>"), "[::]:1515"),
        ("<auth><disabled>yes</disabled></auth>".to_owned(), "0.0.0.0:1515"),
    ] {
        let lines = settings(&format!("<ossec_config>{blocks}</ossec_config>")).lines();
        assert_eq!(lines[0], format!("enrollment.listen = \"{expected}\""), "{blocks}");
    }
}

#[test]
fn old_force_options_are_translated() {
    let text = "<ossec_config><auth><force_insert>no</force_insert><force_time>90</force_time></auth></ossec_config>";
    let lines = settings(text).lines().join("\n");
    assert!(lines.contains("force.enabled = false\nenrollment.force.disconnected_time = \"90s\""), "{lines}");
}

#[test]
fn syslog_blocks_stay() {
    let syslog =
        "  <remote>\n    <connection>syslog</connection>\n    <allowed-ips>10.0.0.0/8</allowed-ips>\n  </remote>\n";
    let text = corrected_text(&WORKER.replacen("</ossec_config>", &format!("{syslog}</ossec_config>"), 1));
    assert!(text.starts_with(&format!("<ossec_config>\n{syslog}</ossec_config>")), "{text}");
    assert_eq!(text.matches("<remote>").count(), 1);
}

#[test]
fn syslog_on_a_port_of_muster_is_refused() {
    let block = |protocol| {
        let options = format!("<connection>syslog</connection><port>1514</port><protocol>{protocol}</protocol>");
        parse(format!("<ossec_config>\n<remote>{options}</remote>\n</ossec_config>")).correct(IDENTITY, ports())
    };
    assert!(block("tcp").unwrap_err().to_string().contains("line 2: syslog uses port 1514"));
    assert!(block("udp").is_ok());
}

#[test]
fn encoding_and_line_endings_are_preserved() {
    let windows = |text: &str| [b"\xef\xbb\xbf<!-- M\xfcller -->\r\n", text.replace('\n', "\r\n").as_bytes()].concat();
    let bytes = corrected(windows(WORKER));
    assert!(bytes.starts_with(&windows("<ossec_config>\n")));
    assert!(bytes.split_inclusive(|byte| *byte == b'\n').all(|line| line.ends_with(b"\r\n")));
}

#[test]
fn tags_in_comments_are_hidden_from_the_script() {
    let old = "<!-- <remote><connection>secure</connection></remote>\n<auth><port>1</port></auth> <cluster> -->\n";
    let text = WORKER.replace("<name>", "<!-- <disabled>yes</disabled> --><name>");
    let text = corrected_text(&format!("{old}{text}"));
    assert!(text.starts_with("<!-- <remote><connection>secure</connection></remote>\n<auth ><port>1</port></auth >"));
    for once in ["<auth>", "</auth>", "<cluster>", "</cluster>", "<disabled>yes"] {
        assert_eq!(text.matches(once).count(), 1, "{once}");
    }
}

#[test]
fn missing_and_repeated_blocks_are_corrected() {
    let text = corrected_text("<ossec_config><auth><port>1</port></auth><auth/></ossec_config>");
    assert!(text.contains("<auth>\n  <disabled>yes</disabled>\n</auth>") && !text.contains("<port>1<"), "{text}");
    assert!(text.contains("<key>00000000000000000000000000000abc</key>") && text.contains("syslog"), "{text}");
}

#[test]
fn haproxy_helper_is_disabled() {
    let helper = "<haproxy_helper><haproxy_disabled>no</haproxy_disabled></haproxy_helper></cluster>";
    let text = WORKER.replace("</cluster>", helper);
    assert!(corrected_text(&text).contains("<haproxy_disabled>yes<"));
    assert!(settings(&text).notes.iter().any(|note| note.contains("<haproxy_helper>")));
}

#[test]
fn errors_name_the_line() {
    let error = parse(WORKER.replace(">600<", ">soon<")).translate(&mut Settings::default()).unwrap_err().to_string();
    assert!(error.contains("ossec.conf: line 13: <agents_disconnection_time> is \"soon\""), "{error}");
    let error = OssecConf::parse(&Home::new("/".into()), b"<ossec_config>\n<auth>".to_vec()).unwrap_err();
    assert!(error.to_string().contains("line 2"), "{error}");
    let error = parse(WORKER).correct(Identity { cluster: "a<b", ..IDENTITY }, ports()).unwrap_err();
    assert!(error.to_string().contains("cluster.name"), "{error}");
}
