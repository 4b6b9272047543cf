//! Upgrade packages for agents, from a directory on this node or from a repository.

use std::collections::HashMap;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use bytes::{Bytes, BytesMut};
use muster_control::{AgentInfo, Upgrade};
use muster_net::settings::{InvalidSetting, Key, at_least};
use muster_net::{Reloadable, retry_after, section};
use reqwest::{Method, Proxy, Response, StatusCode};
use sha1::{Digest as _, Sha1};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// Largest size of a package. Packages of Wazuh releases have about 10 MiB.
const MAX_PACKAGE_BYTES: usize = 512 << 20;

/// Timeout for the connection to the repository, and for each read.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout for a whole download.
const FETCH_TIMEOUT: Duration = Duration::from_secs(600);

/// Timeout for the list of checksums. A host without internet access waits this long before it uses a local package.
const VERSIONS_TIMEOUT: Duration = Duration::from_secs(10);

/// Time after its last use for which a package stays in memory, because thousands of agents may need the same one. Agents
/// of Wazuh 5.x ask for it every 10 s.
const KEEP_FOR: Duration = Duration::from_secs(120);

/// Time after which a missing package is searched again.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// File name of the certificate authority on agents (`docs/internals/agent-protocol-5.md`, section 7.1).
const AUTHORITY: &str = "root-ca.pem";

/// Result of a search: the package, or the reason why there is none, as text for the operator.
type Found = Result<Arc<Package>, String>;

section! {
    /// The section `[upgrades]`: sources of agent upgrade packages.
    pub struct UpgradeConfig {
        /// Directory with packages. A package is found by its path in a repository, or by its file name.
        #[sharing = Presence]
        directory: Option<PathBuf> = None;
        /// URL of a repository. It is used for releases that the directory does not contain.
        repository: Option<String> = None => repository_url;
        /// URL of an HTTP proxy for the repository. Without it, the proxy variables of the environment apply.
        proxy: Option<String> = None => repository_url;
        /// Largest number of agents that receive a package at the same time. Other agents wait.
        at_once: usize = 16 => at_least(1);
    }
}

/// Checks the URL of the repository or its proxy. It must not contain a password, because logs and API responses show it.
fn repository_url(url: &Option<String>, key: &Key<'_>) -> Result<(), InvalidSetting> {
    match url {
        Some(url)
            if url.split('/').nth(2).is_some_and(|host| host.contains('@'))
                || (url.contains('@') && reqwest::Url::parse(url).is_err()) =>
        {
            Err(key.invalid("[not shown]", "expected a URL without user and password"))
        }
        Some(url) if !["http://", "https://"].iter().any(|scheme| url.starts_with(scheme)) => {
            Err(key.invalid("[not shown]", "expected a URL that begins with https:// or http://"))
        }
        _ => Ok(()),
    }
}

/// Provides packages. All agents of a node that need the same package share one read or download.
pub struct Packages {
    sources: Arc<Sources>,
    /// Certificate authority for upgrades to Wazuh 5.x.
    authority: Reloadable<Option<String>>,
    known: Arc<Mutex<HashMap<String, Known>>>,
    /// Tasks that load packages, and remove them later. They end with this value.
    loading: Mutex<JoinSet<()>>,
}

/// Places where packages are searched.
struct Sources {
    directory: Option<PathBuf>,
    repository: Option<String>,
    proxy: Option<String>,
    /// End of the time in which the repository wants no request.
    suspended_until: Mutex<Option<Instant>>,
}

/// A package that an agent needed.
struct Known {
    /// Result of the search. `None` while the package is loaded.
    found: watch::Receiver<Option<Found>>,
    used_at: Instant,
}

/// A complete package, or another file for an upgrade.
#[derive(Debug, PartialEq, Eq)]
pub struct Package {
    /// File name on the agent.
    pub name: String,
    /// Content of the file.
    pub content: Bytes,
    /// SHA-1 checksum of the content, in lower-case hex.
    pub sha1: String,
}

/// Result of a check that found no package.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Missing {
    /// Text for the operator.
    pub reason: String,
    /// Whether each source has said that the package does not exist. After another error, it may exist.
    pub is_certain: bool,
}

impl Missing {
    fn uncertain(reason: String) -> Self {
        Self { reason, is_certain: false }
    }
}

impl Package {
    fn new(name: &str, content: Bytes) -> Self {
        let sha1 = hex::encode(Sha1::digest(&content));
        Self { name: name.to_owned(), content, sha1 }
    }
}

impl Packages {
    /// Creates an instance that uses these sources.
    pub fn new(config: UpgradeConfig, authority: Reloadable<Option<String>>) -> Self {
        let UpgradeConfig { directory, repository, proxy, .. } = config;
        let sources = Arc::new(Sources { directory, repository, proxy, suspended_until: Mutex::default() });
        Self { sources, authority, known: Arc::default(), loading: Mutex::default() }
    }

    /// Returns `upgrades.repository`.
    pub fn repository(&self) -> Option<&str> {
        self.sources.repository.as_deref()
    }

    /// Returns the certificate authority that an agent gets with this upgrade. Only Wazuh 5.x uses it.
    pub(crate) fn authority(&self, upgrade: &Upgrade) -> Option<Package> {
        self.authority.get().filter(|_| upgrade.installs_wazuh_5()).map(|pem| Package::new(AUTHORITY, pem.into()))
    }

    /// Returns the upgrade package for an agent with this agent info, and waits until it is loaded.
    ///
    /// # Errors
    /// The reason why there is no package, as text for the operator.
    pub async fn get(&self, upgrade: &Upgrade, info: &AgentInfo) -> Result<Arc<Package>, String> {
        let mut search = self.search(upgrade, info)?;
        let found = search.wait_for(Option::is_some).await.map(|found| found.clone());
        found.ok().flatten().unwrap_or_else(|| Err("the node stops".to_owned()))
    }

    /// Does the same as [`get`](Self::get), but returns `None` while the package is loaded.
    pub fn find(&self, upgrade: &Upgrade, info: &AgentInfo) -> Option<Result<Arc<Package>, String>> {
        self.search(upgrade, info).map_or_else(|reason| Some(Err(reason)), |found| found.borrow().clone())
    }

    /// Checks that a release has a package at one of these paths, without loading it.
    ///
    /// # Errors
    /// The first error of a source, or else the reason why there is no package at the first path.
    pub async fn check(&self, paths: &[String]) -> Result<(), Missing> {
        for path in paths {
            if self.sources.has_file(path).await.map_err(Missing::uncertain)? {
                return Ok(());
            }
        }
        let mut reasons = Vec::new();
        for path in paths {
            match self.sources.check_repository(path, &paths[0]).await {
                Ok(()) => return Ok(()),
                Err(missing) => reasons.push(missing),
            }
        }
        Err(reasons.into_iter().min_by_key(|missing| missing.is_certain).unwrap_or_default())
    }

    /// Returns the search for a package. Starts one if there is none.
    fn search(&self, upgrade: &Upgrade, info: &AgentInfo) -> Result<watch::Receiver<Option<Found>>, String> {
        let (paths, is_release) = match upgrade {
            Upgrade::Release(release) => (release.paths_for(&info.os), true),
            Upgrade::File(file) => (vec![file.name.as_str().to_owned()], false),
        };
        let usual = paths.first().ok_or("there is no package for the platform of the agent")?.clone();
        // Two architectures can have the same usual path, but other further ones.
        let key = paths.join("\n");
        let mut known = lock(&self.known);
        if let Some(known) = known.get_mut(&key) {
            known.used_at = Instant::now();
            return Ok(known.found.clone());
        }
        let (result, found) = watch::channel(None);
        known.insert(key.clone(), Known { found: found.clone(), used_at: Instant::now() });
        let (sources, known) = (Arc::clone(&self.sources), Arc::clone(&self.known));
        let mut loading = self.loading.lock().unwrap_or_else(PoisonError::into_inner);
        while loading.try_join_next().is_some() {} // the set keeps the results of tasks that have ended
        loading.spawn(async move {
            let package = sources.find(&paths, &usual, is_release).await;
            let is_missing = package.is_err();
            result.send_replace(Some(package));
            if is_missing {
                sleep(RETRY_AFTER).await;
            } else {
                while is_used(&known, &key) {
                    sleep(KEEP_FOR).await;
                }
            }
            lock(&known).remove(&key);
        });
        Ok(found)
    }
}

fn lock(known: &Mutex<HashMap<String, Known>>) -> MutexGuard<'_, HashMap<String, Known>> {
    known.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns whether a package is sent to an agent, or was needed recently.
fn is_used(known: &Mutex<HashMap<String, Known>>, key: &str) -> bool {
    lock(known).get(key).is_some_and(|known| {
        let is_sent = matches!(&*known.found.borrow(), Some(Ok(package)) if Arc::strong_count(package) > 1);
        is_sent || known.used_at.elapsed() < KEEP_FOR
    })
}

impl Sources {
    /// Returns the first package at these paths that has the checksum from the repository. On the agent, it always has the
    /// name of the usual path.
    async fn find(&self, paths: &[String], usual: &str, is_release: bool) -> Found {
        let name = usual.rsplit('/').next().unwrap_or(usual);
        let versions = if is_release { self.versions(usual).await } else { None };
        let expected = versions.as_deref().and_then(|versions| listed_checksum(versions, name));
        let verified = |content, source: &str| match (Package::new(name, content), expected) {
            (package, Some(sha1)) if !package.sha1.eq_ignore_ascii_case(sha1) => {
                Err(format!("{source} has the SHA-1 {}, but the repository lists {sha1}", package.sha1))
            }
            (package, _) => Ok(Arc::new(package)),
        };
        let mut damaged = String::new();
        for path in paths {
            match self.read(path).await?.map(|content| verified(content, &format!("{name} in upgrades.directory"))) {
                Some(Ok(package)) => return Ok(package),
                Some(Err(reason)) => {
                    tracing::warn!(reason, "ignoring a damaged upgrade package");
                    damaged = reason + "; ";
                }
                None => {}
            }
        }
        let content = self.fetch_first(paths, is_release).await.map_err(|reason| damaged + &reason)?;
        verified(content, &format!("the download of {name}"))
    }

    /// Returns the repository's list of versions for the folder of a package. A mirror may have none.
    async fn versions(&self, path: &str) -> Option<String> {
        let list = format!("{}/versions", path.rsplit_once('/')?.0);
        String::from_utf8(timeout(VERSIONS_TIMEOUT, self.fetch(&list, true)).await.ok()?.ok()?.into()).ok()
    }

    /// # Errors
    /// The reason why there is no package at the first path.
    async fn fetch_first(&self, paths: &[String], is_release: bool) -> Result<Bytes, String> {
        let mut missing = None;
        for path in paths {
            match self.fetch(path, is_release).await {
                Ok(content) => {
                    tracing::info!(path, bytes = content.len(), "package fetched");
                    return Ok(content);
                }
                Err(why) => missing = missing.or(Some(why)),
            }
        }
        Err(missing.unwrap_or_default())
    }

    /// Returns the files of the directory that can be a package: its path in a repository, and its file name.
    fn files(&self, path: &str) -> Result<Vec<PathBuf>, String> {
        let Some(directory) = &self.directory else { return Ok(Vec::new()) };
        [path, path.rsplit('/').next().unwrap_or(path)].iter().map(|name| inside(directory, Path::new(name))).collect()
    }

    async fn has_file(&self, path: &str) -> Result<bool, String> {
        for file in self.files(path)? {
            if tokio::fs::try_exists(&file).await.map_err(|error| format!("{}: {error}", file.display()))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Asks the repository for the head of a package. A repository that does not support this may have the package.
    async fn check_repository(&self, path: &str, usual: &str) -> Result<(), Missing> {
        let response = self.request(Method::HEAD, path, true).await;
        let response = response.map_err(|reason| Missing { reason, is_certain: self.repository.is_none() })?;
        let status = response.status();
        if [StatusCode::METHOD_NOT_ALLOWED, StatusCode::NOT_IMPLEMENTED].contains(&status) {
            return Ok(());
        }
        // Wazuh's repository answers 403 for a missing file. So does a proxy that blocks it, but then also for the list.
        let is_certain = [StatusCode::NOT_FOUND, StatusCode::GONE].contains(&status)
            || (status == StatusCode::FORBIDDEN
                && self.versions(usual).await.is_some_and(|list| listed_checksum(&list, usual).is_none()));
        let missing = |error| Missing { reason: repository_error(path, error), is_certain };
        response.error_for_status().map(drop).map_err(missing)
    }

    /// Reads a package from the directory. Returns `None` if it does not exist.
    async fn read(&self, path: &str) -> Result<Option<Bytes>, String> {
        for candidate in self.files(path)? {
            match tokio::fs::read(&candidate).await {
                Ok(content) if content.len() > MAX_PACKAGE_BYTES => return Err(too_large()),
                Ok(content) => return Ok(Some(content.into())),
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                Err(error) => return Err(format!("{}: {error}", candidate.display())),
            }
        }
        Ok(None)
    }

    /// Sends a request for a package to the repository. It has only releases.
    async fn request(&self, method: Method, path: &str, is_release: bool) -> Result<Response, String> {
        let Some(repository) = self.repository.as_ref().filter(|_| is_release) else {
            return Err(format!("package {path} not found in upgrades.directory of the agent's node"));
        };
        let suspended_until = || self.suspended_until.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(left) = suspended_until().and_then(|end| end.checked_duration_since(Instant::now())) {
            let seconds = left.as_secs() + 1;
            return Err(format!("{path} of upgrades.repository: the server accepts requests again in {seconds} s"));
        }
        let url = format!("{}/{path}", repository.trim_end_matches('/'));
        let failed = |error| repository_error(path, error);
        let mut client =
            reqwest::Client::builder().connect_timeout(IDLE_TIMEOUT).read_timeout(IDLE_TIMEOUT).timeout(FETCH_TIMEOUT);
        if let Some(proxy) = &self.proxy {
            client = client.proxy(Proxy::all(proxy).map_err(failed)?);
        }
        let response = client.build().map_err(failed)?.request(method, &url).send().await.map_err(failed)?;
        let status = response.status().as_u16();
        if let Some(delay) = retry_after(status, |name| response.headers().get(name)?.to_str().ok(), SystemTime::now())
        {
            *suspended_until() = Some(Instant::now() + delay);
        }
        Ok(response)
    }

    async fn fetch(&self, path: &str, is_release: bool) -> Result<Bytes, String> {
        let failed = |error| repository_error(path, error);
        let mut response = self.request(Method::GET, path, is_release).await?.error_for_status().map_err(failed)?;
        let mut content = BytesMut::new();
        while let Some(part) = response.chunk().await.map_err(failed)? {
            content.extend_from_slice(&part);
            if content.len() > MAX_PACKAGE_BYTES {
                return Err(too_large());
            }
        }
        Ok(content.freeze())
    }
}

/// Returns the SHA-1 of a package. Each line of the list is `VERSION SHA1`.
fn listed_checksum<'a>(versions: &'a str, name: &str) -> Option<&'a str> {
    let mut lines = versions.lines().filter_map(|line| line.trim().split_once([' ', '\t']));
    let (_, sha1) =
        lines.find(|(version, _)| name.contains(&format!("_v{}_", version.trim_start_matches(['\u{feff}', 'v']))))?;
    Some(sha1.trim())
}

fn repository_error(path: &str, error: reqwest::Error) -> String {
    let hint = match error.status() {
        Some(StatusCode::FORBIDDEN) => "; Wazuh's repository answers this if it has no such package",
        None if error.is_connect() => "; if this host needs a proxy, check upgrades.proxy",
        _ => "",
    };
    format!("{path} of upgrades.repository: {}{hint}", error.without_url())
}

fn too_large() -> String {
    format!("the package is larger than {} MiB", MAX_PACKAGE_BYTES >> 20)
}

/// Joins the directory and a path. It rejects paths that leave the directory, because they contain names from agents
/// and clients.
fn inside(directory: &Path, path: &Path) -> Result<PathBuf, String> {
    let is_plain = path.components().all(|component| matches!(component, Component::Normal(_)));
    if is_plain { Ok(directory.join(path)) } else { Err(format!("{} is not a valid package name", path.display())) }
}

#[cfg(test)]
mod tests;
