//! `/v1/config`. The commands are tested in `tests/tests/system/api/config.rs`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server};

const CONF: &str = "<agent_config>\n  <labels><label key=\"a\">ü</label></labels>\n</agent_config>\n";

/// A small directory with all parts.
const FILES: [(&str, &str); 7] = [
    ("muster-config.toml", "format = 1\n"),
    ("groups.toml", "[web]\nrule = \"name~web\"\ntime_zone = \"Europe/Berlin\"\nwindows = [\"Mon-Fri 22:00-02:00\"]\n"),
    ("policies.toml", "[read]\neffect = \"allow\"\nactions = [\"agent:read\"]\nresources = [\"agent:group:web\"]\n"),
    ("roles.toml", "[ops]\npolicies = [\"read\"]\n"),
    ("retention.toml", "[web]\ndisconnected_for = \"30d\"\n"),
    ("groups/web/agent.conf", CONF),
    ("ruleset/rules/a.xml", "<group name=\"a,\">\n</group>\n"),
];

/// Returns a request for [`FILES`] with these additions and replacements, in an encoding.
fn encoded(changes: &[(&str, &str)], encode: fn(&str) -> Vec<u8>) -> Value {
    let kept = FILES.iter().filter(|(path, _)| changes.iter().all(|(other, _)| other != path));
    let file = |(path, text): &(&str, &str)| json!({"path": path, "content_base64": STANDARD.encode(encode(text))});
    json!({"files": kept.map(file).chain(changes.iter().map(file)).collect::<Vec<_>>()})
}

fn request(changes: &[(&str, &str)]) -> Value {
    encoded(changes, |text| text.as_bytes().to_vec())
}

fn with(mut request: Value, key: &str, value: Value) -> Value {
    request[key] = value;
    request
}

async fn plan(server: &Server, request: &Value) -> Value {
    let response = server.send_json("POST /v1/config/plan", request.clone()).await;
    assert_eq!(response.status, 200, "{response:?}");
    response.json()
}

async fn apply_plan(server: &Server, request: &Value, plan: &Value) -> ApiResponse {
    server.send_json("POST /v1/config/apply", with(request.clone(), "plan", plan["id"].clone())).await
}

async fn apply(server: &Server, request: &Value) -> Value {
    let planned = plan(server, request).await;
    let response = apply_plan(server, request, &planned).await;
    assert_eq!(response.status, 200, "{planned} {response:?}");
    response.json()
}

fn listed(changes: &Value) -> Vec<String> {
    let line = |change: &Value| ["action", "kind", "name"].map(|key| change[key].as_str().unwrap()).join(" ");
    changes.as_array().unwrap().iter().map(line).collect()
}

#[tokio::test]
async fn usual_forms_of_the_files_have_one_plan() {
    let server = Server::start().await;
    let forms: [fn(&str) -> Vec<u8>; 4] = [
        |text| text.replace('\n', "\r\n").into_bytes(),
        |text| format!("\u{feff}{text}").into_bytes(),
        |text| text.trim_end().as_bytes().to_vec(),
        |text| format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ];
    let others =
        [("groups/web/agent.conf~", "a"), ("groups/web/.DS_Store", "a"), (".git/HEAD", "a"), ("README.md", "a")];
    let plain = plan(&server, &request(&[])).await;
    assert_eq!(listed(&plain["changes"]).len(), 6, "{plain}");
    for form in forms {
        assert_eq!(plan(&server, &encoded(&others, form)).await, plain);
    }
    assert_eq!(apply_plan(&server, &encoded(&others, forms[3]), &plain).await.json()["changes"], 6);
    assert_eq!(server.send("GET /groups/web/files/agent.conf?raw=true").await.text, CONF);
    for form in forms {
        assert_eq!(plan(&server, &encoded(&[], form)).await["changes"], json!([]));
    }
    assert_eq!(apply_plan(&server, &request(&[]), &plain).await.json()["changes"], 0, "a repeated request");
    server.stop().await;
}

#[tokio::test]
async fn mistakes_are_reported_with_file_and_line() {
    let server = Server::start().await;
    let disabled = "<agent_config>\n<syscheck>\n<disabled>true</disabled></syscheck></agent_config>";
    let twins =
        "[a]\neffect = 'deny'\nactions = []\nresources = []\n[read]\neffect = 'deny'\nactions = []\nresources = []";
    for (file, text, line, message) in [
        ("muster-config.toml", "format = 1\nparts = ['role']", json!(2), "did you mean roles?"),
        ("muster-config.toml", "format = 1\nexclude = ['groups/*.key']", json!(2), "patterns are not supported"),
        ("muster-config.toml", "format = 2", json!(1), "only format 1"),
        ("groups.toml", "[web]\n\nrules = 'a'", json!(3), "unknown key rules (did you mean rule?)"),
        ("groups.toml", "[web]\nrule = 'status=active'", json!(2), "cannot use 'status'"),
        ("groups.toml", "[web]\ntime_zone = 'UTC'\nwindows = [\n'Mon 1-2',\n'Mox 1-2']", json!(5), "windows: "),
        ("groups.toml", "[web]\nsoak = '1m'", json!(2), "add requires_staging = true"),
        ("groups.toml", "[web]\n[web.eu]", json!(2), "needs quotes"),
        ("groups.toml", "[web]\nrule\u{a0}= 'a'", json!(2), "a non-ASCII space or quote"),
        ("groups.toml", "[web]\nrule = name", json!(2), "not valid TOML"),
        ("policies.toml", "[read]\neffect = 'alow'\nactions = []\nresources = []", json!(2), "\"allow\" or \"deny\""),
        ("policies.toml", twins, json!(5), "(step +policy:read)"),
        ("roles.toml", "[ops]\npolicies = [\n'raed']", json!(3), "no such policy: raed (did you mean read?)"),
        ("roles.toml", "\n[readonly]\npolicies = []", json!(2), "built in"),
        ("retention.toml", "[web]\ndisconnected_for = 30", json!(2), "a duration with a unit"),
        ("retention.toml", "[wbe]", json!(1), "no such group: wbe (did you mean web?)"),
        ("groups/web/agent.conf", disabled, json!(3), "use 'yes' or 'no'"),
        ("groups/web/agent.conf", "", Value::Null, "the file is empty"),
        ("groups/web/a.bin", "\u{1}\0\0", Value::Null, "NUL bytes"),
        ("groups/wbe/a", "a", Value::Null, "no table [wbe]"),
        ("ruleset/rules/a.xml", "<group>\n<rule>\n</group>", json!(3), "does not close 'rule'"),
        ("ruleset/rule/a.xml", "a", Value::Null, "not a path in the ruleset"),
    ] {
        let found = plan(&server, &request(&[(file, text)])).await;
        let error = &found["errors"][0];
        assert_eq!((&error["file"], &error["line"], &found["id"]), (&json!(file), &line, &Value::Null), "{found}");
        assert!(error["message"].as_str().unwrap().contains(message), "{found}");
    }
    let rejected = request(&[("groups/web/agent.conf", disabled)]);
    assert_eq!(apply_plan(&server, &rejected, &json!({"id": "0-0"})).await.status, 400);
    assert!(plan(&server, &with(rejected, "force", json!(true))).await["id"].is_string());
    let large = plan(&server, &request(&[("roles.toml", &"#".repeat((4 << 20) + 1))])).await;
    assert_eq!(large["errors"][0]["message"], "the file is larger than 4 MiB");
    server.stop().await;
}

#[tokio::test]
async fn only_the_reviewed_plan_is_applied() {
    let server = Server::start().await;
    let files = request(&[]);
    let reviewed = plan(&server, &files).await;
    let other = apply_plan(&server, &request(&[("groups/web/a", "a")]), &reviewed).await;
    assert!(other.status == 409 && other.text.contains("the files or the prune option have changed"), "{other:?}");
    server.silent("web1", 1).await;
    assert_eq!(plan(&server, &files).await["id"], reviewed["id"], "agents do not count");
    server.group("db").await;
    let late = apply_plan(&server, &files, &reviewed).await;
    assert!(late.status == 409 && late.text.contains("has changed since the plan"), "{late:?}");
    assert_eq!(server.view().await.control.groups().count(), 2);
    server.stop().await;
}

#[tokio::test]
async fn deletions_need_prune() {
    let server = Server::start().await;
    apply(&server, &request(&[("groups/web/key", "a"), ("groups/web/old", "a"), ("ruleset/lists/a", "a:b")])).await;
    server.group("db").await;
    // The policy gets another name, which it can have only after the deletion.
    let renamed = FILES[2].1.replace("[read]", "[view]");
    let manifest = ("muster-config.toml", "format = 1\nexclude = ['groups/web/key']");
    let fewer = [manifest, ("roles.toml", ""), ("retention.toml", "")];
    let kept = plan(&server, &request(&fewer)).await;
    assert_eq!((listed(&kept["changes"]).len(), listed(&kept["unmanaged"]).len()), (0, 5), "{kept}");
    let pruned = with(request(&[&fewer[..], &[("policies.toml", renamed.as_str())]].concat()), "prune", json!(true));
    let protects = ("muster-config.toml", "format = 1\nexclude = ['groups/db']");
    let refused = plan(&server, &with(request(&[protects]), "prune", json!(true))).await;
    assert!(
        refused["errors"].to_string().contains("groups/db/agent.conf would be deleted with its group"),
        "{refused}"
    );
    let expected = [
        "delete group db",
        "delete group_file web/old",
        "delete policy read",
        "create policy view",
        "delete role ops",
        "delete retention web",
        "delete ruleset_file lists/a",
    ];
    assert_eq!(listed(&plan(&server, &pruned).await["changes"]), expected);
    apply(&server, &pruned).await;
    assert_eq!(plan(&server, &pruned).await["changes"], json!([]));
    assert_eq!(server.send("GET /groups/web/files/key?raw=true").await.text, "a\n");
    server.stop().await;
}

#[tokio::test]
async fn files_of_a_group_that_requires_staging_are_rolled_out() {
    let server = Server::start().await;
    let staged = ("groups.toml", "[web]\nrequires_staging = true");
    // The member comes first. Otherwise the next tick would start a rollout of the group's untested files.
    apply(&server, &request(&[("groups.toml", "[web]")])).await;
    let agent = server.active("web1", 1, "Wazuh v4.14.7").await;
    server.assign(agent, "web").await;
    assert_eq!(apply(&server, &request(&[staged])).await["staged_groups"], json!([]));
    let changed = with(request(&[staged, ("groups/web/a", "a")]), "message", json!("commit 1"));
    assert_eq!(apply(&server, &changed).await["staged_groups"], json!(["web"]));
    let (control, web) = (server.view().await.control, "web".parse().unwrap());
    assert_eq!(control.staged_version(&web).unwrap().message.as_ref().unwrap().as_str(), "commit 1");
    assert_eq!(control.files().of(&web).count(), 1, "the other agents keep the former files");
    assert_eq!(plan(&server, &changed).await["changes"], json!([]));
    let next = plan(&server, &request(&[staged, ("groups/web/a", "b")])).await;
    assert_eq!((&next["id"], &next["errors"][0]["file"]), (&Value::Null, &json!("groups/web")), "{next}");
    server.stop().await;
}

#[tokio::test]
async fn reader_gets_a_plan_but_cannot_apply_it() {
    let server = Server::start().await;
    let reader = server.user_with("reader", &[("allow", &["group:read"], &["group:id:web", "group:id:*"])]).await;
    let of_web = server.user_with("of-web", &[("allow", &["group:read"], &["group:id:web"])]).await;
    let groups = request(&[("muster-config.toml", "format = 1\nparts = ['groups']")]);
    assert_eq!(server.send_json_as(&reader, "POST /v1/config/plan", request(&[])).await.status, 403);
    assert_eq!(server.send_json_as(&of_web, "POST /v1/config/plan", groups.clone()).await.status, 403);
    assert_eq!(server.send_as(&reader, "GET /v1/config/export").await.status, 403);
    assert_eq!(server.send_as(&reader, "GET /v1/config/export?only=groups").await.status, 200);
    let found = server.send_json_as(&reader, "POST /v1/config/plan", groups.clone()).await.json();
    assert!(found["warnings"].to_string().contains("group:create"), "{found}");
    let reviewed = with(groups.clone(), "plan", found["id"].clone());
    assert_eq!(server.send_json_as(&reader, "POST /v1/config/apply", reviewed).await.status, 403);
    assert_eq!(apply_plan(&server, &groups, &found).await.json()["changes"], 2, "another user applies the same plan");
    server.stop().await;
}

#[tokio::test]
async fn secret_is_neither_exported_nor_shown() {
    let server = Server::start().await;
    let files = request(&[("groups/web/cloud.xml", "<secret_key>hunter2</secret_key>")]);
    assert!(!plan(&server, &files).await.to_string().contains("hunter2"));
    apply(&server, &files).await;
    let archive = server.send("GET /v1/config/export").await.text;
    assert!(!archive.contains("hunter2") && archive.contains("    \"groups/web/cloud.xml\",\n"));
    assert!(server.send("GET /v1/config/export?secrets=true").await.text.contains("hunter2"));
    server.stop().await;
}
