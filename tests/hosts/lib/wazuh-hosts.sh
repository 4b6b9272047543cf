# shellcheck shell=bash
# A real Wazuh cluster and three agents that send numbered log lines, for tests/hosts/manager-hosts.
# shellcheck disable=SC2154

password=enrollment-test
cluster_key=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
no_scans='<rootcheck><disabled>yes</disabled></rootcheck>
  <syscheck><disabled>yes</disabled></syscheck>
  <sca><enabled>no</enabled></sca>
  <wodle name="syscollector"><disabled>yes</disabled></wodle>'

say() { echo "$(date +%T) $*"; }
run() { # number, command
    on "$@" >"$work/log" 2>&1 || fail "machine $1: failed: ${*:2}"
}
script() { # number; reads the commands from the input
    run "$1" bash -euxc "cd; $(cat)" </dev/null
}
files_of() { echo "$work/machine-$1/root"; }

with_network() { # start_machine or reboot_machine, number, further arguments
    "$@" --network-namespace-path="$work/network-$2" --capability=CAP_NET_ADMIN --bind-ro="$work/packages:/packages"
}
connect_machines() {
    ip link add name hosts up type bridge
    for number in 1 2 3 4; do connect_machine "$number"; done
}
connect_machine() { # number
    touch "$work/network-$1"
    unshare --net="$work/network-$1" ip link set lo up
    ip link add "host-$1" up master hosts type veth peer name eth0 netns "$work/network-$1"
    nsenter --net="$work/network-$1" sh -ec "ip address add 192.0.2.$1/24 dev eth0; ip link set eth0 up"
    nsenter --net="$work/network-$1" ip route add default dev eth0
    # /proc/sys is read-only in a container.
    nsenter --net="$work/network-$1" sysctl --quiet net.ipv4.ip_local_reserved_ports=55000-55001 net.ipv4.tcp_syn_retries=2
}
start_machines() {
    for number in 1 2 3 4; do with_network start_machine "$number" "$base"; done
    say "installation of the managers"
    for number in "${managers[@]}"; do install_manager "$number"; done
    for number in 1 2 3; do run "$number" apt-get install -q -y /packages/muster-older.deb; done
}

# The manager scans nothing, downloads nothing and has no active responses.
install_manager() { # number
    local number=$1 lists root type
    run "$number" apt-get install -q -y /packages/manager-older.deb
    root=$(files_of "$number")
    lists=$(grep '<list>' "$root/var/ossec/etc/ossec.conf")
    type=worker
    [ "$number" != 1 ] || type=master
    cat >"$root/var/ossec/etc/ossec.conf" <<XML
<ossec_config>
  <global>
    <jsonout_output>yes</jsonout_output>
    <email_notification>no</email_notification>
    <update_check>no</update_check>
  </global>
  <remote>
    <connection>secure</connection>
    <protocol>tcp</protocol>
  </remote>
  <auth>
    <disabled>no</disabled>
    <use_password>yes</use_password>
  </auth>
  <cluster>
    <name>wazuh</name>
    <node_name>manager-$number</node_name>
    <node_type>$type</node_type>
    <key>$cluster_key</key>
    <bind_addr>0.0.0.0</bind_addr>
    <nodes><node>192.0.2.1</node></nodes>
    <disabled>no</disabled>
  </cluster>
  $no_scans
  <vulnerability-detection><enabled>no</enabled></vulnerability-detection>
  <indexer><enabled>no</enabled></indexer>
  <rule_test><enabled>yes</enabled><threads>1</threads></rule_test>
  <ruleset>
    <decoder_dir>ruleset/decoders</decoder_dir>
    <rule_dir>ruleset/rules</rule_dir>
    <rule_exclude>0215-policy_rules.xml</rule_exclude>
$lists
    <decoder_dir>etc/decoders</decoder_dir>
    <rule_dir>etc/rules</rule_dir>
  </ruleset>
</ossec_config>
XML
    # The package has this file too, so each upgrade replaces the rule for a while.
    cat >"$root/var/ossec/etc/rules/local_rules.xml" <<'XML'
<group name="local,">
  <rule id="100100" level="5">
    <match>numbered-line</match>
    <description>Numbered line</description>
  </rule>
</group>
XML
    script "$number" <<HOST
echo $password | install -g wazuh -m 640 /dev/stdin /var/ossec/etc/authd.pass
echo monitord.compress=0 >>/var/ossec/etc/local_internal_options.conf # the test may run past midnight
mkdir /etc/systemd/system/wazuh-manager.service.d
printf '[Service]\nTimeoutSec=5min\n' >/etc/systemd/system/wazuh-manager.service.d/busy-machine.conf
systemctl daemon-reload
HOST
}
start_wazuh_cluster() {
    say "a Wazuh cluster"
    for number in "${managers[@]}"; do run "$number" systemctl enable --now --no-block wazuh-manager; done
    until_true "all hosts in the Wazuh cluster" has_workers
}
has_workers() {
    for host in "${managers[@]}"; do [ "$(property "$host" ActiveState wazuh-manager)" = active ] || return; done
    [ "$(on 1 /var/ossec/bin/cluster_control -l | grep -c worker)" = $((${#managers[@]} - 1)) ]
}

# Agent N has the settings of deploy/agent-ossec.conf, and begins with host N.
tuned_client() { # number of the agent
    sed "s/192.0.2.1</192.0.2.$1</; t; s/192.0.2.2</192.0.2.$(($1 % 3 + 1))</; t
        s/192.0.2.3</192.0.2.$((($1 + 1) % 3 + 1))</" deploy/agent-ossec.conf
    printf 'agent.recv_timeout=5\nlogcollector.loop_timeout=1\n' >"$(files_of 4)/var/agent-$1/etc/local_internal_options.conf"
}
# The lines of agent 3 end with `padding`.
start_agents() { # function that prints the <client> settings of an agent; default: tuned_client
    say "three agents"
    local home
    run 4 useradd --system --user-group wazuh
    for number in 1 2 3; do
        home=/var/agent-$number
        mkdir "$(files_of 4)$home"
        tar -c -C "$agent" --exclude='./etc/client.keys' --exclude='./queue/*/*' --exclude='./var/run/*' . | run 4 tar -x -C "$home"
        {
            "${1:-tuned_client}" "$number"
            echo "<ossec_config>$no_scans<active-response><disabled>yes</disabled></active-response>"
            echo "<localfile><log_format>syslog</log_format><location>/var/log/lines-$number</location></localfile></ossec_config>"
        } >"$(files_of 4)$home/etc/ossec.conf"
        script 4 <<AGENT
install -g wazuh -m 640 /dev/null $home/etc/client.keys
touch /var/log/lines-$number
$home/bin/agent-auth -m 192.0.2.1 -A agent-$number -P $password
AGENT
    done
    for number in "${managers[@]}"; do
        until_true "keys on host $number" grep -q agent-3 "$(files_of "$number")/var/ossec/etc/client.keys"
    done
    for number in 1 2 3; do restart_agent "$number"; done
    cat >"$(files_of 4)/root/write-lines" <<WRITER
ends[3]='${padding:-}'
for ((line = 1; ; line++)); do
    for agent in 1 2 3; do echo "numbered-line \$agent-\$line\${ends[agent]}" >>/var/log/lines-\$agent; done
    ((line % $rate)) || sleep 1
done
WRITER
    run 4 systemd-run --unit writer bash /root/write-lines
    until_true "alerts of all agents" has_alerts_after 0
    lines_written >"$work/counted"
}
# A new log collector skips the lines that were written before it opened its file, so this waits for it.
restart_with() { # number of the agent, command that restarts it
    local log
    log=$(files_of 4)/var/agent-$1/logs/ossec.log
    : >"$log"
    "${@:2}"
    until_true "agent $1 reads its file" grep -q 'Analyzing file' "$log"
}
restart_agent() { # number
    restart_with "$1" run 4 systemd-run --wait --property KillMode=process "/var/agent-$1/bin/wazuh-control" restart
}
# With systemd, an agent restarts only as the service wazuh-agent.
make_agent_a_service() { # number
    script 4 <<HOST
printf '[Service]\nType=forking\nRemainAfterExit=yes\nKillMode=process\n' >/etc/systemd/system/wazuh-agent.service
printf 'Exec%s=/var/agent-$1/bin/wazuh-control %s\n' Start start Stop stop >>/etc/systemd/system/wazuh-agent.service
systemctl daemon-reload && systemctl start wazuh-agent
HOST
}
# An agent begins with its own host after a restart. It skips lines that are written meanwhile, so the writer pauses.
bring_agent_to() { # number
    ! has_agents "$1" || return 0
    run 4 systemctl kill --signal STOP writer
    until_true "alerts of all agents" has_alerts_after $(($(lines_written) - 1))
    restart_agent "$1"
    run 4 systemctl kill --signal CONT writer
    until_true "an agent on host $1" has_agents "$1"
}

lines_written() { wc -l <"$(files_of 4)/var/log/lines-3"; }
alerts() { # prints agent and line of each alert
    grep -aho '"full_log":"numbered-line .-[0-9]*[" ]' "$work"/machine-[123]/root/var/ossec/logs/alerts/*/*/*.json | awk -F '[-" ]' '{ print $6, $7 }'
}
has_alerts_after() { # line
    [ "$(alerts | awk -v line="$1" '$2 > line { print $1 }' | sort -u | wc -l)" = 3 ]
}
# Counts the alerts for the lines since the last call. Events that wait on a host can come later than newer ones of the same agent.
# An agent drops the line that it sends while it closes a connection, also with remoted. So each move of an agent may lose one.
expect_alerts() { # most lost lines, most doubled lines
    local first last
    first=$(($(cat "$work/counted") + 1))
    last=$(lines_written)
    until_true "alerts of all agents" has_alerts_after "$last"
    until_true "at most $1 lost and $2 doubled lines" count_alerts "$first" "$last" "$1" "$2"
    sed 's/^/         /' "$work/log"
    echo "$last" >"$work/counted"
}
count_alerts() { # first line, last line, most lost lines, most doubled lines
    alerts | awk -v first="$1" -v last="$2" -v most_lost="$3" -v most_doubled="$4" '
        $2 >= first && $2 <= last { alerts++; if (seen[$1, $2]++) doubled++ }
        END {
            lines = 3 * (last - first + 1)
            lost = lines - alerts + doubled
            printf "%d lines, %d alerts, %d lost, %d doubled\n", lines, alerts, lost, doubled
            for (agent = 1; agent <= 3; agent++) for (line = first; line <= last; line++) {
                if ((agent, line) in seen) continue
                for (from = line; line < last && !((agent, line + 1) in seen);) line++
                printf "  agent %d lost lines %d to %d\n", agent, from, line
            }
            exit lost > most_lost || doubled > most_doubled
        }'
}

await_host() { # number
    until_true "node $1 ready" on "$1" muster health
    until_true "muster manager check on host $1" on "$1" muster manager check
}
has_no_problems() {
    local problems
    problems=$(on 1 muster problems -o name) || return
    [ -z "$problems" ] || { on 1 muster problems --wide; false; }
}
agents_of() { on 1 muster agents list --status active --node "$1" -o name | wc -l; }
has_agents() { [ "$(agents_of "$1")" -gt 0 ]; }
busiest_host() { for host in 1 2 3; do echo "$(agents_of $host) $host"; done | sort -n | tail -n 1 | cut -d' ' -f2; }
