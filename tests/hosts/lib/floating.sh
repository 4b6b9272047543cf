# shellcheck shell=bash
# The tests of docs/operations/floating-address.md, for tests/hosts/manager-hosts.
#
# The agents have default settings, and know only 192.0.2.10, which is first the address of the Wazuh master. Agent 1 is busy and
# uses TCP, agent 2 is busy and uses UDP, and agent 3 is idle. Two other machines in the subnet run their own keepalived, with muster's default router id.
# shellcheck disable=SC2154

floating=192.0.2.10
late_cuts=() # reported at the end, so that the other checks still run
in_network() { nsenter --net="$work/network-$1" "${@:2}"; }
holders() { for host in 1 2 3; do if [ -n "$(in_network "$host" ip address show to "$floating")" ]; then echo "$host"; fi; done | xargs; }
is_held_by() { [[ $(holders) =~ ^$1$ ]]; }
milliseconds() { date +%s%3N; }

use_default_agents() {
    local number protocol home
    for number in 1 2 3; do
        home=/var/agent-$number protocol=tcp
        [ "$number" != 2 ] || protocol=udp
        run 4 sed -i "/<client>/,/<.client>/c <client><server><address>$floating</address><protocol>$protocol</protocol></server></client>" \
            "$home/etc/ossec.conf"
        run 4 truncate --size 0 "$home/etc/local_internal_options.conf"
    done
    enable_responses
    make_agent_a_service 3
    run 4 sed -i "s/line = 1;/line = 10000;/; s/in 1 2 3/in 1 2/; s/((line.*sleep 1/sleep 0.5/" /root/write-lines
    run 4 systemd-run --unit writer bash /root/write-lines
}
last_line() { sed -n 's/^numbered-line .-//p' "$(files_of 4)/var/log/lines-2" | tail -n 1; }
has_line() { # agent, line; or a later one
    alerts | awk -v agent="$1" -v line="$2" '$1 == agent && $2 >= line { found = 1 } END { exit !found }'
}
has_lost() { # agent, first line, last line, most
    local lost
    mapfile -t lost < <(seq "$2" "$3" | grep -vxFf <(alerts | awk -v agent="$1" '$1 == agent { print $2 }'))
    echo "agent $1 lost ${#lost[@]} of the lines $2 to $3: ${lost[*]:0:10}"
    [ "${#lost[@]}" -le "$4" ]
}
expect_losses() { # first line, most over TCP, most over UDP
    local last agent most=("$@")
    last=$(last_line)
    for agent in 1 2; do
        until_true "line $last of agent $agent" has_line "$agent" "$last"
        wait_seconds=60 until_true "few lost lines" has_lost "$agent" "$1" "$last" "${most[agent]}"
        shown
    done
}
has_all_agents() { [ "$(on "$1" muster agents list --status active --node "$1" | grep -c agent-)" = 3 ]; }
await_settled() {
    until_true "one holder" is_held_by .
    until_true "all agents on the holder" has_all_agents "$(holders)"
    until_true "no problems" has_no_problems
}
bring_address_to() { # number
    local host
    is_held_by "$1" && return
    for host in 1 2 3; do [ "$host" = "$1" ] || run "$1" muster cluster drain --node "$host"; done
    until_true "the address on host $1" is_held_by "$1"
    for host in 1 2 3; do [ "$host" = "$1" ] || run "$1" muster cluster drain --node "$host" --undo; done
    # For 30 s after a move, a node checks the agent's next connection for a clone, and would wait for the lost host.
    until_true "30 s of lines without a move" has_line 1 $(($(last_line) + 60))
    await_settled
}
idle_connections() { grep -c 'Connected to the server' "$(files_of 4)/var/agent-3/logs/ossec.log"; }
has_reconnected() { [ "$(idle_connections)" -gt "$1" ]; }
# Prints the milliseconds from a time until the first alert of agent 1 on a host.
first_alert_after() { # number, time
    sed -n 's/^{"timestamp":"\([^"]*\)".*numbered-line 1-.*/\1/p' "$(files_of "$1")/var/ossec/logs/alerts/alerts.json" |
        date -f - +%s%3N | awk -v time="$2" '$1 > time && !found { print $1 - time; found = 1 } END { exit !found }'
}

switch_off() { # number
    # The link goes first, or the kernel would still send resets.
    ip link set "host-$1" nomaster
    kill -KILL "$(systemd_of "$1")"
    poll_seconds=0.1 until_true "the end of host $1" has_ended "$1"
    in_network "$1" ip address flush dev eth0 to "$floating" # its network outlives the container
}
switch_on() { # number
    ip link set "host-$1" master hosts
    with_network boot_again "$1"
}

# Without the response, it prints what the manager, the node and the agent know.
has_response() { # agent, text, number of its host
    grep -q "$2" "$(files_of 4)/var/log/responses" && return
    echo "alerts for this line: $(grep -c "$2" "$(files_of "$3")/var/ossec/logs/alerts/alerts.json")"
    on "$3" sh -c "muster agents show 00$1; muster agents deliveries 00$1"
    tail -n 15 "$(files_of "$3")/var/ossec/logs/ossec.log" "$(files_of 4)/var/agent-$1/logs/ossec.log"
    return 1
}

cut_power() { # number
    local first connections began next busy idle login="Accepted password for root from 198.51.100.$1 port 22 ssh2"
    first=$(last_line) connections=$(idle_connections) began=$(milliseconds)
    switch_off "$1"
    poll_seconds=0.1 until_true "the idle agent" has_reconnected "$connections"
    idle=$(($(milliseconds) - began)) next=$(holders)
    until_true "an alert on host $next" first_alert_after "$next" "$began"
    busy=$(cat "$work/log")
    say "power cut of host $1: the busy agent reported to host $next after $busy ms, the idle one after $idle ms"
    ((busy <= 7000 && idle <= 25000)) || late_cuts+=("$1")
    until_true "all agents on host $next" has_all_agents "$next"
    # An agent reads its files every 2 s, and then sends four lines at once.
    expect_losses "$first" 10 8

    enroll "${floating##*.}" "without-$1"
    run "$next" muster agents restart --yes 003 --api "$floating" --ca /etc/muster/ca.pem --password-file /root/admin-password
    grep -q 'finished: 1 confirmed' "$work/log" || fail "the restart is not confirmed"
    for agent in 1 2; do
        echo "Jan  1 00:00:00 web$agent sshd[1]: $login" >>"$(files_of 4)/var/log/lines-$agent"
        until_true "the active response of agent $agent" has_response "$agent" "web$agent sshd.1.: $login" "$next"
    done
    say "enrollment, a login, a confirmed restart and active responses work through the address"

    switch_on "$1"
    await_host "$1"
    await_settled
    expect "holder after the boot" "$next" "$(holders)"
}

start_neighbours() {
    local number
    for number in 5 6; do
        connect_machine "$number"
        cat >"$work/neighbour-$number.conf" <<CONFIG
global_defs {
    router_id proxy
}
vrrp_instance web {
    interface eth0
    virtual_router_id ${floating##*.}
    priority $((200 - 10 * number))
    virtual_ipaddress {
        192.0.2.80
    }
}
CONFIG
        in_network "$number" nice -n -10 keepalived --vrrp --dont-fork --log-console --no-syslog --use-file="$work/neighbour-$number.conf" \
            --pid="$work/neighbour-$number.pid" --vrrp_pid="$work/neighbour-$number.vrrp" 2>"$work/neighbour-$number.log" &
        until_true "the first neighbour has its address" grep -q 'Entering MASTER' "$work/neighbour-5.log"
    done
}
stop_neighbours() {
    ! grep 'Entering MASTER' "$work/neighbour-6.log" || fail "the standby of the neighbours has taken their address"
    kill "$(cat "$work/neighbour-5.pid")" "$(cat "$work/neighbour-6.pid")"
}

# Runs `muster host` on host 1 in an SSH session from machine 4. The session has to last until the command has ended.
over_ssh() { # address, arguments
    on 4 ssh -o StrictHostKeyChecking=no -o ServerAliveInterval=5 "$1" \
        "MUSTER_PASSWORD='${admin_password:-}' muster host ${*:2} --yes && echo the session has lasted" >"$work/log" 2>&1 </dev/null
}
network_of_master() { on 1 sh -c 'ip -4 -brief address show eth0; ip -4 route'; }
# Like the firewall of Windows, it drops what does not belong to a connection of the agent.
start_firewall() {
    in_network 4 nft -f - <<'RULES'
table ip agents {
    chain input { type filter hook input priority 0; ct state invalid drop; tcp flags & (syn | ack) == syn drop; }
}
RULES
}

# Follows docs/operations/manager-host.md.
take_over_address() {
    local first number before
    for number in 1 2 3; do run "$number" sed -i "s|<protocol>tcp<|<protocol>tcp,udp<|; s|<node>192.0.2.1<|<node>$floating<|" "$conf"; done
    in_network 1 sh -ec "ip address flush dev eth0; ip address add $floating/24 dev eth0; ip route add default via 192.0.2.4"
    run 1 sh -c "mkdir -p /etc/network; printf 'iface eth0 inet static\n    address $floating/24\n' >/etc/network/interfaces"
    run 4 ssh-keygen -q -N '' -f /root/.ssh/id_ed25519
    on 1 install -D -m 600 /dev/stdin /root/.ssh/authorized_keys <"$(files_of 4)/root/.ssh/id_ed25519.pub"
    start_wazuh_cluster
    expect_failure 1 "needs another address" 'inactive active' init --floating-address "$floating"
    run 1 ip address add 192.0.2.1/24 dev eth0
    before=$(network_of_master)
    start_agents
    run 4 systemctl stop writer
    use_default_agents
    for number in 1 2; do until_true "agent $number reports to Wazuh" has_line "$number" 10000; done

    start_neighbours
    expect_failure 1 "192.0.2.4 is in use" 'inactive active' init --floating-address 192.0.2.4
    expect_failure 1 "192.0.2.5 already uses the VRRP router id" 'inactive active' init --floating-address "$floating"
    on 1 install -m 600 /dev/stdin /root/settings.toml <<<'floating.router_id = 100'
    ! over_ssh "$floating" init --floating-address "$floating" --settings /root/settings.toml || fail "init has ended its own session"
    grep -q 'SSH session from 192.0.2.4 would hang' "$work/log" || fail "init does not name the SSH session"
    expect "network after the refusals" "$before" "$(network_of_master)"

    first=$(last_line)
    over_ssh 192.0.2.1 init --floating-address "$floating" --settings /root/settings.toml || fail "init has failed"
    shown
    [[ $(network_of_master) == *'default via 192.0.2.4'* ]] || fail "the default route has gone"
    mapfile -t -O 2 tokens < <(grep -o 'join muster1\..*' "$work/log")
    read_password
    # shellcheck disable=SC2086
    for number in 2 3; do host_command "$number" ${tokens[number]}; done
    for number in 1 2 3; do log_in "$number"; done
    until_true "the problem about the permanent configuration" has_problem floating_address
    shown
    run 1 sed -i "s|$floating/|192.0.2.1/|" /etc/network/interfaces
    await_settled
    expect_losses "$first" 0 1000
}

# Follows "Return to Wazuh" in docs/operations/migration.md.
give_address_back() {
    say "return to Wazuh"
    local first number
    first=$(last_line)
    for number in 3 2; do host_command "$number" leave; done
    over_ssh 192.0.2.1 leave || fail "leave has failed"
    shown
    grep -q "Add $floating/24 to the permanent" "$work/log" || fail "leave does not mention the permanent configuration"
    [[ $(network_of_master) == *"$floating/24 192.0.2.1/24"* ]] || fail "the master has $(network_of_master)"
    [[ $(network_of_master) == *'default via 192.0.2.4'* ]] || fail "the default route has gone"
    until_true "three hosts in the Wazuh cluster" has_workers
    expect_losses "$first" 0 1000
    # Without replies, the UDP agent would still send its events for a while.
    run 4 truncate --size 0 /var/agent-2/logs/ossec.log
    restart_agent 2
    until_true "the UDP agent gets replies" grep -q 'Connected to the server' "$(files_of 4)/var/agent-2/logs/ossec.log"
    until_true "alerts of the UDP agent" has_line 2 $(($(last_line) + 1))
}

test_floating() {
    say "the address of the master becomes a floating address"
    local first number holder
    tune_first_host
    take_over_address
    # An agent ignores a response that is not in its ar.conf, and gets that file only after a few keepalives.
    for number in 1 2; do until_true "ar.conf of agent $number" grep -q record "$(files_of 4)/var/agent-$number/etc/shared/ar.conf"; done
    run 1 sh -c 'muster cluster status; muster cluster impact'
    shown
    for number in 1 2 3; do
        bring_address_to "$number"
        if [ "$number" = 2 ]; then say "the agents get a stateful firewall"; start_firewall; fi
        cut_power "$number"
    done
    in_network 4 nft delete table ip agents

    say "rolling restart of the nodes and the managers"
    first=$(last_line)
    run 1 muster cluster restart --managers
    await_settled
    expect_losses "$first" 0 8

    say "a manager that stops"
    first=$(last_line) holder=$(holders)
    run "$holder" systemctl stop wazuh-manager
    until_true "another holder" is_held_by "[^$holder]"
    run "$holder" systemctl start wazuh-manager
    await_settled
    expect_losses "$first" 0 4

    say "a partition with two holders"
    holder=$(holders)
    ip link set "host-$holder" nomaster
    until_true "two holders" is_held_by '. .'
    until_true "the busy agent on the other holder" has_line 1 $(($(last_line) + 1))
    ip link set "host-$holder" master hosts
    await_settled

    say "a second address for the running cluster, and the removal of both"
    first=$(last_line)
    if [ -n "${ANSIBLE:-}" ]; then
        variables="muster_floating_addresses=['$floating', '192.0.2.11']" run_playbook 2 3
    else
        for number in 1 2 3; do host_command "$number" floating-address "$floating" 192.0.2.11; done
    fi
    await_settled
    expect_losses "$first" 0 12
    for number in 1 2 3; do
        run "$number" openssl verify -CAfile /etc/muster/ca.pem -verify_ip 192.0.2.11 /etc/muster/node.pem
        host_command "$number" floating-address --remove
    done
    expect holders "" "$(holders)"
    in_network 1 ip address add "$floating/24" dev eth0
    until_true "the warning about the agents" has_problem agents_without_failover
    shown

    say "a running cluster takes over an address of its first host"
    first=$(last_line)
    for number in 1 2 3; do host_command "$number" floating-address "$floating"; done
    await_settled
    expect_losses "$first" 0 1000
    give_address_back
    stop_neighbours
    ((${#late_cuts[@]} == 0)) || fail "the agents returned too late after the power cut of host ${late_cuts[*]}"
}
