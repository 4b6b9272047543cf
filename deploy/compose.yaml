# Three nodes on one machine, for docker-compose 1.29 and docker compose 2. Run `make image` and deploy/secrets.sh first. Then, in
# this directory:
#
#   docker-compose up -d       starts the nodes
#   docker-compose logs -f     shows their logs
#   docker-compose down        stops them; the data stays in the volumes
#
# Node 1 uses ports 55000 (API), 1514 (agents) and 1515 (enrollment) of this machine. Nodes 2 and 3 use the same ports plus 10 and
# 20. In the network of the containers, their names are node-1, node-2 and node-3. docs/operations/runbook.md describes operation.
#
# Port 1517 is for agents of Wazuh 5.x (experimental). Uncomment its lines if the nodes serve them: see docs/guide/agents-5.md.
#
# You can set MUSTER_BIND, MUSTER_MEMORY, MUSTER_CPUS and MUSTER_IMAGE in .env.

x-node: &node
  image: "${MUSTER_IMAGE:-muster:latest}"
  user: "${MUSTER_USER:?there are no secrets yet, run deploy/secrets.sh first}"
  environment: { MUSTER_COMPOSE: "1" }
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  # Longer than node.stop_within, so that the node can report its agents to the cluster.
  stop_grace_period: 15s
  mem_limit: "${MUSTER_MEMORY:-2g}"
  cpus: "${MUSTER_CPUS:-1}"
  pids_limit: 1024
  logging:
    driver: json-file
    options: { max-size: 50m, max-file: "4" }

services:
  node-1:
    <<: *node
    hostname: node-1 # unlike the service's alias, it still resolves after `docker network connect`
    ports:
      - "${MUSTER_BIND:-0.0.0.0}:55000:55000"
      - "${MUSTER_BIND:-0.0.0.0}:1514:1514"
      - "${MUSTER_BIND:-0.0.0.0}:1514:1514/udp"
      - "${MUSTER_BIND:-0.0.0.0}:1515:1515"
      # - "${MUSTER_BIND:-0.0.0.0}:1517:1517"
    volumes: ["./secrets/node-1:/etc/muster:ro", "node-1:/var/lib/muster", "backups:/var/lib/muster-backups"]

  node-2:
    <<: *node
    hostname: node-2
    ports:
      - "${MUSTER_BIND:-0.0.0.0}:55010:55000"
      - "${MUSTER_BIND:-0.0.0.0}:1524:1514"
      - "${MUSTER_BIND:-0.0.0.0}:1524:1514/udp"
      - "${MUSTER_BIND:-0.0.0.0}:1525:1515"
      # - "${MUSTER_BIND:-0.0.0.0}:1527:1517"
    volumes: ["./secrets/node-2:/etc/muster:ro", "node-2:/var/lib/muster", "backups:/var/lib/muster-backups"]

  node-3:
    <<: *node
    hostname: node-3
    ports:
      - "${MUSTER_BIND:-0.0.0.0}:55020:55000"
      - "${MUSTER_BIND:-0.0.0.0}:1534:1514"
      - "${MUSTER_BIND:-0.0.0.0}:1534:1514/udp"
      - "${MUSTER_BIND:-0.0.0.0}:1535:1515"
      # - "${MUSTER_BIND:-0.0.0.0}:1537:1517"
    volumes: ["./secrets/node-3:/etc/muster:ro", "node-3:/var/lib/muster", "backups:/var/lib/muster-backups"]

  # `docker-compose --profile extras up -d` also starts 100 simulated agents and a balancer, which uses the ports plus 30.
  agents:
    <<: *node
    profiles: [extras]
    command: >-
      simulate --agents 100 --nodes node-1:1514,node-2:1514,node-3:1514 --enroll node-1:1515,node-2:1515,node-3:1515
      --keys /var/lib/muster/client.keys
    environment: { MUSTER_ENROLLMENT_PASSWORD: "${MUSTER_ENROLLMENT_PASSWORD:-}" } # from secrets/enrollment-password
    healthcheck: { disable: true }
    volumes: ["agents:/var/lib/muster"]

  balancer:
    image: "${HAPROXY_IMAGE:-haproxy:3.0}"
    profiles: [extras]
    restart: unless-stopped
    ports:
      - "${MUSTER_BIND:-0.0.0.0}:55030:55000"
      - "${MUSTER_BIND:-0.0.0.0}:1544:1514"
      - "${MUSTER_BIND:-0.0.0.0}:1545:1515"
      # - "${MUSTER_BIND:-0.0.0.0}:1547:1517"
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]

volumes:
  agents:
  backups:
  node-1:
  node-2:
  node-3:
