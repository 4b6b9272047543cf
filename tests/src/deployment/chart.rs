//! The Helm chart in `deploy/helm/muster`: what Docker needs to run its pods.
//!
//! Docker gets all settings that it supports. A field that this module does not know ends the test, so that no setting
//! of the chart is ignored by mistake.

mod volumes;

use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::machine::commands::{ROOT, run};

/// Release name in `deploy/helm/muster/README.md`. The names of all pods and services start with it.
const RELEASE: &str = "muster";

/// Known fields of objects in the specification of a pod. Some of them have no effect on a single machine.
const KNOWN_FIELDS: [(&str, &[&str]); 7] = [
    (
        "",
        &[
            "affinity",
            "automountServiceAccountToken",
            "containers",
            "initContainers",
            "securityContext",
            "terminationGracePeriodSeconds",
            "volumes",
        ],
    ),
    (
        "/securityContext",
        // Docker uses the same seccomp profile by default.
        &["fsGroup", "fsGroupChangePolicy", "runAsGroup", "runAsNonRoot", "runAsUser", "seccompProfile"],
    ),
    (
        "/containers/0",
        &[
            "args",
            "env",
            "image",
            "imagePullPolicy",
            "lifecycle",
            "livenessProbe",
            "name",
            "ports",
            "readinessProbe",
            "resources",
            "securityContext",
            "startupProbe",
            "volumeMounts",
        ],
    ),
    ("/containers/0/securityContext", &["allowPrivilegeEscalation", "capabilities", "readOnlyRootFilesystem"]),
    ("/containers/1", COPIER_FIELDS),
    ("/initContainers/0", COPIER_FIELDS),
    ("/volumes/0", &["emptyDir", "name"]),
];

/// Known fields of the containers that copy files. `tools/chart` checks that they have the node's security context.
const COPIER_FIELDS: &[&str] =
    &["args", "env", "image", "imagePullPolicy", "name", "resources", "securityContext", "volumeMounts"];

/// Container of a pod.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Container {
    /// Copies the files of the node before its start.
    Init,
    /// Runs the node.
    Node,
    /// Copies changed files.
    Sidecar,
}

/// Kubernetes objects of the chart.
#[derive(Debug)]
pub(crate) struct Chart {
    objects: Vec<Value>,
}

impl Chart {
    /// Renders the chart with the values in this file.
    ///
    /// # Panics
    /// If there is no helm, or if the chart is invalid or has an unknown field.
    pub(crate) fn render(values: &Path) -> Self {
        let mut command = Command::new("tools/chart");
        let rendered = run(command.current_dir(ROOT).args(["render", RELEASE, "--values"]).arg(values));
        let objects = rendered.lines().map(|object| serde_json::from_str::<Value>(object).expect("the object is JSON"));
        let chart = Self { objects: objects.collect() };
        let counts = ["initContainers", "containers"].map(|list| items(&chart.pod_spec()[list]).count());
        assert_eq!(counts, [1, 2], "this module starts an init container, a node and a sidecar for each pod");
        for (path, known) in KNOWN_FIELDS {
            let object = chart.pod_spec().pointer(path).and_then(Value::as_object).expect("the object exists");
            let unknown: Vec<&String> = object.keys().filter(|field| !known.contains(&field.as_str())).collect();
            assert!(unknown.is_empty(), "the chart has fields that this module does not know: {path} {unknown:?}");
        }
        chart
    }

    /// Returns the name of a pod. The first one has the number 0.
    pub(crate) fn pod(number: usize) -> String {
        format!("{RELEASE}-{number}")
    }

    /// Returns the names that the headless service gives to a pod, also before it is ready.
    ///
    /// # Panics
    /// If the chart has no such service.
    pub(crate) fn host_names(&self, pod: &str) -> [String; 2] {
        let name = string(&self.stateful_set()["serviceName"]);
        let service = &self.object("Service", name)["spec"];
        assert_eq!(service["clusterIP"], "None", "{service}");
        assert_eq!(service["publishNotReadyAddresses"], true, "{service}");
        [format!("{pod}.{name}"), format!("{pod}.{name}.default.svc")]
    }

    /// Returns the ports of a pod, each with its protocol.
    pub(crate) fn ports(&self) -> impl Iterator<Item = (u32, String)> {
        items(&self.container()["ports"])
            .map(|port| (number(&port["containerPort"]), port["protocol"].as_str().unwrap_or("TCP").to_lowercase()))
    }

    /// Returns the arguments of `docker run` for a container, without its network. The volumes are in this directory.
    pub(crate) fn arguments(&self, pod: &str, container: Container, volumes: &Path) -> Vec<String> {
        let container = match container {
            Container::Init => &self.pod_spec()["initContainers"][0],
            Container::Node => self.container(),
            Container::Sidecar => &self.pod_spec()["containers"][1],
        };
        let (pod_context, context) = (&self.pod_spec()["securityContext"], &container["securityContext"]);
        let mut arguments = vec![
            format!("--hostname={pod}"),
            format!("--user={}:{}", pod_context["runAsUser"], pod_context["runAsGroup"]),
            format!("--group-add={}", pod_context["fsGroup"]),
            // Docker writes the unit as GiB, Kubernetes as Gi.
            format!("--memory={}B", string(&container["resources"]["limits"]["memory"])),
        ];
        if context["readOnlyRootFilesystem"] == true {
            arguments.push("--read-only".to_owned());
        }
        if context["allowPrivilegeEscalation"] == false {
            arguments.push("--security-opt=no-new-privileges".to_owned());
        }
        arguments.extend(items(&context["capabilities"]["drop"]).map(|name| format!("--cap-drop={}", string(name))));
        let variables: Vec<(&str, &str)> =
            items(&container["env"]).map(|variable| variable_of(pod, variable)).collect();
        arguments.extend(variables.iter().map(|(name, value)| format!("--env={name}={value}")));
        for mount in items(&container["volumeMounts"]) {
            assert!(mount["subPath"].is_null() && mount["subPathExpr"].is_null(), "{mount} misses changed files");
            let source = volumes.join(string(&mount["name"]));
            let mode = if mount["readOnly"] == true { "ro" } else { "rw" };
            arguments.push(format!("--volume={}:{}:{mode}", source.display(), string(&mount["mountPath"])));
        }
        arguments.push(string(&container["image"]).to_owned());
        // Kubernetes expands variables in the arguments, but not in a hook.
        let expand = |text: String, (name, value): &(&str, &str)| text.replace(&format!("$({name})"), value);
        let texts = items(&container["args"]).map(|argument| string(argument).to_owned());
        arguments.extend(texts.map(|text| variables.iter().fold(text, expand)));
        arguments
    }

    /// Returns the URL that a probe requests from a pod with this address, and its timeout.
    pub(crate) fn probe(&self, probe: &str, address: Ipv4Addr) -> (String, Duration) {
        let probe = &self.container()[probe];
        let get = &probe["httpGet"];
        let port = items(&self.container()["ports"]).find(|port| port["name"] == get["port"]).expect("a known port");
        let (scheme, port) = (string(&get["scheme"]).to_lowercase(), number(&port["containerPort"]));
        let url = format!("{scheme}://{address}:{port}{}", string(&get["path"]));
        (url, Duration::from_secs(number(&probe["timeoutSeconds"]).into()))
    }

    /// Returns the command of the `preStop` hook.
    pub(crate) fn pre_stop(&self) -> impl Iterator<Item = &str> {
        items(&self.container()["lifecycle"]["preStop"]["exec"]["command"]).map(string)
    }

    /// Returns the time for the `preStop` hook and the shutdown of the node together.
    pub(crate) fn grace_period(&self) -> Duration {
        Duration::from_secs(number(&self.pod_spec()["terminationGracePeriodSeconds"]).into())
    }

    fn stateful_set(&self) -> &Value {
        &self.object("StatefulSet", RELEASE)["spec"]
    }

    fn pod_spec(&self) -> &Value {
        &self.stateful_set()["template"]["spec"]
    }

    fn container(&self) -> &Value {
        &self.pod_spec()["containers"][0]
    }

    fn object(&self, kind: &str, name: &str) -> &Value {
        let is_it = |object: &&Value| object["kind"] == kind && object["metadata"]["name"] == name;
        self.objects.iter().find(is_it).unwrap_or_else(|| panic!("the chart has no {kind} {name}"))
    }
}

/// Returns the name and the value of an environment variable.
fn variable_of<'a>(pod: &'a str, variable: &'a Value) -> (&'a str, &'a str) {
    let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
        Some("metadata.name") => pod,
        Some(other) => panic!("this module does not know the field {other} of a pod"),
        None => string(&variable["value"]),
    };
    (string(&variable["name"]), value)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn string(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("expected a string: {value}"))
}

fn number(value: &Value) -> u32 {
    let number = value.as_u64().and_then(|number| number.try_into().ok());
    number.unwrap_or_else(|| panic!("expected a small number: {value}"))
}
