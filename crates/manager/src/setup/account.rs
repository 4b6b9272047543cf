//! The user of the manager, as which the node runs.

use std::ffi::CString;
use std::io;
use std::path::{Path, PathBuf};

use nix::unistd::{Group, User, getgrouplist};
use rustix::thread::{Gid, Uid, set_thread_groups, set_thread_res_gid, set_thread_res_uid};

use super::{Attributes, SetupError, links};
use crate::home::Home;

/// What the node does with a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Reads a file.
    Read,
    /// Uses something in a directory.
    Enter,
    /// Sends to a socket.
    Send,
    /// Lists, creates and removes files in a directory.
    Change,
}

impl Access {
    /// Returns the permission bits of one class.
    pub(super) fn bits(self) -> u32 {
        match self {
            Self::Read => 0o4,
            Self::Enter => 0o1,
            Self::Send => 0o2,
            Self::Change => 0o7,
        }
    }

    /// Returns the verb for messages.
    pub fn verb(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Enter => "enter",
            Self::Send => "write to",
            Self::Change => "change",
        }
    }
}

/// A user with its groups.
#[derive(Clone, Debug)]
pub struct Account {
    /// Id of the user.
    pub user: u32,
    /// Id of the manager's group.
    pub group: u32,
    /// Further groups of the user.
    other_groups: Vec<u32>,
}

impl Account {
    /// Returns a user without further groups.
    pub fn new(user: u32, group: u32) -> Self {
        Self { user, group, other_groups: Vec::new() }
    }

    /// Returns the owner of a file or a folder.
    ///
    /// # Errors
    /// If it is missing.
    pub fn of_owner(path: &Path) -> Result<Self, SetupError> {
        let owner = Attributes::read(path).map_err(SetupError::file("read", path))?;
        Ok(Self::new(owner.user, owner.group))
    }

    /// Returns the user of the manager's daemons, usually `wazuh`. It owns the directory of their sockets.
    ///
    /// # Errors
    /// If this directory is missing.
    pub fn of_manager(home: &Home) -> Result<Self, SetupError> {
        let account = Self::of_owner(&home.alerts_dir())?;
        let name = CString::new(Self::user_name(account.user)).expect("a name from the C library has no zero byte");
        let groups = getgrouplist(&name, account.group.into()).unwrap_or_default();
        Ok(Self { other_groups: groups.into_iter().map(u32::from).collect(), ..account })
    }

    /// Returns the name of a user, or its id if it has none.
    pub fn user_name(id: u32) -> String {
        User::from_uid(id.into()).ok().flatten().map_or_else(|| id.to_string(), |user| user.name)
    }

    /// Returns the name of a group, or its id if it has none.
    pub fn group_name(id: u32) -> String {
        Group::from_gid(id.into()).ok().flatten().map_or_else(|| id.to_string(), |group| group.name)
    }

    /// Runs a function with the permissions of this user if the process has those of root. Linux keeps them for each
    /// thread, so the function gets a thread of its own.
    ///
    /// # Errors
    /// If the thread cannot change its user.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> io::Result<T> {
        if self.user == 0 || !rustix::process::geteuid().is_root() {
            return Ok(work());
        }
        let (user, group) = (Uid::from_raw(self.user), Gid::from_raw(self.group));
        let as_user = || {
            set_thread_groups(&self.other_groups.iter().copied().map(Gid::from_raw).collect::<Vec<_>>())?;
            set_thread_res_gid(group, group, group)?;
            set_thread_res_uid(user, user, user)?;
            Ok(work())
        };
        std::thread::scope(|scope| scope.spawn(as_user).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// Returns the attributes of a new file that this user can only read.
    pub fn readable(&self) -> Attributes {
        Attributes { group: self.group, ..Attributes::own(0o640) }
    }

    /// Returns the path and those of its parents whose modes deny the access. Missing files deny nothing. Access control
    /// lists are not read. No result leads through a link of another user, because the setup changes these paths.
    pub fn obstacles(&self, path: &Path, access: Access) -> Vec<(PathBuf, Access)> {
        let target = links::resolve(path).unwrap_or_else(|_| path.to_owned());
        let parents = path.ancestors().skip(1).chain(target.ancestors().skip(1));
        let mut steps: Vec<_> = parents.filter_map(|parent| links::resolve(parent).ok()).collect();
        steps.sort_unstable();
        steps.dedup();
        let steps = steps.into_iter().map(|parent| (parent, Access::Enter)).chain([(target, access)]);
        steps.filter(|(path, access)| Attributes::read(path).is_ok_and(|found| !self.allows(found, *access))).collect()
    }

    /// Returns the attributes that allow the access with the smallest change.
    pub(super) fn grant(&self, attributes: Attributes, access: Access) -> Attributes {
        let Attributes { user, group, mode } = attributes;
        let bits = if access == Access::Enter { 0o5 } else { access.bits() };
        if user == self.user {
            Attributes { mode: mode | bits << 6, ..attributes }
        } else if group == self.group {
            Attributes { mode: mode | bits << 3, ..attributes }
        } else {
            // The new group must not inherit further permissions of the previous one.
            Attributes { user, group: self.group, mode: mode & !0o070 | bits << 3 }
        }
    }

    fn allows(&self, Attributes { user, group, mode }: Attributes, access: Access) -> bool {
        let is_member = group == self.group || self.other_groups.contains(&group);
        let class = [(user == self.user, 6), (is_member, 3)].into_iter().find(|(applies, _)| *applies);
        self.user == 0 || (mode >> class.map_or(0, |(_, shift)| shift)) & access.bits() == access.bits()
    }
}

#[cfg(test)]
mod tests {
    use crate::setup::Account;

    #[test]
    #[ignore = "needs root"]
    fn only_the_function_loses_the_permissions_of_root() {
        let secret = tempfile::NamedTempFile::new().unwrap();
        let refused = Account::new(54321, 54322).run(|| std::fs::read(secret.path())).unwrap();
        assert_eq!(refused.unwrap_err().kind(), std::io::ErrorKind::PermissionDenied);
        std::fs::read(secret.path()).unwrap();
    }
}
