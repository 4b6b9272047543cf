# shellcheck shell=bash
# The test of "Restore a backup" in docs/operations/backups.md, for tests/hosts/manager-hosts.
# shellcheck disable=SC2154

has_udp_port() { on "$1" grep -qi ":$(printf %04x 1514) " /proc/net/udp; }
id_of() { awk -v name="$2" '$2 == name { print $1 }' "$(files_of "$1")/var/ossec/etc/client.keys" | grep .; }

# Agent 3 enrolls again under another name, and the cluster gets a further rule file.
change_after_the_backup() {
    run 4 /var/agent-3/bin/agent-auth -m 192.0.2.1 -A later -P "$password"
    restart_agent 3
    script 1 <<'HOST'
muster groups create mistake
muster ruleset pull ruleset
echo '<group name="local,"><rule id="100102" level="5"><match>later</match><description>Later</description></rule></group>' \
    >ruleset/rules/later.xml
muster ruleset push ruleset
HOST
    for host in 1 2 3; do until_true "the rule on host $host" on "$host" test -e /var/ossec/etc/rules/later.xml; done
}

test_restore() {
    say "a restore of a backup that is older than an agent and a rule file"
    # shellcheck disable=SC2034
    local logins=2000 starting_host=3 command commands key
    tune_first_host
    run 1 sed -i 's|<protocol>tcp<|<protocol>tcp,udp<|' "$conf"
    create_from_first_host
    run 3 rm /var/ossec/etc/lists/extra
    for host in 1 2 3; do has_udp_port "$host" || fail "host $host has no UDP port for agents"; done
    enable_responses
    run 1 muster snapshot save /root/backup --unencrypted
    change_after_the_backup
    key=$(on 4 cat /var/agent-3/etc/client.keys)

    lines_written >"$work/counted"
    run 4 sed -i "s/line = 1;/line = $(($(lines_written) + 1));/" /root/write-lines
    run 4 systemd-run --unit writer bash /root/write-lines
    admin_password='' host_command 1 restore /root/backup
    mapfile -t -O 2 commands < <(grep -o 'join muster1\..*' "$work/log")
    for host in 2 3; do
        read -ra command <<<"${commands[host]}"
        host_command "$host" "${command[@]}"
        grep -q 'only on this host: etc/rules/later.xml;' "$work/log" || fail "the plan does not name the rule file"
    done
    expect_alerts $((3 * rate + 9)) 0 # three managers stop, and three agents move up to three times
    run 4 systemctl stop writer

    for host in 1 2 3; do log_in "$host"; done
    expect_voters 3
    expect groups default "$(on 2 muster groups list -o name)"
    expect_same_detection
    expect "key of the later agent" "$key" "$(on 4 cat /var/agent-3/etc/client.keys)"
    make_agent_a_service 3
    run 2 muster agents restart --yes "$(id_of 2 later)"
    enroll 3 newcomer
    until_true "the key of the new agent" id_of 1 newcomer
    expect ids "004 100005" "$(id_of 1 later) $(id_of 1 newcomer)"
    run 1 muster import --ruleset /var/ossec/etc
    until_true "no problems" has_no_problems
}
