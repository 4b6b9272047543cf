//! Checks of a project. An error is a refusal, and the returned texts are warnings.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use anyhow::ensure;

use super::addition::{ADMIN, BACKUPS, DATA, SECRETS, THIRD_VOLUMES, UNIQUE_KEYS};
use super::layout::{Layout, MASTER, NGINX, THIRD, WORKER, api_port};
use super::model::{Model, Mount, Service};
use super::project::{OUR_FILE, assigns};

/// Checks the operator's own services.
pub(super) fn own_services(layout: Layout, own: &Model) -> anyhow::Result<Vec<String>> {
    ensure!(
        !own.service(ADMIN).has("image") && !own.service(ADMIN).has("build"),
        "muster needs the service name {ADMIN}: rename your service"
    );
    for name in layout.services() {
        ensure!(
            !own.service(name).has("network_mode"),
            "{name} has network_mode, but muster needs a network of the project"
        );
    }
    let mut warnings = Vec::new();
    for name in layout.managers {
        let manager = own.service(name);
        let counts = [manager.get("scale"), &manager.get("deploy")["replicas"]];
        ensure!(
            counts.iter().all(|count| count.as_u64().is_none_or(|count| count == 1)),
            "{name} has scale or deploy.replicas, but each node must run in exactly one container"
        );
        if manager.has("entrypoint") {
            warnings.push(format!(
                "muster replaces the entrypoint of {name}: mount your script in /entrypoint-scripts instead"
            ));
        }
    }
    let first = layout.managers[0];
    for (name, service) in &own.services {
        let image = service.get("image");
        let is_manager =
            image == own.service(first).get("image") || image.as_str().is_some_and(|it| it.contains("wazuh-manager"));
        if is_manager && !layout.nodes.contains(&name.as_str()) {
            warnings.push(format!(
                "{name} gets no node, and {first} will accept no workers. Send its agents to {}, stop it before the move, \
                 and remove it from your Compose files.",
                layout.entrance()
            ));
        }
    }
    Ok(warnings)
}

/// Warns about lines of `.env` that have no effect, and that the new `.env` no longer has.
pub(super) fn repeated_files(env: &str) -> Option<String> {
    let mut lines: Vec<&str> = env.lines().filter(|line| assigns(line, "COMPOSE_FILE")).collect();
    lines.pop();
    let text =
        ".env sets COMPOSE_FILE more than once, and only the last line applies. Add any files that you miss from these";
    (!lines.is_empty()).then(|| format!("{text}: {}", lines.join(", ")))
}

/// Checks that one network has the names of all nodes, and the balancer.
pub(super) fn common_network(layout: Layout, merged: &Model) -> anyhow::Result<()> {
    let has_all_nodes = |network: &str| {
        layout.numbered().all(|(number, node)| merged.service(node).has_alias(network, &format!("node-{number}")))
    };
    ensure!(
        merged.service(layout.entrance()).networks().into_iter().any(has_all_nodes),
        "{} need a common network: add one to their networks",
        layout.services().collect::<Vec<_>>().join(", ")
    );
    Ok(())
}

/// Checks that the new API ports are free, and no more public than the master's. A running installation only gets a warning
/// about the address.
pub(super) fn api_ports(merged: &Model, has_muster: bool) -> anyhow::Result<Vec<String>> {
    let (master, mut warnings) = (merged.api_address(&[MASTER, NGINX]), Vec::new());
    for (number, node) in Layout::MULTI_NODE.numbered().skip(1) {
        let published = api_port(number).to_string();
        let port_of = |service: &Service| service.ports().find(|port| port.is_tcp && port.published == published);
        let Some(port) = port_of(merged.service(node)) else { continue };
        let users = merged.services.iter().filter(|(_, service)| port_of(service).is_some());
        let users: Vec<&str> = users.map(|(name, _)| name.as_str()).collect();
        ensure!(users.len() == 1, "the ports of {} would all have {published}: muster needs it", users.join(", "));
        let is_local = port.address.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        if is_local || master.as_deref().is_some_and(|address| address == "0.0.0.0" || address == port.address) {
            continue;
        }
        let place = master.as_ref().map_or_else(|| "nowhere".to_owned(), |address| format!("only on {address}"));
        let problem = format!("port {published} has the API on {}, but the master publishes it {place}", port.address);
        ensure!(has_muster, "{problem}: remove MUSTER_BIND");
        warnings.push(format!("{problem}: check MUSTER_BIND, and the files after {OUR_FILE}"));
    }
    Ok(warnings)
}

/// Checks that the third manager has the worker's settings, but writes to none of the worker's volumes and folders.
pub(super) fn third_manager(merged: &Model) -> anyhow::Result<Vec<String>> {
    let (different, mut warnings) = (differences(merged), Vec::new());
    if !different.is_empty() {
        warnings.push(format!("{THIRD} and {WORKER} differ in {}", different.join(", ")));
    }
    let [worker, third] = [WORKER, THIRD].map(|name| merged.service(name).mounts().collect::<BTreeSet<_>>());
    for Mount { target, source, is_writable } in worker.intersection(&third) {
        let is_file = source.starts_with('/') && !Path::new(source).is_dir();
        // Each node's backups have their own file names.
        if !is_writable || source.is_empty() || is_file || target == BACKUPS {
            continue;
        }
        ensure!(
            !target.starts_with("/var/ossec/queue/") && !target.starts_with("/var/ossec/logs/"),
            "{THIRD} would share {source} at {target}: give it its own volume there, in a file after {OUR_FILE}"
        );
        warnings.push(format!(
            "{WORKER} and {THIRD} can both write to {source} at {target}: mount it with :ro, unless they may share it"
        ));
    }
    Ok(warnings)
}

/// Returns the settings of the worker that the third manager must not inherit.
pub(super) fn unique_settings(worker: &Service) -> Vec<&'static str> {
    let keys = UNIQUE_KEYS.into_iter().filter(|key| *key != "networks" && worker.has(key));
    keys.chain(worker.has_network_options().then_some("the options of networks")).collect()
}

/// Returns the names of the settings in which the third manager differs from the worker, except for those that are its own.
/// It returns no values, because they may be passwords.
pub(super) fn differences(merged: &Model) -> Vec<String> {
    let (worker, third) = (merged.service(WORKER), merged.service(THIRD));
    let is_compared =
        |key: &str| !UNIQUE_KEYS.contains(&key) && !["hostname", "depends_on", "links", "volumes"].contains(&key);
    let keys = worker.settings.keys().chain(third.settings.keys());
    let mut names: BTreeSet<String> =
        keys.filter(|key| is_compared(key) && worker.get(key) != third.get(key)).cloned().collect();
    for name in worker.environment.keys().chain(third.environment.keys()) {
        if worker.environment.get(name) != third.environment.get(name) {
            names.insert(format!("environment {name}"));
        }
    }
    let [of_worker, of_third] = [worker, third].map(|service| service.mounts().collect::<BTreeSet<_>>());
    for Mount { target, .. } in of_worker.symmetric_difference(&of_third) {
        if target != DATA && target != SECRETS && !THIRD_VOLUMES.iter().any(|(_, own)| *own == target.as_str()) {
            names.insert(format!("volumes {target}"));
        }
    }
    names.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn model(services: &str) -> Model {
        Model::parse(&format!("services: {{ {services} }}")).unwrap()
    }

    #[test]
    fn unsupported_services_are_refused() {
        for (services, reason) in [
            ("nginx: { network_mode: host }", "nginx has network_mode"),
            ("wazuh.worker: { scale: 0 }", "wazuh.worker has scale"),
            ("wazuh.master: { deploy: { replicas: 12 } }", "wazuh.master has scale"),
            ("admin: { image: other }", "rename your service"),
        ] {
            let error = own_services(Layout::MULTI_NODE, &model(services)).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn further_manager_and_own_entrypoint_get_warnings() {
        let own = model(
            "wazuh.manager: { image: own, scale: 1, entrypoint: [a] }, copy: { image: own }, other: { image: b }",
        );
        let warnings = own_services(Layout::SINGLE_NODE, &own).unwrap();
        assert_eq!(warnings.len(), 2, "{warnings:?}");
        assert!(warnings[0].contains("entrypoint") && warnings[1].starts_with("copy gets no node"), "{warnings:?}");
    }

    #[test]
    fn only_earlier_compose_file_lines_are_reported() {
        assert_eq!(repeated_files("COMPOSE_FILE=a"), None);
        assert!(repeated_files("COMPOSE_FILE=a\nCOMPOSE_FILE=b").unwrap().ends_with(": COMPOSE_FILE=a"));
    }

    #[test]
    fn public_port_beside_a_private_master_is_refused() {
        let with = |address: &str| {
            model(&format!(
                "wazuh.master: {{ ports: ['10.0.0.1:55000:55000'] }}, wazuh.third: {{ ports: ['{address}:55020:55000'] }}"
            ))
        };
        assert!(["10.0.0.1", "127.0.0.2"].iter().all(|address| api_ports(&with(address), false).unwrap().is_empty()));
        assert!(api_ports(&with("0.0.0.0"), false).unwrap_err().to_string().contains("only on 10.0.0.1"));
        assert_eq!(api_ports(&with("0.0.0.0"), true).unwrap().len(), 1);
    }

    #[test]
    fn managers_cannot_share_a_queue() {
        let with = |mount: &str| {
            third_manager(&model(&format!("wazuh.worker: &both {{ volumes: ['{mount}'] }}, wazuh.third: *both")))
        };
        assert!(with("scans:/var/ossec/queue/vd").unwrap_err().to_string().contains("would share scans"));
        assert_eq!(with("stats:/var/ossec/stats").unwrap().len(), 1);
        for harmless in ["scans:/var/ossec/queue/vd:ro", "/dev/null:/etc/file", "all:/var/lib/muster-backups"] {
            assert_eq!(with(harmless).unwrap(), [""; 0]);
        }
    }

    #[test]
    fn differences_name_no_values_and_no_own_settings() {
        let merged = model(
            "wazuh.worker: { image: a, hostname: a, environment: { P: a, Q: c }, volumes: ['a:/var/ossec/etc', 'a:/more'] },
             wazuh.third: { image: b, hostname: b, environment: { P: b, Q: c }, volumes: ['b:/var/ossec/etc'] }",
        );
        assert_eq!(differences(&merged), ["environment P", "image", "volumes /more"]);
    }
}
