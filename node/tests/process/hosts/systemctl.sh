#!/bin/sh
# Takes the place of systemctl for a host in the directory $ROOT. It runs the real node, and only records the state of the manager.
for service; do :; done
state=$ROOT/run/$service
echo "$*" >>"$ROOT/run/calls"
case "$* " in
*LoadState*) if [ "$service" = muster ] || [ -d "$ROOT/var/ossec" ]; then echo loaded; else echo not-found; fi ;;
*ActiveState*) if [ -e "$state.active" ]; then echo active; else echo inactive; fi ;;
*UnitFileState*) echo disabled ;;
*ExecMainStatus*) cat "$state.status" 2>/dev/null || echo 0 ;;
"stop wazuh-manager ") rm -f "$state.active" ;;
"restart wazuh-manager ") ! grep -q breaks-the-start "$ROOT/var/ossec/etc/ossec.conf" ;;
"restart muster ") "$0" disable muster && "$0" enable muster ;;
*"wazuh-manager ")
    # This manager has no daemons, so it cannot run beside a node.
    [ ! -e "$ROOT/run/muster.active" ] || { echo "Job for wazuh-manager.service failed." >&2; exit 1; }
    touch "$state.active"
    ;;
enable*)
    mkdir "$state.active" 2>/dev/null || exit 0
    (
        # The test holds this pipe open, so the node ends with the test.
        "$MUSTER" serve --config "$ROOT/etc/muster/muster.toml" --stop-with-stdin <"$ROOT/run/test" &
        echo $! >"$state.pid"
        wait $!
        echo $? >"$state.status"
        rmdir "$state.active"
    ) >>"$state.log" 2>&1 &
    ;;
disable*)
    [ ! -e "$state.active" ] || kill "$(cat "$state.pid")"
    while [ -e "$state.active" ]; do sleep 0.05; done
    ;;
esac
