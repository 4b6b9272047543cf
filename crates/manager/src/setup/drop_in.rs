//! The changes that make systemd and logrotate work with the packaged node as the user of the manager.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::error::read_optional;
use super::{AccessChange, Account, Attributes, Plan, SetupError};
use crate::home::Home;

/// Configuration file that the unit of the packages names.
const CONFIG: &str = "etc/muster/muster.toml";

/// Data directory that the unit of the packages may write to.
const DATA_DIR: &str = "var/lib/muster";

/// Directory for the files of streams. At each start, systemd gives it to the user of the node.
const LOG_DIR: &str = "var/log/muster";

/// Rule of the packages for logrotate. It names the user of the node, and logrotate fails if that is another one.
const ROTATION: &str = "etc/logrotate.d/muster";

/// The drop-in itself.
const FILE: &str = "etc/systemd/system/muster.service.d/manager.conf";

/// Directories that `ProtectHome=true` of the unit hides.
const HOMES: [&str; 3] = ["home", "root", "run/user"];

/// A drop-in for `muster.service`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropIn {
    /// Root of the system.
    root: PathBuf,
    text: String,
    /// Names of the user and the group, with a space between them.
    owner: String,
}

impl DropIn {
    /// Returns the drop-in if the unit of the packages is installed and uses this configuration file. All its paths are
    /// relative to that file, so the setup of another node or of a system image does not change this system.
    pub fn new(config: &Path, home: &Home, data_dir: &Path, account: &Account) -> Option<Self> {
        let root = root_of(config)?;
        let has_unit = |directory: &&str| root.join(directory).join("systemd/system/muster.service").exists();
        ["usr/lib", "lib", "etc"].into_iter().find(has_unit)?;
        let other_data = Some(data_dir.to_owned()).filter(|data_dir| *data_dir != root.join(DATA_DIR));
        // The node tries the quota of the alerts with a file on their file system.
        let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
        let other_disk =
            Some(home.alert_logs()).filter(|logs| logs.exists() && device(logs) != device(&home.join("queue")));
        let writable: Vec<_> =
            [home.join("queue"), home.join("etc")].into_iter().chain(other_disk).chain(other_data).collect();
        let is_hidden = |path: &PathBuf| {
            let ends = [path.clone(), path.canonicalize().unwrap_or_default()];
            HOMES.iter().any(|homes| ends.iter().any(|end| end.starts_with(root.join(homes))))
        };
        let protect_home = if writable.iter().any(is_hidden) { "ProtectHome=read-only\n" } else { "" };
        let (user, group) = (Account::user_name(account.user), Account::group_name(account.group));
        let text = format!(
            "\
# Written by `muster manager setup`. For your own settings, use `systemctl edit muster`.

[Unit]
# The sockets of the node exist before analysisd starts.
Before=wazuh-manager.service

[Service]
User={user}
Group={group}
ReadWritePaths={}
{protect_home}# The daemons of the manager have the same user, and must keep their shared memory when the node stops.
RemoveIPC=false
",
            writable.iter().map(quoted).collect::<Vec<_>>().join(" "),
        );
        Some(Self { root: root.to_owned(), text, owner: format!("{user} {group}") })
    }

    /// Returns whether the setup has written the drop-in for the node with this configuration file.
    pub fn exists(config: &Path) -> bool {
        root_of(config).is_some_and(|root| root.join(FILE).exists())
    }

    /// Returns the content of the file.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns whether [`DropIn::plan`] writes this file.
    pub fn writes(path: &Path) -> bool {
        path.ends_with(FILE) || path.ends_with(ROTATION)
    }

    /// Lets the node open ports below 1024.
    pub fn allow_privileged_ports(&mut self) {
        self.text += "# The node listens on a port below 1024.\n";
        self.text += "CapabilityBoundingSet=CAP_NET_BIND_SERVICE\nAmbientCapabilities=CAP_NET_BIND_SERVICE\n";
    }

    /// Plans the drop-in, and the same user in the rule for logrotate.
    ///
    /// # Errors
    /// If one of the two files is unreadable.
    pub fn plan(&self, plan: &mut Plan) -> Result<(), SetupError> {
        plan.write(&self.root.join(FILE), self.text.clone().into_bytes(), Attributes::own(0o644))?;
        let path = self.root.join(ROTATION);
        let Some(Ok(rule)) = read_optional(&path)?.map(String::from_utf8) else { return Ok(()) };
        let rule = rule.replace("su muster muster", &format!("su {}", self.owner));
        plan.write(&path, rule.into_bytes(), Attributes::own(0o644))
    }

    /// Adds the directory of streams to a way back that returns the data directory to its owner. Otherwise logrotate
    /// fails until the node starts again, which may be never.
    pub fn plan_undo(config: &Path, plan: &mut Plan) {
        let Some(path) = root_of(config).map(|root| root.join(LOG_DIR)) else { return };
        let data = plan.access.iter().find(|change| change.is_data_dir);
        let (Some(data), Ok(before)) = (data, Attributes::read(&path)) else { return };
        let restores_rule = plan.files.iter().any(|file| file.path.ends_with(ROTATION));
        if restores_rule && data.before.is_some_and(|of_data| of_data.user == before.user) {
            let after = Attributes { mode: before.mode, ..data.after };
            plan.access.push(AccessChange { path, before: Some(before), after, is_data_dir: true });
        }
    }
}

/// Returns the root of the system in which the unit of the packages names this configuration file.
fn root_of(config: &Path) -> Option<&Path> {
    config.ancestors().nth(3).filter(|_| config.ends_with(CONFIG))
}

fn quoted(path: impl AsRef<Path>) -> String {
    let text = path.as_ref().to_string_lossy().replace('%', "%%");
    if text.contains([' ', '"', '\'', '\\']) { format!("{text:?}") } else { text }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_the_packaged_node_gets_a_drop_in() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        let (home, account) = (Home::new("/opt/my wazuh".into()), Account::new(54321, 54322));
        let drop_in = |config| DropIn::new(&root.join(config), &home, Path::new("/data"), &account);
        assert_eq!(drop_in(CONFIG), None, "no unit");
        fs::create_dir_all(root.join("lib/systemd/system")).unwrap();
        fs::write(root.join("lib/systemd/system/muster.service"), "").unwrap();
        assert_eq!(drop_in("etc/muster/other.toml"), None);
        fs::create_dir_all(root.join("etc/logrotate.d")).unwrap();
        fs::write(root.join(ROTATION), include_str!("../../../../deploy/packages/muster.logrotate")).unwrap();
        let mut plan = Plan::default();
        drop_in(CONFIG).unwrap().plan(&mut plan).unwrap();
        assert!(plan.files[0].path.starts_with(root.canonicalize().unwrap().join("etc/systemd")));
        let [text, rotation] = [0, 1].map(|at| String::from_utf8(plan.files[at].after.clone().unwrap()).unwrap());
        assert!(rotation.contains("\n    su 54321 54322\n"), "{rotation}");
        let expected = "User=54321\nGroup=54322\nReadWritePaths=\"/opt/my wazuh/queue\" \"/opt/my wazuh/etc\" /data\n";
        assert!(text.contains(expected) && !text.contains("Capabilit"), "{text}");
        let mut privileged = drop_in(CONFIG).unwrap();
        privileged.allow_privileged_ports();
        assert!(privileged.text.ends_with("\nAmbientCapabilities=CAP_NET_BIND_SERVICE\n"), "{}", privileged.text);

        fs::create_dir_all(root.join("split/queue")).unwrap();
        fs::create_dir_all(root.join("split/logs")).unwrap();
        std::os::unix::fs::symlink("/dev", root.join("split/logs/alerts")).unwrap(); // always another file system
        let split = DropIn::new(&root.join(CONFIG), &Home::new(root.join("split")), Path::new("/data"), &account);
        assert!(split.unwrap().text.contains("/split/logs/alerts /data\n"));

        fs::create_dir_all(root.join("home/ossec/etc")).unwrap();
        std::os::unix::fs::symlink("home/ossec", root.join("ossec")).unwrap();
        let moved = DropIn::new(&root.join(CONFIG), &Home::new(root.join("ossec")), Path::new("/data"), &account);
        assert!(moved.unwrap().text.contains("\nProtectHome=read-only\n") && !text.contains("ProtectHome"));
    }
}
