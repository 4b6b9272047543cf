#!/usr/bin/env bash
# Adds muster to an installation of wazuh-docker 4.14. It starts and stops nothing: see docs/operations/containers.md.
#
#   deploy/wazuh-docker/install.sh DIRECTORY [HOST...]
#
# DIRECTORY is its folder multi-node. HOST is a name or address that agents and clients use for this machine. The script writes
# DIRECTORY/muster, and COMPOSE_FILE and MUSTER_IMAGE in DIRECTORY/.env. A second run keeps secrets, settings and nginx.conf.
set -euo pipefail

fail() { echo "$*" >&2; exit 64; }
[ $# -ge 1 ] || fail "usage: $0 DIRECTORY [HOST...]"
here=$(cd "$(dirname "$0")" && pwd)
for service in wazuh.master wazuh.worker nginx; do
    grep -qs "^ *$service:" "$1/docker-compose.yml" ||
        fail "there is no service $service in $1/docker-compose.yml: name the folder multi-node of wazuh-docker"
done
cd "$1"
shift

setting() { # name in .env
    [ ! -e .env ] || sed -n "s/^$1=//p" .env | tail -n 1 | tr -d "\r\"'"
}
image=${MUSTER_IMAGE:-$(setting MUSTER_IMAGE)}
export MUSTER_IMAGE=${image:-muster:latest}

mkdir -p muster
cp "$here/compose.yaml" "$here/../secrets.sh" muster/
[ -e muster/nginx.conf ] || cp "$here/nginx.conf" muster/
(umask 077 && mkdir -p muster/secrets)
touch muster/secrets/enrollment-password # while it is empty, ossec.conf decides
[ -e muster/secrets/server.pem ] || set -- "${@:-$(hostname)}" wazuh.master nginx
AGENT_PORTS=1 muster/secrets.sh "$@"

# Adapts a configuration that secrets.sh has just written. The node keeps the name of its manager, so that it finds the earlier
# scan results, and the manager's certificate for enrollment, which agents may verify.
adapt() { # number of the node, ossec.conf of its manager
    local config=muster/secrets/node-$1/muster.toml name=
    grep -q '^balancers = \["balancer"\]$' "$config" || return 0
    [ ! -e "${2:-}" ] || name=$(sed -n 's|.*<node_name> *\([A-Za-z0-9._-]*\) *</node_name>.*|\1|p' "$2" | tail -n 1)
    [ "$name" != to_be_replaced_by_hostname ] || name=
    sed -i -e "s/^name = .*/name = \"${name:-node-$1}\"/" \
        -e 's/^balancers = .*/balancers = ["nginx"]/' \
        -e '/^\[enrollment\]$/,/^$/ { /^certificate = /d; s/^key = .*/balancers = ["nginx"]/ }' \
        -e 's/^\[users\]$/[channel]\nbalancers = ["nginx"]\n\n&/' "$config"
}
adapt 1 config/wazuh_cluster/wazuh_manager.conf
adapt 2 config/wazuh_cluster/wazuh_worker.conf
adapt 3

# This comes last, because the next command of Compose uses it. With COMPOSE_FILE, Compose no longer looks for an override file.
files=$(setting COMPOSE_FILE)
if [ -z "$files" ]; then
    files=docker-compose.yml
    for override in docker-compose.override.{yml,yaml}; do [ ! -e "$override" ] || files+=:$override; done
fi
[[ $files == *muster/compose.yaml* ]] || files+=:muster/compose.yaml
others=$(grep -sv '^COMPOSE_FILE=\|^MUSTER_IMAGE=' .env || true)
printf '%s\n' ${others:+"$others"} "COMPOSE_FILE=$files" "MUSTER_IMAGE=$MUSTER_IMAGE" > .env
echo "these files are in $PWD/muster; the next \`docker-compose up -d\` in $PWD starts muster"
