//! dpkg upgrades a package with rules and lists while the node repairs their folders.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use muster_tests::until;
use tokio::process::Command;

use super::{DEADLINE, Site};
use crate::manager::import::expect_exit;

/// Stands in for `dpkg-deb`. It holds back the end of the package until the test closes its standard input, so dpkg has
/// unpacked the files in `etc` under temporary names, and has not renamed them yet.
const SLOW_UNPACKING: &str = r#"#!/bin/sh
[ "$1" = --fsys-tarfile ] || exec /usr/bin/dpkg-deb "$@"
exec 9<&0
/usr/bin/dpkg-deb "$@" | { head -c 500000; cat <&9 >/dev/null; cat; }
"#;

/// Builds a version of the package. It ends with a file of 1 MB.
async fn build(directory: &Path, version: u32, files: &[(&str, &str)]) -> PathBuf {
    let (tree, package) = (directory.join(format!("tree-{version}")), directory.join(format!("{version}.deb")));
    let control =
        format!("Package: manager\nVersion: {version}\nArchitecture: all\nMaintainer: test\nDescription: test\n");
    let padding = "0".repeat(1_000_000);
    for (path, content) in [&[("DEBIAN/control", &*control), ("padding", &*padding)], files].concat() {
        fs::create_dir_all(tree.join(path).parent().expect("a folder")).expect("a folder");
        fs::write(tree.join(path), content).expect("a file");
    }
    let mut dpkg_deb = Command::new("dpkg-deb");
    dpkg_deb.args(["--nocheck", "--build"]).arg(&tree).arg(&package);
    expect_exit(&dpkg_deb.output().await.expect("dpkg-deb starts"), 0);
    package
}

/// Returns the command that installs a package in the directory of a manager. It has its own database there.
fn install(home: &Path, package: &Path) -> Command {
    let mut dpkg = Command::new("dpkg");
    dpkg.arg("--root").arg(home).arg("--log").arg(home.join("dpkg.log"));
    dpkg.args(["--force-not-root", "--force-bad-path", "--install"]).arg(package);
    dpkg.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    dpkg
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs dpkg"]
async fn slow_package_upgrade_keeps_all_its_files() {
    let site = Site::start().await;
    let (work, home) = (site.directory.path(), site.home(0));
    let old = build(work, 1, &[("etc/rules/local.xml", "local ")]).await;
    let new = build(work, 2, &[("etc/rules/local.xml", "of the package "), ("etc/lists/new", "new:\n")]).await;
    expect_exit(&install(&home, &old).output().await.expect("dpkg starts"), 0);
    expect_exit(&site.muster(&["import", "--ruleset"], &home.join("etc")).await, 0);

    fs::write(work.join("dpkg-deb"), SLOW_UNPACKING).expect("a file");
    fs::set_permissions(work.join("dpkg-deb"), fs::Permissions::from_mode(0o755)).expect("a mode");
    let path = format!("{}:/usr/bin:/bin", work.display());
    let mut dpkg = install(&home, &new).env("PATH", path).stdin(Stdio::piped()).spawn().expect("dpkg starts");
    let is_unpacking =
        || ["rules/local.xml.dpkg-new", "lists/new.dpkg-new"].iter().all(|it| site.read(0, it).is_some());
    until("dpkg unpacks", DEADLINE, async || is_unpacking().then_some(()).ok_or(String::new())).await;
    assert_eq!(site.upload("a.xml", "a ").await.1["error"], 0);
    site.until_states(["loaded", "loaded"]).await;
    assert!(is_unpacking(), "the node has compared the folders, and left the files of dpkg alone");
    drop(dpkg.stdin.take());
    expect_exit(&dpkg.wait_with_output().await.expect("dpkg ends"), 0);

    let until_drift = async |is_expected: bool| {
        until(&format!("the new list is drift: {is_expected}"), DEADLINE, async || {
            let problems = site.cluster.api(2).get("/v1/problems").await.expect("a response").body.to_string();
            let is_listed = problems.contains("ruleset_drift") && problems.contains("Files: etc/lists/new.");
            if is_listed == is_expected { Ok(()) } else { Err(problems) }
        })
        .await;
    };
    until_drift(true).await;
    site.until_states(["loaded", "loaded"]).await;
    assert_eq!(site.read(0, "rules/local.xml").as_deref(), Some("local "), "the version of the cluster returns");
    expect_exit(&site.muster(&["import", "--ruleset"], &home.join("etc")).await, 0);
    until_drift(false).await;
    site.until_states(["loaded", "loaded"]).await;
    assert_eq!(site.read(1, "lists/new").as_deref(), Some("new:\n"));
}
