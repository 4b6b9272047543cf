{{- define "muster.labels" -}}
{{ include "muster.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "muster.selector" -}}
app.kubernetes.io/name: muster
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "muster.image" -}}
{{- $image := required "set image.repository to a published image, or to the one that `make image` built" .Values.image.repository }}
{{- $hasTag := regexMatch ":[^/]+$" $image }}
{{- if and $hasTag .Values.image.tag }}{{ fail "image.repository already has a tag or digest: remove image.tag" }}{{ end }}
{{- $image }}{{ if not $hasTag }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ end }}
{{- end }}

{{/* Not empty if the TOML `text` sets `key` or `key_file` before its first table. */}}
{{- define "muster.setsKey" -}}
{{ regexSplit `(?m)^\s*\[` (.text | default "") 2 | first | regexFind (printf `(?m)^\s*["']?%s(_file)?["']?\s*=` .key) }}
{{- end }}

{{/* Keys of a section of muster.toml: the `defaults` that `config` does not set, and then the text of `config`. */}}
{{- define "muster.keys" -}}
{{- $text := index .root.Values.config .section }}
{{- range $key, $value := .defaults }}
{{- if and $value (not (include "muster.setsKey" (dict "text" $text "key" $key))) }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- with $text }}
{{ . | trim }}
{{- end }}
{{- end }}

{{/* Keys of the section [api]. */}}
{{- define "muster.api" -}}
{{- $defaults := dict "certificate" "server.pem" "key" "server.key" "agent_addresses" .Values.agentService.addresses "console_nodes" .Values.apiService.urls }}
{{- include "muster.keys" (dict "root" . "section" "api" "defaults" $defaults) }}
{{- end }}

{{/* Not empty if the nodes have a volume for backups. */}}
{{- define "muster.hasBackups" -}}
{{ if or (.Values.backup).size (.Values.backup).volume }}true{{ end }}
{{- end }}

{{/* Section [backup] of muster.toml. The node creates the directory, because the root of the volume is not its own. */}}
{{- define "muster.backup" -}}
{{- $hasVolume := include "muster.hasBackups" . }}
{{- if and (ne (toString (.Values.backup).enabled) "false") (or $hasVolume (.Values.backup).recipients (.Values.backup).unencrypted) }}

[backup]
directory = "{{ if $hasVolume }}/var/backups/muster{{ else }}/var/lib/muster/backups{{ end }}"
{{- with .Values.backup.interval }}
interval = {{ toJson . }}
{{- end }}
{{- if not (kindIs "invalid" .Values.backup.keep) }}
keep = {{ int .Values.backup.keep }}
{{- end }}
recipients = {{ .Values.backup.recipients | default list | toJson }}
{{- if .Values.backup.unencrypted }}
unencrypted = true
{{- end }}
{{- else if and (eq (toString (.Values.backup).enabled) "false") (not .Values.config.backup) }}

[backup]
enabled = false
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
data_dir = "/var/lib/muster/data"
{{- $address := .node.address | default (printf "%s.%s-nodes.%s.svc" $pod $release $root.Release.Namespace) }}
{{- include "muster.keys" (dict "root" $root "section" "node" "defaults" (dict "address" $address)) }}

[cluster]
id = {{ $values.cluster.id | toJson }}
members = [
{{- range $ordinal, $node := $values.nodes }}
{{- if not $node.join }}
    { id = {{ int $node.id }}, address = "{{ $release }}-{{ $ordinal }}.{{ $release }}-nodes:1516" },
{{- end }}
{{- end }}
]
{{- include "muster.keys" (dict "root" $root "section" "cluster" "defaults" (dict "join" (not (empty .node.join)))) }}

[peers]
{{- include "muster.keys" (dict "root" $root "section" "peers" "defaults" (dict "ca" "ca.pem" "certificate" "peer.pem" "key" "peer.key")) }}

[api]
{{- include "muster.api" $root }}

[enrollment]
{{- $defaults := dict "certificate" "server.pem" "key" "server.key" }}
{{- if not (include "muster.setsKey" (dict "text" $values.config.enrollment "key" "password")) }}
{{- $_ := set $defaults "password" (required "set enrollment.password: the password that new agents need" $values.enrollment.password) }}
{{- end }}
{{- include "muster.keys" (dict "root" $root "section" "enrollment" "defaults" $defaults) }}

[users]
wazuh_password = {{ required "set users.wazuhPassword: the first password of the API user wazuh" $values.users.wazuhPassword | toJson }}
wazuh_wui_password = {{ required "set users.wazuhWuiPassword: the first password of the API user wazuh-wui" $values.users.wazuhWuiPassword | toJson }}
{{- include "muster.backup" $root }}
{{- range $section, $text := omit $values.config "node" "cluster" "peers" "api" "enrollment" "users" }}

[{{ $section }}]
{{ $text | trim }}
{{- end }}
{{ end }}
