//! `muster import` and `muster export` with the names that managers have.

use std::fs;
use std::process::Stdio;

use crate::program::{Single, muster, read};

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
