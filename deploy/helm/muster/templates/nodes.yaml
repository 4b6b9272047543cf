{{/* Security context of each container with muster's image. */}}
{{- define "muster.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
{{- end }}

{{/*
Container that copies the files of its pod from the Secrets. The node cannot mount only these files itself: all pods have the same
volumes, and a subPath stays on the directory that the kubelet deletes when a Secret changes.
*/}}
{{- define "muster.copier" -}}
{{- $values := .root.Values -}}
{{- $resources := dict "cpu" "50m" "memory" "32Mi" -}}
image: {{ include "muster.image" .root | quote }}
imagePullPolicy: {{ $values.image.pullPolicy }}
args:
  - container
  - copy-files
  - /secrets
  - /files
  - --pod=$(POD_NAME)
  {{- range $values.certificates.files }}
  - {{ printf "--file=%v" . | quote }}
  {{- end }}
  {{- if .watches }}
  - --watch
  {{- end }}
env:
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
  # With a thread for each core, the memory would depend on the machine.
  - { name: TOKIO_WORKER_THREADS, value: "1" }
securityContext: {{- include "muster.containerSecurity" . | nindent 2 }}
resources: {{ ($values.copier).resources | default (dict "requests" $resources "limits" $resources) | toJson }}
volumeMounts:
  - { name: files, mountPath: /files }
  - { name: secrets, mountPath: /secrets/nodes, readOnly: true }
  {{- if $values.certificates.serverSecret }}
  - { name: server-secret, mountPath: /secrets/server, readOnly: true }
  {{- end }}
  {{- if $values.extraSecrets }}
  - { name: extra-secrets, mountPath: /secrets/extra, readOnly: true }
  {{- end }}
{{- end }}

{{/* Variables with which the commands of `muster container` find the node of their pod. */}}
{{- define "muster.podVariables" -}}
- { name: MUSTER_POD_CONFIG, value: /etc/muster/muster.toml }
- { name: MUSTER_POD_API, value: "https://{{ .Release.Name }}-api:55000" }
{{- end }}

{{/* Init container in which the operator runs `muster container restore`. It keeps the node from starting until then. */}}
{{- define "muster.restorer" -}}
{{- $hasManager := not (empty (.Values.manager).image) -}}
image: {{ include "muster.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
args: [container, await-restore]
resources: {{ toJson .Values.resources }}
env:
  {{- include "muster.podVariables" . | nindent 2 }}
{{- if $hasManager }}
  - { name: MUSTER_POD_MANAGER, value: /var/ossec }
# The data belongs to the manager's user, whose id only its volume shows.
securityContext:
  runAsNonRoot: false
  runAsUser: 0
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL], add: [DAC_OVERRIDE, SETGID, SETUID] }
{{- else }}
securityContext: {{- include "muster.containerSecurity" . | nindent 2 }}
{{- end }}
volumeMounts:
  - { name: data, mountPath: /var/lib/muster }
  - { name: files, mountPath: /etc/muster, readOnly: true }
  {{- if include "muster.hasBackups" . }}
  - { name: backups, mountPath: /var/backups }
  {{- end }}
  {{- if $hasManager }}
  - { name: manager, mountPath: /var/ossec, subPath: wazuh/var/ossec }
  {{- end }}
{{- end }}

{{/* Specification of the pods. Each change of it restarts all nodes, so it must not depend on `nodes`. */}}
{{- define "muster.pod" -}}
{{- $hasManager := not (empty (.Values.manager).image) -}}
{{- /* Without an fsGroup, the files of a Secret belong to root. Only the copy containers mount them. */ -}}
{{- $secretMode := ternary "0444" "0440" $hasManager -}}
automountServiceAccountToken: false
# Time of the preStop hook, and longer than node.stop_within, so that the node can report its agents to the cluster. A manager also
# has to analyse the events in its queues.
terminationGracePeriodSeconds: {{ ternary 290 200 $hasManager }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  {{- /* Kubernetes would also give the files of a manager to this group. */}}
  {{- if not $hasManager }}
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  {{- end }}
  seccompProfile: { type: RuntimeDefault }
# A topology spread constraint is not enough: it compares only the machines that exist, so one machine satisfies it.
affinity:
  podAntiAffinity:
    {{- if eq .Values.spread "DoNotSchedule" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "muster.selector" . | nindent 12 }}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "muster.selector" . | nindent 14 }}
    {{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
initContainers:
  - name: copy-files
    {{- include "muster.copier" (dict "root" .) | nindent 4 }}
  {{- if .Values.restore }}
  - name: restore
    {{- include "muster.restorer" . | nindent 4 }}
  {{- end }}
  {{- if $hasManager }}
  - name: install
    {{- include "muster.installer" . | nindent 4 }}
  {{- end }}
containers:
  - name: muster
    {{- if $hasManager }}
    {{- include "muster.managerContainer" . | nindent 4 }}
    {{- else }}
    image: {{ include "muster.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    args: [serve, --config, /etc/muster/muster.toml]
    env: {{- include "muster.podVariables" . | nindent 6 }}
    securityContext: {{- include "muster.containerSecurity" . | nindent 6 }}
    resources: {{- toYaml .Values.resources | nindent 6 }}
    {{- end }}
    # Before a node stops, the agents of the one that restarted before it are connected again.
    lifecycle:
      preStop:
        exec: { command: [muster, health, --await-agents, 3m] }
    ports:
      - { name: agents-tcp, containerPort: 1514, protocol: TCP }
      - { name: agents-udp, containerPort: 1514, protocol: UDP }
      - { name: enrollment, containerPort: 1515 }
      {{- if .Values.config.https_agents }}
      - { name: https-agents, containerPort: 1517 }
      {{- end }}
      - { name: peers, containerPort: 1516 }
      - { name: api, containerPort: 55000 }
    # The API opens when the cluster exists. Until then, a node waits for the others, or for `muster cluster add`.
    startupProbe:
      {{- if $hasManager }}
      # An upgrade stops at a manager that does not start. If one fails later, its node stays ready and stores the events.
      exec: { command: [/opt/muster/muster, container, health] }
      timeoutSeconds: 20
      {{- else }}
      httpGet: { path: /healthz, port: api, scheme: HTTPS }
      timeoutSeconds: 5
      {{- end }}
      periodSeconds: 5
      failureThreshold: 720
    readinessProbe:
      httpGet: { path: /readyz, port: api, scheme: HTTPS }
      periodSeconds: 5
      timeoutSeconds: 5
      failureThreshold: 2
    livenessProbe:
      httpGet: { path: /healthz, port: api, scheme: HTTPS }
      periodSeconds: 10
      timeoutSeconds: 5
      failureThreshold: 6
    volumeMounts:
      - { name: data, mountPath: /var/lib/muster }
      {{- if $hasManager }}
      {{- include "muster.managerMounts" . | nindent 6 }}
      {{- else }}
      - { name: files, mountPath: /etc/muster, readOnly: true }
      {{- end }}
      {{- if include "muster.hasBackups" . }}
      - { name: backups, mountPath: /var/backups }
      {{- end }}
  # A sidecar among the init containers would need Kubernetes 1.29. This one stops before the node, and the files stay.
  - name: update-files
    {{- include "muster.copier" (dict "root" . "watches" true) | nindent 4 }}
volumes:
  # In memory, so that no key reaches the disk of the machine.
  - name: files
    emptyDir: { medium: Memory }
  - name: secrets
    projected:
      defaultMode: {{ $secretMode }}
      # No list of files: it would change with `nodes`.
      sources:
        - secret: { name: {{ .Values.certificates.secret | quote }} }
        - secret: { name: {{ .Release.Name }}-settings }
  {{- with .Values.certificates.serverSecret }}
  - name: server-secret
    projected:
      defaultMode: {{ $secretMode }}
      sources:
        - secret: { name: {{ . | quote }} }
  {{- end }}
  {{- with .Values.extraSecrets }}
  - name: extra-secrets
    projected:
      defaultMode: {{ $secretMode }}
      # If two Secrets have the same file, the later one wins.
      sources:
        {{- range . }}
        - secret: { name: {{ . | quote }} }
        {{- end }}
  {{- end }}
  {{- if $hasManager }}
  {{- include "muster.managerVolumes" . | nindent 2 }}
  {{- end }}
  {{- with (.Values.backup).volume }}
  - name: backups
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{/* Checksum of everything that needs a restart of the nodes. */}}
{{- define "muster.checksum" -}}
{{ list (include "muster.pod" . | fromYaml) (pick .Values "cluster" "config" "enrollment") (include "muster.backup" .) (include "muster.api" .) | toJson | sha256sum }}
{{- end }}

{{/* Volumes that Kubernetes creates for each pod. */}}
{{- define "muster.claims" -}}
{{- $claims := dict "data" .Values.storage }}
{{- if (.Values.backup).size }}
{{- $_ := set $claims "backups" .Values.backup }}
{{- end }}
{{- if (.Values.manager).image }}
{{- $_ := set $claims "manager" .Values.manager.storage }}
{{- end }}
{{- range $name, $claim := $claims }}
- metadata:
    name: {{ $name }}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with $claim.className }}
    storageClassName: {{ . }}
    {{- end }}
    resources:
      requests:
        storage: {{ $claim.size }}
{{- end }}
{{- end }}

{{- include "muster.checkValues" . }}
{{- include "muster.checkRelease" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "muster.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ len .Values.nodes }}
  # A node is ready only with a majority, so OrderedReady would wait for the first pod for ever. With Parallel, a rolling update
  # ignores unready pods with lower numbers: _checks.tpl refuses such an upgrade.
  podManagementPolicy: Parallel
  updateStrategy:
    {{- if eq (toString .Values.restart) "manual" }}
    type: OnDelete
    rollingUpdate: null
    {{- else }}
    type: RollingUpdate
    rollingUpdate: { partition: 0 }
    {{- end }}
  selector:
    matchLabels: {{- include "muster.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "muster.selector" . | nindent 8 }}
      annotations:
        checksum/config: {{ include "muster.checksum" . }}
        kubectl.kubernetes.io/default-container: muster
    spec: {{- include "muster.pod" . | nindent 6 }}
  volumeClaimTemplates: {{- include "muster.claims" . | trim | nindent 4 }}
