//! `deploy/wazuh-docker/install.sh` with changed Compose files. The tests read the merged configuration, and start no container.

pub(crate) mod folder;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};

use folder::{Folder, case};

const MAIN: &str = "docker-compose.yml";
const OVERRIDE: &str = "docker-compose.override.yml";
const NODES: [&str; 3] = ["wazuh.master", "wazuh.worker", "wazuh.third"];

/// An override file without effect. Compose 1 refuses one without services.
const NO_CHANGE: &str = "services: { nginx: {} }";

/// The setting of `prod.yml`.
const INDEXER: &str = "https://indexer.example.com:9200";

/// Returns the ports of a service as `ADDRESS:PORT`.
fn published(service: &Value) -> Vec<String> {
    let text = |port: &Value| {
        format!("{}:{}", port["host_ip"].as_str().unwrap_or(""), port["published"].as_str().expect("a port"))
    };
    service["ports"].as_array().into_iter().flatten().map(text).collect()
}

/// Returns the ports of the worker and of the third manager.
fn new_ports(folder: &Folder) -> Vec<String> {
    let services = folder.services();
    NODES[1..].iter().flat_map(|name| published(&services[name])).collect()
}

fn source_of<'a>(service: &'a Value, target: &str) -> &'a str {
    let mount = service["volumes"].as_array().expect("volumes").iter().find(|mount| mount["target"] == target);
    mount.expect("a mount")["source"].as_str().expect("a source")
}

#[test]
#[ignore = "slow, needs docker-compose and micromamba"]
fn multi_node_keeps_its_project_names_and_enrollment() {
    let (main, conf) = (case("multi-node.yml"), "<node_name>first</node_name>\r\n");
    let files = [
        (MAIN, &*main),
        (OVERRIDE, NO_CHANGE),
        (".env", "COMPOSE_PROJECT_NAME=siem"),
        ("m.conf", conf),
        ("w.conf", "<node_name>second</node_name>"),
    ];
    for folder in Folder::for_each_compose(&files) {
        assert_eq!(folder.install(), "");
        let (variables, config) = (folder.read(".env"), folder.node_config(1));
        let files = format!("COMPOSE_FILE={MAIN}:{OVERRIDE}:muster/compose.yaml");
        let state = folder.state();
        let ours = format!("{files}\nMUSTER_IMAGE=muster:latest\nMUSTER_STATE={state}\n");
        assert_eq!(variables, format!("COMPOSE_PROJECT_NAME=siem\n{ours}"));
        assert!(state.ends_with("/muster-state-siem") && !folder.path("muster/secrets").exists(), "{state}");
        assert!(config.contains("name = \"first\"") && config.contains("[\"a.example:1514\"]"), "{config}");
        let table: toml::Table = config.parse().expect("TOML");
        for section in ["enrollment", "channel"] {
            assert_eq!(table[section].as_table(), Some(&toml::toml! { balancers = ["nginx"] }), "{config}");
        }
        let third = folder.node_config(3);
        assert!(third.contains("name = \"node-3\"") && third.contains("\"node-3:1516\""), "{third}");

        // The third manager follows the worker without another run of the script.
        folder.write(MAIN, &main.replace("4.14.7", "4.14.8"));
        let third = &folder.services()["wazuh.third"];
        assert_eq!(third["image"], "wazuh/wazuh-manager:4.14.8");
        assert_eq!(source_of(third, "/var/ossec/etc"), "third-etc");
        assert_eq!(published(third), ["0.0.0.0:55020"]);
        assert_eq!(source_of(third, "/var/lib/muster-backups"), format!("{state}/backups"));
    }
}

#[test]
#[ignore = "slow, needs docker-compose and micromamba"]
fn installation_of_a_release_keeps_its_secrets_and_backups() {
    let backups = "services: { wazuh.master: { volumes: ['own:/var/lib/muster-backups'] } }\nvolumes: { own: {} }";
    for folder in Folder::for_each_compose(&[(MAIN, &case("multi-node.yml")), (OVERRIDE, backups)]) {
        folder.install();
        folder.write("muster/compose.yaml", &case("muster-0.5.yml"));
        let outside = folder.state();
        let (former, secrets) = (folder.path("muster/secrets"), format!("{outside}/secrets"));
        fs::rename(&secrets, &former).expect("a folder");
        folder.write("muster/secrets.sh", "# of the release");
        folder.write("muster/nginx.conf", "# edited");
        folder.write("later.yml", "services: { wazuh.third: { ports: ['127.0.0.1:1516:1516'] } }");
        folder.write(".env", &folder.read(".env").replace("compose.yaml", "compose.yaml:later.yml"));
        let files = [".env", "muster/nginx.conf", "muster/secrets/node-3/muster.toml", "muster/secrets/server.key"];
        let state = || (folder.services(), files.map(|name| folder.read(name)));
        let mut before = state();
        assert_eq!(folder.install(), "");
        let mut after = state();
        assert!(!folder.path("muster/secrets.sh").exists());

        // The service admin and the folder for backups are new, the secrets have moved, and nothing else changes.
        let moved = before.0.to_string().replace(former.to_str().expect("UTF-8"), &secrets);
        before.0 = serde_json::from_str(&moved).expect("JSON");
        let admin = after.0.as_object_mut().expect("services").remove("admin").expect("the service");
        assert_eq!(source_of(&admin, "/state/backups"), "own");
        assert_eq!(source_of(&admin, "/volumes/node-3/data"), "muster-node-3");
        assert_eq!(source_of(&admin, "/volumes/node-1/manager/etc"), "master-etc");
        for node in NODES {
            after.0[node]["depends_on"].as_object_mut().expect("services").remove("admin").expect("the service");
            let volumes = after.0[node]["volumes"].as_array_mut().expect("volumes");
            volumes.retain(|volume| volume["source"] != format!("{outside}/backups"));
        }
        assert_eq!(after, before);
    }
}

#[test]
#[ignore = "release check, needs docker-compose and micromamba"]
fn nodes_have_their_names_in_the_network_of_nginx() {
    for folder in Folder::for_each_compose(&[(MAIN, &case("own-network.yml"))]) {
        assert_eq!(folder.install(), "");
        let services = folder.services();
        assert_eq!(services["nginx"]["networks"].as_object().expect("networks").keys().collect::<Vec<_>>(), ["siem"]);
        for (service, name) in NODES.into_iter().zip(["node-1", "node-2", "node-3"]) {
            assert_eq!(services[service]["networks"], json!({ "siem": { "aliases": [name] } }));
        }
        assert!(services["admin"]["networks"].get("siem").is_some(), "{}", services["admin"]);
    }
}

#[test]
#[ignore = "release check, needs docker-compose and micromamba"]
fn new_ports_are_as_private_as_the_api_of_the_master() {
    let local = case("local-api.yml");
    let unpublished = local.replace("127.0.0.1:55000:55000", "1515:1515");
    let on_nginx = unpublished.replace("1514:1514", "[::1]:443:55000");
    let cases: [(_, &[&str]); 3] =
        [(local, &["127.0.0.1:55010", "127.0.0.1:55020"]), (unpublished, &[]), (on_nginx, &["::1:55010", "::1:55020"])];
    for (main, ports) in cases {
        for folder in Folder::for_each_compose(&[(MAIN, &main)]) {
            assert_eq!(folder.install(), "");
            assert_eq!(new_ports(&folder), ports);
        }
    }
}

#[test]
#[ignore = "release check, needs docker-compose and micromamba"]
fn env_file_is_read_as_compose_reads_it() {
    for name in ["export.env", "trailing-blanks.env"] {
        let (main, prod, variables) = (case("multi-node.yml"), case("prod.yml"), case(name));
        for folder in Folder::for_each_compose(&[(MAIN, &main), ("prod.yml", &prod), (".env", &variables)]) {
            folder.install();
            let expected = format!("COMPOSE_FILE={MAIN}:prod.yml:muster/compose.yaml\nMUSTER_IMAGE=muster:latest\n");
            assert_eq!(folder.read(".env"), format!("{expected}MUSTER_STATE={}\n", folder.state()));
            assert_eq!(folder.services()["wazuh.worker"]["environment"]["INDEXER_URL"], INDEXER);
        }
    }
}

#[test]
#[ignore = "release check, needs docker-compose and micromamba"]
fn third_manager_copies_nothing_that_is_unique() {
    let more = "
services:
  wazuh.worker:
    ports: ['514:514/udp']
    networks: { default: { ipv4_address: 192.0.2.7, aliases: [syslog] } }
    volumes: ['statistics:/var/ossec/stats']
volumes: { statistics: {} }";
    for folder in Folder::for_each_compose(&[(MAIN, &case("container-names.yml")), (OVERRIDE, more)]) {
        let warnings = folder.install();
        assert!(warnings.contains("container_name") && warnings.contains("both write to statistics"), "{warnings}");
        let services = folder.services();
        let (worker, third) = (&services["wazuh.worker"], &services["wazuh.third"]);
        assert_eq!(worker["container_name"], "siem-worker");
        assert_eq!(worker["networks"]["default"]["ipv4_address"], "192.0.2.7");
        assert!(third["container_name"].is_null() && third["ports"].is_null(), "{third}");
        assert_eq!(third["networks"], json!({ "default": { "aliases": ["node-3"] } }));
    }
}

#[test]
#[ignore = "release check, needs docker-compose and micromamba"]
fn worker_may_depend_on_the_master() {
    for folder in Folder::for_each_compose(&[(MAIN, &case("depends-on.yml"))]) {
        folder.install();
        let services = folder.services();
        assert!(services["wazuh.worker"]["depends_on"]["wazuh.master"].is_object());
        assert_eq!(services["wazuh.third"]["image"], services["wazuh.worker"]["image"]);
    }
}

#[test]
#[ignore = "release check, needs docker-compose and micromamba"]
fn third_manager_gets_the_settings_of_an_override_file() {
    let changes = case("prod.yml").replace("9200]", "9200, 'INDEXER_PASSWORD=pa$$s: #1']\n    image: own/manager:2");
    for folder in Folder::for_each_compose(&[(MAIN, &case("multi-node.yml")), (OVERRIDE, &changes)]) {
        let warnings = folder.install();
        assert!(warnings.contains(OVERRIDE) && !warnings.contains("pa$"), "{warnings}");
        assert_eq!(warnings.lines().count(), 1, "{warnings}");
        let services = folder.services();
        let (worker, third) = (&services["wazuh.worker"], &services["wazuh.third"]);
        assert_eq!(third["image"], "own/manager:2");
        assert_eq!(third["environment"]["INDEXER_URL"], INDEXER);
        assert_eq!(third["environment"], worker["environment"]);
        assert_eq!(source_of(third, "/var/ossec/etc"), "third-etc");
        let copy = folder.path("muster/worker.yaml");
        assert_eq!(fs::metadata(&copy).expect("a file").permissions().mode() & 0o777, 0o600);

        folder.write(OVERRIDE, NO_CHANGE);
        assert_eq!(folder.install(), "");
        assert!(!copy.exists());
    }
}

/// Compose 1 prints the common settings of such services as YAML aliases.
#[test]
#[ignore = "release check, needs docker-compose and micromamba"]
fn managers_may_extend_a_common_service() {
    let common = "
services:
  manager:
    image: wazuh/wazuh-manager:4.14.7
    command: [one, two]
    ulimits: { nofile: { soft: 1024, hard: 2048 } }
    volumes: [{ type: bind, source: /opt, target: /more, read_only: true, bind: { propagation: rslave } }]";
    let main = "
services:
  wazuh.master: { extends: { service: wazuh.worker }, container_name: master }
  wazuh.worker: { extends: { file: common.yml, service: manager }, container_name: worker }
  nginx: { image: nginx }";
    for folder in Folder::for_each_compose(&[(MAIN, main), ("common.yml", common)]) {
        let warnings = folder.install();
        assert_eq!(warnings.lines().count(), 1, "{warnings}");
        let third = &folder.services()["wazuh.third"];
        assert_eq!((&third["command"], source_of(third, "/more")), (&json!(["one", "two"]), "/opt"));
        assert_eq!(third["ulimits"], json!({ "nofile": { "soft": 1024, "hard": 2048 } }));
    }
}

#[test]
#[ignore = "release check, needs docker-compose and micromamba"]
fn second_worker_gets_a_warning() {
    for folder in Folder::for_each_compose(&[(MAIN, &case("second-worker.yml"))]) {
        let warnings = folder.install();
        assert!(
            warnings.starts_with("muster: warning: wazuh.worker2 ") && warnings.contains("remove it"),
            "{warnings}"
        );
        assert_eq!(warnings.lines().count(), 1, "{warnings}");
    }
}

#[test]
#[ignore = "release check, needs docker-compose and micromamba"]
fn project_that_does_not_fit_is_refused_unchanged() {
    let cases = [
        ("services: { nginx: { networks: [front] } }\nnetworks: { front: {} }", "", "need a common network"),
        ("services: { wazuh.worker: { network_mode: host } }", "", "wazuh.worker has network_mode"),
        ("services: { wazuh.worker: { deploy: { replicas: 2 } } }", "", "deploy.replicas"),
        ("services: { other: { image: other, ports: ['55020:80'] } }", "", "other, wazuh.third would all have 55020"),
        (NO_CHANGE, "MUSTER_BIND=0.0.0.0", "only on 127.0.0.1: remove MUSTER_BIND"),
        (NO_CHANGE, "COMPOSE_FILE=missing.yml", "missing.yml"),
    ];
    let main = case("local-api.yml");
    for (changes, variables, reason) in cases {
        for folder in Folder::for_each_compose(&[(MAIN, &main), (OVERRIDE, changes), (".env", variables)]) {
            let message = folder.refusal();
            assert!(message.contains(reason), "{message}");
        }
    }
}

#[test]
#[ignore = "slow, needs docker-compose and micromamba"]
fn published_api_password_is_replaced() {
    let published = muster_wazuh::password_hash::PUBLISHED_PASSWORD;
    let changes = format!(
        "services:
  wazuh.manager: {{ environment: ['API_PASSWORD={published}'] }}
  wazuh.dashboard: {{ environment: ['API_PASSWORD={published}'], volumes: ['./wazuh.yml:/data/config/wazuh.yml'] }}"
    );
    let (main, dashboard) = (case("single-node.yml"), format!("password: \"{published}\"\n"));
    for folder in Folder::for_each_compose(&[(MAIN, &main), (OVERRIDE, &changes), ("wazuh.yml", &dashboard)]) {
        folder.install();
        let (password, services) =
            (folder.read(&format!("{}/secrets/wazuh-wui-password", folder.state())), folder.services());
        for service in ["wazuh.manager", "wazuh.dashboard"] {
            assert_eq!(services[service]["environment"]["API_PASSWORD"], password.trim());
        }
        assert_eq!(folder.read("wazuh.yml"), dashboard.replace(published, password.trim()));
        assert!(folder.node_config(1).contains(password.trim()));
    }
}

#[test]
#[ignore = "slow, needs docker-compose and micromamba"]
fn single_node_gets_one_node_and_can_return() {
    let conf = "<cluster><name>wazuh</name><node_name>node01</node_name><disabled>yes</disabled></cluster>";
    for folder in Folder::for_each_compose(&[(MAIN, &case("single-node.yml")), ("m.conf", conf)]) {
        let before = folder.services();
        assert_eq!(folder.install(), "");
        let services = folder.services();
        let names: Vec<_> = services.as_object().expect("services").keys().collect();
        assert_eq!(names, ["admin", "muster-program", "wazuh.dashboard", "wazuh.manager"]);
        let manager = &services["wazuh.manager"];
        assert_eq!(manager["entrypoint"], json!(["/opt/muster/entrypoint", "--import-from", "1"]));
        assert_eq!(published(manager), published(&before["wazuh.manager"]));
        assert_eq!(source_of(manager, "/var/ossec/etc"), "manager-etc");
        assert_eq!(source_of(manager, "/etc/muster-source"), format!("{}/secrets/node-1", folder.state()));

        let config = folder.node_config(1);
        let table: toml::Table = config.parse().expect("TOML");
        assert_eq!(table["cluster"]["members"].as_array().map(Vec::len), Some(1));
        assert!(table["cluster"].get("name").is_none(), "the setup chooses the name: {config}");
        assert!(config.contains("name = \"node01\"") && !config.contains("balancer"), "{config}");

        assert_eq!(services["admin"]["environment"]["MUSTER_SERVICES"], "wazuh.manager");
        assert!(!folder.path(&folder.state()).join("secrets/node-2").exists());

        folder.write(".env", &folder.read(".env").replace(":muster/compose.yaml", ""));
        assert_eq!(folder.services(), before);
    }
}
