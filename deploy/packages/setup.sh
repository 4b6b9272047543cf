# Creates the user and the directories. Existing directories keep their owners and modes.
getent group muster >/dev/null || groupadd --system muster
getent passwd muster >/dev/null || useradd --system --gid muster --home-dir /var/lib/muster --no-create-home \
    --shell /usr/sbin/nologin --comment "muster node" muster
[ -d /etc/muster ] || install -d -o root -g muster -m 2750 /etc/muster # new files get the group
[ -d /var/lib/muster ] || install -d -o muster -g muster -m 0700 /var/lib/muster
# Beside a manager, the node runs as the manager's user, and logrotate fails with any other one.
if [ -e /etc/systemd/system/muster.service.d/manager.conf ] && [ -e /etc/logrotate.d/muster ]; then
    owner=$(sed -n 's/^\(User\|Group\)=//p' /etc/systemd/system/muster.service.d/manager.conf | xargs)
    sed -i "s/su muster muster/su $owner/" /etc/logrotate.d/muster
fi
