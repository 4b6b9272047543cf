//! Tries the sandbox of the service before anything stops.
//!
//! A copy of the unit, with the drop-in that the setup will write, runs the check of the configuration and visits the
//! paths that the node needs. It ignores owners and modes, because the setup has not yet changed them.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use anyhow::Context;
use muster_manager::setup::{Attributes, safe_fs};

use super::machine::{self, CONFIG, Machine, NODE, systemctl};
use crate::config::Config;

const UNIT: &str = "muster-check";

/// Folders of the manager in which the node writes.
const WRITTEN: [&str; 6] = ["queue/alerts", "etc", "etc/shared", "etc/rules", "etc/decoders", "etc/lists"];

/// Turns the service into a single run that leaves the directories of the node alone.
const SINGLE_RUN: &str = "
[Service]
Type=oneshot
Restart=no
WatchdogSec=0
User=root
Group=root
CapabilityBoundingSet=CAP_DAC_OVERRIDE
StateDirectory=
LogsDirectory=
RuntimeDirectory=
ReadWritePaths=-/var/lib/muster
ExecStartPre=
ExecStartPost=
ExecStop=
ExecStopPost=
ExecStart=
";

/// Fails if the node could not read `files` in its sandbox, or not write its own directory and those of the manager.
pub(super) fn check(machine: &Machine, config: &Config, drop_in: &str, files: &[PathBuf]) -> anyhow::Result<()> {
    let mut unit = with_drop_in(&systemctl(&["cat", NODE])?, drop_in) + SINGLE_RUN;
    let of_manager = config.manager.iter().flat_map(|home| WRITTEN.map(|folder| home.join(folder)));
    for folder in of_manager.chain([config.node.data_dir.clone()]).filter(|folder| folder.exists()) {
        writeln!(unit, "ExecStart=/bin/touch {}", quoted(&folder))?;
    }
    for file in files {
        writeln!(unit, "ExecStart=/usr/bin/head --bytes=0 {}", quoted(file))?;
    }
    writeln!(unit, "ExecStart=/usr/bin/muster serve --check --config {}", quoted(&machine.file(CONFIG)))?;
    let path = machine.path(&format!("run/systemd/system/{UNIT}.service"));
    unit.push_str("StandardOutput=null\nStandardError=journal\n");
    safe_fs::write(&path, unit.as_bytes(), Attributes::own(0o644))?;
    let result = systemctl(&["daemon-reload"]).and_then(|_| machine::start(UNIT));
    let _ = systemctl(&["reset-failed", UNIT]); // this fails after a success
    safe_fs::remove(&path)?;
    systemctl(&["daemon-reload"])?;
    result.context("the node would not work in the sandbox of its service, which `systemctl edit muster` can widen")
}

/// Inserts the drop-in into the output of `systemctl cat`, where systemd would read it: they apply in the order of their names.
fn with_drop_in(files: &str, drop_in: &str) -> String {
    let is_later =
        |line: &&str| line.starts_with("# /") && line.rsplit_once(".d/").is_some_and(|(_, name)| name > "manager.conf");
    let mut lines: Vec<&str> = files.lines().collect();
    lines.insert(lines.iter().position(is_later).unwrap_or(lines.len()), drop_in);
    lines.join("\n")
}

fn quoted(path: &Path) -> String {
    let text = path.to_string_lossy().replace('\\', r"\\").replace('"', "\\\"");
    format!("\"{}\"", text.replace('%', "%%").replace('$', "$$"))
}
