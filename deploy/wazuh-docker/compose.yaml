# Adds muster to wazuh-docker 4.14: see docs/operations/containers.md. install.sh joins this file with multi-node.yaml or
# single-node.yaml, fills in what depends on your Compose files, and writes the result to muster/compose.yaml. Each run replaces
# that file. Paths start in the folder of wazuh-docker.

x-node: &node
  entrypoint: [/opt/muster/entrypoint, --import-from, "1"]
  depends_on:
    muster-program: { condition: service_completed_successfully }
  # Compose recreates a container if a label changes.
  labels: { muster.image: "${MUSTER_IMAGE:-muster:latest}" }
  # The node disconnects its agents, and the manager then finishes the analysis.
  stop_grace_period: 90s
  # After a crash, an old process id could make the manager skip the start of a daemon.
  tmpfs: ["/var/ossec/var/run:gid=999,mode=770"]
  # Outgoing connections must not take the ports of the two APIs.
  sysctls: { net.ipv4.ip_local_reserved_ports: 55000-55001 }
  healthcheck:
    test: [CMD, /opt/muster/muster, container, health]
    interval: 10s
    timeout: 10s
    start_period: 5m

services:
  # Copies the program into a volume, and ends. The files belong to root, because root runs them in the other containers.
  muster-program:
    image: "${MUSTER_IMAGE:-muster:latest}"
    command: [container, install, /opt/muster]
    user: "0:0"
    read_only: true
    cap_drop: [ALL]
    network_mode: none
    healthcheck: { disable: true }
    volumes: ["muster-program:/opt/muster"]
