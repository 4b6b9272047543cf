#!/usr/bin/env bash
# Moves a cluster that version 0.7.0 ran in deploy/ to ../compose.yaml, one node after the other. After a failure, run it again.
# Usage: deploy/move-cluster.sh [DIRECTORY], if the former .env and secrets/ are not in deploy/. Build or load the new image first.
set -euo pipefail
former=$(realpath "${1:-$(dirname "$0")}")
cd "$(dirname "$0")/.."
fail() { echo "$*" >&2 && exit 64; }
[[ -d $former/secrets && ! -e state ]] || fail "expected $former/secrets, and no other cluster in state/"
docker compose version &>/dev/null && compose=(docker compose) || compose=(docker-compose)

# The former defaults come first, because the last line for a variable counts.
host=$(sed -n 's|^console_nodes = \["https://\([^"]*\):55000".*|\1|p' "$former"/secrets/node-*/muster.toml | tail -n 1)
settings=$(printf '%s\n' MUSTER_BIND=0.0.0.0 "MUSTER_HOSTS=${host:-$(hostname)}" && tr -d '\r' <"$former/.env" | grep '^[A-Z]' | grep -v PASSWORD)
! grep -q '^NODE=' <<<"$settings" ||
    settings+=$'\nCOMPOSE_FILE=compose.yaml:deploy/compose.hosts.yaml\n'$(sed -n 's/^NODE=/COMPOSE_PROFILES=node-/p' <<<"$settings")
# shellcheck source=/dev/null
set -a && . <(echo "$settings") && set +a
! grep -qs '^\[https_agents' "$former"/secrets/node-*/muster.toml || [[ $("${compose[@]}" config) == *1517* ]] ||
    fail "the nodes serve agents of Wazuh 5.x: publish port 1517 in compose.yaml first"

# The setup moves a copy of the secrets out of state/. Its container stays, because `docker cp` reaches the new volumes through it.
admin=$COMPOSE_PROJECT_NAME-move
clean_up() { docker rm --force "$admin" "$admin-source" &>/dev/null || true; }
clean_up && trap clean_up EXIT # a run that was killed has left its containers
[ -e .moving ] || { mkdir state && cp -a "$former/secrets" state; }
"${compose[@]}" run -T --name "$admin" admin setup --moving || { rm -rf state && fail "this run has changed no node"; }
[ ! -e state ] || { rm -r state && fail "MUSTER_STATE must be outside of the clone"; }
[ -e .moving ] || { echo "$settings" >>.env && touch .moving; } # with this file, Compose starts no node on an empty volume

move() { # former service and volume, destination
    local volume=${COMPOSE_PROJECT_NAME}_$1 label=label=com.docker.compose
    [ -n "$(docker volume ls --quiet --filter "name=^$volume$")" ] || return 0
    [ "$1" = backups ] || ! docker cp "$admin:$2/data/raft" - 2>/dev/null || fail "first delete the new volume of $2, with its container"
    docker ps --all --quiet --filter "$label.project=$COMPOSE_PROJECT_NAME" --filter "$label.service=$1" | xargs -r docker stop | xargs -r docker rm
    docker create --name "$admin-source" --volume "$volume:/former:ro" "$(docker inspect --format '{{.Image}}' "$admin")"
    docker cp "$admin-source:/former/." - | docker cp - "$admin:$2"
    # The former volume goes before the node starts, because a node must never return to an older copy of its data.
    sync && docker rm "$admin-source" && docker volume rm "$volume"
} >/dev/null

for node in ${COMPOSE_PROFILES:-node-1 node-2 node-3}; do
    move "$([ -n "${NODE:-}" ] && echo node || echo "$node")" "/volumes/$node/data"
    docker start --attach "$admin" >/dev/null
    "${compose[@]}" up --detach --no-deps "$node"
    until "${compose[@]}" exec -T "$node" muster health --await-agents 4m; do sleep 2; done
done
move backups /state/backups
docker start --attach "$admin" >/dev/null
rm -r .moving "$former/secrets" "$former/.env" && echo "The cluster has moved. From now on, run Compose in $PWD."
