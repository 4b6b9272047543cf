#!/usr/bin/env bash
# Moves a volume from one claim to a new one, because a StatefulSet finds its claims by their names: see managers.md.
#
#     move-volume.sh NAMESPACE FROM TO
#
# It copies no data. The volume belongs to a claim at all times, so Kubernetes does not delete it, whatever its reclaim policy is.
# After an interruption, run the same command again.
set -euo pipefail

if [ $# != 3 ] || [ "$2" = "$3" ]; then
    echo "usage: move-volume.sh NAMESPACE FROM TO" >&2
    exit 64
fi
namespace=$1 from=$2 to=$3

fail() { echo "$*" >&2; exit 1; }
kubectl() { command kubectl --namespace "$namespace" "$@"; }
field() { kubectl get pvc "$1" --ignore-not-found --output "jsonpath={$2}"; }

volume=$(field "$from" .spec.volumeName)
target=$(field "$to" .metadata.uid)
if [ -z "$volume" ]; then
    [ "$(field "$to" .metadata.annotations.moved-from)" = "$from" ] || fail "the namespace $namespace has no claim $from with a volume"
    echo "$to has the volume of $from already"
    exit
fi

pods=$(kubectl get pods --output 'jsonpath={range .items[*]}{.metadata.name} {.spec.volumes[*].persistentVolumeClaim.claimName} {"\n"}{end}')
if user=$(grep -F -m 1 " $from " <<<"$pods"); then
    fail "the pod ${user%% *} uses $from: stop it first, and wait until it is gone"
fi
owner=$(kubectl get pv "$volume" --output 'jsonpath={.spec.claimRef.namespace}/{.spec.claimRef.name}')
[ "$owner" = "$namespace/$from" ] || [ "$owner" = "$namespace/$to" ] || fail "the volume $volume belongs to $owner by now"

if [ -z "$target" ]; then
    spec=$(kubectl get pv "$volume" --output 'jsonpath=
  volumeName: "{.metadata.name}"
  storageClassName: "{.spec.storageClassName}"
  accessModes: {.spec.accessModes}
  resources:
    requests: {.spec.capacity}')
    target=$(kubectl create --filename - --output 'jsonpath={.metadata.uid}' <<YAML
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: "$to", annotations: { moved-from: "$from" } }
spec: $spec
YAML
    )
elif [ "$(field "$to" .spec.volumeName)" != "$volume" ]; then
    fail "the claim $to exists, with another volume: nothing was changed"
fi

kubectl patch pv "$volume" --type merge \
    --patch "{\"spec\": {\"claimRef\": {\"name\": \"$to\", \"uid\": \"$target\", \"resourceVersion\": null}}}" >/dev/null
kubectl wait "pvc/$to" --for 'jsonpath={.status.phase}=Bound' --timeout 2m >/dev/null
kubectl delete pvc "$from" --timeout 2m >/dev/null
echo "moved the volume $volume from $from to $to"
