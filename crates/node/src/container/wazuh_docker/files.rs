//! Writes the secrets, the folder `muster/` and `.env`, and replaces the published API password.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::{Path, PathBuf};

use anyhow::Context;
use muster_cli::input::password_file;
use muster_net::AtomicFile;
use muster_wazuh::password_hash::PUBLISHED_PASSWORD;
use toml_edit::{Array, DocumentMut, table, value};

use super::addition::bracketed;
use super::layout::{Layout, api_port, origin};
use super::model::Service;
use super::plan::{Plan, WORKER_FILE};
use super::project::{OUR_FILE, Project};
use super::warn;
use crate::container::file_tree;
use crate::container::secrets::{Secrets, Wishes};

const NGINX_CONF: &str = include_str!("nginx.conf");

/// Files of release 0.7 and earlier. The service `admin` does the work of the script, and only the script read this `.env`.
const OBSOLETE: [&str; 2] = ["muster/secrets.sh", "muster/.env"];

/// Writes all files. Existing secrets, settings and `nginx.conf` stay.
pub(super) fn write(project: &Project, plan: &Plan, hosts: &[String]) -> anyhow::Result<()> {
    let path = |name: &str| project.directory.join(name);
    let write_public =
        |name: &str, text: &str| replace(&path(name), text).with_context(|| format!("cannot write {name}"));
    fs::create_dir_all(path("muster")).context("cannot create the folder muster")?;
    let secrets = Secrets::new(&project.state);
    write_secrets(&secrets, project, plan.layout, hosts)?;
    if plan.layout.balancer.is_some() && !path("muster/nginx.conf").exists() {
        write_public("muster/nginx.conf", NGINX_CONF)?;
    }
    if let Some(worker) = &plan.worker {
        file_tree::write(&path(WORKER_FILE), worker)?; // it has the indexer's password
    }
    write_public(OUR_FILE, &plan.addition)?;
    for name in OBSOLETE.into_iter().chain(plan.worker.is_none().then_some(WORKER_FILE)) {
        file_tree::remove(&path(name))?;
    }

    // The cluster does not import the published password, so the managers and the dashboard get that of the cluster.
    let password =
        password_file::read(&secrets.path("wazuh-wui-password")).context("cannot read wazuh-wui-password")?;
    let mounts = project.model.services.values().flat_map(Service::mounts);
    let of_dashboard = mounts.filter(|mount| mount.target.ends_with("/wazuh.yml")).map(|mount| path(&mount.source));
    for file in project.own_files().into_iter().chain([WORKER_FILE]).map(path).chain(of_dashboard) {
        let text = fs::read_to_string(&file).unwrap_or_default();
        if let Some(new) = without_published_password(project, &file, &text, password.reveal()) {
            replace(&file, &new).with_context(|| format!("cannot write {}", file.display()))?;
        }
    }
    // .env comes last, because the next command of Compose uses it.
    let env = project.new_env(OUR_FILE);
    write_public(".env", &without_published_password(project, &path(".env"), &env, password.reveal()).unwrap_or(env))
}

fn write_secrets(secrets: &Secrets, project: &Project, layout: Layout, hosts: &[String]) -> anyhow::Result<()> {
    let enrollment_password = secrets.path("enrollment-password");
    if !enrollment_password.exists() {
        // While the file is empty, ossec.conf decides, or else the cluster generates a password.
        file_tree::write(&enrollment_password, "")?;
    }
    let mut wishes = Wishes { nodes: layout.nodes.len(), hosts: hosts.to_vec(), ..Wishes::default() };
    if !secrets.path("server.pem").exists() {
        wishes.hosts.push(rustix::system::uname().nodename().to_string_lossy().into_owned());
        wishes.hosts.extend([layout.managers[0]].into_iter().chain(layout.balancer).map(str::to_owned));
    }
    if let Some(host) = wishes.hosts.first().map(|host| bracketed(host)) {
        wishes.console_nodes =
            layout.numbered().map(|(number, _)| format!("https://{host}:{}", api_port(number))).collect();
        wishes.agent_addresses = vec![format!("{host}:1514")];
    }
    secrets.write(&wishes, &|number, config| {
        let manager = project.model.service(origin(layout.nodes[number - 1]));
        let ossec_conf = ossec_conf(manager).and_then(|path| fs::read(path).ok()).unwrap_or_default();
        // The third manager has the worker's ossec.conf, but must not have its name.
        let is_own = number <= layout.managers.len();
        adapt(config, node_name(&String::from_utf8_lossy(&ossec_conf)).filter(|_| is_own), layout.balancer);
    })
}

/// Adapts a new configuration. The node keeps its manager's name, so that it finds the earlier scan results. It also keeps
/// the manager's certificate for enrollment, which agents may verify.
fn adapt(config: &mut DocumentMut, name: Option<&str>, balancer: Option<&str>) {
    if let Some(name) = name {
        config["node"]["name"] = value(name);
    }
    if let Some(enrollment) = config["enrollment"].as_table_mut() {
        enrollment.retain(|key, _| key != "certificate" && key != "key");
    }
    if let Some(balancer) = balancer {
        for section in ["api", "enrollment", "channel"] {
            config.entry(section).or_insert_with(table)["balancers"] = value(Array::from_iter([balancer]));
        }
    }
}

/// Returns the file that the image copies to `ossec.conf`.
fn ossec_conf(manager: &Service) -> Option<PathBuf> {
    let source = |target: &str, rest: &str| Some(PathBuf::from(manager.source_of(target)? + rest));
    source("/wazuh-config-mount/etc/ossec.conf", "")
        .or_else(|| source("/wazuh-config-mount/etc", "/ossec.conf"))
        .or_else(|| source("/wazuh-config-mount", "/etc/ossec.conf"))
}

/// Returns the manager's name, also if its cluster is disabled. The image replaces its placeholder only at the start.
fn node_name(ossec_conf: &str) -> Option<&str> {
    let name = ossec_conf.rsplit_once("<node_name>")?.1.split_once("</node_name>")?.0.trim();
    let is_valid = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    (is_valid && name != "to_be_replaced_by_hostname").then_some(name)
}

/// Returns the new text of a file that has the published password. A running cluster has imported that password, so the
/// operator has to change it there first.
fn without_published_password(project: &Project, file: &Path, text: &str, password: &str) -> Option<String> {
    let file = file.strip_prefix(&project.directory).unwrap_or(file).display();
    if !text.contains(PUBLISHED_PASSWORD) {
        return None;
    }
    if project.has_muster {
        warn(&format!(
            "{file} has the published API password: run `muster users set-password wazuh-wui`, and write the new one there"
        ));
        return None;
    }
    let state = project.state.display();
    println!("{file} gets the API password in {state}/secrets/wazuh-wui-password, instead of the published one");
    Some(text.replace(PUBLISHED_PASSWORD, password))
}

/// Creates a file, or replaces it atomically by a new one with the same owner and mode. A running container keeps the old file,
/// and thus the password that its manager still has.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    if !path.exists() {
        return muster_net::write_atomically(path, text.as_bytes(), 0o644);
    }
    let (path, old) = (path.canonicalize()?, path.metadata()?);
    let mut new = AtomicFile::create(&path, 0o600)?;
    new.write_all(text.as_bytes())?;
    _ = fchown(new.file(), Some(old.uid()), Some(old.gid())); // only root can give a file away
    new.file().set_permissions(old.permissions())?;
    new.commit()
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn name_is_the_last_valid_one_of_the_manager() {
        assert_eq!(node_name("<node_name>a</node_name>\r\n<node_name> node.01 </node_name>"), Some("node.01"));
        for text in ["", "<node_name>a b</node_name>", "<node_name>to_be_replaced_by_hostname</node_name>"] {
            assert_eq!(node_name(text), None);
        }
    }

    #[test]
    fn node_trusts_nginx_and_keeps_the_enrollment_certificate() {
        let mut config: DocumentMut =
            "[node]\nname = 'node-1'\n[api]\nkey = 'k'\n[enrollment]\nkey = 'k'\n".parse().unwrap();
        adapt(&mut config, Some("first"), Some("nginx"));
        let expected = "node.name = 'first'\napi = { key = 'k', balancers = ['nginx'] }\n\
                        enrollment.balancers = ['nginx']\nchannel.balancers = ['nginx']";
        assert_eq!(config.to_string().parse::<toml::Table>(), expected.parse());
    }

    #[test]
    fn replaced_file_keeps_its_link_and_mode() {
        let directory = tempfile::tempdir().unwrap();
        let [file, link, mounted] = ["file", "link", "mounted"].map(|name| directory.path().join(name));
        fs::write(&file, "old").unwrap();
        fs::set_permissions(&file, Permissions::from_mode(0o664)).unwrap();
        symlink(&file, &link).unwrap();
        fs::hard_link(&file, &mounted).unwrap();
        replace(&link, "new").unwrap();
        assert_eq!([&file, &mounted].map(|path| fs::read_to_string(path).unwrap()), ["new", "old"]);
        assert_eq!((link.is_symlink(), file.metadata().unwrap().mode() & 0o777), (true, 0o664));
    }
}
