# shellcheck shell=sh
# Reverts the user that `muster manager setup` has put into the rule for logrotate. dpkg would take it for an edit of the operator, and
# stop with a question if the package has another rule. setup.sh puts the user back.
if [ -e /etc/systemd/system/muster.service.d/manager.conf ] && [ -e /etc/logrotate.d/muster ]; then
    owner=$(sed -n 's/^\(User\|Group\)=//p' /etc/systemd/system/muster.service.d/manager.conf | xargs)
    sed -i "s/su $owner\$/su muster muster/" /etc/logrotate.d/muster
fi
