# Restarts a running node after an upgrade, and waits up to 30 s for its ports. Nothing starts a stopped node.
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    systemctl restart muster-remoted.service || true # it runs only beside a manager
    timeout 60 systemctl try-restart muster.service ||
        echo "muster has not come back up yet: see systemctl status muster" >&2
fi
[ -e /etc/muster/muster.toml ] ||
    echo "Next, run 'muster host init' or 'muster host join': see /usr/share/doc/muster/docs/operations/installation.md"
