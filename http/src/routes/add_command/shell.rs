//! The command for Linux and macOS.
//!
//! It is a here-document, so its values are neither in the list of processes nor in the log of `sudo`. It has no tabs,
//! which a terminal would complete.

use super::setup::{
    CLIENT_SETTINGS, NO_ENROLLMENT, NOT_ENROLLED, OTHER_PRODUCT, PACKAGES, Password, RECEIVE_TIMEOUT, RETRIES, Setup,
    UNUSUAL_CONFIGURATION,
};

/// Defines the function of [`Setup::identity`]. It ignores comments in `ossec.conf`, and removes blanks from a value, so
/// that the shell can split `$identity` into words.
const IDENTIFY: &str = r#"identity='' kept=''
identify() {
  value=${3:-$(awk -v tag="<$2>" '{ text = text $0 } END { count = split(text, parts, "-->")
    for (i = 1; i <= count; i++) { sub(/<[!]--.*/, "", parts[i]); plain = plain parts[i] }
    gsub(/[ \t\r]/, "", plain); if (sub(".*<enrollment>.*" tag, "", plain)) { sub(/<.*/, "", plain); print plain } }' "$conf")}
  [ -z "$value" ] || identity="$identity -$1 $value" kept="$kept<$2>$value</$2>"
  [ "$value" = "$3" ] || echo "Using <$2> of ossec.conf: $value"
}"#;

/// Systems with a POSIX shell.
#[derive(Clone, Copy)]
pub(super) enum Unix {
    Debian,
    Rhel,
    MacOs,
}

/// Returns the command. The shell reads the whole block before it runs, so no program can take a part as its input.
pub(super) fn command(setup: &Setup<'_>, system: Unix) -> String {
    let home = if matches!(system, Unix::MacOs) { "/Library/Ossec" } else { "/var/ossec" };
    let (install, start) = (install(system, &setup.version), start(system));
    let (password, enroll) = (password(setup.password), enroll(setup));
    let servers =
        setup.servers.iter().map(|server| format!("{} {} {}", quote(&server.address), server.port, server.protocol));
    let servers = servers.collect::<Vec<_>>().join(" ");
    let identity = setup.identity(quote);
    let settings = CLIENT_SETTINGS.map(quote).join(" ");
    format!(
        r#"$([ "$(id -u)" = 0 ] || echo sudo) sh <<'END_OF_COMMAND'
{{
set -euf
fail() {{ echo "$1" >&2; exit 1; }}
home=${{WAZUH_HOME:-{home}}} work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
conf=$home/etc/ossec.conf options=$home/etc/local_internal_options.conf
# Install the agent, unless the machine has one.
if [ ! -e "$conf" ]; then
{install}
fi
[ -x "$home/bin/wazuh-agentd" ] && [ -x "$home/bin/agent-auth" ] || fail '{OTHER_PRODUCT}'
# Keep the name and the groups in ossec.conf, unless this command sets them.
{IDENTIFY}
{identity}
# Prepare the settings: all nodes in a random order, and a quick failover.
printf '    <server><address>%s</address><port>%s</port><protocol>%s</protocol>{RETRIES}</server>\n' \
  {servers} | sort -R >"$work/client"
printf '    %s\n' {settings} "{NO_ENROLLMENT}$kept</enrollment>" >>"$work/client"
sed -E -e '/<(server|enrollment)>.*<\/(server|enrollment)>/d' -e '/<(server|enrollment)>/,/<\/(server|enrollment)>/d' \
  -e '/<(notify_time|time-reconnect)>/d' -e "/<client>/r $work/client" "$conf" >"$work/conf"
grep -q '<max_retries>' "$work/conf" && grep -q '</client>' "$work/conf" || fail '{UNUSUAL_CONFIGURATION}'
# Enroll at the first node that responds.
{password}{enroll}
# Apply the settings, and start the agent.
cp -p "$conf" "$conf.before-muster"
cat "$work/conf" >"$conf"
grep -qs '^agent.recv_timeout=' "$options" || printf '\n%s\n' '{RECEIVE_TIMEOUT}' >>"$options"
{start}
}} </dev/null
END_OF_COMMAND
"#
    )
}

/// Returns a word that the shell reads as exactly this text.
fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

fn install(system: Unix, version: &str) -> String {
    let (file, path, install) = match system {
        Unix::Debian => (
            "agent.deb",
            format!("apt/pool/main/w/wazuh-agent/wazuh-agent_{version}-1_$(dpkg --print-architecture).deb"),
            "apt-get install -y --no-remove",
        ),
        Unix::Rhel => ("agent.rpm", format!("yum/wazuh-agent-{version}-1.$(uname -m).rpm"), "rpm -i"),
        Unix::MacOs => (
            "agent.pkg",
            format!("macos/wazuh-agent-{version}-1.$(uname -m | sed s/x86_64/intel64/).pkg"),
            "installer -target / -pkg",
        ),
    };
    format!("  curl -fsSL -o \"$work/{file}\" \"{PACKAGES}/{path}\"\n  {install} \"$work/{file}\"")
}

/// Returns the lines that give the password to `agent-auth`. Its file has the earlier content when the command ends.
fn password(password: Password<'_>) -> String {
    const WRITE: &str = r#"  [ ! -e "$pass" ] || mv "$pass" "$work/pass"
  trap 'rm -f "$pass"; [ ! -e "$work/pass" ] || mv "$work/pass" "$pass"; rm -rf "$work"' EXIT
  (umask 077; printf '%s\n' "$password" >"$pass")"#;
    const PROMPT: &str = r#"  (: </dev/tty) 2>/dev/null || fail "Write the enrollment password to $pass, and run the command again."
  printf 'Enrollment password: ' >/dev/tty
  stty -echo </dev/tty; IFS= read -r password </dev/tty || password=; stty echo </dev/tty; echo >/dev/tty"#;
    const FILE: &str = "pass=$home/etc/authd.pass";
    match password {
        Password::NotNeeded => String::new(),
        Password::Prompt => format!("{FILE}\nif [ ! -s \"$pass\" ]; then\n{PROMPT}\n{WRITE}\nfi\n"),
        Password::Included(text) => {
            format!("{FILE} password={}\n{}\n", quote(text), WRITE.trim_start().replace("\n  ", "\n"))
        }
    }
}

fn enroll(setup: &Setup<'_>) -> String {
    let (authorities, servers) = setup.enrollment();
    let (mut text, mut options) = (String::new(), String::from(" $identity"));
    if setup.needs_certificate {
        text += "own=$home/etc/sslagent\n[ -s \"$own.cert\" ] || fail \"Copy the certificate and the key of the agent to \
                 $own.cert and $own.key, and run the command again.\"\n";
        options += r#" -x "$own.cert" -k "$own.key""#;
    }
    for (number, pem) in authorities.into_iter().enumerate() {
        text += &format!("printf '%s\\n' {} >\"$work/ca{number}.pem\"\n", quote(pem));
    }
    text += &format!("enroll() {{ \"$home/bin/agent-auth\"{options} \"$@\"; }}\n");
    for (server, authority) in servers {
        let check = authority.map(|number| format!(" -v \"$work/ca{number}.pem\"")).unwrap_or_default();
        text += &format!("enroll -m {} -p {}{check} ||\n  ", quote(&server.address), server.enrollment_port);
    }
    format!("{text}fail '{NOT_ENROLLED}'")
}

fn start(system: Unix) -> &'static str {
    match system {
        Unix::MacOs => {
            r#"launchctl bootstrap system /Library/LaunchDaemons/com.wazuh.agent.plist 2>/dev/null || "$home/bin/wazuh-control" restart"#
        }
        Unix::Debian | Unix::Rhel => {
            r#"if systemctl daemon-reload 2>/dev/null; then systemctl enable wazuh-agent; systemctl restart wazuh-agent
else "$home/bin/wazuh-control" restart; fi"#
        }
    }
}
