# Adds muster and a third manager to multi-node/docker-compose.yml of wazuh-docker 4.14. install.sh copies this file to
# multi-node/muster/, and paths start in multi-node/. docs/operations/containers.md has the steps.
#
# You can set MUSTER_IMAGE and MUSTER_BIND in .env.

x-node: &node
  entrypoint: [/opt/muster/entrypoint, --import-from, "1"]
  depends_on:
    muster-program: { condition: service_completed_successfully }
  # Compose recreates a container if a label changes.
  labels: { muster.image: "${MUSTER_IMAGE:-muster:latest}" }
  # The node moves its agents, and the manager then finishes the analysis.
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

  wazuh.master:
    <<: *node
    networks: { default: { aliases: [node-1] } }
    volumes:
      - muster-program:/opt/muster:ro
      - ./muster/secrets/node-1:/etc/muster-source:ro
      - muster-node-1:/var/lib/muster

  wazuh.worker:
    <<: *node
    networks: { default: { aliases: [node-2] } }
    ports: ["${MUSTER_BIND:-0.0.0.0}:55010:55000"]
    volumes:
      - muster-program:/opt/muster:ro
      - ./muster/secrets/node-2:/etc/muster-source:ro
      - muster-node-2:/var/lib/muster

  # Has the image, settings and Filebeat certificate of the worker, and its own volumes.
  wazuh.third:
    <<: *node
    extends: { file: docker-compose.yml, service: wazuh.worker }
    hostname: wazuh.third
    networks: { default: { aliases: [node-3] } }
    ports: ["${MUSTER_BIND:-0.0.0.0}:55020:55000"]
    volumes:
      - muster-program:/opt/muster:ro
      - ./muster/secrets/node-3:/etc/muster-source:ro
      - muster-node-3:/var/lib/muster
      - third-filebeat-settings:/etc/filebeat
      - third-filebeat-state:/var/lib/filebeat
      - third-responses:/var/ossec/active-response/bin
      - third-agentless:/var/ossec/agentless
      - third-api:/var/ossec/api/configuration
      - third-etc:/var/ossec/etc
      - third-integrations:/var/ossec/integrations
      - third-logs:/var/ossec/logs
      - third-queue:/var/ossec/queue
      - third-multigroups:/var/ossec/var/multigroups
      - third-wodles:/var/ossec/wodles

  nginx:
    depends_on: [wazuh.third]
    volumes: ["./muster/nginx.conf:/etc/nginx/nginx.conf:ro"]

volumes:
  muster-program:
  muster-node-1:
  muster-node-2:
  muster-node-3:
  third-agentless:
  third-api:
  third-etc:
  third-filebeat-settings:
  third-filebeat-state:
  third-integrations:
  third-logs:
  third-multigroups:
  third-queue:
  third-responses:
  third-wodles:
