apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-settings
  labels: {{- include "muster.labels" . | nindent 4 }}
stringData:
{{- range $ordinal, $node := .Values.nodes }}
  {{ $.Release.Name }}-{{ $ordinal }}.toml: |
    {{- include "muster.toml" (dict "root" $ "node" $node "ordinal" $ordinal) | nindent 4 }}
{{- end }}

{{- /* Pods without copy containers lose their files if their Secret changes. It stays as it is while one of them exists. */}}
{{- $name := printf "%s-config" .Release.Name }}
{{- $isUsed := false }}
{{- range $ordinal, $_ := .Values.nodes }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $.Release.Name $ordinal) }}
{{- $isUsed = or $isUsed (contains "subPathExpr" (toJson $pod.spec)) }}
{{- end }}
{{- with and $isUsed (lookup "v1" "Secret" .Release.Namespace $name) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "muster.labels" $ | nindent 4 }}
data: {{- toYaml .data | nindent 2 }}
{{- end }}
