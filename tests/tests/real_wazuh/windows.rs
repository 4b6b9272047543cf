//! A real Windows agent, as a service under Wine.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::Result;
use muster_tests::Host;

use crate::inputs;
use crate::machine::Machine;
use crate::manager::ENROLLMENT_PASSWORD;

/// Folder of the agent, below the home directory of root.
const FOLDER: &str = ".wine/drive_c/Program Files (x86)/ossec-agent";

/// Without these libraries, Wine downloads nothing and creates no menus.
const ENVIRONMENT: &str = "export WINEDEBUG=-all WINEDLLOVERRIDES=mscoree,mshtml,winemenubuilder.exe=";

/// A copy of the Windows agent, with a key.
pub(crate) struct WindowsAgent {
    pub(crate) machine: Machine,
    pub(crate) home: PathBuf,
}

impl WindowsAgent {
    /// Copies, configures and enrolls an agent. Its service starts when Wine boots.
    pub(crate) fn enroll(root: &Path, name: &str, network: Host, server: Ipv4Addr) -> Result<Self> {
        let (original, empty) = (inputs::windows_agent()?, root.join(name).join("empty"));
        let home = empty.with_file_name("root").join(FOLDER);
        [&empty, &home].into_iter().try_for_each(fs::create_dir_all)?;
        // The agent cannot know the path of the original, so the machine hides nothing.
        let agent = Self { machine: Machine::boot(name, network, &empty, &empty)?, home };
        agent.machine.run("cp", &["-rT", &original.to_string_lossy(), &agent.home.to_string_lossy()])?;
        let config = include_str!("files/windows-agent.xml").replace("{server}", &server.to_string());
        fs::write(agent.home.join("ossec.conf"), config)?;
        fs::write(agent.home.join("local_internal_options.conf"), "logcollector.state_interval=5\n")?;
        agent.shell(&format!(
            "rm -rf client.keys rids/* shared/*
            wine winecfg -v win10
            wine agent-auth.exe -m {server} -A {name} -P {ENROLLMENT_PASSWORD}
            wine wazuh-agent.exe install-service || [ $? = 1 ] # its status for success
            wineserver --wait"
        ))?;
        Ok(agent)
    }

    pub(crate) fn boot(&self) -> Result<()> {
        self.shell("wineserver --persistent; wine cmd /c exit")
    }

    pub(crate) fn shut_down(&self) -> Result<()> {
        self.shell("wine net stop WazuhSvc; wineserver --kill; wineserver --wait")
    }

    fn shell(&self, script: &str) -> Result<()> {
        self.machine.run("sh", &["-ec", &format!("{ENVIRONMENT}; cd \"$HOME/{FOLDER}\"\n{script}")]).map(drop)
    }
}
