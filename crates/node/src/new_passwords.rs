//! New passwords of the first API users, on their way to the operator.
//!
//! Generated passwords are written to a draft file before they become valid. After the state contains their hashes, the
//! draft becomes the file for the operator. If the process ends in between, the next start of the node compares the
//! hashes in the draft with the state.

use std::path::{Path, PathBuf};

use muster_cli::input::Secret;
use muster_cli::private_files::{create_dir, write_private};
use muster_control::{Control, NewUser, ShortText, UserName};
use serde::{Deserialize, Serialize};

use crate::config::UsersConfig;
use crate::failure::{Exit, Failure};

/// File with the passwords for the operator.
pub(crate) const PASSWORDS: &str = "passwords.toml";
/// Name of the file until the state has the passwords.
const DRAFT: &str = "passwords.draft";

/// Users with new passwords. Their hashes show whether the state has them.
#[derive(Deserialize, Serialize)]
pub(crate) struct NewPasswords {
    users: Vec<DraftUser>,
}

#[derive(Deserialize, Serialize)]
struct DraftUser {
    name: String,
    /// Generated password. `None` if the operator has set it: it is not written to this disk.
    #[serde(rename = "made_up")] // the key in files of earlier versions
    generated: Option<String>,
    hash: String,
}

impl NewPasswords {
    /// Returns the passwords in the configuration, and generates the missing ones.
    pub(crate) async fn create(config: &UsersConfig) -> Result<Self, Failure> {
        let users =
            vec![DraftUser::new("wazuh", &config.wazuh).await?, DraftUser::new("wazuh-wui", &config.wazuh_wui).await?];
        Ok(Self { users })
    }

    /// Returns the users with their password hashes.
    pub(crate) fn users(&self) -> Result<Vec<NewUser>, Failure> {
        self.users.iter().map(DraftUser::new_user).collect()
    }

    /// Writes the draft. Call this before the state gets the passwords.
    pub(crate) fn save_draft(&self, data_dir: &Path) -> Result<(), Failure> {
        let path = data_dir.join(DRAFT);
        let text = toml::to_string(self).map_err(|error| Failure::new(Exit::Software, error))?;
        let written = create_dir(data_dir).and_then(|()| write_private(&path, text.as_bytes()));
        written.map_err(|error| disk(&path, error))
    }

    /// Converts the draft to the file for the operator if the state has the passwords, and deletes the draft. Returns
    /// whether the state has them.
    pub(crate) fn settle(control: &Control, data_dir: &Path) -> Result<bool, Failure> {
        let draft_path = data_dir.join(DRAFT);
        let text = match std::fs::read_to_string(&draft_path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(disk(&draft_path, error)),
            Ok(text) => text,
        };
        let draft: Self = toml::from_str(&text)
            .map_err(|error| Failure::message(Exit::Data, format!("{}: {}", draft_path.display(), error.message())))?;
        // Another node may have changed one of the passwords since.
        let taken: Vec<&DraftUser> = draft.users.iter().filter(|user| user.is_in(control)).collect();
        let is_taken = !taken.is_empty();
        let generated: Vec<&DraftUser> = taken.into_iter().filter(|user| user.generated.is_some()).collect();
        if !generated.is_empty() {
            let path = keep(&generated, data_dir)?;
            println!("passwords of the API users: {}", path.display());
        }
        std::fs::remove_file(&draft_path).map_err(|error| disk(&draft_path, error))?;
        Ok(is_taken)
    }
}

fn keep(generated: &[&DraftUser], data_dir: &Path) -> Result<PathBuf, Failure> {
    let path = data_dir.join(PASSWORDS);
    let line = |user: &&DraftUser| format!("{} = \"{}\"\n", user.name, user.generated.as_deref().unwrap_or_default());
    let text: String = generated.iter().map(line).collect();
    write_private(&path, text.as_bytes()).map_err(|error| disk(&path, error))?;
    Ok(path)
}

fn disk(path: &Path, error: std::io::Error) -> Failure {
    Failure::new(Exit::Disk, anyhow::Error::new(error).context(path.display().to_string()))
}

impl DraftUser {
    async fn new(name: &str, configured: &Option<Secret>) -> Result<Self, Failure> {
        let generated = configured.is_none().then(crate::password_generator::generate);
        let password = generated.as_ref().or(configured.as_ref()).expect("one or the other").clone();
        // Hashing takes tens of milliseconds, so it must not run on the threads for network IO.
        let hash = tokio::task::spawn_blocking(move || muster_http::hash_password(password.reveal()))
            .await
            .map_err(|error| Failure::new(Exit::Software, error))?
            .map_err(|error| Failure::new(Exit::Other, error))?;
        let generated = generated.map(|secret| secret.reveal().to_owned());
        Ok(Self { name: name.to_owned(), generated, hash: hash.to_string() })
    }

    fn new_user(&self) -> Result<NewUser, Failure> {
        let name: UserName = self.name.parse().map_err(|error| Failure::message(Exit::Software, error))?;
        Ok(NewUser { name, password_hash: ShortText::truncated(&self.hash) })
    }

    fn is_in(&self, control: &Control) -> bool {
        let user = self.name.parse().ok().and_then(|name: UserName| control.user(&name));
        user.is_some_and(|user| user.password_hash.as_str() == self.hash)
    }
}
