//! Upgrades of agents: versions and packages.

use minicbor::{Decode, Encode};

use crate::agent::{AgentInfo, CommonInfo, OperatingSystem};
use crate::base::{AgentVersion, FeatureLevel, Refusal, ShortText, levels};

/// Oldest agent version that supports remote upgrades.
const OLDEST: AgentVersion = AgentVersion::new(3, 0, 0);

/// Oldest agent version on macOS that supports them, and first release with packages for macOS.
const OLDEST_ON_MACOS: AgentVersion = AgentVersion::new(4, 3, 0);

/// First release with one package for all Linux distributions. Earlier releases have one for each distribution.
const FIRST_FOR_ALL_LINUX: AgentVersion = AgentVersion::new(3, 4, 0);

/// First release with a package for each package type.
const FIRST_BY_KIND: AgentVersion = AgentVersion::new(4, 9, 0);

/// Platform that agents on macOS report.
const MACOS: &str = "darwin";

/// Platforms that are not Linux and have no packages. An agent that has not reported its platform has the empty one.
const WITHOUT_PACKAGES: [&str; 6] = ["", "aix", "bsd", "hp-ux", "solaris", "sunos"];

/// Software that an upgrade installs.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Upgrade {
    /// A release. Each agent gets the package for its platform.
    #[n(0)]
    Release(#[n(0)] Release),
    /// One package file for all platforms.
    #[n(1)]
    File(#[n(0)] PackageFile),
}
// After an upgrade to Wazuh 5.x, agents send requests without a connection.
levels! { enum Upgrade { FIRST: Release(a), File(a) }, FLEET_MAINTENANCE if Self::installs_wazuh_5 }

/// A release of the agent software.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Release {
    /// Version, for example `v4.14.9`.
    #[n(0)]
    pub version: ShortText,
    /// Whether agents with this version or a newer one are upgraded too.
    #[n(1)]
    pub force: bool,
    /// Package type for agents on Linux. `None` selects that of their distribution.
    #[n(2)]
    pub kind: Option<PackageKind>,
    /// Package type for agents whose Linux distribution is unknown.
    #[n(3)]
    pub fallback_kind: Option<PackageKind>,
}
levels! { struct Release { FIRST: version, force, kind; V0_6: fallback_kind } }

/// A package file that an operator selected.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PackageFile {
    /// File name, without a directory.
    #[n(0)]
    pub name: ShortText,
    /// Program in the package that installs it. `None` selects the one in Wazuh's packages.
    #[n(1)]
    pub installer: Option<ShortText>,
}
levels! { struct PackageFile { FIRST: name, installer } }

/// Package type on Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum PackageKind {
    /// Debian and derived distributions.
    #[n(0)]
    Deb,
    /// Red Hat, SUSE and derived distributions.
    #[n(1)]
    Rpm,
}
levels! { enum PackageKind { FIRST: Deb, Rpm } }

impl PackageKind {
    /// Returns the name of the type in package paths.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Deb => "deb",
            Self::Rpm => "rpm",
        }
    }

    /// Returns the package type of a distribution, by the name that agents report.
    fn of(platform: &str) -> Option<Self> {
        const DEB: [&str; 6] = ["debian", "ubuntu", "raspbian", "linuxmint", "kali", "pop"];
        const RPM: [&str; 13] = [
            "almalinux",
            "amzn",
            "centos",
            "fedora",
            "ol",
            "opensuse",
            "opensuse-leap",
            "opensuse-tumbleweed",
            "rhel",
            "rocky",
            "sled",
            "sles",
            "suse",
        ];
        if DEB.contains(&platform) { Some(Self::Deb) } else { RPM.contains(&platform).then_some(Self::Rpm) }
    }
}

impl Release {
    /// Returns the path of the package for this operating system in a repository. It is `None` if there is no package.
    pub fn path_for(&self, system: &OperatingSystem) -> Option<String> {
        self.paths_for(system).into_iter().next()
    }

    /// Returns the paths where a repository can have the package for this operating system. The first one is the path
    /// in Wazuh's repository. The list is empty if there is no package.
    ///
    /// `apply` depends on whether the list is empty, so a change of that needs a feature level.
    pub fn paths_for(&self, system: &OperatingSystem) -> Vec<String> {
        let version = self.version.as_str();
        let is_since = |first: AgentVersion| version.parse::<AgentVersion>().is_ok_and(|version| version >= first);
        let platform = system.platform.as_ref().map_or("", ShortText::as_str);
        let prefix = format!("wazuh_agent_{version}");
        if platform == "windows" {
            return vec![format!("windows/{prefix}_windows.wpk")];
        }
        let Some(arch) = path_part(system.arch.as_ref()) else { return Vec::new() };
        let mut paths = Vec::new();
        let is_linux = !WITHOUT_PACKAGES.contains(&platform);
        let fallback_kind = self.fallback_kind.filter(|_| is_linux && is_since(FIRST_FOR_ALL_LINUX));
        if platform == MACOS {
            let by_kind = |arch| format!("macos/pkg/{arch}/{prefix}_macos_{arch}.pkg.wpk");
            if is_since(FIRST_BY_KIND) {
                paths.push(by_kind(renamed(arch, "intel64")));
            }
            if is_since(OLDEST_ON_MACOS) {
                let stem = format!("macos/{arch}/pkg/{prefix}_macos_{arch}");
                let others = [format!("{stem}.wpk"), format!("{stem}.pkg.wpk"), by_kind(arch)];
                let official = paths.first().cloned();
                paths.extend(others.into_iter().filter(|path| Some(path) != official.as_ref()));
            }
        } else if let Some(usual) = PackageKind::of(platform).or(fallback_kind) {
            if is_since(FIRST_BY_KIND) {
                let kind = self.kind.unwrap_or(usual);
                let official = if kind == PackageKind::Deb { renamed(arch, "amd64") } else { arch };
                let kind = kind.as_str();
                paths.extend(
                    [official, arch].map(|arch| format!("linux/{kind}/{arch}/{prefix}_linux_{arch}.{kind}.wpk")),
                );
                paths.dedup();
            } else {
                if let Some(release) = distribution_release(system).filter(|_| !is_since(FIRST_FOR_ALL_LINUX)) {
                    paths.push(format!("{platform}/{release}/{arch}/{prefix}_{platform}_{release}_{arch}.wpk"));
                }
                paths.push(format!("linux/{arch}/{prefix}_linux_{arch}.wpk"));
            }
        }
        paths
    }

    /// Returns whether the agent reported this version.
    pub(crate) fn is(&self, reported: &ShortText) -> bool {
        let [target, reported] = [&self.version, reported].map(|text| text.as_str().parse::<AgentVersion>());
        target.is_ok() && target == reported
    }
}

/// Returns a text of an agent, if it is safe as a part of a path.
fn path_part(text: Option<&ShortText>) -> Option<&str> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    text.map(ShortText::as_str).filter(|text| text.bytes().all(is_plain))
}

/// Returns the name that packages for Debian and macOS have for an architecture. They differ in the name of `x86_64`.
fn renamed<'a>(arch: &'a str, x86_64: &'a str) -> &'a str {
    match arch {
        "x86_64" => x86_64,
        "aarch64" => "arm64",
        other => other,
    }
}

/// Returns the release of a distribution as the oldest packages name it, such as `7` or Ubuntu's `16.04`.
fn distribution_release(system: &OperatingSystem) -> Option<String> {
    let major = path_part(system.major.as_ref())?;
    if system.platform.as_ref()?.as_str() == "ubuntu" {
        Some(format!("{major}.{}", path_part(system.minor.as_ref())?))
    } else {
        Some(major.to_owned())
    }
}

impl Upgrade {
    /// Returns whether this is one of the file names of a release's package for an agent with this report.
    pub fn has_package_named(&self, name: &str, info: &AgentInfo) -> bool {
        let Self::Release(release) = self else { return false };
        release.paths_for(&info.os).iter().any(|path| path.rsplit('/').next() == Some(name))
    }

    /// Returns the program in the package that installs it on an agent with this report.
    pub fn installer<'a>(&'a self, info: &AgentInfo) -> &'a str {
        match self {
            Self::File(PackageFile { installer: Some(installer), .. }) => installer.as_str(),
            Self::File(_) | Self::Release(_) if info.os.is_windows() => "upgrade.bat",
            Self::File(_) | Self::Release(_) => "upgrade.sh",
        }
    }

    /// Returns the reason why an agent with this report cannot be upgraded, or does not need it. `level` is the feature
    /// level of the cluster.
    pub fn refusal(&self, info: &CommonInfo, level: FeatureLevel) -> Option<Refusal> {
        let version = info.version.as_ref().and_then(|version| version.as_str().parse::<AgentVersion>().ok());
        let Some(version) = version else { return Some(Refusal::UnknownVersion) };
        if version < OLDEST {
            return Some(Refusal::TooOldToUpgrade);
        }
        let Self::Release(release) = self else { return None };
        let is_macos = info.os.platform.as_ref().is_some_and(|platform| platform.as_str() == MACOS);
        if is_macos && level < FeatureLevel::WAZUH_COMPATIBILITY {
            return Some(Refusal::NoPackage);
        }
        if is_macos && version < OLDEST_ON_MACOS {
            return Some(Refusal::TooOldToUpgrade);
        }
        let target = release.version.as_str().parse::<AgentVersion>();
        let is_older = target.is_ok_and(|target| version < target);
        // A request without a version means that of the manager. It must not lead agents of Wazuh 5.x back to 4.x.
        let leads_back = target.is_ok_and(|target| target.major < 5 && version.major >= 5);
        if leads_back && level >= FeatureLevel::FLEET_MAINTENANCE {
            return Some(Refusal::NotOlder);
        }
        if release.path_for(&info.os).is_none() {
            Some(Refusal::NoPackage)
        } else {
            (!is_older && !release.force).then_some(Refusal::NotOlder)
        }
    }
}

#[cfg(test)]
mod tests;
