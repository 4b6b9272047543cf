# shellcheck shell=bash
# Stand-ins for the machines of the runbook. The directory $MACHINES has their files. No command uses the network.
set -euo pipefail
export PATH=$PWD/bin:$PATH
mkfifo "$MACHINES/done"

# Runs the command here, with the directories of the node that has this address.
ssh() {
    local node=${1#root@127.0.0.} command=${*:2}
    command=${command//\/etc\/muster/$MACHINES/node-$node}
    command=${command//\/var\/lib\/muster/$MACHINES/data-$node}
    NODE=$node bash -c "$command"
}

# Asks the test, which owns the processes, and waits for it.
systemctl() {
    echo "systemctl on node ${NODE:?}: $*" >&2
    cat "$MACHINES/done" >/dev/null
}

# runuser -u USER -- COMMAND
runuser() { "${@:4}"; }

export -f systemctl runuser
