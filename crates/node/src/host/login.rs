//! An administrator's login at the node on this host.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, bail, ensure};
use clap::Args;
use muster_api::client::{Client, Frontend, WrongPassword};
use muster_cli::SavedLogin;
use muster_cli::input::{Secret, UsageError, password_file, text_file};
use muster_control::Control;
use muster_manager::setup::{Account, safe_fs};
use muster_net::{Authorities, ServerVerifier};

use super::machine;
use crate::config::Config;
use crate::health::on_this_machine;
use crate::join_signer::{api_address, api_certificate, api_certificate_file};
use crate::manager::safe_input;
use crate::new_passwords::PASSWORDS;

const FIRST_USER: &str = "wazuh";

/// Credentials on the command line.
#[derive(Debug, Args)]
pub(super) struct LoginArgs {
    /// User name of a cluster administrator. Default: wazuh, or the user of the stored login.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// File with the administrator's password. By default, the command tries the environment variable MUSTER_PASSWORD,
    /// passwords.toml in the data directory, and the login that `muster login` saved for this cluster, in this order.
    /// Then it prompts for the password.
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

/// The token of a stored login is no longer valid, and the login has no password file.
#[derive(Debug, thiserror::Error)]
#[error("the stored login has expired; run `muster login`, or set --password-file")]
struct ExpiredLogin;

impl LoginArgs {
    pub(super) async fn log_in(&self, config: &Config) -> anyhow::Result<Login> {
        if let Some(given) = self.given()? {
            return Login::new(config, given).await;
        }
        for stored in self.stored(config) {
            match Login::new(config, stored).await {
                Err(error) if error.is::<WrongPassword>() || error.is::<ExpiredLogin>() => {}
                result => return result,
            }
        }
        Login::new(config, self.ask()?).await
    }

    /// Returns credentials that are valid in a backup. `config` belongs to the previous node of this host.
    pub(super) fn verify(&self, backup: &Control, config: Option<&Config>) -> anyhow::Result<Credentials> {
        let is_valid = |credentials: &Credentials| {
            let user = credentials.user.parse().ok().and_then(|name| backup.user(&name));
            user.zip(credentials.password.as_ref()).is_some_and(|(user, password)| {
                muster_http::is_password(password.reveal(), user.password_hash.as_str())
            })
        };
        let known = self.given()?.or_else(|| self.stored(config?).into_iter().find(is_valid));
        let credentials = known.map_or_else(|| self.ask(), Ok)?;
        ensure!(is_valid(&credentials), "wrong password for {}, or no such user", credentials.user);
        Ok(Credentials { saved: None, ..credentials })
    }

    fn user(&self) -> &str {
        self.user.as_deref().unwrap_or(FIRST_USER)
    }

    fn given(&self) -> anyhow::Result<Option<Credentials>> {
        let in_file = self.password_file.as_ref().map(|path| read_password(path, self.user())).transpose()?;
        let variable = || std::env::var("MUSTER_PASSWORD").ok().filter(|text| !text.is_empty()).map(Secret::new);
        Ok(in_file.or_else(variable).map(|password| Credentials::new(self.user(), password)))
    }

    /// Returns the credentials that this host has stored, which may be outdated. Those of another cluster are never used.
    fn stored(&self, config: &Config) -> Vec<Credentials> {
        let generated = generated_passwords(config).remove(self.user());
        let authority = safe_input::certificates(&config.peers.ca).ok();
        // Only root's own files may decide this. The node's user could put any name into the API's certificate.
        let urls = [api_address(config), on_this_machine(config.api.listen[0]).to_string()]
            .map(|api| format!("https://{api}"));
        let is_usable = |login: &SavedLogin| {
            let is_same_cluster = authority.as_ref() == Some(&login.ca) || urls.iter().any(|url| login.has_node(url));
            is_same_cluster && self.user.as_ref().is_none_or(|user| *user == login.user)
        };
        let saved = SavedLogin::all().find(is_usable).map(|login| Credentials {
            password: login.password_file.as_ref().and_then(|path| read_password(path, &login.user).ok()),
            user: login.user.clone(),
            saved: Some(login),
        });
        generated.map(|password| Credentials::new(self.user(), password)).into_iter().chain(saved).collect()
    }

    fn ask(&self) -> anyhow::Result<Credentials> {
        let user = self.user();
        if !std::io::stdin().is_terminal() {
            bail!(UsageError(format!("the password of {user} is needed; set --password-file or MUSTER_PASSWORD")));
        }
        Ok(Credentials::new(user, Secret::new(rpassword::prompt_password(format!("Password of {user}: "))?)))
    }
}

/// Returns the passwords that the node has generated. It reads them as the node's user, because the node receives them.
pub(super) fn generated_passwords(config: &Config) -> BTreeMap<String, Secret> {
    let directory = &config.node.data_dir;
    let read = || {
        let content = safe_fs::read_as(&Account::of_owner(directory).ok()?, &directory.join(PASSWORDS)).ok()??;
        toml::from_str(&text_file::decode(content).ok()?).ok()
    };
    read().unwrap_or_default()
}

/// Reads a file that has either one password, or those of several users like `passwords.toml`.
fn read_password(path: &Path, user: &str) -> anyhow::Result<Secret> {
    let text = safe_input::text(path)?;
    match toml::from_str::<BTreeMap<String, Secret>>(&text) {
        Ok(mut all) if !all.is_empty() => {
            all.remove(user).with_context(|| format!("{} has no password for {user}", path.display()))
        }
        _ => password_file::first_line(&text).with_context(|| path.display().to_string()),
    }
}

#[derive(Clone)]
pub(super) struct Credentials {
    user: String,
    password: Option<Secret>,
    /// Stored login, which receives each new token: with single sign-on, a renewal ends the previous token's refresh token.
    saved: Option<SavedLogin>,
}

impl Credentials {
    fn new(user: &str, password: Secret) -> Self {
        Self { user: user.to_owned(), password: Some(password), saved: None }
    }
}

impl Frontend for Credentials {
    fn user(&self) -> &str {
        &self.user
    }

    fn password(&mut self) -> anyhow::Result<String> {
        Ok(self.password.as_ref().ok_or(ExpiredLogin)?.reveal().to_owned())
    }

    fn token_changed(&mut self, token: &str) {
        if let Some(saved) = &mut self.saved {
            saved.save_token(token);
            token.clone_into(&mut saved.token);
        }
    }

    fn renewal_lock(&self) -> Option<std::fs::File> {
        self.saved.as_ref()?.lock_file()
    }

    fn stored_token(&self) -> Option<String> {
        self.saved.as_ref()?.stored_token()
    }
}

pub(super) struct Login {
    pub(super) client: Client<Credentials>,
    ca: PathBuf,
}

impl Login {
    /// Logs in at a new cluster, with the password that it was created with.
    pub(super) async fn first(config: &Config) -> anyhow::Result<Self> {
        let password = config.users.wazuh.clone().or_else(|| generated_passwords(config).remove(FIRST_USER));
        Self::new(config, Credentials::new(FIRST_USER, password.context("the node has generated no password")?)).await
    }

    /// Logs in at the address on which the node listens. Its certificate may have any names.
    pub(super) async fn new(config: &Config, credentials: Credentials) -> anyhow::Result<Self> {
        let (ca, url) = (api_certificate_file(config), format!("https://{}", on_this_machine(config.api.listen[0])));
        let verifier = ServerVerifier::pinned(Authorities::from_pem(&api_certificate(config)?)?);
        let token = credentials.saved.as_ref().map(|saved| saved.token.clone());
        let mut client = Client::with_verifier(vec![url], verifier, ca.display().to_string(), credentials)?;
        if let Some(token) = token {
            client = client.with_token(token);
        }
        client.log_in(Instant::now()).await?;
        Ok(Self { client, ca })
    }

    /// Logs in at another node of this host, as the same user.
    pub(super) async fn repeat_at(mut self, config: &Config) -> anyhow::Result<Self> {
        Self::new(config, self.client.frontend().clone()).await
    }

    /// Returns another command of muster, with this login. It checks the names of the certificate, so it works only at a
    /// temporary node.
    pub(super) fn command(&mut self, name: &str) -> anyhow::Result<Command> {
        let mut command = machine::muster()?;
        command.arg(name).arg("--api").arg(&self.client.nodes()[0]).arg("--ca").arg(&self.ca);
        match self.client.frontend().clone() {
            Credentials { user, password: Some(password), saved: None } => {
                command.arg("--user").arg(user).env("MUSTER_PASSWORD", password.reveal())
            }
            _ => command.env("MUSTER_TOKEN", self.client.token()),
        };
        Ok(command)
    }
}
