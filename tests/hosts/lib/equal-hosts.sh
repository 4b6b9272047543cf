# shellcheck shell=bash
# The tests of docs/operations/configuration-drift.md, for tests/hosts/manager-hosts.
# shellcheck disable=SC2154

conf=/var/ossec/etc/ossec.conf
shown() { sed 's/^/         | /' "$work/log"; }

# Only the first host gets a list, a rule, two active responses, an integration and a receiver of notifications.
tune_first_host() {
    script 1 <<'HOST'
cd /var/ossec
echo 'root:' | install -o wazuh -g wazuh -m 660 /dev/stdin etc/lists/admins
install -o wazuh -g wazuh -m 660 /dev/stdin etc/rules/admins.xml <<'XML'
<group name="local,">
  <rule id="100101" level="12">
    <if_sid>5715</if_sid>
    <list field="user" lookup="match_key">etc/lists/admins</list>
    <description>Login of an administrator</description>
  </rule>
</group>
XML
printf '#!/bin/sh\nhead -n 1 >>/var/log/responses\n' | install -g wazuh -m 750 /dev/stdin active-response/bin/record.sh
printf '#!/bin/sh\ncat "$1" >>/var/ossec/logs/integration-calls\n' | install -g wazuh -m 750 /dev/stdin integrations/custom-record
sed -i 's|<rule_dir>etc/rules</rule_dir>|&\n    <list>etc/lists/admins</list>|' etc/ossec.conf
cat >>etc/ossec.conf <<'XML'
<ossec_config>
  <command><name>record</name><executable>record.sh</executable></command>
  <active-response><command>record</command><location>local</location><rules_id>100101</rules_id></active-response>
  <active-response><command>record</command><location>server</location><rules_id>100101</rules_id></active-response>
  <integration><name>custom-record</name><rule_id>100101</rule_id><alert_format>json</alert_format></integration>
</ossec_config>
XML
cat >/root/settings.toml <<'TOML'
[notify]
node_lost_after = "5s"
mail = { server = "192.0.2.4:25", encryption = "none", from = "muster@example.com", to = ["ops@example.com"] }
TOML
HOST
}

# Machine 4 appends all mail to /var/log/mail.
start_mail_server() {
    script 4 <<'HOST'
cat >/root/smtp <<'SMTP'
printf '220 test\r\n'
while read -r word _; do
    case $word in
    DATA*) printf '354 go on\r\n' && sed -u '/^\.\r$/q' >>/var/log/mail ;;
    QUIT*) printf '221 bye\r\n' && exit ;;
    esac
    printf '250 ok\r\n'
done
SMTP
systemd-run systemd-socket-activate --listen 25 --accept --inetd bash /root/smtp
HOST
}

join_fresh_host() { # number, number of the host with the key of the authority
    local command
    run "$2" env MUSTER_PASSWORD="$admin_password" muster host token
    read -ra command < <(grep -o 'join muster1\..*' "$work/log")
    run "$1" sed -i '/<cluster>/,/<\/cluster>/ s/<disabled>no/<disabled>yes/' "$conf"
    # This manager has a list that the cluster lacks, and is in the middle of its first start.
    if [ "$1" = "${starting_host:-}" ]; then
        run "$1" install -o wazuh -g wazuh -m 660 /dev/null /var/ossec/etc/lists/extra
        run "$1" systemctl start --no-block wazuh-manager
    fi
    host_command "$1" "${command[@]}"
    [ "$1" != "${starting_host:-}" ] || grep -q 'only on this host: etc/lists/extra;' "$work/log" || fail "the plan lacks the list"
    log_in "$1"
}

create_from_first_host() { # options of `muster host init`
    run 1 sed -i '/<cluster>/,/<\/cluster>/ s/<disabled>no/<disabled>yes/' "$conf"
    host_command 1 init --hosts 1 "$@"
    read_password
    log_in 1
    for host in 2 3; do join_fresh_host "$host" 1; done
    start_agents
    run 4 systemctl stop writer
}

is_at_home() { on 4 grep 'Connected to the server' "/var/agent-$1/logs/ossec.log" | tail -n 1 | grep -F "[192.0.2.$1]"; }
# Agent N begins with host N.
expect_same_detection() {
    local host line root
    for host in 1 2 3; do
        is_at_home "$host" >/dev/null || restart_agent "$host"
        until_true "agent $host on its host" is_at_home "$host"
        line="Accepted password for root from 198.51.100.$host port $((++logins)) ssh2" root=$(files_of "$host")
        echo "Jan  1 00:00:00 web sshd[1]: $line" >>"$(files_of 4)/var/log/lines-$host"
        until_true "the alert on host $host" grep "\"level\":12,.*$line" "$root/var/ossec/logs/alerts/alerts.json"
        for file in "$root/var/log/responses" "$(files_of 4)/var/log/responses" "$root/var/ossec/logs/integration-calls"; do
            until_true "the login in $file" grep -q "$line" "$file"
            expect "lines about the login in $file" 1 "$(grep -c "$line" "$file")"
        done
    done
    say "all hosts raised the same alert, responses and integration call"
}

# Follows "Replace a node" in docs/operations/lost-node.md.
replace_host() { # number, number of the host that has or gets the key of the authority
    say "replacement of host $1"
    : >"$(files_of 4)/var/log/mail"
    stop_machine "$1"
    until_true "the notification" grep "Subject: .*node-$1 is unreachable" "$(files_of 4)/var/log/mail"
    if [ ! -e "$(files_of "$2")/etc/muster/ca.key" ]; then
        cp "$work/ca.key" "$(files_of "$2")/root"
        script "$2" <<'HOST'
install -m 640 -g "$(stat -c %G /etc/muster/muster.toml)" ca.key /etc/muster/ca.key
sed -i '/^\[peers\]/a ca_key = "ca.key"' /etc/muster/muster.toml
systemctl restart muster
HOST
        until_true "node $2 ready" on "$2" muster health
    fi
    run "$2" muster cluster remove --yes --discard-events --node "node-$1"
    with_network start_machine "$1" "$base"
    install_manager "$1"
    run "$1" apt-get install -q -y /packages/muster-older.deb
    join_fresh_host "$1" "$2"
    for host in 1 2 3; do log_in "$host"; done
    expect_voters 3
    expect_same_detection
    until_true "no problems" has_no_problems
}

has_problem() { on 1 muster problems --wide | tr -s ' \n' ' ' | grep -- "$1"; }
# Runs commands on host 2, and then the remedy. Without one, it runs the command that the problem names.
expect_problem() { # part of the description, commands, remedy
    local began=$SECONDS advised
    script 2 <<<"$2"
    wait_seconds=120 until_true "the problem '$1'" has_problem "$1"
    say "after $((SECONDS - began)) s: $1"
    # shellcheck disable=SC2016
    advised=$(sed -E 's/.*Run `(sudo )?([^`]*)`.*/\2/; s/ (put-file|assign|remove) /&--yes /' "$work/log")
    script 2 <<<"export MUSTER_PASSWORD='$admin_password'; ${3:-$advised}"
    shown
    wait_seconds=120 until_true "no problems after '$1'" has_no_problems
}

expect_problems() {
    local sync='muster host sync --yes --from node-1' restart='systemctl restart wazuh-manager' response
    response=$(on 1 sha256sum /var/ossec/active-response/bin/record.sh | cut -d' ' -f1)
    expect_problem 'in <ruleset> of ossec.conf' "sed -i /lists.admins/d $conf; $restart" "$sync"
    expect_problem 'the scripts of <integration>' 'echo : >>/var/ossec/integrations/custom-record' "$sync"
    expect_problem 'the scripts of <command>' 'rm /var/ossec/active-response/bin/record.sh' "$sync --accept-script record.sh=$response"
    expect_problem 'in \[notify\] of muster.toml' 'sed -i s/ops@/other@/ /etc/muster/muster.toml; systemctl restart muster' "$sync"
    expect_problem 'the version of Wazuh' 'sed -i.saved s/4.14.[0-9]*/4.14.99/ /var/ossec/VERSION.json' 'mv /var/ossec/VERSION.json{.saved,}'
    expect_problem 'undoes the setup' "sed -i '/<auth>/,/<.auth>/ s/>yes</>no</' $conf" 'muster manager setup --yes'
    expect_problem 'since the manager started' "sed -i s/100101/100102/ $conf" "sed -i s/100102/100101/ $conf"
    expect_problem 'etc/rules/admins.xml was edited' 'sed -i s/Login/Logon/ /var/ossec/etc/rules/admins.xml'
    expect_problem 'agents get their files' 'echo 192.0.2.9 >/var/ossec/etc/shared/default/blocked.txt'
    expect_problem 'has no such group' '/var/ossec/bin/agent_groups -q -a -g web'
    expect_problem 'The groups of agent 002' '/var/ossec/bin/agent_groups -q -a -i 002 -g web'
    run 1 muster agents register retired
    until_true "the key on host 2" grep -q retired "$(files_of 2)/var/ossec/etc/client.keys"
    expect_problem 'removed from client.keys' '/var/ossec/bin/manage_agents -r 004'
}

start_indexer() {
    nsenter --net="$work/network-4" "${INDEXER:?}" 192.0.2.4 >"$work/indexer.log" 2>&1 &
    until_true "the indexer" ask_indexer _cat/health
}
ask_indexer() { nsenter --net="$work/network-4" curl -sSf --noproxy '*' "http://192.0.2.4:9200/$1"; }
has_packages() { # number of documents of agent 001
    ask_indexer 'wazuh-states-inventory-packages-*/_refresh' >/dev/null &&
        ask_indexer 'wazuh-states-inventory-packages-*/_count?q=agent.id:001' | tee /dev/stderr | grep -q "\"count\":$1,"
}
# The agent sends all packages to each host that it moves to.
expect_packages() { # number of the agent's host
    local count
    count=$(on 4 dpkg-query --show | wc -l)
    until_true "packages on host $1" has_all_packages "$1" "$count"
    until_true "$count packages in the index" has_packages "$count"
    say "host $1 and the index have the $count packages of agent 001"
}
has_all_packages() { # number, count
    python3 -c 'import sqlite3, sys; print(*sqlite3.connect(sys.argv[1], uri=True).execute("SELECT count(*) FROM sys_programs").fetchone())' \
        "file:$(files_of "$1")/var/ossec/queue/db/001.db?mode=ro" | grep -x "$2"
}
test_indexer() {
    say "inventory in the indexer, which only the first host knows"
    start_indexer
    run 1 sed -i 's|<indexer>.*</indexer>|<indexer><enabled>yes</enabled><hosts><host>http://192.0.2.4:9200</host></hosts></indexer>|' "$conf"
    create_from_first_host
    run 4 install -d -o wazuh -g wazuh /var/agent-1/queue/syscollector/db
    local only_packages='<os>no</os><hardware>no</hardware><network>no</network><ports>no</ports><processes>no</processes>'
    run 4 sed -i "s|\(syscollector.>\)<disabled>yes</disabled>|\1<disabled>no</disabled><interval>20s</interval>$only_packages|" \
        /var/agent-1/etc/ossec.conf
    restart_agent 1
    expect_packages 1
    run 1 systemctl stop muster
    expect_packages 2
    run 1 systemctl start muster
    run 1 systemctl restart wazuh-manager # the stop has closed the socket for active responses
    await_host 1
    run 4 /var/agent-1/bin/wazuh-control stop
    run 3 muster agents remove --yes 001
    until_true "no packages in the index" has_packages 0

    nsenter --net="$work/network-3" ip route add prohibit 192.0.2.4
    ! on 3 muster manager check >"$work/log" 2>&1 || fail "a host without a way to the indexer passes its check"
    grep -A 1 -E 'indexer|Filebeat' "$work/log" | sed 's/^/         | /'
    nsenter --net="$work/network-3" ip route delete prohibit 192.0.2.4
    await_host 3
}

# The certificate is missing at first, as on a disk that is mounted late.
expect_retried_start() {
    script 3 <<'HOST'
mv /etc/muster/node.pem /root
! systemctl restart muster
HOST
    until_true "exit code 64" on 3 sh -c 'journalctl --unit muster | grep status=64'
    run 3 mv /root/node.pem /etc/muster
    await_host 3
    say "systemd has started the node again after exit code 64"
}

enable_responses() {
    local agent
    for agent in 1 2 3; do
        cp -p "$(files_of 1)/var/ossec/active-response/bin/record.sh" "$(files_of 4)/var/agent-$agent/active-response/bin"
        run 4 sed -i 's|<active-response><disabled>yes|<active-response><disabled>no|' "/var/agent-$agent/etc/ossec.conf"
        restart_agent "$agent"
    done
}

test_replacement() {
    say "a cluster of which only the first host is tuned"
    local logins=1000
    start_mail_server
    tune_first_host
    create_from_first_host --settings /root/settings.toml
    cp "$(files_of 1)/etc/muster/ca.key" "$work"
    enable_responses
    expect_same_detection
    until_true "no problems" has_no_problems
    run 1 muster cluster impact
    shown
    replace_host 3 1
    replace_host 2 1
    replace_host 1 2
    expect_problems
    expect_retried_start
}
