#!/bin/sh
# Stands in for the program under whose name it runs. The current directory is that of `Machine` in machine.rs.
set -eu
name=${0##*/}
echo "$name $*" >>calls
case $name in
id) echo 0 ;;
uname) echo x86_64 ;;
dpkg) echo amd64 ;;
apt-get | rpm | installer)
    cat >/dev/null # Installers may read their standard input.
    mkdir -p ossec/bin ossec/etc
    cp default.conf ossec/etc/ossec.conf
    ln -s "$0" ossec/bin/agent-auth
    ln -s "$0" ossec/bin/wazuh-agentd
    ;;
agent-auth)
    authority=/dev/null port=
    while getopts A:G:m:p:v: option; do
        case $option in
        p) port=$OPTARG ;;
        v) authority=$OPTARG ;;
        *) ;;
        esac
    done
    grep -qx "$port" ports
    [ ! -s name_is_taken ]
    cat "$authority" ossec/etc/authd.pass >enrolled
    ;;
esac
