
  wazuh.master:
    <<: *node
    networks: { @NETWORKS_1@ }
    volumes:
      - muster-program:/opt/muster:ro
      - ./muster/secrets/node-1:/etc/muster-source:ro
      - muster-node-1:/var/lib/muster
      - muster-node-1-backups:/var/lib/muster-backups

  wazuh.worker:
    <<: *node
    networks: { @NETWORKS_2@ }
    ports: [@PORT_2@]
    volumes:
      - muster-program:/opt/muster:ro
      - ./muster/secrets/node-2:/etc/muster-source:ro
      - muster-node-2:/var/lib/muster
      - muster-node-2-backups:/var/lib/muster-backups

  # Has the image, settings and Filebeat certificate of the worker, and its own volumes.
  wazuh.third:
    <<: *node
    extends: { file: "@WORKER_FILE@", service: wazuh.worker }
    hostname: wazuh.third
    networks: { @NETWORKS_3@ }
    ports: [@PORT_3@]
    volumes:
      - muster-program:/opt/muster:ro
      - ./muster/secrets/node-3:/etc/muster-source:ro
      - muster-node-3:/var/lib/muster
      - muster-node-3-backups:/var/lib/muster-backups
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
  muster-node-1-backups:
  muster-node-2:
  muster-node-2-backups:
  muster-node-3:
  muster-node-3-backups:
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
