{{/* Specification of the pods. Each change of it restarts all nodes, so it must not depend on `nodes`. */}}
{{- define "muster.pod" -}}
automountServiceAccountToken: false
# Time of the preStop hook, and longer than node.stop_within, so that the node can report its agents to the cluster.
terminationGracePeriodSeconds: 200
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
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
containers:
  - name: muster
    image: "{{ required "set image.repository: the place of the image that `make image` built" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    args: [serve, --config, "/etc/muster/$(POD_NAME).toml"]
    # Before a node stops, the agents of the one that restarted before it are connected again.
    lifecycle:
      preStop:
        exec: { command: [muster, health, --await-agents, 3m] }
    env:
      - name: POD_NAME
        valueFrom: { fieldRef: { fieldPath: metadata.name } }
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: { drop: [ALL] }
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
      httpGet: { path: /healthz, port: api, scheme: HTTPS }
      periodSeconds: 5
      timeoutSeconds: 5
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
    resources: {{- toYaml .Values.resources | nindent 6 }}
    volumeMounts:
      - { name: data, mountPath: /var/lib/muster }
      # No subPath: it would stay on the directory that the kubelet deletes when a Secret changes.
      - { name: files, mountPath: /etc/muster, readOnly: true }
      {{- if include "muster.hasBackups" . }}
      - { name: backups, mountPath: /var/backups }
      {{- end }}
volumes:
  - name: files
    projected:
      # The files belong to root and the fsGroup. A node warns about a key that other users can read.
      defaultMode: 0440
      # No list of files: it would change with `nodes`. If two Secrets have the same file, the later one wins.
      sources:
        {{- range .Values.extraSecrets }}
        - secret: { name: {{ . | quote }} }
        {{- end }}
        - secret: { name: {{ .Values.certificates.secret | quote }} }
        - secret: { name: {{ .Release.Name }}-settings }
  {{- with (.Values.backup).volume }}
  - name: backups
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{/* Checksum of everything that needs a restart of the nodes. */}}
{{- define "muster.checksum" -}}
{{ list (include "muster.pod" . | fromYaml) (pick .Values "cluster" "config" "enrollment") (include "muster.backup" .) | toJson | sha256sum }}
{{- end }}

{{/* Volumes that Kubernetes creates for each pod. */}}
{{- define "muster.claims" -}}
{{- $claims := dict "data" .Values.storage }}
{{- if (.Values.backup).size }}
{{- $_ := set $claims "backups" .Values.backup }}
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
    spec: {{- include "muster.pod" . | nindent 6 }}
  volumeClaimTemplates: {{- include "muster.claims" . | trim | nindent 4 }}
