# An addition to ../compose.yaml: each of three machines runs one node, on the usual ports. See docs/operations/compose.md.

x-machines: &machines
  - "node-1:${NODE_1:?set the address of machine 1 in .env}"
  - "node-2:${NODE_2:?set the address of machine 2 in .env}"
  - "node-3:${NODE_3:?set the address of machine 3 in .env}"

x-ports: &ports
  - "${MUSTER_BIND:?set the address for the ports in .env, such as 0.0.0.0}:55000:55000"
  - "${MUSTER_BIND}:1514:1514"
  - "${MUSTER_BIND}:1514:1514/udp"
  - "${MUSTER_BIND}:1515:1515"
  - "${MUSTER_BIND}:1516:1516"

services:
  admin:
    extra_hosts: *machines
    environment:
      MUSTER_LOCAL_SERVICE: "${COMPOSE_PROFILES:?set it in .env to the node of this machine, such as node-1}"
      MUSTER_MACHINES: "${NODE_1},${NODE_2},${NODE_3}"
  node-1: { profiles: [node-1], extra_hosts: *machines, ports: ["${MUSTER_BIND}:1516:1516"] }
  node-2: { profiles: [node-2], extra_hosts: *machines, ports: *ports }
  node-3: { profiles: [node-3], extra_hosts: *machines, ports: *ports }
