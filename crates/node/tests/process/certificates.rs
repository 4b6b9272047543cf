//! Tests with certificates that OpenSSL creates, and with OpenSSL as the peer of a node.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use crate::program::{Running, Single, muster, only_line, read, run, wait_for};

/// Offsets of the ports of a node.
const API: u16 = 0;
const CHANNEL: u16 = 1;
const ENROLLMENT: u16 = 2;
const HTTPS_AGENTS: u16 = 4;

/// A node whose directory has the files of `certificates.sh`.
struct Site(Single);

impl Site {
    fn new() -> Self {
        let site = Self(Single::new());
        let created = site.command("sh").args(["-c", include_str!("certificates.sh")]).output().expect("sh runs");
        assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stderr));
        site
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.0.directory.path());
        command
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.directory.path().join(file)
    }

    /// Writes the configuration, with more lines in these tables.
    fn config(&self, more: &[(&str, &str)]) -> String {
        let https_agents = format!("[https_agents]\nlisten = \"127.0.0.1:{}\"\n", self.0.port(HTTPS_AGENTS));
        let text = read(Path::new(&self.0.config("one", &https_agents)));
        let add = |text: String, (table, lines): &(&str, &str)| {
            text.replace(&format!("[{table}]\n"), &format!("[{table}]\n{lines}\n"))
        };
        self.0.write(&more.iter().fold(text, add))
    }

    fn start(&self, more: &[(&str, &str)]) -> Running {
        let node = self.0.start(&self.config(more));
        self.0.serves();
        node
    }

    fn check(&self, more: &[(&str, &str)]) -> Output {
        run(&["serve", "--check", "--config", &self.config(more)])
    }

    /// Sends a request with `openssl s_client`, and returns the response.
    fn send(&self, port: u16, options: &str, request: &str) -> String {
        let address = format!("127.0.0.1:{}", self.0.port(port));
        let mut client = self.command("openssl");
        client.args(["s_client", "-quiet", "-connect", &address]).args(options.split_whitespace());
        let client = client.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        let mut client = client.expect("openssl is installed by tools/install-prerequisites --faults");
        _ = client.stdin.take().expect("a pipe").write_all(request.as_bytes()); // it ends if the handshake fails
        String::from_utf8_lossy(&client.wait_with_output().expect("it ends").stdout).into_owned()
    }

    fn enrolls_on_1515(&self, name: &str, options: &str) -> bool {
        self.send(ENROLLMENT, options, &format!("OSSEC A:'{name}'\n")).starts_with("OSSEC K:'")
    }

    /// Returns the HTTP status of an enrollment on port 1517.
    fn enroll_on_1517(&self, name: &str, options: &str) -> String {
        let body = format!(r#"{{"name":"{name}","version":"v5.0.0"}}"#);
        let head = "POST /wazuh-manager/enroll HTTP/1.1\r\nhost: node\r\nconnection: close\r\nprotocol-version: 1";
        let response =
            self.send(HTTPS_AGENTS, options, &format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()));
        response.split(' ').nth(1).unwrap_or_default().to_owned()
    }

    /// Runs a command of the client with this file as `--ca`.
    fn client(&self, command: &[&str], ca: &str) -> Output {
        let passwords: toml::Table = read(&self.0.data_dir().join("passwords.toml")).parse().expect("passwords");
        let mut client = muster();
        client.args(command).args(["--api", &format!("https://127.0.0.1:{}", self.0.port(API))]);
        client.arg("--ca").arg(self.path(ca)).env("MUSTER_PASSWORD", passwords["wazuh"].as_str().expect("a text"));
        client.stdin(Stdio::null()).output().expect("the program runs")
    }

    /// Returns the number of lines in the log with all these words.
    fn logged(&self, words: &[&str]) -> usize {
        self.0.printed().lines().filter(|line| words.iter().all(|word| line.contains(word))).count()
    }

    fn until_logged(&self, words: &[&str], lines: usize) {
        wait_for(&format!("{lines} lines with {words:?}"), || (self.logged(words) >= lines).then_some(()));
    }
}

fn pair(certificate: &str, key: &str) -> String {
    format!("certificate = \"{certificate}\"\nkey = \"{key}\"")
}

#[test]
#[ignore = "slow, needs openssl"]
fn agents_enroll_if_openssl_accepts_their_certificate() {
    let site = Site::new();
    let _node = site.start(&[("enrollment", "ssl_agent_ca = \"root.pem\"")]);
    for probe in [&b""[..], b"GET / HTTP/1.0\r\n\r\n"] {
        let mut stream = TcpStream::connect(("127.0.0.1", site.0.port(ENROLLMENT))).expect("the port is open");
        stream.write_all(probe).expect("the connection is open");
        stream.shutdown(std::net::Shutdown::Write).expect("the connection is open");
        _ = stream.read_to_end(&mut Vec::new());
    }
    let (foreign, issuer, usage) = (Some("not issued by"), Some("may not sign it"), Some("excludes TLS clients"));
    for (name, fault) in [
        ("version-1", None),
        ("below-issuing", None),
        ("one-step", None),
        ("expired", Some("has expired")),
        ("forged", foreign),
        ("self-signed", foreign),
        ("no-issuers", foreign),
        ("below-too-deep", issuer),
        ("below-no-authority", issuer),
        ("below-no-signer", issuer),
        ("server-only", usage),
        ("cipher-only", usage),
    ] {
        let file = format!("{name}.pem");
        let chain = |option| if name.starts_with("below-") { format!("{option} {name}.chain") } else { String::new() };
        let verify = format!("verify -purpose sslclient -CAfile root.pem {} {file}", chain("-untrusted"));
        let verified = site.command("openssl").args(verify.split_whitespace()).output().expect("openssl runs");
        assert_eq!(verified.status.success(), fault.is_none(), "{name}: {verified:?}");
        let options = format!("-cert {file} {} -key host.key", chain("-cert_chain"));
        for version in ["-tls1_2", "-tls1_3"] {
            let is_enrolled = site.enrolls_on_1515(&format!("{name}{version}"), &format!("{options} {version}"));
            assert_eq!(is_enrolled, fault.is_none(), "{name} {version}: {}", site.0.printed());
        }
        assert_eq!(site.enroll_on_1517(name, &options), if fault.is_none() { "200" } else { "403" }, "{name}");
        if let Some(fault) = fault {
            site.until_logged(&["enrollment refused", "address=127.0.0.1", fault], 2); // one for each port
        }
    }
    for (options, fault) in [("", "sent no certificate"), ("-cert p521.pem -key p521.key", "uses the curve P-521")] {
        assert!(!site.enrolls_on_1515("web-01", options), "{fault}");
        assert_eq!(site.enroll_on_1517("web-01", options), "403", "{fault}");
        site.until_logged(&["enrollment refused", "address=127.0.0.1", fault], 2);
    }
    assert_eq!(site.logged(&["enrollment refused"]), site.logged(&["enrollment refused", "certificate"]), "probes");
}

#[test]
#[ignore = "needs openssl"]
fn every_port_serves_a_certificate_of_version_1() {
    let site = Site::new();
    let pair = pair("version-1.pem", "host.key");
    let with_ca = format!("{pair}\nca = \"root.pem\"");
    let _node = site.start(&[("api", &pair), ("enrollment", &pair), ("https_agents", &with_ca)]);
    let verified = "-verify_return_error -CAfile root.pem";
    assert!(site.enrolls_on_1515("web-01", verified));
    assert_eq!(site.enroll_on_1517("web-02", verified), "200");
    let authority = site.send(HTTPS_AGENTS, verified, "GET /wazuh-manager/cacerts HTTP/1.0\r\n\r\n");
    assert!(authority.ends_with(&read(&site.path("root.pem"))), "{authority}");
    for ca in ["root.pem", "version-1.pem"] {
        let output = site.client(&["groups", "list"], ca);
        assert!(output.status.success(), "{ca}: {output:?}");
    }
}

#[test]
#[ignore = "needs openssl"]
fn the_ca_of_a_client_may_be_the_certificate_of_the_api() {
    let site = Site::new();
    let _node = site.start(&[("api", &pair("self-signed.pem", "host.key"))]);
    let output = site.client(&["groups", "list"], "self-signed.pem");
    assert!(output.status.success(), "{output:?}");
    let output = site.client(&["groups", "list"], "root.pem");
    assert!(only_line(&output).contains("was not signed by the CA in --ca"), "{output:?}");
}

#[test]
#[ignore = "needs openssl"]
fn a_certificate_file_works_or_its_fault_is_named() {
    let site = Site::new();
    for table in ["api", "enrollment", "https_agents"] {
        for (certificate, key, fault) in [
            ("version-1.der", "host.key", None),
            ("root-first.pem", "host.key", None),
            ("indented.pem", "indented.key", None),
            ("leaf.pem", "encrypted.key", Some("remove a password with `openssl pkey")),
            ("leaf.pem", "root.key", Some("the key belongs to another certificate")),
            ("host.pfx", "host.key", Some("convert PKCS #12 with `openssl pkcs12 -in FILE -nokeys")),
            ("leaf.pem", "host.pfx", Some("convert PKCS #12 with `openssl pkcs12 -in FILE -nocerts")),
            ("p521.pem", "p521.key", Some("P-256 or P-384 (not P-521), Ed25519, or RSA with 2048 to 4096 bits")),
        ] {
            let output = site.check(&[(table, &pair(certificate, key))]);
            assert_eq!(output.status.code(), Some(if fault.is_none() { 0 } else { 64 }), "{certificate}: {output:?}");
            let names = |words: &str| only_line(&output).contains(words);
            assert!(fault.is_none_or(|fault| names(fault) && names(&format!("{table}."))), "{output:?}");
        }
    }
}

#[test]
#[ignore = "needs openssl"]
fn an_expired_certificate_is_reported_with_its_date() {
    let site = Site::new();
    let (expired, expiring) = (pair("expired.pem", "host.key"), pair("expiring.pem", "host.key"));
    let settings = [("enrollment", &*expired), ("enrollment", "ssl_agent_ca = \"expired.pem\""), ("api", &expiring)];
    let end =
        site.command("openssl").args("x509 -in expired.pem -noout -enddate -dateopt iso_8601".split(' ')).output();
    let end = String::from_utf8(end.expect("openssl runs").stdout).expect("UTF-8");
    let date = end.split(['=', ' ']).nth(1).expect("a date");

    let output = site.check(&settings);
    let warnings = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && warnings.contains("warning: api.certificate expires on 2"), "{output:?}");
    let _node = site.start(&settings);
    let problems = wait_for("problems", || {
        let problems = String::from_utf8(site.client(&["problems"], "root.pem").stdout).expect("UTF-8");
        problems.contains("api.certificate expires at 2").then_some(problems)
    });
    for setting in ["enrollment.certificate", "enrollment.ssl_agent_ca"] {
        assert!(warnings.contains(&format!("warning: {setting} expired on {date}")), "{warnings}");
        assert_eq!(site.logged(&["a certificate has expired", setting, date]), 1, "{}", site.0.printed());
        assert!(problems.contains(&format!("{setting} expired at {date}")), "{problems}");
    }
    assert_eq!(problems.matches("expiring_certificate").count(), 3, "{problems}");
}

#[test]
#[ignore = "slow, needs openssl"]
fn authorities_of_agents_and_expiry_follow_a_reload() {
    let site = Site::new();
    let install = |from: &str, to: &str| std::fs::write(site.path(to), read(&site.path(from))).expect("it is writable");
    install("namesake.pem", "agents-ca.pem");
    install("expiring.pem", "api.pem");
    let _node =
        site.start(&[("enrollment", "ssl_agent_ca = \"agents-ca.pem\""), ("api", &pair("api.pem", "host.key"))]);
    let problems = |is_expected: &dyn Fn(&str) -> bool| {
        wait_for("the expected problems", || {
            let output = site.client(&["problems"], "root.pem");
            (output.status.success() && is_expected(&String::from_utf8_lossy(&output.stdout))).then_some(())
        });
    };
    let agent = "-cert version-1.pem -key host.key";
    assert!(!site.enrolls_on_1515("web-01", agent));
    assert_eq!(site.enroll_on_1517("web-02", agent), "403");

    install("root.pem", "agents-ca.pem");
    install("expired.pem", "api.pem");
    problems(&|text| text.contains("api.certificate expired on") && text.contains("api.certificate expires at"));
    assert!(site.enrolls_on_1515("web-01", agent));
    assert_eq!(site.enroll_on_1517("web-02", agent), "200");

    let expiry = || {
        let metrics = site.send(API, "", "GET /metrics HTTP/1.0\r\n\r\n");
        let series = "muster_certificate_expiry_timestamp_seconds{certificate=\"api\"} ";
        metrics.lines().find_map(|line| line.strip_prefix(series)?.parse::<i64>().ok()).expect("the metric exists")
    };
    let before = expiry();
    install("version-1.pem", "api.pem");
    problems(&|text| !text.contains("api.certificate"));
    assert!(expiry() > before + 300 * 86_400);
}

#[test]
#[ignore = "needs openssl"]
fn the_log_names_a_proxy_header_and_an_unexpected_password() {
    let site = Site(Single::new());
    let _node = site.start(&[]);
    for (port, table) in [(CHANNEL, "channel"), (ENROLLMENT, "enrollment"), (HTTPS_AGENTS, "https_agents")] {
        let mut stream = TcpStream::connect(("127.0.0.1", site.0.port(port))).expect("the port is open");
        stream.write_all(b"PROXY TCP4 192.0.2.7 192.0.2.1 40000 1514\r\n").expect("the connection is open");
        site.until_logged(&["PROXY protocol header refused", "peer=127.0.0.1", &format!("{table}.balancers")], 1);
    }
    let response = site.send(ENROLLMENT, "", "OSSEC PASS: example OSSEC A:'web-09'\n");
    assert_eq!(response, "ERROR: Invalid request for new agent. Unable to add agent");
    site.until_logged(&["enrollment refused", "web-09", "the agent sent a password, and the node has none"], 1);
}
