//! Secrets and volumes of the pods, as directories on this machine.

use std::fs;
use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt as _, chown, symlink};
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::{Chart, items, number, string};
use crate::machine::commands::run;

/// Instructions for users. They create the certificates.
const README: &str = include_str!("../../../../deploy/helm/muster/README.md");

/// Host name in the instructions that users replace with their own.
const EXAMPLE_HOST: &str = "muster.example.com";

/// Commands in the instructions: the tested program, and `kubectl create secret generic NAME --from-file=DIRECTORY`,
/// which copies the directory.
const COMMANDS: &str = r#"
muster() { "$0" "$@"; }
kubectl() { cp -r "${5#--from-file=}" "$4"; }
"#;

/// Mode of the root directory of a new volume with an `fsGroup`.
const VOLUME_MODE: u32 = 0o2775;

impl Chart {
    /// Creates the secrets in `directory`: those of the chart, and the certificates as in the instructions for users.
    /// Agents and clients use `hosts`, which are separated by commas.
    ///
    /// # Panics
    /// If a command of the instructions fails.
    pub(crate) fn create_secrets(&self, program: &Path, hosts: &str, directory: &Path) {
        for secret in self.objects.iter().filter(|object| object["kind"] == "Secret") {
            let secret_dir = directory.join(string(&secret["metadata"]["name"]));
            fs::create_dir_all(&secret_dir).expect("the directory is writable");
            for (key, value) in secret["stringData"].as_object().into_iter().flatten() {
                fs::write(secret_dir.join(key), string(value)).expect("the directory is writable");
            }
        }
        let mut blocks = README.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
        let steps = blocks
            .find(|block| block.contains("muster container setup"))
            .expect("the instructions create certificates");
        assert!(steps.contains(EXAMPLE_HOST), "{steps}");
        let script = [COMMANDS, &steps.replace(EXAMPLE_HOST, hosts)].concat();
        run(Command::new("bash").args(["-euc", &script]).arg(program).current_dir(directory));
    }

    /// Creates the volumes of a pod in `directory`, with the owners and modes that Kubernetes sets.
    ///
    /// # Panics
    /// If this process is not root, or a secret has no such key.
    pub(crate) fn create_volumes(&self, secrets: &Path, directory: &Path) {
        let group = number(&self.pod_spec()["securityContext"]["fsGroup"]);
        let claims = items(&self.stateful_set()["volumeClaimTemplates"]).map(|claim| &claim["metadata"]);
        for volume in claims.chain(self.volumes("emptyDir")) {
            let volume = directory.join(string(&volume["name"]));
            fs::create_dir_all(&volume).expect("the directory is writable");
            set_owner(&volume, group, VOLUME_MODE);
        }
        self.project_secrets(secrets, directory);
    }

    /// Deletes the files that Kubernetes deletes with a pod.
    ///
    /// # Panics
    /// If the pod has no volumes in `directory`.
    pub(crate) fn clear_volumes(&self, directory: &Path) {
        for volume in self.volumes("emptyDir") {
            fs::remove_dir_all(directory.join(string(&volume["name"]))).expect("the directory is writable");
        }
    }

    /// Writes the files of the secrets into the volumes of a pod, as the kubelet does: into a new directory, to which
    /// the link `..data` then points. It deletes the previous directory.
    ///
    /// # Panics
    /// If this process is not root, or a secret is missing.
    pub(crate) fn project_secrets(&self, secrets: &Path, directory: &Path) {
        let group = number(&self.pod_spec()["securityContext"]["fsGroup"]);
        for volume in self.volumes("projected") {
            let (root, projected) = (directory.join(string(&volume["name"])), &volume["projected"]);
            let version = format!("..{:08x}", rand::random::<u32>());
            fs::create_dir_all(root.join(&version)).expect("the directory is writable");
            set_owner(&root, group, 0o755);
            set_owner(&root.join(&version), group, 0o755);
            for secret in items(&projected["sources"]).map(|source| &source["secret"]) {
                assert!(secret["items"].is_null(), "this module projects only whole secrets: {secret}");
                for file in fs::read_dir(secrets.join(string(&secret["name"]))).expect("the secret exists") {
                    let file = file.expect("the secret is readable");
                    let name = file.file_name();
                    let target = root.join(&version).join(&name);
                    fs::copy(file.path(), &target).expect("the directory is writable");
                    set_owner(&target, group, number(&projected["defaultMode"]));
                    if !root.join(&name).is_symlink() {
                        symlink(Path::new("..data").join(&name), root.join(&name)).expect("the directory is writable");
                    }
                }
            }
            let previous = fs::read_link(root.join("..data"));
            symlink(&version, root.join("..data_tmp")).expect("the directory is writable");
            fs::rename(root.join("..data_tmp"), root.join("..data")).expect("the directory is writable");
            if let Ok(previous) = previous {
                fs::remove_dir_all(root.join(previous)).expect("the directory is writable");
            }
        }
    }

    fn volumes(&self, kind: &str) -> impl Iterator<Item = &Value> {
        items(&self.pod_spec()["volumes"]).filter(move |volume| volume[kind].is_object())
    }
}

fn set_owner(path: &Path, group: u32, mode: u32) {
    chown(path, Some(0), Some(group)).expect("this process is root");
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("this process is root");
}
