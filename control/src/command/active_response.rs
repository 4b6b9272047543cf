//! Active responses: programs that agents run on request.

use minicbor::{Decode, Encode};

use crate::base::{AlertText, ArgumentText, Refusal, ResponseName, levels};

// Results of log entries depend on these lists. To change one, add a feature level.

/// Programs that agents of Wazuh 5.x have (`docs/internals/agent-protocol-5.md`, section 6.3).
const SHIPPED: [&str; 2] = [BLOCK_IP, "disable-account"];

/// Program with which Wazuh 5.x agents block an address.
const BLOCK_IP: &str = "block-ip";

/// Programs with which 4.x agents block an address, without file extensions. Wazuh 5.x agents do not have these programs.
const ADDRESS_BLOCKERS: [&str; 8] =
    ["firewall-drop", "firewalld-drop", "host-deny", "ipfw", "netsh", "npf", "pf", "route-null"];

/// Other programs of 4.x agents that Wazuh 5.x agents do not have.
const RETIRED: [&str; 6] = ["ip-customblock", "kaspersky", "restart", "restart-ossec", "restart-wazuh", "wazuh-slack"];

/// Memory for an argument in addition to its text. Results of log entries depend on it.
const BYTES_PER_ARGUMENT: usize = 24;

/// A program for an agent to run, with its input.
///
/// The log stores it. The state stores it until no agent has to receive it any more. The proposer checks that it fits
/// into one message to an agent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ActiveResponse {
    /// Name of the program.
    #[n(0)]
    pub command: ResponseName,
    /// Arguments, in order.
    #[n(1)]
    pub arguments: Vec<ArgumentText>,
    /// Alert for the program: a JSON object.
    #[n(2)]
    pub alert: Option<AlertText>,
}
levels! { struct ActiveResponse { FIRST: command, arguments, alert } }

/// Program that an agent of Wazuh 5.x runs for an [`ActiveResponse`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResponseProgram<'a> {
    /// File name of the program.
    pub executable: &'a str,
    /// Time after which the agent undoes the response, in seconds. With `None`, the agent never undoes the response.
    pub undo_after: Option<u32>,
}

impl ResponseProgram<'_> {
    /// Checks whether `names` contains the program's file name without its extension.
    fn is_one_of(&self, names: &[&str]) -> bool {
        self.executable.split('.').next().is_some_and(|stem| names.contains(&stem))
    }
}

impl ActiveResponse {
    /// Returns the size of arguments and alert together, in bytes.
    pub fn len(&self) -> usize {
        let alert = self.alert.as_ref().map_or(0, |alert| alert.as_str().len());
        self.arguments.iter().map(|argument| argument.as_str().len()).sum::<usize>() + alert
    }

    /// Returns the memory that arguments and alert need, in bytes. Even an empty argument needs some.
    pub(crate) fn stored_bytes(&self) -> usize {
        self.len() + self.arguments.len() * BYTES_PER_ARGUMENT
    }

    /// Returns whether there are neither arguments nor an alert.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Checks whether agents know the program: it is in their `ar.conf`, or `!` marks it as a file name.
    pub(crate) fn is_defined(&self, ar_conf: &[u8]) -> bool {
        let name = self.command.as_str().as_bytes();
        let names = |line: &[u8]| line.strip_prefix(name).is_some_and(|rest| rest.starts_with(b" - "));
        name.starts_with(b"!") || ar_conf.split(|byte| *byte == b'\n').any(names)
    }

    /// Returns the name in `ar.conf` for a command of `ossec.conf`: the manager appends the timeout to it. Returns `None`
    /// if the command has several timeouts, or if agents already know its name.
    pub fn name_with_timeout(&self, ar_conf: &[u8]) -> Option<ResponseName> {
        let name = self.command.as_str();
        if self.is_defined(ar_conf) || shipped(name).is_some() {
            return None;
        }
        let mut names = std::str::from_utf8(ar_conf).ok()?.lines().filter_map(|line| {
            let (entry, timeout) = (line.split_once(" - ")?.0, line.rsplit_once(" - ")?.1);
            (entry.strip_prefix(name) == Some(timeout)).then_some(entry)
        });
        let first = names.next()?;
        first.parse().ok().filter(|_| names.all(|other| other == first))
    }

    /// Returns the program for an agent of Wazuh 5.x.
    ///
    /// These agents have no `ar.conf`. Therefore names in `ar_conf` are resolved here. The programs that all these
    /// agents have need no entry: `block-ip600` blocks an address for 10 minutes.
    ///
    /// # Errors
    /// If no entry has the name, or if these agents do not have the program.
    pub fn program<'a>(&'a self, ar_conf: &'a [u8]) -> Result<ResponseProgram<'a>, Refusal> {
        let name = self.command.as_str();
        let program = match name.strip_prefix('!') {
            Some(executable) => ResponseProgram { executable, undo_after: None },
            None => defined(name, ar_conf).or_else(|| shipped(name)).ok_or(Refusal::UnknownResponse)?,
        };
        let is_retired = program.is_one_of(&ADDRESS_BLOCKERS) || program.is_one_of(&RETIRED);
        if is_retired { Err(Refusal::RetiredResponse) } else { Ok(program) }
    }

    /// Returns the program for an agent of Wazuh 5.x, if a rule triggered the response.
    ///
    /// A rule names one program for the agents of all versions. If the program blocks an address, these agents do the same
    /// with their own one.
    ///
    /// # Errors
    /// As for [`ActiveResponse::program`].
    pub fn triggered_program<'a>(&'a self, ar_conf: &'a [u8]) -> Result<ResponseProgram<'a>, Refusal> {
        let name = self.command.as_str();
        let known = defined(name, ar_conf).or_else(|| with_timeout(name));
        match known.filter(|program| program.is_one_of(&ADDRESS_BLOCKERS)) {
            Some(program) => Ok(ResponseProgram { executable: BLOCK_IP, ..program }),
            None => self.program(ar_conf),
        }
    }

    /// Checks whether the program may restart the agent. The names of Wazuh's own restart programs contain `restart`.
    /// Other programs should follow this rule.
    pub fn may_restart_agent(&self) -> bool {
        self.command.as_str().to_ascii_lowercase().contains("restart")
    }

    /// Removes everything except the name.
    pub(crate) fn clear_content(&mut self) {
        self.arguments = Vec::new();
        self.alert = None;
    }
}

/// Returns the program of an entry `NAME - FILE - TIMEOUT`.
fn defined<'a>(name: &str, ar_conf: &'a [u8]) -> Option<ResponseProgram<'a>> {
    let entries = std::str::from_utf8(ar_conf).ok()?.lines();
    let mut entries = entries.filter_map(|line| line.strip_prefix(name)?.strip_prefix(" - ")?.rsplit_once(" - "));
    let (executable, timeout) = entries.next()?;
    Some(ResponseProgram { executable, undo_after: timeout.parse::<u32>().ok().filter(|seconds| *seconds > 0) })
}

/// Returns the program for a name of [`SHIPPED`], which may end with the timeout in seconds.
fn shipped(name: &str) -> Option<ResponseProgram<'_>> {
    with_timeout(name).filter(|program| SHIPPED.contains(&program.executable))
}

/// Splits a name that may end with the timeout in seconds.
fn with_timeout(name: &str) -> Option<ResponseProgram<'_>> {
    let executable = name.trim_end_matches(|last: char| last.is_ascii_digit());
    let undo_after = match &name[executable.len()..] {
        "" => None,
        seconds => Some(seconds.parse::<u32>().ok()?),
    };
    Some(ResponseProgram { executable, undo_after: undo_after.filter(|seconds| *seconds > 0) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::AR_CONF;

    fn response(name: &str) -> ActiveResponse {
        ActiveResponse { command: name.parse().expect("a name"), arguments: Vec::new(), alert: None }
    }

    #[test]
    fn trap_21_agents_of_wazuh_5_have_other_programs() {
        let ar_conf = format!("{AR_CONF}block600 - block-ip - 600\nfirewall-drop0 - firewall-drop - 0\n");
        for (name, expected) in [
            ("!block-ip", Ok(("block-ip", None))),
            ("!own.sh", Ok(("own.sh", None))),
            ("block600", Ok(("block-ip", Some(600)))),
            ("block-ip", Ok(("block-ip", None))),
            ("block-ip0", Ok(("block-ip", None))),
            ("disable-account60", Ok(("disable-account", Some(60)))),
            ("block-ip99999999999", Err(Refusal::UnknownResponse)),
            ("block", Err(Refusal::UnknownResponse)),
            ("own.sh", Err(Refusal::UnknownResponse)),
            ("firewall-drop0", Err(Refusal::RetiredResponse)),
            ("!firewall-drop", Err(Refusal::RetiredResponse)),
            ("!netsh.exe", Err(Refusal::RetiredResponse)),
            ("restart-wazuh0", Err(Refusal::RetiredResponse)),
        ] {
            let response = response(name);
            let program = response.program(ar_conf.as_bytes());
            assert_eq!(program.map(|program| (program.executable, program.undo_after)), expected, "{name}");
        }
    }

    #[test]
    fn triggered_response_blocks_an_address_on_all_versions() {
        let ar_conf = format!("{AR_CONF}win_route-null600 - route-null.exe - 600\nown0 - own.sh - 0\n");
        for (name, expected) in [
            ("firewall-drop0", Ok(("block-ip", None))),
            ("host-deny600", Ok(("block-ip", Some(600)))),
            ("win_route-null600", Ok(("block-ip", Some(600)))),
            ("disable-account60", Ok(("disable-account", Some(60)))),
            ("own0", Ok(("own.sh", None))),
            ("own60", Err(Refusal::UnknownResponse)),
            ("restart-wazuh0", Err(Refusal::RetiredResponse)),
        ] {
            let response = response(name);
            let program = response.triggered_program(ar_conf.as_bytes());
            assert_eq!(program.map(|program| (program.executable, program.undo_after)), expected, "{name}");
        }
    }

    #[test]
    fn program_is_resolved_by_command_table_or_file_name() {
        for (name, is_defined) in
            [("restart-wazuh0", true), ("!anything", true), ("restart-wazuh", false), ("restart", false), ("-", false)]
        {
            assert_eq!(response(name).is_defined(AR_CONF.as_bytes()), is_defined, "{name}");
        }
    }

    #[test]
    fn restarting_program_is_detected_by_its_name() {
        for (name, may_restart) in [
            ("restart-wazuh0", true),
            ("!restart-wazuh", true),
            ("!Restart-Wazuh.exe", true),
            ("!restart.sh", true),
            ("!firewall-drop", false),
        ] {
            assert_eq!(response(name).may_restart_agent(), may_restart, "{name}");
        }
    }
}
