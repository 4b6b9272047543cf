
  wazuh.manager:
    <<: *node
    networks: { @NETWORKS_1@ }
    volumes:
      - muster-program:/opt/muster:ro
      - ./muster/secrets/node-1:/etc/muster-source:ro
      - muster-node-1:/var/lib/muster
      - muster-node-1-backups:/var/lib/muster-backups

volumes:
  muster-program:
  muster-node-1:
  muster-node-1-backups:
