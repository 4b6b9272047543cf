//! An administrator's login at the node on this host. It needs no `muster login`.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Args;
use muster_api::client::{Client, Frontend};
use muster_cli::input::{Secret, UsageError, password_file, text_file};
use tokio::net::TcpStream;

use super::machine;
use crate::certs::{hosts_in_pem, with_port};
use crate::config::Config;
use crate::join_signer::{api_certificate, api_certificate_file};
use crate::new_passwords::PASSWORDS;

const FIRST_USER: &str = "wazuh";

/// Timeout for the test of the node's address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Credentials on the command line.
#[derive(Debug, Args)]
pub(super) struct LoginArgs {
    /// Name of an administrator of the cluster.
    #[arg(long, value_name = "NAME", default_value = FIRST_USER)]
    user: String,
    /// File with that user's password. Default: the environment variable MUSTER_PASSWORD, then passwords.toml in the
    /// data directory, then a question at the terminal.
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

impl LoginArgs {
    pub(super) async fn log_in(&self, config: &Config) -> anyhow::Result<Login> {
        check_address(config).await?;
        let user = &self.user;
        let password = if let Some(path) = &self.password_file {
            read_password(path, user)?
        } else if let Some(password) = std::env::var("MUSTER_PASSWORD").ok().filter(|text| !text.is_empty()) {
            Secret::new(password)
        } else if let Ok(password) = read_password(&config.node.data_dir.join(PASSWORDS), user)
            && let Ok(login) = Login::new(config, user, password).await
        {
            return Ok(login);
        } else if std::io::stdin().is_terminal() {
            Secret::new(rpassword::prompt_password(format!("Password of {user}: "))?)
        } else {
            bail!(UsageError(format!("the password of {user} is needed; set --password-file or MUSTER_PASSWORD")));
        };
        Login::new(config, user, password).await
    }
}

/// Checks that the node is reachable under the name in its certificate. After a change of the host's address it is not,
/// although it is ready.
async fn check_address(config: &Config) -> anyhow::Result<()> {
    let address = api_host(config, &api_certificate(config)?);
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(&address)).await;
    let Err(error) = connected.unwrap_or_else(|elapsed| Err(elapsed.into())) else { return Ok(()) };
    machine::check_ready(config).await?;
    bail!(
        "the node is ready, but not reachable at {address}, the address in its certificate: {error}; if this host has a \
         new address, see docs/operations/nodes.md#change-the-address-of-a-host"
    )
}

/// Reads a file that has either one password, or those of several users like `passwords.toml`.
fn read_password(path: &Path, user: &str) -> anyhow::Result<Secret> {
    let text = text_file::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    match toml::from_str::<BTreeMap<String, Secret>>(&text) {
        Ok(mut all) if !all.is_empty() => {
            all.remove(user).with_context(|| format!("{} has no password for {user}", path.display()))
        }
        _ => password_file::first_line(&text).with_context(|| path.display().to_string()),
    }
}

pub(super) struct Credentials {
    user: String,
    password: Secret,
}

impl Frontend for Credentials {
    fn user(&self) -> &str {
        &self.user
    }

    fn password(&mut self) -> anyhow::Result<String> {
        Ok(self.password.reveal().to_owned())
    }
}

pub(super) struct Login {
    pub(super) client: Client<Credentials>,
    ca: PathBuf,
}

impl Login {
    /// Logs in at a new cluster, with the password that it was created with.
    pub(super) async fn first(config: &Config) -> anyhow::Result<Self> {
        let generated = || read_password(&config.node.data_dir.join(PASSWORDS), FIRST_USER);
        Self::new(config, FIRST_USER, config.users.wazuh.clone().map_or_else(generated, Ok)?).await
    }

    async fn new(config: &Config, user: &str, password: Secret) -> anyhow::Result<Self> {
        let (ca, certificate) = (api_certificate_file(config), api_certificate(config)?);
        let url = format!("https://{}", api_host(config, &certificate));
        let credentials = Credentials { user: user.to_owned(), password };
        let mut client = Client::new(vec![url], &certificate, ca.display().to_string(), credentials)?;
        client.log_in(Instant::now()).await?;
        Ok(Self { client, ca })
    }

    /// Returns another command of muster, with this login.
    pub(super) fn command(&mut self, name: &str) -> anyhow::Result<Command> {
        let mut command = machine::muster()?;
        command.arg(name).arg("--api").arg(&self.client.nodes()[0]).arg("--ca").arg(&self.ca);
        let Credentials { user, password } = &*self.client.frontend();
        command.arg("--user").arg(user).env("MUSTER_PASSWORD", password.reveal());
        Ok(command)
    }
}

/// Returns the host and port of the node's API, under a name that its certificate has.
pub(super) fn api_host(config: &Config, certificate: &str) -> String {
    let (listen, names) = (config.api.listen[0], hosts_in_pem(certificate));
    let preferred = [listen.ip().to_string(), config.node.address.clone()];
    let has_wildcard = names.iter().any(|name| name.starts_with('*'));
    let host = preferred.iter().find(|host| names.contains(host)).or(names.first().filter(|_| !has_wildcard));
    with_port(host.unwrap_or(&config.node.address), listen.port())
}
