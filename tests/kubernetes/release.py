"""A release of the chart in its own namespace, with its own machines. It plays the kubelet's part for the status of pods."""

import base64
import json
import os
import subprocess
from pathlib import Path

from control_plane import DEADLINE, ControlPlane, Object

PODS = ["muster-0", "muster-1", "muster-2"]
CERTIFICATES = ["ca.pem", "server.pem", "server.key"] + [f"muster-{n}.{kind}" for n in range(5) for kind in ("pem", "key")]
STORAGE_CLASS = "growing"


class Refused(Exception):
    """Failure of helm or of a script, with its message."""


def is_ready(pod: Object) -> bool:
    conditions = {condition["type"]: condition["status"] for condition in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


class Release:
    """The release `muster`."""

    def __init__(self, plane: ControlPlane, namespace: str, machines: int) -> None:
        self.plane, self.namespace = plane, namespace
        self.values: Object = {
            "image": {"repository": "registry.example.com/muster", "tag": "1"},
            "users": {"wazuhPassword": "one", "wazuhWuiPassword": "two"},
            "backup": {"enabled": False},
            "enrollment": {"password": "three"},
            "nodeSelector": {"test": namespace},
        }
        # Pods that do not become ready.
        self.broken: set[str] = set()
        # For each deleted pod: the other pods that were ready at that time.
        self.stops: list[tuple[str, list[str]]] = []
        self._machines = 0
        self._claims: set[str] = set()
        plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        plane.until("the service account exists", lambda: self.objects("serviceaccounts"))
        self.create_secret("muster-certificates", dict.fromkeys(CERTIFICATES, "first"))
        for _ in range(machines):
            self.add_machine()

    def path(self, resource: str) -> str:
        group = "apis/apps/v1" if resource.startswith("statefulsets") else "api/v1"
        return f"/{group}/namespaces/{self.namespace}/{resource}"

    def objects(self, resource: str) -> dict[str, Object]:
        return {item["metadata"]["name"]: item for item in self.plane.request("GET", self.path(resource))["items"]}

    def patch(self, resource: str, change: Object) -> None:
        self.plane.request("PATCH", self.path(resource), change)

    def create_secret(self, name: str, files: dict[str, str]) -> None:
        self.plane.request("POST", self.path("secrets"), {"metadata": {"name": name}, "stringData": files})

    def secret(self, name: str) -> dict[str, bytes]:
        data = self.plane.request("GET", self.path(f"secrets/{name}"))["data"]
        return {key: base64.b64decode(value) for key, value in data.items()}

    def add_machine(self) -> None:
        self._machines += 1
        name = f"{self.namespace}-{self._machines}"
        room = {"cpu": "16", "memory": "64Gi", "pods": "100"}
        machine = {
            "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "test": self.namespace}},
            "status": {"capacity": room, "allocatable": room, "conditions": [{"type": "Ready", "status": "True"}]},
        }
        self.plane.request("POST", "/api/v1/nodes", machine)

    def helm(self, chart: Path, *options: str, **changes: object) -> None:
        """Installs or upgrades the release with changed values. They stay for later calls, unless helm fails."""
        values = self.values | changes
        command = [os.environ["HELM"], "upgrade", "--install", "muster", str(chart), "--values=-", *options]
        command += [f"--namespace={self.namespace}", f"--kubeconfig={self.plane.kubeconfig}"]
        # No setting of the user may lead helm to another cluster.
        environment = {"HOME": str(self.plane.directory)}
        result = subprocess.run(
            command, input=json.dumps(values), env=environment, text=True, capture_output=True, timeout=DEADLINE
        )
        if result.returncode != 0:
            raise Refused(result.stderr)
        self.values = values

    def create_claim(self, name: str) -> str:
        """Creates a claim with a volume, and returns the name of the volume."""
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "500Mi"}}}
        self.plane.request("POST", self.path("persistentvolumeclaims"), {"metadata": {"name": name}, "spec": spec})
        self._provide_volumes()
        self.plane.until("the claim has a volume", lambda: self.volumes()[name])
        return self.volumes()[name]

    def volumes(self) -> dict[str, str]:
        """Returns the volume of each claim."""
        return {name: claim["spec"].get("volumeName", "") for name, claim in self.objects("persistentvolumeclaims").items()}

    def move_volume(self, chart: Path, source: str, target: str) -> None:
        path = f"{Path(os.environ['KUBECTL']).parent}:{os.environ['PATH']}"
        environment = {"HOME": str(self.plane.directory), "KUBECONFIG": str(self.plane.kubeconfig), "PATH": path}
        command = [str(chart / "move-volume.sh"), self.namespace, source, target]
        result = subprocess.run(command, env=environment, text=True, capture_output=True, timeout=DEADLINE)
        if result.returncode != 0:
            raise Refused(result.stderr)

    def settle(self) -> None:
        """Starts and stops pods until Kubernetes has nothing more to do."""
        try:
            self.plane.until(f"the pods in {self.namespace} are settled", self._step)
        except TimeoutError as error:
            for resource in ("statefulsets", "pods", "persistentvolumeclaims"):
                for name, item in self.objects(resource).items():
                    error.add_note(f"{name}: {item['status']}")
            raise

    def take_stops(self) -> list[tuple[str, list[str]]]:
        """Settles, and returns the stops since the last call."""
        self.settle()
        stops, self.stops = self.stops, []
        return stops

    def break_pod(self, name: str) -> None:
        self.broken.add(name)
        self._set_ready(name, False)

    def delete_pod(self, name: str) -> None:
        self.plane.request("DELETE", self.path(f"pods/{name}"))

    def orphan_pods(self) -> None:
        """Does the same as `kubectl delete statefulset muster --cascade=orphan`."""
        self.plane.request("DELETE", self.path("statefulsets/muster"), {"propagationPolicy": "Orphan"})
        self.plane.until("the StatefulSet is gone", lambda: not self.objects("statefulsets"))

    def machines(self) -> list[str]:
        """Returns the machine of each pod that has one."""
        return [pod["spec"]["nodeName"] for pod in self.objects("pods").values() if "nodeName" in pod["spec"]]

    def _step(self) -> bool:
        """Does the next work of the kubelets and the storage driver. Returns whether the release is settled."""
        self._provide_volumes()
        # The controller writes the status after it has deleted pods. So this order of reads misses no deletion.
        stateful_set, pods = self.objects("statefulsets")["muster"], self.objects("pods")
        spec, status = stateful_set["spec"], stateful_set["status"]
        if status.get("observedGeneration") != stateful_set["metadata"]["generation"]:
            return False
        ready = [name for name, pod in pods.items() if is_ready(pod)]
        stopping = [name for name, pod in pods.items() if "deletionTimestamp" in pod["metadata"]]
        for name in stopping:
            self.stops.append((name, ready))
            self.plane.request("DELETE", self.path(f"pods/{name}"), {"gracePeriodSeconds": 0})
        scheduled = {name for name, pod in pods.items() if "nodeName" in pod["spec"]}
        starting = scheduled - {*ready, *stopping, *self.broken}
        for name in starting:
            self._set_ready(name, True)
        if stopping or starting or len(pods) != spec["replicas"] or status.get("readyReplicas", 0) != len(ready):
            return False
        # The scheduler can also refuse a pod for a moment, until it sees that the previous one is gone.
        is_full = len(scheduled) >= self._machines
        if not all(name in scheduled or (is_full and self._has_no_machine(pod)) for name, pod in pods.items()):
            return False
        if spec["updateStrategy"]["type"] == "OnDelete":
            return True
        # A rolling update goes from the last pod to the first, and waits at an unready one.
        for name, pod in reversed(pods.items()):
            if pod["metadata"]["labels"]["controller-revision-hash"] != status["updateRevision"]:
                return False
            if name not in ready:
                break
        return True

    @staticmethod
    def _has_no_machine(pod: Object) -> bool:
        return any("anti-affinity" in condition.get("message", "") for condition in pod["status"].get("conditions", []))

    def _set_ready(self, name: str, ready: bool) -> None:
        status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(ready)}]}
        self.patch(f"pods/{name}/status", {"status": status})

    def _provide_volumes(self) -> None:
        for name, claim in self.objects("persistentvolumeclaims").items():
            if name not in self._claims and "volumeName" not in claim["spec"]:
                self._claims.add(name)
                spec = {
                    "accessModes": claim["spec"]["accessModes"],
                    "capacity": claim["spec"]["resources"]["requests"],
                    "storageClassName": STORAGE_CLASS,
                    "claimRef": {"namespace": self.namespace, "name": name, "uid": claim["metadata"]["uid"]},
                    "csi": {"driver": "test.example.com", "volumeHandle": f"{self.namespace}-{name}"},
                }
                volume = {"metadata": {"name": f"{self.namespace}-{name}"}, "spec": spec}
                self.plane.request("POST", "/api/v1/persistentvolumes", volume)


def create_storage_class(plane: ControlPlane) -> None:
    """Creates the default class, whose volumes can grow."""
    metadata = {"name": STORAGE_CLASS, "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    storage_class = {"metadata": metadata, "provisioner": "test.example.com", "allowVolumeExpansion": True}
    plane.request("POST", "/apis/storage.k8s.io/v1/storageclasses", storage_class)
