//! The settings that `muster host join` copies from the cluster, beyond those that every new node gets.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use muster_api::cluster::hosts::SharedSettings;
use muster_gateway::v4::ChannelConfig;
use muster_manager::Home;
use muster_manager::setup::{OssecConf, Settings, safe_fs};
use muster_net::settings::Sharing;
use serde_json::json;
use toml::{Table, Value};

use super::draft::{Draft, merge};
use super::journal::Journal;
use super::machine::{CONFIG, Machine};
use super::manager_files;
use crate::config::Config;
use crate::config::shared_settings::node_sections::{KeyChange, NodeSections};
use crate::manager::config_file::ConfigFile;
use crate::manager::settings_copy::{self, AcceptedScripts};
use crate::manager::{indexer, steps};

/// Gives a new host the cluster's ports and protocols for agents. They are set even if they are muster's defaults,
/// because the setup would otherwise take the manager's values.
///
/// A worker with agents keeps its own values, on which these agents depend. A difference then becomes a problem.
pub(super) fn add_listeners(
    manager: Option<&(Home, OssecConf)>,
    is_ipv6: bool,
    shared: &SharedSettings,
    settings: &mut Table,
) -> anyhow::Result<()> {
    let (sections, mut of_manager) = (NodeSections::import(&shared.sections)?, Settings::default());
    let protocol = settings.get_mut("channel").and_then(|channel| channel.as_table_mut()?.remove("protocol"));
    if let Some((home, conf)) = manager {
        if conf.is_worker() && manager_files::has_agents(home)? {
            return Ok(());
        }
        conf.translate(&mut of_manager)?;
    }
    if sections.has("channel") {
        let protocol = protocol.map_or_else(|| Value::try_from(ChannelConfig::default().protocol), Ok)?;
        merge(settings, Table::try_from(json!({ "channel": { "protocol": protocol } }))?);
    }
    let any = if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    for (section, key, port) in sections.ports() {
        let mut values = of_manager.list.iter().filter(|it| it.table == section).flat_map(|it| &it.values);
        let own = values.find(|(name, _)| *name == key).and_then(|(_, value)| value.as_str()?.parse().ok());
        let listen = SocketAddr::new(own.as_ref().map_or(any, SocketAddr::ip), port);
        merge(settings, Table::try_from(json!({ section: { key: listen } }))?);
    }
    Ok(())
}

/// Adds the `sections` of the other node to the drafted configuration, unless the operator has set them. Returns the
/// names of those that it has added.
pub(super) fn add_node_sections(
    machine: &Machine,
    journal: &mut Journal,
    shared: &SharedSettings,
    sections: &[String],
    notes: &mut Vec<String>,
) -> anyhow::Result<Vec<String>> {
    let (path, config) = (machine.file(CONFIG), machine.config()?);
    let drafted = Value::Table(machine.read(CONFIG)?.parse::<Table>()?);
    let is_unset = |name: &str| name.split('.').try_fold(&drafted, |table, key| table.get(key)).is_none();
    let mut keys = NodeSections::import(&shared.sections)?.changes_for(&NodeSections::empty(&config));
    keys.retain(|key| sections.iter().any(|name| name == key.section) && is_unset(key.section));
    let mut file = ConfigFile::parse(safe_fs::read(&path)?, &path)?;
    file.change(&keys)?;
    for (name, content) in keys.iter().flat_map(|key| &key.files) {
        journal.write(machine, name, content)?;
    }
    journal.write(machine, CONFIG, std::str::from_utf8(&file.into_bytes())?)?;
    // Root never opens these directories and streams, but the node writes there.
    let is_target = |key: &&KeyChange| key.declaration.sharing == Sharing::Presence || key.section == "stream";
    for KeyChange { section, declaration, value, .. } in keys.iter().filter(is_target) {
        notes
            .extend(value.as_ref().map(|value| format!("the first host sets {section}.{} = {value}", declaration.key)));
    }
    let mut added: Vec<_> = keys.iter().map(|key| key.section.to_owned()).collect();
    added.dedup();
    Ok(added)
}

/// Plans the copy to the manager, and tests the indexer with its result. Returns the changed lines.
pub(super) async fn plan_manager(
    draft: &mut Draft<'_>,
    config: &Config,
    shared: &SharedSettings,
    scripts: &AcceptedScripts,
) -> anyhow::Result<String> {
    let Some((home, conf)) = &draft.manager else { return Ok(String::new()) };
    let mut plan = settings_copy::plan(config, home, shared, scripts)?;
    draft.notes.append(&mut plan.notes);
    let changed =
        plan.files.iter().find(|file| file.before.as_deref() == Some(conf.bytes())).and_then(|it| it.after.clone());
    let conf = changed.map_or_else(|| Ok(conf.clone()), |content| OssecConf::parse(home, content))?;
    for finding in indexer::check(home, &conf).await.into_iter().filter(|finding| finding.ok != Some(true)) {
        let result = if finding.checked { "fails" } else { "is not checked" };
        draft.notes.push(format!("{} {result}: {}", finding.check, finding.detail));
    }
    if plan.is_empty() {
        return Ok(String::new());
    }
    Ok(format!("The manager gets these settings of {}:\n{}", shared.node, steps::describe(&plan)))
}

/// Returns a line for each indexer connection that does not work.
pub(super) async fn indexer_faults(home: &Home) -> Vec<String> {
    let Ok(conf) = OssecConf::read(home) else { return Vec::new() };
    let failed = indexer::check(home, &conf).await.into_iter().filter(|finding| finding.has_failed());
    failed
        .map(|finding| format!("{}: {}; {}", finding.check, finding.detail, finding.fix.unwrap_or_default()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_host_gets_the_port_of_the_cluster_and_keeps_its_ip_address() {
        let home = Home::new("/missing".into());
        let conf = "<ossec_config><remote><local_ip>192.0.2.2</local_ip></remote></ossec_config>";
        let manager = (home.clone(), OssecConf::parse(&home, conf.into()).unwrap());
        let sections = [("[channel]".to_owned(), "listen = '192.0.2.1:2514'".to_owned())].into();
        let (shared, mut settings) = (SharedSettings { sections, ..SharedSettings::default() }, Table::new());
        add_listeners(Some(&manager), false, &shared, &mut settings).unwrap();
        assert_eq!(settings, "channel = { listen = '192.0.2.2:2514', protocol = ['tcp', 'udp'] }".parse().unwrap());
    }
}
