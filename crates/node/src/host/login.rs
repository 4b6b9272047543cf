//! An administrator's login at the node on this host. It needs no `muster login`.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, bail};
use clap::Args;
use muster_api::client::{Client, Frontend, WrongPassword};
use muster_cli::input::{Secret, UsageError, password_file, text_file};
use muster_net::{Authorities, ServerVerifier};

use super::machine;
use crate::config::Config;
use crate::health::on_this_machine;
use crate::join_signer::{api_certificate, api_certificate_file};
use crate::new_passwords::PASSWORDS;

const FIRST_USER: &str = "wazuh";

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
        let user = &self.user;
        if let Some(path) = &self.password_file {
            return Login::new(config, user, read_password(path, user)?).await;
        }
        if let Some(password) = std::env::var("MUSTER_PASSWORD").ok().filter(|text| !text.is_empty()) {
            return Login::new(config, user, Secret::new(password)).await;
        }
        if let Ok(password) = read_password(&config.node.data_dir.join(PASSWORDS), user) {
            match Login::new(config, user, password).await {
                Err(error) if error.is::<WrongPassword>() => {} // it has changed since
                result => return result,
            }
        }
        if !std::io::stdin().is_terminal() {
            bail!(UsageError(format!("the password of {user} is needed; set --password-file or MUSTER_PASSWORD")));
        }
        Login::new(config, user, Secret::new(rpassword::prompt_password(format!("Password of {user}: "))?)).await
    }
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

    /// Logs in at the address on which the node listens. Its certificate may have any names.
    async fn new(config: &Config, user: &str, password: Secret) -> anyhow::Result<Self> {
        let (ca, url) = (api_certificate_file(config), format!("https://{}", on_this_machine(config.api.listen[0])));
        let verifier = ServerVerifier::pinned(Authorities::from_pem(&api_certificate(config)?)?);
        let credentials = Credentials { user: user.to_owned(), password };
        let mut client = Client::with_verifier(vec![url], verifier, ca.display().to_string(), credentials)?;
        client.log_in(Instant::now()).await?;
        Ok(Self { client, ca })
    }

    /// Logs in at another node of this host, as the same user.
    pub(super) async fn repeat_at(mut self, config: &Config) -> anyhow::Result<Self> {
        let Credentials { user, password } = &*self.client.frontend();
        Self::new(config, user, password.clone()).await
    }

    /// Returns another command of muster, with this login. It checks the names of the certificate, so it works only at a
    /// temporary node.
    pub(super) fn command(&mut self, name: &str) -> anyhow::Result<Command> {
        let mut command = machine::muster()?;
        command.arg(name).arg("--api").arg(&self.client.nodes()[0]).arg("--ca").arg(&self.ca);
        let Credentials { user, password } = &*self.client.frontend();
        command.arg("--user").arg(user).env("MUSTER_PASSWORD", password.reveal());
        Ok(command)
    }
}
