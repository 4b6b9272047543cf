//! Commands for staged changes and the history of groups, at a real node with simulated agents.

use serde_json::{Value, json};

use crate::program::Single;
use crate::user::{User, start_agents};

const GOOD: &str = "<agent_config>\n<labels><label key=\"site\">new</label></labels>\n</agent_config>\n";

const REJECTED: &str = "<agent_config>\n<!-- simulated agents reject this -->\n</agent_config>\n";

#[test]
#[ignore = "slow"]
fn exit_code_tells_a_rollback_from_success() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    let _agents = start_agents(&user, 2);
    user.write("good", GOOD);
    user.write("rejected", REJECTED);

    assert!(user.error("groups staging default --soak 1s", 64).contains("set --require"));
    assert_eq!(user.json("groups staging default --require --canary 2 --soak 1s")["rollout"]["soak_seconds"], 1);
    let preview = user.output("groups configure default good --dry-run");
    assert!(preview.starts_with("would roll out the change to 2 agents in default\n--- a/agent.conf"), "{preview}");
    assert!(preview.contains("\naffected: 2 agents, 2 connected ("), "{preview}");
    assert!(user.error("groups configure default good", 64).contains("set --yes"));
    let staged = user.json("groups configure default good --yes -m move");
    assert_eq!(staged["result"]["command"]["outcome"], "succeeded", "{staged}");

    let failed = user.run("groups configure default rejected --yes -o json");
    let error = String::from_utf8_lossy(&failed.stderr);
    assert_eq!(failed.status.code(), Some(65), "{error}");
    assert!(error.contains("files_rejected") && error.contains("was rolled back, because a canary failed"), "{error}");
    let result: Value = serde_json::from_slice(&failed.stdout).expect("JSON");
    let (command, version) = (&result["command"], &result["version"]);
    let shown = user.output(&format!("commands show {command}"));
    assert!(
        ["rolled back: ", "\nreceived the new files: ", "  received, "].iter().all(|it| shown.contains(it)),
        "{shown}"
    );
    user.error(&format!("commands show {command} --follow"), 65);
    assert_eq!(user.output("groups show default agent.conf"), GOOD);
    assert_eq!(user.output(&format!("groups show default agent.conf --version {version}")), REJECTED);
    assert!(user.output(&format!("groups diff default {version}")).contains("\n+<!-- simulated agents reject this"));
    let history = user.json("groups history default");
    assert_eq!((&history[0]["state"], &history[1]["message"]), (&json!("rolled_back"), &json!("move")));
    assert!(user.output("agents files 1").ends_with(&format!("of default, version {} -->\n{GOOD}", staged["version"])));

    user.json("groups staging default --optional");
    let restored = user.json(&format!("groups restore default {} --yes", staged["based_on"]));
    assert_eq!((&restored["changed"], &restored["staged"]), (&json!(true), &json!(false)));
    assert!(!user.output("groups show default agent.conf").contains("site"));
}
