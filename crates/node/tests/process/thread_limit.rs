//! A host that starts no further threads.

use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use rustix::process::geteuid;

use crate::program::{Running, Single, signal};
use crate::user::User;

/// User of the node if the test runs as root, for which the limit does not apply.
const NOBODY: u32 = 65_534;

#[test]
fn node_serves_while_no_thread_can_start() {
    let single = Single::new();
    let (config, directory) = (single.config("one", ""), single.directory.path());
    let (mut command, mut limit) = (Command::new(env!("CARGO_BIN_EXE_muster")), Command::new("prlimit"));
    if geteuid().is_root() {
        let copy = directory.join("muster"); // the build directory may be private
        fs::copy(env!("CARGO_BIN_EXE_muster"), &copy).unwrap();
        assert!(Command::new("chown").arg("-R").arg(NOBODY.to_string()).arg(directory).status().unwrap().success());
        command = Command::new(copy);
        command.uid(NOBODY).gid(NOBODY);
        limit.uid(NOBODY).gid(NOBODY);
    }
    let log = File::create(directory.join("log")).unwrap();
    command.args(["serve", "--config", &config]).stdin(Stdio::null()).stdout(log).stderr(Stdio::piped());
    let node = Running { child: command.spawn().expect("the program starts") };
    single.serves();
    let user = User(&single);
    user.log_in();

    limit.env("PATH", "/usr/bin:/bin").args(["--nproc=1", "--pid", &node.child.id().to_string()]);
    assert!(limit.status().expect("prlimit runs").success());
    user.log_in(); // hashes a password in the pool
    user.write("large.txt", &"text that needs another thread\n".repeat(2_000));
    user.output("groups put-file -y default large.txt large.txt");

    signal(node.child.id(), "TERM");
    let (code, errors) = node.ended();
    assert!(code == Some(0) && !single.printed().contains("panicked"), "{code:?} {errors} {}", single.printed());
}
