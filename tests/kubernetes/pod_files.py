"""The directory /etc/muster of a running pod.

The kubelet writes the files of Secrets into a new directory, points the link `..data` to it, and deletes the previous one
(pkg/volume/util/atomic_writer.go). A mount stays on the directory that its path meant at the start of the container. So does an
open directory, which takes the place of the mount here.
"""

import os
import shutil
import tempfile
from pathlib import Path

from release import Release


class PodFiles:
    """Files of one pod, from its specification and the Secrets in the API server."""

    def __init__(self, release: Release, pod: str) -> None:
        spec = release.objects("pods")[pod]["spec"]
        container = spec["containers"][0]
        mount = next(mount for mount in container["volumeMounts"] if mount["mountPath"] == "/etc/muster")
        volume = next(volume for volume in spec["volumes"] if volume["name"] == mount["name"])
        # Name of the file that the node starts with.
        self.config: str = container["args"][-1].replace("$(POD_NAME)", pod).removeprefix("/etc/muster/")
        self._release = release
        self._secrets = [source["secret"] for source in volume["projected"]["sources"]]
        self._volume = Path(tempfile.mkdtemp(dir=release.plane.directory))
        self._files: dict[str, bytes] = {}
        self.refresh()
        part = mount.get("subPathExpr", mount.get("subPath", "")).replace("$(POD_NAME)", pod)
        self._mount = os.open(self._volume / part, os.O_DIRECTORY)

    def refresh(self) -> None:
        """Writes the files again if one of them has changed."""
        files: dict[str, bytes] = {}
        for secret in self._secrets:
            data = self._release.secret(secret["name"])
            files |= {item["path"]: data[item["key"]] for item in secret["items"]} if "items" in secret else data
        if files == self._files:
            return
        self._files = files
        link, new = self._volume / "..data", Path(tempfile.mkdtemp(prefix="..", dir=self._volume))
        if link.exists():
            shutil.rmtree(link.resolve())
            link.unlink()
        link.symlink_to(new.name)
        for path, content in files.items():
            (new / path).parent.mkdir(exist_ok=True)
            (new / path).write_bytes(content)
            top = self._volume / Path(path).parts[0]
            if not top.is_symlink():
                top.symlink_to(f"..data/{top.name}")

    def read(self, name: str) -> str:
        with open(os.open(name, os.O_RDONLY, dir_fd=self._mount)) as file:
            return file.read()
