#!/usr/bin/env bash
# Creates certificates, passwords and configurations for the nodes of compose.yaml in secrets/. Existing files stay.
#
#   ./secrets.sh [HOST...]          HOST: name or address that agents and clients use for this machine
#   REPLACE=2 WITH=4 ./secrets.sh   prepares node 4, which replaces node 2: see docs/operations/runbook.md
#   CLUSTER=muster-2 ./secrets.sh   prepares a new cluster, into which you restore a snapshot: see docs/operations/runbook.md
#   NODES=1 ./secrets.sh            prepares a cluster of one node, for wazuh-docker/install.sh; later runs keep this number
#
# The first HOST goes into `muster agents add-command`, `muster login` and the console. If .env has NODE_1 to NODE_3 for
# compose.hosts.yaml, these go there instead.
#
# secrets/password and secrets/wazuh-wui-password are for clients of the API, secrets/enrollment-password is for new agents.
# If secrets/enrollment-password is empty, muster.toml decides: see enrollment.allow_no_password.
#
# secrets/ca-CLUSTER/ca.key only signs certificates for new nodes, and only secrets/backup.key opens the backups. Store both on
# another machine. Leave secrets/backup.pub here, so that a new muster.toml gets the same key.
set -euo pipefail
# admin.sh sets MUSTER_ADMIN_DIR. Its container has the program, but no Docker and no .env.
cd "${MUSTER_ADMIN_DIR:-$(dirname "$0")}"
[ -n "${MUSTER_ADMIN_DIR:-}" ] || unset MUSTER_PORT_PREFIX # only ../compose.yaml moves its ports
umask 077

cluster=${CLUSTER:-$(cat secrets/cluster 2>/dev/null || echo muster)}
nodes=${NODES:-$(cat secrets/nodes 2>/dev/null || echo 3)}
mapfile -t names < <(seq -f node-%g "$nodes")
# wazuh-docker has its .env one directory higher.
image=${MUSTER_IMAGE:-$({ grep -hs '^MUSTER_IMAGE=' ../.env .env || true; } | tail -n 1 | cut -d= -f2 | tr -d " \r\"'")}
image=${image:-muster:latest}
mkdir -p secrets
muster() {
    if [ -n "${MUSTER_ADMIN_DIR:-}" ]; then
        (cd secrets && command muster "$@")
        return
    fi
    docker run --rm --network none --read-only --user "$(id -u):$(id -g)" --volume "$PWD/secrets:/secrets" \
        --workdir /secrets "$image" "$@"
}
setting() { muster container setting "$1/muster.toml" "$2"; } # host, key

new_password() { echo "m$(head -c 18 /dev/urandom | base64 | tr '+/' '-_')A1."; }
[ -e secrets/password ] || new_password > secrets/password
if [ ! -e secrets/wazuh-wui-password ]; then
    if [ -e secrets/node-1/muster.toml ]; then
        # An earlier version of this script gave both users one password, and the cluster still has it.
        wui_password=$(setting node-1 users.wazuh_wui_password)
        echo "${wui_password:-$(head -n 1 secrets/password)}" > secrets/wazuh-wui-password
    else
        new_password > secrets/wazuh-wui-password
    fi
fi
[ -e secrets/enrollment-password ] || new_password > secrets/enrollment-password
enrollment_password=$(head -n 1 secrets/enrollment-password | tr -d '\r')
case $enrollment_password in
*\'*)
    echo "secrets/enrollment-password must not contain a single quote" >&2
    exit 1
    ;;
esac

# Lists the addresses of the nodes outside the network of the containers.
list_addresses() { # scheme, port of node 1, number of nodes with their own port
    local node host port list=
    for node in $(seq "$3"); do
        host=${machines[node - 1]:-$public}
        [[ $host != *:* ]] || host=[$host]
        port=$(($2 + (${#machines[@]} ? 0 : 10 * (node - 1))))
        list+="${list:+,}$1$host:$port"
    done
    echo "$list"
}
mapfile -t machines < <(grep -s '^NODE_[123]=' .env | sort | cut -d= -f2 | tr -d " \r\"'")
public=${1:-}
[ -e secrets/server.pem ] || public=${public:-$(hostname)}
if [ $# -eq 3 ] && [ ${#machines[@]} -eq 0 ] && [ -z "${AGENT_PORTS:-}" ]; then
    public=
    echo "three hosts may be three machines: run this again with only the public one, or repeat it with NODE_1 to NODE_3 in .env" >&2
fi

hosts=("$@")
[ -e secrets/server.pem ] || hosts=(localhost 127.0.0.1 "${names[@]}" "$(hostname)" "$@")
# An existing certificate stays. The command then warns about hosts that it does not contain.
[ ${#hosts[@]} -eq 0 ] || muster certs server "${hosts[@]/#/--host=}" >/dev/null
authority=ca-$cluster
mkdir -p "secrets/$authority"
certify() { # node, its host
    [ -e "secrets/$authority/node-$1.pem" ] ||
        muster certs node --cluster "$cluster" --dir "$authority" --node "$1" --host "$2" >/dev/null
}
declare -A ids
for host in "${names[@]}"; do
    ids[$host]=${host#node-}
    [ ! -e "secrets/$host/muster.toml" ] || ids[$host]=$(setting "$host" node.id)
done
options=(--cluster "$cluster")
if [ -n "${REPLACE:-}" ]; then
    replaced=
    for host in "${names[@]}"; do
        if [ "${ids[$host]}" = "${WITH:?the id of the new node}" ]; then
            echo "there is a node $WITH already: take an id that no node ever had" >&2
            exit 1
        fi
        [ "${ids[$host]}" != "$REPLACE" ] || replaced=$host
    done
    if [ -z "$replaced" ]; then
        echo "there is no node $REPLACE" >&2
        exit 1
    fi
    certify "$WITH" "$replaced" # first, since the authority's key may be elsewhere
    # The node keeps the name, so the old member must be removed before it is added.
    ids[$replaced]=$WITH
    options+=(--replace "$REPLACE" "$WITH")
fi
if [ -n "$public" ]; then
    options+=(--console-nodes "$(list_addresses https:// "${MUSTER_PORT_PREFIX:-55}000" "$nodes")")
    options+=(--agent-addresses "$(list_addresses "" "${MUSTER_PORT_PREFIX:-1}514" "${AGENT_PORTS:-$nodes}")") # 1 behind a balancer
fi
members=$(seq "$nodes" | sed 's/.*/    { id = &, address = "node-&:1516" },/')
for host in "${names[@]}"; do
    place=secrets/$host
    mkdir -p "$place"
    node=${ids[$host]}
    certify "$node" "$host"
    # Nodes trust two authorities while you replace one of them: see docs/operations/certificates.md.
    cat "secrets/$authority"/ca*.pem > "$place/ca.pem"
    cp secrets/server.pem secrets/server.key "$place"
    cp "secrets/$authority/node-$node.pem" "$place/peer.pem"
    cp "secrets/$authority/node-$node.key" "$place/peer.key"
    # In an existing file, only the cluster, the enrollment password and the public addresses are changed.
    [ -e "$place/muster.toml" ] || cat > "$place/draft.toml" <<TOML
# Written by secrets.sh; muster.example.toml explains every key.

[node]
id = $node
name = "node-$node"
address = "node-$node"
data_dir = "/var/lib/muster/data"

[cluster]
id = "$cluster"
members = [
$members
]

[peers]
ca = "ca.pem"
certificate = "peer.pem"
key = "peer.key"

[api]
certificate = "server.pem"
key = "server.key"
# The balancer of compose.yaml reports the addresses of its clients.
balancers = ["balancer"]

[enrollment]
certificate = "server.pem"
key = "server.key"
TOML
    if [ ! -e "$place/muster.toml" ]; then
        muster container configure "$host/draft.toml" --passwords password wazuh-wui-password
        # admin.sh keeps this key outside secrets/.
        [ -n "${MUSTER_ADMIN_DIR:-}" ] || muster container configure "$host/draft.toml" --backup-key backup.key
        mv "$place/draft.toml" "$place/muster.toml"
    fi
    if [ -n "$enrollment_password" ]; then
        cp secrets/enrollment-password "$place"
        muster container configure "$host/muster.toml" "${options[@]}" --protect-enrollment true
    else
        muster container configure "$host/muster.toml" "${options[@]}" --protect-enrollment false
        rm -f "$place/enrollment-password"
    fi
done
echo "$cluster" > secrets/cluster
echo "$nodes" > secrets/nodes
[ -z "${MUSTER_ADMIN_DIR:-}" ] || exit 0

# The nodes run as the owner of these files, but never as root.
user=$(id -u):$(id -g)
if [ "$(id -u)" -eq 0 ]; then
    user=10001:10001
    chown -R "$user" secrets/node-*
fi
# Volumes are named after the cluster. A new cluster gets new volumes, and the former ones stay.
touch .env
chmod 600 .env # the simulated agents get the enrollment password from it
settings=$(grep -v '^MUSTER_USER=\|^COMPOSE_PROJECT_NAME=\|^MUSTER_ENROLLMENT_PASSWORD=' .env || true)
printf '%s\n' ${settings:+"$settings"} "MUSTER_USER=$user" "COMPOSE_PROJECT_NAME=$cluster" \
    "MUSTER_ENROLLMENT_PASSWORD='$enrollment_password'" > .env
echo "cluster $cluster: secrets/server.pem is what clients trust, secrets/password the password of the user wazuh"
if [ "$(setting node-1 enrollment.password_file)" = enrollment-password ]; then
    echo "new agents need the password in secrets/enrollment-password, as soon as the nodes have restarted"
fi
[ ! -e secrets/backup.key ] || echo "only secrets/backup.key opens the backups: move it to a safe place"
