# shellcheck shell=bash
# The tests with a master and one worker, for tests/hosts/manager-hosts: commands that fail, and a witness.
# shellcheck disable=SC2154

expect_failure() { # number, part of the message, states of muster and the manager, arguments of `muster host`
    local began=$SECONDS
    ! on "$1" env MUSTER_PASSWORD="${admin_password:-}" muster host "${@:4}" --yes >"$work/log" 2>&1 || fail "muster host $4 succeeds"
    tail -n 1 "$work/log" | grep -q -- "$2" || fail "muster host $4 does not report '$2'"
    say "muster host $4 on host $1 failed after $((SECONDS - began)) s"
    grep -E '^(Sending|muster:)' "$work/log" | sed 's/^/         | /'
    expect "services on host $1" "$3" "$(on "$1" systemctl is-active muster wazuh-manager | xargs)"
}
override() { # number, service, line for its section [Service] or nothing
    script "$1" <<HOST
mkdir -p /etc/systemd/system/$2.service.d
printf '[Service]\n%s\n' '${3:-}' >/etc/systemd/system/$2.service.d/override.conf
systemctl daemon-reload
HOST
}
# The next start of the manager fails after a while, in which agents can connect to the node.
fail_once() { # number
    on "$1" install /dev/stdin /usr/local/bin/fail-once <<'SCRIPT'
#!/bin/sh
[ -e /run/fail-once ] || exit 0
rm /run/fail-once && sleep 10 && echo 'the disk of the manager is full' && exit 1
SCRIPT
    run "$1" touch /run/fail-once
    override "$1" wazuh-manager ExecStartPre=/usr/local/bin/fail-once
}
alerts_on() { grep -c numbered-line "$(files_of "$1")/var/ossec/logs/alerts/alerts.json" || true; }
has_more_alerts() { # number, count
    [ "$(alerts_on "$1")" -gt "$2" ]
}
# The agents must come back by themselves.
expect_serving() { # number
    until_true "new alerts on host $1" has_more_alerts "$1" $(($(alerts_on "$1") + 3 * rate))
    say "host $1 serves agents"
}
# Agent N knows only host N, and agent 3 host 1, so each host has to serve its own agents.
pin_agents() {
    for number in 1 2 3; do
        run 4 sed -i "s/192.0.2.[123]</192.0.2.$((number == 2 ? 2 : 1))</" "/var/agent-$number/etc/ossec.conf"
        restart_agent "$number"
    done
    until_true "alerts of all agents" has_alerts_after "$(lines_written)"
    lines_written >"$work/counted"
}
has_backlog() { # number; at least 200 events
    nsenter --net="$work/network-$1" curl -sSfk --noproxy '*' https://127.0.0.1:55000/metrics |
        awk '$1 == "muster_agent_events_waiting" && $2 >= 200 { found = 1 } END { exit !found }'
}

test_failures() {
    local analysis configuration
    script 1 <<'HOST'
mv /var/ossec /home/ossec && ln -s ../home/ossec /var/ossec
mount --bind /home/ossec/etc/shared /home/ossec/etc/shared
HOST
    start_wazuh_cluster
    start_agents
    pin_agents
    configuration=$(on 1 cat "$conf")

    say "checks that fail while Wazuh runs"
    analysis=$(on 1 pgrep --full bin/wazuh-analysisd)
    override 1 muster ProtectHome=true
    expect_failure 1 'sandbox.*/var/ossec/queue' 'inactive active' init
    expect "analysis daemon" "$analysis" "$(on 1 pgrep --full bin/wazuh-analysisd)"

    say "a node that does not start, and a manager that does not start"
    override 1 muster 'ExecStartPre=/bin/ls /missing-disk'
    expect_failure 1 'muster does not start.*missing-disk' 'inactive active' init
    expect_serving 1
    override 1 muster
    fail_once 1
    expect_failure 1 'wazuh-manager does not start.*disk of the manager is full' 'inactive active' init
    expect_serving 1
    expect ossec.conf "$configuration" "$(on 1 cat "$conf")"

    host_command 1 init --hosts 2
    read_tokens
    read_password
    log_in 1
    fail_once 2
    expect_failure 2 'disk of the manager is full' 'inactive active' join "${tokens[2]}"
    expect_serving 2
    host_command 2 join
    on 1 install /dev/stdin /root/before.conf <<<"$configuration"
    ! on 1 muster cluster put-config --yes --node 1 /root/before.conf >"$work/log" 2>&1 || fail "the file from before the move is accepted"
    grep -q 'undoes the setup' "$work/log" || fail "the refusal has another reason"

    say "a return to Wazuh that fails, and one with a manager that is down"
    fail_once 2
    expect_failure 2 'disk of the manager is full' 'active active' leave
    await_host 2
    expect_serving 2
    host_command 2 leave
    # The managers have stopped eight times. Each time, its agents lose the lines on their way, and the analysis daemon those in its queues.
    expect_alerts $((8 * rate)) 0
    run 1 sh -c 'echo "from muster" >/root/notes.txt && muster groups put-file --yes default notes.txt /root/notes.txt'
    run 1 systemctl stop wazuh-manager
    lines_written >"$work/counted"
    until_true "waiting events" has_backlog 1
    host_command 1 leave
    expect "group file" "from muster" "$(on 1 cat /var/ossec/etc/shared/default/notes.txt)"
    expect ossec.conf "$configuration" "$(on 1 cat "$conf")"
    expect_alerts 3 0
    until_true "both hosts in the Wazuh cluster" has_workers
}

# An agent loses what it writes to a silent connection, so the test waits until all have a new one.
has_agents_elsewhere() { # number of a running host, number of the lost one
    [ "$(for host in 1 2; do [ $host = "$2" ] || on "$1" muster agents list --status active --node $host; done | grep -c agent-)" = 3 ]
}
restart_first_agent() { # number of the node for the command
    run "$1" muster agents restart --yes 001
    grep -q 'finished: 1 confirmed' "$work/log" || fail "the restart is not confirmed"
}
# Cuts a host off, and uses the two others.
lose_host() { # number, number of a manager that stays, number of the node for the commands
    local line="Accepted password for root from 198.51.100.$1 port 22 ssh2" began=$SECONDS
    say "loss of host $1, which $(on "$3" muster cluster status | grep -q "^ *$1 .*leader" && echo leads || echo follows)"
    ip link set "host-$1" down
    until_true "the enrollment" try_to_enroll "$2" "without-$1"
    until_true "all agents on the other hosts" has_agents_elsewhere "$3" "$1"
    echo "Jan  1 00:00:00 web sshd[1]: $line" >>"$(files_of 4)/var/log/lines-1"
    until_true "the active response" grep -q "$line" "$(files_of 4)/var/log/responses"
    restart_with 1 restart_first_agent "$3"
    expect "responses" 1 "$(grep -c "$line" "$(files_of 4)/var/log/responses")"
    say "enrollment, an active response and a confirmed restart took $((SECONDS - began)) s"
    ip link set "host-$1" up
    until_true "node $1 ready" on "$1" muster health
    until_true "three voters" on "$3" sh -c 'muster cluster status | grep "tolerates 1 failure"'
}
try_to_enroll() { (enroll "$@"); }

test_witness() {
    tune_first_host
    start_wazuh_cluster
    start_agents
    run 4 systemctl stop writer
    host_command 1 init
    mapfile -t -O 2 tokens < <(grep -o 'join muster1\..*' "$work/log")
    read_password
    # shellcheck disable=SC2086
    host_command 2 ${tokens[2]}
    # shellcheck disable=SC2086
    host_command 3 ${tokens[3]} --witness
    for number in 1 2 3; do log_in "$number"; done
    expect_voters 3
    expect "ports of the witness" "1516 55000" "$(nsenter --net="$work/network-3" ss -Hltun "sport != :22" | awk '{ sub(/.*:/, "", $5); print $5 }' | sort -nu | xargs)"
    enable_responses
    make_agent_a_service 1
    until_true "no problems" has_no_problems
    run 3 muster cluster status
    shown
    lose_host 1 2 3
    lose_host 2 1 3
    lose_host 3 2 1
    until_true "no problems" has_no_problems
}
