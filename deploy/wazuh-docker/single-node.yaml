
  wazuh.manager:
    <<: *node
    networks: { @NETWORKS_1@ }
    volumes:
      - muster-program:/opt/muster:ro
      - ./muster/secrets/node-1:/etc/muster-source:ro
      - muster-node-1:/var/lib/muster

volumes:
  muster-program:
  muster-node-1:
