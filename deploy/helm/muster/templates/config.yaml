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
