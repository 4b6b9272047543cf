//! The Compose file that adds muster to the operator's files.

use std::path::Path;

use serde::Serialize;
use serde_json::{Map, Value, json};

use super::layout::{Layout, MASTER, NGINX, THIRD, WORKER, api_port, origin};
use super::model::{Model, Service};

/// Service for setup, backup, restore and the replacement of a node, as in the root `compose.yaml`.
pub(super) const ADMIN: &str = "admin";

/// Folder of the backups in a node's container.
pub(super) const BACKUPS: &str = "/var/lib/muster-backups";

/// Folder of the node's secrets in its container.
pub(super) const SECRETS: &str = "/etc/muster-source";

/// Folder of the node's data in its container.
pub(super) const DATA: &str = "/var/lib/muster";

/// Settings that only one container can have.
pub(super) const UNIQUE_KEYS: [&str; 4] = ["container_name", "mac_address", "ports", "networks"];

/// Volumes that replace those of the worker in the third manager.
pub(super) const THIRD_VOLUMES: [(&str, &str); 11] = [
    ("third-filebeat-settings", "/etc/filebeat"),
    ("third-filebeat-state", "/var/lib/filebeat"),
    ("third-responses", "/var/ossec/active-response/bin"),
    ("third-agentless", "/var/ossec/agentless"),
    ("third-api", "/var/ossec/api/configuration"),
    ("third-etc", "/var/ossec/etc"),
    ("third-integrations", "/var/ossec/integrations"),
    ("third-logs", "/var/ossec/logs"),
    ("third-queue", "/var/ossec/queue"),
    ("third-multigroups", "/var/ossec/var/multigroups"),
    ("third-wodles", "/var/ossec/wodles"),
];

const IMAGE: &str = "${MUSTER_IMAGE:-muster:latest}";

/// Directory with the secrets and backups. Without the variable, Docker would create empty folders in the root directory.
const STATE: &str = "${MUSTER_STATE:?run install.sh again}";

const HEADER: &str =
    "# Written by install.sh of muster, which replaces this file at each run: see docs/operations/containers.md.\n";

/// The content of `muster/compose.yaml`.
pub(super) struct Addition<'a> {
    pub(super) layout: Layout,
    /// The operator's own files, merged.
    pub(super) own: &'a Model,
    /// Whether `.env` sets `MUSTER_BIND`.
    pub(super) has_bind: bool,
    /// File from which the third manager takes the worker's settings.
    pub(super) worker_file: String,
    /// The nodes' volumes in the service `admin`: see [`admin_mounts`].
    pub(super) admin_mounts: Vec<String>,
}

impl Addition<'_> {
    /// Returns the text of the file.
    pub(super) fn render(&self) -> String {
        let mut services = json!({ "muster-program": program(), ADMIN: self.admin() });
        let mut volumes = json!({ "muster-program": {}, "muster-login": {} });
        for (number, name) in self.layout.numbered() {
            services[name] = self.node(number, name);
            volumes[format!("muster-node-{number}")] = json!({});
        }
        if self.layout.balancer.is_some() {
            services[NGINX] =
                json!({ "depends_on": [THIRD], "volumes": ["./muster/nginx.conf:/etc/nginx/nginx.conf:ro"] });
            for (volume, _) in THIRD_VOLUMES {
                volumes[volume] = json!({});
            }
        }
        to_yaml(&json!({ "services": services, "volumes": volumes }))
    }

    fn admin(&self) -> Value {
        let mounts = [format!("{STATE}:/state"), "muster-login:/root".to_owned()].into_iter();
        json!({
            "image": IMAGE,
            "entrypoint": ["muster", "container", "admin"],
            "command": ["setup"],
            "user": "0:0",
            "working_dir": "/state",
            "init": true,
            "security_opt": ["no-new-privileges:true"],
            "healthcheck": { "disable": true },
            "environment": {
                "HOME": "/root",
                "MUSTER_SERVICES": self.layout.nodes.join(","),
                "MUSTER_NODE_USER": "${MUSTER_NODE_USER:-999:999}",
                "MUSTER_STATE_NAME": STATE,
            },
            "networks": self.own.service(self.layout.managers[0]).networks(),
            "volumes": mounts.chain(self.admin_mounts.iter().cloned()).collect::<Vec<_>>(),
        })
    }

    fn node(&self, number: usize, name: &str) -> Value {
        let manager = self.own.service(origin(name));
        // Docker may resolve the node's name in any network of its manager.
        let alias = |network: &str| (network.to_owned(), json!({ "aliases": [format!("node-{number}")] }));
        let networks: Map<String, Value> = manager.networks().into_iter().map(alias).collect();
        let mut mounts = vec![
            "muster-program:/opt/muster:ro".to_owned(),
            format!("{STATE}/secrets/node-{number}:{SECRETS}:ro"),
            format!("muster-node-{number}:{DATA}"),
        ];
        // The operator's own place for the backups stays. Otherwise they go to a folder, which `down -v` does not delete.
        if manager.source_of(BACKUPS).is_none() {
            mounts.push(format!("{STATE}/backups:{BACKUPS}"));
        }
        if name == THIRD {
            mounts.extend(THIRD_VOLUMES.map(|(volume, target)| format!("{volume}:{target}")));
        }
        let has_ended = json!({ "condition": "service_completed_successfully" });
        let mut node = json!({
            "entrypoint": ["/opt/muster/entrypoint", "--import-from", "1"],
            "depends_on": { "muster-program": has_ended, ADMIN: has_ended },
            // Compose recreates a container if a label changes.
            "labels": { "muster.image": IMAGE },
            // The node disconnects its agents, and the manager then finishes the analysis.
            "stop_grace_period": "90s",
            // After a crash, an old process id could make the manager skip the start of a daemon.
            "tmpfs": ["/var/ossec/var/run:gid=999,mode=770"],
            // Outgoing connections must not take the ports of the two APIs.
            "sysctls": { "net.ipv4.ip_local_reserved_ports": "55000-55001" },
            "healthcheck": {
                "test": ["CMD", "/opt/muster/muster", "container", "health"],
                "interval": "10s",
                "timeout": "10s",
                "start_period": "5m",
            },
            "networks": networks,
            "volumes": mounts,
        });
        if let Some(address) = self.api_address().filter(|_| number > 1) {
            node["ports"] = json!([format!("${{MUSTER_BIND:-{address}}}:{}:55000", api_port(number))]);
        }
        if name == THIRD {
            node["extends"] = json!({ "file": self.worker_file, "service": WORKER });
            node["hostname"] = json!(THIRD);
        }
        node
    }

    /// Returns the address of the new API ports: that of the master's port, which the operator may have moved to nginx.
    fn api_address(&self) -> Option<String> {
        let address = self.own.api_address(&[MASTER, NGINX]).or_else(|| self.has_bind.then(|| "127.0.0.1".to_owned()));
        address.as_deref().map(bracketed)
    }
}

/// Returns the service that copies muster into a volume. The files belong to root, because root runs them in the managers.
fn program() -> Value {
    json!({
        "image": IMAGE,
        "command": ["container", "install", "/opt/muster"],
        "user": "0:0",
        "read_only": true,
        "cap_drop": ["ALL"],
        "network_mode": "none",
        "healthcheck": { "disable": true },
        "volumes": ["muster-program:/opt/muster"],
    })
}

/// Returns the mounts that give `admin` the nodes' data and backups, and the first manager's agents. From these, a restore learns
/// the enrollments and removals after the backup. The operator's files may have moved each of them.
pub(super) fn admin_mounts(layout: Layout, merged: &Model, directory: &Path, state: &Path) -> Vec<String> {
    let data = layout.numbered().map(|(number, node)| (node, DATA, format!("/volumes/node-{number}/data")));
    let of_first = [
        (BACKUPS, "/state/backups"),
        ("/var/ossec/etc", "/volumes/node-1/manager/etc"),
        ("/var/ossec/queue", "/volumes/node-1/manager/queue"),
    ];
    let places = data.chain(of_first.map(|(in_node, in_admin)| (layout.nodes[0], in_node, in_admin.to_owned())));
    let mount = |(node, in_node, in_admin): (&str, &str, String)| {
        // The usual place of the backups is mounted with the state directory.
        let source =
            merged.service(node).source_of(in_node).filter(|source| Path::new(source) != state.join("backups"))?;
        // A relative path stays right if the project is moved.
        let relative = Path::new(&source).strip_prefix(directory).map(|path| format!("./{}", path.display()));
        Some(format!("{}:{in_admin}", relative.unwrap_or_else(|_| source.clone())))
    };
    places.filter_map(mount).collect()
}

/// Returns a Compose file with the settings of the worker that a second container can have too.
pub(super) fn copy_of_worker(worker: &Service) -> String {
    let mut copy = worker.clone();
    // Compose 1 cannot extend a service that refers to other services.
    for key in UNIQUE_KEYS.into_iter().chain(["depends_on", "links", "volumes_from"]) {
        copy.settings.remove(key);
    }
    to_yaml(&json!({ "services": { WORKER: copy } }))
}

/// Puts an IPv6 address into brackets, so that a port can follow.
pub(super) fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

/// Quotes all strings, because the versions of Compose use different versions of YAML.
fn to_yaml(document: &impl Serialize) -> String {
    let yaml = serde_saphyr::to_string_with_options(document, serde_saphyr::ser_options! { quote_all: true });
    format!("{HEADER}{}", yaml.expect("YAML can represent any JSON"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn added_to(own: &str, has_bind: bool) -> Model {
        let (own, worker_file) = (&Model::parse(own).unwrap(), "docker-compose.yml".to_owned());
        let addition = Addition { layout: Layout::MULTI_NODE, own, has_bind, worker_file, admin_mounts: Vec::new() };
        Model::parse(&addition.render().replace(STATE, "/state")).unwrap()
    }

    #[test]
    fn new_ports_have_the_address_of_the_masters_api() {
        let ports = |own: &str, has_bind| added_to(own, has_bind).service(THIRD).get("ports").clone();
        let on_nginx = "services: { nginx: { ports: ['[::1]:443:55000'] } }";
        assert_eq!(ports(on_nginx, false), json!(["${MUSTER_BIND:-[::1]}:55020:55000"]));
        assert_eq!(ports("services: {}", false), Value::Null);
        assert_eq!(ports("services: {}", true), json!(["${MUSTER_BIND:-127.0.0.1}:55020:55000"]));
    }

    #[test]
    fn third_node_has_its_name_in_the_workers_networks() {
        let added = added_to("services: { wazuh.worker: { networks: { back: null, front: {} } } }", false);
        assert!(["back", "front"].iter().all(|network| added.service(THIRD).has_alias(network, "node-3")));
        assert!(added.service(MASTER).has_alias("default", "node-1"));
    }

    #[test]
    fn own_place_for_backups_stays() {
        let added = added_to("services: { wazuh.master: { volumes: ['/nfs:/var/lib/muster-backups'] } }", false);
        let sources = [MASTER, WORKER].map(|node| added.service(node).source_of(BACKUPS));
        assert_eq!(sources, [None, Some("/state/backups".to_owned())]);

        let merged =
            "services: { wazuh.manager: { volumes: ['/siem/data:/var/lib/muster', 'old:/var/lib/muster-backups'] } }";
        let mounts = |merged: &str| {
            admin_mounts(Layout::SINGLE_NODE, &Model::parse(merged).unwrap(), Path::new("/siem"), Path::new("/srv"))
        };
        assert_eq!(mounts(merged), ["./data:/volumes/node-1/data", "old:/state/backups"]);
        assert_eq!(mounts(&merged.replace("old", "/srv/backups")), ["./data:/volumes/node-1/data"]);
    }

    #[test]
    fn copy_has_the_passwords_but_nothing_unique() {
        let own = "services: { wazuh.worker: { image: a, container_name: b, links: [c], environment: { P: 'pa$$s: #1', Q: '007' } } }";
        let own = Model::parse(own).unwrap();
        let copy = Model::parse(&copy_of_worker(own.service(WORKER))).unwrap();
        assert_eq!(copy.service(WORKER).environment, own.service(WORKER).environment);
        assert_eq!(copy.service(WORKER).settings.keys().collect::<Vec<_>>(), ["image"]);
    }
}
