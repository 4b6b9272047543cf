//! `muster groups check` and `muster groups rule`.

use std::{fs, io};

use serde_json::json;

use crate::program::{Single, muster, run};
use crate::user::User;

#[test]
fn a_mistake_in_agent_conf_is_reported_with_its_line_and_option() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("agent.conf");
    let path = file.to_str().expect("UTF-8");
    let conf = |format: &str| {
        format!(
            "<agent_config>\r\n<localfile>\r\n<log_format>{format}</log_format>\r\n<location>/a</location>\r\n</localfile>\r\n</agent_config>\r\n"
        )
    };
    fs::write(&file, conf("syslogg")).expect("a file");
    let rejected = run(&["groups", "check", path]);
    let text = String::from_utf8_lossy(&rejected.stdout).into_owned();
    assert_eq!(rejected.status.code(), Some(65), "{text}");
    assert!(
        text.contains("agent.conf: line 3, localfile/log_format: 'syslogg' is not valid: write 'syslog'"),
        "{text}"
    );

    fs::write(&file, conf("syslog")).expect("a file");
    let accepted = run(&["groups", "check", path]);
    assert!(accepted.status.success(), "{}", String::from_utf8_lossy(&accepted.stderr));
    let missing = run(&["groups", "check", "/nowhere/agent.conf"]);
    assert_eq!(missing.status.code(), Some(64));
    assert!(String::from_utf8_lossy(&missing.stderr).contains("cannot read /nowhere/agent.conf"));
}

#[test]
fn a_reader_may_close_the_pipe_before_the_end_of_a_report() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("agent.conf");
    fs::write(&file, "<agent_config>\n</agent_config>\n").expect("a file");
    let (reader, writer) = io::pipe().expect("a pipe");
    drop(reader);
    let output = muster().args(["groups", "check"]).arg(&file).stdout(writer).output().expect("the program runs");
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_rule_is_set_after_its_preview_and_warning() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    user.json("groups create web");
    for name in ["web-01", "db-01"] {
        user.json(&format!("agents register {name}"));
    }
    let preview = user.json("groups rule set web name~web --dry-run");
    assert_eq!(preview["preview"]["joining"]["agents"], json!([{ "id": "001", "name": "web-01" }]));
    let question = user.error("groups rule set web name~web", 64);
    assert!(["001 web-01", "hold a secret", "set --yes"].iter().all(|part| question.contains(part)), "{question}");
    assert_eq!(user.output("groups rule show web"), "The group web has no rule.\n");
    assert_eq!(user.output("groups rule set web name~web --yes"), "The rule of the group web is set.\n");
    assert_eq!(user.output("agents list --group web -o name"), "001\n");
    assert_eq!(user.json("groups rule list")[0]["automatic_members"], 1);
    assert_eq!(user.json("groups rule show web")["rule"]["rule"], "name~web");
    assert_eq!(user.json("groups rule remove web --yes")["preview"]["leaving"]["total"], 1);
    assert_eq!(user.json("groups rule list"), json!([]));
}
