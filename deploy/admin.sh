#!/usr/bin/env bash
# The service `admin` of ../compose.yaml. It runs as root in /state, and has the nodes' volumes in /volumes.
#
# The files in /state belong to the owner of the clone. Each node gets a copy of its own secrets in a volume, so its user needs
# no access to the originals.
set -euo pipefail
shopt -s inherit_errexit nullglob
umask 077

nodes=(node-1 node-2 node-3)
node_user=10001:10001
admin='docker compose run --rm admin'
now=$(date -u +%Y%m%dT%H%M%SZ)
IFS=', ' read -ra hosts <<<"$MUSTER_HOSTS"

usage() {
    cat <<TEXT
Usage: $admin COMMAND

  setup                       Creates missing secrets, and copies state/secrets to the nodes
  backup                      Writes an encrypted backup to state/backups
  restore [FILE] [OPTION...]  Restores the newest backup or FILE, with the options of muster snapshot restore
  replace SERVICE             Removes a stopped node from the cluster, and prepares its replacement
  add SERVICE                 Adds the running replacement to the cluster

Any other command goes to muster, logged in as wazuh. --help lists these commands. Paths are relative to state/.
TEXT
}

fail() {
    printf '%s\n' "admin: $1" "${@:2}" >&2
    exit 1
}

# Docker creates a missing state/ for root, so the owner is that of compose.yaml.
return_files_to_owner() {
    find . -path ./backups -prune -o -user 0 -exec chown --no-dereference --reference /clone-owner {} +
}

# `git clean -x` deletes ignored files, but skips a directory that is a repository itself. This one stays empty.
protect_from_git_clean() {
    [ ! -e .git/HEAD ] || return 0
    mkdir -p .git/{info,objects,refs}
    echo '*' >.git/info/exclude
    echo 'ref: refs/heads/main' >.git/HEAD
}

setting() { muster container setting "secrets/$1/muster.toml" "$2"; } # service, key
node_id() { setting "$1" node.id; }

# File names end with their time, which a copy cannot change.
newest_backup() {
    printf '%s\n' backups/*Z.snapshot{,.age} | awk -F- '{ print $NF, $0 }' | sort | tail -n 1 | cut -d' ' -f2-
}

# A node locks its data directory, even while it is paused or has no network.
require_stopped() { # services
    local node lock
    for node; do
        for lock in "/volumes/$node"/data/data/raft/*/LOCK; do
            # flock(1) does not see POSIX locks. 6 is F_SETLK, and the zeros request a read lock on the whole file.
            perl -e 'exit !fcntl(STDIN, 6, my $range = "\0" x 64)' <"$lock" ||
                fail "$node is running. Stop it first: docker compose stop $*"
        done
    done
}

set_data_aside() { # service
    local volume=/volumes/$1/data
    [ -e "$volume/data" ] || return 0
    mkdir "$volume/before-$now"
    cp -r "/volumes/$1/config" "$volume/before-$now/config"
    mv "$volume/data" "$volume/before-$now"
    echo "The previous data of $1 stays in its volume, in before-$now."
}

write_secrets() {
    local node
    MUSTER_ADMIN_DIR=$PWD AGENT_PORTS=3 bash "$(dirname "$0")/secrets.sh" "${hosts[@]}"
    for node in "${nodes[@]}"; do
        local section
        section=$(setting "$node" backup)
        [ -n "$section" ] || muster container configure "secrets/$node/muster.toml" --backup-key backup.key --no-balancer
    done
}

fill_volumes() {
    local node
    for node in "${nodes[@]}"; do
        cp -r "secrets/$node/." "/volumes/$node/config"
        chown -R $node_user "/volumes/$node/config"
        chown $node_user "/volumes/$node/data"
    done
    cp secrets/enrollment-password /volumes/agents
    install -d -m 755 backups
    chown -R $node_user /volumes/agents
    # Running nodes rename and delete their own files.
    find backups -ignore_readdir_race ! -uid ${node_user%:*} -exec chown --no-dereference $node_user {} +
}

# Without a quorum, both attempts fail. Commands that need no quorum then use the stored login.
log_in() {
    local reason
    timeout 2 muster whoami 2>/dev/null ||
        reason=$(timeout 10 muster login "${nodes[@]}" --ca "$PWD/secrets/server.pem" --password-file secrets/password 2>&1) ||
        printf '%s\n' "admin: cannot log in with state/secrets/password, so the last login is used" \
            "${reason:-No node responded within 10 s. Do at least two nodes run?}" >&2
} >/dev/null </dev/null

setup() {
    local data=(/volumes/node-*/data/data)
    if [[ ${#data[@]} == 0 && -n $(newest_backup) ]]; then
        fail "the volumes are empty, but state/backups has backups." "Restore the newest: $admin restore" \
            "To start an empty cluster instead, rename state/backups."
    fi
    if [[ ${#data[@]} != 0 && ! -e secrets/cluster ]]; then
        fail "the volumes hold a cluster, but state/secrets is missing. Put it back." \
            "If the cluster belongs to another clone, change COMPOSE_PROJECT_NAME in .env."
    fi
    write_secrets
    fill_volumes
    cat <<TEXT

Web console:   https://${hosts[0]}:${MUSTER_PORT_PREFIX:-55}000/
               Log in as wazuh, with the password in state/secrets/password.
Command line:  $admin cluster status
Demo agents:   docker compose --profile extras up -d
Alerts:        These nodes have no Wazuh manager, so events wait on disk and raise no alerts. To connect managers, see docs/operations/containers.md.

TEXT
    [ ! -e backup.key ] || echo "Only state/backup.key opens the backups in state/backups. Move it to a safe place."
}

backup() {
    local file recipients
    file=backups/$(cat secrets/cluster)-manual-$now.snapshot.age
    mapfile -t recipients < <(setting node-1 backup.recipients)
    [ ${#recipients[@]} -gt 0 ] || fail "state/secrets/node-1/muster.toml has no backup.recipients"
    log_in
    muster snapshot save "$file" "${recipients[@]/#/--recipient=}"
    chown $node_user "$file"
    echo "Saved state/$file"
}

restore() { # optional file, options
    local file node identity=()
    file=$(newest_backup)
    if [[ ${1:--} != -* ]]; then
        file=${1#state/}
        shift
    fi
    [ -n "$file" ] || fail "state/backups has no backup"
    require_stopped "${nodes[@]}"
    [[ -e backup.key || $file != *.age ]] || fail "copy the private key of the backups to state/backup.key"
    [ ! -e backup.key ] || identity=(--identity backup.key)
    echo "Restoring state/$file"

    # The restore runs on a copy of the secrets, so a wrong file, key or option changes nothing.
    local draft restored=/volumes/node-1/data/restored-$now
    draft=$(mktemp -d)
    [ ! -e secrets ] || cp -r secrets "$draft"
    [ ! -e backup.key ] || cp backup.key "$draft"
    (
        cd "$draft"
        CLUSTER=muster-${now//[TZ]/} write_secrets
    )
    cp -r "$draft/secrets/node-1" "$draft/config"
    muster container configure "$draft/config/muster.toml" --data-dir "$restored"
    muster snapshot restore "$file" "${identity[@]}" --config "$draft/config/muster.toml" "$@"
    chown -R $node_user "$restored"

    require_stopped "${nodes[@]}" # Docker may have restarted a node meanwhile
    for node in "${nodes[@]}"; do set_data_aside "$node"; done
    rm -r "$draft/config"
    cp -r "$draft"/* .
    fill_volumes
    mv -T "$restored" /volumes/node-1/data/data
    echo "Start the cluster: docker compose up -d"
}

# The old member leaves first, because two members cannot have the same name.
replace() { # service
    local node old highest key
    require_stopped "$1"
    key=secrets/ca-$(cat secrets/cluster)/ca.key
    [ -e "$key" ] || fail "the new node needs a certificate: put state/$key back"
    old=$(node_id "$1")
    highest=$(for node in "${nodes[@]}"; do node_id "$node"; done | sort -n | tail -n 1)
    log_in
    # The spool stays in the volume, with the rest of the data.
    muster cluster remove --node "$old" --yes --discard-events
    set_data_aside "$1"
    REPLACE=$old WITH=$((highest + 1)) write_secrets
    fill_volumes
    echo "Next: docker compose up -d $1 && $admin add $1"
}

add() { # service
    local id output deadline=$((SECONDS + 60))
    id=$(node_id "$1")
    log_in
    until output=$(muster cluster add --node "$id" --peer-address "$1:1516" 2>&1); do
        [[ $output == *'is not reachable at'* && $SECONDS -lt $deadline ]] || fail "cannot add $1" "$output"
        sleep 1
    done
    muster cluster promote --node "$id"
}

trap return_files_to_owner EXIT
protect_from_git_clean
case "$*" in
setup) setup ;;
backup) backup ;;
help | 'restore --help' | 'restore -h') usage ;;
restore | 'restore '*) restore "${@:2}" ;;
'replace node-'[123]) replace "$2" ;;
'add node-'[123]) add "$2" ;;
setup* | backup* | replace* | add*)
    usage >&2
    exit 64
    ;;
-* | *--help | certs* | login* | 'snapshot inspect'*) muster "$@" ;;
*)
    log_in
    muster "$@"
    ;;
esac
