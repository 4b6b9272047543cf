# shellcheck shell=bash
# Runs `muster drill` against a Wazuh cluster, and against the same hosts after their move to muster, for tests/hosts/manager-hosts.
# shellcheck disable=SC2154

# Runs the drill in the network of machine 4, and switches hosts off and on for it. Returns its exit code.
drill_with_power_cut() { # password of the user wazuh, options
    local job order name status=0
    rm -f "$work/orders" "$work/done"
    mkfifo "$work/orders" "$work/done"
    exec 8<>"$work/orders" 9<>"$work/done"
    in_network 4 env MUSTER_PASSWORD="$1" MUSTER_ENROLLMENT_PASSWORD="$password" "$program" drill --yes "${@:2}" \
        --fail "echo switch_off {node} >$work/orders; read -r _ <$work/done" \
        --recover "echo switch_on {node} >$work/orders; read -r _ <$work/done" >"$work/drill" 2>&1 8>&- 9>&- &
    job=$!
    while kill -0 "$job" 2>/dev/null; do
        read -r -t 1 -u 8 order name || continue
        "$order" "${name#manager-}" 8>&- 9>&-
        echo >&9
    done
    wait "$job" || status=$?
    exec 8>&- 9>&-
    sed 's/^/         | /' "$work/drill"
    return "$status"
}

has_no_drill_keys() { ! grep -E '^[0-9]+ muster-drill-' "$work"/machine-[123]/root/var/ossec/etc/client.keys; }

test_drill() {
    local number
    start_wazuh_cluster
    until_true "the API of the master" master_api wazuh:wazuh -X POST /security/user/authenticate
    # The master fails first, so that the published comparison comes from a cluster without an earlier fault.
    for number in 1 2; do
        say "the drill against Wazuh, with a power cut of host $number"
        # Wazuh may pass or fail, but the drill has to reach a verdict.
        drill_with_power_cut wazuh --api 192.0.2.1 --pin-certificate --node "manager-$number" \
            --ca "$(files_of 1)/var/ossec/api/configuration/ssl/server.crt" || grep -q '^FAIL' "$work/drill" || fail "the drill has no verdict"
        grep -q '^Longest interruption' "$work/drill" || fail "the drill has injected no fault"
        until_true "three hosts in the Wazuh cluster" has_workers
        until_true "the removal of the drill's agents on all hosts" has_no_drill_keys
    done

    say "the drill against muster, with a power cut of the host that has the floating address"
    host_command 1 init --floating-address "$floating"
    read_tokens
    read_password
    for number in 2 3; do host_command "$number" join "${tokens[number]}"; done
    cp "$(files_of 1)/etc/muster/ca.pem" "$work/ca.pem"
    drill_with_power_cut "$admin_password" --api 192.0.2.1 --ca "$work/ca.pem" || fail "the drill fails"
}
