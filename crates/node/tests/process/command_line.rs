//! The commands for daily work, as a user runs them: with a node, simulated agents and a login.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::{Value, json};

use crate::mock_api::{MockApi, items_response};
use crate::program::{Running, Single, muster, only_line, read, signal, wait_for};
use crate::user::{User, start_agents};

#[test]
fn saved_login_works_for_all_commands_with_one_node() {
    let single = Single::new();
    let node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    assert!(user.error("agents list", 64).contains("muster login"));

    user.log_in();
    let login = single.directory.path().join("config/muster/login.toml");
    assert_eq!(fs::metadata(&login).expect("a file").permissions().mode() & 0o777, 0o600);
    let passwords: toml::Table = read(&single.data_dir().join("passwords.toml")).parse().expect("passwords");
    assert!(!read(&login).contains(passwords["wazuh"].as_str().expect("a password")));

    // The token is enough for the next commands.
    fs::write(&login, read(&login).replace("passwords.toml", "nowhere")).expect("a file");
    assert!(user.output("users list").contains("administrator"));
    assert!(user.output("cluster status").contains("node-1"));

    // Another address needs a password, although it is the same node.
    let other = format!("agents list --api https://localhost:{}", single.port(0));
    assert!(user.error(&other, 64).contains("which is not part of the stored login"));
    let stored = read(&login);
    let values: toml::Table = stored.parse().expect("a login");
    fs::write(&login, stored.replace(values["token"].as_str().expect("a token"), "expired")).expect("a file");
    assert!(user.error("agents list", 64).contains("the login has expired"));
    fs::write(&login, &stored).expect("a file");

    // A copy of the file is of no use after the logout.
    user.output("logout");
    fs::write(&login, stored).expect("a file");
    assert!(user.error("agents list", 64).contains("the login has expired"));

    drop(node);
    assert!(user.error("agents list", 69).contains("none of the 2 nodes is reachable"));
    user.output("logout");
    user.error("agents list", 64);
}

#[test]
fn a_failed_connection_is_explained_with_the_next_step() {
    let single = Single::new();
    single.certify("other");
    let pair = "[api]\ncertificate = \"one/node-1.pem\"\nkey = \"one/node-1.key\"\n";
    let config = read(Path::new(&single.config("one", ""))).replace("[api]\n", pair);
    let _node = single.start(&single.write(&config));
    single.serves();
    let plain = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
    let plain_port = plain.local_addr().expect("an address").port();
    std::thread::spawn(move || {
        for mut stream in plain.incoming().flatten() {
            _ = stream.read(&mut [0; 4096]);
            _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
        }
    });
    let user = User(&single);
    let port = single.port(0);
    for (host, port, ca, cause) in [
        ("127.0.0.1", port, "other/ca.pem", "was not signed by the CA in --ca other/ca.pem: set --ca"),
        ("localhost", port, "one/ca.pem", "is not for this host, but for 127.0.0.1: use"),
        ("127.0.0.1", plain_port, "one/ca.pem", "does not use TLS: check host and port"),
        ("127.0.0.1", 1, "one/ca.pem", "connection refused by https://127.0.0.1:1: check"),
    ] {
        let url = format!("https://{host}:{port}");
        let files = format!("--ca {ca} --password-file data/passwords.toml");
        let error = user.error(&format!("agents list --api {url} {files}"), 69);
        assert!(error.contains(&url) && error.contains(cause) && error.lines().count() == 1, "{error}");
    }
    let files = "--ca one/ca.pem --password-file data/passwords.toml";
    user.output(&format!("agents list --api https://127.0.0.1:{port} {files}"));
}

#[test]
#[ignore = "slow"]
fn agents_are_found_restarted_assigned_and_removed() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    let agents = start_agents(&user, 3);
    assert!(user.output("agents show 1").contains(" is connected to node-1, and sent its last keepalive at "));

    assert!(user.error("agents restart", 64).contains("no agents selected"));
    assert!(user.error("agents restart --all", 64).contains("restart 3 agents: set --yes"));
    let dry_run = user.output("agents restart --all --dry-run");
    assert!(
        dry_run.starts_with("would restart 3 agents\nID   NAME\n001  ") && dry_run.lines().count() == 5,
        "{dry_run}"
    );
    assert_eq!(user.output("agents restart --all --percent 50 --dry-run -o name"), "001\n002\n");
    let upgrade = user.run("agents upgrade --all --yes");
    assert!(upgrade.status.success(), "{upgrade:?}");
    let skipped = String::from_utf8_lossy(&upgrade.stderr);
    assert_eq!(skipped.matches("has this version").count(), 3, "{skipped}");
    assert!(skipped.ends_with("\nalready up to date: 3 agents\n"), "{skipped}");
    assert_eq!(user.output("commands list -o name"), "");
    let restart = user.run("agents restart --all --yes --canary 1");
    assert!(restart.status.success(), "{restart:?}");
    let shown = String::from_utf8_lossy(&restart.stderr);
    assert!(shown.contains(": restart 3 agents\n") && shown.contains("finished: 3 confirmed"), "{restart:?}");
    let commands: Value = serde_json::from_str(&user.output("commands list -o json")).expect("JSON");
    assert_eq!((&commands[0]["kind"], &commands[0]["deliveries"]), (&"restart".into(), &3.into()));
    let number = user.output("commands list -o name");
    user.output(&format!("commands show {} --follow", number.trim()));
    user.output("agents reconnect 3");
    let newest = user.run("commands list --limit 1 --sort id");
    assert!(String::from_utf8_lossy(&newest.stderr).contains("only the newest 1 of 2 commands"), "{newest:?}");

    assert!(
        user.error("agents remove -q name=all --yes", 1).contains("at character 1 of q: name=all would be ignored")
    );
    assert!(user.error("agents list -q foo=1", 1).contains("at character 1 of q: 'foo'"));
    user.output("groups create web");
    user.output("agents assign 1 2 --to web --yes");
    assert_eq!(user.output("agents list --group web -o name").lines().count(), 2);
    assert!(user.error("agents assign 2 --from web --to web", 64).contains("the same group"));
    user.output("agents assign 2 --from web");
    assert_eq!(user.output("agents list --group web -o name").lines().count(), 1);
    user.output("groups create db");
    user.output("agents assign 1 --to db");
    user.output("agents assign 1 --from web --to db"); // the agent is already in the new group
    assert_eq!(user.output("agents list --group web -o name").lines().count(), 0);

    assert!(user.error("agents remove 3", 64).contains("remove 1 agent: set --yes"));
    user.output("agents remove 3 --yes");
    assert!(user.error("agents show 3", 1).contains("no such agent"));

    signal(agents.child.id(), "INT");
    wait_for("disconnected agent", || {
        let text = user.output("agents show 1");
        (text.contains(" has been disconnected since ") && text.contains("the agent shut down")).then_some(())
    });
    assert!(user.error("agents restart 1", 1).contains("no agent can restart now: 001: "));

    let waiting = user.json("agents restart 1 --wait-for-offline --no-wait")["command"].clone();
    assert_eq!(user.json(&format!("commands cancel {waiting}"))["outcome"], "cancelled");
    assert_eq!(
        user.json(&format!("commands show {waiting}"))["deliveries"][0]["name"],
        user.json("agents list 1")[0]["name"]
    );
    assert!(user.error(&format!("commands retry {waiting}"), 1).contains("has no failed agents to retry"));
    assert_eq!(user.json(&format!("commands retry {waiting} --cancelled --no-wait"))["targets"], 1);
    assert!(
        user.output("agents add-command --group db --name new").contains("agent_name 'new'; identify G groups 'db'")
    );
}

#[test]
fn no_command_acts_on_an_ambiguous_agent() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    let fleet = [(1001, "db-main"), (1002, "1001"), (1003, "33333"), (1004, "web"), (1005, "WEB"), (1006, "null")];
    let keys: String = fleet.iter().map(|(id, name)| format!("{id} {name} any {id:064}\n")).collect();
    fs::write(single.directory.path().join("fleet.keys"), keys).expect("a file");
    user.output("import --client-keys fleet.keys");
    user.output("groups create g");
    user.output("agents assign name:1001 WEB --to g --yes");

    let both = "write id:1001 for the agent named db-main, or id:1002 for the agent named 1001";
    for line in [
        "remove 1001 --yes",
        "remove 1001 --dry-run",
        "remove 1001 --group g --yes",
        "restart 1001",
        "reconnect 1001",
        "upgrade 1001",
        "migrate 1001 --to v5.0.0",
        "assign 1001 --to g",
        "approve 1001",
        "rename 1001 other",
        "show 1001",
        "list 1001",
        "watch 1001",
    ] {
        assert_eq!(user.error(&format!("agents {line}"), 1), format!("muster: 1001 is ambiguous: {both}\n"), "{line}");
    }
    assert!(user.error("agents remove Web --yes", 1).contains("Web is ambiguous"));
    assert!(user.error("agents remove web --group g --yes", 1).contains("the filters: web"));
    assert_eq!(user.output("agents list -o name").lines().count(), fleet.len());

    assert_eq!(user.output("agents show name:33333 -o name"), "1003\n");
    assert_eq!(user.output("agents list \u{feff}db-main\r web\r name:null -o name"), "1001\n1004\n1006\n");
    assert_eq!(user.output("agents list id:1002 --group g -o name"), "1002\n");

    let named = "ID    NAME\n1001  db-main\n";
    assert_eq!(user.output("agents remove id:1001 --dry-run"), format!("would remove 1 agent\n{named}"));
    assert!(user.error("agents remove id:1001", 64).starts_with(named));
    assert!(user.error("agents assign db-main web --from default --to g", 64).contains("from default to g: set --yes"));
    assert!(user.error("agents restart db-main", 1).starts_with("SKIPPED  NAME     REASON\n1001     db-main  "));
    assert!(user.error("agents assign db-main --from g", 1).contains("SKIPPED  NAME     REASON\n1001     db-main  "));
    let policy = "agents retention set all --never-connected 1d";
    assert!(user.output(&format!("{policy} --dry-run")).contains("db-main"));
    assert!(user.error(policy, 64).starts_with(named));
    user.output("agents remove name:1001 --yes");
    assert_eq!(user.output("agents list 1001 -o name"), "1001\n");
}

#[test]
fn a_dry_run_names_the_skipped_agent_and_the_reason() {
    let api = MockApi::start(|request| {
        let agents = json!([{ "id": "001", "name": "aix-01" }, { "id": "002", "name": "pop-01" }]);
        let failed = json!([{ "error": { "code": 1819, "message": "There are no packages" }, "id": ["001"] }]);
        let dry_run = json!({
            "targets": 1, "connected": 1, "nodes": [], "groups": [], "versions": [], "systems": [],
            "total_failed_items": 1, "failed_items": failed, "index": 7,
        });
        (
            200,
            if request.starts_with("GET /agents") { items_response(&agents, &json!([])) } else { dry_run.to_string() },
        )
    });
    let output = api.run("agents upgrade aix-01 pop-01 --dry-run");
    let expected = "would upgrade 1 agent; 1 other cannot receive the command now\n\
                    ID   NAME\n002  pop-01\n\
                    SKIPPED  NAME    REASON\n001      aix-01  There are no packages\n";
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{output:?}");
}

#[test]
fn output_escapes_terminal_control_characters() {
    const TEXT: &str = "a\u{1b}[2J\u{7f}\u{9b}\u{202e}\u{2067}\rb";
    let agents = json!([{ "id": "001", "name": "web", "os": { "name": TEXT }, "version": "\u{202e}1v" }]);
    let response = items_response(&agents, &json!([]));
    let api = MockApi::start(move |request| match request.starts_with("GET /agents") {
        true => (200, response.clone()),
        false => (400, json!({ "detail": TEXT }).to_string()),
    });
    for line in ["agents list", "agents list -o json", "agents list -o yaml", "groups list", "agents list a\u{9b}\rb"] {
        let output = api.run(line);
        let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
        assert!(text.chars().all(|sign| matches!(sign, ' '..='~' | '\n' | '\u{fffd}')), "{line}: {text:?}");
        assert!(text.contains('b'), "{line}: {text:?}");
    }
    let listed: Value = serde_json::from_slice(&api.run("agents list -o json").stdout).expect("JSON");
    assert_eq!(listed, agents);
}

#[test]
fn agent_conf_is_converted_and_never_erased() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    let write = |name: &str, content: &[u8]| fs::write(single.directory.path().join(name), content).expect("a file");
    let conf = "<agent_config>\r\n<labels><label key=\"site\">K\u{f6}ln</label></labels>\r\n</agent_config>\r\n";
    write("utf-16.conf", &format!("\u{feff}{conf}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>());
    assert!(user.output("groups check utf-16.conf").ends_with("agents accept this file\n"));
    write("ports.yml", b"variables:\n  $port: 22\n");
    write(
        "sca.conf",
        b"<agent_config><sca><policies><policy>etc/shared/ports.yml</policy></policies></sca></agent_config>",
    );
    assert!(user.output("groups check sca.conf").ends_with("but it may stop one of their daemons\n"));
    user.output("groups configure default utf-16.conf");
    for empty in [&b""[..], b" \r\n", b"\xef\xbb\xbf", b"\xff\xfe\r\0\n\0", b"{\"title\": \"Unauthorized\"}"] {
        write("empty.conf", empty);
        assert!(user.error("groups configure default empty.conf", 1).contains("empty.conf: the file is empty"));
        assert!(user.output("groups check empty.conf").contains("the file is empty"));
    }
    assert_eq!(user.output("groups show default agent.conf"), conf);

    // A manager can have an empty file, and files that are not in UTF-8.
    let binary = b"\xef\xbb\xbf\x1b[2J\xf6\r";
    fs::create_dir_all(single.directory.path().join("shared/old")).expect("a directory");
    write("shared/old/agent.conf", b"");
    write("shared/old/data.bin", binary);
    write("fleet.keys", format!("001 web any {:064}\n", 1).as_bytes());
    user.output("import --client-keys fleet.keys --groups shared");
    assert_eq!(user.output("groups show old agent.conf"), "");
    assert_eq!(user.run("groups show old data.bin").stdout, binary);
}

#[test]
fn partial_failure_reports_the_number_of_changed_agents() {
    let agents: Vec<Value> = (1..=4_001).map(|id| json!({ "id": format!("{id:0>3}"), "name": "web" })).collect();
    let changed: Vec<&Value> = agents[1..].iter().map(|agent| &agent["id"]).collect();
    let [all, changed] = [json!(agents), json!(changed)].map(|items| items_response(&items, &json!([])));
    let api = MockApi::start(move |request| match request.split_once("agents_list=") {
        None => (200, all.clone()),
        Some((_, ids)) if ids.contains(',') => (200, changed.clone()),
        Some(_) => (403, json!({ "detail": "permission denied" }).to_string()),
    });
    let output = api.run("agents remove --all --yes");
    let messages = String::from_utf8(output.stderr).expect("UTF-8");
    assert_eq!(output.status.code(), Some(1), "{messages}");
    let error = messages.lines().last().expect("an error");
    assert_eq!(error, "muster: removed: 4000 of 4001 agents before this error: permission denied");
}

#[test]
fn wait_for_a_node_reports_its_address_and_state() {
    let members = json!({ "set_at": 7, "leader": 1, "feature_level": 3, "changing": false, "members": [
        { "node_id": 2, "peer_address": "192.0.2.2:1516", "voter": true, "leader": false, "last_contact_ms": 0,
          "connected_agents": 5 },
        { "node_id": 4, "peer_address": "192.0.2.4:1516", "voter": false, "leader": false, "last_contact_ms": null },
    ] });
    let api = MockApi::start(move |_| (200, members.to_string()));
    let is_silent = "timeout: node 4 at 192.0.2.4:1516: no contact with the leader";
    for (line, error) in [
        ("add --node 4 --peer-address 192.0.2.4:1516", is_silent),
        ("promote --node 4", is_silent),
        ("replace --old 2 --new 4 --peer-address 192.0.2.4:1516 --yes", is_silent),
        ("drain --node 2", "timeout: node 2 at 192.0.2.2:1516: 5 agents remaining"),
    ] {
        let output = api.run(&format!("cluster {line} --timeout 1s"));
        let messages = String::from_utf8(output.stderr).expect("UTF-8");
        assert_eq!(output.status.code(), Some(1), "{line}: {messages}");
        assert!(messages.ends_with(&format!("muster: {error}\n")), "{line}: {messages}");
    }
}

#[test]
fn groups_and_users_are_changed_and_the_changes_are_visible() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    let path = |name: &str| single.directory.path().join(name);

    let events =
        user.command("events --kind group -o json").stdout(File::create(path("events")).expect("a file")).spawn();
    let _events = Running { child: events.expect("the program starts") };
    let mut count = 0;
    wait_for("event", || {
        count += 1; // the events begin when the connection is open
        user.output(&format!("groups create group-{count}"));
        read(&path("events")).contains("\"event\":\"group\"").then_some(())
    });

    let conf = |format: &str| {
        format!(
            "<agent_config>\n<localfile>\n<log_format>{format}</log_format>\n<location>/a</location>\n</localfile>\n</agent_config>\n"
        )
    };
    fs::write(path("agent.conf"), conf("syslogg")).expect("a file");
    assert!(user.error("groups configure group-1 agent.conf", 65).contains("line 3"));
    fs::write(path("agent.conf"), conf("syslog")).expect("a file");
    user.output("groups configure group-1 agent.conf");
    assert_eq!(user.output("groups show group-1 agent.conf"), conf("syslog"));
    fs::write(path("agent.conf"), conf("syslog").replace(">/a<", ">/a&amp;b<")).expect("a file");
    user.output("groups configure group-1 agent.conf");
    let decoded = conf("syslog").replace(">/a<", ">/a&b<");
    assert_eq!(user.output("groups show group-1 agent.conf"), decoded, "agents do not decode it");
    assert!(user.output("groups show group-1").contains("agent.conf"));
    assert!(user.error("groups remove group-1", 64).contains("remove group-1 and unassign 0 agents: set --yes"));
    user.output("groups remove group-1 --yes");
    assert!(!user.output("groups list -o name").lines().any(|name| name == "group-1"));

    fs::write(path("new-password"), "Secret.123\n").expect("a file");
    fs::set_permissions(path("new-password"), PermissionsExt::from_mode(0o600)).expect("its permissions");
    user.output("users create auditor --role readonly --new-password-file new-password");
    assert!(user.output("users list").lines().any(|line| line.contains("auditor") && line.contains("readonly")));
    let own = "--user auditor --password-file new-password";
    assert!(user.output(&format!("groups list {own} -o name")).contains("default"));
    user.error(&format!("groups create other {own}"), 1);
    assert!(user.output("audit --by wazuh --since 2020-01-01").contains("group-1"));
    let changes =
        user.command("audit --since 1h -o json --object").arg("user auditor").output().expect("the program runs");
    let changes: Value = serde_json::from_slice(&changes.stdout).expect("JSON");
    assert_eq!(changes.as_array().map(Vec::len), Some(2), "creation and role: {changes}");
    assert!(user.error("users remove auditor", 64).contains("remove the user auditor: set --yes"));
    user.output("users remove auditor --yes");
    assert!(!user.output("users list -o name").contains("auditor"));

    // `docs/operations/runbook.md`, section "An administrator password is lost".
    let cluster = format!("--api https://127.0.0.1:{} --ca data/tls/api.pem", single.port(0));
    let list = |file: &str| format!("groups list {cluster} --user wazuh --password-file {file}");
    user.output(&list("data/passwords.toml"));
    let other = "--user wazuh-wui --password-file data/passwords.toml";
    user.output(&format!("users set-password wazuh --new-password-file new-password {cluster} {other}"));
    user.output(&list("new-password"));
    assert!(user.error(&list("data/passwords.toml"), 1).contains("wrong password for wazuh"));

    fs::write(path("third-password"), "Third-horse-9\n").expect("a file");
    fs::set_permissions(path("third-password"), PermissionsExt::from_mode(0o600)).expect("its permissions");
    let login = |file: &str| format!("{cluster} --user wazuh --password-file {file}");
    user.output(&format!("api-keys create deploy --allow agent:read {}", login("new-password")));
    let change = format!("users change-password --new-password-file third-password {}", login("new-password"));
    assert!(user.error(&change, 1).contains("your API keys: deploy"));
    user.output(&format!("{change} --revoke-api-keys"));
    assert!(!user.output(&format!("api-keys list {}", login("third-password"))).contains("deploy"));
}

#[test]
fn events_report_an_outage_once_and_continue_after_it() {
    let single = Single::new();
    let config = single.config("one", "");
    let node = single.start(&config);
    single.serves();
    let user = User(&single);
    user.log_in();
    let path = |name: &str| single.directory.path().join(name);
    let url = format!("https://127.0.0.1:{}", single.port(0));
    let line = format!("events --kind group --api {url} --ca data/tls/api.pem --password-file data/passwords.toml");
    let mut events = user.command(&line);
    events.stdout(File::create(path("events")).expect("a file"));
    events.stderr(File::create(path("messages")).expect("a file"));
    let _events = Running { child: events.spawn().expect("the program starts") };
    let mut count = 0;
    let mut wait_for_event = || {
        let before = read(&path("events")).lines().count();
        wait_for("event", || {
            count += 1; // the events begin when the connection is open
            user.output(&format!("groups create group-{count}"));
            (read(&path("events")).lines().count() > before).then_some(())
        });
    };
    wait_for_event();

    drop(node);
    let outage = format!("event stream interrupted, retrying: connection refused by {url}");
    wait_for("report of the outage", || read(&path("messages")).contains(&outage).then_some(()));
    let _node = single.start(&config);
    wait_for("report of its end", || read(&path("messages")).contains("event stream resumed\n").then_some(()));
    wait_for_event();
    assert_eq!(read(&path("messages")).matches("retrying").count(), 1, "{}", read(&path("messages")));
}

#[test]
fn completion_and_man_pages_describe_all_commands() {
    let directory = tempfile::tempdir().expect("a directory");
    for shell in ["bash", "zsh", "fish"] {
        let output = muster().args(["completion", shell]).output().expect("the program runs");
        let text = String::from_utf8(output.stdout).expect("UTF-8");
        assert!(text.contains("reconnect") && text.contains("max-in-flight"), "{shell}");
    }
    let output = muster().arg("man-pages").arg(directory.path()).output().expect("the program runs");
    assert!(output.status.success(), "{output:?}");
    assert!(read(&directory.path().join("muster-agents-restart.1")).contains("canary"));
    let nowhere = muster().args(["man-pages", "/nowhere"]).output().expect("the program runs");
    assert!(only_line(&nowhere).contains("cannot write /nowhere"));
}

#[test]
fn open_counts_of_the_audit_log_outlast_a_kill() {
    let single = Single::new();
    let config = single.config("one", "");
    let node = single.start(&config);
    single.serves();
    let user = User(&single);
    user.log_in();
    let file = single.data_dir().join("pending-audit-records");
    let logins = || {
        let records = user.json("audit --action login --by wazuh");
        records.as_array().expect("records").iter().filter_map(|record| record["count"].as_u64()).sum::<u64>()
    };
    wait_for("record of the first login", || (logins() == 1 && !file.exists()).then_some(()));
    user.log_in(); // the node only counts this login, and would record the count after an hour
    wait_for("stored count", || file.exists().then_some(()));
    assert_eq!(logins(), 1);
    drop(node);
    let _node = single.start(&config);
    single.serves();
    wait_for("record of the count", || (logins() == 2).then_some(()));
}

#[test]
fn the_audit_log_of_cluster_and_file_is_verified() {
    let single = Single::new();
    let path = |name: &str| single.directory.path().join(name);
    let stream = format!("[stream]\naudit = {:?}\n", path("audit.json"));
    let _node = single.start(&single.config("one", &stream));
    single.serves();
    let user = User(&single);
    user.log_in();
    wait_for("record of the login", || user.output("audit --by wazuh").contains("wazuh logged in.").then_some(()));
    user.output("groups create db");
    drop(start_agents(&user, 1));
    user.output("agents assign 1 --to db");
    user.output("agents remove --group db --yes");
    assert!(user.output("audit --action remove_agents --selector group --result done").contains("127.0.0.1"));
    assert!(user.output("audit --sort user").contains("  wazuh created the group db.\n"));
    assert!(user.output("audit -o csv").contains(",wazuh,create_group,db,"));
    let exported: Vec<Value> = serde_json::from_str(&user.output("audit -o json")).expect("JSON");
    fs::write(path("exported.json"), exported.iter().map(|record| record.to_string() + "\n").collect::<String>())
        .expect("a file");
    assert!(user.output("audit verify exported.json").starts_with("intact"));
    assert!(user.error("audit retention --days 30", 64).contains("set --yes"));
    assert!(user.output("audit retention --days 365").starts_with("days: 365\nsize: 128 MiB\n"));

    let checked = user.output("audit verify");
    let anchor = checked.trim_end().rsplit(' ').next().expect("an anchor");
    let verify = |file: &str| format!("audit verify {file} --from 1 --anchor {anchor}");
    wait_for("all records in the file", || user.run(&verify("audit.json")).status.success().then_some(()));
    fs::write(path("changed.json"), read(&path("audit.json")).replace("\"db\"", "\"web\"")).expect("a file");
    assert!(user.error(&verify("changed.json"), 65).contains(" was changed: its content does not have its hash"));
    assert!(user.error(&verify("missing.json"), 1).contains("cannot read missing.json"));
}

#[test]
fn list_of_offline_agents_says_why_and_since_when() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    user.write("client.keys", &format!("001 web-01 any {}\n", "7".repeat(64)));
    user.output("import --client-keys client.keys");
    let table = user.output("agents list --status disconnected,never_connected");
    let header: Vec<&str> = table.lines().take(1).flat_map(str::split_whitespace).collect();
    assert_eq!(header, ["ID", "NAME", "ADDRESS", "STATUS", "NODE", "SINCE", "REASON"]);
    assert!(table.ends_with(" UTC  it has never connected\n"), "{table}");
    assert!(!user.output("agents list").contains("REASON"));
}

#[test]
fn refused_password_comes_with_the_rules() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    for password in ["short", "only-lower-case"] {
        user.write("weak", password);
        let error = user.error("users create alice --new-password-file weak", 1);
        assert!(
            error.contains("8 to 64 characters, with a lower-case letter, an upper-case letter, a digit"),
            "{error}"
        );
    }
}
