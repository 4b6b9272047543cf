//! The settings that must be equal on all hosts: sections of `muster.toml` and of `ossec.conf`, and their scripts.
//!
//! Each node reports [`digests`], and the cluster compares them. Only root copies settings to a host.

pub(crate) mod accepted_keys;
pub(crate) mod node_sections;

use std::io::{self, Read as _};

use muster_api::cluster::hosts::SharedSettings;
use muster_control::{SettingsDigest, ShortText};
use muster_manager::Home;
use muster_manager::setup::{OssecConf, SharedSection, manager_version, safe_fs};
use ring::digest::{SHA256, digest};

use crate::config::Config;
use node_sections::NodeSections;

/// Largest total size of the scripts that a node hands out, in bytes. Of a larger file, only this much is compared.
const SCRIPTS_LIMIT: usize = 2 << 20;

/// Returns the names that `node.own_settings` accepts.
pub(crate) fn section_names() -> Vec<String> {
    let of_manager = SharedSection::ALL.map(SharedSection::part).into_iter();
    of_manager.chain([SettingsDigest::INTERNAL_OPTIONS.to_owned()]).chain(node_sections::names()).collect()
}

/// Returns the sections of `ossec.conf` that are not this host's own.
pub(crate) fn manager_sections(config: &Config) -> impl Iterator<Item = SharedSection> {
    SharedSection::ALL.into_iter().filter(|section| !config.node.own_settings.contains(&section.part()))
}

/// Returns the digests of a host. Its manager uses `conf` as its `ossec.conf`, and these internal `options`.
pub(crate) fn digests(
    config: &Config,
    sections: &NodeSections,
    conf: Option<&OssecConf>,
    options: Option<&str>,
) -> Vec<SettingsDigest> {
    let mut parts = Vec::new();
    if let Some((home, conf)) = config.manager.as_ref().zip(conf) {
        parts.extend(SharedSection::ALL.map(|section| (section.part(), conf.canonical(section))));
        for section in SharedSection::ALL.into_iter().filter(|section| section.has_scripts()) {
            let checksum = |path: String| match read_script(home, &path) {
                Ok(content) => Some(format!("{path} {}", sha256(&content?))),
                Err(_) => Some(format!("{path} is unreadable")),
            };
            let checksums: Vec<_> = conf.scripts(section).into_iter().filter_map(checksum).collect();
            parts.push((format!("the scripts of {}", section.part()), checksums.join("\n")));
        }
        parts.extend(manager_version(home).ok().map(|version| (SettingsDigest::MANAGER_VERSION.to_owned(), version)));
    }
    // This is a part of its own, because only parts that both nodes report are compared, and older nodes lack it.
    parts.extend(options.map(|options| (SettingsDigest::INTERNAL_OPTIONS.to_owned(), options.to_owned())));
    parts.extend(sections.canonical());
    let short = |text: &str| digest(&SHA256, text.as_bytes()).as_ref().first_chunk().copied().map(u64::from_be_bytes);
    let of_part = |(part, text): &(String, String)| {
        let is_own = config.node.own_settings.iter().any(|section| part.ends_with(section));
        Some(SettingsDigest { part: ShortText::truncated(part), digest: short(text)?, is_own })
    };
    parts.iter().filter_map(of_part).collect()
}

/// Returns the settings of a host, for another one.
///
/// # Errors
/// Fails if the files of its manager are unreadable.
pub(crate) fn export(config: &Config, sections: &NodeSections) -> anyhow::Result<SharedSettings> {
    let mut shared =
        SharedSettings { node: config.node.name.to_string(), sections: sections.export(), ..SharedSettings::default() };
    let Some(home) = &config.manager else { return Ok(shared) };
    let (conf, mut room) = (OssecConf::read(home)?, SCRIPTS_LIMIT);
    shared.manager_version = Some(manager_version(home)?);
    for section in manager_sections(config) {
        shared.sections.insert(section.part(), conf.export(section));
        for path in conf.scripts(section) {
            match read_script(home, &path) {
                Ok(None) => {}
                Ok(Some(content)) if content.len() <= room => {
                    room -= content.len();
                    shared.scripts.insert(path, hex::encode(content));
                }
                Ok(Some(_)) | Err(_) => shared.omitted_scripts.push(path),
            }
        }
    }
    Ok(shared)
}

/// Returns `NAME=SHA256` for each of the operator's scripts that the manager of this host runs as root.
pub(crate) fn root_script_sums(config: &Config) -> Vec<String> {
    let Some((home, Ok(conf))) = config.manager.as_ref().map(|home| (home, OssecConf::read(home))) else {
        return Vec::new();
    };
    let paths = manager_sections(config).flat_map(|section| conf.scripts(section));
    let with_sum = |path: String| {
        Some(format!("{}={}", path.strip_prefix(SharedSection::RESPONSES)?, sha256(&read_script(home, &path).ok()??)))
    };
    paths.filter_map(with_sum).collect()
}

/// Reads a script, up to one byte above the limit. Returns `None` if there is no such file.
pub(crate) fn read_script(home: &Home, path: &str) -> io::Result<Option<Vec<u8>>> {
    let (path, mut content) = (home.join(path), Vec::new());
    if !path.try_exists()? || !path.is_file() {
        return Ok(None);
    }
    safe_fs::open(&path)?.take(SCRIPTS_LIMIT as u64 + 1).read_to_end(&mut content)?;
    Ok(Some(content))
}

pub(crate) fn sha256(content: &[u8]) -> String {
    hex::encode(digest(&SHA256, content))
}
