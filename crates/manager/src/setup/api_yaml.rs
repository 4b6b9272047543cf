//! The configuration of the manager's API. muster takes over its port and its certificate, and forwards requests about
//! the analysis to it.
//!
//! A YAML library would drop the comments. So this module edits lines, and refuses a section that is written in one.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::error::read_optional;
use super::settings::duration;
use super::text_lines::TextLines;
use super::{Settings, SetupError};
use crate::home::Home;

/// Default of `intervals.request_timeout` and of `upstream.timeout`, in seconds.
const DEFAULT_TIMEOUT: u32 = 10;

/// Time after which a node ends a response of the manager, in seconds.
const LONGEST_RESPONSE: u32 = 600;

/// The content of `api/configuration/api.yaml`.
#[derive(Clone, Debug)]
pub struct ApiYaml {
    path: PathBuf,
    lines: TextLines,
}

/// A key in the file.
struct Entry {
    /// Its line, and those of its value.
    lines: Range<usize>,
    indentation: usize,
    /// The value, or the items of a list.
    values: Vec<String>,
}

impl ApiYaml {
    /// Reads the file of a manager. A missing file counts as empty.
    ///
    /// # Errors
    /// If the file is unreadable, or has a form that cannot be edited.
    pub fn read(home: &Home) -> Result<Self, SetupError> {
        let path = home.join("api/configuration/api.yaml");
        Self::parse(&read_optional(&path)?.unwrap_or_default(), path)
    }

    fn parse(bytes: &[u8], path: PathBuf) -> Result<Self, SetupError> {
        let file = Self { path, lines: TextLines::new(bytes) };
        let is_flow = |line: &str| ["{", "https:", "access:", "intervals:"].iter().any(|start| line.starts_with(start));
        if let Some(line) = file.code().iter().position(|line| is_flow(line) && line.contains('{')) {
            let reason = format!("line {}: write each key on a line of its own, without {{ }}", line + 1);
            return Err(SetupError::content(&file.path, reason));
        }
        Ok(file)
    }

    /// Returns the path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the port of the API.
    ///
    /// # Errors
    /// If the value is invalid.
    pub fn port(&self) -> Result<u16, SetupError> {
        let port = self.value(&["port"]).map_or(Ok(55000), |port| port.parse());
        port.map_err(|_| SetupError::content(&self.path, "port is not a number up to 65535"))
    }

    /// Returns the paths of the certificate and its key. The API creates both at its first start.
    pub fn certificate(&self) -> (PathBuf, PathBuf) {
        let directory = self.path.with_file_name("ssl");
        let file = |key, default: &str| directory.join(self.value(&["https", key]).as_deref().unwrap_or(default));
        (file("cert", "server.crt"), file("key", "server.key"))
    }

    /// Adds the settings with which muster serves the clients of this API. The address counts only if the API has not
    /// moved for muster before.
    ///
    /// # Errors
    /// If a value is invalid.
    pub fn translate(&self, has_moved: bool, settings: &mut Settings) -> Result<(), SetupError> {
        if !has_moved {
            let port = self.port()?;
            let mut addresses = self.addresses()?;
            // Wazuh starts without this address on a host without IPv6, but a node does not.
            if addresses.len() > 1 && TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0)).is_err() {
                addresses.retain(|address| *address != Ipv6Addr::UNSPECIFIED);
            }
            let listen = addresses.into_iter().map(|ip| SocketAddr::new(ip, port).to_string());
            settings.set_explicit("api", "listen", listen.collect::<Vec<_>>());
        }
        let (certificate, key) = self.certificate();
        settings.set_certificate("api", &certificate, &key);
        let number = |keys: &[&str]| self.value(keys).and_then(|value| value.parse::<u32>().ok());
        for (name, key) in [("max_request_per_minute", "requests_per_minute"), ("max_login_attempts", "failed_logins")]
        {
            if let Some(number) = number(&["access", name]) {
                settings.set("api", key, number);
            }
        }
        if let Some(seconds) = number(&["access", "block_time"]) {
            settings.set("api", "login_block", duration(seconds.into()));
        }
        if let Some(bytes) = number(&["max_upload_size"]) {
            settings.set("api", "max_body", format!("{bytes}B"));
        }
        // The value may have a fraction.
        let timeout =
            self.value(&["intervals", "request_timeout"]).and_then(|value| value.split('.').next()?.parse().ok());
        if let Some(seconds) = timeout.filter(|seconds: &u32| *seconds > DEFAULT_TIMEOUT) {
            settings.set("upstream", "timeout", format!("{}s", seconds.min(LONGEST_RESPONSE)));
            if seconds > LONGEST_RESPONSE {
                let instead = format!("a node waits at most {LONGEST_RESPONSE} s for its manager");
                settings.unsupported(&format!("intervals.request_timeout = {seconds} in api.yaml"), &instead);
            }
        }
        for (keys, is_on, instead) in [
            (["https", "enabled"], false, "clients have to use HTTPS"),
            (["https", "use_ca"], true, "it does not verify client certificates, so restrict the port with a firewall"),
            (["cors", "enabled"], true, "browsers can use the API only from api.console_nodes"),
        ] {
            if self.flag(&keys) == Some(is_on) {
                let value = if is_on { "yes" } else { "no" };
                settings.unsupported(&format!("{} = {value} in api.yaml", keys.join(".")), instead);
            }
        }
        Ok(())
    }

    /// Returns the content with which the API serves only muster, on this port. `None` if it is right already.
    pub fn correct(&self, port: u16) -> Option<Vec<u8>> {
        let mut file = self.clone();
        if self.entry(&["host"]).is_none_or(|host| host.values != ["127.0.0.1"]) {
            file.set(&["host"], "['127.0.0.1']");
        }
        if self.port().ok() != Some(port) {
            file.set(&["port"], &port.to_string());
        }
        for (key, expected, text) in [("enabled", true, "yes"), ("use_ca", false, "no")] {
            if self.flag(&["https", key]) == Some(!expected) {
                file.set(&["https", key], text);
            }
        }
        Some(file.lines.bytes()).filter(|bytes| *bytes != self.lines.bytes())
    }

    /// Returns the addresses of the API, without those that `0.0.0.0` or `::` includes.
    fn addresses(&self) -> Result<Vec<IpAddr>, SetupError> {
        let address = |host: &String| match host.as_str() {
            "localhost" => Ok(Ipv4Addr::LOCALHOST.into()),
            _ => {
                host.parse().map_err(|_| SetupError::content(&self.path, format!("host {host:?} is not an IP address")))
            }
        };
        let hosts = self.entry(&["host"]).map(|host| host.values).unwrap_or_default();
        let addresses: Vec<IpAddr> = hosts.iter().map(address).collect::<Result<_, _>>()?;
        if addresses.is_empty() {
            return Ok(vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()]);
        }
        let is_included = |one: &IpAddr| {
            !one.is_unspecified() && addresses.iter().any(|any| any.is_unspecified() && any.is_ipv4() == one.is_ipv4())
        };
        Ok(addresses.iter().copied().filter(|one| !is_included(one)).collect())
    }

    /// Replaces a key, or adds it at the top level.
    fn set(&mut self, keys: &[&str], value: &str) {
        let line = format!("{}: {value}", keys[keys.len() - 1]);
        match self.entry(keys) {
            Some(entry) => self.lines.replace(entry.lines, &format!("{}{line}", " ".repeat(entry.indentation))),
            None => {
                let line = format!("{}{line}", " ".repeat(self.top_indentation()));
                match self.lines.texts().iter().position(|text| is_marker(text, "...")) {
                    Some(end) => self.lines.insert(end, &line),
                    None => self.lines.push(&line),
                }
            }
        }
    }

    fn flag(&self, keys: &[&str]) -> Option<bool> {
        self.value(keys).map(|value| ["yes", "true", "on"].contains(&value.to_lowercase().as_str()))
    }

    fn value(&self, keys: &[&str]) -> Option<String> {
        self.entry(keys)?.values.pop()
    }

    /// Returns the lines without comments.
    fn code(&self) -> Vec<String> {
        let code = |line: &str| {
            let is_comment = line.trim_start().starts_with('#') || is_marker(line, "---") || is_marker(line, "...");
            if is_comment { "" } else { line.split(" #").next().unwrap_or_default().trim_end() }.to_owned()
        };
        self.lines.texts().iter().map(|line| code(line)).collect()
    }

    /// Returns the indentation of the top level. It is 1 if the user has removed only the `#` of the examples.
    fn top_indentation(&self) -> usize {
        self.code().iter().find(|line| !line.is_empty()).map_or(0, |line| indentation(line))
    }

    /// Finds a key by its path. If it is repeated, the last one counts.
    fn entry(&self, keys: &[&str]) -> Option<Entry> {
        let code = self.code();
        let (mut range, mut found) = (0..code.len(), None);
        for key in keys {
            let level = indentation(code[range.clone()].iter().find(|line| !line.is_empty())?);
            let is_key = |line: &String| line.split_once(':').is_some_and(|(name, _)| unquoted(name) == *key);
            let start = range.clone().rfind(|at| indentation(&code[*at]) == level && is_key(&code[*at]))?;
            let is_value = |at: &usize| indentation(&code[*at]) > level || code[*at].trim().starts_with(['-', ']']);
            let rest = (start + 1..range.end).filter(|at| !code[*at].is_empty());
            let end = rest.take_while(is_value).last().unwrap_or(start) + 1;
            let first = code[start].split_once(':')?.1;
            let lines = code[start + 1..end].iter().map(|line| line.trim().trim_start_matches("- "));
            let items = [first].into_iter().chain(lines).flat_map(|line| line.split([',', '[', ']'])).map(unquoted);
            let values = items.filter(|item| !item.is_empty()).map(str::to_owned).collect();
            (range, found) = (start + 1..end, Some(Entry { lines: start..end, indentation: level, values }));
        }
        found
    }
}

/// Returns whether a line is this marker for the start or the end of the document.
fn is_marker(line: &str, marker: &str) -> bool {
    line.split(" #").next().is_some_and(|code| code.trim_end() == marker)
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

fn unquoted(text: &str) -> &str {
    text.trim().trim_matches(['"', '\''])
}

#[cfg(test)]
mod tests {
    use super::*;

    const CUSTOM: &str = "\
host:
- 192.0.2.1 # inside
- '2001:db8::1'

port: 56000
https:
  # cert: old.crt
  cert: \"own.crt\"
  use_ca: True
access:
  max_request_per_minute: 900
";

    fn parse(text: &str) -> Result<ApiYaml, SetupError> {
        ApiYaml::parse(text.as_bytes(), "/api/api.yaml".into())
    }

    #[test]
    fn api_moves_to_loopback() {
        let moved =
            "host: ['127.0.0.1']\n\nport: 55001\nhttps:\n  # cert: old.crt\n  cert: \"own.crt\"\n  use_ca: no\n";
        for (text, expected) in [
            ("# port: 1", "# port: 1\nhost: ['127.0.0.1']\nport: 55001\n".to_owned()),
            ("\u{feff} port: 1\r\n", "\u{feff} port: 55001\r\n host: ['127.0.0.1']\r\n".to_owned()),
            ("---\nhost: ['0.0.0.0']\n...\n", "---\nhost: ['127.0.0.1']\nport: 55001\n...\n".to_owned()),
            (CUSTOM, format!("{moved}access:\n  max_request_per_minute: 900\n")),
        ] {
            assert_eq!(String::from_utf8(parse(text).unwrap().correct(55001).unwrap()).unwrap(), expected);
            assert_eq!(parse(&expected).unwrap().correct(55001), None);
        }
    }

    #[test]
    fn muster_gets_address_certificate_and_limits() {
        let mut settings = Settings::default();
        parse(CUSTOM).unwrap().translate(false, &mut settings).unwrap();
        let expected = [
            r#"api.listen = ["192.0.2.1:56000","[2001:db8::1]:56000"]"#,
            r#"api.certificate = "/api/ssl/own.crt""#,
            r#"api.key = "/api/ssl/server.key""#,
            "api.requests_per_minute = 900",
        ];
        assert_eq!(settings.lines(), expected);
        assert!(settings.notes[0].contains("https.use_ca = yes"), "{:?}", settings.notes);
    }

    #[test]
    fn both_address_families_stay() {
        let addresses = |text: &str| format!("{:?}", parse(text).unwrap().addresses().unwrap());
        for text in ["", "host: ['0.0.0.0', '::']", "host: ['0.0.0.0', '192.0.2.1', '::1', '::']"] {
            assert_eq!(addresses(text), "[0.0.0.0, ::]", "{text}");
        }
        assert_eq!(addresses("host: ['0.0.0.0']"), "[0.0.0.0]");
    }

    #[test]
    fn longer_timeout_becomes_that_of_the_upstream() {
        for (seconds, expected, notes) in [("120", "120s", 0), ("30.5", "30s", 0), ("3600", "600s", 1)] {
            let mut settings = Settings::default();
            parse(&format!("intervals:\n  request_timeout: {seconds}\n"))
                .unwrap()
                .translate(true, &mut settings)
                .unwrap();
            assert!(settings.lines().contains(&format!("upstream.timeout = \"{expected}\"")), "{:?}", settings.lines());
            assert_eq!(settings.notes.len(), notes);
        }
    }

    #[test]
    fn section_in_one_line_is_refused() {
        assert!(parse("\nhttps: {enabled: no}\n").unwrap_err().to_string().contains("line 2"));
    }
}
