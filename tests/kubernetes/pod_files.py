"""The directory /etc/muster of a running pod.

The kubelet writes the files of Secrets into a new directory, points the link `..data` to it, and deletes the previous one
(pkg/volume/util/atomic_writer.go). A mount stays on the directory that its path meant at the start of the container. So does an
open directory, which takes the place of the node's mount here. The other containers run as processes, with links for their mounts.
"""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from control_plane import DEADLINE, Object
from release import Release


class PodFiles:
    """Files of one pod, from its specification and the Secrets in the API server."""

    def __init__(self, release: Release, pod: str) -> None:
        spec = release.objects("pods")[pod]["spec"]
        node, *sidecars = spec["containers"]
        mount = next(mount for mount in node["volumeMounts"] if mount["mountPath"] == "/etc/muster")
        # Name of the file that the node starts with.
        self.config: str = node["args"][-1].replace("$(POD_NAME)", pod).removeprefix("/etc/muster/")
        self._release, self._pod = release, pod
        self._volumes = Path(tempfile.mkdtemp(dir=release.plane.directory))
        for volume in spec["volumes"]:
            (self._volumes / volume["name"]).mkdir()
        self._sources = {volume["name"]: volume["projected"]["sources"] for volume in spec["volumes"] if "projected" in volume}
        self._files: dict[str, dict[str, bytes]] = {}
        self.refresh()
        for container in spec.get("initContainers", []):
            if self._start(container).wait(DEADLINE) != 0:
                raise RuntimeError(f"the init container {container['name']} has failed")
        part = mount.get("subPathExpr", mount.get("subPath", "")).replace("$(POD_NAME)", pod)
        self._mount = os.open(self._volumes / mount["name"] / part, os.O_DIRECTORY)
        self._sidecars = [self._start(container) for container in sidecars]
        # Tests start with sidecars that have nothing to do.
        logs = [self._volumes / f"{container['name']}.log" for container in sidecars]
        try:
            release.plane.until("the sidecars have copied the files", lambda: all("files copied" in log.read_text() for log in logs))
        except BaseException:
            self.stop()
            raise

    def stop(self) -> list[int]:
        """Sends SIGTERM to the sidecars, and returns their exit codes."""
        try:
            for sidecar in self._sidecars:
                sidecar.terminate()
            return [sidecar.wait(DEADLINE) for sidecar in self._sidecars]
        finally:
            for sidecar in self._sidecars:
                sidecar.kill()

    def refresh(self) -> None:
        """Writes each volume of Secrets again if one of its files has changed."""
        for name, sources in self._sources.items():
            files: dict[str, bytes] = {}
            for secret in (source["secret"] for source in sources):
                data = self._release.secret(secret["name"])
                files |= {item["path"]: data[item["key"]] for item in secret["items"]} if "items" in secret else data
            if files != self._files.get(name):
                self._files[name] = files
                self._project(self._volumes / name, files)

    def read(self, name: str) -> str:
        with open(os.open(name, os.O_RDONLY, dir_fd=self._mount)) as file:
            return file.read()

    def names(self) -> set[str]:
        return {name for name in os.listdir(self._mount) if not name.startswith("..")}

    def contents(self) -> list[str]:
        """Returns the content of each file, also in subdirectories."""
        return [self.read(f"{folder}/{name}") for folder, _, names, _ in os.fwalk(dir_fd=self._mount) for name in names]

    @staticmethod
    def _project(volume: Path, files: dict[str, bytes]) -> None:
        link, new = volume / "..data", Path(tempfile.mkdtemp(prefix="..", dir=volume))
        for path, content in files.items():
            (new / path).parent.mkdir(exist_ok=True)
            (new / path).write_bytes(content)
            (new / path).chmod(0o440)
            top = volume / Path(path).parts[0]
            if not top.is_symlink():
                top.symlink_to(f"..data/{top.name}")
        previous = link.resolve() if link.exists() else None
        (volume / "..data_tmp").symlink_to(new.name)
        (volume / "..data_tmp").replace(link)
        if previous:
            shutil.rmtree(previous)

    def _start(self, container: Object) -> subprocess.Popen[bytes]:
        root = Path(tempfile.mkdtemp(dir=self._volumes))
        for mount in container["volumeMounts"]:
            path = root / mount["mountPath"].lstrip("/")
            path.parent.mkdir(parents=True, exist_ok=True)
            path.symlink_to(self._volumes / mount["name"])
        arguments = [f"{root}{text}" if text.startswith("/") else text.replace("$(POD_NAME)", self._pod) for text in container["args"]]
        with (self._volumes / f"{container['name']}.log").open("w") as log:
            return subprocess.Popen([os.environ["MUSTER"], *arguments], env={}, stderr=log)
