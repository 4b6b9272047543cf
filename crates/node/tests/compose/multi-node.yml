services:
  wazuh.master:
    image: wazuh/wazuh-manager:4.14.7
    ports: ["1515:1515", "55000:55000"]
    volumes: ["master-etc:/var/ossec/etc", "./m.conf:/wazuh-config-mount/etc/ossec.conf"]
  wazuh.worker:
    image: wazuh/wazuh-manager:4.14.7
    ulimits: { nofile: { soft: 1024, hard: 2048 } }
    environment: [INDEXER_URL=https://indexer:9200, INDEXER_USERNAME=admin]
    volumes: ["worker-etc:/var/ossec/etc", "./w.conf:/wazuh-config-mount/etc/ossec.conf"]
  nginx:
    image: nginx:stable
    ports: ["1514:1514"]
    links: [wazuh.master, wazuh.worker]
volumes:
  master-etc:
  worker-etc:
