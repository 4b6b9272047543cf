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
# An empty secrets/enrollment-password lets agents enroll without a password.
#
# secrets/ca-CLUSTER/ca.key only signs certificates for new nodes. Store it on another machine.
set -euo pipefail
# admin.sh sets MUSTER_ADMIN_DIR. Its container has the program, but no Docker and no .env.
cd "${MUSTER_ADMIN_DIR:-$(dirname "$0")}"
umask 077

cluster=${CLUSTER:-$(cat secrets/cluster 2>/dev/null || echo muster)}
nodes=${NODES:-$(cat secrets/nodes 2>/dev/null || echo 3)}
mapfile -t names < <(seq -f node-%g "$nodes")
image=${MUSTER_IMAGE:-muster:latest}
mkdir -p secrets
muster() {
    if [ -n "${MUSTER_ADMIN_DIR:-}" ]; then
        (cd secrets && command muster "$@" >/dev/null)
        return
    fi
    docker run --rm --network none --read-only --user "$(id -u):$(id -g)" --volume "$PWD/secrets:/secrets" \
        --workdir /secrets "$image" "$@" >/dev/null
}

new_password() { echo "m$(head -c 18 /dev/urandom | base64 | tr '+/' '-_')A1."; }
[ -e secrets/password ] || new_password > secrets/password
if [ ! -e secrets/wazuh-wui-password ]; then
    if [ -e secrets/node-1/muster.toml ]; then
        # An earlier version of this script gave both users one password, and the cluster still has it.
        wui_password=$(sed -n 's/^wazuh_wui_password = "\(.*\)"$/\1/p' secrets/node-1/muster.toml)
        echo "${wui_password:-$(head -n 1 secrets/password)}" > secrets/wazuh-wui-password
    else
        new_password > secrets/wazuh-wui-password
    fi
fi
[ -e secrets/enrollment-password ] || new_password > secrets/enrollment-password
password=$(head -n 1 secrets/password)
wui_password=$(head -n 1 secrets/wazuh-wui-password)
enrollment_password=$(head -n 1 secrets/enrollment-password)
case $enrollment_password in
*\'*)
    echo "secrets/enrollment-password must not contain a single quote" >&2
    exit 1
    ;;
esac

# Makes a node ask new agents for the password, unless its configuration asks for another password or for certificates.
protect_enrollment() { # directory of the node
    local section='^[ \t]*\[[ \t]*enrollment[ \t]*\]'
    if [ -z "$enrollment_password" ]; then
        sed -i '/^password_file = "enrollment-password"$/d' "$1/muster.toml"
        rm -f "$1/enrollment-password"
        return
    fi
    cp secrets/enrollment-password "$1"
    awk '/^[ \t]*\[/ { inside = /'"$section"'/ }
        inside && /^[ \t]*(password|password_file|ssl_agent_ca)[ \t]*=/ { found = 1 }
        END { exit !found }' "$1/muster.toml" && return
    awk '/'"$section"'/ { found = 1 } END { exit !found }' "$1/muster.toml" || printf '\n[enrollment]\n' >> "$1/muster.toml"
    sed -i "/$section/a password_file = \"enrollment-password\"" "$1/muster.toml"
}

# Lists the addresses of the nodes outside the network of the containers.
list_addresses() { # scheme, port of node 1, number of nodes with their own port
    local node host port list=
    for node in $(seq "$3"); do
        host=${machines[node - 1]:-$public}
        [[ $host != *:* ]] || host=[$host]
        port=$(($2 + (${#machines[@]} ? 0 : 10 * (node - 1))))
        list+="${list:+, }\"$1$host:$port\""
    done
    echo "[$list]"
}
# Sets a key of [api], unless you have written it.
publish() { # configuration, key, value
    sed -i "/^$2 = .* # from secrets.sh\$/d" "$1"
    grep -q "^[[:blank:]]*$2[[:blank:]]*=" "$1" || sed -i "/^\[api\]/a $2 = $3 # from secrets.sh" "$1"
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
[ ${#hosts[@]} -eq 0 ] || muster certs server "${hosts[@]/#/--host=}"
authority=ca-$cluster
mkdir -p "secrets/$authority"
certify() { # node, its host
    [ -e "secrets/$authority/node-$1.pem" ] ||
        muster certs node --cluster "$cluster" --dir "$authority" --node "$1" --host "$2"
}
if [ -n "${REPLACE:-}" ]; then
    if grep -q "^id = ${WITH:?the id of the new node}\$" secrets/node-*/muster.toml; then
        echo "there is a node $WITH already: take an id that no node ever had" >&2
        exit 1
    fi
    config=$(grep -l "^id = $REPLACE\$" secrets/node-*/muster.toml) || {
        echo "there is no node $REPLACE" >&2
        exit 1
    }
    certify "$WITH" "$(basename "$(dirname "$config")")" # first, since the authority's key may be elsewhere
    sed -i "s/{ id = $REPLACE, /{ id = $WITH, /" secrets/node-*/muster.toml
    # The node waits until it is added. It keeps the name, so the old member must be removed first.
    sed -i "/^join = true\$/d; s/^id = $REPLACE\$/id = $WITH/
        s/^\[cluster\]\$/[cluster]\njoin = true/" "$config"
fi
members=$(seq "$nodes" | sed 's/.*/    { id = &, address = "node-&:1516" },/')
for host in "${names[@]}"; do
    place=secrets/$host
    mkdir -p "$place"
    node=$(sed -n 's/^id = \([0-9]*\)$/\1/p' "$place/muster.toml" 2>/dev/null || echo "${host#node-}")
    certify "$node" "$host"
    # Nodes trust two authorities while you replace one of them: see docs/operations/certificates.md.
    cat "secrets/$authority"/ca*.pem > "$place/ca.pem"
    cp secrets/server.pem secrets/server.key "$place"
    cp "secrets/$authority/node-$node.pem" "$place/peer.pem"
    cp "secrets/$authority/node-$node.key" "$place/peer.key"
    # In an existing file, only the cluster, the enrollment password and the public addresses are changed.
    [ -e "$place/muster.toml" ] || cat > "$place/muster.toml" <<TOML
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

[users]
wazuh_password = "$password"
wazuh_wui_password = "$wui_password"
TOML
    # A new cluster needs no `join`: all nodes start it together.
    grep -q "^id = \"$cluster\"" "$place/muster.toml" ||
        sed -i "/^join = true\$/d; s/^id = \".*\"/id = \"$cluster\"/" "$place/muster.toml"
    protect_enrollment "$place"
    if [ -n "$public" ]; then
        publish "$place/muster.toml" console_nodes "$(list_addresses https:// 55000 "$nodes")"
        publish "$place/muster.toml" agent_addresses "$(list_addresses "" 1514 "${AGENT_PORTS:-$nodes}")" # 1 behind a balancer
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
if grep -q '^password_file = "enrollment-password"$' secrets/node-1/muster.toml; then
    echo "new agents need the password in secrets/enrollment-password, as soon as the nodes have restarted"
fi
