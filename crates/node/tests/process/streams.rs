//! The file name `-` in the commands that write files.

use std::fs;

use crate::program::{Single, read};
use crate::released_data::LEVEL_10;
use crate::user::User;

#[test]
fn dash_is_a_stream_and_never_a_file() {
    let single = Single::new();
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let (user, directory) = (User(&single), single.directory.path());
    user.log_in();
    user.output("agents register web-01");
    let key = read(&LEVEL_10.path("backup.key"));
    user.write("key", &key);
    let recipient = key.lines().find_map(|line| line.strip_prefix("# public key: ")).expect("a public key");

    for (option, is_encrypted) in [("--unencrypted".to_owned(), false), (format!("--recipient {recipient}"), true)] {
        let output = user.run(&format!("snapshot save - {option}"));
        assert!(output.status.success() && String::from_utf8_lossy(&output.stderr).contains("1 agents"), "{output:?}");
        assert_eq!(output.stdout.starts_with(b"age-encryption.org/"), is_encrypted);
        fs::write(directory.join("piped"), output.stdout).expect("a file");
        assert_eq!(user.json("snapshot inspect piped --identity key")["agents"], 1);
    }
    let full = fs::OpenOptions::new().write(true).open("/dev/full").expect("a device");
    assert!(!user.command("snapshot save - --unencrypted").stdout(full).output().expect("it runs").status.success());

    let keys = user.output("export --client-keys -");
    assert!(keys.starts_with("001 web-01 any ") && keys.lines().count() == 1, "{keys}");
    user.output("config export files");
    user.output("config diff files --save-plan plan");
    assert_eq!(user.output("config diff files --save-plan -"), read(&directory.join("plan")));

    let archive = user.run("debug -");
    assert!(archive.stdout.starts_with(&[0x1f, 0x8b]), "no gzip: {archive:?}");

    for line in ["snapshot save - --unencrypted -o json", "export --client-keys - -o json"] {
        assert!(user.error(line, 64).contains("remove -o"), "{line}");
    }
    for line in ["export --groups -", "config export -", "ruleset pull -", "certs authority --cluster a --dir -"] {
        assert!(user.error(line, 64).contains("write ./-"), "{line}");
    }
    assert!(user.error("simulate --nodes 127.0.0.1:1 --enroll 127.0.0.1:1 --each -", 64).contains("need a file"));
    assert!(!directory.join("-").exists());
}

#[test]
fn plain_snapshot_needs_a_choice() {
    let single = Single::new();
    assert!(User(&single).error("snapshot save backup.age", 64).contains("--unencrypted"));
    assert!(!single.directory.path().join("backup.age").exists());
}
