//! Plans and validates the copy of another host's settings to the manager of this one.
//!
//! The other node runs as the user `wazuh`, so nothing that it sends may run as root without the operator's word.

use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use anyhow::{Context, bail};
use clap::Args;
use muster_api::cluster::hosts::SharedSettings;
use muster_manager::Home;
use muster_manager::setup::{Account, Attributes, OssecConf, Plan, SharedSection, manager_version};
use reqwest::Url;
use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::config::shared_settings::{manager_sections, read_script, sha256};

/// The daemons that read the shared sections.
const DAEMONS: [&str; 7] = ["analysisd", "execd", "integratord", "maild", "csyslogd", "monitord", "modulesd"];

/// Option that allows scripts for root.
#[derive(Clone, Debug, Default, Args, Serialize, Deserialize)]
pub(crate) struct AcceptedScripts {
    /// SHA-256 sum of a script for active responses that may be copied. The manager runs such a script as root, so no
    /// other one is copied. Get the sum with sha256sum on the other host. Repeat the option for each script.
    #[arg(long = "accept-script", value_name = "SHA256")]
    sums: Vec<String>,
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
    let readable = Account::of_manager(home)?.readable();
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
            let sum = content.as_deref().map(sha256).unwrap_or_default();
            let is_accepted = accepted.sums.iter().any(|accepted| accepted.eq_ignore_ascii_case(&sum));
            match content {
                _ if shared.omitted_scripts.contains(&path) => {
                    plan.notes.push(format!("{source} cannot send {path}, which is too large or unreadable; copy it yourself"));
                }
                content if content == present => {}
                None => plan.notes.push(format!("{source} lacks {path}; delete it here, or copy it there")),
                Some(_) if path.starts_with(SharedSection::RESPONSES) && !is_accepted => plan.notes.push(format!(
                    "{path} is not copied, because it would run as root; to copy it, run `sha256sum` on it on {source}, \
                     and pass the sum with --accept-script"
                )),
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
