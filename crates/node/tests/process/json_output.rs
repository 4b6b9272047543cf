//! Results of commands at a real node, read from `-o json`.

use serde_json::{Value, json};

use crate::program::Single;
use crate::user::{User, start_agents};

fn conf(site: &str) -> String {
    format!("<agent_config>\n<labels><label key=\"site\">{site}</label></labels>\n</agent_config>\n")
}

#[test]
fn a_change_of_a_group_is_undone_after_its_difference() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    assert_eq!(user.json("groups create web db"), json!({ "created": ["web", "db"] }));
    assert!(user.error("groups undo web", 1).contains("nothing to undo"));
    for site in ["old", "new"] {
        user.write("agent.conf", &conf(site));
        assert_eq!(user.json("groups check agent.conf"), json!({ "accepted": true, "findings": [] }));
        user.json("groups configure web agent.conf");
    }
    let question = user.error("groups undo web", 64);
    assert!(question.contains("\n-<labels><label key=\"site\">new<") && question.contains("set --yes"), "{question}");
    let change = user.json("groups undo web --dry-run")["change"]["index"].clone();
    assert_eq!(user.json("groups changes web")[0]["index"], change);
    assert_eq!(user.json("groups show web agent.conf")["content"], conf("new"));
    user.json(&format!("groups undo --change {change} --yes"));
    assert_eq!(user.output("groups show web agent.conf"), conf("old"));
    assert!(user.error(&format!("groups undo --change {change} --yes"), 1).contains("nothing to undo"));

    for content in ["one\n", "two\n"] {
        user.write("policy", content);
        user.json("groups put-file web sca/web.yml policy");
    }
    assert!(user.json("groups undo web --yes")["diff"].as_str().expect("a text").ends_with("-two\n+one\n"));
    assert!(user.error("groups remove-file web sca/wbe.yml --yes", 1).contains("(did you mean sca/web.yml?)"));
    user.json("groups remove-file web sca/web.yml --yes");
    assert!(!user.output("groups show web").contains("web.yml"));
    let refusal = user.error("groups undo web --yes", 1);
    assert!(refusal.contains("would not revert sca/web.yml"), "{refusal}");
    assert_eq!(user.output("groups show web agent.conf"), conf("old"), "the earlier change stays");

    user.json("agents register web-01");
    user.json("agents assign web-01 --to web");
    user.json("agents assign web-01 --to db --only");
    assert_eq!(user.json("agents list")[0]["group"], json!(["db"]));
    assert!(user.json("groups undo db --yes")["diff"].as_str().expect("a text").starts_with("-group db\n"));
    assert_eq!(user.output("agents list --group web -o name"), "001\n");
}

#[test]
fn agents_and_nodes_are_named_in_any_way_and_typos_refused() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    let _agents = start_agents(&user, 2);
    for node in ["1", "node-1"] {
        assert_eq!(user.output(&format!("agents list --node {node} --sort -id -o name")), "002\n001\n");
        assert_eq!(user.json(&format!("cluster drain --undo --node {node}"))["leader"], 1);
        assert!(user.json(&format!("cluster logs --node {node} --limit 1"))[0]["description"].is_string());
    }
    for line in ["agents list --node", "agents restart --node", "cluster drain --node", "cluster remove --node"] {
        let error = user.error(&format!("{line} nod-1"), 1);
        assert!(error.ends_with("(did you mean node-1?); members: 1 (node-1)\n"), "{line}: {error}");
    }
    for line in [
        "agents list --group",
        "agents assign 1 --to",
        "agents add-command --group",
        "groups show",
        "agents retention show",
    ] {
        let error = user.error(&format!("{line} defualt"), 1);
        assert!(error.ends_with("(did you mean default?); known: default\n"), "{line}: {error}");
    }
    let registered = user.json("agents register printer");
    assert_eq!(user.json("agents key printer"), registered);
    let csv = user.output("agents list --sort -id -o csv");
    assert!(csv.starts_with("ID,NAME,ADDRESS,STATUS,NODE,VERSION,SYSTEM,GROUPS\r\n003,printer,"), "{csv}");
    assert_eq!(user.output("agents labels --contains absent -o csv"), "KEY,VALUE,AGENTS\r\n");
    let warning = String::from_utf8(user.run("audit --action enrol_agent").stderr).expect("UTF-8");
    assert!(warning.contains("(did you mean enroll_agent?)"), "{warning}");
    assert!(user.error("agents show pritner", 1).ends_with("no such agent: pritner (did you mean printer?)\n"));

    assert!(user.json("agents config 1 agent client")["client"].is_object());
    assert!(user.json("agents stats 1").is_object());
    assert_eq!(user.json("agents respond 1 --command !firewall-drop --yes")["agents"][0]["id"], "001");
    assert_eq!(user.json("agents deliveries 1").as_array().map(Vec::len), Some(1));
    let printer = json!([{ "id": "003", "name": "printer" }]);
    assert_eq!(
        user.json("agents remove printer --dry-run"),
        json!({ "dry_run": true, "agents": printer, "skipped": [] })
    );

    // A command that fails for an agent still prints its result.
    let failed = user.run("agents respond printer --command !firewall-drop --yes -o json");
    let result: Value = serde_json::from_slice(&failed.stdout).expect("JSON");
    assert_eq!((failed.status.code(), &result["skipped"][0]["name"]), (Some(1), &json!("printer")));
}

#[test]
fn agent_gets_a_chosen_id_and_key_and_a_custom_package() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    let _agents = start_agents(&user, 1);
    let key = "a1".repeat(32);
    user.write("key", &format!("{key}\n"));
    assert_eq!(user.json("agents register printer --id 042 --key-file key")["id"], "042");
    user.error("agents register printer --id 043", 1);
    assert_eq!(user.json("agents key printer")["id"], "042");

    assert!(user.error("agents upgrade-custom 1 --package /tmp/a.wpk --yes", 64).contains("not a path"));
    user.error("agents upgrade-custom 1 --package missing.wpk --yes", 1);
    let upgrade = user.json("agents upgrade-custom 1 --package a.wpk --yes --no-wait");
    assert!(upgrade["agents"][0]["id"] == "001" && upgrade["commands"][0].is_u64(), "{upgrade}");
    assert_eq!(user.json("commands list")[0]["kind"], "upgrade");
}

#[test]
fn standard_output_has_only_the_document() {
    let single = Single::new();
    let config = single.config("one", "");
    let _node = single.start(&config);
    single.serves();
    let user = User(&single);
    user.log_in();
    user.write("fleet.keys", &format!("001 web any {:064}\n", 1));
    for (line, pointer, expected) in [
        ("cluster status", "/members/0/name", json!("node-1")),
        ("cluster check-config", "/total_failed_items", json!(0)),
        ("cluster daemons --node 1", "/wazuh-remoted", json!("running")),
        ("cluster stats --node 1", "/0/name", json!("wazuh-remoted")),
        ("cluster show-config --node 1", "/path", json!("ossec.conf")),
        ("import --client-keys fleet.keys", "/agents/new", json!(1)),
        ("export --client-keys out.keys", "/client_keys/agents", json!(1)),
        ("agents rename web db", "/name", json!("db")),
        ("agents approve db", "/agents/0/id", json!("001")),
        ("agents retention set all --never-connected 30d", "/policy/never_connected_for", json!("30d")),
        ("agents retention remove all", "/error", json!(0)),
        ("snapshot save saved --unencrypted", "/agents", json!(1)),
        ("snapshot inspect saved", "/cluster", json!("one")),
        ("audit retention", "/days", json!(90)),
        ("audit verify", "/intact", json!(true)),
        ("ruleset pull rules", "/written", json!(0)),
        ("certs server --host a", "/key", json!("./server.key")),
        (&format!("health --config {config}"), "/ready", json!(true)),
        ("logout", "/logged_out", json!(true)),
    ] {
        assert_eq!(user.json(line).pointer(pointer), Some(&expected), "{line}");
    }
}
