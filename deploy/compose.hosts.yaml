# One node on each of three machines. docs/operations/containers.md describes the steps. In this directory on each machine:
#
#   docker-compose -f compose.hosts.yaml up -d
#
# .env says which node this machine runs, and where the others are:
#
#   NODE=1
#   NODE_1=192.0.2.1
#   NODE_2=192.0.2.2
#   NODE_3=192.0.2.3

services:
  node:
    image: "${MUSTER_IMAGE:-muster:latest}"
    user: "${MUSTER_USER:?there are no secrets yet, run deploy/secrets.sh first}"
    environment: { MUSTER_COMPOSE: other } # selects the commands in the advice for problems
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    # Longer than node.stop_within, so that the node can report its agents to the cluster.
    stop_grace_period: 15s
    mem_limit: "${MUSTER_MEMORY:-2g}"
    pids_limit: 1024
    logging:
      driver: json-file
      options: { max-size: 50m, max-file: "4" }
    ports:
      - "${MUSTER_BIND:-0.0.0.0}:55000:55000"
      - "${MUSTER_BIND:-0.0.0.0}:1514:1514"
      - "${MUSTER_BIND:-0.0.0.0}:1514:1514/udp"
      - "${MUSTER_BIND:-0.0.0.0}:1515:1515"
      - "${MUSTER_BIND:-0.0.0.0}:1516:1516"
      # For agents of Wazuh 5.x (experimental), if the node serves them: see docs/guide/agents-5.md.
      # - "${MUSTER_BIND:-0.0.0.0}:1517:1517"
    extra_hosts:
      - "node-1:${NODE_1:?set the address of node 1 in .env}"
      - "node-2:${NODE_2:?set the address of node 2 in .env}"
      - "node-3:${NODE_3:?set the address of node 3 in .env}"
    volumes:
      - "./secrets/node-${NODE:?set the number of the node on this machine in .env}:/etc/muster:ro"
      - node:/var/lib/muster
      - backups:/var/lib/muster-backups

volumes:
  backups:
  node:
