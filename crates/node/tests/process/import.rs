//! `muster import` and `muster export` with the names that managers have.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;

use muster_simulator::Enroller;

use crate::program::{Single, muster, read};
use crate::user::User;

const FILES: [&str; 5] =
    ["Sysmon Config.xml", "baseline (1).yml", "política.yml", "own rules/office.yml", "#1 [50%41] {a}^`b`.txt"];

#[test]
fn names_of_a_manager_survive_import_and_export() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let root = single.directory.path();
    let write = |path: &str, text: &str| {
        let path = root.join(path);
        fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
        fs::write(path, text).expect("a file");
    };
    let run = |line: &str| {
        let login = "--ca data/tls/api.pem --password-file data/passwords.toml";
        let line = format!("{line} --api https://127.0.0.1:{} {login}", single.port(0));
        let mut command = muster();
        command.args(line.split(' ')).current_dir(root).env_remove("MUSTER_PASSWORD").stdin(Stdio::null());
        let output = command.output().expect("the program runs");
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("UTF-8")
    };
    let keys = format!("2002 kiosk%07 any {}\n", "7".repeat(64));
    write("client.keys", &keys);
    FILES.iter().for_each(|name| write(&format!("shared/windows/{name}"), name));
    write("shared/files.yml", "groups:\n  windows:\n    poll: 300\n");
    write("shared/agent-template.conf", "<agent_config><labels/></agent_config>\n");

    let report = run("import --client-keys client.keys --groups shared");
    assert!(report.contains("group files: 5, 5 imported") && !report.contains("left out"), "{report}");
    assert!(report.contains("warning: files.yml is not imported: the downloads"), "{report}");
    assert!(report.contains("warning: agent-template.conf is not imported"), "{report}");
    let again = run("import --client-keys client.keys --groups shared");
    assert!(again.contains("group files: 5, 0 imported, 5 unchanged"), "{again}");

    run("export --client-keys exported.keys --groups exported");
    assert_eq!(read(&root.join("exported.keys")), keys);
    for name in FILES {
        assert_eq!(read(&root.join("exported/windows").join(name)), name);
    }
}

#[test]
fn export_has_the_present_groups_of_each_agent() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    user.write("client.keys", &format!("001 web-01 any {0}\n1000 db-01 any {0}8\n", "7".repeat(32)));
    user.output("import --client-keys client.keys");
    for group in ["web", "shop"] {
        user.output(&format!("groups create {group}"));
        user.output(&format!("agents assign web-01 --to {group} --yes"));
    }
    user.output("agents rename web-01 checkout");
    user.output("export --client-keys keys --agent-groups members");
    let exported = |name: &str| read(&single.directory.path().join(name));
    assert_eq!([exported("members/001"), exported("members/1000")], ["web,shop\n", "default\n"]);
    assert_eq!(exported("keys"), exported("client.keys"), "the Blowfish key depends on the machine's own name");
}

#[tokio::test]
async fn export_keeps_the_secrets_of_the_default_group_from_a_waiting_agent() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    user.log_in();
    let bucket =
        r#"<bucket type="cloudtrail"><name>logs</name><access_key>a</access_key><secret_key>abc</secret_key></bucket>"#;
    user.write("agent.conf", &format!(r#"<agent_config><wodle name="aws-s3">{bucket}</wodle></agent_config>"#));
    user.output("groups configure -y default agent.conf");
    let enroller = Enroller::new(vec![format!("127.0.0.1:{}", single.port(2))]);
    enroller.enroll("stranger", 0).await.expect("enrollment is open");
    user.output("export --client-keys keys --agent-groups members --groups shared");
    let exported = |name: &str| read(&single.directory.path().join(name));
    assert_eq!(exported("members/001"), "muster-waiting\n");
    assert_eq!(exported("shared/muster-waiting/agent.conf"), "<agent_config>\n</agent_config>\n");
}

/// Writes a `global.db` in which one agent is in one group.
pub(crate) fn write_global_db(path: &Path, (id, name): (u32, &str), group: &str) {
    fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
    let tables = format!(
        r#"CREATE TABLE agent (id, name); CREATE TABLE "group" (id, name); CREATE TABLE belongs (id_agent, id_group, priority);
           INSERT INTO agent VALUES ({id}, '{name}'); INSERT INTO "group" VALUES (1, '{group}'); INSERT INTO belongs VALUES ({id}, 1, 0);"#
    );
    rusqlite::Connection::open(path).and_then(|database| database.execute_batch(&tables)).expect("a database");
}

#[test]
fn import_loses_no_file_that_agents_have() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let (user, root) = (User(&single), single.directory.path());
    user.log_in();
    let conf = "<agent_config><labels><label key=\"a\">b</label></labels></agent_config>\n";
    ["shared/web", "shared/db"].iter().for_each(|folder| fs::create_dir_all(root.join(folder)).expect("a directory"));
    user.write("shared/web/agent.conf", conf);
    user.write("client.keys", &format!("001 db-01 any {}\n", "7".repeat(64)));
    write_global_db(&root.join("global.db"), (1, "db-01"), "db");
    symlink("../web/agent.conf", root.join("shared/db/agent.conf")).expect("a link");
    symlink("../../client.keys", root.join("shared/db/outside")).expect("a link");

    let import = "import --client-keys client.keys --global-db global.db";
    assert!(user.error(import, 65).contains("the group db would lose its files"));
    let import = format!("{import} --groups shared");
    assert!(user.error(&import, 65).contains("file outside of group db: the link leads out"));
    assert_eq!(user.output("agents list -o name"), "");
    assert!(user.output(&format!("{import} --skip-conflicts")).contains("left out: file outside of group db"));
    assert_eq!(user.output("groups show db agent.conf"), conf);
}
