//! A copy of an installed manager or agent, on its own machine. The benchmarks also use it.

use std::fs::{self, OpenOptions};
use std::io::{Read, Write};
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use muster_tests::Host;

use super::machine::Machine;

/// What the copy leaves out: the data and settings of the original, and its active responses, which change firewalls
/// and accounts.
const LEFT_OUT: &[&str] = &[
    "api/configuration/api.yaml",
    "api/configuration/security/*",
    "api/configuration/ssl/*",
    "backup/*/*",
    "bin/.process_list",
    "etc/authd.pass",
    "etc/client.keys",
    "etc/decoders/*",
    "etc/local_internal_options.conf",
    "etc/ossec.conf*",
    "etc/rules/*",
    "etc/shared/*",
    "logs/*.json",
    "logs/*.log",
    "logs/*/*",
    "queue/*/db/*",
    "queue/alerts/*",
    "queue/cluster/*",
    "queue/db/*",
    "queue/diff/*",
    "queue/fts/*",
    "queue/indexer/*",
    "queue/keystore/*",
    "queue/logcollector/*",
    "queue/rids/*",
    "queue/router/*",
    "queue/sockets/*",
    "queue/tasks/*",
    "queue/vd*/*",
    "ruleset/sca/*",
    "stats/*",
    "tmp/*",
    "var/multigroups/*",
    "var/run/*",
];

/// The active responses of Wazuh that the copy has.
const RESTART_PROGRAMS: [&str; 2] = ["restart-wazuh", "restart.sh"];

/// A copy of an installation.
pub(crate) struct Installation {
    /// Host name of the machine.
    pub(crate) name: String,
    /// Folder of the copy.
    pub(crate) home: PathBuf,
    original: PathBuf,
    network: Host,
    machine: Option<Machine>,
}

impl Installation {
    /// Copies `original` into a new folder of `root`, and boots its machine.
    pub(crate) fn copy(original: PathBuf, root: &Path, name: &str, network: Host) -> Result<Self> {
        let home = root.join(name).join("ossec");
        fs::create_dir_all(&home)?;
        let mut command = Command::new("bash");
        command.args(["-o", "pipefail", "-c", r#"tar -cC "$0" --anchored "${@:2}" . | tar -xpC "$1""#]);
        command.args([&original, &home]).args(LEFT_OUT.iter().map(|pattern| format!("--exclude=./{pattern}")));
        let output = command.output()?;
        ensure!(output.status.success(), "cannot copy {original:?}: {}", String::from_utf8_lossy(&output.stderr));
        for entry in fs::read_dir(home.join("active-response/bin"))? {
            let entry = entry?;
            if !entry.file_type()?.is_dir() && !RESTART_PROGRAMS.iter().any(|name| entry.file_name() == *name) {
                fs::remove_file(entry.path())?;
            }
        }
        let mut copy = Self { name: name.to_owned(), home, original, network, machine: None };
        copy.boot()?;
        copy.write("logs/ossec.log", "wazuh", "660", "")?;
        copy.write("etc/client.keys", "wazuh", "640", "")?;
        copy.write("active-response/bin/block.sh", "root", "750", include_str!("files/block.sh"))?;
        Ok(copy)
    }

    /// Boots the machine, without any daemon.
    pub(crate) fn boot(&mut self) -> Result<()> {
        // Process ids start again at 1, so an old file could name another process.
        for entry in fs::read_dir(self.home.join("var/run"))? {
            fs::remove_file(entry?.path())?;
        }
        self.machine = Some(Machine::boot(&self.name, self.network, &self.home, &self.original)?);
        Ok(())
    }

    /// Kills all processes of the machine with SIGKILL.
    pub(crate) fn kill(&mut self) {
        self.machine = None;
    }

    pub(crate) fn is_running(&self) -> bool {
        self.machine.is_some()
    }

    pub(crate) fn machine(&self) -> Result<&Machine> {
        self.machine.as_ref().with_context(|| format!("{} was killed", self.name))
    }

    pub(crate) fn address(&self) -> Ipv4Addr {
        self.network.address
    }

    /// Returns the absolute path of a file of the copy. Other files of the machine begin with `../`.
    pub(crate) fn path(&self, file: &str) -> String {
        let (mut folder, mut file) = (self.home.as_path(), file);
        while let (Some(parent), Some(rest)) = (folder.parent(), file.strip_prefix("../")) {
            (folder, file) = (parent, rest);
        }
        folder.join(file).display().to_string()
    }

    /// Like [`Self::path`], but the test can also open the file if it is on a disk that only the machine has mounted.
    pub(crate) fn path_from_outside(&self, file: &str) -> String {
        self.machine.as_ref().map(Machine::root).unwrap_or_default() + &self.path(file)
    }

    /// Returns the text of a file. It is empty if the file is missing.
    pub(crate) fn read(&self, file: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.path_from_outside(file)).unwrap_or_default()).into_owned()
    }

    /// Writes a file with the group `wazuh`. `{home}` in the text becomes the folder of the copy.
    pub(crate) fn write(&self, file: &str, owner: &str, mode: &str, text: &str) -> Result<()> {
        let mut source = tempfile::NamedTempFile::new()?;
        source.write_all(text.replace("{home}", &self.home.display().to_string()).as_bytes())?;
        let source = source.path().display().to_string();
        self.machine()?.run("install", &["-o", owner, "-g", "wazuh", "-m", mode, &source, &self.path(file)]).map(drop)
    }

    /// Creates a folder with the group `wazuh`.
    pub(crate) fn create_folder(&self, folder: &str, owner: &str, mode: &str) -> Result<()> {
        self.machine()?.run("install", &["-d", "-o", owner, "-g", "wazuh", "-m", mode, &self.path(folder)]).map(drop)
    }

    /// Adds a line to a file.
    pub(crate) fn append(&self, file: &str, line: &str) -> Result<()> {
        let mut file = OpenOptions::new().create(true).append(true).open(self.home.join(file))?;
        Ok(file.write_all(format!("{line}\n").as_bytes())?)
    }

    /// Runs a program of the folder `bin`.
    pub(crate) fn run(&self, program: &str, arguments: &[&str]) -> Result<String> {
        self.machine()?.run(self.home.join("bin").join(program), arguments)
    }

    /// Runs `wazuh-control` with `start`, `stop` or `restart`.
    pub(crate) fn control(&self, action: &str) -> Result<()> {
        self.run("wazuh-control", &[action]).map(drop)
    }

    /// Returns the process id of a daemon such as `wazuh-analysisd`.
    pub(crate) fn pid(&self, daemon: &str) -> Result<String> {
        for entry in fs::read_dir(self.home.join("var/run"))? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let pid = name.strip_prefix(&format!("{daemon}-")).and_then(|rest| rest.strip_suffix(".pid"));
            if let Some(pid) = pid
                && self.machine()?.try_run("test", &["-e", &format!("/proc/{pid}")])?.0
            {
                return Ok(pid.to_owned());
            }
        }
        anyhow::bail!("{daemon} does not run on {}", self.name)
    }

    /// Sends a request to wazuh-db, and returns what follows `ok`.
    pub(crate) fn query(&self, request: &str) -> Result<String> {
        let mut socket = UnixStream::connect(self.path("queue/db/wdb")).context("wazuh-db does not listen")?;
        socket.set_read_timeout(Some(Duration::from_secs(30)))?;
        socket.write_all(&[&u32::try_from(request.len())?.to_le_bytes(), request.as_bytes()].concat())?;
        let mut length = [0; 4];
        socket.read_exact(&mut length)?;
        let mut reply = String::new();
        socket.take(u32::from_le_bytes(length).into()).read_to_string(&mut reply)?;
        let rest = reply.strip_prefix("ok").with_context(|| format!("{}: `{request}`: {reply}", self.name))?;
        Ok(rest.trim_matches([' ', '\0']).to_owned())
    }

    /// Returns the last lines of each log of this machine.
    pub(crate) fn logs(&self) -> String {
        let mut text = String::new();
        for (file, count) in [("logs/ossec.log", 12), ("../muster.log", 20)] {
            let log = self.read(file);
            let mut lines: Vec<_> = log.lines().rev().filter(|line| !is_routine(line)).take(count).collect();
            if !lines.is_empty() {
                lines.reverse();
                text += &format!("--- {}\n{}\n", self.path(file), lines.join("\n"));
            }
        }
        text
    }
}

/// Returns whether a line of `ossec.log` only reports a scan or the start of a module.
fn is_routine(line: &str) -> bool {
    line.contains(": INFO: ") && ["wazuh-modulesd", " sca: ", "wazuh-syscheckd"].iter().any(|tag| line.contains(tag))
}
