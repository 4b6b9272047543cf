# Settings of the chart. README.md shows the installation. "Required" marks a value without a default.

image:
  # A published image, or one from `make image` in a registry that the cluster can read. It may include the tag or digest. Required.
  repository: ""
  # Default: latest. Use a new tag for each build: with the same tag, no pod restarts, and a machine keeps the image that it has.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of secrets with the logins for the registries.
  pullSecrets: []

# Nodes, in the order of the pods: the first one is RELEASE-0. Use an odd number. An id belongs to one volume for the life of the
# cluster. A pod with a new volume needs an id that no node ever had, and `join: true`: see README.md.
# `address` is the host name or IP address that agents and clients use for the node. Default: the name of the pod in Kubernetes.
nodes:
  - id: 1
  - id: 2
  - id: 3

cluster:
  # Id of the cluster. Each restore needs a new one.
  id: muster

# Holds the pods back until `muster container restore` has run in one of them: see README.md.
restore: false

# Secret with ca.pem, ca.key, server.pem and server.key. No node can read ca.key. It signs each pod's peer.pem, unless the Secret has
# POD.pem and POD.key.
certificates:
  secret: muster-certificates
  # Further files of this Secret that every node gets.
  files: []
  # Secret with tls.crt, tls.key and optionally ca.crt, as cert-manager writes it. It replaces server.pem and server.key. New
  # agents verify the node with ca.crt. Commands in a pod need that root too, and the names localhost and RELEASE-api. To give only
  # one port another certificate, use `extraSecrets`, and set `certificate` and `key` in config.api or config.enrollment.
  serverSecret: ""

# Names of further Secrets, with files that `config` names, such as the client secret for single sign-on. Every node has all of their
# files in /etc/muster.
extraSecrets: []

# Containers that copy the files of a node from the Secrets. They run the image of muster.
copier:
  # Default: 50m CPU and 32Mi memory, as requests and as limits.
  resources: {}

users:
  # First passwords of the API users wazuh and wazuh-wui. Required. A later change sets no password, but `muster container` logs in
  # with the first one, so keep it current.
  wazuhPassword: ""
  wazuhWuiPassword: ""

enrollment:
  # Password that new agents need. Required, unless config.enrollment sets password_file.
  password: ""

# Further settings for sections of muster.toml, as TOML text. deploy/muster.example.toml explains every key. A key replaces
# the one that the chart would write, such as `certificate`. Example:
#   config:
#     agents: |
#       disconnection_time = "10m"
#     events: |
#       allow_no_receiver = true  # without managers, drops events instead of spooling them
#     https_agents: |
#       listen = "0.0.0.0:1517"
# The last one also opens port 1517 for agents of Wazuh 5.x. This support is experimental: see docs/guide/agents-5.md.
config: {}

storage:
  # Size of the volume of each node. Use local or fast block storage that honours sync requests. A node that forwards
  # events spools them in up to half of its free space. To enlarge it later, see README.md. A smaller size or another class applies
  # only to new volumes, so replace one volume after the other.
  size: 10Gi
  # Default: the default storage class of the Kubernetes cluster.
  className: ""

# A Wazuh manager with each node: see managers.md. The names of Secrets are those of wazuh-kubernetes.
manager:
  # Official image of Wazuh 4.14, such as wazuh/wazuh-manager:4.14.7. Without it, the pods have no manager, and only spool events.
  # Managers cannot be removed again. A cluster that already has agents imports nothing from them.
  image: ""
  # ConfigMap with the ossec.conf of the first pod as master.conf, and that of the others as worker.conf. Required with `image`.
  # Modules that must run only once belong in master.conf.
  configMap: ""
  # Secret with the username and password with which the dashboard logs in.
  apiSecret: wazuh-api-cred
  indexer:
    url: https://indexer:9200
    # Secret with username and password.
    loginSecret: indexer-cred
    # Secret with root-ca.pem, filebeat.pem and filebeat-key.pem. Required with `image`.
    certificatesSecret: ""
  # Id of the first node at the installation. A new cluster imports the data of its manager. Keep it if you replace this node.
  importFrom: 1
  # Volume of each manager that has not taken over one.
  storage:
    size: 50Gi
    className: ""
  # For node and manager together. They replace `resources`.
  resources:
    requests: { cpu: "2", memory: 4Gi }
    limits: { memory: 4Gi }
  # Further variables, volumes and mounts of the container, in the format of Kubernetes.
  env: []
  volumes: []
  volumeMounts: []

# Scheduled backups: see docs/operations/backups.md. Without `size` or `volume`, they go to each node's data volume.
# `helm uninstall` deletes none of these volumes.
backup:
  enabled: true
  # Size and storage class of a further volume for each node.
  size: ""
  className: ""
  # One volume for all nodes, which all machines can write to. Example: { persistentVolumeClaim: { claimName: muster-backups } }
  volume: {}
  interval: 6h
  # Number of backups that each node retains.
  keep: 28
  # Public keys, such as the one in backup.pub. A new release or a new volume needs one, because backups contain all agent keys.
  recipients: []
  # Whether backups may be written without recipients.
  unencrypted: false

# How changed settings or a new image reach the pods. rolling: one pod after the other restarts. manual: a pod changes when you
# delete it.
restart: rolling

resources:
  requests: { cpu: "1", memory: 2Gi }
  limits: { memory: 2Gi }

# Ports 1514 (TCP and UDP) and 1515 for agents, and 1517 if `config` has a section https_agents (Wazuh 5.x, experimental).
agentService:
  # Addresses that `muster agents add-command` and the console give to new agents, such as the name of the load balancer. Each is
  # HOST, or HOST:PORT:ENROLLMENT_PORT. Default: `address` of each node.
  addresses: []
  # ClusterIP, NodePort or LoadBalancer.
  type: ClusterIP
  # Local: nodes see the addresses of the agents, which limits and address checks need.
  externalTrafficPolicy: Local
  annotations: {}
  # Service of the UDP port. shared: RELEASE-agents. separate: RELEASE-agents-udp, because some providers refuse a load balancer
  # with TCP and UDP. none: no service. auto: separate for a new LoadBalancer, else shared; an existing Service keeps its ports.
  udp: auto
  # Annotations of RELEASE-agents-udp. Default: `annotations`.
  udpAnnotations: {}

# Port 55000 for API clients and browsers.
apiService:
  # URLs at which `muster login` and browsers reach the API, such as https://muster.example.com:55000. Default: `address` of each node.
  urls: []
  type: ClusterIP
  externalTrafficPolicy: Local
  annotations: {}

# What happens if there are fewer machines than nodes. DoNotSchedule: pods wait for a machine of their own. ScheduleAnyway: several
# nodes can run on one machine, and fail together.
spread: DoNotSchedule

nodeSelector: {}
tolerations: []
