//! Plans and validates the copy of another host's settings to the manager of this one.
//!
//! The other node runs as the user `wazuh`, so nothing that it sends may run as root without the operator's word.

use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use anyhow::{Context, bail};
use clap::Args;
use muster_api::cluster::hosts::SharedSettings;
use muster_manager::Home;
use muster_manager::setup::{Account, Attributes, OssecConf, Plan, SharedSection, manager_version, safe_fs};
use reqwest::Url;
use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::config::shared_settings::{manager_sections, read_script, sha256};

/// The daemons that read the shared sections.
const DAEMONS: [&str; 7] = ["analysisd", "execd", "integratord", "maild", "csyslogd", "monitord", "modulesd"];

/// Option that allows scripts for root.
#[derive(Clone, Debug, Default, Args, Serialize, Deserialize)]
pub(crate) struct AcceptedScripts {
    /// File name and SHA-256 checksum of an active response script that may be copied. The manager runs these scripts
    /// as root, so only the scripts that you accept are copied. Run sha256sum on the other host to get the checksum,
    /// and repeat the option for each script. A checksum without a name can add one new script, but cannot replace an
    /// existing script.
    #[arg(long = "accept-script", value_name = "NAME=SHA256")]
    sums: Vec<String>,
}

impl AcceptedScripts {
    /// Returns whether the operator has accepted this content for this file. A sum without a name is used up.
    fn take(&mut self, name: &str, content: &[u8], is_new: bool) -> bool {
        let sum = sha256(content);
        let matches = |accepted: &String| match accepted.split_once('=') {
            Some((file, accepted)) => file == name && accepted.eq_ignore_ascii_case(&sum),
            None => is_new && accepted.eq_ignore_ascii_case(&sum),
        };
        self.sums.iter().position(matches).map(|position| self.sums.remove(position)).is_some()
    }
}

/// Returns whether root may run the file at this path. That is ruled out only for a real file in `integrations` to which
/// no active response links.
fn may_run_as_root(home: &Home, path: &str) -> anyhow::Result<bool> {
    let target = safe_fs::resolve(&home.join(path))?;
    let is_behind_link = target != safe_fs::resolve(home.path())?.join(path);
    let responses = safe_fs::entries(&home.join(SharedSection::RESPONSES))?;
    let is_response = responses.iter().any(|response| safe_fs::resolve(response).ok().is_none_or(|it| it == target));
    Ok(path.starts_with(SharedSection::RESPONSES) || is_behind_link || is_response)
}

/// Plans the changes of `ossec.conf` and of the scripts. It deletes no file.
///
/// # Errors
/// Fails if a file is unreadable, or the settings are invalid.
pub(crate) fn plan(
    config: &Config,
    home: &Home,
    shared: &SharedSettings,
    accepted: &AcceptedScripts,
) -> anyhow::Result<Plan> {
    let (mut conf, mut plan, source) = (OssecConf::read(home)?, Plan::default(), &shared.node);
    let version = manager_version(home)?;
    match &shared.manager_version {
        None => plan.notes.push(format!("{source} has no manager, so ossec.conf is not copied")),
        Some(other) if *other == version => {}
        Some(other) => {
            plan.notes.push(format!("{source} has Wazuh {other}, and this host {version}; upgrade the older one"))
        }
    }
    let (readable, mut accepted) = (Account::of_manager(home)?.readable(), accepted.clone());
    for section in manager_sections(config) {
        let Some(exported) = shared.sections.get(&section.part()) else { continue };
        let mut changed = conf.clone();
        changed.adopt(section, exported)?;
        if changed.indexer() != conf.indexer() && has_local_indexer(&changed) {
            plan.notes.push(format!("<indexer> is not copied, because its address on {source} works only there"));
            continue;
        }
        conf = changed;
        for path in conf.scripts(section) {
            let present = read_script(home, &path).with_context(|| format!("cannot read {path}"))?;
            let content = shared.scripts.get(&path).map(hex::decode).transpose()?;
            let name = path.rsplit('/').next().unwrap_or_default();
            match content {
                _ if shared.omitted_scripts.contains(&path) => {
                    plan.notes.push(format!(
                        "{source} cannot send {path}, which is too large or unreadable; copy it yourself"
                    ));
                }
                content if content == present => {}
                None => plan.notes.push(format!("{source} lacks {path}; delete it here, or copy it there")),
                Some(content) if may_run_as_root(home, &path)? && !accepted.take(name, &content, present.is_none()) => {
                    plan.notes.push(format!(
                        "{path} is not copied, because root may run it; to copy it, run `sha256sum` on it on {source}, \
                         and pass --accept-script {name}=SUM"
                    ));
                }
                Some(content) => {
                    plan.write(&home.join(&path), content, Attributes { mode: 0o750, ..readable })?;
                    // Scripts often have passwords.
                    plan.files.iter_mut().for_each(|script| script.is_secret = true);
                }
            }
        }
    }
    plan.write(conf.path(), conf.bytes().to_vec(), readable)?;
    Ok(plan)
}

/// Returns whether the indexer has an address that leads to the host itself, as in an all-in-one installation.
fn has_local_indexer(conf: &OssecConf) -> bool {
    let is_local = |url: &String| {
        let host = Url::parse(url).ok().and_then(|url| Some(url.host_str()?.to_owned())).unwrap_or_default();
        host.starts_with("127.") || ["localhost", "0.0.0.0", "[::1]", "[::]"].contains(&host.as_str())
    };
    conf.indexer().is_some_and(|indexer| indexer.hosts.iter().any(is_local))
}

/// Lets the daemons test their configuration. The test of analysisd also writes `ar.conf`.
///
/// # Errors
/// Fails with the message of the first daemon that refuses it.
pub(crate) fn validate(home: &Home) -> anyhow::Result<()> {
    DAEMONS.iter().try_for_each(|daemon| test(home, daemon))
}

fn test(home: &Home, daemon: &str) -> anyhow::Result<()> {
    let program = home.join(format!("bin/wazuh-{daemon}"));
    if !program.metadata().is_ok_and(|file| file.permissions().mode() & 0o100 != 0) {
        return Ok(());
    }
    let output = Command::new(&program).arg("-t").stdin(Stdio::null()).output();
    let output = output.with_context(|| format!("cannot run {}", program.display()))?;
    if output.status.success() {
        return Ok(());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    let first = errors.lines().find(|line| line.contains("ERROR") || line.contains("CRITICAL"));
    bail!("wazuh-{daemon} refuses the settings: {}", first.unwrap_or(errors.trim()).trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    const RESPONSE: &str = "active-response/bin/block.sh";
    const INTEGRATION: &str = "integrations/custom-chat";

    /// Returns the files that a copy would write, if the other host sends the text `new` for both scripts.
    fn written(prepare: impl Fn(&Home), accepted: &str) -> Vec<String> {
        let directory = tempfile::tempdir().unwrap();
        let home = Home::new(directory.path().canonicalize().unwrap());
        for folder in ["etc", "queue/alerts", "active-response/bin", "integrations"] {
            fs::create_dir_all(home.join(folder)).unwrap();
        }
        let conf = "<ossec_config><command><name>block</name><executable>block.sh</executable></command>\
                    <integration><name>custom-chat</name></integration></ossec_config>";
        fs::write(home.join("etc/ossec.conf"), conf).unwrap();
        fs::write(home.join("VERSION.json"), r#"{"version": "4.14.7"}"#).unwrap();
        prepare(&home);
        let conf = OssecConf::read(&home).unwrap();
        let shared = SharedSettings {
            sections: SharedSection::ALL.map(|section| (section.part(), conf.export(section))).into(),
            scripts: [RESPONSE, INTEGRATION].map(|path| (path.to_owned(), hex::encode("new"))).into(),
            ..SharedSettings::default()
        };
        let config = Config::parse(crate::config::MINIMAL, &home.join("muster.toml")).unwrap();
        let accepted = AcceptedScripts { sums: vec![accepted.replace("SUM", &sha256(b"new"))] };
        let files = plan(&config, &home, &shared, &accepted).unwrap().files;
        files.iter().map(|file| file.path.strip_prefix(home.path()).unwrap().display().to_string()).collect()
    }

    #[test]
    fn integration_cannot_replace_a_root_script_through_a_link() {
        for (file, link) in [(RESPONSE, INTEGRATION), (INTEGRATION, RESPONSE)] {
            let prepare = |home: &Home| {
                fs::write(home.join(file), "old").unwrap();
                symlink(home.join(file), home.join(link)).unwrap();
            };
            assert_eq!(written(prepare, ""), [""; 0]);
            assert_eq!(written(prepare, "block.sh=SUM"), [file]);
        }
    }

    #[test]
    fn accepted_sum_replaces_only_the_named_script() {
        let existing = |home: &Home| fs::write(home.join(RESPONSE), "old").unwrap();
        for accepted in ["other.sh=SUM", "SUM", "block.sh=00"] {
            assert_eq!(written(existing, accepted), [INTEGRATION], "{accepted}");
        }
        assert_eq!(written(existing, "block.sh=SUM"), [RESPONSE, INTEGRATION]);
        assert_eq!(written(|_| (), "SUM"), [RESPONSE, INTEGRATION]);
    }
}
