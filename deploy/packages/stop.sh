# Stops the node before its removal. Configuration and data stay.
[ ! -d /run/systemd/system ] || systemctl disable --quiet --now muster.service || true
[ ! -d /run/systemd/system ] || systemctl stop muster-remoted.service || true
if [ -e /etc/systemd/system/muster.service.d/manager.conf ]; then
    cat >&2 <<'WARNING'
WARNING: The Wazuh manager on this host is set up for muster, and accepts no agents without it.
To let it accept agents again, install muster again, run `muster manager setup --undo`, and restart the manager.
This also works after a purge. docs/operations/migration.md of muster has the whole way back.
WARNING
fi
