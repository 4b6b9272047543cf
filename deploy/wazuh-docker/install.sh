#!/usr/bin/env bash
# Adds muster to an installation of wazuh-docker 4.14. It starts and stops nothing: see docs/operations/containers.md.
#
#   deploy/wazuh-docker/install.sh DIRECTORY [HOST...]
#
# DIRECTORY is its folder single-node or multi-node. HOST is a name or address that agents and clients use for this machine. The
# script writes DIRECTORY/muster, and COMPOSE_FILE and MUSTER_IMAGE in DIRECTORY/.env, but only after Compose has merged the new
# files and the result is right. A second run keeps secrets, settings and nginx.conf. The first run also replaces the published
# API password of wazuh-docker in the files of the project.
#
# It runs `docker-compose`, or else `docker compose`. COMPOSE="docker compose" selects the second one.
set -euo pipefail

fail() { echo "$*" >&2; exit 64; }
refuse() { fail "$*"$'\n'"nothing was changed"; }
warn() { echo "warning: $*" >&2; }
list() { paste -sd , | sed 's/,/, /g'; }

[ $# -ge 1 ] || fail "usage: $0 DIRECTORY [HOST...]"
[ -d "$1" ] || fail "$1 is not a directory: name the folder single-node or multi-node of wazuh-docker"
here=$(cd "$(dirname "$0")" && pwd)
cd "$1"
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# shellcheck source=/dev/null
. "$here/project.sh"
ours=muster/compose.yaml

# Finds the files of the operator, and merges them into the view `before`. `files` also has our file, at its present place.
read_project() {
    local name file own=() earlier=()
    for name in COMPOSE_FILE COMPOSE_ENV_FILES; do
        [ -z "${!name:-}" ] || refuse "$name is set in this shell, so Compose would not find muster: move its settings to .env"
    done
    [ -z "${MUSTER_BIND:-}" ] || refuse "MUSTER_BIND is set only in this shell: move it to .env"
    read_variables COMPOSE_FILE COMPOSE_PATH_SEPARATOR MUSTER_IMAGE MUSTER_BIND || refuse "cannot read .env: $(compose_error)"
    MUSTER_IMAGE=$(variable MUSTER_IMAGE)
    export MUSTER_IMAGE=${MUSTER_IMAGE:-muster:latest}
    separator=$(variable COMPOSE_PATH_SEPARATOR)
    separator=${separator:-:}
    IFS=$separator read -ra files <<<"$(variable COMPOSE_FILE)"
    if [ ${#files[@]} -eq 0 ]; then
        merge found || refuse "cannot read a project of wazuh-docker in $PWD: $(compose_error)"
        # With COMPOSE_FILE, Compose no longer looks for an override file.
        for file in docker-compose{,.override}.{yml,yaml}; do [ ! -e "$file" ] || files+=("$file"); done
    fi
    installed=
    for name in "${!files[@]}"; do
        file=${files[name]}
        if [[ $file == "$ours" || $file -ef $ours ]]; then
            files[name]=$ours installed=yes
        else
            own+=(--file "$file")
            [ -n "$installed" ] || earlier+=(--file "$file")
        fi
    done
    [ -n "$installed" ] || files+=("$ours")
    # A file after ours may refer to our services.
    merge before "${own[@]}" || merge before "${earlier[@]}" || refuse "cannot read your Compose files: $(compose_error)"
    if [ -e "$work/found" ] && { [ ${#own[@]} -eq 0 ] || ! cmp -s "$work/found" "$work/before"; }; then
        refuse "Compose reads other files here than docker-compose.yml and its override file: list them in COMPOSE_FILE in .env"
    fi
    [ "$(dirname "${files[0]}")" -ef . ] || refuse "the first file of COMPOSE_FILE, ${files[0]}, must be in $PWD"
}

find_managers() {
    local service
    if has before wazuh.master image && has before wazuh.worker image && has before nginx image; then
        layout=multi-node managers=(wazuh.master wazuh.worker) nodes=(wazuh.master wazuh.worker wazuh.third) balancer=(nginx)
    elif has before wazuh.manager image; then
        layout=single-node managers=(wazuh.manager) nodes=(wazuh.manager) balancer=()
    else
        refuse "the project needs the service wazuh.manager, or wazuh.master, wazuh.worker and nginx, each with an image"
    fi
    for service in "${managers[@]}" "${balancer[@]}"; do
        ! has before "$service" network_mode || refuse "$service has network_mode, but muster needs a network of the project"
    done
    for service in "${managers[@]}"; do
        ! grep -Eq "^$service (scale|deploy replicas:) ([02-9]|1[0-9])" "$work/before" ||
            refuse "$service has scale or deploy.replicas, but each node must run in exactly one container"
    done
}

# Prints our Compose file. A node has its name in each network of its manager, because Docker may resolve it in any of them.
render() { # file with the settings of the worker
    local text node service names port address
    text=$(cat "$here/compose.yaml" "$here/$layout.yaml")
    address=$(api_address before)
    [ -n "$address" ] || [ -z "$(variable MUSTER_BIND)" ] || address=127.0.0.1
    [[ $address != *:* ]] || address=[$address]
    for node in $(seq ${#nodes[@]}); do
        service=${managers[node - 1]:-wazuh.worker}
        names=$(networks before "$service" | sed "s/.*/\"&\": { aliases: [node-$node] }/" | list)
        port=${address:+\"\$\{MUSTER_BIND:-$address\}:$((54990 + 10 * node)):55000\"}
        text=${text/@NETWORKS_$node@/$names}
        text=${text/@PORT_$node@/$port}
    done
    echo "${text/@WORKER_FILE@/$1}"
}

assignment='^[[:blank:]]*(export[[:blank:]]+)?'
new_env() { # path of our file
    [ ! -e .env ] || grep -Ev "$assignment(COMPOSE_FILE|MUSTER_IMAGE)[[:blank:]]*=" .env || true
    (IFS=$separator && echo "COMPOSE_FILE=${files[*]/#$ours/$1}")
    echo "MUSTER_IMAGE=$MUSTER_IMAGE"
}

# Merges the project with the new files into the view `after`, without touching the present ones.
try() { # file with the settings of the worker
    render "$1" >"$work/compose.yaml"
    new_env "$work/compose.yaml" >"$work/env"
    merge after --env-file "$work/env"
}

# `extends` follows later changes of the worker, but it reads only one file, and takes everything. Otherwise a copy is needed.
plan_third_manager() {
    local reason
    reason=$(unique_settings before | list)
    if [ -n "$reason" ]; then
        reason="it must not share $reason"
    elif ! try "$worker_file"; then
        reason=$(compose_error)
    else
        reason=$(differences after | list)
        [ -n "$reason" ] || return 0
        reason="other files change $reason"
    fi
    copy_worker before >"$work/worker.yaml"
    try "$work/worker.yaml" || refuse "muster does not fit your Compose files: $(compose_error)"
    warn "wazuh.third cannot extend wazuh.worker of $worker_file: $reason. It gets a copy of the worker's settings." \
        "Run this script again after each change of $(printf '%s\n' "${files[@]}" | grep -vxF "$ours" | list)."
    worker_file=muster/worker.yaml
}

check_network() {
    local shared node
    shared=$(networks after "${balancer[0]:-${nodes[0]}}")
    for node in "${!nodes[@]}"; do
        shared=$(values after "${nodes[node]}" networks | tr -d "\"'" | sed -n "s/: .*\bnode-$((node + 1))\b.*//p" |
            grep -xF "$shared") || refuse "${managers[*]} ${balancer[*]} need a common network: add one to their networks"
    done
}

check_ports() {
    local port services address master problem
    master=$(api_address after)
    for port in 55010 55020; do
        services=$(awk -v port=$port '$2 == "ports" && $3 ~ /tcp/ && $4 == port { print $1 }' "$work/after" | sort -u)
        address=$(awk -v port=$port '$1 ~ /^wazuh\.(worker|third)$/ && $2 == "ports" && $4 == port && !seen++ { print $5 }' "$work/after")
        [ -n "$address" ] || continue
        [ "$(wc -l <<<"$services")" -eq 1 ] || refuse "the ports of $(list <<<"$services") would all have $port: muster needs it"
        [[ $master != 0.0.0.0 && $address != "$master" && $address != 127.* && $address != ::1 ]] || continue
        problem="port $port has the API on $address, but the master publishes it ${master:+only on }${master:-nowhere}"
        [ -n "$installed" ] || refuse "$problem: remove MUSTER_BIND"
        warn "$problem: check MUSTER_BIND, and the files after $ours"
    done
}

check_third_manager() {
    local target mode source different
    different=$(differences after | list)
    [ -z "$different" ] || warn "wazuh.third and wazuh.worker differ in $different"
    while read -r target mode source; do
        [[ $mode == rw && $source != - && ($source != /* || -d $source) ]] || continue
        [[ $target != /var/ossec/queue/* && $target != /var/ossec/logs/* ]] ||
            refuse "wazuh.third would share $source at $target: give it its own volume there, in a file after $ours"
        warn "wazuh.worker and wazuh.third can both write to $source at $target: mount it with :ro, unless they may share it"
    done < <(values after wazuh.third volumes | grep -xFf <(values after wazuh.worker volumes))
}

warn_about_leftovers() {
    local service image
    while read -r service _ image; do
        [[ " ${nodes[*]} " != *" $service "* ]] || continue
        [[ $image == *wazuh-manager* || $image == "$(values before "${managers[0]}" image)" ]] || continue
        warn "$service gets no node, and ${managers[0]} will accept no workers. Send its agents to ${balancer[0]:-${managers[0]}}," \
            "stop it before the move, and remove it from your Compose files."
    done < <(awk '$2 == "image"' "$work/before")
    for service in "${managers[@]}"; do
        ! has before "$service" entrypoint ||
            warn "muster replaces the entrypoint of $service: mount your script in /entrypoint-scripts instead"
    done
    if [ -e .env ] && [ "$(grep -Ec "${assignment}COMPOSE_FILE[[:blank:]]*=" .env)" -gt 1 ]; then
        warn ".env sets COMPOSE_FILE more than once, and only the last line applies. Add any files that you miss from these:" \
            "$(grep -E "${assignment}COMPOSE_FILE[[:blank:]]*=" .env | sed '$d' | list)"
    fi
}

# Adapts a configuration that secrets.sh has just written. The node keeps the name of its manager, so that it finds the earlier
# scan results, and the manager's certificate for enrollment, which agents may verify.
adapt() { # number of the node, ossec.conf of its manager
    local config=muster/secrets/node-$1/muster.toml name=
    grep -q '^balancers = \["balancer"\]$' "$config" || return 0
    [ ! -f "$2" ] || name=$(sed -n 's|.*<node_name> *\([A-Za-z0-9._-]*\) *</node_name>.*|\1|p' "$2" | tail -n 1)
    [ "$name" != to_be_replaced_by_hostname ] || name=
    sed -i -e "s/^name = .*/name = \"${name:-node-$1}\"/" \
        -e 's/^balancers = .*/balancers = ["nginx"]/' \
        -e '/^\[enrollment\]$/,/^$/ { /^certificate = /d; s/^key = .*/balancers = ["nginx"]/ }' \
        -e 's/^\[users\]$/[channel]\nbalancers = ["nginx"]\n\n&/' "$config"
    [ $layout = multi-node ] || sed -i '/^# The balancer /d; /^balancers = /d; /^\[channel\]$/,/^$/d' "$config"
}

write_secrets() { # hosts
    local node
    mkdir -p muster
    cp "$here/../secrets.sh" muster/
    (umask 077 && mkdir -p muster/secrets)
    touch muster/secrets/enrollment-password # while it is empty, ossec.conf decides, or else the cluster generates one
    [ -e muster/secrets/server.pem ] || set -- "${@:-$(hostname)}" "${managers[0]}" "${balancer[@]}"
    NODES=${#nodes[@]} AGENT_PORTS=1 muster/secrets.sh "$@"
    for node in "${!nodes[@]}"; do adapt $((node + 1)) "$(ossec_conf before "${nodes[node]}")"; done
}

# .env comes last, because the next command of Compose uses it.
write_project() {
    [ $layout = single-node ] || [ -e muster/nginx.conf ] || cp "$here/../../crates/node/src/container/wazuh_docker/nginx.conf" muster/
    [ ! -e "$work/worker.yaml" ] || install -m 600 "$work/worker.yaml" muster/ # it has the indexer's password
    render "$worker_file" >$ours
    [ -e "$work/worker.yaml" ] || rm -f muster/worker.yaml
    replace_api_password
    new_env $ours >"$work/env"
    cat "$work/env" >.env
}

# The cluster does not import the published password, so the managers and the dashboard get the one of the cluster.
replace_api_password() {
    local published='MyS3cr37P450r\.\*-' password file dashboard
    mapfile -t dashboard < <(awk '$2 == "volumes" && $3 ~ /\/wazuh\.yml$/ { sub(/^[^ ]+ [^ ]+ [^ ]+ [^ ]+ /, ""); print }' "$work/before")
    password=$(head -n 1 muster/secrets/wazuh-wui-password | sed 's/[\\/&]/\\&/g')
    for file in "${files[@]}" .env muster/worker.yaml "${dashboard[@]}"; do
        grep -qs "$published" "$file" || continue
        if [ -n "$installed" ]; then
            warn "$file has the published API password: run \`muster users set-password wazuh-wui\`, and write the new one there"
        else
            sed -i --follow-symlinks "s/$published/$password/g" "$file"
            echo "$file has the API password in muster/secrets/wazuh-wui-password now, instead of the published one"
        fi
    done
}

read_project
find_managers
worker_file=${files[0]}
if [ $layout = multi-node ]; then
    plan_third_manager
    check_ports
    check_third_manager
else
    try "" || refuse "muster does not fit your Compose files: $(compose_error)"
fi
check_network
warn_about_leftovers
write_secrets "$@"
write_project
awk '$1 ~ /^wazuh/ && $2 == "ports" && $4 ~ /^550[12]0$/ { print "the API of", $1, "will be on port", $4, "of", $5 }' "$work/after"
echo "these files are in $PWD/muster; the next \`${COMPOSE:-docker-compose} up -d\` in $PWD starts muster"
