//! Effect of single options on agents, as Wazuh 4.14.7 shows it.

use muster_wazuh::agent_conf::{AgentConf, Findings, MAX_FINDINGS, Severity, is_empty_file};

fn check(conf: &str) -> Findings {
    AgentConf::parse(conf.as_bytes()).unwrap_or_else(|error| panic!("{conf}: {error}")).check()
}

/// Checks sections in a block of their own.
fn expect(severity: Option<Severity>, sections: &[&str]) {
    for section in sections {
        let findings = check(&format!("<agent_config>{section}</agent_config>"));
        assert_eq!(findings.worst(), severity, "{section}: {findings:?}");
    }
}

/// Checks options of one section, between the given texts.
fn expect_options(severity: Option<Severity>, start: &str, options: &[&str], end: &str) {
    let sections: Vec<String> = options.iter().map(|option| format!("{start}{option}{end}")).collect();
    expect(severity, &sections.iter().map(String::as_str).collect::<Vec<_>>());
}

const SYSLOG: &str = "<localfile><log_format>syslog</log_format><location>/a</location>";

#[test]
fn localfile_options_are_checked() {
    expect(
        None,
        &[
            "<localfile><LOG_FORMAT>multi-line : 3 lines</LOG_FORMAT><location>/a</location></localfile>",
            "<localfile><log_format>x</log_format></localfile>".replace('x', "journald").as_str(),
            "<localfile><log_format>command</log_format><command>id</command><frequency>daily</frequency></localfile>",
            "<localfile><log_format>multi-line-regex</log_format><location>/a</location><multiline_regex match=\"end\" \
         timeout=\"5\">^a</multiline_regex></localfile>",
        ],
    );
    expect(
        Some(Severity::Rejected),
        &[
            "<localfile/>",
            "<localfile><log_format>command</log_format><location>/a</location></localfile>",
            "<localfile><log_format>syslog</log_format></localfile>",
            "<localfile><log_format>multi-line-regex</log_format><location>/a</location></localfile>",
        ],
    );
    expect_options(
        None,
        SYSLOG,
        &[
            "",
            "<frequency/>",
            "<reconnect_time>5s</reconnect_time>",
            "<age>1d</age>",
            "<only-future-events max-size=\"2G\">no</only-future-events>",
            "<ignore type=\"osregex\">\\p(</ignore>",
            "<Restrict>a|b</Restrict>",
            "<label key=\"a\"/>",
            "<target>agent</target>",
        ],
        "</localfile>",
    );
    expect_options(
        Some(Severity::Ignored),
        SYSLOG,
        &[
            "<only-future-events>maybe</only-future-events>",
            "<only-future-events max-size=\"3G\">no</only-future-events>",
            "<reconnect_time>0</reconnect_time>",
            "<reconnect_time>abc</reconnect_time>",
            "<reconnect_time>-1</reconnect_time>",
            "<ignore type=\"glob\">a</ignore>",
            "<filter field=\"a\">b</filter>",
            "<multiline_regex>a</multiline_regex>",
            "<query><QueryList/></query>",
            "<out_format colour=\"red\">a</out_format>",
        ],
        "</localfile>",
    );
    expect_options(
        Some(Severity::Rejected),
        SYSLOG,
        &[
            "<Location>/b</Location>",
            "<reconnect_time>5</reconnect_time>",
            "<reconnect_time>5x</reconnect_time>",
            "<age>0</age>",
            "<ignore kind=\"pcre2\">a</ignore>",
            "<restrict>*.log</restrict>",
            "<label>a</label>",
            "<label key=\"\">a</label>",
            "<ignore_binaries>1</ignore_binaries>",
            "<colour>red</colour>",
        ],
        "</localfile>",
    );
}

#[test]
fn syscheck_options_are_checked() {
    expect_options(
        None,
        "<syscheck>",
        &[
            "",
            "<frequency/>",
            "<scan_day>weekdays</scan_day>",
            "<process_priority>-20</process_priority>",
            "<auto_ignore>x</auto_ignore>",
            "<ignore type=\"sregex\" x=\"y\">a</ignore>",
            "<file_limit><colour>red</colour></file_limit>",
            "<diff><file_size><limit>50MB</limit></file_size></diff>",
            "<directories recursion_level=\"320\" tags=\"a\">/a</directories>",
        ],
        "</syscheck>",
    );
    expect_options(
        Some(Severity::Ignored),
        "<syscheck>",
        &[
            "<Disabled>yes</Disabled>",
            "<max_eps>1000001</max_eps>",
            "<database>tape</database>",
            "<synchronization><interval>1.5h</interval></synchronization>",
            "<diff><file_size><limit>10B</limit></file_size></diff>",
            "<directories recursion_level=\"321\">/a</directories>",
            &format!("<directories>/a{}</directories>", ",/b".repeat(64)),
        ],
        "</syscheck>",
    );
    expect_options(
        Some(Severity::Rejected),
        "<syscheck>",
        &[
            "<frequency>12h</frequency>",
            "<scan_day>!monday</scan_day>",
            "<process_priority>20</process_priority>",
            "<ignore x=\"y\" type=\"sregex\">a</ignore>",
            "<file_limit><entries>many</entries></file_limit>",
            "<whodata><colour>red</colour></whodata>",
            "<whodata><provider>kernel</provider></whodata>",
        ],
        "</syscheck>",
    );
    expect(
        Some(Severity::Crash),
        &[
            "<syscheck><allow_remote_prefilter_cmd>no</allow_remote_prefilter_cmd><disabled>no</disabled></syscheck>",
            "<syscheck><allow_remote_prefilter_cmd/></syscheck>",
        ],
    );
}

#[test]
fn some_options_concern_only_windows() {
    for (os, expected) in [
        ("", Some(Severity::RejectedBySome)),
        ("os=\"Windows Server 2019\"", Some(Severity::RejectedBySome)),
        ("os=\"!Linux\"", Some(Severity::RejectedBySome)),
        ("os=\"Linux\"", None),
        ("os=\"^Linux|Darwin\"", None),
    ] {
        for section in [
            "<syscheck><whodata><queue_size>20</queue_size></whodata></syscheck>",
            "<syscheck><windows_registry arch=\"16bit\">HKEY_LOCAL_MACHINE\\a</windows_registry></syscheck>",
            "<rootcheck><check_winapps>1</check_winapps></rootcheck>",
            "<wodle name=\"syscollector\"><hotfixes>1</hotfixes></wodle>",
            "<fluent-forward><enabled>yes</enabled></fluent-forward>",
        ] {
            assert_eq!(
                check(&format!("<agent_config {os}>{section}</agent_config>")).worst(),
                expected,
                "{os} {section}"
            );
        }
    }
}

#[test]
fn modules_and_other_sections_are_checked() {
    expect(
        None,
        &[
            "<rootcheck/>",
            "<client_buffer><length>100000</length><disable>no</disable></client_buffer>",
            "<socket><name>a</name><location>/a</location><mode>TCP</mode></socket>",
            "<sca><interval>1M</interval><day>31</day><time>9:5</time></sca>",
            "<wodle name=\"osquery\"><pack name=\"a\">/a</pack></wodle>",
            "<wodle name=\"open-scap\"><content type=\"oval\" path=\"a\"><oval-id>a</oval-id></content></wodle>",
            "<wodle name=\"aws-s3\"><bucket type=\"cloudtrail\"><name>a</name></bucket></wodle>",
            "<github><api_auth><org_name>a</org_name><api_token>b</api_token></api_auth></github>",
            "<var><anything/></var>",
        ],
    );
    expect(
        Some(Severity::Ignored),
        &[
            "<client><force_reconnect_interval>soon</force_reconnect_interval></client>",
            "<labels><label key=\"_a\">b</label></labels>",
            "<wodle name=\"osquery\"><colour>red</colour></wodle>",
            "<wodle name=\"syscollector\"><synchronization><colour>red</colour></synchronization></wodle>",
            "<agent-upgrade><enabled>no</enabled></agent-upgrade>",
        ],
    );
    expect(
        Some(Severity::RejectedByWazuh5),
        &[
            "<indexer/>",
            "<global><white_list>10.0.0.1</white_list></global>",
            "<cluster><disabled>yes</disabled></cluster>",
        ],
    );
    expect(
        Some(Severity::Rejected),
        &[
            "<client/>",
            "<client_buffer><queue_size/></client_buffer>",
            "<labels><label key=\"a\" hidden=\"1\">b</label></labels>",
            "<socket><name>agent</name><location>/a</location></socket>",
            "<socket><name>a</name></socket>",
            "<sca><day>1</day><wday>monday</wday></sca>",
            "<sca><interval>08m</interval></sca>",
            "<sca><policies><policy/></policies></sca>",
            "<wodle kind=\"a\" name=\"command\"><command>a</command></wodle>",
            "<wodle name=\"syscollector\"><interval>1w</interval></wodle>",
            "<wodle name=\"syscollector\"><ports some=\"yes\">yes</ports></wodle>",
            "<wodle name=\"open-scap\"><content type=\"oval\" path=\"a\"><cpe>a</cpe></content></wodle>",
            "<wodle name=\"aws-s3\"><disabled>yes</disabled></wodle>",
            "<wodle name=\"azure-logs\"><graph/></wodle>",
            "<office365><enabled>no</enabled></office365>",
            "<remote_upgrade/>",
            "<agent_config><syscheck/></agent_config>",
        ],
    );
    // The attributes behind `var` are invisible too, so this section has no name.
    expect(Some(Severity::Crash), &["<wodle/>", "<wodle var=\"a\" name=\"command\"><command>a</command></wodle>"]);
}

#[test]
fn a_message_names_the_line_the_value_and_the_next_step() {
    let findings = check("<agent_config>\n <syscheck>\n  <disabled>true</disabled>\n </syscheck>\n</agent_config>");
    let expected = "line 3, syscheck/disabled: 'true' is not valid: use 'yes' or 'no' (agents reject the whole file)";
    assert_eq!(findings.list()[0].to_string(), expected);
    for (conf, expected) in [
        (
            "<agent_config>\n<a>C:\\</a>\n</agent_config>",
            "line 2: the backslash before '</a>' makes the end tag a text: ",
        ),
        ("<agent_config>\n<a b>c</a>\n</agent_config>", "line 2: the attribute 'b' has no value: write b=\"...\""),
        ("<agent_config>\n<!-- a\n", "line 2: the comment does not end: add '-->'"),
        ("<agent_config>\n\n", "line 1: 'agent_config' is not closed: add '</agent_config>'"),
    ] {
        let error = AgentConf::parse(conf.as_bytes()).expect_err(conf).to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn findings_above_the_limit_are_counted() {
    let wrong = "<syscheck><colour>red</colour></syscheck>".repeat(MAX_FINDINGS + 7);
    let findings = check(&format!("<agent_config>{wrong}<wodle/></agent_config>"));
    assert_eq!(findings.list().len(), MAX_FINDINGS + 1);
    let report = findings.report(Severity::Ignored, usize::MAX);
    assert_eq!((report.len(), report.last().map(String::as_str)), (MAX_FINDINGS + 2, Some("7 more")));
    let report = findings.report(Severity::Ignored, 1);
    assert_eq!(report, [findings.list()[0].to_string(), format!("{} more", MAX_FINDINGS + 7)]);
    assert_eq!(findings.report(Severity::Rejected, 1), [findings.list()[MAX_FINDINGS].to_string()]);
    assert_eq!(findings.worst(), Some(Severity::Crash));
    assert!(!findings.accepted());
}

#[test]
fn text_that_agents_skip_is_reported() {
    let findings = check("<!DOCTYPE a>\n<agent_config><sysmon/></agent_config>\n<!-- end -->\n");
    assert_eq!(findings.worst(), Some(Severity::Ignored));
    assert!(findings.list()[0].message.contains("ends in line 3"), "{findings:?}");
}

#[test]
fn a_no_break_space_is_named_with_its_line() {
    let conf = |label: &str| format!("<agent_config>\n<labels>\n{label}\n</labels>\n</agent_config>\n");
    for label in [
        "<label\u{a0}key=\"site\">north</label>",
        "<label key=\u{a0}\"site\">north</label>",
        "<label key=\"site\"\u{a0}hidden=\"no\">north</label>",
        "<label key=\"site\">north</label\u{a0}>",
    ] {
        let text = conf(label);
        let latin_1: Vec<u8> = text.chars().map(|character| u8::try_from(character).unwrap()).collect();
        for bytes in [text.as_bytes(), &latin_1] {
            let error = AgentConf::parse(bytes).unwrap_err().to_string();
            assert!(error.starts_with("line 3: a tag contains a no-break space (U+00A0)"), "{label}: {error}");
        }
    }
    let other = AgentConf::parse(conf("<label key=\"a\u{a0}b\">\u{a0}à</labl>").as_bytes()).unwrap_err().to_string();
    assert!(other.contains("'</labl>' does not close"), "values may contain it: {other}");
    let value = check("<agent_config><syscheck><disabled>no\u{a0}</disabled></syscheck></agent_config>");
    assert!(value.list()[0].message.contains(r"'no\u{a0}'"), "{value:?}");
}

#[test]
fn utf_16_is_named() {
    for mark in ["\u{feff}", ""] {
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes: Vec<u8> =
                format!("{mark}<agent_config>\r\n</agent_config>\r\n").encode_utf16().flat_map(unit).collect();
            let error = AgentConf::parse(&bytes).unwrap_err().to_string();
            assert!(error.starts_with("line 1: the file is in UTF-16"), "{error}");
        }
    }
}

#[test]
fn byte_order_mark_and_white_space_are_an_empty_file() {
    for empty in [&b""[..], b" \t\r\n", b"\xef\xbb\xbf", b"\xef\xbb\xbf\r\n", b"\xff\xfe", b"\xff\xfe\r\0\n\0", b"\0\0"]
    {
        assert!(is_empty_file(empty), "{empty:?}");
    }
    for other in [&b"<agent_config/>"[..], b"\xff\xfe<\0", b" \xe4"] {
        assert!(!is_empty_file(other), "{other:?}");
    }
}
