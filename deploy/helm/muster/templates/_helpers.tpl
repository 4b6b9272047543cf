{{- define "muster.labels" -}}
{{ include "muster.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "muster.selector" -}}
app.kubernetes.io/name: muster
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Text for a section of muster.toml from the values. */}}
{{- define "muster.more" -}}
{{- with index .root.Values.config .section }}
{{ . | trim }}
{{- end }}
{{- end }}

{{/* Not empty if the nodes have a volume for backups. */}}
{{- define "muster.hasBackups" -}}
{{ if or (.Values.backup).size (.Values.backup).volume }}true{{ end }}
{{- end }}

{{/* Section [backup] of muster.toml. The node creates the directory, because the root of the volume is not its own. */}}
{{- define "muster.backup" -}}
{{- if include "muster.hasBackups" . }}

[backup]
directory = "/var/backups/muster"
{{- with .Values.backup.interval }}
interval = {{ toJson . }}
{{- end }}
{{- if not (kindIs "invalid" .Values.backup.keep) }}
keep = {{ int .Values.backup.keep }}
{{- end }}
recipients = {{ .Values.backup.recipients | default list | toJson }}
{{- end }}
{{- end }}

{{/* muster.toml of one node. TOML reads strings in JSON format. */}}
{{- define "muster.toml" -}}
{{- $root := .root -}}
{{- $release := $root.Release.Name -}}
{{- $pod := printf "%s-%d" $release .ordinal -}}
{{- $values := $root.Values -}}
[node]
id = {{ int .node.id }}
name = "node-{{ int .node.id }}"
address = {{ .node.address | default (printf "%s.%s-nodes.%s.svc" $pod $release $root.Release.Namespace) | toJson }}
data_dir = "/var/lib/muster/data"
{{- include "muster.more" (dict "root" $root "section" "node") }}

[cluster]
id = {{ $values.cluster.id | toJson }}
{{- if .node.join }}
join = true
{{- end }}
members = [
{{- range $ordinal, $node := $values.nodes }}
{{- if not $node.join }}
    { id = {{ int $node.id }}, address = "{{ $release }}-{{ $ordinal }}.{{ $release }}-nodes:1516" },
{{- end }}
{{- end }}
]
{{- include "muster.more" (dict "root" $root "section" "cluster") }}

[peers]
ca = "ca.pem"
certificate = "peer.pem"
key = "peer.key"
{{- include "muster.more" (dict "root" $root "section" "peers") }}

[api]
certificate = "server.pem"
key = "server.key"
{{- include "muster.more" (dict "root" $root "section" "api") }}

[enrollment]
certificate = "server.pem"
key = "server.key"
password = {{ required "set enrollment.password: the password that new agents need" $values.enrollment.password | toJson }}
{{- include "muster.more" (dict "root" $root "section" "enrollment") }}

[users]
wazuh_password = {{ required "set users.wazuhPassword: the first password of the API user wazuh" $values.users.wazuhPassword | toJson }}
wazuh_wui_password = {{ required "set users.wazuhWuiPassword: the first password of the API user wazuh-wui" $values.users.wazuhWuiPassword | toJson }}
{{- include "muster.backup" $root }}
{{- range $section, $text := omit $values.config "node" "cluster" "peers" "api" "enrollment" "users" }}

[{{ $section }}]
{{ $text | trim }}
{{- end }}
{{ end }}
