"""Tests of the Helm chart with a real control plane. `tools/chart kubernetes` runs them."""

import os
import signal
import tempfile
import unittest
from pathlib import Path

import tomllib
from control_plane import ControlPlane, Object
from pod_files import PodFiles
from release import PODS, Refused, Release, create_storage_class
from test_pods import PodsTest

CHART = Path(os.environ["CHART"])
RELEASED_CHART = Path(os.environ["RELEASED_CHART"])

NEW_IMAGE = {"repository": "registry.example.com/muster", "tag": "2"}
THREE_NODES: list[Object] = [{"id": 1}, {"id": 2}, {"id": 3}]
NODE_FILES = {"ca.pem", "muster.toml", "peer.key", "peer.pem", "server.key", "server.pem"}
SEPARATE_BALANCERS = {"muster-agents": ["1514/TCP", "1515/TCP"], "muster-agents-udp": ["1514/UDP"]}
# Each pod stops once, while the two others are ready.
SAFE_RESTART = [(pod, [other for other in PODS if other != pod]) for pod in reversed(PODS)]


def ports(release: Release) -> dict[str, list[str]]:
    """Returns the ports of each load balancer."""
    return {
        name: [f"{port['port']}/{port['protocol']}" for port in service["spec"]["ports"]]
        for name, service in release.objects("services").items()
        if service["spec"]["type"] == "LoadBalancer"
    }


class ChartTest(unittest.TestCase):
    plane: ControlPlane
    releases = 0

    @classmethod
    def setUpClass(cls) -> None:
        cls.plane = ControlPlane(Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="muster-kubernetes-"))))
        cls.addClassCleanup(cls.plane.stop)
        cls.plane.start()
        create_storage_class(cls.plane)

    def install(self, chart: Path = CHART, machines: int = 3, **values: object) -> Release:
        ChartTest.releases += 1
        release = Release(self.plane, f"test-{self.releases}", machines)
        release.helm(chart, **values)
        release.settle()
        return release

    def files(self, release: Release, pod: str) -> PodFiles:
        files = PodFiles(release, pod)
        self.addCleanup(files.stop)
        return files

    def test_upgrade_stops_no_pod_while_another_is_down(self) -> None:
        release = self.install()
        release.break_pod("muster-0")
        refusal = ""
        try:
            release.helm(CHART, image=NEW_IMAGE)
        except Refused as error:
            refusal = str(error)
        self.assertEqual(release.take_stops(), [])
        self.assertRegex(refusal, "muster-0 is not ready.*restart=manual")

        # The steps of the message, if the upgrade is the repair.
        release.helm(CHART, image=NEW_IMAGE, restart="manual")
        self.assertEqual(release.take_stops(), [])
        with self.assertRaisesRegex(Refused, "muster-0 is not ready"):
            release.helm(CHART, restart="rolling")
        release.delete_pod("muster-0")
        release.broken.clear()
        self.assertEqual(release.take_stops(), SAFE_RESTART[2:])
        release.helm(CHART, restart="rolling")
        self.assertEqual(release.take_stops(), SAFE_RESTART[:2])

    def test_failed_upgrade_stops_at_one_pod_and_can_be_corrected(self) -> None:
        release = self.install()
        release.broken.add("muster-2")
        release.helm(CHART, config={"agents": "wrong = 1"})
        self.assertEqual(release.take_stops(), SAFE_RESTART[:1])
        release.helm(CHART, config={"agents": 'disconnection_time = "10m"'})
        self.assertEqual(release.take_stops(), SAFE_RESTART[:1])
        release.broken.clear()
        self.assertEqual(release.take_stops(), SAFE_RESTART[1:])

    def test_each_pod_waits_for_its_own_machine(self) -> None:
        release = self.install(machines=1)
        self.assertEqual(len(release.machines()), 1)
        release.add_machine()
        release.add_machine()
        self.plane.until("all pods have a machine", lambda: len(release.machines()) == 3)
        self.assertEqual(len(set(release.machines())), 3)

    def test_change_of_nodes_restarts_no_other_pod(self) -> None:
        release = self.install(machines=5)
        five = [*THREE_NODES, {"id": 4, "join": True}, {"id": 5, "join": True}]
        release.helm(CHART, nodes=five)
        self.assertEqual(release.take_stops(), [])
        with self.assertRaisesRegex(Refused, "muster cluster remove"):
            release.helm(CHART, nodes=THREE_NODES)
        release.helm(CHART, nodes=five[:4])
        self.assertEqual(release.take_stops(), [("muster-4", [*PODS, "muster-3"])])
        with self.assertRaisesRegex(Refused, "muster cluster remove"):
            release.helm(CHART, nodes=THREE_NODES, image=NEW_IMAGE)
        files = self.files(release, "muster-3")
        release.helm(CHART, nodes=THREE_NODES)
        release.patch("secrets/muster-certificates", {"data": {"muster-3.key": None}})
        files.refresh()
        self.plane.until("the pod has lost its key", lambda: "peer.key" not in files.names())
        self.assertIn("id = 4", files.read("muster.toml"), "the stop hook of the leaving pod reads this file")
        self.assertEqual(release.take_stops(), [("muster-3", PODS)])

        # A lost volume: its pod is down while it gets a new id.
        release.break_pod("muster-1")
        release.helm(CHART, nodes=[{"id": 1}, {"id": 6, "join": True}, {"id": 3}])
        self.assertEqual(release.take_stops(), [])

    def test_node_reads_no_key_of_another_node(self) -> None:
        release = self.install()
        keys = ["ca.key", "node-1.key", "muster-0.key.old", "muster-10.key", *(f"{pod}.key" for pod in PODS)]
        release.patch("secrets/muster-certificates", {"stringData": {name: f"private {name}" for name in keys}})
        for pod in PODS:
            files = self.files(release, pod)
            self.assertEqual([text for text in files.contents() if text.startswith("private")], [f"private {pod}.key"])
            self.assertEqual(files.names(), NODE_FILES)
            self.assertEqual(files.stop(), [0], "the pod does not wait for its grace period")

        release.helm(CHART)
        release.create_secret("further", {"ca.key": "secret"})
        with self.assertRaisesRegex(Refused, "further contains ca.key"):
            release.helm(CHART, extraSecrets=["further"])

    def test_changed_secret_reaches_a_running_pod(self) -> None:
        release = self.install()
        release.create_secret("further", {"old.secret": "first", ".hidden": "first", "server.key": "not used"})
        release.helm(CHART, extraSecrets=["further"])
        release.settle()
        files = self.files(release, "muster-1")
        self.assertEqual(files.names(), NODE_FILES | {"old.secret", ".hidden"})

        release.patch("secrets/further", {"data": {"old.secret": None, ".hidden": None}, "stringData": {"-new": "second"}})
        files.refresh()
        self.plane.until("the node has the new list of files", lambda: files.names() == NODE_FILES | {"-new"})
        release.patch("secrets/muster-certificates", {"stringData": {"muster-1.pem": "second", "muster-1.key": "second"}})
        files.refresh()
        config = tomllib.loads(files.read(files.config))
        pair = config["peers"]["certificate"], config["peers"]["key"]
        self.plane.until("the node has the new pair", lambda: all(files.read(name) == "second" for name in pair))
        self.assertEqual((config["node"]["id"], files.read("server.key")), (2, "first"))
        self.assertIn("[api]", files.read("muster.toml"), "the stop hook reads this file")

    def test_secret_of_cert_manager_becomes_the_server_pair(self) -> None:
        release = self.install(certificates={"serverSecret": "issued"})
        release.create_secret("issued", {"tls.crt": "leaf", "tls.key": "key", "ca.crt": "root"})
        files = self.files(release, "muster-1")
        self.assertEqual((files.read("server.pem"), files.read("server.key"), files.names()), ("leaf\nroot", "key", NODE_FILES))
        release.patch("secrets/issued", {"data": {"ca.crt": None}, "stringData": {"tls.crt": "renewed", "tls.key": "renewed"}})
        files.refresh()
        self.plane.until("the node has the new pair", lambda: files.read("server.pem") == files.read("server.key") == "renewed")

    def test_managers_take_over_the_volume_of_a_master(self) -> None:
        release = Release(self.plane, "wazuh", 4)
        master = "wazuh-manager-master-wazuh-manager-master-0"
        volume = release.create_claim(master)
        for secret in ("indexer-certs", "indexer-cred", "wazuh-api-cred"):
            release.create_secret(secret, {})
        manager = {"image": "manager:1", "configMap": "wazuh-conf", "indexer": {"certificatesSecret": "indexer-certs"}}
        with self.assertRaisesRegex(Refused, "manager.configMap is wazuh-conf, but"):
            release.helm(CHART, manager=manager)
        self.plane.request("POST", release.path("configmaps"), {"metadata": {"name": "wazuh-conf"}})
        with self.assertRaisesRegex(Refused, "would start without its agents"):
            release.helm(CHART, manager=manager)

        other = release.create_claim("other")
        with self.assertRaisesRegex(Refused, "other exists, with another volume"):
            release.move_volume(CHART, master, "other")
        for _ in range(2):
            release.move_volume(CHART, master, "manager-muster-0")
            self.assertEqual(release.volumes(), {"manager-muster-0": volume, "other": other})
        with self.assertRaisesRegex(Refused, "no claim misspelt"):
            release.move_volume(CHART, "misspelt", "manager-muster-0")
        release.helm(CHART, manager=manager)
        release.settle()
        with self.assertRaisesRegex(Refused, "the pod muster-0 uses"):
            release.move_volume(CHART, "manager-muster-0", master)

        pod = release.objects("pods")["muster-0"]["spec"]
        self.assertNotIn("fsGroup", pod["securityContext"], "the manager's files keep their group")
        self.assertNotIn("secrets", [mount["name"] for mount in pod["containers"][0]["volumeMounts"]])
        with self.assertRaisesRegex(Refused, "the pods have managers"):
            release.helm(CHART, manager={})
        release.helm(CHART, manager=manager | {"image": "manager:2"})
        self.assertEqual(release.take_stops(), SAFE_RESTART)
        release.helm(CHART, nodes=[*THREE_NODES, {"id": 4, "join": True}])
        self.assertEqual(release.take_stops(), [])

    def test_load_balancer_has_one_protocol(self) -> None:
        release = self.install(agentService={"type": "LoadBalancer", "annotations": {"internal": "true"}})
        self.assertEqual(ports(release), SEPARATE_BALANCERS)
        self.assertEqual(release.objects("services")["muster-agents-udp"]["metadata"]["annotations"]["internal"], "true")

    def test_changed_size_is_explained_and_the_steps_stop_no_pod(self) -> None:
        release = self.install(storage={"size": "1.5Gi"})
        release.helm(CHART)
        with self.assertRaisesRegex(Refused, "storage.size.*1536Mi.*20Gi.*--cascade=orphan"):
            release.helm(CHART, storage={"size": "20Gi"})
        for pod in PODS:
            release.patch(f"persistentvolumeclaims/data-{pod}", {"spec": {"resources": {"requests": {"storage": "20Gi"}}}})
        release.orphan_pods()
        release.helm(CHART, storage={"size": "20Gi"})
        self.assertEqual(release.take_stops(), [])

    def test_backups_and_further_secrets_can_be_added(self) -> None:
        release = self.install()
        release.create_secret("sign-on", {"oidc.secret": "word"})
        backup = {"enabled": True, "size": "5Gi", "keep": 3, "recipients": ["age1example"]}
        with self.assertRaisesRegex(Refused, "backup.size.*--cascade=orphan"):
            release.helm(CHART, backup=backup)
        release.orphan_pods()
        with self.assertRaisesRegex(Refused, "restart=manual.*muster-0 first"):
            release.helm(CHART, backup=backup)
        release.helm(CHART, backup=backup, extraSecrets=["sign-on"], restart="manual")
        for pod in PODS:
            release.delete_pod(pod)
            release.settle()
        release.helm(CHART, restart="rolling")
        self.assertEqual(release.take_stops(), sorted(SAFE_RESTART))
        self.assertLessEqual({f"backups-{pod}" for pod in PODS}, set(release.objects("persistentvolumeclaims")))
        files = self.files(release, "muster-0")
        expected = {"directory": "/var/backups/muster", "interval": "6h", "keep": 3, "recipients": ["age1example"]}
        self.assertEqual(tomllib.loads(files.read(files.config))["backup"], expected)
        self.assertEqual(files.read("oidc.secret"), "word")

    def test_only_a_new_volume_for_backups_needs_recipients(self) -> None:
        backup = {"volume": {"emptyDir": {"medium": "Memory"}}}
        release = self.install(RELEASED_CHART)
        with self.assertRaisesRegex(Refused, "backup.recipients.*adds a volume"):
            release.helm(CHART, backup=backup)
        release.helm(CHART, backup=backup | {"recipients": ["age1example"]})
        self.install(RELEASED_CHART, backup=backup).helm(CHART, image=NEW_IMAGE)

    def test_last_release_upgrades_with_its_values(self) -> None:
        release = self.install(
            RELEASED_CHART,
            agentService={"type": "LoadBalancer"},
            certificates={"files": ["muster-4.key"]},
            config={"https_agents": 'listen = "0.0.0.0:1517"\ncertificate = "peer.pem"\nkey = "/etc/muster/peer.key"'},
        )
        earlier_ports = ports(release)
        release.helm(CHART, "--reuse-values", image=NEW_IMAGE)
        self.assertEqual(release.take_stops(), SAFE_RESTART)
        self.assertEqual(ports(release), earlier_ports, "agents with UDP keep their address")
        files = self.files(release, "muster-1")
        listener = tomllib.loads(files.read(files.config))["https_agents"]
        self.assertEqual((listener["certificate"], listener["key"]), ("peer.pem", "/etc/muster/peer.key"))
        self.assertEqual(files.names(), NODE_FILES | {"muster-4.key"})

    def test_release_on_one_machine_keeps_its_pods(self) -> None:
        release = self.install(machines=1, spread="ScheduleAnyway")
        with self.assertRaisesRegex(Refused, "run on the machine.*spread=ScheduleAnyway"):
            release.helm(CHART, image=NEW_IMAGE, spread="DoNotSchedule")
        release.helm(CHART, image=NEW_IMAGE)
        self.assertEqual(release.take_stops(), SAFE_RESTART)
        self.assertEqual(len(release.machines()), 3)

        balancer = {"type": "LoadBalancer"}
        with self.assertRaisesRegex(Refused, "delete service muster-agents"):
            release.helm(CHART, agentService=balancer)
        self.plane.request("DELETE", release.path("services/muster-agents"))
        release.helm(CHART, agentService=balancer)
        self.assertEqual(ports(release), SEPARATE_BALANCERS)


if __name__ == "__main__":
    # Both signals end the run, and the control plane with it.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        unittest.main(verbosity=2)
    finally:
        ChartTest.doClassCleanups()
        PodsTest.doClassCleanups()
