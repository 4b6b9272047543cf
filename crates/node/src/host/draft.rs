//! The part of `init`, `join` and `restore` before the question: inspects the host, and drafts and checks its files.

use std::io::IsTerminal as _;
use std::net::{IpAddr, TcpListener};
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use muster_cli::input::UsageError;
use muster_cli::output::ResultOutput;
use muster_cli::terminal::confirm;
use muster_control::NodeName;
use muster_manager::Home;
use muster_manager::setup::{ApiYaml, Attributes, OssecConf, manager_version, safe_fs};
use serde_json::json;
use toml::{Table, Value};

use super::address::Addresses;
use super::floating::own_addresses;
use super::journal::Journal;
use super::machine::{self, CONFIG, MANAGER, Machine, MachineArgs, NODE};
use super::sandbox;
use super::state::{Stage, Start};
use crate::certs::{hosts_in_pem, with_port};
use crate::config::host_files::{AUTHORITY, CERTIFICATE, KEY};
use crate::config::{Config, ConfigError};
use crate::manager::notes::SetupNotes;
use crate::manager::{passwords, safe_input, settings_copy, steps};
use crate::manager_users::ManagerUsers;
use crate::serve::manager::is_analysing;
use crate::serve::port_check;

/// Steps of the plan.
pub(super) const STOP_STEP: &str = "Stop the Wazuh manager. Its agents wait, or switch to their next server.";
pub(super) const START_STEP: &str = "Set up the manager for muster, then enable and start both services.";

/// File from which the setup takes the node's password for the manager's API.
const MANAGER_PASSWORD: &str = "manager-api.password";

/// Keys that the commands decide, by section.
const RESERVED: [(&str, &[&str]); 4] = [
    ("node", &["id", "name", "address"]),
    ("cluster", &["members", "join"]),
    ("peers", &["ca", "ca_key", "certificate", "key"]),
    ("manager", &["home"]),
];

/// Options of `init`, `join` and `restore`.
#[derive(Debug, Args)]
pub(super) struct DraftArgs {
    /// Host name or IP address that other hosts and clients use to reach this host. Default: the address that this host
    /// connects to the cluster from. On the first host, the default is the address that the Wazuh workers connect to,
    /// or else the default route's source address.
    #[arg(long, value_name = "HOST", value_parser = muster_net::host::host)]
    address: Option<String>,
    /// Name of the node. Default: its name in the Wazuh cluster, or the host name.
    #[arg(long)]
    name: Option<NodeName>,
    /// File with additional settings for muster.toml, such as other ports.
    #[arg(long, value_name = "FILE")]
    settings: Option<PathBuf>,
    /// Directory of the Wazuh manager. Default: /var/ossec, if a manager is installed there.
    #[arg(long, value_name = "DIRECTORY")]
    home: Option<PathBuf>,
    /// File with the wazuh-wui password for this manager's API. Needed only if you changed that password. Default: a
    /// prompt.
    #[arg(long, value_name = "FILE")]
    manager_password_file: Option<PathBuf>,
    /// Do not ask for confirmation.
    #[arg(short = 'y', long)]
    yes: bool,
    /// Run the checks, show the plan with every changed line, and change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) output: ResultOutput,
    #[command(flatten)]
    pub(super) machine: MachineArgs,
}

impl DraftArgs {
    /// Shows the plan and asks. Unless the operator confirms it, the drafted files are deleted.
    pub(super) fn decide(
        &self,
        machine: &Machine,
        journal: &mut Journal,
        plan: anyhow::Result<String>,
    ) -> anyhow::Result<()> {
        // The operator may end the command at the question, and continue by hand with these files.
        journal.clear_data()?;
        let data_dir = journal.data_dir.take();
        journal.save(machine)?;
        let decision = plan.context("nothing was changed").and_then(|plan| self.ask(&plan));
        if decision.is_ok() && !self.dry_run {
            journal.data_dir = data_dir;
            return journal.record(machine, journal.state.at(Stage::Confirmed));
        }
        decision.and(journal.discard(machine))
    }

    /// Shows the plan of a replacement and asks. Its journal is saved only if the operator confirms it.
    pub(super) fn decide_replacement(&self, machine: &Machine, journal: &Journal, plan: &str) -> anyhow::Result<()> {
        if let Some(option) = self.differing_option(machine, true)? {
            bail!(UsageError(format!("this host keeps its muster.toml, so edit that file instead of using {option}")));
        }
        self.ask(plan)?;
        if self.dry_run { Ok(()) } else { journal.save(machine) }
    }

    fn ask(&self, plan: &str) -> anyhow::Result<()> {
        self.output.note(plan)?;
        if self.yes || self.dry_run { Ok(()) } else { confirm("Continue") }
    }

    /// Returns false after a dry run. It also checks that a repeat has no options that the confirmed plan lacks.
    pub(super) fn proceeds(&self, machine: &Machine, journal: &Journal, start: Start) -> anyhow::Result<bool> {
        let is_repeat = start == Start::Continue && journal.state.is_unfinished();
        if self.dry_run {
            let state = match start {
                _ if is_repeat => "The command would finish the plan that was confirmed earlier. ",
                Start::Continue => "This host is already set up. ",
                Start::NewNode | Start::Replacement => "",
            };
            let text = format!("{state}This was a dry run. Nothing was changed.\n");
            return self.output.print(&json!({ "changed": false }), &text).map(|()| false);
        }
        if !is_repeat {
            return Ok(true);
        }
        // Once the node may have run, muster.toml is the operator's to edit.
        if let Some(option) = self.differing_option(machine, journal.state.stage == Stage::Confirmed)? {
            let (node, token) =
                (machine.config()?.node, journal.token.as_ref().map_or("", |_| ", and get a new token"));
            bail!(
                "{option} differs from the plan that was confirmed earlier, for {} at {}; to start over, run `muster \
                 host leave`{token}",
                node.name,
                node.address
            );
        }
        own_addresses::check_again(&machine.config()?.floating.addresses)?;
        progress!("Continuing with the plan that was confirmed earlier");
        Ok(true)
    }

    /// Returns an option that contradicts the present `muster.toml`.
    fn differing_option(&self, machine: &Machine, with_settings: bool) -> anyhow::Result<Option<&'static str>> {
        let (node, present) = (machine.config()?.node, machine.read(CONFIG)?.parse::<Table>()?);
        let mut wanted = present.clone();
        merge(&mut wanted, read_settings(self)?);
        let differences = [
            ("--address", self.address.as_ref().is_some_and(|address| *address != node.address)),
            ("--name", self.name.as_ref().is_some_and(|name| *name != node.name)),
            ("--settings", wanted != present && with_settings),
        ];
        Ok(differences.into_iter().find_map(|(option, differs)| differs.then_some(option)))
    }
}

/// What the commands have found out about the host.
pub(super) struct Draft<'a> {
    args: &'a DraftArgs,
    pub(super) name: String,
    pub(super) addresses: Addresses,
    pub(super) peer_address: String,
    /// Whether the node only votes.
    pub(super) is_witness: bool,
    pub(super) manager: Option<(Home, OssecConf)>,
    /// Settings of the operator.
    settings: Table,
    /// What the operator should know before the question.
    pub(super) notes: Vec<String>,
    /// The same from the setup of the manager.
    pub(super) setup_notes: SetupNotes,
    /// Steps of the plan that come just before the start.
    pub(super) address_steps: Vec<String>,
    /// Public key of the backup that is restored. The new backups get the same key.
    pub(super) backup_recipient: Option<String>,
}

impl<'a> Draft<'a> {
    /// Inspects the host. Its default address is the one from which it would reach `destination`, unless that
    /// becomes one of the `floating` addresses.
    pub(super) async fn new(
        args: &'a DraftArgs,
        machine: &Machine,
        destination: &str,
        floating: &[IpAddr],
    ) -> anyhow::Result<Self> {
        let config = machine.file(CONFIG);
        ensure!(!config.exists(), "{} already exists; move it away if this host has no node yet", config.display());
        let is_unused = machine::is_stopped(NODE)? && !machine::is_enabled(NODE)?;
        ensure!(is_unused, "the service muster is running or enabled; run `systemctl disable --now muster` first");
        machine::await_settled_manager().await?;
        let (manager, settings) = (find_manager(args, machine)?, read_settings(args)?);
        let name = args.name.as_ref().map(ToString::to_string);
        let name = name.or_else(|| manager.as_ref()?.1.cluster_option("node_name"));
        let name = name.unwrap_or_else(|| rustix::system::uname().nodename().to_string_lossy().into_owned());
        name.parse::<NodeName>().with_context(|| format!("a node cannot be named {name}; set --name"))?;
        let conf = manager.as_ref().map(|(_, conf)| conf);
        let mut addresses = Addresses::choose(args.address.as_deref(), conf, destination, floating)?;
        let port = || settings.get("peers")?.get("listen")?.as_str()?.rsplit_once(':')?.1.parse::<u16>().ok();
        let peer_address = with_port(&addresses.host, port().unwrap_or(addresses.peers.port()));
        let notes = std::mem::take(&mut addresses.notes);
        Ok(Self {
            args,
            name,
            addresses,
            peer_address,
            is_witness: false,
            manager,
            settings,
            notes,
            setup_notes: SetupNotes::default(),
            address_steps: Vec::new(),
            backup_recipient: None,
        })
    }

    /// Returns whether the manager is a `master` or a `worker` of a Wazuh cluster.
    pub(super) fn is_wazuh(&self, node_type: &str) -> bool {
        self.manager.as_ref().is_some_and(|(_, conf)| conf.cluster_option("node_type").as_deref() == Some(node_type))
    }

    /// Returns whether the operator's settings have recipients for the backups, or turn their encryption off.
    pub(super) fn chooses_backup_encryption(&self) -> bool {
        let setting = |key| self.settings.get("backup").and_then(|backup| backup.get(key));
        setting("recipients").is_some() || setting("unencrypted").is_some_and(|value| value.as_bool() == Some(true))
    }

    /// Returns whether the operator's settings ask for open enrollment.
    fn allows_no_password(&self) -> bool {
        let key = |name: &str| self.settings.get("enrollment")?.get(name);
        key("allow_no_password").and_then(Value::as_bool) == Some(true) && key("password_file").is_none()
    }

    /// Writes the configuration, in which `settings` override the defaults, and those of the operator override both.
    pub(super) fn write(&self, machine: &Machine, journal: &mut Journal, settings: Table) -> anyhow::Result<Config> {
        let (data_dir, tls) = (machine.path("var/lib/muster"), json!({ "certificate": CERTIFICATE, "key": KEY }));
        let mut defaults = json!({
            "node": { "name": self.name, "address": self.addresses.host, "data_dir": data_dir },
            "peers": { "ca": AUTHORITY, "certificate": CERTIFICATE, "key": KEY },
        });
        if self.manager.as_ref().is_none_or(|(home, _)| !has_custom_api_certificate(home)) {
            defaults["api"] = tls.clone();
        }
        if self.addresses.peers.to_string() != "0.0.0.0:1516" {
            defaults["peers"]["listen"] = self.addresses.peers.to_string().into();
        }
        if self.manager.is_none() && self.addresses.is_ipv6 {
            defaults["api"]["listen"] = json!(["[::]:55000"]);
        }
        if self.is_witness {
            defaults["node"]["witness"] = true.into();
        } else if self.manager.is_none() {
            defaults["enrollment"] = tls;
            if self.addresses.is_ipv6 {
                defaults["enrollment"]["listen"] = "[::]:1515".into();
                defaults["channel"]["listen"] = "[::]:1514".into();
            }
        }
        let mut table = Table::try_from(defaults)?;
        merge(&mut table, settings);
        merge(&mut table, self.settings.clone());
        if let Some(Value::Table(enrollment)) = table.get_mut("enrollment")
            && (enrollment.contains_key("password") || self.allows_no_password())
        {
            enrollment.remove("password_file");
        }
        let text = format!("# /usr/share/doc/muster/deploy/muster.example.toml explains every key.\n\n{table}");
        let config = Config::parse(&text, &machine.file(CONFIG)).map_err(|error| match &self.args.settings {
            Some(path) => in_settings(path, &text, &error),
            None => error.into(),
        })?;
        journal.write(machine, CONFIG, &text)?;
        let directory = &config.node.data_dir;
        ensure!(safe_fs::entries(directory)?.is_empty(), "{} is not empty; move its files away", directory.display());
        if !directory.exists() {
            let owner = Attributes::read(&data_dir).with_context(|| data_dir.display().to_string())?;
            Attributes { mode: 0o700, ..owner }.give_to(&safe_fs::create_dir(directory, 0o700)?)?;
        }
        journal.data_dir = Some(directory.clone());
        journal.home = self.manager.as_ref().map(|(home, _)| home.path().to_owned());
        if let Some((home, _)) = &self.manager {
            journal.state.was_manager_stopped = machine::is_stopped(MANAGER)? && !is_analysing(home);
            journal.state.was_manager_disabled = !machine::is_enabled(MANAGER)?;
        }
        journal.save(machine)?;
        Ok(config)
    }

    /// Checks the drafted files and the ports. Returns the final configuration, and the changes to the manager.
    pub(super) fn check(&mut self, machine: &Machine, journal: &mut Journal) -> anyhow::Result<(Config, String)> {
        machine::output(machine::muster()?.args(["serve", "--check", "--config"]).arg(machine.file(CONFIG)))?;
        let Some((home, _)) = &self.manager else {
            let config = machine.config()?;
            port_check::check(&config).map_err(|failure| anyhow!("{failure}"))?;
            sandbox::check(machine, &config, "", &[])?;
            let note = match self.is_witness {
                true => {
                    "a witness takes no agents, but it holds all their keys and the API users, so protect it like a manager"
                }
                false => "this host has no Wazuh manager, so events of agents raise no alerts",
            };
            self.notes.push(note.to_owned());
            return Ok((config, String::new()));
        };
        if let Some(password) = self.manager_password(machine, home)? {
            journal.write(machine, MANAGER_PASSWORD, &format!("{password}\n"))?;
        }
        let preview = steps::preview(&machine.file(CONFIG), home, self.args.dry_run)?;
        // A master gives this port up when it stops. A node that joins needs it earlier.
        if journal.token.is_some() || !self.is_wazuh("master") {
            let listen = preview.config.peers.listen;
            TcpListener::bind(listen).with_context(|| format!("cannot listen for other nodes on {listen}"))?;
        }
        sandbox::check(machine, &preview.config, &preview.drop_in, &preview.files)?;
        // A manager that runs with an earlier ossec.conf might start neither with muster nor without it.
        progress!("Validating the configuration of the manager");
        settings_copy::validate(home).context("the manager would not start again")?;
        self.setup_notes = preview.notes;
        self.setup_notes.accept("api.certificate");
        Ok((preview.config, preview.changes))
    }

    /// Returns the password of `wazuh-wui`, unless the setup can do without it.
    fn manager_password(&self, machine: &Machine, home: &Home) -> anyhow::Result<Option<String>> {
        let users = ManagerUsers::of(home);
        let is_provided = self.settings.contains_key("upstream") || machine.file(MANAGER_PASSWORD).exists();
        if is_provided
            || users.has_default_password("wazuh-wui")?
            || passwords::handed_over(home, "wazuh-wui").is_some()
        {
            return Ok(None);
        }
        let password = match &self.args.manager_password_file {
            Some(path) => safe_input::password(path).with_context(|| path.display().to_string())?.reveal().to_owned(),
            None if std::io::stdin().is_terminal() => {
                rpassword::prompt_password("Password of wazuh-wui in the Wazuh API (see the dashboard's wazuh.yml): ")?
            }
            None => bail!(UsageError("the node needs the password of wazuh-wui; set --manager-password-file".into())),
        };
        ensure!(users.accepts("wazuh-wui", &password)? != Some(false), "the password of wazuh-wui is wrong");
        Ok(Some(password))
    }

    /// Returns the plan: `details`, the notes and the numbered steps.
    pub(super) fn plan(&self, details: &str, steps: &[String]) -> String {
        let (earlier, start) = steps.split_at(steps.len().saturating_sub(1));
        let steps = [earlier, &self.address_steps, start].concat();
        let notes = [self.setup_notes.lines(), self.notes.clone()].concat();
        details.to_owned() + &plan_text(&notes, &format!("{} at {}", self.name, self.addresses.host), &steps)
    }
}

/// Returns the last step in the plan of a replacement.
pub(super) fn restart_step(journal: &Journal) -> String {
    if journal.home.is_some() { "Start muster, and restart the Wazuh manager." } else { "Start muster." }.to_owned()
}

pub(super) fn plan_text(notes: &[String], host: &str, steps: &[String]) -> String {
    let mut lines: Vec<String> = notes
        .iter()
        .map(|note| if note.starts_with("warning: ") { note.clone() } else { format!("note: {note}") })
        .collect();
    lines.push(format!("\nPlan for {host}:"));
    lines.extend(steps.iter().enumerate().map(|(index, step)| format!("  {}. {step}", index + 1)));
    format!("{}\n\n", lines.join("\n").trim_start())
}

fn find_manager(args: &DraftArgs, machine: &Machine) -> anyhow::Result<Option<(Home, OssecConf)>> {
    let home = Home::new(absolute(args.home.clone().unwrap_or_else(|| machine.path("var/ossec")))?);
    let (has_service, shown) = (machine::property(MANAGER, "LoadState")? == "loaded", home.path().display());
    // An agent has the same directory, but no analysis daemon.
    if !home.join("bin/wazuh-analysisd").exists() {
        ensure!(args.home.is_none() && !has_service, "{shown} contains no Wazuh manager; set --home to its directory");
        return Ok(None);
    }
    ensure!(has_service, "{shown} contains a Wazuh manager, but systemd has no service {MANAGER}");
    let version = manager_version(&home)?;
    ensure!(version.starts_with("v4.14."), "muster needs Wazuh 4.14, and this manager has {version}; upgrade it first");
    let conf = OssecConf::read(&home)?;
    ensure!(
        conf.serves_agents(),
        "the manager accepts no agents; after an earlier setup, run `muster manager setup --undo`"
    );
    Ok(Some((home, conf)))
}

fn read_settings(args: &DraftArgs) -> anyhow::Result<Table> {
    let Some(path) = &args.settings else { return Ok(Table::new()) };
    let text = safe_input::text(path)?;
    let settings = text.parse::<Table>().map_err(|error| {
        let line = text.bytes().take(error.span().map_or(0, |span| span.start)).filter(|byte| *byte == b'\n').count();
        anyhow!("{}, line {}: {}", path.display(), line + 1, error.message()) // the line itself may have a password
    })?;
    for (section, keys) in RESERVED {
        if let Some(key) = keys.iter().find(|key| settings.get(section).and_then(|table| table.get(**key)).is_some()) {
            bail!(UsageError(format!("remove {section}.{key} from {}, because this command sets it", path.display())));
        }
    }
    Ok(settings)
}

/// Returns an error of the drafted `text` in terms of the operator's file. Its lines differ, but its keys are the same.
fn in_settings(path: &Path, text: &str, error: &ConfigError) -> anyhow::Error {
    let ConfigError::Syntax { line, message, .. } = error else { return anyhow!("{}: {error}", path.display()) };
    let lines: Vec<&str> = text.lines().take(*line).collect();
    let section = lines.iter().rfind(|line| line.starts_with('[')).map(|line| line.trim_matches(['[', ']']));
    let key = lines.last().and_then(|line| line.split_once(" = ")).map(|(key, _)| key);
    anyhow!("{}: {}: {message}", path.display(), section.into_iter().chain(key).collect::<Vec<_>>().join("."))
}

/// Wazuh creates a certificate for `localhost`, which no client can verify. Clients may depend on any other one.
fn has_custom_api_certificate(home: &Home) -> bool {
    let certificates = ApiYaml::read(home).ok().and_then(|api| safe_input::certificates(&api.certificate().0).ok());
    hosts_in_pem(&certificates.unwrap_or_default()).iter().any(|host| host != "localhost" && host != "127.0.0.1")
}

/// Adds the values of `other` to `table`, section by section.
pub(super) fn merge(table: &mut Table, other: Table) {
    for (key, value) in other {
        match (table.get_mut(&key), value) {
            (Some(Value::Table(section)), Value::Table(values)) => merge(section, values),
            (_, value) => _ = table.insert(key, value),
        }
    }
}
