# Three nodes on this machine. They listen on loopback, and keep their secrets and backups in ~/muster-state, unless .env says otherwise.
#
#   docker compose up                              builds and starts the nodes, and says how to log in
#   docker compose run --rm admin cluster status   runs a muster command
#   docker compose --profile extras up -d          adds 100 simulated agents
#
# docs/operations/compose.md describes operation. This file also works with docker-compose 1.29.

x-backups: &backups "${MUSTER_STATE:-~/muster-state}/backups:/var/lib/muster-backups:z"

x-node: &node
  image: &image "${MUSTER_IMAGE:-muster:latest}"
  user: &user "${MUSTER_USER:-10001:10001}"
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
  # Prepares the secrets and volumes before the nodes start, and exits. It also builds the image of all services, if that is missing.
  admin:
    image: *image
    build:
      context: .
      args: { RUST_IMAGE: "${RUST_IMAGE:-docker.io/library/rust:1.100-bookworm}" }
    entrypoint: [muster, container, admin]
    command: [setup]
    user: "0:0"
    working_dir: /state
    hostname: admin
    init: true
    healthcheck: { disable: true }
    security_opt: ["no-new-privileges:true", "label:disable"] # SELinux would otherwise need new labels on the whole clone
    environment:
      HOME: /root
      MUSTER_HOSTS: "${MUSTER_HOSTS:-127.0.0.1}"
      MUSTER_NODE_USER: *user
      MUSTER_PORT_PREFIX: "${MUSTER_PORT_PREFIX:-}"
      MUSTER_STATE_NAME: "${MUSTER_STATE:-~/muster-state}"
    volumes:
      - "${MUSTER_STATE:-~/muster-state}:/state"
      - .:/clone # its owner gets the secrets, and version 0.7.0 kept them here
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
    volumes: ["config-1:/etc/muster:ro", "data-1:/var/lib/muster", *backups]

  node-2:
    <<: *node
    hostname: node-2
    ports:
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-55}010:55000"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}524:1514"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}524:1514/udp"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}525:1515"
    volumes: ["config-2:/etc/muster:ro", "data-2:/var/lib/muster", *backups]

  node-3:
    <<: *node
    hostname: node-3
    ports:
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-55}020:55000"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}534:1514"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}534:1514/udp"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}535:1515"
    volumes: ["config-3:/etc/muster:ro", "data-3:/var/lib/muster", *backups]

  agents:
    <<: *node
    profiles: [extras]
    depends_on:
      node-1: { condition: service_healthy }
      node-2: { condition: service_healthy }
      node-3: { condition: service_healthy }
    working_dir: /var/lib/muster
    command: >-
      simulate --agents 100 --keys client.keys --enrollment-password-file enrollment-password --tuned --ar-conf
      --nodes node-1:1514,node-2:1514,node-3:1514 --enroll node-1:1515,node-2:1515,node-3:1515
    healthcheck: { disable: true }
    volumes: ["agents:/var/lib/muster"]

  # One address for all nodes. Each muster.toml needs balancers = ["balancer"] in [api] first.
  balancer:
    image: "${HAPROXY_IMAGE:-haproxy:3.0}"
    profiles: [balancer]
    restart: unless-stopped
    ports:
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-55}030:55000"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}544:1514"
      - "${MUSTER_BIND:-127.0.0.1}:${MUSTER_PORT_PREFIX:-1}545:1515"
    volumes: ["./deploy/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro,z"]

volumes:
  agents:
  config-1:
  config-2:
  config-3:
  data-1:
  data-2:
  data-3:
  login:
