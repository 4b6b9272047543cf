#!/usr/bin/env bash
# Moves a volume to a new claim, because a StatefulSet finds its claims by name: see managers.md. You can repeat it after an
# interruption. It copies no data, and the volume always belongs to a claim, so no reclaim policy deletes it.
set -euo pipefail
fail() { echo "$*" >&2; exit 1; }
[[ $# == 3 && $2 != "$3" ]] || fail "usage: move-volume.sh NAMESPACE FROM TO"
namespace=$1 from=$2 to=$3
kubectl() { command kubectl --namespace "$namespace" "$@"; }
field() { kubectl get "$1" --ignore-not-found --output "jsonpath=$2"; }

volume=$(field "pvc/$from" '{.spec.volumeName}')
if [ -z "$volume" ]; then
    [ "$(field "pvc/$to" '{.metadata.annotations.moved-from}')" = "$from" ] || fail "the namespace $namespace has no claim $from with a volume"
    echo "$to has the volume of $from already"
    exit
fi
pods=$(field pods '{range .items[*]}{.metadata.name} {.spec.volumes[*].persistentVolumeClaim.claimName} {"\n"}{end}')
! user=$(grep -F -m 1 " $from " <<<"$pods") || fail "the pod ${user%% *} uses $from: stop it first, and wait until it is gone"
owner=$(field "pv/$volume" '{.spec.claimRef.namespace}/{.spec.claimRef.name}')
[[ $owner == "$namespace/$from" || $owner == "$namespace/$to" ]] || fail "the volume $volume belongs to $owner by now"

if [ -z "$(field "pvc/$to" '{.metadata.uid}')" ]; then
    spec=$(field "pv/$volume" 'storageClassName: "{.spec.storageClassName}", accessModes: {.spec.accessModes}')
    kubectl create --filename - >/dev/null <<YAML
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: "$to", annotations: { moved-from: "$from" } }
spec: { volumeName: "$volume", $spec, resources: { requests: $(field "pv/$volume" '{.spec.capacity}') } }
YAML
fi
[ "$(field "pvc/$to" '{.spec.volumeName}')" = "$volume" ] || fail "the claim $to exists, with another volume: nothing was changed"
claim=$(field "pvc/$to" '"name": "{.metadata.name}", "uid": "{.metadata.uid}", "resourceVersion": null')
kubectl patch pv "$volume" --type merge --patch "{\"spec\": {\"claimRef\": {$claim}}}" >/dev/null
kubectl wait "pvc/$to" --for 'jsonpath={.status.phase}=Bound' --timeout 2m >/dev/null
kubectl delete pvc "$from" --timeout 2m >/dev/null
echo "moved the volume $volume from $from to $to"
