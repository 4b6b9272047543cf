services:
  wazuh.manager:
    image: wazuh/wazuh-manager:4.14.7
    ports: ["1514:1514", "1515:1515", "127.0.0.1:55000:55000"]
    volumes: ["manager-etc:/var/ossec/etc", "./m.conf:/wazuh-config-mount/etc/ossec.conf"]
  wazuh.dashboard:
    image: wazuh/wazuh-dashboard:4.14.7
    links: [wazuh.manager]
volumes:
  manager-etc:
