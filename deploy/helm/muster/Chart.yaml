apiVersion: v2
name: muster
description: A Raft-replicated control plane for Wazuh 4.x agents
type: application
version: 0.8.0
appVersion: latest
kubeVersion: ">=1.26.0-0"
