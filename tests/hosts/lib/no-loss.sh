# shellcheck shell=bash
# Counts the lines that real agents lose during routine work and in a power cut, for tests/hosts/manager-hosts.
#
# The agents have default settings, log 50 lines per second, and are 25 ms away from the hosts. Agent 1 knows all three hosts. Agents 2 and
# 3 know only the floating address, and agent 3 uses UDP.
# shellcheck disable=SC2154

lossy_steps=() # reported at the end, so that the other steps still run

delay_agents() {
    local tap
    ip link add name agents up type bridge
    for tap in near far; do ip tuntap add name "$tap" mode tap; done
    ip link set host-4 master agents
    ip link set far up master agents
    ip link set near up master hosts
    # The test must also run on kernels without netem.
    nice -n -10 vde_switch --daemon --hub --tap far --sock "$work/hub" </dev/null >"$work/delay" 2>&1
    setsid -f nice -n -10 sh -c "sleep infinity | wirefilter -v $work/hub:tap://near -d 25" </dev/null >>"$work/delay" 2>&1
}
default_client() { # number of the agent
    local server='<server><address>%s</address><protocol>%s</protocol></server>'
    echo '<ossec_config><client>'
    # shellcheck disable=SC2059
    case $1 in
    1) printf "$server" 192.0.2.1 tcp 192.0.2.2 tcp 192.0.2.3 tcp ;;
    2) printf "$server" "$floating" tcp ;;
    3) printf "$server" "$floating" udp ;;
    esac
    echo '</client></ossec_config>'
}
create_cluster() { # options of `muster host init`
    local number
    for number in 1 2 3; do
        run "$number" sed -i '/<cluster>/,/<\/cluster>/ s/<disabled>no/<disabled>yes/; s|<protocol>tcp<|<protocol>tcp,udp<|' "$conf"
    done
    host_command 1 init "$@"
    mapfile -t -O 2 tokens < <(grep -o 'join muster1\..*' "$work/log")
    read_password
    # shellcheck disable=SC2086
    for number in 2 3; do host_command "$number" ${tokens[number]}; done
    for number in 1 2 3; do log_in "$number"; done
}
start_default_agents() {
    local number
    delay_agents
    create_cluster --floating-address "$floating"
    # Only the lines of the UDP agent make such long datagrams. So each host can count the lines that arrive at its node's socket.
    for number in 1 2 3; do
        in_network "$number" nft 'table ip lines { chain input { type filter hook input priority 0;
            udp dport 1514 udp length > 600 socket wildcard <= 1 counter; }; }'
    done
    rate=50 padding=" $(head -c 700 /dev/urandom | base64 -w 0)" start_agents default_client
    for number in 1 2 3; do until_true "the group files of agent $number" test -s "$(files_of 4)/var/agent-$number/etc/shared/merged.mg"; done
    count_losses "the start" >/dev/null 2>&1 || true # the counts begin here
}

udp_lines_at_nodes() {
    for host in 1 2 3; do in_network "$host" nft list table ip lines; done | awk '/counter/ { sum += $(NF - 2) } END { print sum }'
}
# Prints the losses since the last count, and fails if there are any. It must not run while the agents log.
find_losses() { # last line
    alerts | awk -v first="$(($(cat "$work/counted") + 1))" -v last="$1" -v arrived="$(($(udp_lines_at_nodes) - ${udp_counted:-0}))" '
        $2 >= first { if (seen[$1, $2]++) doubled[$1]++; else found[$1]++ }
        END {
            for (agent = 1; agent <= 3; agent++) {
                lost = last - first + 1 - found[agent]
                printf "agent %d: %d lines, %d lost, %d doubled", agent, last - first + 1, lost, doubled[agent]
                if (agent == 3) printf ", %d lost after they reached a node", lost = arrived - found[3]
                else for (line = first; line <= last; line++) {
                    if ((agent, line) in seen) continue
                    for (from = line; line < last && !((agent, line + 1) in seen);) line++
                    printf "; lost %d to %d", from, line
                }
                print ""
                failed = failed || lost > 0 || doubled[agent]
            }
            exit failed
        }'
}
count_losses() { # step
    local last status=0
    until_true "alerts of all agents" has_alerts_after "$(lines_written)"
    run 4 systemctl kill --signal STOP writer
    last=$(lines_written)
    until_true "the last line of all agents" has_alerts_after $((last - 1))
    # Events that wait on a host can come later than newer ones of the same agent.
    (wait_seconds=20 poll_seconds=4 until_true "no loss in $1" find_losses "$last") || status=1
    say "losses in $1:"
    shown
    udp_counted=$(udp_lines_at_nodes)
    echo "$last" >"$work/counted"
    run 4 systemctl kill --signal CONT writer
    return "$status"
}
expect_no_loss() { count_losses "$1" || lossy_steps+=("$1"); }
# A node must not move agents at a cost later, when nobody watches.
expect_no_later_loss() { # step
    sleep "${QUIET_SECONDS:-600}"
    expect_no_loss "the time after $1"
}
report_losses() { ((${#lossy_steps[@]} == 0)) || fail "lines were lost or doubled in: $(printf '%s; ' "${lossy_steps[@]}")"; }

test_restart() {
    local holder
    start_default_agents
    run 1 muster cluster restart
    shown
    expect_no_loss "a rolling restart"
    expect_no_later_loss "a rolling restart"
    holder=$(holders)
    run 1 muster cluster drain --node "$holder"
    shown
    until_true "another holder" is_held_by "[^$holder]"
    expect_no_loss "a planned move of the address"
    report_losses
}

# Follows "Upgrade muster" in docs/operations/upgrade.md.
test_upgrade() {
    local number
    start_default_agents
    for number in 1 2 3; do
        say "upgrade of host $number"
        run "$number" apt-get install -q -y /packages/muster-newer.deb
        until_true "node $number ready" on "$number" muster health --await-agents 4m
        sed 's/su muster muster/su wazuh wazuh/' deploy/packages/muster.logrotate | run "$number" diff - /etc/logrotate.d/muster
    done
    expect_no_loss "a rolling upgrade"
    expect_no_later_loss "a rolling upgrade"
    report_losses
}

# Host 1 gets a disk of its own, before it starts.
attach_disk() {
    truncate --size 8G "$work/image"
    mkfs.ext4 -q "$work/image"
    mkdir "$work"/{disk,machine-1}
    mount -o loop "$work/image" "$work/disk"
    mkdir "$work"/disk/{changes,work}
    ln -s "$work"/disk/{changes,work} "$work/machine-1"
}
# Cuts the power of host 1, and prints the time. The disk loses all that was not synced.
drop_unwritten_data() {
    # EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH
    python3 -c 'import fcntl, os, struct, sys, time
fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack("I", 2))
print(int(time.time() * 1000))' "$work/disk"
}
remount_disk() {
    switch_off 1
    umount --recursive "$work/machine-1/root" "$work/disk"
    remove_cgroups 1
    # The mount namespaces of the other machines still hold the dead file system.
    cp --sparse=always "$work/image" "$work/copy"
    mv "$work/copy" "$work/image"
    mount -o loop "$work/image" "$work/disk"
}
waiting_events() { in_network 1 curl -sk --noproxy '*' https://192.0.2.1:55000/metrics | awk '$1 == "muster_agent_events_waiting" { print $2 }'; }
has_waiting_events() { [ "$(waiting_events)" -ge "$1" ]; }
# Agent 1 is the only agent of host 1, and each of its events raises an alert.
first_agent_alerts() { grep -a '"agent":{"id":"001"' "$(files_of 1)/var/ossec/logs/alerts/alerts.json" | grep -ao '"full_log":"[^"]*"'; }
count_events() { first_agent_alerts | awk '!/numbered-line/ || !seen[$0]++' | wc -l; }
has_events() { echo "$(count_events) alerts, expected at least $1" && [ "$(count_events)" -ge "$1" ]; }

cut_power_with_alerts() {
    local cut kept first_lost file=var/ossec/logs/alerts/alerts.json
    sync --file-system "$work/disk"
    tail --follow --lines +1 --sleep-interval 0.05 "$(files_of 1)/$file" >"$work/alerts" 2>/dev/null &
    until_true "ten seconds of alerts" has_alerts_after $(($(lines_written) + 500))
    cut=$(drop_unwritten_data)
    kill $!
    wait $! || true
    remount_disk
    kept=$(wc -l <"$work/disk/changes/$file")
    first_lost=$(sed -n "$((kept + 1)) s/^{\"timestamp\":\"\([^\"]*\)\".*/\1/p" "$work/alerts")
    if [ -n "$first_lost" ]; then
        say "the oldest lost alert was $((cut - $(date -d "$first_lost" +%s%3N))) ms old"
        ((cut - $(date -d "$first_lost" +%s%3N) <= 2000)) || lossy_steps+=("a power cut with alerts")
    else
        say "the disk has all alerts that the analysis daemon had written"
    fi
}
cut_power_with_spool() {
    local number analysed waiting
    # No host has an analysis daemon, so the agents stay.
    for number in 2 3; do run 4 "/var/agent-$number/bin/wazuh-control" stop; done
    for number in 2 3 1; do run "$number" systemctl stop wazuh-manager; done
    restart_agent 1
    sync --file-system "$work/disk"
    analysed=$(count_events) waiting=$(waiting_events)
    until_true "ten seconds of events in the spool" has_waiting_events $((waiting + 500))
    waiting=$(waiting_events)
    sleep 2
    drop_unwritten_data >/dev/null
    remount_disk
    run 4 systemctl stop writer
    ip link set host-4 nomaster
    power_on
    say "$waiting events had been in the spool for two seconds, behind $analysed alerts"
    (wait_seconds=60 until_true "their alerts" has_events $((analysed + waiting))) || lossy_steps+=("a power cut with a spool")
    shown
}
power_on() {
    ip link set host-1 master hosts
    with_network start_machine 1 "$base"
    until_true "node 1 ready" on 1 muster health
}

test_power() {
    create_cluster
    rate=50 start_agents
    cut_power_with_alerts
    power_on
    cut_power_with_spool
    report_losses
}
