//! Reports a manager whose own API accepts a default password. Any user of the host could change `ossec.conf` with it.
//! It also reports the published password of wazuh-docker in the cluster, which releases before 0.8.0 have imported.

use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;

use muster_control::ShortText;
use muster_manager::{Health, Home, Interface};
use muster_raft::Replica;
use muster_wazuh::password_hash::PUBLISHED_PASSWORD;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::manager_users::{FIRST_USERS, ManagerUsers};

/// Interval for checking whether the database has changed. Only then the node computes the hashes.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Checks the passwords until it is dropped. It reports nothing before the API has created its database.
pub(super) async fn watch(home: Home, health: Health, replica: Replica) {
    let mut checked = None;
    loop {
        let users = ManagerUsers::of(&home);
        let metadata = tokio::fs::metadata(users.path()).await.ok();
        let control = replica.view().control;
        let hashes = FIRST_USERS.map(|user| Some(control.user(&user.parse().ok()?)?.password_hash.clone()));
        drop(control);
        let version = metadata.map(|file| (file.ino(), file.ctime(), file.ctime_nsec(), hashes.clone()));
        if version.is_some() && version != checked {
            let is_published = |hash: &ShortText| muster_http::is_password(PUBLISHED_PASSWORD, hash.as_str());
            let check = move || {
                let published = hashes.iter().position(|hash| hash.as_ref().is_some_and(is_published));
                Ok((users.check_default_passwords()?, published.map(|position| FIRST_USERS[position])))
            };
            let open: anyhow::Result<_> = spawn_blocking(check).await.unwrap_or_else(|it| Err(it.into()));
            checked = version.filter(|_| open.is_ok());
            let result = match open {
                Ok((_, Some(user))) => Err(format!(
                    "The cluster accepts the published password of wazuh-docker for {user}. Run `muster users \
                     set-password {user}`, and give the new password to the dashboard."
                )),
                Ok((open, _)) if open.is_empty() => Ok(()),
                Ok((open, _)) => Err(format!(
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
