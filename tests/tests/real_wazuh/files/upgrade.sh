#!/bin/sh
# Installs the program of the package, if it has one, and reports success in any case.
(
    sleep 3 # the agent first replies to the command
    bin/wazuh-control stop
    cp var/upgrade/wazuh-agentd bin/
    rm -f var/upgrade/wazuh-agentd
    echo 0 >var/upgrade/upgrade_result
    bin/wazuh-control start
) </dev/null >logs/upgrade.log 2>&1 &
