#!/bin/sh
# Takes the place of systemctl for a host in the directory $ROOT. It runs the real node, and only records the state of the manager.
# A test causes faults with the script run/fault. That runs once, before the first call that has the words in run/fault-at.
for service; do :; done
state=$ROOT/run/$service
echo "$*" >>"$ROOT/run/calls"
if [ -e "$ROOT/run/fault-at" ] && echo "$*" | grep -qf "$ROOT/run/fault-at"; then
    rm "$ROOT/run/fault-at"
    # shellcheck source=/dev/null
    . "$ROOT/run/fault"
fi
case "$* " in
*LoadState*) if [ "$service" = muster ] || [ -d "$ROOT/var/ossec" ]; then echo loaded; else echo not-found; fi ;;
*ActiveState*) if [ -e "$state.activating" ]; then echo activating; elif [ -e "$state.active" ]; then echo active; else echo inactive; fi ;;
*UnitFileState*) if [ -e "$state.enabled" ]; then echo enabled; else echo disabled; fi ;;
*ExecMainStatus*) cat "$state.status" 2>/dev/null || echo 0 ;;
"stop wazuh-manager ") rm -f "$state.active" ;;
enable*"wazuh-manager ") touch "$state.enabled" ;;
disable*"wazuh-manager ") rm -f "$state.enabled" ;;
"restart wazuh-manager ") ! grep -q breaks-the-start "$ROOT/var/ossec/etc/ossec.conf" ;;
"restart muster ") "$0" disable muster && "$0" start muster ;;
"start wazuh-manager ")
    # This manager has no daemons, so it cannot run beside a node, unless the test expects no check of them.
    if [ -e "$ROOT/run/muster.active" ] && [ ! -e "$state.unchecked" ]; then
        echo "Job for wazuh-manager.service failed." >&2
        exit 1
    fi
    touch "$state.active"
    ;;
"start muster " | "enable --now muster ")
    mkdir "$state.active" 2>/dev/null || exit 0
    rm -f "$state.pid"
    (
        # The test holds this pipe open, so the node ends with the test.
        "$MUSTER" serve --config "$ROOT/etc/muster/muster.toml" --stop-with-stdin <"$ROOT/run/test" &
        echo $! >"$state.pid"
        wait $!
        echo $? >"$state.status"
        rmdir "$state.active"
    ) >>"$state.log" 2>&1 &
    until [ -s "$state.pid" ]; do sleep 0.01; done
    ;;
disable*)
    [ ! -e "$state.active" ] || kill "$(cat "$state.pid")"
    while [ -e "$state.active" ]; do sleep 0.05; done
    ;;
esac
