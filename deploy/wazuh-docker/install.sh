#!/usr/bin/env bash
# Adds muster to an installation of wazuh-docker 4.14, or updates its files: see docs/operations/containers.md.
#
#   deploy/wazuh-docker/install.sh DIRECTORY [HOST...]
#
# This script only copies muster out of the image MUSTER_IMAGE, and runs `muster container wazuh-docker` with the same arguments.
# It uses `docker-compose`, or else `docker compose`. COMPOSE="docker compose" selects the second one.
set -euo pipefail

fail() { echo "$*" >&2; exit 64; }

[ -d "${1:-}" ] || fail "usage: $0 DIRECTORY [HOST...], where DIRECTORY is the folder single-node or multi-node of wazuh-docker"
cd "$1"
COMPOSE=${COMPOSE:-$(command -v docker-compose >/dev/null && echo docker-compose || echo docker compose)}
export COMPOSE

# Compose reads MUSTER_IMAGE from the shell or from .env.
# shellcheck disable=SC2016
image=$($COMPOSE --project-directory . --file - config <<<'services: { muster: { image: "${MUSTER_IMAGE:-muster:latest}" } }' |
    sed -n 's/^ *image: //p' | tr -d "\"'") || fail "$COMPOSE cannot read $PWD/.env"

program=$(mktemp -d "$PWD/.muster-XXXXXX") # /tmp may be mounted with noexec
container=
trap 'rm -rf "$program"; [ -z "$container" ] || docker rm "$container" >/dev/null' EXIT
container=$(docker create --network none --user 0:0 "$image" container install /opt/muster)
docker start --attach "$container" >/dev/null
docker cp "$container:/opt/muster/." "$program" >/dev/null

"$program/muster" container wazuh-docker --help >/dev/null 2>&1 ||
    fail "the image $image is older than this script, or cannot run on this machine: run \`make image\`, or change MUSTER_IMAGE"
"$program/muster" container wazuh-docker . "${@:2}"
