//! The command for Windows PowerShell 5.1 and later.
//!
//! It is one block without empty lines, so a console runs it only when it is complete, and an error ends all of it.

use super::setup::{
    CLIENT_SETTINGS, NO_ENROLLMENT, NOT_ENROLLED, OTHER_PRODUCT, PACKAGES, Password, RECEIVE_TIMEOUT, RETRIES, Setup,
    UNUSUAL_CONFIGURATION,
};

/// Defines the function of [`Setup::identity`]. It ignores comments in `ossec.conf`.
const IDENTIFY: &str = r#"  $identity = [Collections.Generic.List[string]]::new(); $kept = [Collections.Generic.List[string]]::new()
  function identify($option, $tag, $value) {
    $plain = [IO.File]::ReadAllText($conf) -replace '(?s)<!--.*?-->|\s'
    if (-not $value -and $plain -match "<enrollment>.*<$tag>([^<]+)") { $value = $Matches[1]; "Using <$tag> of ossec.conf: $value" }
    if ($value) { $identity.Add("-$option"); $identity.Add($value); $kept.Add("<$tag>$value</$tag>") }
  }"#;

/// Returns the command.
pub(super) fn command(setup: &Setup<'_>) -> String {
    let (version, password, enroll) = (&setup.version, password(setup.password), enroll(setup));
    let servers = setup.servers.iter().map(|server| {
        let (address, port, protocol) = (&server.address, server.port, server.protocol);
        quote(&format!("<address>{address}</address><port>{port}</port><protocol>{protocol}</protocol>"))
    });
    let servers = servers.collect::<Vec<_>>().join(",\n    ");
    let identity = setup.identity(quote);
    let settings = CLIENT_SETTINGS.map(quote).join(", ");
    format!(
        r#"& {{
$ErrorActionPreference = 'Stop'; $ProgressPreference = 'SilentlyContinue'
$programs = if (${{env:ProgramFiles(x86)}}) {{ ${{env:ProgramFiles(x86)}} }} else {{ $env:ProgramFiles }}
$dir = "$programs/ossec-agent"; $conf = "$dir/ossec.conf"; $options = "$dir/local_internal_options.conf"
$pass = "$dir/authd.pass"; $hasPassword = $false
$work = (New-Item -ItemType Directory (Join-Path ([IO.Path]::GetTempPath()) ([Guid]::NewGuid()))).FullName
try {{
  # Install the agent, unless the machine has one.
  if (-not (Test-Path "$dir/wazuh-agent.exe")) {{
    [Net.ServicePointManager]::SecurityProtocol = [Net.ServicePointManager]::SecurityProtocol -bor 'Tls12'
    $package = Join-Path $work 'agent.msi'
    Invoke-WebRequest -UseBasicParsing -OutFile $package '{PACKAGES}/windows/wazuh-agent-{version}-1.msi'
    $code = (Start-Process msiexec.exe "/i `"$package`" /q" -Wait -PassThru).ExitCode
    if ($code -notin 0, 3010) {{ throw "The installation failed with code $code. It needs an administrator." }}
  }}
  if (-not (Test-Path "$dir/agent-auth.exe")) {{ throw '{OTHER_PRODUCT}' }}
  # Keep the name and the groups in ossec.conf, unless this command sets them.
{IDENTIFY}
  {identity}
  # Prepare the settings: all nodes in a random order, and a quick failover.
  $servers = {servers}
  $client = @($servers | Sort-Object {{ Get-Random }} | ForEach-Object {{ "<server>$_{RETRIES}</server>" }})
  $client += {settings}, "{NO_ENROLLMENT}$(-join $kept)</enrollment>"
  $text = [IO.File]::ReadAllText($conf) -replace '(?s)\s*<(server|enrollment|notify_time|time-reconnect)>.*?</\1>'
  if ($text -notmatch '(?s)<client>.*</client>') {{ throw '{UNUSUAL_CONFIGURATION}' }}
  $text = $text.Replace('<client>', (@('<client>') + $client) -join "`r`n    ")
  # Enroll at the first node that responds.
{password}{enroll}
  # Apply the settings, and start the agent.
  Copy-Item $conf "$conf.before-muster"
  Get-Acl $conf | Set-Acl "$conf.before-muster"
  [IO.File]::WriteAllText($conf, $text)
  if (-not (Select-String -Quiet '^agent.recv_timeout=' $options)) {{ [IO.File]::AppendAllText($options, "`r`n{RECEIVE_TIMEOUT}`r`n") }}
  Restart-Service WazuhSvc
}} finally {{
  if ($hasPassword) {{ Remove-Item $pass; if (Test-Path "$pass.old") {{ Move-Item "$pass.old" $pass }} }}
  Remove-Item -Recurse $work
}}
}}
"#
    )
}

/// Returns a string that PowerShell reads as exactly this text. It takes typographic quotes for quotes too.
fn quote(text: &str) -> String {
    let mut quoted = String::from("'");
    for character in text.chars() {
        if matches!(character, '\'' | '\u{2018}'..='\u{201b}') {
            quoted.push(character);
        }
        quoted.push(character);
    }
    quoted + "'"
}

/// Returns the lines that give the password to `agent-auth`. Only administrators can read its file.
fn password(password: Password<'_>) -> String {
    let (condition, value) = match password {
        Password::NotNeeded => return String::new(),
        Password::Prompt => (
            "-not (Test-Path $pass)",
            "[Net.NetworkCredential]::new('', (Read-Host 'Enrollment password' -AsSecureString)).Password".to_owned(),
        ),
        Password::Included(text) => ("$true", quote(text)),
    };
    format!(
        r#"  if ({condition}) {{
    $password = {value}
    if (Test-Path $pass) {{ Move-Item -Force $pass "$pass.old" }}
    $file = (New-Item $pass -ItemType File).FullName; $hasPassword = $true
    $null = icacls $file /inheritance:r /grant:r '*S-1-5-32-544:F'
    [IO.File]::WriteAllText($file, "$password`n")
  }}
"#
    )
}

fn enroll(setup: &Setup<'_>) -> String {
    let (authorities, servers) = setup.enrollment();
    let (mut text, mut options) = (String::new(), String::from(" @identity"));
    if setup.needs_certificate {
        text += "  $own = \"$dir/sslagent\"\n  if (-not (Test-Path \"$own.cert\")) { throw \"Copy the certificate and the key \
                 of the agent to $own.cert and $own.key, and run the command again.\" }\n";
        options += r#" -x "$own.cert" -k "$own.key""#;
    }
    for (number, pem) in authorities.into_iter().enumerate() {
        text += &format!("  [IO.File]::WriteAllText(\"$work/ca{number}.pem\", {})\n", quote(pem));
    }
    // The agent logs to standard error, which a remote session takes for a failure.
    text += &format!(
        "  $enroll = {{ $ErrorActionPreference = 'Continue'; & \"$dir/agent-auth.exe\"{options} @args | Out-Host; \
         $LASTEXITCODE -eq 0 }}\n"
    );
    let attempts = servers.into_iter().map(|(server, authority)| {
        let check = authority.map(|number| format!(" '-v' \"$work/ca{number}.pem\"")).unwrap_or_default();
        format!("(& $enroll '-m' {} '-p' {}{check})", quote(&server.address), server.enrollment_port)
    });
    let attempts = attempts.collect::<Vec<_>>().join(" -or\n    ");
    format!("{text}  if (-not ({attempts})) {{ throw '{NOT_ENROLLED}' }}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_kinds_of_single_quotes_are_doubled() {
        assert_eq!(quote("a'b\u{2019}c $d `e\""), "'a''b\u{2019}\u{2019}c $d `e\"'");
    }
}
