//! Tests of errors that occur before the start.

use std::fs;
use std::fs::Permissions;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use muster_node::Pair;
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;

use crate::program::{Single, muster, only_line, run};

#[test]
fn usage_error_exits_64_with_one_line() {
    for args in [&["serve"][..], &["serve", "--confg", "x"], &["surve"], &["dev", "--base-port", "70000"]] {
        let output = run(args);
        assert_eq!(output.status.code(), Some(64), "{args:?}");
        assert!(only_line(&output).starts_with("muster: "), "{}", only_line(&output));
    }
}

#[test]
fn help_and_version_exit_0() {
    for command in ["", "serve", "dev", "simulate", "import", "export"] {
        let help = [command, "--help"];
        let output = run(if command.is_empty() { &help[1..] } else { &help });
        assert!(output.status.success(), "{command}");
        assert!(!output.stdout.is_empty() && output.stderr.is_empty(), "{command}");
    }
    assert!(String::from_utf8(run(&["--version"]).stdout).expect("UTF-8").starts_with("muster 0."));
}

#[test]
fn unknown_key_exits_64_and_is_named_in_one_line() {
    let single = Single::new();
    let output = run(&["serve", "--config", &single.config("one", "max_strangrs = 5")]);
    assert_eq!(output.status.code(), Some(64));
    let line = only_line(&output);
    assert!(line.contains("max_strangrs") && line.contains("muster.toml: line "), "{line}");
    assert!(!single.data_dir().exists());
}

#[test]
fn missing_file_exits_64_and_is_named() {
    let output = run(&["serve", "--config", "/nowhere/muster.toml"]);
    assert_eq!(output.status.code(), Some(64));
    assert!(only_line(&output).contains("/nowhere/muster.toml"), "{}", only_line(&output));
}

#[test]
fn conflicting_keys_exit_64_and_are_named() {
    let single = Single::new();
    let output = run(&["serve", "--config", &single.config("one", "[agents]\nseen_interval = \"1h\"")]);
    assert_eq!(output.status.code(), Some(64));
    let line = only_line(&output);
    assert!(line.contains("agents.seen_interval = 1h") && line.contains("agents.disconnection_time = 15m"), "{line}");
}

#[test]
fn a_check_prints_every_default_and_starts_nothing() {
    let single = Single::new();
    let output = run(&["serve", "--check", "--config", &single.config("one", "")]);
    assert!(output.status.success(), "{}", only_line(&output));
    assert!(String::from_utf8(output.stdout).expect("UTF-8").contains("token_lifetime = \"15m\""));
    assert!(!single.data_dir().exists());
}

#[test]
fn check_prints_no_token_of_a_url() {
    let single = Single::new();
    let config = single.config("one", "[upgrades]\nrepository = 'https://a.example/hunter2?token=hunter2'");
    let output = run(&["serve", "--check", "--config", &config]);
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
    assert!(printed.contains("https://a.example/[secret]") && !printed.contains("hunter2"), "{printed}");
}

#[test]
fn check_refuses_missing_swapped_and_foreign_certificates() {
    let single = Single::new();
    let text = fs::read_to_string(single.config("one", "")).expect("a file");
    let (ca, certificate, key) = ("one/ca.pem", "one/node-1.pem", "one/node-1.key");
    let api = |certificate: &str, key: &str| {
        text.replace("[api]\n", &format!("[api]\ncertificate = \"{certificate}\"\nkey = \"{key}\"\n"))
    };
    let enrollment = |key: &str| text.replace("[enrollment]\n", &format!("[enrollment]\n{key} = \"one/ca.key\"\n"));
    let other = single.directory.path().join("other");
    assert!(run(&["certs", "authority", "--cluster", "one", "--dir", other.to_str().expect("UTF-8")]).status.success());
    for (config, cause) in [
        (text.replace(ca, "other/ca.pem"), "other/ca.pem: certificates: certificate: the authority did not sign it"),
        (text.replace(ca, "none.pem"), "peers.ca = "),
        (text.replace(ca, key), "expected a certificate in PEM"),
        (text.replace(certificate, key), "peers.certificate = "),
        (text.replace(key, certificate), "expected a private key in PEM"),
        (text.replace(key, "one/ca.key"), "not usable with peers.key"),
        (text.replace("id = 1", "id = 2"), "raft://one/2"),
        (api("none.pem", key), "api.certificate = "),
        (api(key, certificate), "api.certificate = "),
        (api(certificate, "one/ca.key"), "not usable with api.key"),
        (enrollment("ssl_agent_ca"), "enrollment.ssl_agent_ca = "),
    ] {
        let output = run(&["serve", "--check", "--config", &single.write(&config)]);
        assert_eq!(output.status.code(), Some(64), "{cause}");
        assert!(only_line(&output).contains(cause), "{cause}: {}", only_line(&output));
    }
    let output = run(&["serve", "--check", "--config", &single.write(&api(certificate, key))]);
    assert!(output.status.success(), "{output:?}");
    assert!(!single.data_dir().exists());
}

#[test]
fn help_has_no_colour_in_a_pipe_unless_forced() {
    let help = |variables: &[(&str, &str)]| {
        let mut command = muster();
        ["NO_COLOR", "CLICOLOR", "CLICOLOR_FORCE"].iter().for_each(|name| _ = command.env_remove(name));
        let output = command.args(["serve", "--help"]).envs(variables.iter().copied()).output();
        String::from_utf8(output.expect("the program runs").stdout).expect("UTF-8")
    };
    assert!(help(&[]).contains("Usage:") && !help(&[]).contains('\x1b'));
    assert!(help(&[("CLICOLOR_FORCE", "1")]).contains('\x1b'));
    assert!(!help(&[("CLICOLOR_FORCE", "1"), ("NO_COLOR", "1")]).contains('\x1b'));
}

#[test]
fn certificate_hosts_are_split_and_must_have_no_port() {
    let directory = tempfile::tempdir().expect("a directory");
    let dir = directory.path().to_str().expect("UTF-8");
    let certify = |host: &str| run(&["certs", "server", "--dir", dir, "--host", host]);
    for bad in ["node1:55000", "https://node1", "node1,", ""] {
        let output = certify(bad);
        assert_eq!(output.status.code(), Some(64), "{bad}");
        assert!(only_line(&output).contains("--host"), "{}", only_line(&output));
    }
    assert!(certify("node1,192.0.2.1").status.success());
    let pem = fs::read(directory.path().join("server.pem")).expect("a file");
    let certificate = CertificateDer::from_pem_slice(&pem).expect("a certificate");
    let certificate = ParsedCertificate::try_from(&certificate).expect("a certificate");
    for host in ["node1", "192.0.2.1"] {
        let name = ServerName::try_from(host).expect("a name");
        verify_server_name(&certificate, &name).expect(host);
    }
    // An existing certificate stays, because agents and clients may trust it.
    let output = certify("node1,node2");
    assert!(output.status.success() && only_line(&output).contains("not valid for node2."), "{output:?}");
    assert!(certify("node1").stderr.is_empty());
    assert_eq!(fs::read(directory.path().join("server.pem")).expect("a file"), pem);
}

/// Makes a file readable for every user of the machine.
fn expose(path: &Path) {
    fs::set_permissions(path, Permissions::from_mode(0o644)).expect("its permissions");
}

#[test]
fn world_readable_secret_is_named_with_mode_and_fix() {
    let single = Single::new();
    let path = |name: &str| single.directory.path().join(name);
    let names = ["one/node-1.key", "api.key", "enrollment.key", "authd.pass", "upstream.pass", "data/passwords.toml"];
    let more = "[upstream]\nurl = \"https://a\"\nca = \"api.pem\"\nuser = \"c\"\npassword_file = \"upstream.pass\"\n";
    let config = fs::read_to_string(single.config("one", more)).expect("a file");
    let config = config.replace("[api]\n", "[api]\ncertificate = \"api.pem\"\nkey = \"api.key\"\n").replace(
        "[enrollment]\n",
        "[enrollment]\ncertificate = \"api.pem\"\nkey = \"enrollment.key\"\npassword_file = \"authd.pass\"\n",
    );
    let pair = Pair::self_signed(&["localhost".to_owned()]).expect("a certificate");
    fs::write(path("api.pem"), &pair.certificate).expect("a file");
    let config = single.write(&config);
    expose(Path::new(&config)); // a configuration without a password needs no protection
    fs::create_dir(single.data_dir()).expect("a directory");
    for name in &names[1..] {
        fs::write(path(name), if name.ends_with(".key") { &*pair.key } else { "secret" }).expect("a file");
        fs::set_permissions(path(name), Permissions::from_mode(0o600)).expect("its permissions");
    }
    let check = |config: &str| {
        let output = run(&["serve", "--check", "--config", config]);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).expect("UTF-8")
    };
    assert_eq!(check(&config), "");
    for name in names {
        expose(&path(name));
        let file = path(name).display().to_string();
        let warning = format!("muster: warning: other users can read {file} (mode 0644), run: chmod o= {file}\n");
        assert_eq!(check(&config), warning);
        fs::set_permissions(path(name), Permissions::from_mode(0o600)).expect("its permissions");
    }
    fs::write(path("upstream.pass"), "secret \r\n").expect("a file");
    assert!(check(&config).contains("upstream.pass begins or ends with a space"));
    fs::write(path("upstream.pass"), "secret\r\n").expect("a file");
    assert_eq!(check(&config), "");
    let text = fs::read_to_string(&config).expect("a file");
    let config = single.write(&format!("{text}\n[users]\nwazuh_password = \"secret\"\n"));
    assert!(check(&config).contains(&format!("run: chmod o= {config}\n")));
}

#[test]
fn node_starts_with_a_world_readable_key_and_warns() {
    let single = Single::new();
    let key = single.directory.path().join("one/node-1.key");
    expose(&key);
    let _node = single.start(&single.config("one", ""));
    single.serves();
    let printed = single.printed();
    let line = printed.lines().find(|line| line.contains("other users can read a private file")).expect(&printed);
    for part in ["WARN", "mode=\"0644\"", &format!("chmod o= {}", key.display())] {
        assert!(line.contains(part), "{line}");
    }
}

#[test]
fn command_warns_of_a_world_readable_secret() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = |name: &str| directory.path().join(name).display().to_string();
    let node = ["certs", "node", "--cluster", "one", "--node", "1", "--host", "a", "--dir", &path("")];
    assert_eq!(run(&node).stderr, b"");
    expose(Path::new(&path("ca.key")));
    let output = run(&node);
    assert!(output.status.success());
    assert!(only_line(&output).ends_with("ca.key"), "{output:?}");

    fs::write(path("password"), "secret").expect("a file");
    expose(Path::new(&path("password")));
    let output = muster()
        .args(["cluster", "status", "--api", "https://127.0.0.1:1", "--ca", &path("ca.pem")])
        .args(["--password-file", &path("password")])
        .output()
        .expect("the program runs");
    let text = String::from_utf8(output.stderr).expect("UTF-8");
    assert!(text.contains(&format!("run: chmod o= {}", path("password"))), "{text}");
}

#[test]
fn port_in_use_exits_69_and_names_the_key() {
    for (key, offset) in [("api.listen", 0), ("channel.listen", 1), ("enrollment.listen", 2), ("peers.listen", 3)] {
        let single = Single::new();
        let port = single.port(offset);
        let _taken = TcpListener::bind(("127.0.0.1", port)).expect("a free port");
        let output = run(&["serve", "--config", &single.config("one", "")]);
        assert_eq!(output.status.code(), Some(69), "{key}");
        let line = only_line(&output);
        assert!(line.contains(&format!("{key} = 127.0.0.1:{port}")), "{line}");
        assert!(!single.data_dir().exists());
    }
}

#[test]
fn certificate_of_another_node_exits_64() {
    let single = Single::new();
    let config = single.config("one", "");
    let text = std::fs::read_to_string(&config).expect("a file");
    let other = text.replace("id = 1\n", "id = 2\n").replace("{ id = 1,", "{ id = 2,");
    let output = run(&["serve", "--config", &single.write(&other)]);
    assert_eq!(output.status.code(), Some(64));
    assert!(only_line(&output).contains("raft://one/2"), "{}", only_line(&output));
}

#[test]
fn missing_certificate_exits_64_and_names_the_key() {
    let single = Single::new();
    std::fs::remove_file(single.directory.path().join("one/ca.pem")).expect("it was there");
    let output = run(&["serve", "--config", &single.config("one", "")]);
    assert_eq!(output.status.code(), Some(64));
    assert!(only_line(&output).contains("peers.ca = "), "{}", only_line(&output));
}

#[test]
fn invalid_enrollment_file_exits_64_and_hides_its_content() {
    let single = Single::new();
    let file = single.directory.path().join("file");
    std::fs::write(&file, "pw\nSECRET\n").expect("a file");
    for key in ["password_file", "ssl_agent_ca"] {
        for path in [file.as_path(), std::path::Path::new("/nowhere/file")] {
            let text = std::fs::read_to_string(single.config("one", "")).expect("a file");
            let more = format!("[enrollment]\n{key} = \"{}\"\n", path.display());
            let output = run(&["serve", "--config", &single.write(&text.replace("[enrollment]\n", &more))]);
            assert_eq!(output.status.code(), Some(64));
            let line = only_line(&output);
            assert!(line.contains(&format!("enrollment.{key} = {}", path.display())), "{line}");
            assert!(!line.contains("SECRET"), "{line}");
        }
    }
}

#[test]
fn damaged_import_file_exits_65_before_any_request() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = |name: &str| directory.path().join(name).display().to_string();
    let (keys, db) = (path("client.keys"), path("global.db"));
    std::fs::write(&keys, "001 web-01 any k1\n002 web-02 nowhere SECRET\n").expect("a file");
    std::fs::write(&db, "no database").expect("a file");
    let nowhere = ["--api", "https://127.0.0.1:1", "--ca", "/nowhere/ca.pem"];
    let import = |more: &[&str]| {
        let output = run(&[&["import", "--client-keys", &keys][..], &nowhere, more].concat());
        assert_eq!(output.status.code(), Some(65), "{output:?}");
        only_line(&output)
    };
    let line = import(&[]);
    assert!(line.contains("client.keys: line 2: address") && !line.contains("SECRET"), "{line}");
    std::fs::write(&keys, "001 web-01 any k1\n").expect("a file");
    let line = import(&["--global-db", &db]);
    assert!(line.contains("global.db: damaged"), "{line}");
    assert!(import(&["--groups", "/nowhere/shared"]).contains("/nowhere/shared"));
    std::fs::create_dir(path("web")).expect("a directory");
    std::fs::write(path("web/agent.conf"), "<agent_config/>").expect("a file");
    let line = import(&["--groups", &path("web")]);
    assert!(line.contains("the directory of one group") && line.ends_with(&path("")[..path("").len() - 1]), "{line}");
}
