//! Requests to analysisd on `queue/sockets/analysis`. It handles one after the other, each on its own connection.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::home::Home;
use crate::sized;

const RELOAD: &str = r#"{"version":1,"origin":{"module":"cluster"},"command":"reload-ruleset","parameters":{}}"#;
const STATISTICS: &str = r#"{"version":1,"origin":{"module":"cluster"},"command":"getstats","parameters":{}}"#;

/// Timeout for a request that needs no work.
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for a reload. It usually takes some seconds. A trial has 180 s for all its steps.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(120);

/// Numbers of the warnings with which analysisd leaves out a whole rule.
const IGNORED_RULE: [u16; 12] = [7604, 7607, 7608, 7609, 7610, 7611, 7612, 7615, 7616, 7618, 7619, 7620];

/// Result of a reload.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reload {
    /// analysisd uses the files. It has these warnings.
    Loaded(Vec<String>),
    /// It keeps its previous ruleset, for these reasons.
    Refused(Vec<String>),
    /// It ended or hangs after the request. The files may be the cause.
    Broken(String),
    /// It has not read the files.
    NotStarted(String),
}

#[derive(Deserialize)]
struct Reply {
    error: i64,
    #[serde(default)]
    message: String,
    #[serde(default)]
    data: Value,
}

/// Returns the warnings that are not among the `earlier` ones, if one of them says that a rule is ignored.
pub(super) fn newly_ignored(warnings: &[String], earlier: &[String]) -> Option<Vec<String>> {
    let mut new = warnings.to_vec();
    for known in earlier {
        if let Some(place) = new.iter().position(|warning| warning == known) {
            new.remove(place);
        }
    }
    let ignores = |warning: &String| IGNORED_RULE.iter().any(|number| warning.contains(&format!("({number}): ")));
    new.iter().any(ignores).then_some(new)
}

/// Returns the path of the socket.
pub(super) fn socket(home: &Home) -> PathBuf {
    home.join("queue/sockets/analysis")
}

/// Checks that analysisd responds. Then it has also finished all earlier reloads.
pub(super) async fn ping(home: &Home) -> Result<(), String> {
    let mut stream = send(home, STATISTICS).await?;
    let silent = || "wazuh-analysisd does not respond".to_owned();
    timeout(PING_TIMEOUT, sized::read(&mut stream)).await.map_err(|_| silent())?.map(drop).map_err(|_| silent())
}

/// Lets analysisd load the files in its folders.
pub(super) async fn reload(home: &Home) -> Reload {
    let mut stream = match send(home, RELOAD).await {
        Ok(stream) => stream,
        Err(why) => return Reload::NotStarted(why),
    };
    let broken = |what: &str| Reload::Broken(format!("wazuh-analysisd {what}: see logs/ossec.log of the manager"));
    match timeout(RELOAD_TIMEOUT, sized::read(&mut stream)).await {
        Ok(Ok(reply)) => parse(&reply).unwrap_or_else(|| broken("sent an unreadable reply")),
        Ok(Err(_)) => broken("exited while loading the files"),
        Err(_) => broken("did not load the files within two minutes"),
    }
}

async fn send(home: &Home, request: &str) -> Result<UnixStream, String> {
    let sent = async {
        let mut stream = UnixStream::connect(socket(home)).await?;
        stream.write_all(&sized::frame(request.as_bytes())).await.map(|()| stream)
    };
    sent.await.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => "wazuh-analysisd does not run".to_owned(),
        _ => format!("cannot reach wazuh-analysisd at {}: {error}", socket(home).display()),
    })
}

fn parse(reply: &[u8]) -> Option<Reload> {
    // Messages quote the files, which may have any encoding.
    let Reply { error, message, data } =
        serde_json::from_str(String::from_utf8_lossy(reply).trim_end_matches('\0')).ok()?;
    let texts: Vec<_> = data.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect();
    Some(match error {
        0 => Reload::Loaded(texts),
        1 if texts.is_empty() => {
            Reload::Refused(vec!["wazuh-analysisd gave no reason, as it does for an empty decoder file".to_owned()])
        }
        1 => Reload::Refused(texts),
        _ => Reload::NotStarted(format!("wazuh-analysisd does not reload ({message}): this needs Wazuh 4.13 or later")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_and_replies_are_the_recorded_ones() {
        let vectors: Value = serde_json::from_str(include_str!("../../tests/vectors/manager-host.json")).unwrap();
        let replay = |id: &str| {
            let recording = vectors["recordings"].as_array().unwrap().iter().find(|one| one["id"] == id).unwrap();
            let request = hex::encode(sized::frame(RELOAD.as_bytes()));
            assert_eq!(recording["messages"][0]["hex"], request);
            parse(recording["messages"][1]["shortened"].to_string().as_bytes()).unwrap()
        };
        assert!(matches!(replay("reload-ok"), Reload::Loaded(warnings) if warnings.len() == 2));
        assert!(matches!(replay("reload-error"), Reload::Refused(reasons) if reasons[1].starts_with("Invalid")));
    }

    #[test]
    fn each_reload_failure_has_a_reason() {
        let without_reason = parse(br#"{"error":1,"message":"due","data":[]}"#);
        assert!(matches!(without_reason, Some(Reload::Refused(reasons)) if reasons[0].contains("empty decoder")));
        let unknown = parse(br#"{"error":4,"message":"Unrecognized command","data":{}}"#);
        assert!(matches!(unknown, Some(Reload::NotStarted(reason)) if reason.contains("4.13")));
        let latin = parse(b"{\"error\":1,\"message\":\"due\",\"data\":[\"\xfc\"]}");
        assert_eq!(latin, Some(Reload::Refused(vec!["\u{fffd}".to_owned()])));
    }
}
