{{- /* Some providers refuse a load balancer with TCP and UDP. An existing Service keeps its ports, for its agents. */}}
{{- $current := lookup "v1" "Service" .Release.Namespace (printf "%s-agents" .Release.Name) }}
{{- $hasUdp := contains `"protocol":"UDP"` (toJson ($current.spec).ports) }}
{{- $udp := .Values.agentService.udp | default "auto" }}
{{- if eq $udp "auto" }}
  {{- if and (eq .Values.agentService.type "LoadBalancer") (ne (toString ($current.spec).type) "LoadBalancer") }}
    {{- $udp = "separate" }}
  {{- else }}
    {{- $udp = ternary "shared" "separate" (or $hasUdp (not $current)) }}
  {{- end }}
{{- end }}
{{- /* The patches of Helm 3 identify a port by its number alone: they would remove 1514/TCP together with 1514/UDP. */}}
{{- if and $current (ne $hasUdp (eq $udp "shared")) }}
  {{- fail (printf "Helm cannot safely add or remove the UDP port of an existing Service. Run `kubectl -n %s delete service %s-agents`, and upgrade again: the Service then gets a new address. Or set agentService.udp=%s." .Release.Namespace .Release.Name (ternary "shared" "separate" $hasUdp)) }}
{{- end }}
# Names for the pods. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "muster.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "muster.selector" . | nindent 4 }}
  ports:
    - { name: peers, port: 1516, targetPort: peers }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-agents
  labels: {{- include "muster.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.agentService.annotations | nindent 4 }}
spec:
  type: {{ .Values.agentService.type }}
  {{- if ne .Values.agentService.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.agentService.externalTrafficPolicy }}
  {{- end }}
  selector: {{- include "muster.selector" . | nindent 4 }}
  ports:
    - { name: agents-tcp, port: 1514, targetPort: agents-tcp, protocol: TCP }
    {{- if eq $udp "shared" }}
    - { name: agents-udp, port: 1514, targetPort: agents-udp, protocol: UDP }
    {{- end }}
    - { name: enrollment, port: 1515, targetPort: enrollment }
    {{- if .Values.config.https_agents }}
    - { name: https-agents, port: 1517, targetPort: https-agents }
    {{- end }}
{{- if eq $udp "separate" }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-agents-udp
  labels: {{- include "muster.labels" . | nindent 4 }}
  annotations: {{- .Values.agentService.udpAnnotations | default .Values.agentService.annotations | toYaml | nindent 4 }}
spec:
  type: {{ .Values.agentService.type }}
  {{- if ne .Values.agentService.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.agentService.externalTrafficPolicy }}
  {{- end }}
  selector: {{- include "muster.selector" . | nindent 4 }}
  ports:
    - { name: agents-udp, port: 1514, targetPort: agents-udp, protocol: UDP }
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-api
  labels: {{- include "muster.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.apiService.annotations | nindent 4 }}
spec:
  type: {{ .Values.apiService.type }}
  {{- if ne .Values.apiService.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.apiService.externalTrafficPolicy }}
  {{- end }}
  selector: {{- include "muster.selector" . | nindent 4 }}
  ports:
    - { name: api, port: 55000, targetPort: api }
