//! Translates `<agent-upgrade>` to the section `[upgrades]`.

use super::OssecConf;
use crate::setup::Settings;
use crate::setup::xml_file::value;

/// Repository that a manager uses for releases of Wazuh 4.x, unless it names another one.
const WAZUH_REPOSITORY: &str = "https://packages.wazuh.com/4.x/wpk";

/// Folder in which the manager keeps its downloads, and operators their own packages.
const PACKAGES: &str = "var/upgrade";

impl OssecConf {
    /// Returns the settings with which muster finds the same packages for agents as the manager.
    pub fn upgrades(&self) -> Settings {
        // A manager ignores `<enabled>`, which only agents read. The options of several blocks add up.
        let blocks = self.file.sections("agent-upgrade");
        let option = |name| blocks.iter().rev().find_map(|block| value(block, name));
        let (mut settings, directory) = (Settings::default(), self.home.join(PACKAGES));
        settings.set("upgrades", "directory", directory.to_string_lossy());
        let repository = option("wpk_repository").unwrap_or(WAZUH_REPOSITORY);
        let has_scheme = ["http://", "https://"].iter().any(|scheme| repository.starts_with(scheme));
        let url = format!("{}{}", if has_scheme { "" } else { "https://" }, repository.trim_end_matches('/'));
        if url.split('/').nth(2).is_some_and(|host| host.contains('@')) {
            let instead = format!("set upgrades.repository, or put the packages into {}", directory.display());
            settings.unsupported("a login in <wpk_repository>", &instead);
        } else {
            settings.notes.push(format!(
                "agent upgrades take their packages from {}, or download them from {url} as before; all hosts need the \
                 same [upgrades], with upgrades.proxy if the manager uses a proxy",
                directory.display()
            ));
            settings.set("upgrades", "repository", url);
        }
        // 0 means the number of processors, which would differ between the hosts.
        if let Some(threads) = option("max_threads").and_then(|text| text.parse::<u16>().ok()).filter(|n| *n > 0) {
            settings.set("upgrades", "at_once", threads);
        }
        if option("chunk_size").is_some() {
            settings.unsupported("<chunk_size>", "it sends packages in parts of a fixed size");
        }
        settings
    }
}
