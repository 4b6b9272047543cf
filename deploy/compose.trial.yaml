# What the trial of `make up` changes in compose.yaml. tools/trial sets the variables.
#
# No container restarts by itself: a forgotten trial must not take the ports after a reboot.

services:
  node-1:
    container_name: "${COMPOSE_PROJECT_NAME}-node-1"
    restart: "no"
    ports:
      - "127.0.0.1:${API_1}:55000"
      - "127.0.0.1:${AGENTS_1}:1514"
      - "127.0.0.1:${AGENTS_1}:1514/udp"
      - "127.0.0.1:${ENROLLMENT_1}:1515"

  node-2:
    container_name: "${COMPOSE_PROJECT_NAME}-node-2"
    restart: "no"
    ports:
      - "127.0.0.1:${API_2}:55000"
      - "127.0.0.1:${AGENTS_2}:1514"
      - "127.0.0.1:${AGENTS_2}:1514/udp"
      - "127.0.0.1:${ENROLLMENT_2}:1515"

  node-3:
    container_name: "${COMPOSE_PROJECT_NAME}-node-3"
    restart: "no"
    ports:
      - "127.0.0.1:${API_3}:55000"
      - "127.0.0.1:${AGENTS_3}:1514"
      - "127.0.0.1:${AGENTS_3}:1514/udp"
      - "127.0.0.1:${ENROLLMENT_3}:1515"

  agents:
    container_name: "${COMPOSE_PROJECT_NAME}-agents"
    restart: "no"
    # With --tuned, agents leave a killed node within seconds instead of a minute.
    command: >-
      simulate --agents 100 --name trial --tuned --ar-conf --keys /var/lib/muster/client.keys
      --nodes node-1:1514,node-2:1514,node-3:1514 --enroll node-1:1515,node-2:1515,node-3:1515
