//! Upgrade packages for agents. A node may have to download them first, which takes minutes.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Bytes;
use muster_control::{AgentInfo, Upgrade};
use tokio::time::sleep;

/// Largest package that agents download: 200 MiB.
const MAX_BYTES: usize = 200 << 20;

/// Interval between two checks whether a package is loaded.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// An upgrade package.
#[derive(Clone, Debug)]
pub struct UpgradePackage {
    /// Name of the file.
    pub name: String,
    /// SHA-1 checksum of the content, in lower-case hexadecimal digits.
    pub sha1: String,
    /// Content of the file.
    pub content: Bytes,
}

/// Result of a search: the package, or the reason why there is none, as text for the operator.
pub type PackageResult = Result<UpgradePackage, String>;

/// Source of upgrade packages. It keeps a package in memory while agents need it.
pub trait PackageSource: fmt::Debug + Send + Sync {
    /// Returns the package for an agent that reported this about itself. Returns `None` while it is loaded.
    fn find(&self, upgrade: &Upgrade, report: &AgentInfo) -> Option<PackageResult>;
}

/// Finds packages that agents accept.
pub(crate) struct Packages(Option<Arc<dyn PackageSource>>);

impl Packages {
    /// Creates an instance that uses this source.
    pub(crate) fn new(source: Option<Arc<dyn PackageSource>>) -> Self {
        Self(source)
    }

    /// Returns the package for an agent. Returns `None` while it is loaded.
    pub(crate) fn find(&self, upgrade: &Upgrade, report: &AgentInfo) -> Option<PackageResult> {
        let Some(source) = &self.0 else { return Some(Err("this node has no upgrade packages".to_owned())) };
        source.find(upgrade, report).map(|found| found.and_then(checked))
    }

    /// Returns the package for an agent, and waits until it is loaded.
    ///
    /// # Errors
    /// The reason why there is none.
    pub(crate) async fn load(&self, upgrade: &Upgrade, report: &AgentInfo) -> PackageResult {
        loop {
            if let Some(found) = self.find(upgrade, report) {
                return found;
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}

/// Checks that agents accept the package (`docs/internals/agent-protocol-5.md`, section 6.5).
fn checked(package: UpgradePackage) -> PackageResult {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let name = &package.name;
    if !name.ends_with(".wpk") || name.starts_with('.') || !name.bytes().all(is_plain) {
        return Err(format!("agents of Wazuh 5.x do not accept the file name {name:?}"));
    }
    if package.content.len() > MAX_BYTES {
        return Err(format!("{name} is larger than {} MiB", MAX_BYTES >> 20));
    }
    Ok(package)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use muster_control::{PackageFile, ShortText};

    use super::*;

    /// Source of empty packages that needs some searches to load one.
    #[derive(Debug)]
    struct Source(AtomicUsize);

    impl PackageSource for Source {
        fn find(&self, upgrade: &Upgrade, _: &AgentInfo) -> Option<PackageResult> {
            let is_loaded =
                self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_err();
            let Upgrade::File(file) = upgrade else { return Some(Err("no release".to_owned())) };
            let package = UpgradePackage { name: file.name.to_string(), sha1: String::new(), content: Bytes::new() };
            is_loaded.then_some(Ok(package))
        }
    }

    fn file(name: &str) -> Upgrade {
        Upgrade::File(PackageFile { name: ShortText::truncated(name), installer: None })
    }

    #[tokio::test(start_paused = true)]
    async fn a_download_waits_until_the_package_is_loaded() {
        let packages = Packages::new(Some(Arc::new(Source(AtomicUsize::new(3)))));
        let (package, report) = (file("a.wpk"), AgentInfo::default());
        assert!(packages.find(&package, &report).is_none());
        assert_eq!(packages.load(&package, &report).await.unwrap().name, "a.wpk");
        assert!(packages.find(&package, &report).is_some());
    }

    #[test]
    fn agents_get_no_package_that_they_would_refuse() {
        let packages = Packages::new(Some(Arc::new(Source(AtomicUsize::new(0)))));
        let find = |packages: &Packages, name: &str| packages.find(&file(name), &AgentInfo::default()).unwrap();
        for name in ["a.deb", ".wpk", "a b.wpk", "ä.wpk"] {
            let reason = find(&packages, name).unwrap_err();
            assert!(reason.contains("file name"), "{reason}");
        }
        let reason = find(&Packages::new(None), "a.wpk").unwrap_err();
        assert!(reason.contains("no upgrade packages"), "{reason}");
    }
}
