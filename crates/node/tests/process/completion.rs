//! Completion of names, with the script in a real bash.

use std::process::Command;

use crate::program::{Single, muster};
use crate::user::User;

/// Loads the script, and calls its function as bash does for a Tab after these words.
const TAB: &str = r#"source <("$0" completion bash)
COMP_WORDS=("$0" "$@") COMP_CWORD=$#
_muster "$0" "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"
echo "${COMPREPLY[*]}""#;

#[test]
fn bash_completes_names_and_is_silent_without_a_node() {
    let single = Single::new();
    let node = single.start(&single.config("one", ""));
    single.serves();
    let user = User(&single);
    let tab = |line: &str| {
        let mut bash = Command::new("bash");
        bash.args(["-c", TAB]).arg(muster().get_program()).args(line.split(' ')).env_remove("MUSTER_CONTEXT");
        let output = bash.env("XDG_CONFIG_HOME", single.directory.path().join("config")).output().expect("bash runs");
        assert!(output.stderr.is_empty(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("UTF-8").trim_end().to_owned()
    };
    assert_eq!(tab("agents show w"), "");
    user.log_in();
    for name in ["web-01", "web-02", "db-web"] {
        user.output(&format!("agents register {name}"));
    }
    user.output("groups create web windows");
    assert_eq!(tab("agents show w"), "web-01 web-02");
    assert_eq!(tab("agents restart --group default,wi"), "default,windows");
    assert_eq!(tab("groups undo "), "default web windows");
    assert_eq!(tab("cluster drain --node "), "node-1");
    assert_eq!(tab("agents list --gr"), "--group");
    drop(node);
    assert_eq!(tab("agents show w"), "");
}

#[test]
fn scripts_of_zsh_and_fish_ask_for_names() {
    for shell in ["zsh", "fish"] {
        let script = muster().args(["completion", shell]).output().expect("the program runs").stdout;
        assert!(String::from_utf8_lossy(&script).contains(&format!("completion {shell} -- ")), "{shell}");
    }
}
