//! Address of the cluster and credentials: from the command line, or from `muster login`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use muster_net::host::host;
use reqwest::Url;

use super::{ContextName, SavedLogin, TrustedCa};
use crate::input::exposed_file::warn_if_exposed;
use crate::input::{Secret, UsageError, password_file, text_file};
use crate::output::{ListOutput, ResultOutput};
use crate::terminal;

/// Default port of the API.
const API_PORT: u16 = 55000;

/// Default URL of the API, for a node on this machine.
const LOCAL_API: &str = "https://127.0.0.1:55000";

/// Default name of the user.
const FIRST_USER: &str = "wazuh";

/// Address of the cluster and credentials.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Cluster")]
pub struct ClusterArgs {
    /// Stored login to use.
    ///
    /// Default: MUSTER_CONTEXT, or the context selected with `muster contexts use`.
    #[arg(long, value_name = "CONTEXT")]
    pub(crate) context: Option<ContextName>,
    /// API URL of any node.
    ///
    /// A bare HOST means https://HOST:55000. Default: the nodes saved by `muster login`, or https://127.0.0.1:55000
    /// with --ca. To use a node that is not in the stored login, you need a password.
    #[arg(long, value_name = "URL", value_parser = api_url)]
    pub(crate) api: Option<String>,
    /// PEM file with the API certificate or its CA.
    ///
    /// Not needed after `muster login`. For `muster dev`, it is .muster/server.pem.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// API user to log in as.
    ///
    /// Default: the user saved by `muster login`, or wazuh with --ca. Only administrators can change the cluster's
    /// membership. An API key in MUSTER_TOKEN takes precedence, unless you set --user or --password-file.
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// File with the password on its first line.
    ///
    /// The passwords.toml of a new cluster works too. For `muster dev`, it is .muster/password. Default:
    /// MUSTER_PASSWORD, or a prompt.
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
}

/// Options of a command that uses a cluster. `O` has the options of its output.
#[derive(Clone, Debug, Args)]
pub struct CommonArgs<O: Args = ResultOutput> {
    #[command(flatten)]
    pub(crate) output: O,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

/// Options of a command that prints a list.
pub(crate) type ListArgs = CommonArgs<ListOutput>;

/// What a client needs to use a cluster.
pub(super) struct Access {
    /// URLs of nodes, at least one.
    pub(super) nodes: Vec<String>,
    pub(super) ca: TrustedCa,
    pub(super) credentials: Credentials,
    /// Login whose token is valid for these credentials.
    pub(super) saved: Option<SavedLogin>,
}

impl Access {
    /// Returns the access for a first login.
    pub(super) fn new(nodes: Vec<String>, ca: TrustedCa, user: Option<String>, password_file: Option<PathBuf>) -> Self {
        let credentials = Credentials::new(user.as_deref().unwrap_or(FIRST_USER), password_file);
        Self { nodes, ca, credentials, saved: None }
    }
}

impl ClusterArgs {
    /// Returns the access that the options describe. `muster login` provides what they leave out.
    ///
    /// # Errors
    /// Fails if a file is unreadable, or without both `--ca` and `muster login`.
    pub(super) fn access(&self) -> anyhow::Result<Access> {
        let mut access = self.access_of_user()?;
        if let Some(token) = self.token()? {
            (access.credentials.token, access.saved) = (Some(token), None);
        }
        Ok(access)
    }

    /// Returns the token in `MUSTER_TOKEN`, unless an option names other credentials.
    ///
    /// # Errors
    /// Fails if the variable is set, but has no token. A script with a missing secret must not use a stored login.
    pub(crate) fn token(&self) -> anyhow::Result<Option<Secret>> {
        let is_used = self.user.is_none() && self.password_file.is_none();
        let Some(value) = std::env::var_os("MUSTER_TOKEN").filter(|_| is_used) else { return Ok(None) };
        let value = value.to_string_lossy();
        let token = value.trim_start_matches('\u{feff}').trim();
        if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            let message = "MUSTER_TOKEN is empty, or has more than one word: set it to an API key, or unset it";
            return Err(UsageError(message.to_owned()).into());
        }
        Ok(Some(Secret::new(token.to_owned())))
    }

    fn access_of_user(&self) -> anyhow::Result<Access> {
        if let Some(file) = &self.ca {
            if self.context.is_some() {
                return Err(UsageError(
                    "--ca ignores all stored logins, so it cannot be combined with --context".to_owned(),
                )
                .into());
            }
            return Ok(Access {
                nodes: vec![self.api.clone().unwrap_or_else(|| LOCAL_API.to_owned())],
                ca: TrustedCa::read(file)?,
                credentials: Credentials::new(self.user.as_deref().unwrap_or(FIRST_USER), self.password_file.clone()),
                saved: None,
            });
        }
        let (context, _) = ContextName::selected(self.context.as_ref())?;
        let access = self.after_login(SavedLogin::load(&context)?.ok_or_else(|| context.not_logged_in())?);
        if !ContextName::all().iter().all(ContextName::is_default) {
            let other_node = access.credentials.other_node.clone();
            terminal::name_cluster(other_node.unwrap_or_else(|| format!("context {context}")));
        }
        Ok(access)
    }

    /// Returns the access after `muster login`. Options replace parts of it for this command.
    ///
    /// The token and the password of the login are only for its own nodes. Another address may belong to another cluster.
    fn after_login(&self, saved: SavedLogin) -> Access {
        let user = self.user.as_ref().unwrap_or(&saved.user);
        let other_node = self.api.clone().filter(|api| !saved.has_node(api));
        let is_same_user = *user == saved.user && other_node.is_none();
        let saved_file = saved.password_file.clone().filter(|_| is_same_user);
        let credentials = Credentials::new(user, self.password_file.clone().or(saved_file));
        Access {
            nodes: self.api.clone().map_or_else(|| saved.nodes.clone(), |api| vec![api]),
            ca: TrustedCa::of_login(&saved),
            credentials: Credentials { other_node, ..credentials },
            saved: (is_same_user && self.password_file.is_none()).then_some(saved),
        }
    }
}

/// User and source of the password.
pub(super) struct Credentials {
    pub(super) user: String,
    pub(super) password_file: Option<PathBuf>,
    /// Node that does not belong to the login. The user must see where the password goes.
    other_node: Option<String>,
    /// The password, after its first use.
    password: Option<Secret>,
    /// Value of `MUSTER_TOKEN`. It replaces the user and the password.
    pub(super) token: Option<Secret>,
}

impl Credentials {
    fn new(user: &str, password_file: Option<PathBuf>) -> Self {
        Self { user: user.to_owned(), password_file, other_node: None, password: None, token: None }
    }

    /// Returns the password from the file, the environment or the terminal.
    ///
    /// # Errors
    /// Fails if the file has no password for the user, or if there is no source.
    pub(super) fn password(&mut self) -> anyhow::Result<Secret> {
        if self.token.is_some() {
            let message =
                "the cluster refused MUSTER_TOKEN: it has expired, was revoked, or belongs to another cluster";
            return Err(UsageError(message.to_owned()).into());
        }
        if let Some(password) = &self.password {
            return Ok(password.clone());
        }
        let password = self.read_password()?;
        self.password = Some(password.clone());
        Ok(password)
    }

    /// Returns the password if this needs no question.
    pub(super) fn known_password(&mut self) -> Option<Secret> {
        let has_variable = std::env::var("MUSTER_PASSWORD").is_ok_and(|password| !password.is_empty());
        (self.password.is_some() || self.password_file.is_some() || has_variable).then(|| self.password().ok())?
    }

    fn read_password(&self) -> anyhow::Result<Secret> {
        if let Some(file) = &self.password_file {
            let text = text_file::read(file).with_context(|| format!("cannot read {}", file.display()))?;
            warn_if_exposed(file);
            return find_password(&text, &self.user).with_context(|| file.display().to_string());
        }
        if let Some(password) = std::env::var("MUSTER_PASSWORD").ok().filter(|password| !password.is_empty()) {
            return Ok(Secret::new(password));
        }
        let (place, reason) = match &self.other_node {
            Some(node) => (format!(" at {node}"), format!(" for {node}, which is not part of the stored login")),
            None => Default::default(),
        };
        terminal::prompt_password(&format!("Password for {}{place}: ", self.user))?.ok_or_else(|| {
            let next_step = "set --password-file or the environment variable MUSTER_PASSWORD";
            UsageError(format!("no password{reason}: {next_step}")).into()
        })
    }
}

/// Returns the password of `user` from the text of a password file.
///
/// The text is either a TOML table of user names and passwords, like `passwords.toml`, or has the password in its first
/// line.
fn find_password(text: &str, user: &str) -> anyhow::Result<Secret> {
    match toml::from_str::<BTreeMap<String, Secret>>(text) {
        // A password that begins with `#` is an empty table in TOML.
        Ok(mut passwords) if !passwords.is_empty() => passwords.remove(user).with_context(|| {
            let users: Vec<&str> = passwords.keys().map(String::as_str).collect();
            format!("no password for the user {user}, only for {}", users.join(", "))
        }),
        _ => Ok(password_file::first_line(text)?),
    }
}

/// Parses the URL of an API. Adds `https://` if the scheme is missing, and the default port if both are missing.
///
/// # Errors
/// Fails if the text is no HTTPS URL and no host.
pub fn api_url(text: &str) -> Result<String, String> {
    let url = match text.split_once("://") {
        Some((scheme, _)) if scheme.eq_ignore_ascii_case("https") => text.to_owned(),
        Some(_) => return Err("nodes support only https://".to_owned()),
        None if host(text).is_ok_and(|host| host.contains(':')) => {
            format!("https://[{}]:{API_PORT}", text.trim_matches(['[', ']']))
        }
        None if host(text).is_ok() => format!("https://{text}:{API_PORT}"),
        None => format!("https://{text}"),
    };
    let parsed = Url::parse(&url).ok().filter(|url| {
        let has_user = !url.username().is_empty() || url.password().is_some();
        let is_path = url.path() == "/" || text.contains("://"); // a proxy may serve the API below a path
        is_path && url.query().is_none() && url.fragment().is_none() && !has_user
    });
    let is_valid = parsed.is_some_and(|url| url.host_str().is_some_and(|name| host(name).is_ok()));
    if is_valid { Ok(url.trim_end_matches('/').to_owned()) } else { Err("expected https://HOST:PORT".to_owned()) }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject;

    use super::*;
    use crate::input::self_signed;

    #[test]
    fn short_node_urls_get_scheme_and_port() {
        for (text, url) in [
            ("https://127.0.0.1:28000", "https://127.0.0.1:28000"),
            ("https://node1:55000/", "https://node1:55000"),
            ("HTTPS://node1.example.:55000", "HTTPS://node1.example.:55000"),
            ("https://balancer.example/muster/", "https://balancer.example/muster"),
            ("https://[::1]:55000", "https://[::1]:55000"),
            ("127.0.0.1:28000", "https://127.0.0.1:28000"),
            ("node1", "https://node1:55000"),
            ("::1", "https://[::1]:55000"),
            ("[::1]", "https://[::1]:55000"),
            ("[::1]:28000", "https://[::1]:28000"),
        ] {
            assert_eq!(api_url(text).as_deref(), Ok(url), "{text}");
        }
        assert!(api_url("http://node1:55000").unwrap_err().contains("only https"));
        for text in ["", "https://", "node1,node2", "a b", "https://me:secret@node1", "node1:70000", "node1/agents"] {
            assert!(api_url(text).unwrap_err().contains("HOST:PORT"), "{text:?}");
        }
    }

    #[test]
    fn a_password_file_has_a_password_or_a_table_of_users() {
        let find = |text: &str, user: &str| find_password(text, user).map(|password| password.reveal().to_owned());
        for password in ["hunter2", "#hunter2", "a=1", "dGVzdA==", " with spaces "] {
            assert_eq!(find(&format!("{password}\n"), "wazuh").unwrap(), password);
        }
        let table = "wazuh = \"one\"\nwazuh-wui = \"two\"\n";
        assert_eq!(find(table, "wazuh").unwrap(), "one");
        assert_eq!(find(table, "wazuh-wui").unwrap(), "two");
        let message = find(table, "admin").unwrap_err().to_string();
        assert_eq!(message, "no password for the user admin, only for wazuh, wazuh-wui");
        assert!(find("\n", "wazuh").unwrap_err().to_string().contains("expected a password"));
    }

    fn login() -> SavedLogin {
        SavedLogin {
            context: ContextName::default(),
            nodes: vec!["https://node1:55000".to_owned(), "https://node2:55000".to_owned()],
            user: "ops".to_owned(),
            ca: "certificate".to_owned(),
            password_file: Some("/home/ops/password".into()),
            token: "token".to_owned(),
        }
    }

    #[test]
    fn options_replace_parts_of_the_login() {
        let access = ClusterArgs::default().after_login(login());
        assert_eq!((access.nodes.len(), access.ca.pem.as_str()), (2, "certificate"));
        assert_eq!(access.saved.map(|saved| saved.token).as_deref(), Some("token"));

        let node = ClusterArgs { api: Some("HTTPS://Node2:55000".to_owned()), ..ClusterArgs::default() };
        let access = node.after_login(login());
        assert_eq!(access.nodes, ["HTTPS://Node2:55000"]);
        assert!(access.saved.is_some() && access.credentials.password_file.is_some());

        let other = ClusterArgs { user: Some("audit".to_owned()), ..ClusterArgs::default() };
        let access = other.after_login(login());
        assert!(access.saved.is_none(), "the token belongs to another user");
        assert_eq!((access.credentials.user.as_str(), access.credentials.password_file), ("audit", None));
    }

    #[test]
    fn other_nodes_get_neither_the_token_nor_the_password_of_the_login() {
        for api in ["https://node3:55000", "https://node1", "https://node1:55001", "https://node1:55000/muster"] {
            let other = ClusterArgs { api: Some(api.to_owned()), ..ClusterArgs::default() };
            let access = other.after_login(login());
            assert!(access.saved.is_none() && access.credentials.password_file.is_none(), "{api}");
        }
    }

    #[test]
    fn der_certificate_and_password_with_bom_are_accepted() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, content: &[u8]| {
            let path = directory.path().join(name);
            std::fs::write(&path, content).unwrap();
            path
        };
        let (certificate, key) = self_signed();
        let der = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
        let password = write("password", "\u{feff}hunter2\r\n".as_bytes());
        let args =
            |ca: PathBuf| ClusterArgs { ca: Some(ca), password_file: Some(password.clone()), ..ClusterArgs::default() };
        let mut access = args(write("ca.der", &der)).access().unwrap();
        assert!(access.ca.pem.starts_with("-----BEGIN CERTIFICATE-----"), "{}", access.ca.pem);
        assert_eq!(access.credentials.password().unwrap().reveal(), "hunter2");
        let error = args(write("ca.key", key.as_bytes())).access().err().unwrap();
        assert!(format!("{error:#}").contains("expected a certificate in PEM"), "{error:#}");
    }
}
