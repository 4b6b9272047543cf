//! Information that an agent reports in its keepalives.

use minicbor::{Decode, Encode};

use crate::agent::LabelLines;
use crate::base::{Shared, ShortText, levels};

/// Version, operating system and checksums of one agent, as far as it reported them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AgentInfo {
    /// `Wazuh vX.Y.Z`.
    #[n(0)]
    pub version: Option<ShortText>,
    /// Operating system.
    #[n(1)]
    pub os: Shared<OperatingSystem>,
    /// Checksum of the agent's configuration.
    #[n(2)]
    pub config_sum: Option<ShortText>,
    /// Checksum of the group files that the agent has.
    #[n(3)]
    pub merged_sum: Option<ShortText>,
    /// Address of the agent, as the agent sees it.
    #[n(4)]
    pub address: Option<ShortText>,
    /// Labels, one per line.
    #[n(5)]
    pub labels: Option<LabelLines>,
    /// Output of `uname`. It is not part of `os`, because it contains the host name.
    #[n(6)]
    pub uname: Option<ShortText>,
    /// Group files that the agent refused last.
    #[n(7)]
    pub refused_files: Option<Shared<RefusedFiles>>,
    /// `<config-profile>` of the agent, or `-` if it has none. No keepalive has it, so the owner asks for it.
    #[n(8)]
    pub profile: Option<ShortText>,
}
levels! { struct AgentInfo {
    FIRST: version, os, config_sum, merged_sum, address, labels, uname;
    WAZUH_COMPATIBILITY: refused_files;
    V0_5: profile
} }

/// Group files whose configuration an agent refused. It stores the files and reports their checksum, but keeps its
/// former settings (`docs/reference/agent-conf.md`).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct RefusedFiles {
    /// Checksum of the files.
    #[n(0)]
    pub checksum: ShortText,
    /// Part of the configuration that the agent refused, such as `localfile`.
    #[n(1)]
    pub part: ShortText,
}
levels! { struct RefusedFiles { WAZUH_COMPATIBILITY: checksum, part } }

/// Operating system of an agent. Fields that the agent did not report are `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct OperatingSystem {
    /// For example `Debian GNU/Linux`.
    #[n(0)]
    pub name: Option<ShortText>,
    /// For example `12`.
    #[n(1)]
    pub version: Option<ShortText>,
    /// First number of the version.
    #[n(2)]
    pub major: Option<ShortText>,
    /// Second number of the version.
    #[n(3)]
    pub minor: Option<ShortText>,
    /// For example `bookworm`.
    #[n(4)]
    pub codename: Option<ShortText>,
    /// Build number, on Windows.
    #[n(5)]
    pub build: Option<ShortText>,
    /// For example `debian` or `windows`.
    #[n(6)]
    pub platform: Option<ShortText>,
    /// For example `x86_64`.
    #[n(7)]
    pub arch: Option<ShortText>,
}
levels! { struct OperatingSystem { FIRST: name, version, major, minor, codename, build, platform, arch } }

impl OperatingSystem {
    pub(crate) fn is_windows(&self) -> bool {
        self.platform.as_ref().is_some_and(|platform| platform.as_str() == "windows")
    }

    /// Returns the texts that the agent reported.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &ShortText> {
        let Self { name, version, major, minor, codename, build, platform, arch } = self;
        [name, version, major, minor, codename, build, platform, arch].into_iter().flatten()
    }
}

impl AgentInfo {
    /// Merges a newer report. Fields that it does not contain stay as they are.
    ///
    /// The operating system is replaced as a whole, because half of an old and half of a new one describe no real
    /// system.
    pub fn merge(&mut self, newer: &Self) {
        if newer.version.is_some() && newer.version != self.version {
            self.version.clone_from(&newer.version);
            self.refused_files = None; // another version may accept them
        }
        take(&mut self.config_sum, &newer.config_sum);
        take(&mut self.merged_sum, &newer.merged_sum);
        take(&mut self.address, &newer.address);
        take(&mut self.labels, &newer.labels);
        take(&mut self.uname, &newer.uname);
        take(&mut self.profile, &newer.profile);
        take(&mut self.refused_files, &newer.refused_files);
        if *newer.os != OperatingSystem::default() {
            self.os = newer.os.clone();
        }
    }

    /// Returns whether [`AgentInfo::merge`] would change anything.
    pub fn is_changed_by(&self, newer: &Self) -> bool {
        let Self { version, os, config_sum, merged_sum, address, labels, uname, refused_files, profile } = newer;
        is_new(&self.version, version)
            || is_new(&self.config_sum, config_sum)
            || is_new(&self.merged_sum, merged_sum)
            || is_new(&self.address, address)
            || is_new(&self.labels, labels)
            || is_new(&self.uname, uname)
            || is_new(&self.profile, profile)
            || is_new(&self.refused_files, refused_files)
            || (**os != OperatingSystem::default() && *os != self.os)
    }

    /// Returns the number of bytes of all texts.
    pub fn text_bytes(&self) -> usize {
        let Self { version, os, config_sum, merged_sum, address, labels, uname, refused_files, profile } = self;
        let about_agent = [version, config_sum, merged_sum, address, uname, profile];
        let refused = refused_files.iter().flat_map(|refused| [&refused.checksum, &refused.part]);
        let texts = about_agent.into_iter().flatten().chain(os.texts()).chain(refused);
        texts.map(ShortText::as_str).chain(labels.iter().map(LabelLines::as_str)).map(str::len).sum()
    }
}

fn is_new<T: PartialEq>(known: &Option<T>, reported: &Option<T>) -> bool {
    reported.is_some() && reported != known
}

fn take<T: Clone>(known: &mut Option<T>, reported: &Option<T>) {
    if reported.is_some() {
        known.clone_from(reported);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a report for each part, with this text in it.
    fn reports(text: &str) -> [AgentInfo; 9] {
        let (text, empty) = (ShortText::truncated(text), AgentInfo::default);
        let some = || Some(text.clone());
        let refused = RefusedFiles { checksum: text.clone(), part: text.clone() };
        [
            AgentInfo { version: some(), ..empty() },
            AgentInfo { os: Shared::new(OperatingSystem { name: some(), ..OperatingSystem::default() }), ..empty() },
            AgentInfo { config_sum: some(), ..empty() },
            AgentInfo { merged_sum: some(), ..empty() },
            AgentInfo { address: some(), ..empty() },
            AgentInfo { labels: Some(text.as_str().into()), ..empty() },
            AgentInfo { uname: some(), ..empty() },
            AgentInfo { profile: some(), ..empty() },
            AgentInfo { refused_files: Some(Shared::new(refused)), ..empty() },
        ]
    }

    #[test]
    fn report_is_a_change_only_if_its_merge_is_one() {
        let all: Vec<_> = reports("a").into_iter().chain(reports("b")).chain([AgentInfo::default()]).collect();
        for known in &all {
            for newer in &all {
                let mut merged = known.clone();
                merged.merge(newer);
                assert_eq!(known.is_changed_by(newer), merged != *known, "{known:?} with {newer:?}");
            }
        }
    }
}
