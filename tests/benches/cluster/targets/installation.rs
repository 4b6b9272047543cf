//! Files of a Wazuh manager with generated agents, and their import.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::ops::RangeInclusive;
use std::path::PathBuf;

use anyhow::ensure;
use muster_wazuh::v4::ClientKeyLine;
use rusqlite::{Connection, params};
use tempfile::TempDir;

use crate::site::Site;

/// Each agent is in one group of each list. Both are part of its name.
const ROLES: [&str; 5] = ["web", "db", "app", "desk", "build"];
const PLACES: [&str; 8] = ["ams1", "fra2", "lon1", "par3", "nyc1", "sfo2", "sin1", "syd1"];

const VERSIONS: [&str; 3] = ["Wazuh v4.14.7", "Wazuh v4.13.1", "Wazuh v4.12.0"];

/// Number of kernels or builds of each system.
const BUILDS: usize = 23;

/// Platform, name, version and code name of the systems.
const SYSTEMS: [[&str; 4]; 7] = [
    ["ubuntu", "Ubuntu", "22.04.5 LTS", "Jammy Jellyfish"],
    ["ubuntu", "Ubuntu", "24.04.2 LTS", "Noble Numbat"],
    ["debian", "Debian GNU/Linux", "12.11", "bookworm"],
    ["rhel", "Red Hat Enterprise Linux", "9.5", "Plow"],
    ["rocky", "Rocky Linux", "8.10", "Green Obsidian"],
    ["windows", "Microsoft Windows Server 2022 Standard", "10.0.20348", ""],
    ["windows", "Microsoft Windows 11 Enterprise", "10.0.26100", ""],
];

/// The tables and columns that the import reads.
const SCHEMA: &str = r#"
    CREATE TABLE agent (id INTEGER PRIMARY KEY, name, ip, "group", version, config_sum, merged_sum, os_uname, os_platform,
        os_name, os_version, os_major, os_minor, os_codename, os_build, date_add, last_keepalive,
        os_arch DEFAULT 'x86_64', connection_status DEFAULT 'active', node_name DEFAULT 'node-1');
    CREATE TABLE "group" (id INTEGER PRIMARY KEY, name);
    CREATE TABLE belongs (id_agent INTEGER, id_group INTEGER, priority INTEGER, PRIMARY KEY (id_agent, id_group));
    BEGIN;"#;

const INSERT_AGENT: &str = r#"
    INSERT INTO agent (id, name, ip, "group", version, config_sum, merged_sum, os_uname, os_platform, os_name, os_version,
        os_major, os_minor, os_codename, os_build, date_add, last_keepalive)
    VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)"#;

/// A `client.keys`, and perhaps a `global.db`.
pub(super) struct Installation {
    directory: TempDir,
}

/// Returns the name of an agent.
pub(super) fn name(id: usize) -> String {
    format!("{}-{id:07}.{}.example.com", ROLES[id % ROLES.len()], PLACES[id % PLACES.len()])
}

impl Installation {
    /// Writes random keys for the agents with these ids.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(super) fn with_keys(ids: RangeInclusive<usize>) -> anyhow::Result<Self> {
        let installation = Self { directory: tempfile::Builder::new().prefix("muster-bench-").tempdir()? };
        let mut file = BufWriter::new(File::create(installation.keys())?);
        for id in ids {
            let (high, low): (u128, u128) = rand::random();
            writeln!(file, "{id:03} {} any {high:032x}{low:032x}", name(id))?;
        }
        file.flush()?;
        Ok(installation)
    }

    /// Also writes the agent info and two groups for each agent.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub(super) fn with_database(ids: RangeInclusive<usize>) -> anyhow::Result<Self> {
        let installation = Self::with_keys(ids.clone())?;
        let db = Connection::open(installation.database())?;
        db.execute_batch(SCHEMA)?;
        for (number, group) in (0_i64..).zip(ROLES.iter().chain(&PLACES)) {
            db.execute(r#"INSERT INTO "group" VALUES (?, ?)"#, params![number, group])?;
        }
        let mut agents = db.prepare(INSERT_AGENT)?;
        let mut belongs = db.prepare("INSERT INTO belongs VALUES (?1, ?2, 0), (?1, ?3, 1)")?;
        for id in ids {
            let (name, role, place, build) = (name(id), id % ROLES.len(), id % PLACES.len(), 100 + id % BUILDS);
            let [platform, system, version, code_name] = SYSTEMS[id % SYSTEMS.len()];
            let (uname, build) = if platform == "windows" {
                (format!("{system} [Ver: {version}.{build}]"), Some(build.to_string()))
            } else {
                (
                    format!("Linux |{name} |6.8.0-{build}-generic |#{build} SMP Tue Nov 14 13:30:08 UTC 2025 |x86_64"),
                    None,
                )
            };
            let mut numbers = version.split(['.', ' ']);
            let (major, minor) = (numbers.next(), numbers.next());
            let checksum = |file: usize| format!("{:032x}", file * 100 + role * PLACES.len() + place);
            agents.execute(params![
                id as i64,
                name,
                format!("10.{}.{}.{}", (id >> 16) & 255, (id >> 8) & 255, id & 255),
                format!("{},{}", ROLES[role], PLACES[place]),
                VERSIONS[id % VERSIONS.len()],
                checksum(1),
                checksum(2),
                uname,
                platform,
                system,
                version,
                major,
                minor,
                Some(code_name).filter(|code_name| !code_name.is_empty()),
                build,
                1_700_000_000 + id as i64 * 30,
                1_750_000_000 + id as i64 % 20,
            ])?;
            belongs.execute([id, role, ROLES.len() + place].map(|number| number as i64))?;
        }
        db.execute_batch("COMMIT")?;
        Ok(installation)
    }

    /// Returns the agents.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub(super) fn identities(&self) -> anyhow::Result<Vec<ClientKeyLine>> {
        Ok(std::fs::read_to_string(self.keys())?.lines().map(str::parse).collect::<Result<_, _>>()?)
    }

    /// Runs `muster import` with the address of a node.
    ///
    /// # Errors
    /// If the import fails.
    pub(super) async fn import(&self, site: &Site, node: usize) -> anyhow::Result<()> {
        let mut command = site.command("import", node);
        command.arg("--client-keys").arg(self.keys());
        if self.database().exists() {
            command.arg("--global-db").arg(self.database()).arg("--skip-conflicts"); // its groups have no files
        }
        let output = command.output().await?;
        let printed = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "the import failed: {}", printed.lines().last().unwrap_or_default());
        Ok(())
    }

    /// Returns the path of `client.keys`.
    pub(super) fn keys(&self) -> PathBuf {
        self.directory.path().join("client.keys")
    }

    fn database(&self) -> PathBuf {
        self.directory.path().join("global.db")
    }
}
