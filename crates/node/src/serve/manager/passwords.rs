//! Reports a manager whose own API accepts a default password. Any user of the host could change `ossec.conf` with it.

use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;

use muster_manager::{Health, Home, Interface};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::manager_users::ManagerUsers;

/// Interval for checking whether the database has changed. Only then the node computes the hashes.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Checks the passwords until it is dropped. It reports nothing before the API has created its database.
pub(super) async fn watch(home: Home, health: Health) {
    let mut checked = None;
    loop {
        let users = ManagerUsers::of(&home);
        let metadata = tokio::fs::metadata(users.path()).await.ok();
        let version = metadata.map(|file| (file.ino(), file.ctime(), file.ctime_nsec()));
        if version.is_some() && version != checked {
            let open =
                spawn_blocking(move || users.check_default_passwords()).await.unwrap_or_else(|it| Err(it.into()));
            checked = version.filter(|_| open.is_ok());
            let result = match open {
                Ok(open) if open.is_empty() => Ok(()),
                Ok(open) => Err(format!(
                    "The manager's own API accepts the default password of {}, so any user of the host can change \
                     ossec.conf. Run `muster manager setup` on the host, and restart muster.",
                    open.join(" and ")
                )),
                Err(error) => Err(format!(
                    "Cannot check the manager's own API for default passwords: {error:#}. Run `muster manager check`."
                )),
            };
            health.report(Interface::ApiPasswords, result);
        }
        sleep(CHECK_INTERVAL).await;
    }
}
