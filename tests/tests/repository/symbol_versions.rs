//! `tools/check-symbols`, which keeps the packages usable on all supported systems.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

/// Checks a library that needs one function of this version.
fn check(options: &[&str], version: &str) -> Output {
    let directory = tempfile::tempdir().expect("there is a temporary directory");
    let files = [
        ("versions", format!("{version} {{ new_function; }};")),
        ("system.c", "void new_function(void) {}".to_owned()),
        ("user.c", "void new_function(void); void run(void) { new_function(); }".to_owned()),
    ];
    for (name, text) in files {
        fs::write(directory.path().join(name), text).expect("the directory is writable");
    }
    for arguments in
        [["system.c", "-Wl,--version-script=versions", "-osystem.so"], ["user.c", "system.so", "-ouser.so"]]
    {
        let status = Command::new("cc").args(["-shared", "-fPIC"]).args(arguments).current_dir(&directory).status();
        assert!(status.expect("a C compiler is installed").success());
    }
    let tool = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tools/check-symbols");
    Command::new(tool).args(options).arg(directory.path().join("user.so")).output().expect("the tool starts")
}

#[test]
fn versions_of_the_oldest_system_pass() {
    for version in ["GLIBC_2.9", "GLIBC_2.34", "GLIBCXX_3.4", "GLIBCXX_3.4.29"] {
        let output = check(&[], version);
        assert!(output.status.success(), "{output:?}");
    }
}

#[test]
fn newer_version_is_refused_with_its_symbol() {
    for version in ["GLIBC_2.35", "GLIBCXX_3.4.30", "GLIBC_ABI_DT_RELR"] {
        let output = check(&[], version);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains(version) && error.contains("new_function"), "{output:?}");
    }
}

#[test]
fn portable_program_needs_only_glibc_2_28() {
    let passes = |version| check(&["--portable"], version).status.success();
    assert_eq!(["GLIBC_2.28", "GLIBC_2.29", "GLIBCXX_3.4"].map(passes), [true, false, false]);
}
