{{/* Parts of the pods that run a Wazuh manager. The container `muster` then has the manager's image, and the node runs in it. */}}

{{/* Init container that copies the program into a volume. */}}
{{- define "muster.installer" -}}
image: {{ include "muster.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
args: [container, install, /opt/muster]
securityContext: {{- include "muster.containerSecurity" . | nindent 2 }}
resources: {{ toJson .Values.resources }}
volumeMounts:
  - { name: program, mountPath: /opt/muster }
{{- end }}

{{/* Fields of the container `muster` that differ from those of a node without a manager. */}}
{{- define "muster.managerContainer" -}}
{{- $manager := .Values.manager -}}
image: {{ $manager.image | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
command: [/opt/muster/entrypoint, --import-from, {{ int $manager.importFrom | quote }}]
# The image starts as root, writes to its own files, and puts its daemons into a chroot. The node runs as the user wazuh.
securityContext:
  runAsNonRoot: false
  runAsUser: 0
  runAsGroup: 0
  allowPrivilegeEscalation: false
  capabilities: { add: [SYS_CHROOT] }
{{- $variables := dict
  "INDEXER_URL" (dict "value" $manager.indexer.url)
  "FILEBEAT_SSL_VERIFICATION_MODE" (dict "value" "full")
  "SSL_CERTIFICATE_AUTHORITIES" (dict "value" "/etc/ssl/root-ca.pem")
  "SSL_CERTIFICATE" (dict "value" "/etc/ssl/filebeat.pem")
  "SSL_KEY" (dict "value" "/etc/ssl/filebeat.key")
}}
{{- range $prefix, $secret := dict "INDEXER" $manager.indexer.loginSecret "API" $manager.apiSecret }}
  {{- range list "username" "password" }}
    {{- $_ := set $variables (printf "%s_%s" $prefix (upper .)) (dict "valueFrom" (dict "secretKeyRef" (dict "name" $secret "key" .))) }}
  {{- end }}
{{- end }}
{{- range $manager.env }}
  {{- $_ := unset $variables .name }}
{{- end }}
env:
  {{- range $name, $variable := $variables }}
  - {{ set $variable "name" $name | toJson }}
  {{- end }}
  {{- range $manager.env }}
  - {{ toJson . }}
  {{- end }}
  {{- include "muster.podVariables" . | nindent 2 }}
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
resources: {{ toJson $manager.resources }}
{{- end }}

{{- define "muster.managerMounts" -}}
- { name: files, mountPath: /etc/muster-source, readOnly: true }
- { name: program, mountPath: /opt/muster, readOnly: true }
- { name: ossec-conf, mountPath: /wazuh-config-mount/etc/ossec.conf, subPathExpr: $(POD_NAME), readOnly: true }
{{- range list "root-ca.pem" "filebeat.pem" "filebeat.key" }}
- { name: indexer-certificates, mountPath: /etc/ssl/{{ . }}, subPath: {{ . }}, readOnly: true }
{{- end }}
# The volume has the same folders as one of wazuh-kubernetes, so that it can move in both directions.
{{- range list "active-response/bin" "agentless" "api/configuration" "etc" "integrations" "logs" "queue" "var/multigroups" "wodles" }}
- { name: manager, mountPath: /var/ossec/{{ . }}, subPath: wazuh/var/ossec/{{ . }} }
{{- end }}
{{- range list "etc" "var/lib" }}
- { name: manager, mountPath: /{{ . }}/filebeat, subPath: filebeat/{{ . }}/filebeat }
{{- end }}
{{- range .Values.manager.volumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "muster.managerVolumes" -}}
{{- $manager := .Values.manager -}}
- name: program
  emptyDir: {}
- name: ossec-conf
  configMap:
    name: {{ $manager.configMap | quote }}
    # One file for each pod of the largest cluster, so that the list does not change with `nodes`.
    items:
      {{- range until 27 }}
      - { key: {{ ternary "master.conf" "worker.conf" (eq . 0) }}, path: {{ $.Release.Name }}-{{ . }} }
      {{- end }}
- name: indexer-certificates
  secret:
    secretName: {{ $manager.indexer.certificatesSecret | quote }}
    # This Secret also has the key of the indexer's administrator.
    items:
      - { key: root-ca.pem, path: root-ca.pem }
      - { key: filebeat.pem, path: filebeat.pem }
      - { key: filebeat-key.pem, path: filebeat.key }
{{- range $manager.volumes }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* Refuses values with which the managers cannot start, or would start without the data of an existing installation. */}}
{{- define "muster.checkManager" -}}
{{- $manager := .Values.manager }}
{{- $namespace := .Release.Namespace }}
{{- if not (and $manager.importFrom $manager.storage) }}
  {{- fail "manager.image is set, but the defaults of `manager` are missing: upgrade with --reset-then-reuse-values in place of --reuse-values" }}
{{- end }}
{{- $_ := required "set manager.configMap: the ConfigMap with master.conf and worker.conf" $manager.configMap }}
{{- $_ := required "set manager.indexer.certificatesSecret: the Secret with the certificates for the indexer" $manager.indexer.certificatesSecret }}
{{- /* Each namespace has this account, but `helm template` finds nothing. */}}
{{- if lookup "v1" "ServiceAccount" $namespace "default" }}
  {{- range list
    (list "manager.configMap" "ConfigMap" $manager.configMap)
    (list "manager.indexer.certificatesSecret" "Secret" $manager.indexer.certificatesSecret)
    (list "manager.indexer.loginSecret" "Secret" $manager.indexer.loginSecret)
    (list "manager.apiSecret" "Secret" $manager.apiSecret)
  }}
    {{- if not (lookup "v1" (index . 1) $namespace (last .)) }}
      {{- fail (printf "%s is %s, but the namespace %s has no such %s. Names from Kustomize end with a hash: see `kubectl -n %s get configmaps,secrets`." (first .) (last .) $namespace (index . 1) $namespace) }}
    {{- end }}
  {{- end }}
  {{- $hasData := lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-0" .Release.Name) }}
  {{- if and .Release.IsInstall (not $hasData) (ne (int $manager.importFrom) (int (first .Values.nodes).id)) }}
    {{- fail (printf "manager.importFrom is %v: set it to %v, the id of the first node" $manager.importFrom (first .Values.nodes).id) }}
  {{- end }}
  {{- $master := "wazuh-manager-master-wazuh-manager-master-0" }}
  {{- $own := printf "manager-%s-0" .Release.Name }}
  {{- if and (lookup "v1" "PersistentVolumeClaim" $namespace $master) (not (lookup "v1" "PersistentVolumeClaim" $namespace $own)) }}
    {{- fail (printf "the claim %s has the data of a Wazuh master, and the cluster would start without its agents. Move it to %s first: see managers.md of the chart." $master $own) }}
  {{- end }}
{{- end }}
{{- end }}
