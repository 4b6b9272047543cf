//! Settings of a run. `tools/real-wazuh` puts them into the environment.

use std::path::PathBuf;
use std::{env, fs};

use anyhow::{Context, Result, ensure};

/// Returns the folder of the installed manager.
pub(crate) fn manager() -> Result<PathBuf> {
    installation("MANAGER", "bin/wazuh-analysisd")
}

/// Returns the folder of the installed agent.
pub(crate) fn agent() -> Result<PathBuf> {
    installation("AGENT", "bin/wazuh-agentd")
}

/// Returns the folder of the Windows agent.
pub(crate) fn windows_agent() -> Result<PathBuf> {
    installation("WINDOWS_AGENT", "wazuh-agent.exe")
}

/// Returns whether the run has a Windows agent.
pub(crate) fn has_windows_agent() -> bool {
    variable("MUSTER_WAZUH_WINDOWS_AGENT").is_some()
}

/// Returns the text of `wazuh-control` of an agent up to 4.14.0, which stops one daemon after the other.
pub(crate) fn older_control_script() -> Result<String> {
    let file = variable("MUSTER_WAZUH_OLDER_CONTROL").context("run `make real-wazuh` with OLDER_CONTROL=FILE")?;
    fs::read_to_string(&file).with_context(|| format!("cannot read {file}"))
}

/// Returns the path of the tested program.
pub(crate) fn program() -> PathBuf {
    variable("MUSTER_PROGRAM").unwrap_or_else(|| env!("CARGO_BIN_EXE_muster-under-test").to_owned()).into()
}

/// Returns whether the check with this name is to run.
pub(crate) fn is_selected(check: &str) -> bool {
    variable("MUSTER_WAZUH_CHECK").is_none_or(|text| check.contains(&text))
}

/// Returns the seconds without analysisd. The default gives more events than the queues of analysisd hold.
pub(crate) fn outage() -> Result<usize> {
    variable("MUSTER_WAZUH_OUTAGE").map_or(Ok(60), |text| text.parse().context("OUTAGE must be a number of seconds"))
}

/// Returns the file that collects the results of all tests.
pub(crate) fn results() -> Option<PathBuf> {
    variable("MUSTER_WAZUH_RESULTS").map(PathBuf::from)
}

fn installation(name: &str, program: &str) -> Result<PathBuf> {
    let folder = variable(&format!("MUSTER_WAZUH_{name}"))
        .with_context(|| format!("this test needs Wazuh: run `make real-wazuh` with {name}=DIR"))?;
    let folder = PathBuf::from(folder);
    ensure!(folder.join(program).is_file(), "{name}: {} has no {program}", folder.display());
    Ok(folder.canonicalize()?)
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}
