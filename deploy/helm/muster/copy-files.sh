#!/bin/sh
# Copies the files of one pod from the mounted Secrets into the directory that its node reads.
#
#     copy-files.sh once|watch SECRETS TARGET POD [FILE...]
#
# SECRETS/nodes has the certificates and settings of all pods. The node gets its own, the shared certificates, and each FILE. It gets
# all files of SECRETS/extra, if this exists.
#
# The chart puts this script into the pods, without the lines with comments. Any other change restarts all nodes. Kubernetes replaces
# two dollar signs by one.
set -u
umask 077
mode=$1 secrets=$2 target=$3 pod=$4
shift 4
# No file of a Secret has a name that starts with two dots.
new=$target/..new

# Prints the directories with the current files. The kubelet writes a new one for each change, points the link `..data` to it, and
# then deletes the previous one.
version() {
    realpath "$secrets"/*/..data
}

stage() { # a file in SECRETS/nodes, and its name for the node
    [ ! -e "$secrets/nodes/..data/$1" ] || cp -f "$secrets/nodes/..data/$1" "$new/$2"
}

copy() { # further files
    rm -rf "$new"
    mkdir "$new"
    for file in "$secrets"/extra/..data/* "$secrets"/extra/..data/.[!.]*; do
        [ ! -e "$file" ] || cp "$file" "$new"
    done
    for file in ca.pem server.pem server.key "$@"; do
        stage "$file" "$file"
    done
    stage "$pod.pem" peer.pem
    stage "$pod.key" peer.key
    stage "$pod.toml" muster.toml
    # After a change during the copy, a key and its certificate could be of different versions.
    [ "$(version)" = "$current" ]

    # A pod that leaves `nodes` loses its settings, but its stop hook still reads them.
    for file in "$target"/* "$target"/.[!.]*; do
        [ "${file##*/}" = muster.toml ] || [ -e "$new/${file##*/}" ] || rm -f "$file"
    done
    # One process renames all files, so that a key follows its certificate at once.
    set --
    for file in "$new"/* "$new"/.[!.]*; do
        [ ! -e "$file" ] || set -- "$@" "$file"
    done
    mv -f "$@" "$target"
    rmdir "$new"
}

# The first process of a container ignores a signal without a handler. The pod would then stay for its whole grace period.
trap 'exit 0' TERM INT
copied=
while :; do
    current=$(version)
    if [ -z "$copied" ] || [ "$current" != "$copied" ]; then
        # An error must not end the container, because the pod would not be ready. `set -e` has no effect in a condition.
        (set -e; copy "$@")
        status=$?
        if [ "$status" = 0 ]; then
            copied=$current
            echo "files copied"
        else
            echo "files not copied, trying again" >&2
        fi
        [ "$mode" = watch ] || exit "$status"
    fi
    sleep 1
done
