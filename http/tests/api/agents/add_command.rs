//! The command that adds an agent. A real shell runs it against a stand-in for the machine.

mod machine;

use muster_http::{ApiConfig, EnrollmentCertificate, ManagerSettings};
use serde_json::{Value, json};

use crate::support::server::{Server, config, config_with};
use machine::Machine;

/// A password with all characters that a shell interprets.
const PASSWORD: &str = r#"a'b "c" $(touch owned) `id` \n ;&|!# END_OF_COMMAND"#;

/// Returns the configuration of a node with this port for agents, and the next one for enrollment.
fn node(port: u16, password: Option<&str>, root: Option<&str>) -> ApiConfig {
    let certificate = |root: &str| EnrollmentCertificate { root: root.to_owned(), hosts: vec!["127.0.0.1".to_owned()] };
    let manager = ManagerSettings {
        channel: ([0, 0, 0, 0], port).into(),
        enrollment: ([0, 0, 0, 0], port + 1).into(),
        enrollment_password: password.map(Into::into),
        enrollment_certificate: root.map(certificate).into(),
        ..ManagerSettings::default()
    };
    ApiConfig { manager, ..config() }
}

async fn get(server: &Server, query: &str) -> Value {
    let response = server.send(&format!("GET /v1/agents/add-command?{query}")).await;
    assert_eq!(response.status, 200, "{response:?}");
    response.json()
}

#[tokio::test]
async fn command_installs_enrolls_and_configures_all_nodes() {
    let server = Server::start_with(node(1514, Some(PASSWORD), Some("ROOT 1"))).await;
    let _other = server.start_other(node(1524, Some(PASSWORD), Some("ROOT 2"))).await;
    server.group("web").await;
    for (system, package, start) in [
        ("debian", "apt/pool/main/w/wazuh-agent/wazuh-agent_4.14.7-1_amd64.deb", "systemctl restart wazuh-agent"),
        ("rhel", "yum/wazuh-agent-4.14.7-1.x86_64.rpm", "systemctl restart wazuh-agent"),
        ("macos", "macos/wazuh-agent-4.14.7-1.intel64.pkg", "launchctl bootstrap system"),
    ] {
        let added =
            get(&server, &format!("system={system}&groups=web,default&name=web-01&include_password=true")).await;
        let machine = Machine::new(&[1525]);
        let output = machine.run(&added["command"]);
        assert!(output.status.success(), "{output:?}");
        let calls = machine.read("calls");
        assert!(
            calls.contains(&format!("https://packages.wazuh.com/4.x/{package}\n")) && calls.contains(start),
            "{calls}"
        );
        assert!(calls.contains("agent-auth -A web-01 -G web,default -m 127.0.0.1 -p 1515 -v "), "{calls}");
        assert_eq!(machine.read("enrolled"), format!("ROOT 2\n{PASSWORD}\n"), "the first node is down");
        assert!(!machine.has("ossec/etc/authd.pass") && !machine.has("owned"));
        machine.assert_servers(&[1514, 1524], "<agent_name>web-01</agent_name><groups>web,default</groups>");
    }
    server.stop().await;
}

#[tokio::test]
async fn second_run_changes_nothing_until_the_name_is_free() {
    let server = Server::start_with(node(1514, Some("secret"), None)).await;
    let machine = Machine::new(&[1515, 1525]);
    assert!(machine.run(&get(&server, "system=debian&include_password=true").await["command"]).status.success());
    machine.write("calls", "");
    machine.write("ossec/etc/authd.pass", "from the file\n");
    let again = get(&server, "system=debian&addresses=127.0.0.1:1524").await;

    // Nodes refuse the name of a connected agent.
    machine.write("name_is_taken", "yes");
    let output = machine.run(&again["command"]);
    assert!(!output.status.success() && !machine.read("calls").contains("systemctl"), "{output:?}");
    machine.assert_servers(&[1514], "");

    machine.write("name_is_taken", "");
    let output = machine.run(&again["command"]);
    assert!(output.status.success() && !machine.read("calls").contains("curl"), "{output:?}");
    assert_eq!([machine.read("enrolled"), machine.read("ossec/etc/authd.pass")], ["from the file\n"; 2]);
    machine.assert_servers(&[1524], "");
    server.stop().await;
}

#[tokio::test]
async fn failed_enrollment_changes_nothing_and_uses_no_unchecked_node() {
    let server = Server::start_with(node(1514, Some("secret"), Some("ROOT"))).await;
    let _other = server.start_other(node(1524, Some("secret"), None)).await;
    let machine = Machine::new(&[1525]);
    machine.install();
    machine.write("ossec/etc/authd.pass", "earlier\n");
    let output = machine.run(&get(&server, "system=debian&include_password=true").await["command"]);
    assert!(
        !output.status.success() && String::from_utf8_lossy(&output.stderr).contains("No node enrolled"),
        "{output:?}"
    );
    assert_eq!(machine.read("ossec/etc/ossec.conf"), machine::DEFAULT_CONFIGURATION);
    assert_eq!(machine.read("ossec/etc/authd.pass"), "earlier\n");
    server.stop().await;
}

#[tokio::test]
async fn password_is_included_only_on_request_and_with_permission() {
    let server = Server::start_with(node(1514, Some("top-secret"), None)).await;
    let token = server.user_with("ops", &[("allow", &["agent:create"], &["*:*:*"])]).await;
    let nobody = server.user_with("nobody", &[]).await;
    for system in ["debian", "rhel", "macos", "windows"] {
        let line = format!("GET /v1/agents/add-command?system={system}");
        assert!(!server.send(&line).await.text.contains("top-secret"));
        assert!(server.send(&format!("{line}&include_password=true")).await.text.contains("'top-secret'"));
        let limited = server.send_as(&token, &line).await.json();
        assert_eq!((&limited["password"], &limited["may_include_password"]), (&json!("prompt"), &json!(false)));
        assert_eq!(server.send_as(&token, &format!("{line}&include_password=true")).await.status, 403);
        assert_eq!(server.send_as(&nobody, &line).await.status, 403);
    }
    let audit = server.send("GET /v1/audit").await.text;
    assert!(audit.contains("read_enrollment_password") && !audit.contains("top-secret"), "{audit}");
    server.stop().await;
}

#[tokio::test]
async fn password_with_control_characters_is_not_included() {
    let server = Server::start_with(node(1514, Some("top\u{1b}secret"), None)).await;
    let response = server.send("GET /v1/agents/add-command?system=debian&include_password=true").await;
    assert_eq!(response.status, 409, "{response:?}");
    assert!(response.text.contains("control characters") && !response.text.contains("secret"), "{response:?}");
    assert_eq!(get(&server, "system=debian").await["password"], "prompt");
    server.stop().await;
}

#[tokio::test]
async fn silent_node_and_wrong_values_are_reported() {
    let server = Server::start().await;
    let added = get(&server, "system=windows").await;
    assert!(added["warnings"][0].as_str().unwrap().starts_with("node02 at 127.0.0.1 did not report"), "{added}");
    assert!(added["warnings"].to_string().contains("Give the agent a name"), "{added}");
    let named = get(&server, "system=windows&name=web-01").await["warnings"].to_string();
    assert!(named.contains("on loopback") && !named.contains("Give the agent a name"), "{named}");
    for query in [
        "",
        "system=aix",
        "system=debian&name=a%27b",
        "system=debian&groups=a%27b",
        "system=debian&addresses=a%27b",
        "system=debian&groups=missing",
    ] {
        assert_eq!(server.send(&format!("GET /v1/agents/add-command?{query}")).await.status, 400, "{query}");
    }
    server.stop().await;
}

#[tokio::test]
async fn name_and_groups_of_the_machine_stay_unless_given() {
    let server = Server::start_with(node(1514, Some("secret"), None)).await;
    let machine = Machine::new(&[1515]);
    machine.install();
    let enrollment = "<client>\n<enrollment>\n<agent_name>\n shop-db-01\n</agent_name>\n<groups>win, db</groups>\n\
                      <!-- <groups>old</groups>\n-->\n</enrollment>";
    let configuration = machine::DEFAULT_CONFIGURATION.replace("<client>", enrollment);
    machine.write("ossec/etc/ossec.conf", &configuration.replace('\n', "\r\n"));
    // Each run reads the file that the previous one wrote.
    for (query, options) in [
        ("", "-A shop-db-01 -G win,db"),
        ("&name=db-02", "-A db-02 -G win,db"),
        ("&groups=default", "-A db-02 -G default"),
    ] {
        let output =
            machine.run(&get(&server, &format!("system=debian&include_password=true{query}")).await["command"]);
        assert!(output.status.success(), "{output:?}");
        let calls = machine.read("calls");
        assert!(calls.contains(&format!("agent-auth {options} -m ")), "{calls}");
    }
    server.stop().await;
}

#[tokio::test]
async fn public_addresses_replace_those_of_the_nodes() {
    let agent_addresses = vec!["a.example".parse().unwrap(), "b.example:1524".parse().unwrap()];
    let console_nodes = vec!["https://a.example:55010".parse().unwrap()];
    let server = Server::start_with(config_with(|api| {
        api.agent_addresses = agent_addresses;
        api.console_nodes = console_nodes;
    }))
    .await;
    for (query, expected) in [
        ("", json!([["a.example", 1514, 1515], ["b.example", 1524, 1525]])),
        ("&addresses=lb.example:443:8443", json!([["lb.example", 443, 8443]])),
    ] {
        let added = get(&server, &format!("system=debian{query}")).await;
        let facts = |entry: &Value| json!([entry["address"], entry["port"], entry["enrollment_port"]]);
        assert_eq!(added["servers"].as_array().unwrap().iter().map(facts).collect::<Value>(), expected);
    }
    assert_eq!(server.send("GET /v1/cluster").await.json()["api_urls"], json!(["https://a.example:55010"]));
    server.stop().await;
}

#[tokio::test]
async fn floating_address_replaces_those_of_the_nodes() {
    let floating_addresses = vec![[192, 0, 2, 9].into()];
    let manager = ManagerSettings { floating_addresses, ..ManagerSettings::default() };
    let server = Server::start_with(ApiConfig { manager, ..config() }).await;
    for (query, expected) in [("", "192.0.2.9"), ("&addresses=lb.example", "lb.example")] {
        let added = get(&server, &format!("system=debian{query}")).await;
        let addresses = added["servers"].as_array().unwrap().iter().map(|entry| entry["address"].clone());
        assert_eq!(addresses.collect::<Value>(), json!([expected]));
    }
    server.stop().await;
}
