"""A machine that runs pods: containerd and a kubelet, with local volumes and the names of Services.

It needs root, and its own namespaces for mounts, processes and the network. `tools/chart kubernetes` creates them. There is no
kube-proxy, so the name of a Service leads directly to its pods.
"""

import hashlib
import json
import os
import signal
import subprocess
import tarfile
import threading
from pathlib import Path

from control_plane import ControlPlane, Object
from release import STORAGE_CLASS

IMAGE = "registry.example.com/muster:1"
SANDBOX_IMAGE = "registry.example.com/pause:1"
NAME, ADDRESS, POD_NETWORK = "machine", "192.0.2.1", "198.51.100.0/24"

# The kubelet writes these settings of the whole kernel at its start. It gets plain files with the values that it wants.
KERNEL_SETTINGS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1_000_000,
    "kernel/keys/root_maxbytes": 25_000_000,
}


def has_own_namespaces() -> bool:
    return os.getpid() == 1 and "KUBELET" in os.environ


def run(*command: str | Path) -> None:
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


class Machine:
    """The processes of the machine. They end with the control plane."""

    def __init__(self, plane: ControlPlane) -> None:
        assert has_own_namespaces(), "the mounts and addresses below must not reach the host"
        self._plane, self._directory = plane, plane.directory / "machine"
        self._socket, self._hosts = self._directory / "containerd.sock", self._directory / "hosts"
        self._directory.mkdir()
        self._hosts.touch()
        self._isolate()
        self._start_runtime()
        self._start_kubelet()
        options = ["--keep-in-foreground", "--conf-file=/dev/null", "--user=root", "--no-resolv", "--no-hosts", "--local=/#/"]
        self._dns = plane.spawn(Path(os.environ["DNSMASQ"]), *options, f"--addn-hosts={self._hosts}")
        self._claims: set[str] = set()
        self._stopped = threading.Event()
        self._controller = threading.Thread(target=self._control)
        self._controller.start()

    def stop(self) -> None:
        """Lets the kubelet remove all containers, because their cgroups would outlast the namespaces."""
        try:
            self._plane.until("the containers are gone", lambda: not self._ctr("tasks", "list", "--quiet"))
        finally:
            self._stopped.set()
            self._controller.join()

    def _isolate(self) -> None:
        for path in ("/run", "/var/lib", "/var/log"):
            run("mount", "-t", "tmpfs", "tmpfs", path)
        for name, value in KERNEL_SETTINGS.items():
            file = self._directory / name.replace("/", ".")
            file.write_text(f"{value}\n")
            run("mount", "--bind", file, f"/proc/sys/{name}")
        run("ip", "address", "add", f"{ADDRESS}/32", "dev", "lo")

    def _start_runtime(self) -> None:
        addresses = {"type": "host-local", "subnet": POD_NETWORK}
        bridge = {"type": "bridge", "bridge": "pods", "isDefaultGateway": True, "ipam": addresses}
        (self._directory / "cni").mkdir()
        (self._directory / "cni/pods.conflist").write_text(json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]}))
        config = self._directory / "containerd.toml"
        config.write_text(f"""
            version = 2
            root = "{self._directory}/containerd"
            disabled_plugins = ["io.containerd.internal.v1.opt"]
            grpc.address = "{self._socket}"
            [plugins."io.containerd.grpc.v1.cri"]
            sandbox_image = "{SANDBOX_IMAGE}"
            restrict_oom_score_adj = true
            disable_apparmor = true
            cni = {{ bin_dir = "{os.environ["CNI_PLUGINS"]}", conf_dir = "{self._directory}/cni" }}
        """)
        self._plane.spawn(Path(os.environ["CONTAINERD"]), f"--config={config}")
        self._plane.until("containerd listens", self._socket.exists)
        root = self._directory / "root"
        run("tools/image-files", root, os.environ["MUSTER"])
        self._import(IMAGE, root, ["muster"])
        run("cp", "/usr/bin/sleep", root / "usr/bin/muster")
        self._import(SANDBOX_IMAGE, root, ["/usr/bin/muster", "infinity"])

    def _import(self, name: str, root: Path, entrypoint: list[str]) -> None:
        """Creates an image in the format of `docker save`."""
        layer, archive = self._directory / "layer.tar", self._directory / "image.tar"
        run("tar", "-cf", layer, "-C", root, ".")
        with layer.open("rb") as file:
            layers = {"type": "layers", "diff_ids": [f"sha256:{hashlib.file_digest(file, 'sha256').hexdigest()}"]}
        architecture = {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]
        process = {"Entrypoint": entrypoint, "Env": ["PATH=/usr/bin"]}
        files = {
            "config.json": {"architecture": architecture, "os": "linux", "config": process, "rootfs": layers},
            "manifest.json": [{"Config": "config.json", "RepoTags": [name], "Layers": [layer.name]}],
        }
        for file_name, content in files.items():
            (self._directory / file_name).write_text(json.dumps(content))
        with tarfile.open(archive, "w") as image:
            for file_name in (*files, layer.name):
                image.add(self._directory / file_name, file_name)
        self._ctr("images", "import", str(archive))

    def _ctr(self, *arguments: str) -> str:
        return subprocess.check_output(["ctr", f"--address={self._socket}", "--namespace=k8s.io", *arguments], text=True)

    def _start_kubelet(self) -> None:
        config = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "containerRuntimeEndpoint": f"unix://{self._socket}",
            "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"},
            "clusterDNS": [ADDRESS],
            "clusterDomain": "cluster.local",
            "resolvConf": "/dev/null",
            "volumePluginDir": f"{self._directory}/plugins",
            "cgroupsPerQOS": False,
            "enforceNodeAllocatable": [],
            "evictionHard": {"memory.available": "100Mi"},
            "imageGCHighThresholdPercent": 100,
            "failSwapOn": False,
            "makeIPTablesUtilChains": False,
            "oomScoreAdj": 0,
        }
        (self._directory / "kubelet.json").write_text(json.dumps(config))
        options = [f"--kubeconfig={self._plane.kubeconfig}", f"--hostname-override={NAME}", f"--node-ip={ADDRESS}"]
        self._plane.spawn(Path(os.environ["KUBELET"]), f"--config={self._directory}/kubelet.json", *options)
        self._plane.until("the machine has registered", lambda: self._list("/api/v1/nodes"))

    def _list(self, path: str) -> list[Object]:
        items: list[Object] = self._plane.request("GET", path)["items"]
        return items

    def _control(self) -> None:
        while not self._stopped.wait(0.5):
            self._provide_volumes()
            self._publish_names()

    def _provide_volumes(self) -> None:
        for claim in self._list("/api/v1/persistentvolumeclaims"):
            reference = {key: claim["metadata"][key] for key in ("namespace", "name", "uid")}
            if reference["uid"] in self._claims:
                continue
            self._claims.add(reference["uid"])
            path = self._directory / reference["uid"]
            path.mkdir()
            here = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [NAME]}]}
            spec = {
                "accessModes": claim["spec"]["accessModes"],
                "capacity": claim["spec"]["resources"]["requests"],
                "storageClassName": STORAGE_CLASS,
                "claimRef": reference,
                "local": {"path": str(path)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}},
            }
            self._plane.request("POST", "/api/v1/persistentvolumes", {"metadata": {"name": reference["uid"]}, "spec": spec})

    def _publish_names(self) -> None:
        lines = []
        for part in self._list("/apis/discovery.k8s.io/v1/endpointslices"):
            metadata = part["metadata"]
            service = f"{metadata['labels']['kubernetes.io/service-name']}.{metadata['namespace']}.svc.cluster.local"
            for pod in part["endpoints"] or []:
                if pod["conditions"]["ready"]:
                    own_name = f"{pod['hostname']}.{service}" if "hostname" in pod else ""
                    lines.append(f"{pod['addresses'][0]} {service} {own_name}\n")
        if "".join(lines) != self._hosts.read_text():
            self._hosts.write_text("".join(lines))
            self._dns.send_signal(signal.SIGHUP)
