#!/bin/bash
# Entrypoint for the image wazuh/wazuh-manager 4.14, written by `muster container install`. It adds two hooks, and starts the init
# system of the image, s6-overlay 2. The arguments are those of `muster container run`.
set -eu

fail() { echo "muster: $*" >&2; exit 64; }
# Without the hook, the manager would start as it is and enroll agents itself.
grep -qrs entrypoint-scripts /etc/cont-init.d || fail "this image does not run /entrypoint-scripts: use wazuh/wazuh-manager 4.14"
ln -sfT /run/muster /etc/muster || fail "mount the files of the node at /etc/muster-source, and nothing at /etc/muster"
mkdir -p /usr/local/bin /entrypoint-scripts /etc/cont-finish.d
ln -sf "$(dirname "$(readlink -f "$0")")/muster" /usr/local/bin/muster

# Runs after the image has written its configuration. The manager starts when this returns, so after a failure it never does.
start() {
    (
        /usr/local/bin/muster container run "$@" &
        echo $! >/run/muster.pid
        wait $!
        printf %s $? >/var/run/s6/env-stage3/S6_STAGE2_EXITED # the exit code of the container
        rm /run/muster.pid
        kill 1
    ) &
    until [ -e /run/muster/.started ]; do sleep 0.2; done
}

# Runs before s6 ends the daemons of the manager.
stop() {
    [ ! -e /run/muster.pid ] || kill "$(cat /run/muster.pid)"
    while [ -e /run/muster.pid ]; do sleep 0.2; done
    pkill --full bin/wazuh-control # a start that is still in progress must not read the restored files
    /usr/local/bin/muster container undo
}

hook() { # function, its arguments
    printf '#!/bin/bash\n%s\n%s\n' "$(declare -f "$1")" "${*@Q}"
}
hook start "$@" >/entrypoint-scripts/zz-muster.sh
hook stop >/etc/cont-finish.d/muster
chmod 755 /etc/cont-finish.d/muster

# A container that was killed has left these behind.
rm -f /run/muster.pid
/usr/local/bin/muster container undo

# The grace period of the container limits the stop. The default of s6 is 5 s.
export S6_KILL_FINISH_MAXTIME=${S6_KILL_FINISH_MAXTIME:-600000}
exec /init
