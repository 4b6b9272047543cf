{{/* Security context of each container. */}}
{{- define "muster.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
{{- end }}

{{/*
Container that copies the files of its pod from the Secrets. The node cannot mount only these files itself: all pods have the same
volumes, and a subPath stays on the directory that the kubelet deletes when a Secret changes. The image of muster has no shell.
*/}}
{{- define "muster.copier" -}}
{{- $values := .root.Values -}}
{{- $resources := dict "cpu" "50m" "memory" "32Mi" -}}
image: {{ ($values.copier).image | default "docker.io/library/busybox:1.37.0" | quote }}
imagePullPolicy: IfNotPresent
command:
  - sh
  - -c
  - | {{- regexReplaceAll `(?m)^ *(#.*)?\n` (.root.Files.Get "copy-files.sh" | replace "\r" "") "" | trim | nindent 4 }}
  - copy-files.sh
args: {{ concat (list .mode "/secrets" "/files" "$(POD_NAME)") ($values.certificates.files | default list) | toStrings | toJson }}
env:
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
securityContext: {{- include "muster.containerSecurity" . | nindent 2 }}
resources: {{ ($values.copier).resources | default (dict "requests" $resources "limits" $resources) | toJson }}
volumeMounts:
  - { name: files, mountPath: /files }
  - { name: secrets, mountPath: /secrets/nodes, readOnly: true }
  {{- if $values.extraSecrets }}
  - { name: extra-secrets, mountPath: /secrets/extra, readOnly: true }
  {{- end }}
{{- end }}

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
initContainers:
  - name: copy-files
    {{- include "muster.copier" (dict "root" . "mode" "once") | nindent 4 }}
containers:
  - name: muster
    image: "{{ required "set image.repository: the place of the image that `make image` built" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    args: [serve, --config, /etc/muster/muster.toml]
    # Before a node stops, the agents of the one that restarted before it are connected again.
    lifecycle:
      preStop:
        exec: { command: [muster, health, --await-agents, 3m] }
    securityContext: {{- include "muster.containerSecurity" . | nindent 6 }}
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
      - { name: files, mountPath: /etc/muster, readOnly: true }
      {{- if include "muster.hasBackups" . }}
      - { name: backups, mountPath: /var/backups }
      {{- end }}
  # A sidecar among the init containers would need Kubernetes 1.29. This one stops before the node, and the files stay.
  - name: update-files
    {{- include "muster.copier" (dict "root" . "mode" "watch") | nindent 4 }}
volumes:
  # In memory, so that no key reaches the disk of the machine.
  - name: files
    emptyDir: { medium: Memory }
  - name: secrets
    projected:
      defaultMode: 0440
      # No list of files: it would change with `nodes`.
      sources:
        - secret: { name: {{ .Values.certificates.secret | quote }} }
        - secret: { name: {{ .Release.Name }}-settings }
  {{- with .Values.extraSecrets }}
  - name: extra-secrets
    projected:
      defaultMode: 0440
      # If two Secrets have the same file, the later one wins.
      sources:
        {{- range . }}
        - secret: { name: {{ . | quote }} }
        {{- end }}
  {{- end }}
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
        kubectl.kubernetes.io/default-container: muster
    spec: {{- include "muster.pod" . | nindent 6 }}
  volumeClaimTemplates: {{- include "muster.claims" . | trim | nindent 4 }}
