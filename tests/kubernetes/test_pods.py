"""Runs the commands in the README of the chart on a real kubelet. `tools/chart kubernetes` runs these tests."""

import base64
import json
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from control_plane import ControlPlane, Object
from machine import IMAGE, Machine, has_own_namespaces
from release import PODS, create_storage_class, is_ready

CHART = Path(os.environ["CHART"]).absolute()
UPGRADE = "helm upgrade --install muster deploy/helm/muster -f my-values.yaml"

# Time limit for a block of commands, in seconds.
BLOCK_DEADLINE = 600


def block(text: str) -> str:
    """Returns the block of commands in the README that contains a text."""
    return next(str(found) for found in re.findall(r"```sh\n(.*?)```", (CHART / "README.md").read_text(), re.S) if text in found)


@unittest.skipUnless(has_own_namespaces(), "needs root, containerd and dnsmasq")
class PodsTest(unittest.TestCase):
    plane: ControlPlane

    @classmethod
    def setUpClass(cls) -> None:
        cls.plane = ControlPlane(Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="muster-kubernetes-"))))
        cls.addClassCleanup(cls.plane.stop)
        cls.plane.start()
        create_storage_class(cls.plane)
        cls.addClassCleanup(Machine(cls.plane).stop)

    def setUp(self) -> None:
        """Installs the chart, and registers the agent `early`."""
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory(dir=self.plane.directory)))
        programs = {f"bin/{name.lower()}": os.environ[name] for name in ("HELM", "KUBECTL", "MUSTER")}
        for link, target in (programs | {"deploy/helm/muster": str(CHART)}).items():
            (self.work / link).parent.mkdir(parents=True, exist_ok=True)
            (self.work / link).symlink_to(target)
        self.addCleanup(self.remove_release)
        self.shell(block("muster container setup"))
        self.values: Object = {}
        self.set_values(
            image={"repository": IMAGE},
            users={"wazuhPassword": self.state("secrets/password"), "wazuhWuiPassword": self.state("secrets/wazuh-wui-password")},
            enrollment={"password": self.state("secrets/enrollment-password")},
            backup={"recipients": [self.state("backup.pub")]},
            resources={"requests": {"cpu": "100m", "memory": "256Mi"}},
            spread="ScheduleAnyway",
        )
        self.shell(UPGRADE)
        self.until_ready(PODS)
        self.shell("in_cluster agents register early")

    def remove_release(self) -> None:
        self.shell("""
            helm uninstall muster --ignore-not-found
            kubectl delete pods --all --grace-period 1
            kubectl delete pvc,secrets --all
        """)

    def state(self, name: str) -> str:
        return (self.work / "state" / name).read_text().strip()

    def set_values(self, **changes: object) -> None:
        self.values |= changes
        (self.work / "my-values.yaml").write_text(json.dumps(self.values))

    def shell(self, commands: str, fails: bool = False) -> str:
        """Runs commands as the operator. Returns their output, or their errors if they are meant to fail."""
        in_cluster = block("in_cluster()").replace("in_cluster cluster status", "")
        environment = {"HOME": str(self.work), "KUBECONFIG": str(self.plane.kubeconfig), "PATH": f"{self.work}/bin:/usr/bin:/bin"}
        command = ["bash", "-euo", "pipefail", "-c", in_cluster + commands]
        result = subprocess.run(command, cwd=self.work, env=environment, text=True, capture_output=True, timeout=BLOCK_DEADLINE)
        self.assertEqual(result.returncode != 0, fails, f"{commands}\n{result.stdout}{result.stderr}")
        return result.stderr if fails else result.stdout

    def objects(self, resource: str) -> list[Object]:
        items: list[Object] = self.plane.request("GET", f"/api/v1/namespaces/default/{resource}")["items"]
        return items

    def until_ready(self, pods: list[str]) -> None:
        try:
            self.plane.until("the pods are ready", lambda: [pod["metadata"]["name"] for pod in self.objects("pods") if is_ready(pod)] == pods)
        except TimeoutError as error:
            logs = "kubectl logs -l app.kubernetes.io/name=muster --all-containers --ignore-errors --prefix"
            error.add_note(self.shell(f"kubectl get pods,events; {logs}"))
            raise

    def agents(self, pod: str) -> list[str]:
        return [agent["name"] for agent in json.loads(self.shell(f"POD={pod} in_cluster agents list -o json"))]

    def test_backup_outlasts_the_release_and_is_restored(self) -> None:
        self.shell("in_cluster api-keys create deploy --allow '*:read'")
        self.shell("kubectl exec muster-0 -- muster container backup")
        self.shell("in_cluster agents register late")
        self.set_values(cluster={"id": "muster-2"})
        self.assertIn("first stop all nodes", self.shell(f"{UPGRADE} --set restore=true", fails=True))
        self.shell(f"helm uninstall muster && kubectl wait --for=delete --timeout=120s pod {' '.join(PODS)}")

        *prepare, restore = block("muster container restore").splitlines()
        self.shell("\n".join(prepare))
        self.assertRegex(self.shell("kubectl logs muster-0 -c restore"), "muster-manual-.*snapshot.age")
        self.shell("muster container setup --state other")
        self.assertIn("no key of the identity file opens it", self.shell(restore.replace("state/", "other/"), fails=True))
        self.assertEqual(list(self.plane.directory.glob("machine/*/data/before-*")), [], "no pod has set its data aside")
        self.assertRegex(self.shell(restore), r"(?s)new cluster muster-2 with 1 agents.*Still to do:.*deploy \(user wazuh\)")
        self.until_ready(PODS)
        self.assertEqual([self.agents(pod) for pod in PODS], [["early"]] * 3)
        stored = b"".join(base64.b64decode(value) for secret in self.objects("secrets") for value in secret["data"].values())
        self.assertNotIn(b"AGE-SECRET-KEY", stored)

        # The pods still have the container `restore`, which must let them continue with their data.
        self.shell("in_cluster agents register later && kubectl delete pod muster-0 muster-1")
        self.until_ready(PODS)
        self.assertEqual(self.agents("muster-1"), ["early", "later"])

    def test_running_cluster_is_restored_from_one_volume(self) -> None:
        self.set_values(cluster={"id": "muster-2"})
        *prepare, restore = block("muster container restore").replace("muster-0", "muster-2").splitlines()
        self.shell("\n".join(prepare))
        self.shell("kubectl exec muster-2 -c restore -- muster snapshot salvage /var/lib/muster/salvaged --config /etc/muster/muster.toml")
        self.shell(restore.replace("container restore", "container restore /var/lib/muster/salvaged"))
        self.until_ready(PODS)
        self.assertEqual(self.agents("muster-0"), ["early"])

    def test_node_is_replaced_and_another_is_added(self) -> None:
        self.set_values(nodes=[{"id": 1}, {"id": 4, "join": True}, {"id": 3}])
        self.shell(f"{UPGRADE}\n{block('muster container replace')}")
        self.until_ready(PODS)
        self.set_values(nodes=[{"id": 1}, {"id": 4}, {"id": 3}, {"id": 5, "join": True}])
        self.shell(f"{UPGRADE}\n{block('muster container add')}")
        self.until_ready([*PODS, "muster-3"])
        members = json.loads(self.shell("in_cluster cluster status -o json"))["members"]
        self.assertEqual([member["node_id"] for member in members if member["voter"]], [1, 3, 4, 5])
        self.assertEqual(self.agents("muster-1"), ["early"])
