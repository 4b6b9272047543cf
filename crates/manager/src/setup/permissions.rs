//! The access that the node needs as the user of the manager.

use std::path::{Path, PathBuf};

use rustix::process::{Flock, FlockType, fcntl_getlk};

use super::{Access, AccessChange, Account, Attributes, Plan, SetupError, links};
use crate::home::Home;

/// Directories of the manager in which the node writes, also in their subdirectories.
const RULESET: [&str; 3] = ["etc/rules", "etc/decoders", "etc/lists"];

/// The paths that a node uses.
#[derive(Clone, Debug)]
pub struct Permissions {
    account: Account,
    required: Vec<(PathBuf, Access)>,
    data_dir: PathBuf,
    /// Files and directories in which the setup may change permissions. Other programs may depend on files elsewhere.
    own: Vec<PathBuf>,
}

impl Permissions {
    /// Lists the paths of the manager, the configuration file of the node, the files that it names, and its data.
    pub fn new(account: Account, home: &Home, config: &Path, files: Vec<PathBuf>, data_dir: &Path) -> Self {
        let of_manager = [home.join("etc/ossec.conf"), home.client_keys(), home.ar_conf(), config.to_owned()];
        let mut required: Vec<_> = of_manager.into_iter().chain(files).map(|file| (file, Access::Read)).collect();
        let groups = children(&home.groups_dir()).into_iter().filter(|path| path.is_dir());
        let directories = [home.alerts_dir(), home.join("etc"), home.groups_dir()].into_iter().chain(groups);
        required.extend(directories.map(|directory| (directory, Access::Change)));
        required.extend(["sockets", "db", "router"].map(|name| (home.join("queue").join(name), Access::Enter)));
        let mut rest: Vec<_> = RULESET.map(|directory| home.join(directory)).into();
        while let Some(path) = rest.pop() {
            rest.extend(children(&path));
            let access = if path.is_dir() { Access::Change } else { Access::Read };
            required.push((path, access));
        }
        // The directory of the configuration may also be /etc or /root.
        let directory = config.parent().unwrap_or(config);
        let beside_config = required.iter().map(|(path, _)| &**path).filter(|path| path.parent() == Some(directory));
        let own = [home.path()].into_iter().chain(directory.ends_with("muster").then_some(directory));
        let own = own.chain(beside_config).filter_map(|path| path.canonicalize().ok()).collect();
        Self { account, required, data_dir: data_dir.to_owned(), own }
    }

    /// Returns the user.
    pub fn account(&self) -> &Account {
        &self.account
    }

    /// Returns the paths that deny an access, each once.
    pub fn obstacles(&self) -> Vec<(PathBuf, Access)> {
        let data = (self.data_dir.clone(), Access::Change);
        let all = self.required.iter().chain([&data]).flat_map(|(path, access)| self.account.obstacles(path, *access));
        let mut obstacles: Vec<_> = all.collect();
        obstacles.sort_by_key(|(path, access)| (path.clone(), std::cmp::Reverse(access.bits())));
        obstacles.dedup_by(|later, first| later.0 == first.0);
        obstacles
    }

    /// Returns an obstacle as text.
    pub fn describe(&self, (path, access): &(PathBuf, Access)) -> String {
        format!("the user {} cannot {} {}", Account::user_name(self.account.user), access.verb(), path.display())
    }

    /// Returns whether [`Permissions::plan`] removes the obstacle at this path.
    pub fn is_own(&self, path: &Path) -> bool {
        self.own.iter().any(|own| path.starts_with(own)) || self.data_dir.canonicalize().is_ok_and(|data| data == path)
    }

    /// Plans the changes that give the node its access.
    ///
    /// # Errors
    /// If the data directory cannot get another owner, or if a path leads through a link that root has not made.
    pub fn plan(&self, plan: &mut Plan) -> Result<(), SetupError> {
        for (path, _) in &self.required {
            links::resolve(path).map_err(SetupError::file("use", path))?;
        }
        let data_dir = self.data_dir.canonicalize().ok();
        for obstacle in self.obstacles().into_iter().filter(|(path, _)| Some(path) != data_dir.as_ref()) {
            if !self.is_own(&obstacle.0) {
                plan.notes.push(format!("{}: allow this before the node starts", self.describe(&obstacle)));
                continue;
            }
            let (path, access) = obstacle;
            let before = Attributes::read(&path).map_err(SetupError::file("read", &path))?;
            let after = self.account.grant(before, access);
            plan.access.push(AccessChange { path, before: Some(before), after, is_data_dir: false });
        }
        let before = Attributes::read(&self.data_dir).ok();
        if before.is_none_or(|before| before.user != self.account.user) {
            check_data_dir(&self.data_dir)?;
            let mode = before.map_or(0, |before| before.mode) | 0o700;
            let after = Attributes { user: self.account.user, group: self.account.group, mode };
            plan.access.push(AccessChange { path: self.data_dir.clone(), before, after, is_data_dir: true });
        }
        Ok(())
    }
}

/// Checks that all files in a data directory may get another owner.
pub(super) fn check_data_dir(path: &Path) -> Result<(), SetupError> {
    let has_files = children(path).iter().any(|child| !child.ends_with("lost+found"));
    if has_files && !["raft", "tls"].iter().any(|name| path.join(name).is_dir()) {
        return Err(SetupError::content(
            path,
            "node.data_dir contains files that are not muster's; choose an empty directory",
        ));
    }
    let lock = super::safe_fs::open(&path.join("raft/log/LOCK"));
    if lock.is_ok_and(|lock| matches!(fcntl_getlk(lock, &Flock::from(FlockType::WriteLock)), Ok(Some(_)))) {
        return Err(SetupError::content(
            path,
            "the directory needs another owner, but the node is running; stop muster first",
        ));
    }
    Ok(())
}

/// Returns the entries of a directory, without links.
fn children(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| !path.is_symlink()).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn node_gets_only_the_access_that_it_lacks() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap();
        for (path, mode) in [("", 0o755), ("ossec", 0o755), ("ossec/etc", 0o777), ("ossec/etc/rules", 0o755)] {
            fs::create_dir_all(root.join(path)).unwrap();
            Attributes::own(mode).write(&root.join(path)).unwrap();
        }
        let files = ["ossec/etc/server.key", "foreign.key"].map(|name| root.join(name));
        for file in &files {
            fs::write(file, "").unwrap();
            Attributes::own(0o660).write(file).unwrap();
        }
        let (home, config) = (Home::new(root.join("ossec")), root.join("muster/muster.toml"));
        let permissions =
            Permissions::new(Account::new(54321, 54322), &home, &config, files.into(), &root.join("data"));
        let mut plan = Plan::default();
        permissions.plan(&mut plan).unwrap();
        let changes = plan.access.iter().map(|one| (one.path.strip_prefix(&root).unwrap(), one.after.mode));
        let expected = [("ossec/etc/rules", 0o775), ("ossec/etc/server.key", 0o640), ("data", 0o700)];
        assert_eq!(changes.collect::<Vec<_>>(), expected.map(|(path, mode)| (Path::new(path), mode)));
        assert!(plan.access.iter().all(|change| change.after.group == 54322));
        assert!(plan.notes.iter().any(|note| note.contains("54321 cannot read") && note.contains("foreign.key")));
    }

    #[test]
    fn directory_with_other_files_keeps_its_owner() {
        let directory = tempfile::tempdir().unwrap();
        check_data_dir(directory.path()).unwrap();
        fs::write(directory.path().join("other"), "").unwrap();
        assert!(check_data_dir(directory.path()).unwrap_err().to_string().contains("not muster's"));
    }
}
