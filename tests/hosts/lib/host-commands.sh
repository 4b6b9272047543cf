# shellcheck shell=bash
# The tests of `muster host`, for tests/hosts/manager-hosts.
# shellcheck disable=SC2154

# Runs `muster host` without questions, and shows what it prints.
host_command() { # number, arguments
    local began=$SECONDS
    run "$1" env MUSTER_PASSWORD="${admin_password:-}" muster host "${@:2}" --yes
    sed 's/^/         | /' "$work/log"
    say "muster host $2 on host $1 took $((SECONDS - began)) s"
}
read_tokens() { mapfile -t -O 2 tokens < <(grep -o 'muster1\..*' "$work/log"); }
read_password() { admin_password=$(on 1 sed -n 's/^wazuh = "\(.*\)"$/\1/p' /var/lib/muster/passwords.toml); }
log_in() { # number
    on "$1" install -m 600 /dev/stdin /root/admin-password <<<"$admin_password"
    run "$1" muster login "192.0.2.$1" --ca /etc/muster/ca.pem --password-file /root/admin-password
}
expect_voters() { expect voters "$1" "$(on 1 muster cluster status -o json | grep -c '"voter": true')"; }

# Wazuh's installation assistant changes both default passwords on the master.
change_api_passwords() {
    admin_password='Admin.Passw0rd'
    on 1 install -m 600 /dev/stdin /root/wui-password <<<'Dashboard.Passw0rd'
    until_true "the API of the master" master_api wazuh:wazuh -X POST /security/user/authenticate?raw=true
    local bearer
    bearer=$(cat "$work/log")
    for user in "2 Dashboard.Passw0rd" "1 $admin_password"; do
        master_api '' --oauth2-bearer "$bearer" -X PUT --json "{\"password\": \"${user#* }\"}" "/security/users/${user% *}" >"$work/log"
    done
}
master_api() { # user and password, options of curl, path
    nsenter --net="$work/network-1" curl -sSfk --noproxy '*' ${1:+--user "$1"} "${@:2:$#-2}" "https://127.0.0.1:55000${!#}"
}
expect_dashboard_login() {
    until_true "the login of the dashboard" master_api wazuh-wui:Dashboard.Passw0rd -X POST /security/user/authenticate
}

move_to_muster() {
    change_api_passwords
    say "move to muster"
    local began=$SECONDS
    host_command 1 init --manager-password-file /root/wui-password
    read_tokens
    for number in 2 3; do host_command "$number" join "${tokens[number]}"; done
    say "three commands took $((SECONDS - began)) s"
    [ $((SECONDS - began)) -lt 300 ] || fail "the move takes more than five minutes"
    for number in 1 2 3; do log_in "$number"; done
    expect_voters 3
    expect_dashboard_login
    # Each host stops remoted once, with up to three agents. The analysis daemon loses what it has read by then.
    expect_alerts $((9 * rate)) 0
}

# Machine 4 plays a further host.
is_refused() { # token, reason
    ! on 4 muster host join --dry-run "$1" >"$work/refusal" 2>&1 && grep "$2" "$work/refusal"
}
is_audited() { on 1 muster audit --wide | grep "join token, but was refused.*$1"; }
refuse_tokens() {
    say "used, expired and forged tokens"
    run 4 apt-get install -q -y /packages/muster-older.deb
    expect_refusal() {
        until_true "refusal: $2" is_refused "$@"
        until_true "audit record: $2" is_audited "$2"
        sed 's/^/         | /' "$work/refusal" "$work/log"
    }
    expect_refusal "${tokens[2]}" 'already used'
    expect_refusal "${tokens[2]:0:73}$(printf %032d 0)@192.0.2.1:55000" 'not valid'
    run 1 muster host token --lifetime 1s --password-file /root/admin-password
    expect_refusal "$(grep -o 'muster1\..*' "$work/log")" expired
    expect "files after the refusals" "" "$(on 4 find /etc/muster /var/lib/muster -mindepth 1)"
}

# Enrolls an agent that never connects, with the programs of agent 1.
enroll() { # host, name
    script 4 <<AGENT
mkdir -p /var/spare/{bin,etc,logs,tmp,var/run} && cd /var/agent-1
cp -a --parents bin/agent-auth lib etc/{ossec,internal_options}.conf /var/spare
install -g wazuh -m 640 /dev/null /var/spare/etc/client.keys
/var/spare/bin/agent-auth -m 192.0.2.$1 -A $2 -P $password
AGENT
}

return_to_wazuh() {
    say "return to Wazuh, with a new agent and a new group"
    enroll 2 latecomer
    script 1 <<'HOST'
echo '<agent_config><labels><label key="from">muster</label></labels></agent_config>' >agent.conf
muster groups create later
muster groups configure later agent.conf
HOST
    ! on 1 env MUSTER_PASSWORD="$admin_password" muster host leave --yes >"$work/log" 2>&1 || fail "the master has left first"
    for number in 3 2 1; do host_command "$number" leave; done
    until_true "three hosts in the Wazuh cluster" has_workers
    expect_dashboard_login
    run 1 sh -c '/var/ossec/bin/agent_control -l | grep latecomer'
    for number in 1 2 3; do
        until_true "the new group on host $number" on "$number" grep muster /var/ossec/etc/shared/later/merged.mg
    done
    enroll 1 after-muster
    expect_alerts $((3 * rate)) 0
}

test_fresh() {
    say "a new cluster beside managers that have never run"
    for number in 1 2 3; do run "$number" sed -i '/<cluster>/,/<\/cluster>/ s/<disabled>no/<disabled>yes/' /var/ossec/etc/ossec.conf; done
    host_command 1 init
    read_tokens
    for number in 2 3; do host_command "$number" join "${tokens[number]}"; done
    read_password
    log_in 1
    expect_voters 3
    start_agents
    until_true "no problems" has_no_problems
    say "host 2 leaves and joins again"
    host_command 2 leave --no-start
    expect "manager" "inactive disabled" "$(property 2 ActiveState wazuh-manager) $(property 2 UnitFileState wazuh-manager)"
    run 1 muster host token
    read_tokens
    host_command 2 join "${tokens[2]}"
    expect_voters 3
    expect_alerts "$rate" 0
}

# Kills a command as soon as a file exists, or as soon as it has printed a text.
kill_at() { # number, path or text, arguments
    local output=$work/interrupted files job process
    files=$(files_of "$1")
    : >"$output"
    on "$1" env MUSTER_PASSWORD="${admin_password:-}" muster host "${@:3}" --yes >"$output" 2>&1 &
    job=$!
    until process=$(pgrep --ns "$(systemd_of "$1")" --nslist pid --oldest --full '^muster host'); do
        kill -0 "$job" || fail "muster host $3 has ended: $(cat "$output")"
    done
    until [[ -e $files$2 || $(<"$output") == *"$2"* ]]; do
        kill -0 "$job" || fail "muster host $3 has ended before '$2': $(cat "$output")"
        sleep 0.005
    done
    kill -KILL "$process"
    ! wait "$job" 2>/dev/null || fail "muster host $3 was not interrupted at '$2'"
}
# Kills one run of a command at each of the points, and then lets it finish.
interrupt() { # number, points separated by |, arguments
    local point points
    IFS='|' read -ra points <<<"$2"
    for point in "${points[@]}"; do kill_at "$1" "$point" "${@:3}"; done
    run "$1" env MUSTER_PASSWORD="${admin_password:-}" muster host "${@:3}" --yes
    say "$3 was killed at '$2', and the repeat finished"
}

test_interruptions() {
    local cutover='Setting up|/var/ossec/backup/muster-setup/changes.json|Starting muster|Starting the Wazuh' round
    local of_init=(/etc/muster/ca.key /var/lib/muster/raft 'Creating the cluster' Importing 'Stopping the Wazuh' "$cutover|Waiting for")
    local of_join=(/etc/muster/node.key 'Requesting the' /var/lib/muster/raft 'Catching up' 'Stopping the Wazuh'
        "$cutover|can become a voter")
    local of_leave=(Exporting 'Stopping muster' 'Stopping the Wazuh' Restoring 'Starting the Wazuh')
    on 1 cat /var/ossec/etc/{ossec.conf,client.keys} >"$work/before"
    for round in "${!of_init[@]}"; do
        interrupt 1 "${of_init[round]}" init
        read_tokens
        # The first `leave` hands a new password to the operator, and each later `init` imports that password.
        if [ "$round" = 0 ]; then read_password; else admin_password=$(on 1 cat /var/ossec/api/configuration/security/wazuh.password); fi
        log_in 1
        # Only the third host gets a vote.
        [ "$round" != 5 ] || host_command 3 join "${tokens[3]}"
        interrupt 2 "${of_join[round]}" join "${tokens[2]}"
        expect_voters $((round == 5 ? 3 : 1))
        expect "agents" 3 "$(on 1 muster agents list | grep -c agent-)"
        until_true "alerts of all agents" has_alerts_after "$(lines_written)"
        [ "$round" != 5 ] || interrupt 3 'Removing the node' leave
        interrupt 2 "${of_leave[round % 5]}" leave
        interrupt 1 "${of_leave[(round + 2) % 5]}" leave
        on 1 cat /var/ossec/etc/{ossec.conf,client.keys} | diff "$work/before" - >"$work/log" || fail "the master has changed"
    done
    until_true "three hosts in the Wazuh cluster" has_workers
}
