//! `muster manager setup`, `muster manager check` and the export for the way back.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, SystemTime};

use muster_node::Pair;
use muster_wazuh::password_hash::{PUBLISHED_PASSWORD, hash_for_manager, is_imported_password};
use serde_json::{Value, json};

use crate::manager_users::{ManagerUsers, NEW, OLD, REVOCATIONS, has_last_revocation};
use crate::program::{Single, only_line, read, run, wait_for};
use crate::simulate::Api;
use crate::user::User;

const KEY: &str = "c1u5terkey0000000000000000000000";

const USERS: &str = "api/configuration/security/rbac.db";

const DEFAULTS: [(&str, &str); 2] = [("wazuh", "wazuh"), ("wazuh-wui", "wazuh-wui")];

const OSSEC_CONF: &str = "\
<ossec_config>
  <integration><api_key>t0ken</api_key></integration>
  <remote>
    <connection>secure</connection>
  </remote>
  <auth>
    <use_password>yes</use_password>
    <use_source_ip>yes</use_source_ip>
    <ssl_auto_negotiate>yes</ssl_auto_negotiate>
  </auth>
  <cluster><name>prod</name><node_type>worker</node_type><key>KEY</key></cluster>
</ossec_config>
";

/// A node and the files of a manager in one directory.
struct Host {
    single: Single,
    config: String,
}

impl Host {
    fn new() -> Self {
        let single = Single::new();
        let host = Self { config: single.config("one", "# my comment"), single };
        for directory in ["queue/alerts", "queue/sockets", "etc/shared", "etc/rules", "etc/decoders", "etc/lists"] {
            fs::create_dir_all(host.path(directory)).expect("a directory");
        }
        let pair = Pair::self_signed(&["manager".to_owned()]).expect("a certificate");
        host.write("VERSION.json", r#"{"version": "4.14.2"}"#);
        host.write("etc/ossec.conf", &OSSEC_CONF.replace("KEY", KEY));
        host.write("etc/sslmanager.cert", &pair.certificate);
        host.write("etc/sslmanager.key", &pair.key);
        host.write("api/configuration/api.yaml", "# port: 55000\n");
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.single.directory.path().join("ossec").join(name)
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        fs::write(&path, text).expect("a file");
        fs::set_permissions(path, PermissionsExt::from_mode(0o660)).expect("a mode");
    }

    fn run(&self, command: &str, more: &[&str]) -> Output {
        let home = self.path("");
        run(&[&["manager", command, "--config", &self.config, "--home", home.to_str().expect("UTF-8")], more].concat())
    }

    fn set_up(&self, more: &[&str]) -> String {
        let output = self.run("setup", more);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("UTF-8")
    }

    /// Returns a section of the node's configuration file, or null.
    fn section(&self, name: &str) -> Value {
        toml::from_str::<Value>(&read(Path::new(&self.config))).expect("TOML")[name].clone()
    }

    fn edit_config(&self, edit: impl Fn(String) -> String) {
        fs::write(&self.config, edit(read(Path::new(&self.config)))).expect("a file");
    }

    fn add_to_ossec_conf(&self, blocks: &str) {
        let text = read(&self.path("etc/ossec.conf"));
        self.write("etc/ossec.conf", &format!("{text}<ossec_config>\n{blocks}\n</ossec_config>\n"));
    }

    /// Returns a host whose manager has its cluster disabled.
    fn standalone() -> Self {
        let host = Self::new();
        host.write("etc/ossec.conf", &OSSEC_CONF.replace("<key>KEY</key>", "<disabled>yes</disabled>"));
        host
    }

    /// Adds the files of a manager that has run with the indices of this name, some days ago.
    fn add_history(&self, name: &str, days: u64) {
        let folder = format!("queue/indexer/db/wazuh-states-inventory-packages-{}", name.to_lowercase());
        self.write(&format!("{folder}/CURRENT"), "");
        self.write("logs/alerts/alerts.json", "{}\n");
        let time = SystemTime::now() - Duration::from_secs(days * 86_400);
        fs::File::open(self.path(&folder)).and_then(|folder| folder.set_modified(time)).expect("a time");
    }

    /// Returns the fixes of the failed checks.
    fn faults(&self) -> BTreeMap<String, String> {
        let output = self.run("check", &["-o", "json"]);
        assert_eq!(output.status.code(), Some(1), "no daemon of the manager runs");
        let findings: Vec<Value> = serde_json::from_slice(&output.stdout).expect("JSON");
        let text = |value: &Value| value.as_str().expect("a text").to_owned();
        findings.iter().filter(|one| one["ok"] == false).map(|one| (text(&one["check"]), text(&one["fix"]))).collect()
    }

    /// Creates the database of the manager's API with these users and passwords.
    fn create_users(&self, users: &[(&str, &str)]) {
        self.write(USERS, "");
        let database = rusqlite::Connection::open(self.path(USERS)).expect("a database");
        database.execute_batch("CREATE TABLE users (username, password)").expect("a table");
        for (name, password) in users {
            database
                .execute("INSERT INTO users VALUES (?1, ?2)", [name, &*hash_for_manager(password)])
                .expect("a user");
        }
    }

    /// Returns whether the manager's API would accept a login.
    fn accepts(&self, user: &str, password: &str) -> bool {
        let database = rusqlite::Connection::open(self.path(USERS)).expect("a database");
        let hash = database.query_row("SELECT password FROM users WHERE username = ?1", [user], |row| row.get(0));
        let hash: String = hash.expect("a user");
        is_imported_password(&hash, password).expect("a known format")
    }

    /// Returns content and mode of all files.
    fn files(&self) -> BTreeMap<PathBuf, (String, u32)> {
        let (mut files, mut rest) = (BTreeMap::new(), vec![self.single.directory.path().to_owned()]);
        while let Some(path) = rest.pop() {
            match fs::read_dir(&path) {
                Ok(entries) => rest.extend(entries.map(|entry| entry.expect("an entry").path())),
                Err(_) => _ = files.insert(path.clone(), (read(&path), path.metadata().expect("a file").mode())),
            }
        }
        files
    }
}

#[test]
fn setup_needs_confirmation_is_idempotent_and_can_be_undone() {
    let host = Host::new();
    let before = host.files();
    let preview = host.set_up(&["--dry-run"]);
    assert!(preview.contains("+    <disabled>yes</disabled>") && preview.contains("support <ssl_auto_negotiate>"));
    assert_eq!(host.run("setup", &[]).status.code(), Some(64), "there is no terminal");
    assert_eq!(host.files(), before);

    let printed = host.set_up(&["--yes"]);
    let password = read(&host.path("etc/authd.pass"));
    assert!([KEY, "t0ken", password.trim(), "PRIVATE KEY"].iter().all(|secret| !printed.contains(secret)), "{printed}");
    let checked = run(&["serve", "--config", &host.config, "--check"]);
    assert!(checked.status.success(), "{checked:?}");
    let config: Value = toml::from_slice(&checked.stdout).expect("the effective configuration");
    let text = |section: &str, key: &str| config[section][key].as_str().expect(key).to_owned();
    assert_eq!(PathBuf::from(text("manager", "home")), host.path(""));
    assert_eq!([text("cluster", "name"), text("agents", "manager_version")], ["prod", "v4.14.2"]);
    assert!(text("enrollment", "listen").ends_with(&format!(":{}", host.single.port(2))), "the user's value stays");
    assert_eq!(config["enrollment"]["use_source_ip"], true);
    assert_eq!(config["channel"]["protocol"], json!(["tcp"]));
    assert_eq!(PathBuf::from(text("api", "key")), host.path("api/configuration/ssl/server.key"));
    let url = text("upstream", "url");
    let port = format!("\nport: {}\n", url.strip_prefix("https://127.0.0.1:").expect("loopback"));
    assert!(read(&host.path("api/configuration/api.yaml")).ends_with(&port));
    assert!(read(Path::new(&host.config)).contains("# my comment"));

    let after = host.files();
    assert!(before.iter().all(|(path, (_, mode))| after[path].1 == *mode));
    assert!(host.set_up(&["--yes"]).ends_with("Nothing was changed.\n"));
    assert_eq!(host.files(), after);
    host.set_up(&["--undo", "--yes"]);
    assert_eq!(host.files(), before);
    assert!(only_line(&host.run("setup", &["--undo", "--yes"])).contains("nothing to undo"));
}

#[test]
fn undo_keeps_enrollment_that_was_opened_later() {
    let host = Host::new();
    let (path, port) = (Path::new(&host.config), host.single.port(2));
    let opened = |text: String| text.replace(&format!("127.0.0.1:{port}"), &format!("0.0.0.0:{port}"));
    let expected = opened(read(path));
    host.set_up(&["--yes"]);
    fs::write(path, opened(read(path))).expect("a file");
    assert!(host.set_up(&["--undo", "--yes"]).contains("muster.toml keeps the edits"));
    assert_eq!(read(path), expected);
}

fn host_name() -> String {
    read(Path::new("/proc/sys/kernel/hostname")).trim().to_owned()
}

/// Returns the arguments that a shell gives to the `curl` of a plan.
fn curl_arguments(plan: &str) -> Vec<String> {
    let line = plan.lines().find(|line| line.starts_with("  curl ")).expect("a command");
    let output = Command::new("sh").arg("-c").arg(format!("curl() {{ printf '%s\\n' \"$@\"; }}; {line}")).output();
    String::from_utf8(output.expect("a shell").stdout).expect("UTF-8").lines().map(str::to_owned).collect()
}

#[test]
fn standalone_manager_keeps_its_indices_and_alerts() {
    let (host, name) = (Host::standalone(), host_name());
    host.add_history(&name, 1);
    host.add_to_ossec_conf(
        "<indexer><enabled>yes</enabled><hosts><host>https://a'$(echo)</host><host>https://127.0.0.1:9200/</host></hosts>\
         <ssl><certificate_authorities><ca>/certs/ca.pem</ca></certificate_authorities></ssl></indexer>",
    );
    let arguments = curl_arguments(&host.set_up(&["--yes"]));
    assert_eq!(host.section("cluster")["name"], name);
    assert!(read(&host.path("etc/ossec.conf")).contains(&format!("<name>{name}</name>")));
    assert_eq!(arguments[..4], ["--user", "admin", "--cacert", "/certs/ca.pem"]);
    assert!(arguments[4].starts_with("https://127.0.0.1:9200/wazuh-alerts-*/_update_by_query?"), "{arguments:?}");
    let body: Value = serde_json::from_str(arguments.last().expect("a body")).expect("JSON");
    assert_eq!(body["query"]["bool"]["filter"]["term"]["manager.name"], name);
    assert_eq!(body["script"]["params"]["cluster"], json!({ "name": name, "node": "node-1" }));
    let again = host.set_up(&["--yes"]);
    assert!(again.ends_with("Nothing was changed.\n") && !again.contains("cluster"), "{again}");
}

/// A container undoes the setup when it stops, and repeats it at its next start.
#[test]
fn cluster_keeps_the_name_with_which_it_last_ran() {
    let name = host_name();
    for (history, expected) in
        [(vec![], "prod"), (vec![(&*name, 2), ("prod", 1)], "prod"), (vec![(&*name, 1), ("prod", 2)], &*name)]
    {
        let host = Host::standalone();
        history.iter().for_each(|(name, days)| host.add_history(name, *days));
        for _ in 0..2 {
            assert_eq!(host.set_up(&["--yes"]).contains("curl"), !history.is_empty());
            assert_eq!(host.section("cluster")["name"], expected, "{history:?}");
            host.set_up(&["--undo", "--yes"]);
        }
    }
}

#[test]
fn name_of_an_existing_cluster_beats_the_host_name() {
    let other_member = "members = [{ id = 2, address = \"127.0.0.2:1516\" }, ";
    for (new, expected) in [("name = \"wazuh\"\nmembers = [", "wazuh"), (other_member, "prod")] {
        let host = Host::standalone();
        host.add_history(&host_name(), 1);
        host.edit_config(|text| text.replace("members = [", new));
        let printed = host.set_up(&["--yes"]);
        assert_eq!(host.section("cluster")["name"], expected);
        assert!(printed.contains("will hide the earlier inventory"), "{printed}");
        assert!(curl_arguments(&printed).last().expect("a body").contains(&format!("\"name\":\"{expected}\"")));
    }
}

#[test]
fn agent_upgrades_keep_their_sources() {
    let own = "<wpk_repository>wpk.example.com/4/</wpk_repository><max_threads>4</max_threads>";
    for (options, mut expected) in [
        ("", json!({ "repository": "https://packages.wazuh.com/4.x/wpk" })),
        ("<enabled>no</enabled>", json!({ "repository": "https://packages.wazuh.com/4.x/wpk" })),
        (own, json!({ "repository": "https://wpk.example.com/4", "at_once": 4 })),
        ("<wpk_repository>http://a</wpk_repository><max_threads>0</max_threads>", json!({ "repository": "http://a" })),
        ("<wpk_repository>me:s3cr3t@wpk.example.com</wpk_repository>", json!({})),
    ] {
        let host = Host::new();
        host.add_to_ossec_conf(&format!("<agent-upgrade>{options}</agent-upgrade>"));
        let printed = host.set_up(&["--yes"]);
        let shown = expected["repository"].as_str().unwrap_or("a login in <wpk_repository>");
        assert!(printed.lines().any(|line| line.starts_with("note: ") && line.contains(shown)), "{printed}");
        assert!(!printed.contains("s3cr3t"), "{printed}");
        expected["directory"] = json!(host.path("var/upgrade"));
        assert_eq!(host.section("upgrades"), expected);
    }
}

#[test]
fn own_source_of_packages_gets_no_repository() {
    let host = Host::new();
    host.edit_config(|text| text + "\n[upgrades]\ndirectory = \"packages\"\n");
    host.set_up(&["--yes"]);
    assert_eq!(host.section("upgrades"), json!({ "directory": "packages" }));
}

/// Earlier releases wrote no `[upgrades]`, so the other hosts have none.
#[test]
fn later_setup_adds_no_source_of_packages() {
    let host = Host::new();
    let original = read(&host.path("etc/ossec.conf"));
    host.set_up(&["--yes"]);
    host.edit_config(|text| {
        let is_kept = |line: &&str| !["[upgrades]", "directory", "repository"].iter().any(|key| line.starts_with(key));
        text.lines().filter(is_kept).flat_map(|line| [line, "\n"]).collect()
    });
    let printed = host.set_up(&["--yes"]);
    assert!(printed.contains("set upgrades.repository on all hosts") && printed.ends_with("Nothing was changed.\n"));
    host.write("etc/ossec.conf", &original); // as Ansible does
    host.set_up(&["--yes"]);
    assert_eq!(host.section("upgrades"), Value::Null);
}

#[test]
fn setup_changes_nothing_after_an_error() {
    for (file, content, cause) in [
        ("etc/authd.pass", "\n", "authd.pass: invalid first line"),
        ("etc/sslmanager.key", "no key", "set enrollment.certificate and enrollment.key"),
        ("api/configuration/api.yaml", "port: many", "api.yaml: port is not a number"),
        ("etc/ossec.conf", "<ossec_config>\n<remote>", "ossec.conf: line 2"),
    ] {
        let host = Host::new();
        host.write(file, content);
        let before = host.files();
        let error = only_line(&host.run("setup", &["--yes"]));
        assert!(error.contains(cause), "{error}");
        assert_eq!(host.files(), before);
    }
}

#[test]
fn setup_needs_a_changed_password_of_the_api() {
    let host = Host::new();
    host.create_users(&[("wazuh", "its own"), ("wazuh-wui", "changed")]);
    assert!(only_line(&host.run("setup", &["--yes"])).contains("write the password of wazuh-wui"));
    host.write("../manager-api.password", "wrong\n");
    assert!(only_line(&host.run("setup", &["--yes"])).contains("wrong password"));
    host.write("../manager-api.password", "changed\n");
    host.set_up(&["--yes"]);
    host.set_up(&["--undo", "--yes"]);
    assert!(host.accepts("wazuh", "its own") && host.accepts("wazuh-wui", "changed"));
}

#[test]
#[ignore = "slow"]
fn default_passwords_do_not_return_with_the_undo() {
    // The file is missing, has the password of the master on a worker, or comes from the setup of release 0.3.0.
    for written in [None, Some("of the master"), Some("wazuh-wui")] {
        let host = Host::new();
        host.create_users(&DEFAULTS);
        written.inspect(|password| host.write("../manager-api.password", &format!("{password}\n")));
        assert!(host.faults()["manager API passwords"].contains("muster manager setup"));

        let printed = host.set_up(&["--yes"]);
        let password = read(&host.path("../manager-api.password")).trim().to_owned();
        assert!(host.accepts("wazuh-wui", &password) && !printed.contains(&password), "{printed}");
        assert_eq!(password == "of the master", written == Some("of the master"));
        assert!(!DEFAULTS.iter().any(|(user, password)| host.accepts(user, password)));
        assert!(!host.faults().contains_key("manager API passwords"));
        assert!(host.set_up(&["--yes"]).ends_with("Nothing was changed.\n"));

        let printed = host.set_up(&["--undo", "--yes"]);
        for (user, default) in DEFAULTS {
            let file = host.path(USERS).with_file_name(format!("{user}.password"));
            assert!(printed.contains(&format!("security/{user}.password")), "{printed}");
            assert_eq!(file.metadata().expect("a file").mode() & 0o777, 0o600);
            assert!(host.accepts(user, read(&file).trim()) && !host.accepts(user, default));
        }
        // The node's password stays valid, and a later setup finds it.
        fs::remove_file(host.path("../manager-api.password")).ok();
        host.set_up(&["--yes"]);
        assert!(host.accepts("wazuh-wui", &password) && read(&host.path("../manager-api.password")).trim() == password);
    }
}

#[test]
#[ignore = "slow"]
fn published_password_is_a_default_password() {
    let host = Host::new();
    host.create_users(&[("wazuh", "its own"), ("wazuh-wui", PUBLISHED_PASSWORD)]);
    host.write("../manager-api.password", PUBLISHED_PASSWORD);
    assert!(host.faults().contains_key("manager API passwords"));
    host.set_up(&["--yes"]);
    assert!(!host.accepts("wazuh-wui", PUBLISHED_PASSWORD));
    assert!(host.accepts("wazuh-wui", read(&host.path("../manager-api.password")).trim()));
}

#[test]
fn node_replaces_only_the_enrollment_certificate_of_the_installer() {
    for (common_name, expected) in [("Wazuh", "/one/node-1.pem"), ("wazuh.example.com", "/etc/sslmanager.cert")] {
        let (host, key) = (Host::new(), rcgen::KeyPair::generate().expect("a key"));
        let mut params = rcgen::CertificateParams::default();
        params.distinguished_name.push(rcgen::DnType::CommonName, common_name);
        host.write("etc/sslmanager.cert", &params.self_signed(&key).expect("a certificate").pem());
        host.write("etc/sslmanager.key", &key.serialize_pem());
        host.set_up(&["--yes"]);
        let certificate = host.section("enrollment")["certificate"].clone();
        assert!(certificate.as_str().is_some_and(|path| path.ends_with(expected)), "{certificate}");
    }
}

#[test]
fn setup_leaves_enrollment_open_only_for_a_fleet() {
    for (keys, expected) in [("", Value::Null), ("001 web-01 any key\n", json!(true))] {
        let host = Host::new();
        host.edit_config(|config| config.replace("allow_no_password = true", ""));
        host.write("etc/ossec.conf", &OSSEC_CONF.replace("<use_password>yes", "<use_password>no"));
        host.write("etc/client.keys", keys);
        host.set_up(&["--yes"]);
        assert_eq!(host.section("enrollment")["allow_no_password"], expected);
    }
}

#[test]
fn hash_in_an_unknown_format_fails_the_check() {
    let host = Host::new();
    host.create_users(&[("wazuh", "its own"), ("wazuh-wui", "changed")]);
    assert!(!host.faults().contains_key("manager API passwords"));
    let database = rusqlite::Connection::open(host.path(USERS)).expect("a database");
    database.execute("UPDATE users SET password = 'md5$salt$00' WHERE username = 'wazuh'", []).expect("a change");
    assert!(host.faults()["manager API passwords"].contains("set the password again"));
}

#[test]
#[ignore = "slow"]
fn default_password_of_the_manager_is_a_problem() {
    let host = Host::new();
    host.create_users(&[("wazuh", "wazuh"), ("wazuh-wui", "changed")]);
    let _node = host.single.start(&host.single.config("one", "[manager]\nhome = \"ossec\""));
    host.single.serves();
    let api = Api::of(&host.single);
    let is_problem = || api.request(reqwest::Method::GET, "/v1/problems").to_string().contains("password of wazuh, so");
    wait_for("the problem", || is_problem().then_some(()));
    let database = rusqlite::Connection::open(host.path(USERS)).expect("a database");
    database.execute("UPDATE users SET password = ?1", [hash_for_manager("changed")]).expect("a change");
    wait_for("the end of the problem", || (!is_problem()).then_some(()));
}

#[test]
fn undo_revives_nothing_that_the_cluster_has_revoked() {
    let host = Host::new();
    let users = ManagerUsers::with_staff(&host.path(""));
    host.write("../manager-api.password", OLD);
    host.write("etc/client.keys", &format!("001 web-01 any {0}\n002 web-02 any {0}b\n", "a".repeat(32)));
    host.set_up(&["--yes"]);
    let node = host.single.start(&host.single.config("one", "[manager]\nhome = \"ossec\""));
    host.single.serves();
    let user = User(&host.single);
    user.log_in();
    user.output(&format!("import --client-keys ossec/etc/client.keys --rbac-db ossec/{USERS}"));
    // Like a login to 0.7.0, this gives the same password a hash that has nothing in common with the manager's.
    user.write("new", OLD);
    user.output("users set-password wazuh-wui --new-password-file new");
    user.write("new", NEW);
    REVOCATIONS.iter().for_each(|line| _ = user.output(line));
    let file = host.path("etc/muster-access.json");
    wait_for("the last change", || has_last_revocation(&file).then_some(()));
    drop(node);

    let printed = host.set_up(&["--undo", "--yes", "--force"]);
    users.assert_has_revocations();
    assert!(printed.contains("new ones there for: changed\n") && !file.exists(), "{printed}");
    assert!(users.accepts("wazuh-wui", OLD) && !users.accepts("wazuh", OLD));
}

#[test]
fn undo_works_after_the_files_of_the_node_are_purged() {
    let host = Host::new();
    let mut expected = host.files();
    host.set_up(&["--yes"]);
    fs::remove_file(&host.config).expect("a file");
    fs::remove_file(host.path("../manager-api.password")).expect("a file");
    host.set_up(&["--undo", "--yes"]);
    expected.remove(Path::new(&host.config));
    assert_eq!(host.files(), expected);
}

#[test]
fn path_in_api_yaml_opens_no_protected_file() {
    let host = Host::new();
    // The owner of this folder is the user of the manager. Without root, that is this process.
    _ = std::os::unix::fs::chown(host.path("queue/alerts"), Some(54321), Some(54321));
    let pair = Pair::self_signed(&["other".to_owned()]).expect("a certificate");
    for (name, content) in [("secrets/other.crt", &pair.certificate), ("secrets/other.key", &pair.key)] {
        host.write(name, content);
        fs::set_permissions(host.path(name), PermissionsExt::from_mode(0o200)).expect("a mode");
    }
    host.write("api/configuration/ssl/unused", "");
    let absolute = host.path("secrets").display().to_string();
    for (folder, cause) in [(&*absolute, "has no access to"), ("../../../secrets", "without ..")] {
        let https = format!("https:\n  cert: {folder}/other.crt\n  key: {folder}/other.key\n");
        host.write("api/configuration/api.yaml", &https);
        let error = only_line(&host.run("setup", &["--yes"]));
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(host.path("secrets/other.key").metadata().expect("a file").mode() & 0o777, 0o200);
}

#[test]
fn check_names_each_fault_with_its_fix() {
    let host = Host::new();
    let (before, faults) = (host.files(), host.faults());
    assert_eq!(host.files(), before);
    let settings =
        ["muster.toml", "ossec.conf <remote>", "ossec.conf <auth>", "ossec.conf <cluster>", "internal options"];
    assert!(settings.iter().all(|name| faults[*name].contains("muster manager setup")), "{faults:?}");

    host.set_up(&["--yes"]);
    let faults = host.faults();
    assert!(settings.iter().all(|name| !faults.contains_key(*name)), "{faults:?}");
    assert!(faults["wazuh-db"].starts_with("restart the manager") && faults["node"].starts_with("start muster"));

    host.write("VERSION.json", r#"{"version": "4.15.0"}"#);
    host.write("etc/ossec.conf", &read(&host.path("etc/ossec.conf")).replace(">node-1<", ">other<"));
    let faults = host.faults();
    assert!(faults["muster.toml"].contains("\"v4.15.0\"") && faults.contains_key("ossec.conf <cluster>"), "{faults:?}");
}

#[test]
fn exported_groups_have_the_imported_files() {
    let host = Host::new();
    let files = [("web/agent.conf", "<agent_config>\r\n</agent_config>\r\n"), ("web/lists/hosts.txt", "!1 a\nb")];
    files.iter().for_each(|(name, text)| host.write(&format!("etc/shared/{name}"), text));
    host.write("etc/client.keys", &format!("001 web-01 any {}\n", "a".repeat(64)));
    host.write("password", "Secret-password-1\n");
    let _node = host.single.start(&host.single.config("one", "[users]\nwazuh_password = \"Secret-password-1\""));
    host.single.serves();
    let [ca, password, keys, shared, target] =
        ["../data/tls/api.pem", "password", "etc/client.keys", "etc/shared", "new"]
            .map(|name| host.path(name).display().to_string());
    let api = format!("127.0.0.1:{}", host.single.port(0));
    let send = |args: &[&str]| run(&[args, &["--api", &api, "--ca", &ca, "--password-file", &password]].concat());
    for output in
        [send(&["import", "--client-keys", &keys, "--groups", &shared]), send(&["export", "--groups", &target])]
    {
        assert!(output.status.success(), "{output:?}");
    }
    files.iter().for_each(|(name, text)| assert_eq!(read(&host.path("new").join(name)), *text));
    assert!(host.path("new/default/agent.conf").exists() && !host.path("new/web/ar.conf").exists());
    assert!(only_line(&send(&["export", "--groups", &target])).contains("does not overwrite"));
}
