{{/* Refuses values that cannot work. With `--reuse-values`, the values of later charts are missing. */}}
{{- define "muster.checkValues" -}}
{{- $ids := dict }}
{{- range required "set nodes: at least one node with an id" (.Values.nodes | default nil) }}
  {{- if hasKey $ids (toString .id) }}
    {{- fail (printf "two nodes have the id %v: each node needs an id of its own" .id) }}
  {{- end }}
  {{- $_ := set $ids (toString .id) true }}
  {{- if and .join $.Values.restore }}
    {{- fail (printf "restore is set, and the node %v has join: true. All nodes start a restored cluster together: remove one of the two" .id) }}
  {{- end }}
{{- end }}
{{- range list
  (list "spread" .Values.spread "DoNotSchedule" "ScheduleAnyway")
  (list "restart" (.Values.restart | default "rolling") "rolling" "manual")
  (list "agentService.udp" (ternary .Values.agentService.udp "auto" (hasKey .Values.agentService "udp")) "auto" "shared" "separate" "none")
}}
  {{- if not (has (index . 1) (slice . 2)) }}
    {{- fail (printf "%s is %v: set it to one of %s" (first .) (index . 1) (slice . 2 | join ", ")) }}
  {{- end }}
{{- end }}
{{- range $name, $list := dict "agentService.addresses" .Values.agentService.addresses "apiService.urls" .Values.apiService.urls }}
  {{- if and $list (not (kindIs "slice" $list)) }}
    {{- fail (printf "%s must be a list: write [%q]" $name (toString $list)) }}
  {{- end }}
{{- end }}
{{- range $section, $keys := dict "node" (list "id" "name" "data_dir") "cluster" (list "id" "members") }}
  {{- range $keys }}
    {{- if include "muster.setsKey" (dict "text" (index $.Values.config $section) "key" .) }}
      {{- fail (printf "config.%s sets %s, which the chart writes from `nodes` and `cluster`: remove it" $section .) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if (.Values.manager).image }}
  {{- include "muster.checkManager" . }}
{{- end }}
{{- if has .Values.certificates.secret (.Values.extraSecrets | default list) }}
  {{- fail "extraSecrets contains certificates.secret, so every node could read the key of the authority: list the files in certificates.files" }}
{{- end }}
{{- if and (.Values.backup).size (.Values.backup).volume }}
  {{- fail "backup.size and backup.volume are both set: set only one" }}
{{- end }}
{{- if and (include "muster.backup" .) .Values.config.backup }}
  {{- fail "config.backup repeats the section that the chart writes: set backup.interval, backup.keep and backup.recipients" }}
{{- end }}
{{- if and .Release.IsInstall (not (include "muster.hasChosenBackups" .)) }}
  {{- fail "backup.recipients is empty: add the public key in backup.pub of `muster container setup`, or set backup.enabled to false" }}
{{- end }}
{{- end }}

{{/* Not empty if the values decide whether and how backups are encrypted. */}}
{{- define "muster.hasChosenBackups" -}}
{{ if or (.Values.backup).recipients (.Values.backup).unencrypted (eq (toString (.Values.backup).enabled) "false") .Values.config.backup }}true{{ end }}
{{- end }}

{{/* Refuses an upgrade that would harm the running release. With `helm template`, `lookup` finds nothing, and all checks pass. */}}
{{- define "muster.checkRelease" -}}
{{- $settings := (lookup "v1" "Secret" .Release.Namespace (printf "%s-settings" .Release.Name)).data | default dict }}
{{- $current := get $settings (printf "%s-0.toml" .Release.Name) | b64dec }}
{{- /* A release that has the volume already continues its plain backups. The Secret also outlasts an orphaned StatefulSet. */}}
{{- if and $current (include "muster.hasBackups" .) (not (contains "/var/backups/muster" $current)) (not (include "muster.hasChosenBackups" .)) }}
  {{- fail "backup.recipients is empty, and this upgrade adds a volume for backups: add a public key of `age-keygen`, or set backup.unencrypted to true" }}
{{- end }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- if $set }}
  {{- if and (contains "--import-from" (toJson $set.spec.template)) (not (.Values.manager).image) }}
    {{- fail "manager.image is empty, but the pods have managers. Without them, the nodes would raise no alerts, and their data would belong to another user. Set it again." }}
  {{- end }}
  {{- include "muster.checkClaims" (dict "root" . "current" $set.spec.volumeClaimTemplates) }}
  {{- $id := $current | regexFind `\[cluster\]\nid = .*` | trimPrefix "[cluster]\nid = " }}
  {{- if and $id (ne $id (toJson .Values.cluster.id)) }}
    {{- fail (printf "cluster.id is %v, but the pods are in the cluster %s. Set that id in your values. To restore a backup, first stop all nodes: `kubectl -n %s delete statefulset %s --cascade=foreground`." .Values.cluster.id $id .Release.Namespace .Release.Name) }}
  {{- end }}
{{- end }}
{{- $certificates := (lookup "v1" "Secret" .Release.Namespace .Values.certificates.secret).data | default dict }}
{{- if and .Values.restore (hasKey $certificates (printf "%s-0.pem" .Release.Name)) }}
  {{- fail (printf "the Secret %s has node certificates, which name the previous cluster. Replace them with ca.key: see \"From an earlier chart\" in the README of the chart." .Values.certificates.secret) }}
{{- end }}
{{- include "muster.checkPods" (dict "root" . "count" (max (len .Values.nodes) (($set.spec).replicas | default 0))) }}
{{- range .Values.extraSecrets }}
  {{- if hasKey ((lookup "v1" "Secret" $.Release.Namespace .).data | default dict) "ca.key" }}
    {{- fail (printf "the Secret %s contains ca.key, which every node could read: store this key elsewhere" .) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Refuses to stop a ready pod while another one is down, and to stop a pod that may find no machine. */}}
{{- define "muster.checkPods" -}}
{{- $root := .root }}
{{- $checksum := include "muster.checksum" $root }}
{{- $isRolling := ne (toString $root.Values.restart) "manual" }}
{{- $down := list }}
{{- $removed := list }}
{{- $restarts := false }}
{{- $machines := dict }}
{{- range $ordinal := until (int .count) }}
  {{- $name := printf "%s-%d" $root.Release.Name $ordinal }}
  {{- $pod := lookup "v1" "Pod" $root.Release.Namespace $name }}
  {{- $isReady := false }}
  {{- range ($pod.status).conditions }}
    {{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) }}
      {{- $isReady = true }}
    {{- end }}
  {{- end }}
  {{- /* Kubernetes tries to add the volume to the running pod, fails, and then creates no pod with a higher number. */}}
  {{- range $claim := include "muster.claims" $root | fromYamlArray }}
    {{- if and $pod $isRolling (not (contains (printf `"%s-%s"` $claim.metadata.name $name) (toJson $pod.spec.volumes))) }}
      {{- fail (printf "%s lacks the volume `%s`, and a rolling update cannot add one. Add `--set restart=manual`, and delete one pod after the other, %s first. When all pods are ready, upgrade with `--set restart=rolling`." $name $claim.metadata.name $name) }}
    {{- end }}
  {{- end }}
  {{- if ge $ordinal (len $root.Values.nodes) }}
    {{- if $isReady }}
      {{- $removed = append $removed $name }}
    {{- end }}
  {{- else if not $isReady }}
    {{- $down = append $down $name }}
  {{- else if and $isRolling (ne (dig "metadata" "annotations" "checksum/config" "" $pod) $checksum) }}
    {{- $restarts = true }}
    {{- /* Kubernetes starts with the last pod, and waits only for those that it has passed. */}}
    {{- if $down }}
      {{- fail (printf "%s is not ready, and this upgrade would restart %s: the cluster could lose its majority. Repair the pod first. If the upgrade is the repair, add `--set restart=manual`, and delete the unready pod. When all pods are ready, upgrade with `--set restart=rolling`." (first $down) $name) }}
    {{- end }}
    {{- $other := get $machines $pod.spec.nodeName }}
    {{- if and $other (eq $root.Values.spread "DoNotSchedule") }}
      {{- fail (printf "%s and %s run on the machine %s, and after this upgrade each needs its own. Add machines, and delete one pod at a time so that it moves. Or set spread=ScheduleAnyway." $other $name $pod.spec.nodeName) }}
    {{- end }}
    {{- $_ := set $machines $pod.spec.nodeName $name }}
  {{- end }}
{{- end }}
{{- if and $removed (or (rest $removed) $down $restarts) }}
  {{- fail (printf "this upgrade would delete the ready pod %s while another pod is down: the cluster could lose its majority. Run `muster cluster remove` for each node before you delete it from `nodes`." (last $removed)) }}
{{- end }}
{{- end }}

{{/* Explains the steps for a change of the volumes, which Kubernetes refuses in a StatefulSet. */}}
{{- define "muster.checkClaims" -}}
{{- $root := .root }}
{{- $wanted := include "muster.claims" $root | fromYamlArray }}
{{- if ne (include "muster.claimFacts" .current) (include "muster.claimFacts" $wanted) }}
  {{- $texts := list }}
  {{- range list .current $wanted }}
    {{- $claims := list }}
    {{- range . }}
      {{- $claims = append $claims (printf "%s %v of class %s" .metadata.name .spec.resources.requests.storage (.spec.storageClassName | default "(default)")) }}
    {{- end }}
    {{- $texts = append $texts (join ", " $claims) }}
  {{- end }}
  {{- fail (printf "Kubernetes cannot change storage.size, storage.className, backup.size, backup.className or manager.storage in a StatefulSet. It has [%s], and the values have [%s]. Run `kubectl -n %s delete statefulset %s --cascade=orphan`, which stops no pod, and upgrade again. Existing volumes do not change by this: see \"Change the volumes\" in the README of the chart." (first $texts) (last $texts) $root.Release.Namespace $root.Release.Name) }}
{{- end }}
{{- end }}

{{/* Names, classes and sizes of claims. The sizes are in bytes, because Kubernetes stores 1.5Gi as 1536Mi. */}}
{{- define "muster.claimFacts" -}}
{{- $units := dict "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x400 "Mi" 0x100000 "Gi" 0x40000000 "Ti" 0x10000000000 "Pi" 0x4000000000000 "m" 1e-3 }}
{{- range . }}
  {{- $size := toString .spec.resources.requests.storage }}
  {{- $unit := regexFind "[A-Za-z]+$" $size }}
  {{- printf "%s %s %.0f;" .metadata.name (.spec.storageClassName | default "") (mulf (trimSuffix $unit $size) (get $units $unit | default 1)) }}
{{- end }}
{{- end }}
