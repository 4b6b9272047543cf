//! Moves the secrets of release 0.7 and earlier out of the project's folder, where `git clean` would delete them.
//!
//! The containers run meanwhile, and watch these files. A mount follows a renamed folder, but not a copy. A link stays in the
//! former place, because Docker looks the path up again when it restarts a container.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use muster_cli::private_files::create_dir;

use super::warn;
use crate::container::file_tree;

/// Place of the secrets, relative to the project.
const FORMER: &str = "muster/secrets";

/// Secrets that have to move.
pub(super) struct FormerSecrets {
    from: PathBuf,
    state: PathBuf,
}

impl FormerSecrets {
    /// Returns the secrets in a project, unless they are those of the state directory.
    ///
    /// # Errors
    /// Fails if the move would replace other secrets, or the operator keeps the secrets in a place of their choice.
    pub(super) fn find(project: &Path, state: &Path) -> anyhow::Result<Option<Self>> {
        let (from, to) = (project.join(FORMER), state.join("secrets"));
        let has_cluster = from.join("cluster").try_exists().with_context(|| format!("cannot read {FORMER}"))?;
        if !has_cluster || from.canonicalize().ok() == to.canonicalize().ok() {
            return Ok(None);
        }
        ensure!(!from.is_symlink(), "{FORMER} is a link, but not to {}: correct MUSTER_STATE in .env", to.display());
        ensure!(
            !to.exists(),
            "{FORMER} would replace {}, so they may be different clusters: set MUSTER_STATE in .env to a new directory",
            to.display()
        );
        Ok(Some(Self { from, state: state.to_owned() }))
    }

    /// Moves the secrets into the state directory.
    pub(super) fn relocate(&self) -> anyhow::Result<()> {
        let (from, to) = (&self.from, self.state.join("secrets"));
        let work = || -> anyhow::Result<()> {
            create_dir(&self.state)?;
            match fs::rename(from, &to) {
                Err(error) if error.kind() == ErrorKind::CrossesDevices => {
                    let draft = to.with_extension("new");
                    file_tree::copy(from, &draft)?;
                    fs::rename(draft, &to)?;
                    fs::rename(from, from.with_extension("old"))?;
                    warn(&format!("the running containers use {FORMER}.old: delete it after you have replaced them"));
                }
                renamed => renamed?,
            }
            Ok(symlink(&to, from)?)
        };
        work().with_context(|| format!("cannot move {FORMER} to {}", to.display()))?;
        println!("the secrets have moved from {FORMER} to {}", to.display());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_move_once_and_replace_no_others() {
        let directory = tempfile::tempdir().unwrap();
        let [project, state, other] = ["project", "state", "other"].map(|name| directory.path().join(name));
        let find = |state: &Path| FormerSecrets::find(&project, state).map_err(|error| error.to_string());
        assert!(find(&state).unwrap().is_none());

        file_tree::write(&project.join("muster/secrets/cluster"), "first").unwrap();
        file_tree::write(&other.join("secrets/cluster"), "second").unwrap();
        assert!(find(&other).is_err_and(|error| error.contains("different clusters")));
        assert!(find(&project.join("muster")).unwrap().is_none());

        find(&state).unwrap().unwrap().relocate().unwrap();
        assert!(find(&state).unwrap().is_none());
        assert!(find(&directory.path().join("new")).is_err_and(|error| error.contains("is a link")));
        fs::remove_dir_all(&project).unwrap();
        assert_eq!(fs::read_to_string(state.join("secrets/cluster")).unwrap(), "first");
    }
}
