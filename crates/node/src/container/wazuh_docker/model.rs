//! A merged configuration, as `docker compose config` prints it.
//!
//! Compose 1 prints ports and volumes in their short form, omits the default network, and uses YAML aliases after an `extends`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use anyhow::anyhow;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The services and networks of a project.
#[derive(Debug, Deserialize, PartialEq)]
pub(super) struct Model {
    /// Name of the project. Compose 1 does not print it.
    #[serde(default)]
    pub(super) name: Option<String>,
    #[serde(default)]
    pub(super) services: BTreeMap<String, Service>,
    #[serde(default)]
    networks: BTreeMap<String, Value>,
}

/// The settings of a service.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub(super) struct Service {
    /// The type keeps a password such as `12e34` from being read as a number.
    #[serde(default)]
    pub(super) environment: BTreeMap<String, Option<String>>,
    #[serde(flatten)]
    pub(super) settings: Map<String, Value>,
}

/// A published port. A part that the project does not set is empty.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Port {
    pub(super) address: String,
    pub(super) published: String,
    target: String,
    pub(super) is_tcp: bool,
}

/// A volume, file or folder in a container.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mount {
    pub(super) target: String,
    /// Name of a volume, or an absolute path. It is empty for an anonymous volume.
    pub(super) source: String,
    pub(super) is_writable: bool,
}

impl Model {
    /// Parses the output of Compose.
    pub(super) fn parse(yaml: &str) -> anyhow::Result<Self> {
        let options = serde_saphyr::options! { strict_booleans: true };
        // A snippet could contain a password.
        serde_saphyr::from_str_with_options(yaml, options).map_err(|error| anyhow!("{}", error.without_snippet()))
    }

    /// Returns a service. A missing service has no settings.
    pub(super) fn service(&self, name: &str) -> &Service {
        static MISSING: LazyLock<Service> = LazyLock::new(Service::default);
        self.services.get(name).unwrap_or_else(|| &*MISSING)
    }

    /// Returns the address on which the first of these services publishes the API, if any does.
    pub(super) fn api_address(&self, services: &[&str]) -> Option<String> {
        let port = services.iter().flat_map(|name| self.service(name).ports()).find(Port::is_api)?;
        if !port.address.is_empty() {
            return Some(port.address);
        }
        let option = "com.docker.network.bridge.host_binding_ipv4";
        let default = self.networks.values().find_map(|network| network["driver_opts"][option].as_str());
        Some(default.unwrap_or("0.0.0.0").to_owned())
    }
}

impl Service {
    /// Returns a setting, or null.
    pub(super) fn get(&self, key: &str) -> &Value {
        self.settings.get(key).unwrap_or(&Value::Null)
    }

    /// Returns whether a setting is present, and not empty.
    pub(super) fn has(&self, key: &str) -> bool {
        !is_empty(self.get(key))
    }

    /// Returns the names of the service's networks.
    pub(super) fn networks(&self) -> Vec<&str> {
        match self.get("networks").as_object().filter(|networks| !networks.is_empty()) {
            Some(networks) => networks.keys().map(String::as_str).collect(),
            None => vec!["default"],
        }
    }

    /// Returns whether the service has an alias, a fixed address or another option in any network.
    pub(super) fn has_network_options(&self) -> bool {
        self.get("networks").as_object().is_some_and(|networks| !networks.values().all(is_empty))
    }

    pub(super) fn has_alias(&self, network: &str, alias: &str) -> bool {
        items(&self.get("networks")[network]["aliases"]).any(|name| name.as_str() == Some(alias))
    }

    pub(super) fn ports(&self) -> impl Iterator<Item = Port> {
        items(self.get("ports")).map(Port::parse)
    }

    pub(super) fn mounts(&self) -> impl Iterator<Item = Mount> {
        items(self.get("volumes")).map(Mount::parse)
    }

    /// Returns the volume or folder that is mounted at this path.
    pub(super) fn source_of(&self, target: &str) -> Option<String> {
        self.mounts().find(|mount| mount.target == target && !mount.source.is_empty()).map(|mount| mount.source)
    }
}

impl Port {
    /// Parses the long form, or `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`.
    fn parse(port: &Value) -> Self {
        if port.is_object() {
            let [address, published, target] = ["host_ip", "published", "target"].map(|key| text(&port[key]));
            return Self { address, published, target, is_tcp: port["protocol"].as_str().is_none_or(|it| it == "tcp") };
        }
        let short = text(port);
        let (numbers, protocol) = short.split_once('/').unwrap_or((short.as_str(), "tcp"));
        let mut parts = numbers.rsplitn(3, ':');
        let mut next = || parts.next().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        Self { target: next(), published: next(), address: next(), is_tcp: protocol == "tcp" }
    }

    pub(super) fn is_api(&self) -> bool {
        self.is_tcp && self.target == "55000"
    }
}

impl Mount {
    /// Parses the long form, or `[SOURCE:]TARGET[:OPTIONS]`.
    fn parse(mount: &Value) -> Self {
        let Some(short) = mount.as_str() else {
            let is_writable = mount["read_only"].as_bool() != Some(true);
            return Self { target: folder(&text(&mount["target"])), source: text(&mount["source"]), is_writable };
        };
        let (source, rest) = short.split_once(':').unwrap_or(("", short));
        let (target, options) = rest.split_once(':').unwrap_or((rest, ""));
        Self {
            target: folder(target),
            source: source.to_owned(),
            is_writable: !options.split(',').any(|it| it == "ro"),
        }
    }
}

fn folder(path: &str) -> String {
    path.trim_end_matches('/').to_owned()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn is_empty(value: &Value) -> bool {
    value.is_null() || value.as_array().is_some_and(Vec::is_empty) || value.as_object().is_some_and(Map::is_empty)
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_ports_and_volumes_mean_the_same() {
        let model = Model::parse(
            "services:
  short:
    ports: ['[::1]:443:55000/tcp', '514:514/udp', 1515]
    volumes: ['etc:/etc/:rw', '/opt:/more:ro,z', /cache]
  long:
    ports: [{ host_ip: '::1', published: '443', target: 55000 }, { published: 514, target: 514, protocol: udp }, { target: 1515 }]
    volumes: [{ source: etc, target: /etc }, { source: /opt, target: /more, read_only: true }, { target: /cache }]",
        )
        .unwrap();
        let (short, long) = (model.service("short"), model.service("long"));
        assert_eq!(short.ports().collect::<Vec<_>>(), long.ports().collect::<Vec<_>>());
        assert_eq!(short.mounts().collect::<Vec<_>>(), long.mounts().collect::<Vec<_>>());
        assert_eq!(model.api_address(&["missing", "short"]).as_deref(), Some("::1"));
        assert_eq!((short.source_of("/etc").as_deref(), short.source_of("/cache")), (Some("etc"), None));
        assert_eq!(short.networks(), ["default"]);
    }

    #[test]
    fn aliases_are_resolved_and_passwords_stay_text() {
        let yaml =
            "services:\n  a:\n    environment: &id001\n      P: 123e4567\n      Q: null\n  b:\n    environment: *id001";
        let environment = Model::parse(yaml).unwrap().service("b").environment.clone();
        assert_eq!((environment["P"].as_deref(), environment["Q"].as_deref()), (Some("123e4567"), None));
    }

    #[test]
    fn port_without_an_address_has_that_of_the_network() {
        let services = "services: { a: { ports: ['55000:55000'] }, b: { ports: ['55000:55000/udp'] } }\n";
        let model = Model::parse(services).unwrap();
        assert_eq!((model.api_address(&["a"]).as_deref(), model.api_address(&["b"])), (Some("0.0.0.0"), None));
        let network =
            "networks: { default: { driver_opts: { com.docker.network.bridge.host_binding_ipv4: 127.0.0.1 } } }";
        let model = Model::parse(&format!("{services}{network}")).unwrap();
        assert_eq!(model.api_address(&["a"]).as_deref(), Some("127.0.0.1"));
    }
}
