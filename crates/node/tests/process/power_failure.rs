//! A data directory whose last write was interrupted by a power failure.

use std::fs;
use std::path::{Path, PathBuf};

use crate::program::{Single, run, wait_for};
use crate::simulate::Api;

/// Appends a write to the newest file of the log, with zeros in place of most of its bytes. Returns the file.
fn interrupt_write(data_dir: &Path) -> PathBuf {
    let files = fs::read_dir(data_dir.join("raft/log")).expect("the log").map(|entry| entry.expect("an entry").path());
    let newest = files.filter(|path| path.extension().is_some_and(|found| found == "log")).max().expect("a file");
    let mut file = fs::read(&newest).expect("a file");
    // The first write is intact, so its first bytes are a valid header. The length is in bytes 4 and 5.
    let length = 7 + usize::from(u16::from_le_bytes([file[4], file[5]]));
    let (end, header) = (file.len(), file[..12].to_vec());
    file.extend(header);
    file.resize(end + length, 0);
    fs::write(&newest, file).expect("written");
    newest
}

#[test]
fn start_and_salvage_work_after_a_torn_write() {
    let single = Single::new();
    let config = single.config("one", "");
    let node = single.start(&config);
    single.serves();
    drop(node);

    let file = interrupt_write(&single.data_dir());
    let node = single.start(&config);
    single.serves();
    let printed = single.printed();
    let warning = printed.lines().find(|line| line.contains("removed an interrupted write")).expect("a warning");
    assert!(warning.contains(file.to_str().expect("UTF-8")), "{warning}");
    Api::of(&single);
    drop(node);

    interrupt_write(&single.data_dir());
    let salvaged = single.directory.path().join("salvaged");
    let output = run(&["snapshot", "salvage", salvaged.to_str().expect("UTF-8"), "--unencrypted", "--config", &config]);
    let text = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && text.contains("2 users"), "{text}");
}

#[test]
fn salvage_is_encrypted_like_a_backup() {
    let single = Single::new();
    let config = single.config("one", "");
    let node = single.start(&config);
    let public_key = single.data_dir().join("backup.pub");
    wait_for("generated key", || public_key.exists().then_some(()));
    drop(node);
    let salvage = |file: &str| run(&["snapshot", "salvage", file, "--config", &config]);
    let [by_default, key] =
        ["by-default", "data/backup.key"].map(|name| single.directory.path().join(name).display().to_string());
    assert!(salvage(&by_default).status.success());
    assert!(!run(&["snapshot", "inspect", &by_default]).status.success());
    assert!(run(&["snapshot", "inspect", &by_default, "--identity", &key]).status.success());

    fs::remove_file(public_key).expect("the file exists");
    let refused = salvage("-");
    assert!(refused.status.code() == Some(64) && refused.stdout.is_empty(), "{refused:?}");

    let recipient = "age1xnjr8h0dazpv33nsld8cxk9c0s7xppmhjxv5xj3g8f6s9u9tvdzslmlqqq";
    let text = fs::read_to_string(&config).expect("the file exists");
    fs::write(&config, format!("{text}\n[backup]\ndirectory = 'backups'\nrecipients = ['{recipient}']\n"))
        .expect("the file is writable");
    let file = single.directory.path().join("salvaged");
    assert!(salvage(file.to_str().expect("UTF-8")).status.success());
    for bytes in [fs::read(&file).expect("the file exists"), salvage("-").stdout] {
        assert!(bytes.starts_with(b"age-encryption.org/"));
    }
}
