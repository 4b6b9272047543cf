//! What users expect from other programs: dry runs, common verbs, searches and limits.

use serde_json::json;

use crate::program::{Single, muster, wait_for};
use crate::user::User;

fn with_node(test: impl FnOnce(&User<'_>)) {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    // The cluster raises its feature level after the start.
    wait_for("the key", || user.run("api-keys create ci --allow agent:read").status.success().then_some(()));
    user.output("groups create web");
    user.output("groups windows set web Sat 02:00-04:00 --time-zone UTC");
    test(&user);
}

#[test]
fn dry_runs_change_nothing_even_with_yes() {
    with_node(|user| {
        user.output("config export before");
        user.output("roles create ops");
        user.output("agents retention set web --disconnected 30d");
        let changes = || {
            let records = user.json("audit").as_array().expect("a list").clone();
            records.into_iter().filter(|record| !record.to_string().contains("login")).collect::<Vec<_>>()
        };
        let before = changes();
        assert!(before.len() >= 5, "{before:?}");
        for line in [
            "groups delete web",
            "groups purge-history web",
            "groups windows remove web",
            "roles rm ops",
            "api-keys revoke ci",
            "agents retention remove web",
            "agents retention confirm web",
            "audit retention --days 1",
            "security reset",
            "security revoke-tokens",
            "config apply before --prune",
            "cluster remove --node 7",
            "cluster replace --old 1 --new 2 --peer-address 127.0.0.1:1",
        ] {
            assert_eq!(user.json(&format!("{line} --dry-run -y"))["dry_run"], json!(true), "{line}");
        }
        assert_eq!(changes(), before);
        let preview = user.run("security reset --dry-run");
        assert!(String::from_utf8_lossy(&preview.stderr).contains("not checked: your permission"), "{preview:?}");
        assert!(user.error("roles remove opps --dry-run", 1).contains("no such role"));
    });
}

#[test]
fn lists_can_be_searched_and_limited() {
    with_node(|user| {
        for name in ["web-1", "WEB-10", "db-1"] {
            user.output(&format!("agents register {name}"));
        }
        let rows = |line: &str| user.output(line).lines().count() - 1;
        assert_eq!(["agents ls web", "agents list web-1", "agents list eb db"].map(rows), [2, 1, 3]);
        for exact in ["agents list web -o name", "agents list name:web", "agents list 10", "agents remove web -y"] {
            assert!(user.error(exact, 1).contains("no such agent"), "{exact}");
        }
        assert_eq!(user.output("agents list --search web -o name"), "001\n002\n");
        for filter in ["--os windows", "--version 4.14", "--version v4.14.7", "--outdated"] {
            assert_eq!(user.output(&format!("agents list {filter} -o name")), "", "these agents have reported nothing");
        }
        assert!(user.error("agents list -q platform=windows", 1).contains("did you mean os.platform?"));
        assert_eq!(user.output("agents list --limit 1 -o name"), "001\n");
        assert_eq!(user.output("agents list --limit 1 --sort name -o name"), "003\n");

        user.output("groups rule set web name=web-* -y");
        let groups = user.output("groups list");
        assert!(groups.ends_with("optional  Sat 02:00-04:00 UTC  name=web-*\n"), "{groups}");
        assert!(user.output("nodes").ends_with("voters: 1 of 1 reachable, no fault tolerance\n"));
        assert_eq!(user.output("version"), user.output("--version"));
    });
}

#[test]
fn closed_standard_error_keeps_the_exit_code() {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    assert_eq!(muster().arg("surve").stderr(writer).status().expect("the program runs").code(), Some(64));
}
