//! Checks the listener for agents of Wazuh 5.x.

use std::path::Path;

use muster_gateway::v5::{EngineConfig, HttpsGatewayConfig, ManagerConfig};

use super::{at_least, balancers, bytes, resolve, resolve_option, spool, tls, value};
use crate::config::TlsFiles;
use crate::config::error::ConfigError;
use crate::config::https_agents::HttpsAgentsConfig;
use crate::config::raw::RawConfig;

/// Returns the configuration of the listener. `None`: it is off.
///
/// Without a certificate of its own, it uses the one for connections between nodes. Agents can trust the same authority.
pub(super) fn config(config: &RawConfig, base: &Path) -> Result<Option<HttpsAgentsConfig>, ConfigError> {
    let (raw, peers) = (&config.https_agents, &config.peers);
    let own = tls("https_agents.certificate", "https_agents.key", &raw.certificate, &raw.key, base)?;
    let ca = resolve_option("https_agents.ca", &raw.ca, base)?;
    if ca.is_some() && own.is_none() {
        return Err(value("https_agents.certificate", "missing", "required with https_agents.ca"));
    }
    let is_path = raw.prefix.starts_with('/') && !raw.prefix.ends_with('/') && !raw.prefix.contains(['?', '#', ' ']);
    if !is_path && !raw.prefix.is_empty() {
        let rule = "expected a path such as \"/wazuh-manager\", or an empty text";
        return Err(value("https_agents.prefix", format!("{:?}", raw.prefix), rule));
    }
    let max_connections = at_least("https_agents.max_connections", raw.max_connections, 1)?;
    let balancers = balancers("https_agents.balancers", &raw.balancers)?;
    let engine = engine(config, base)?;
    let manager = manager(config, base)?;
    let max_downloads = config.upgrades.at_once;
    let Some(listen) = raw.listen else { return Ok(None) };
    let (tls, authority) = match own {
        Some(own) => (own, ca),
        None => {
            let certificate = resolve("peers.certificate", &peers.certificate, base)?;
            let key = resolve("peers.key", &peers.key, base)?;
            (TlsFiles { certificate, key }, Some(resolve("peers.ca", &peers.ca, base)?))
        }
    };
    let prefix = raw.prefix.clone();
    let gateway = HttpsGatewayConfig {
        balancers,
        prefix,
        max_connections,
        max_downloads,
        engine,
        cluster_name: config.cluster.name.clone(),
        manager,
        ..HttpsGatewayConfig::new(listen)
    };
    Ok(Some(HttpsAgentsConfig { gateway, tls, authority }))
}

/// Returns the Wazuh 5.0 manager beside the node, if there is one.
fn manager(config: &RawConfig, base: &Path) -> Result<Option<ManagerConfig>, ConfigError> {
    const KEY: &str = "https_agents.manager_sockets";
    let Some(sockets) = resolve_option(KEY, &config.https_agents.manager_sockets, base)? else { return Ok(None) };
    if sockets.extension().is_some_and(|extension| extension == "sock") {
        return Err(value(KEY, sockets.display(), "expected the directory of the sockets, not one of them"));
    }
    let tasks = resolve("node.data_dir", &config.node.data_dir, base)?.join("spool/tasks");
    Ok(Some(ManagerConfig::new(sockets, tasks)))
}

/// Checks that the sockets of the two kinds of managers have different paths: they use different protocols.
fn engine(config: &RawConfig, base: &Path) -> Result<EngineConfig, ConfigError> {
    let raw = &config.events;
    if let Some(engine) = raw.engine_socket.as_ref().filter(|engine| raw.socket.as_ref() == Some(*engine)) {
        return Err(value("events.engine_socket", engine.display(), "must differ from events.socket"));
    }
    Ok(EngineConfig {
        socket: resolve_option("events.engine_socket", &raw.engine_socket, base)?,
        backlog: bytes("events.backlog", raw.backlog.0, 64 << 10)?,
        spool: spool(config, "engine", base)?,
    })
}
