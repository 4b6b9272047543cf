//! Logins at several clusters.

use serde_json::json;

use crate::program::Single;
use crate::user::User;

#[test]
fn option_variable_and_stored_choice_select_the_cluster() {
    let (first, second) = (Single::new(), Single::new());
    let _nodes = [&first, &second].map(|single| single.start(&single.config("one", "")));
    first.serves();
    second.serves();
    let user = User(&first);
    user.log_in();
    user.output("groups create only-first");
    assert!(user.error("groups remove only-first", 64).starts_with("muster: remove only-first"));

    let data = second.data_dir().display().to_string();
    let login =
        format!("login 127.0.0.1:{} --ca {data}/tls/api.pem --password-file {data}/passwords.toml", second.port(0));
    user.output(&format!("{login} --context test"));
    let is_first = |variable: &str, option: &str| {
        let output = user.command(&format!("groups list{option}")).env("MUSTER_CONTEXT", variable).output();
        let output = output.expect("the program runs");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).contains("only-first")
    };
    assert!(is_first("", "") && !is_first("test", "") && is_first("test", " --context default"));
    assert!(user.error("groups remove only-first", 64).starts_with("muster: context default: remove only-first"));

    user.output("contexts use test");
    assert!(!is_first("", "") && is_first("default", ""));
    let me = user.json("whoami");
    assert_eq!(
        [&me["user"], &me["roles"], &me["context"]],
        [&json!("wazuh"), &json!(["administrator"]), &json!("test")]
    );
    let contexts = user.json("contexts list");
    assert_eq!((&contexts[1]["name"], &contexts[1]["current"]), (&json!("test"), &json!(true)));
    assert!(!contexts.to_string().contains("token"), "{contexts}");
    assert!(user.error("contexts use tset", 64).contains("(did you mean test?); known: default, test"));
    assert!(user.error("groups list --context test --ca data/tls/api.pem", 64).contains("--ca ignores"));
    let other = format!("login 127.0.0.1:{} --ca data/tls/api.pem", first.port(0));
    assert!(user.error(&other, 64).contains("the context test has other nodes"));

    // After the logout, commands must not reach the other cluster.
    user.output("logout --all");
    assert!(user.error("groups list", 64).contains("no such context: test; known: default"));
    assert!(is_first("default", ""));
    user.output(&format!("{login} --context third"));
    assert!(user.error("groups list", 64).contains("no such context: test; known: default, third"));
}
