# Three nodes on this machine, built from the source or from MUSTER_IMAGE. They listen on loopback, unless .env says otherwise.
#
#   docker compose up                              builds and starts the nodes, and says how to log in
#   docker compose run --rm admin cluster status   runs a muster command
#   docker compose --profile extras up -d          adds 100 simulated agents
#
# docs/operations/compose.md describes operation. This file also works with docker-compose 1.29.

x-build: &build
  context: .
  args:
    RUST_IMAGE: "${RUST_IMAGE:-docker.io/library/rust:1.100-bookworm}"
    DEBIAN_IMAGE: "${DEBIAN_IMAGE:-docker.io/library/debian:bookworm-slim}"
    MUSTER_IMAGE: "${MUSTER_IMAGE:-}"

# This repeats deploy/compose.yaml, which Compose cannot read before its secrets exist.
x-node: &node
  build: { <<: *build, target: node }
  depends_on:
    admin: { condition: service_completed_successfully }
  environment: { MUSTER_COMPOSE: "1", MUSTER_QUICK_START: "1" }
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  # Longer than node.stop_within, so that the node can report its agents to the cluster.
  stop_grace_period: 15s
  mem_limit: "${MUSTER_MEMORY:-2g}"
  cpus: "${MUSTER_CPUS:-0}" # no limit by default, because Synology and rootless Docker may refuse one
  pids_limit: 1024
  logging:
    driver: json-file
    options: { max-size: 50m, max-file: "4" }

services:
  # Prepares the secrets and volumes before the nodes start, and exits: see deploy/admin.sh.
  admin:
    build: { <<: *build, target: admin }
    hostname: admin
    init: true
    security_opt: ["no-new-privileges:true"]
    environment: { MUSTER_HOSTS: "${MUSTER_HOSTS:-127.0.0.1}", MUSTER_PORT_PREFIX: "${MUSTER_PORT_PREFIX:-}" }
    volumes:
      - ./state:/state:z
      - ./compose.yaml:/clone-owner:ro,z
      - login:/root
      - agents:/volumes/agents
      - config-1:/volumes/node-1/config
      - config-2:/volumes/node-2/config
      - config-3:/volumes/node-3/config
      - data-1:/volumes/node-1/data
      - data-2:/volumes/node-2/data
      - data-3:/volumes/node-3/data

  node-1:
    <<: *node
    hostname: node-1 # unlike the service's alias, it still resolves after `docker network connect`
    ports:
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-55}000:55000"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}514:1514"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}514:1514/udp"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}515:1515"
    volumes: ["config-1:/etc/muster:ro", "data-1:/var/lib/muster", "./state/backups:/var/lib/muster-backups:z"]

  node-2:
    <<: *node
    hostname: node-2
    ports:
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-55}010:55000"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}524:1514"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}524:1514/udp"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}525:1515"
    volumes: ["config-2:/etc/muster:ro", "data-2:/var/lib/muster", "./state/backups:/var/lib/muster-backups:z"]

  node-3:
    <<: *node
    hostname: node-3
    ports:
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-55}020:55000"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}534:1514"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}534:1514/udp"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}535:1515"
    volumes: ["config-3:/etc/muster:ro", "data-3:/var/lib/muster", "./state/backups:/var/lib/muster-backups:z"]

  agents:
    <<: *node
    build: { <<: *build, target: admin }
    profiles: [extras]
    depends_on:
      node-1: { condition: service_healthy }
      node-2: { condition: service_healthy }
      node-3: { condition: service_healthy }
    user: "10001:10001"
    entrypoint: [bash, -c]
    command:
      - >-
        MUSTER_ENROLLMENT_PASSWORD=$$(head -n 1 enrollment-password) exec muster simulate --agents 100 --keys client.keys --tuned
        --ar-conf --nodes node-1:1514,node-2:1514,node-3:1514 --enroll node-1:1515,node-2:1515,node-3:1515
    volumes: ["agents:/state"]

volumes:
  agents:
  config-1:
  config-2:
  config-3:
  data-1:
  data-2:
  data-3:
  login:
