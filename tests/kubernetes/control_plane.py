"""A Kubernetes control plane on loopback: etcd, API server, scheduler and controller manager."""

import json
import os
import secrets
import socket
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

Object = dict[str, Any]

# Time limit for each wait, in seconds. A busy machine needs a multiple of the usual few seconds.
DEADLINE = 180

# Without the controller for the life cycle of nodes, machines stay ready without heartbeats.
CONTROLLERS = "statefulset,garbagecollector,persistentvolume-binder,pvc-protection,serviceaccount,disruption,endpointslice"


class ApiError(Exception):
    """Error response of the API server."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(f"{status}: {message}")
        self.status = status


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


class ControlPlane:
    """The processes, and a client for their API. ETCD and KUBERNETES in the environment name the programs."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.kubeconfig = directory / "kubeconfig"
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._token = secrets.token_hex()
        self._authority = directory / "server.pem"
        self._url = ""
        self._opener = urllib.request.OpenerDirector()

    def start(self) -> None:
        """Starts all processes, and waits for the API server."""
        client_port, peer_port, api_port = free_ports(3)
        etcd, peer = f"http://127.0.0.1:{client_port}", f"http://127.0.0.1:{peer_port}"
        self._url = f"https://127.0.0.1:{api_port}"
        self._write_credentials()
        self.spawn(
            Path(os.environ["ETCD"]),
            f"--listen-client-urls={etcd}",
            f"--advertise-client-urls={etcd}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
            "--unsafe-no-fsync",
        )
        programs = Path(os.environ["KUBERNETES"])
        self.spawn(
            programs / "kube-apiserver",
            f"--etcd-servers={etcd}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            f"--secure-port={api_port}",
            "--tls-cert-file=server.pem",
            "--tls-private-key-file=server.key",
            "--token-auth-file=tokens",
            "--authorization-mode=RBAC",
            "--service-account-issuer=test",
            "--service-account-key-file=server.key",
            "--service-account-signing-key-file=server.key",
            "--service-cluster-ip-range=10.0.0.0/16",
            "--kubelet-preferred-address-types=InternalIP",
            "--disable-admission-plugins=TaintNodesByCondition",
        )
        self.until("the API server is ready", self._is_ready)
        common = [f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0", "--kube-api-qps=200"]
        # Without a further event, the scheduler would try a refused pod again only after five minutes.
        self.spawn(programs / "kube-scheduler", *common, "--pod-max-in-unschedulable-pods-duration=5s")
        self.spawn(
            programs / "kube-controller-manager", *common, f"--controllers={CONTROLLERS}", "--pvclaimbinder-sync-period=1s"
        )

    def spawn(self, program: Path, *arguments: str) -> subprocess.Popen[bytes]:
        """Starts a process that runs until `stop`."""
        with (self.directory / f"{program.name}.log").open("w") as log:
            # etcd reads its options from the environment too.
            environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
            process = subprocess.Popen([program, *arguments], cwd=self.directory, env=environment, stdout=log, stderr=log)
        self._processes[program.name] = process
        return process

    def stop(self) -> None:
        for process in self._processes.values():
            process.kill()
            process.wait()

    def request(self, method: str, path: str, body: Object | None = None) -> Object:
        """Sends a request. A PATCH is a JSON merge patch."""
        answer: Object = json.loads(self._send(method, path, body))
        return answer

    def until(self, claim: str, holds: Callable[[], object]) -> None:
        """Waits for a condition. Fails at once if a process of the control plane has ended."""
        deadline = time.monotonic() + DEADLINE
        while not holds():
            for name, process in self._processes.items():
                if process.poll() is not None:
                    raise RuntimeError(f"{name} has ended: {(self.directory / f'{name}.log').read_text()[-2000:]}")
            if time.monotonic() > deadline:
                raise TimeoutError(f"not within {DEADLINE} s: {claim}")
            time.sleep(0.1)

    def _send(self, method: str, path: str, body: Object | None) -> bytes:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": kind}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self._url + path, data, headers, method=method)
        try:
            with self._opener.open(request, timeout=DEADLINE) as response:
                return bytes(response.read())
        except urllib.error.HTTPError as error:
            with error:
                raise ApiError(error.code, error.read().decode()) from None

    def _is_ready(self) -> bool:
        try:
            return self._send("GET", "/readyz", None) == b"ok"
        except (ApiError, OSError):
            return False

    def _write_credentials(self) -> None:
        command = "openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=test"
        command += " -addext subjectAltName=IP:127.0.0.1 -keyout server.key -out server.pem"
        subprocess.run(command.split(), cwd=self.directory, check=True, capture_output=True)
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self._authority))
        self._opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), tls)
        (self.directory / "tokens").write_text(f"{self._token},test,test,system:masters\n")
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": {"server": self._url, "certificate-authority": str(self._authority)}}],
            "users": [{"name": "test", "user": {"token": self._token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(json.dumps(config))
