//! Tests the two ways from a manager to the indexer: its own connector for inventory, and Filebeat for alerts.

use std::io::ErrorKind;
use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use muster_manager::check::Finding;
use muster_manager::setup::{Indexer, OssecConf};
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

/// Runs the tests. They send no credentials of the manager, and write nothing.
pub(crate) async fn check(conf: &OssecConf) -> Vec<Finding> {
    let (mut findings, alerts) = tokio::join!(connector(conf.indexer()), filebeat());
    findings.push(alerts);
    findings
}

async fn connector(indexer: Option<Indexer>) -> Vec<Finding> {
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
    let requests = indexer.hosts.iter().map(|url| health(client.clone(), url.clone()));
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
        findings
            .push(Finding::not_checked("indexer login", "muster does not read the password in the manager's keystore"));
    }
    findings
}

fn client(indexer: &Indexer) -> anyhow::Result<Client> {
    let builder = Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none()).timeout(REQUEST_TIMEOUT);
    if indexer.authorities.is_empty() || indexer.hosts.iter().all(|url| url.starts_with("http:")) {
        _ = rustls::crypto::ring::default_provider().install_default();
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
async fn health(client: Client, url: String) -> anyhow::Result<StatusCode> {
    let response = client.get(format!("{}/_cat/health", url.trim_end_matches('/'))).send().await;
    let shown = url.rsplit('@').next().unwrap_or_default(); // without a password
    let cause = |error: reqwest::Error| {
        anyhow!("cannot reach {shown}: {}", anyhow::Error::new(error.without_url()).root_cause())
    };
    let status = response.map_err(cause)?.status();
    let is_indexer = [StatusCode::OK, StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&status);
    ensure!(is_indexer, "{shown} responds with {status}");
    Ok(status)
}

async fn filebeat() -> Finding {
    let check = "Filebeat";
    let test = Command::new("filebeat").args(["test", "output"]).stdin(Stdio::null()).kill_on_drop(true).output();
    let fault = match timeout(FILEBEAT_TIMEOUT, test).await {
        Ok(Err(error)) if error.kind() == ErrorKind::NotFound => {
            return Finding::not_checked(
                check,
                "it is not installed, so alerts reach the indexer only through another shipper",
            );
        }
        Ok(Ok(output)) => test_error(&output),
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => Some(format!("no result after {} s", FILEBEAT_TIMEOUT.as_secs())),
    };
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
        None => Finding::passed(check, "it runs, and can connect to its output"),
    }
}

/// Returns the error of Filebeat's test. Some errors leave its exit code at 0.
fn test_error(output: &Output) -> Option<String> {
    let text = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
    let last = || (!output.status.success()).then(|| text.lines().last().unwrap_or("no message"));
    text.lines().find(|line| line.contains("... ERROR")).or_else(last).map(|line| line.trim().to_owned())
}

#[expect(clippy::disallowed_methods, reason = "only the kernel writes to /proc")]
fn is_running(program: &str) -> bool {
    let mut processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    processes
        .any(|process| std::fs::read_to_string(process.path().join("comm")).is_ok_and(|name| name.trim() == program))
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

    async fn results(hosts: Vec<String>, authorities: &[&str]) -> Vec<(bool, bool)> {
        let indexer = Indexer { hosts, authorities: authorities.iter().map(Into::into).collect(), identity: None };
        connector(Some(indexer)).await.iter().map(|finding| (finding.ok, finding.checked)).collect()
    }

    #[tokio::test]
    async fn one_node_of_the_indexer_must_respond() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let closed = format!("http://{}", socket.local_addr().unwrap());
        let [passed, failed, not_checked] = [(true, true), (false, true), (true, false)];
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
}
