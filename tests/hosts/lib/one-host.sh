# shellcheck shell=bash
# A manager without a cluster moves to muster and grows to three hosts, for tests/hosts/manager-hosts. The dashboard must still find its data.
#
# The test needs INDEXER, and in ALERTS_TEMPLATE the file extensions/elasticsearch/7.x/wazuh-template.json of Wazuh's source. If ANSIBLE names
# ansible-playbook, the hosts move with deploy/ansible/move.yml. They need python3 for that.
# shellcheck disable=SC2154

first_name=Wazuh-AIO.example.com

send_to_indexer() { # method, path; reads the body from the input
    nsenter --net="$work/network-4" curl -sSf --noproxy '*' -X "$1" -H 'Content-Type: application/json' --data-binary @- \
        "http://192.0.2.4:9200/$2"
}
state_indices() { ask_indexer '_cat/indices/wazuh-states-*?h=index,uuid&s=index' | tr -s ' '; }

# Plays Filebeat for the alert about one line.
raise_alert() { # number of the agent's host, line
    local pattern="\"full_log\":\"numbered-line 1-$2\""
    echo "numbered-line 1-$2" >>"$(files_of 4)/var/log/lines-1"
    until_true "the alert on host $1" grep "$pattern" "$(files_of "$1")/var/ossec/logs/alerts/alerts.json"
    send_to_indexer POST "wazuh-alerts-4.x-$(date +%Y.%m.%d)/_doc?refresh=true" <"$work/log" >/dev/null
}

# The dashboard filters with a phrase, on the name that the API reports.
finds() { # number of documents, indices, field, name
    ask_indexer "$2/_refresh" >/dev/null &&
        send_to_indexer POST "$2/_count" <<<"{\"query\": {\"match_phrase\": {\"$3\": \"$4\"}}}" | tee /dev/stderr | grep -q "\"count\":$1,"
}
expect_in_dashboard() { # field for alerts, name, number of alerts
    local packages
    packages=$(on 4 dpkg-query --show | wc -l)
    until_true "$3 alerts with $1 $2" finds "$3" 'wazuh-alerts-*' "$1" "$2"
    until_true "$packages packages of $2" finds "$packages" 'wazuh-states-inventory-packages-*' wazuh.cluster.name "$2"
    say "the filters of the dashboard find $3 alerts and $packages packages of $2"
}
reported_cluster() { # number
    local api=(nsenter --net="$work/network-4" curl -sSfk --noproxy '*') url=https://192.0.2.$1:55000 bearer
    bearer=$("${api[@]}" --user "wazuh:$admin_password" -X POST "$url/security/user/authenticate?raw=true")
    "${api[@]}" --oauth2-bearer "$bearer" "$url/cluster/status" | grep -q '"enabled": *"yes"' || return 0
    "${api[@]}" --oauth2-bearer "$bearer" "$url/cluster/local/info" | sed -n 's/.*"cluster": *"\([^"]*\)".*/\1/p'
}

# The agent knows all three hosts, begins with the first, and reports only its packages.
start_inventory_agent() {
    local home=/var/agent-1 scan='<interval>10s</interval><os>no</os><hardware>no</hardware><network>no</network><ports>no</ports>'
    run 4 useradd --system --user-group wazuh
    mkdir "$(files_of 4)$home"
    tar -c -C "$agent" --exclude='./etc/client.keys' --exclude='./queue/*/*' --exclude='./var/run/*' . | run 4 tar -x -C "$home"
    {
        cat deploy/agent-ossec.conf
        echo "<ossec_config>$no_scans<active-response><disabled>yes</disabled></active-response>" |
            sed "s|\(syscollector.>\)<disabled>yes</disabled>|\1<disabled>no</disabled>$scan<processes>no</processes>|"
        echo "<localfile><log_format>syslog</log_format><location>/var/log/lines-1</location></localfile></ossec_config>"
    } >"$(files_of 4)$home/etc/ossec.conf"
    script 4 <<AGENT
printf 'agent.recv_timeout=5\nlogcollector.loop_timeout=1\n' >$home/etc/local_internal_options.conf
install -g wazuh -m 640 /dev/null $home/etc/client.keys
install -d -o wazuh -g wazuh $home/queue/syscollector/db
touch /var/log/lines-1
AGENT
    until_true "the enrollment" on 4 "$home/bin/agent-auth" -m 192.0.2.1 -A agent-1 -P "$password"
    restart_agent 1
    until_true "the agent on host 1" is_at_home 1
}

# Runs the playbook twice. In place of ssh, a script enters the machine whose systemd has the process id in the host's address.
run_playbook() { # numbers of the other hosts
    local host round
    cat >"$work/ssh" <<'SSH'
#!/bin/bash
address=${*: -2:1}
exec nsenter --target "${address#pid-}" --mount --uts --ipc --net --pid --cgroup --root --wd \
    env --ignore-environment HOME=/root PATH=/usr/sbin:/usr/bin sh -c "${*: -1}"
SSH
    chmod +x "$work/ssh"
    {
        printf '[all:vars]\nansible_user=root\nansible_python_interpreter=/usr/bin/python3\nansible_ssh_executable=%s\n' "$work/ssh"
        printf 'ansible_ssh_transfer_method=piped\nansible_pipelining=true\n%s\n' "${variables:-}"
        printf '[muster_first]\nhost-1 ansible_host=pid-%s\n[muster_others]\n' "$(systemd_of 1)"
        for host; do echo "host-$host ansible_host=pid-$(systemd_of "$host")"; done
    } >"$work/inventory"
    for round in first second; do
        ANSIBLE_HOME=$work/ansible LC_ALL=C.UTF-8 "$ANSIBLE" -vv -i "$work/inventory" deploy/ansible/move.yml </dev/null >"$work/log" 2>&1 ||
            fail "the $round run of the playbook failed"
        ! grep -q 'muster1\.' "$work/log" || fail "the playbook shows a token"
        grep 'changed=' "$work/log" | sed 's/^/         | /'
    done
    ! grep -q 'changed=[1-9]' "$work/log" || fail "the second run of the playbook has changed a host"
}

has_state_index() { # number
    grep -F "initialized successfully for index: wazuh-states-inventory-packages-${first_name,,}." "$(files_of "$1")/var/ossec/logs/ossec.log"
}
# The manager creates its indices one after the other, so the list is complete only later.
expect_same_indices() {
    state_indices >"$work/log"
    ! grep -vxFf "$work/log" "$work/indices" || fail "these state indices have gone"
    ! grep -vF -- "-${first_name,,} " "$work/log" || fail "these state indices have another name"
}

test_growth() {
    local host update
    say "a manager without a cluster, with alerts and inventory in the indexer"
    for host in 1 2 3; do run "$host" sed -i '/<cluster>/,/<\/cluster>/ s/<disabled>no/<disabled>yes/' "$conf"; done
    run 1 sed -i 's|<indexer>.*</indexer>|<indexer><enabled>yes</enabled><hosts><host>http://192.0.2.4:9200</host></hosts></indexer>|' "$conf"
    run 1 hostname "$first_name"
    ask_indexer _cat/health >/dev/null 2>&1 || start_indexer
    send_to_indexer DELETE 'wazuh-*' </dev/null >/dev/null # of an earlier scenario
    send_to_indexer PUT _template/wazuh <"${ALERTS_TEMPLATE:?}" >/dev/null
    run 1 systemctl enable --now wazuh-manager
    start_inventory_agent
    raise_alert 1 1
    expect_in_dashboard manager.name "$first_name" 1
    state_indices >"$work/indices"
    run 4 /var/agent-1/bin/wazuh-control stop # so that the inventory cannot be sent again

    say "move of the one host"
    if [ -n "${ANSIBLE:-}" ]; then
        run_playbook
        on 1 cat /var/log/muster-move.log >"$work/log"
        shown
    else
        host_command 1 init --hosts 1
    fi
    update=$(grep '^  curl ' "$work/log") || fail "the plan has no update for the earlier alerts"
    read_password
    log_in 1
    expect "cluster name of one host" "" "$(reported_cluster 1)"
    expect_in_dashboard manager.name "$first_name" 1
    expect_in_dashboard cluster.name "$first_name" 0
    nsenter --net="$work/network-1" env no_proxy='*' sh -c "$update" >"$work/log" 2>&1 || fail "the printed update fails"
    grep -q '"updated":1,' "$work/log" || fail "the printed update has not changed the alert"
    expect_in_dashboard cluster.name "$first_name" 1
    restart_agent 1
    until_true "the agent on host 1" is_at_home 1
    raise_alert 1 2
    until_true "no problems" has_no_problems

    say "growth to three hosts"
    if [ -n "${ANSIBLE:-}" ]; then run_playbook 2 3; else for host in 2 3; do join_fresh_host "$host" 1; done; fi
    expect_voters 3
    for host in 2 3; do
        expect "cluster name on host $host" "$first_name" "$(reported_cluster "$host")"
        until_true "the index of the first host on host $host" has_state_index "$host"
    done
    until_true "no problems" has_no_problems

    say "a new package and a new alert through host 2"
    run 4 sed -i 's/192.0.2.1</192.0.2.0</; s/192.0.2.2</192.0.2.1</; s/192.0.2.0</192.0.2.2</' /var/agent-1/etc/ossec.conf
    restart_agent 1
    until_true "the agent on host 2" has_agents 2
    script 4 <<'HOST'
install -d -m 755 later/DEBIAN
printf 'Package: later\nVersion: 1\nArchitecture: all\nMaintainer: test\nDescription: installed after the move\n' >later/DEBIAN/control
dpkg-deb --build later
dpkg --install later.deb
HOST
    raise_alert 2 3
    expect_in_dashboard cluster.name "$first_name" 3
    expect_same_indices
}
