//! `muster login --sso`, with an identity provider.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use muster_tests::identity_provider::{IdentityProvider, map_group};
use muster_tests::{Cluster, PASSWORD, PseudoTerminal, Settings, until};

use super::{COLUMNS, DEADLINE, muster};
use crate::PROGRAM;

/// Returns a command on a machine without a browser.
fn remote(home: &Path, line: &str) -> Command {
    let mut command = muster(home, line);
    for name in ["BROWSER", "DISPLAY", "WAYLAND_DISPLAY"] {
        command.env_remove(name);
    }
    command
}

/// Starts a login, and returns the address that it prints.
async fn start(command: &Command) -> (PseudoTerminal, String) {
    let terminal = PseudoTerminal::start(COLUMNS, command);
    terminal.shows("its address bar here").await;
    let output = terminal.output();
    let address = output.split_whitespace().find(|word| word.contains("code_challenge=")).expect(&output);
    (terminal, address.to_owned())
}

async fn ends_with(terminal: PseudoTerminal, expected: i32, text: &str) {
    let (code, output) = terminal.ended().await;
    assert!(code == Some(expected) && output.contains(text), "{code:?}: {output}");
}

fn login_line(cluster: &Cluster) -> String {
    format!("login https://{} --ca {}", cluster.node(0).layout().api, cluster.server_certificate().display())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs pip"]
async fn command_line_logs_in_with_single_sign_on() {
    let directory = tempfile::tempdir().expect("the directory is accessible");
    let home = directory.path();
    let run = |line: &str| PseudoTerminal::start(COLUMNS, &remote(home, line));
    let provider = IdentityProvider::start().await;
    provider.set_person("alice", &["soc"]).await;
    provider.set_person("bob", &["sales"]).await;
    let settings = provider.configure(Settings::new().single(), "password_users = ['wazuh']\n");
    let cluster = Cluster::start(PROGRAM, settings).await;
    cluster.at_newest_level().await;
    map_group(cluster.api(0), "soc", 1).await;
    let login = login_line(&cluster);

    let mut with_password = remote(home, &format!("{login} --user wazuh-wui"));
    ends_with(PseudoTerminal::start(COLUMNS, with_password.env("MUSTER_PASSWORD", PASSWORD)), 1, "login --sso").await;
    ends_with(run(&format!("{login} --sso --timeout 1s")), 1, "did not return within 1 s").await;

    // A browser on this machine.
    let browser = home.join("browser");
    fs::write(&browser, "#!/bin/sh\nprintf %s \"$1\" >\"$0.address\"\n").expect("the directory is writable");
    fs::set_permissions(&browser, fs::Permissions::from_mode(0o700)).expect("the file exists");
    let (terminal, address) =
        start(remote(home, &format!("{login} --sso --callback-host localhost")).env("BROWSER", &browser)).await;
    until("the browser has the address", DEADLINE, async || {
        let opened = fs::read_to_string(browser.with_extension("address")).unwrap_or_default();
        if opened == address { Ok(()) } else { Err(opened) }
    })
    .await;
    let spent = provider.authorize(&address, "alice").await;
    assert_eq!(spent.host_str(), Some("localhost"));
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    assert_eq!(http.get(spent.clone()).send().await.expect("the command listens").status(), 200);
    ends_with(terminal, 0, "logged in as sso/alice").await;
    ends_with(run("whoami"), 0, "administrator").await;

    ends_with(run(r#"role-mappings create ops --rule {"FIND":{"groups":"ops"}}"#), 64, "set --source").await;

    // A change of the role mappings ends the login.
    map_group(cluster.api(0), "audit", 2).await;
    ends_with(run("whoami"), 64, "the login of sso/alice has ended, run `muster login --sso` again").await;

    // A browser on another machine. The context remembers single sign-on.
    let (mut terminal, address) = start(&remote(home, "login")).await;
    terminal.type_keys(&format!("{}\n", provider.authorize(&address, "bob").await));
    ends_with(terminal, 1, "no role mapping").await;
    let (mut terminal, address) = start(&remote(home, "login")).await;
    terminal.type_keys(&format!("{spent}\n"));
    terminal.shows("belongs to another login").await;
    terminal.type_keys(&format!("{}\n", provider.authorize(&address, "alice").await));
    ends_with(terminal, 0, "logged in as sso/alice").await;
    ends_with(run("whoami"), 0, "administrator").await;
    ends_with(run("logout"), 0, "logged out").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn single_sign_on_without_a_provider_names_the_cause() {
    let home = tempfile::tempdir().expect("the directory is accessible");
    let cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    let command = remote(home.path(), &format!("{} --sso", login_line(&cluster)));
    ends_with(PseudoTerminal::start(COLUMNS, &command), 64, "this cluster has no single sign-on").await;
}
