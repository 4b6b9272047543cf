//! Login that `muster login` stores for the other commands.

use std::io::Write as _;
use std::path::PathBuf;
use std::{fs, io};

use anyhow::Context;
use muster_net::AtomicFile;
use reqwest::Url;
use serde::{Deserialize, Serialize};

use super::ContextName;
use super::sso::is_sso_user;
use crate::input::text_file;
use crate::private_files::create_dir;

/// Addresses of a cluster and the identity of the user, in a file that only the user can read.
#[derive(Clone, Deserialize, Serialize)]
pub struct SavedLogin {
    /// Name of the login. It selects the file.
    #[serde(skip)]
    pub(crate) context: ContextName,
    /// URLs of nodes.
    pub nodes: Vec<String>,
    /// Name of the API user.
    pub user: String,
    /// Trusted certificates in PEM.
    pub ca: String,
    /// File with the password, for the time after the token has expired.
    pub password_file: Option<PathBuf>,
    /// Newest token.
    pub token: String,
}

impl SavedLogin {
    /// Returns the readable logins of this user. The selected context comes first.
    pub fn all() -> impl Iterator<Item = Self> {
        let selected = ContextName::selected(None).ok().map(|(context, _)| context);
        selected.into_iter().chain(ContextName::all()).filter_map(|context| Self::load(&context).ok()?)
    }

    /// Reads the file. Returns `None` if the user has not logged in.
    ///
    /// # Errors
    /// Fails if the file is unreadable or damaged.
    pub(crate) fn load(context: &ContextName) -> anyhow::Result<Option<Self>> {
        let path = context.path()?;
        match text_file::read(&path) {
            // The cause could show a part of the token.
            Ok(text) => match toml::from_str::<Self>(&text).ok().filter(|login| !login.nodes.is_empty()) {
                Some(login) => Ok(Some(Self { context: context.clone(), ..login })),
                None => anyhow::bail!("{} is damaged, run `muster login` again", path.display()),
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
        }
    }

    /// Writes the file. Several commands can do this at the same time.
    ///
    /// # Errors
    /// Fails if the directory is not writable.
    pub(crate) fn save(&self) -> anyhow::Result<()> {
        let path = self.context.path()?;
        let text = toml::to_string(self)?;
        let directory = path.parent().context("the path has a directory")?;
        let own = path.with_added_extension(format!("{}.tmp", std::process::id()));
        let written = create_dir(directory).and_then(|()| {
            let mut file = AtomicFile::create_as(&path, &own, 0o600)?;
            file.write_all(text.as_bytes())?;
            file.commit()
        });
        written.with_context(|| format!("cannot write {}", path.display()))
    }

    /// Stores a new token of this login. Does nothing if the user has logged out or used another login meanwhile: a command
    /// that runs for long must not bring its own login back. A failure is only a warning, because the user can log in again.
    pub fn save_token(&self, token: &str) {
        let saved = Self::load(&self.context).and_then(|stored| match stored {
            Some(stored) if self.is_same(&stored) => Self { token: token.to_owned(), ..stored }.save(),
            _ => Ok(()),
        });
        if let Err(error) = saved {
            eprintln!("muster: warning: {error:#}");
        }
    }

    /// Opens the file that commands lock while they renew this login. The login's own file is replaced by each write.
    /// Only single sign-on needs the lock. A login with a password would hold it during a prompt.
    pub fn lock_file(&self) -> Option<fs::File> {
        let path = self.context.path().ok().filter(|_| is_sso_user(&self.user))?;
        fs::File::create(path.with_extension("lock")).ok()
    }

    /// Returns the token that the file has now, unless the user has logged out or used another login meanwhile.
    pub fn stored_token(&self) -> Option<String> {
        Self::load(&self.context).ok()?.filter(|stored| self.is_same(stored)).map(|stored| stored.token)
    }

    /// Returns whether a URL is that of a node. No other server may get the token.
    pub fn has_node(&self, url: &str) -> bool {
        let url = Url::parse(url).ok();
        url.is_some() && self.nodes.iter().any(|node| Url::parse(node).ok() == url)
    }

    /// Returns whether both logins are of one user of one cluster.
    fn is_same(&self, other: &Self) -> bool {
        self.nodes == other.nodes && self.user == other.user && self.ca == other.ca
    }

    /// Deletes the file. Returns whether there was one.
    ///
    /// # Errors
    /// Fails if the file cannot be deleted.
    pub(crate) fn delete(context: &ContextName) -> anyhow::Result<bool> {
        let path = context.path()?;
        match fs::remove_file(&path) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error).with_context(|| format!("cannot delete {}", path.display())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logins_are_equal_if_user_and_cluster_match() {
        let login = |node: &str, user: &str| SavedLogin {
            context: ContextName::default(),
            nodes: vec![node.to_owned()],
            user: user.to_owned(),
            ca: "certificate".to_owned(),
            password_file: None,
            token: "token".to_owned(),
        };
        let own = login("https://node1:55000", "ops");
        assert!(own.is_same(&SavedLogin { token: "newer token".to_owned(), ..own.clone() }));
        assert!(!own.is_same(&login("https://test1:55000", "ops")));
        assert!(!own.is_same(&login("https://node1:55000", "audit")));
    }
}
