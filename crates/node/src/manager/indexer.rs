//! Tests the two ways from a manager to the indexer: its own connector for inventory, and Filebeat for alerts.

use std::io::ErrorKind;
use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use muster_manager::Home;
use muster_manager::check::Finding;
use muster_manager::setup::{Indexer, OssecConf, safe_fs};
use muster_net::{Authorities, Identity, ServerVerifier};
use reqwest::{Client, StatusCode};
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::safe_input;

/// Timeout for a node of the indexer, as in the manager.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for the test of Filebeat.
const FILEBEAT_TIMEOUT: Duration = Duration::from_secs(30);

/// User and password with which a manager logs in if its keystore has none.
const DEFAULT_LOGIN: &str = "admin";

/// Runs the tests. They send no secret of the manager, and write nothing.
pub(crate) async fn check(home: &Home, conf: &OssecConf) -> Vec<Finding> {
    let (mut findings, alerts) = tokio::join!(connector(conf.indexer(), may_have_password(home)), filebeat("filebeat"));
    findings.push(alerts);
    findings
}

/// Returns false if the manager's keystore certainly has no password. Its files have the names of their entries in plain text.
fn may_have_password(home: &Home) -> bool {
    let folder = home.join("queue/keystore");
    let Ok(files) = safe_fs::entries(&folder) else { return folder.try_exists().unwrap_or(true) };
    let mut tables = files.iter().filter(|file| file.extension().is_some_and(|it| it == "log" || it == "sst"));
    tables.any(|file| safe_fs::read(file).map_or(true, |bytes| bytes.windows(8).any(|name| name == b"password")))
}

async fn connector(indexer: Option<Indexer>, has_password: bool) -> Vec<Finding> {
    let check = "indexer";
    let Some(indexer) = indexer else {
        return vec![Finding::not_checked(
            check,
            "<indexer> is off, so this host sends no inventory and vulnerabilities",
        )];
    };
    let fix = "correct <indexer> in ossec.conf, give this host its certificates, or open the port of the indexer";
    let client = match client(&indexer) {
        Ok(client) => client,
        Err(error) => return vec![Finding::failed(check, format!("{error:#}"), fix)],
    };
    let requests = indexer.hosts.iter().map(|url| health(client.clone(), url.clone(), has_password));
    let replies = requests.collect::<JoinSet<_>>().join_all().await;
    let mut errors: Vec<_> = replies.iter().filter_map(|reply| Some(format!("{:#}", reply.as_ref().err()?))).collect();
    errors.sort();
    if errors.len() == replies.len() {
        let detail = if errors.is_empty() { "<indexer> has no <host>".to_owned() } else { errors.join("; ") };
        return vec![Finding::failed(check, detail, fix)];
    }
    // The manager uses any node that works.
    let count = format!("{} of {} nodes of the indexer respond", replies.len() - errors.len(), replies.len());
    let mut findings = vec![Finding::passed(check, [vec![count], errors].concat().join("; "))];
    if replies.iter().flatten().any(|status| !status.is_success()) {
        let check = "indexer login";
        findings.push(if has_password {
            Finding::not_checked(check, "the manager's keystore may have a password, which muster does not read")
        } else {
            let fix = "store the login with `wazuh-keystore -f indexer -k username` and `-k password`, and restart the manager";
            Finding::failed(check, "the manager's keystore has no password, and the indexer refuses the default one", fix)
        });
    }
    findings
}

fn client(indexer: &Indexer) -> anyhow::Result<Client> {
    let builder = Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none()).timeout(REQUEST_TIMEOUT);
    if indexer.authorities.is_empty() || indexer.hosts.iter().all(|url| url.starts_with("http:")) {
        muster_net::install_crypto_provider();
        return Ok(builder.build()?);
    }
    let read = |path: &std::path::PathBuf| safe_input::certificates(path).with_context(|| path.display().to_string());
    let authorities = indexer.authorities.iter().map(read).collect::<anyhow::Result<String>>()?;
    let tls = ServerVerifier::new(Authorities::from_pem(&authorities)?).client_config();
    let tls = match &indexer.identity {
        Some((certificate, key)) => {
            let key = safe_input::private_key(key).with_context(|| key.display().to_string())?;
            tls.with_client_cert_resolver(Identity::from_pem(&read(certificate)?, &key)?.into_resolver())
        }
        None => tls.with_no_client_auth(),
    };
    Ok(builder.tls_backend_preconfigured(tls).build()?)
}

/// Sends the request with which the manager tests a node. A refused login proves the connection.
async fn health(client: Client, url: String, has_password: bool) -> anyhow::Result<StatusCode> {
    let request = client.get(format!("{}/_cat/health", url.trim_end_matches('/')));
    let response =
        if has_password { request } else { request.basic_auth(DEFAULT_LOGIN, Some(DEFAULT_LOGIN)) }.send().await;
    let shown = url.rsplit('@').next().unwrap_or_default(); // without a password
    let cause = |error: reqwest::Error| {
        anyhow!("cannot reach {shown}: {}", anyhow::Error::new(error.without_url()).root_cause())
    };
    let status = response.map_err(cause)?.status();
    let is_indexer = [StatusCode::OK, StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&status);
    ensure!(is_indexer, "{shown} responds with {status}");
    Ok(status)
}

async fn filebeat(program: &str) -> Finding {
    let (check, mut detail) = ("Filebeat", "it runs, and can connect to its output".to_owned());
    let mut fault = match run(program, &["test", "output"]).await {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Finding::not_checked(
                check,
                "it is not installed, so alerts reach the indexer only through another shipper",
            );
        }
        Ok(output) => test_error(&output),
        Err(error) => Some(error.to_string()),
    };
    if fault.is_some() && reaches_any_node(program).await {
        detail = format!("it runs, but cannot connect to every indexer node: {}", fault.take().unwrap_or_default());
    }
    match fault {
        Some(fault) if fault.contains("doesn't support testing") || !rustix::process::geteuid().is_root() => {
            Finding::not_checked(check, format!("`filebeat test output` cannot test it: {fault}"))
        }
        Some(fault) => {
            let fix = "correct the output and the certificates in /etc/filebeat/filebeat.yml";
            Finding::failed(check, format!("`filebeat test output` fails: {fault}"), fix)
        }
        None if !is_running("filebeat") => {
            Finding::failed(check, "it is not running", "run `systemctl enable --now filebeat`")
        }
        None => Finding::passed(check, detail),
    }
}

async fn run(program: &str, arguments: &[&str]) -> std::io::Result<Output> {
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).kill_on_drop(true).output();
    timeout(FILEBEAT_TIMEOUT, output)
        .await
        .map_err(|_| std::io::Error::other(format!("no result after {} s", FILEBEAT_TIMEOUT.as_secs())))?
}

/// Tests each indexer node separately. Filebeat works with any of them, but its test ends at the first one that is down.
async fn reaches_any_node(program: &str) -> bool {
    let Ok(config) = run(program, &["export", "config"]).await else { return false };
    let config = String::from_utf8_lossy(&config.stdout);
    let section = config.lines().skip_while(|line| *line != "output:").skip(1).take_while(|line| line.starts_with(' '));
    let list = section.skip_while(|line| *line != "    hosts:").skip(1).map_while(|line| line.strip_prefix("    - "));
    let hosts = Vec::from_iter(list.map(|host| format!("'{}'", host.trim_matches(['\'', '"']))));
    for host in hosts.iter().filter(|_| hosts.len() > 1) {
        // Filebeat merges lists by position, so the option has to replace every entry.
        let option = format!("output.elasticsearch.hosts=[{}]", vec![host.as_str(); hosts.len()].join(","));
        if run(program, &["test", "output", "-E", &option]).await.is_ok_and(|output| test_error(&output).is_none()) {
            return true;
        }
    }
    false
}

/// Returns the error of Filebeat's test. Some errors leave its exit code at 0.
fn test_error(output: &Output) -> Option<String> {
    let text = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
    let last = || (!output.status.success()).then(|| text.lines().last().unwrap_or("no message"));
    text.lines().find(|line| line.contains("... ERROR")).or_else(last).map(|line| line.trim().to_owned())
}

fn is_running(program: &str) -> bool {
    let mut processes = procfs::process::all_processes().into_iter().flatten().flatten();
    processes.any(|process| process.stat().is_ok_and(|stat| stat.comm == program))
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::ExitStatus;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    /// Returns the URL of a server that responds once.
    async fn server(status: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert_ne!(stream.read(&mut [0; 4096]).await.unwrap(), 0);
            stream.write_all(format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n").as_bytes()).await.unwrap();
        });
        url
    }

    async fn results(hosts: Vec<String>, authorities: &[&str]) -> Vec<(Option<bool>, bool)> {
        let indexer = Indexer { hosts, authorities: authorities.iter().map(Into::into).collect(), identity: None };
        connector(Some(indexer), true).await.iter().map(|finding| (finding.ok, finding.checked)).collect()
    }

    #[tokio::test]
    async fn one_node_of_the_indexer_must_respond() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let closed = format!("http://{}", socket.local_addr().unwrap());
        let [passed, failed, not_checked] = [(Some(true), true), (Some(false), true), (None, false)];
        assert_eq!(results(vec![closed.clone(), server("200 OK").await], &[]).await, [passed]);
        assert_eq!(results(vec![server("401 Unauthorized").await], &[]).await, [passed, not_checked]);
        assert_eq!(results(vec![closed.clone(), server("503 Unavailable").await], &[]).await, [failed]);
        assert_eq!(results(vec![closed.replace("http", "https")], &["/missing/root-ca.pem"]).await, [failed]);
    }

    #[test]
    fn error_of_filebeat_counts_with_any_exit_code() {
        let error = |code: i32, text: &str| {
            test_error(&Output { status: ExitStatus::from_raw(code << 8), stdout: text.into(), stderr: Vec::new() })
        };
        assert_eq!(error(0, "  dial up... OK\n"), None);
        assert_eq!(error(0, "  dial up... ERROR refused\n  more\n").unwrap(), "dial up... ERROR refused");
        assert_eq!(error(1, "no configuration\n").unwrap(), "no configuration");
    }

    #[tokio::test]
    async fn empty_keystore_fails_unless_the_default_login_works() {
        let folder = tempfile::tempdir().unwrap();
        let (home, keystore) = (Home::new(folder.path().to_owned()), folder.path().join("queue/keystore"));
        let passes = async |status| {
            let indexer = Indexer { hosts: vec![server(status).await], authorities: Vec::new(), identity: None };
            connector(Some(indexer), may_have_password(&home)).await.iter().all(|finding| !finding.has_failed())
        };
        assert!(!passes("401 Unauthorized").await);
        std::fs::create_dir_all(&keystore).unwrap();
        std::fs::write(keystore.join("000004.log"), b"\x05\x01\x07version\x012").unwrap();
        assert!(!passes("401 Unauthorized").await && passes("200 OK").await);
        std::fs::write(keystore.join("000009.log"), b"\x05\x01\x08password\x40").unwrap();
        assert!(passes("401 Unauthorized").await);
    }

    #[tokio::test]
    async fn filebeat_needs_only_one_indexer_node() {
        let folder = tempfile::tempdir().unwrap();
        for (working, expected) in [("b", true), ("c", false)] {
            let script = format!(
                "#!/bin/sh\nprintf 'output:\\n  elasticsearch:\\n    hosts:\\n    - a:9200\\n    - b:9200\\n'\n\
                 [ \"$4\" = \"output.elasticsearch.hosts=['{working}:9200','{working}:9200']\" ]"
            );
            let program = folder.path().join(working);
            std::fs::write(&program, script).unwrap();
            std::fs::set_permissions(&program, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
            assert_eq!(reaches_any_node(program.to_str().unwrap()).await, expected);
        }
    }
}
