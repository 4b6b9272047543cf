//! `muster host init`: creates a cluster of one node, with the data of the manager on its host.

use std::net::IpAddr;

use anyhow::{Context, ensure};
use clap::Args;
use muster_manager::Home;
use muster_manager::setup::{Account, Attributes};
use muster_wazuh::password_hash::{is_from_setup, is_imported_password};
use serde_json::json;
use toml::Table;

use super::draft::{Draft, DraftArgs, KEY};
use super::journal::{Journal, Stage};
use super::login::Login;
use super::machine::{self, Machine};
use super::temporary_node::TemporaryNode;
use super::{address, cutover, invitation, way_back};
use crate::certs::Authority;
use crate::config::Config;
use crate::join_signer::{
    AUTHORITY, CERTIFICATE, ENROLLMENT_PASSWORD, api_address, api_certificate, api_certificate_file,
};
use crate::manager_users::ManagerUsers;
use crate::new_passwords::PASSWORDS;
use crate::password_generator;

const AUTHORITY_KEY: &str = "ca.key";

/// An address that is reserved for documentation, so only the default route leads to it.
const ELSEWHERE: &str = "203.0.113.1:1516";

/// Arguments of `muster host init`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Number of hosts that the cluster will have. The command prints a join token for each of the others.
    #[arg(long, value_name = "NUMBER", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=25))]
    hosts: u8,
    #[command(flatten)]
    draft: DraftArgs,
}

pub(super) async fn run(args: &InitArgs) -> anyhow::Result<()> {
    let machine = Machine::lock(&args.draft.machine).await?;
    let mut journal = Journal::read(&machine)?;
    let stage = journal.stage;
    ensure!(stage < Stage::Leaving, "this host is leaving its cluster; finish that with `muster host leave`");
    ensure!(journal.token.is_none(), "this host has used a join token; run `muster host join` or `muster host leave`");
    if stage == Stage::Draft {
        let plan = plan(args, &machine, &mut journal).await;
        args.draft.decide(&machine, &mut journal, plan)?;
    }
    if args.draft.dry_run {
        return args.draft.finish_dry_run(stage);
    }
    if stage != Stage::Draft && stage != Stage::Complete {
        args.draft.check_repeat(&machine, &journal)?;
        progress!("Continuing with the plan that was confirmed earlier");
    }
    way_back::or_to_wazuh(&machine, &mut journal, async |journal| execute(args, &machine, journal).await).await?;
    report(args, &machine.config()?, &journal, stage != Stage::Complete)
}

async fn plan(args: &InitArgs, machine: &Machine, journal: &mut Journal) -> anyhow::Result<String> {
    let mut draft = Draft::new(&args.draft, machine, ELSEWHERE)?;
    ensure!(!draft.is_wazuh("worker"), "this manager is a worker; run `muster host init` on the Wazuh master");
    let mut settings = json!({
        "node": { "id": 1 },
        "cluster": { "id": "muster", "members": [{ "id": 1, "address": draft.peer_address }] },
        "peers": { "ca_key": AUTHORITY_KEY },
    });
    if draft.manager.is_none() {
        settings["enrollment"]["password_file"] = ENROLLMENT_PASSWORD.into();
    }
    let config = draft.write(machine, journal, Table::try_from(settings)?)?;
    if config.enrollment.password_file.is_some_and(|path| path == machine.file(ENROLLMENT_PASSWORD) && !path.exists()) {
        journal.write(machine, ENROLLMENT_PASSWORD, &format!("{}\n", password_generator::generate().reveal()))?;
    }
    let authority = Authority::create(config.cluster.id)?;
    let pair = authority.issue(config.node.id, &[config.node.address])?;
    journal.write(machine, AUTHORITY, authority.certificate())?;
    journal.write(machine, AUTHORITY_KEY, authority.key())?;
    journal.write(machine, CERTIFICATE, &pair.certificate)?;
    journal.write(machine, KEY, &pair.key)?;
    let (config, mut details) = draft.check(machine, journal)?;
    let is_local = draft.addresses.host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    ensure!(
        args.hosts == 1 || is_local || config.api.listen.iter().any(|listen| !listen.ip().is_loopback()),
        "the API listens only on the loopback address, so no other host could join; set api.listen with --settings"
    );
    let mut steps = vec!["Create a cluster, with its certificates and configuration in /etc/muster.".to_owned()];
    let Some(home) = journal.home() else {
        steps.push("Enable and start muster.".to_owned());
        return Ok(draft.plan(&details, &steps));
    };
    progress!("Trying the import on a temporary node");
    let mut node = TemporaryNode::start(machine, journal)?;
    node.ready().await?;
    let trial = import(&mut Login::first(&node.config).await?, &home).context("the trial import failed")?;
    details = format!("Result of the trial import:\n{trial}\n{details}");
    if ManagerUsers::of(&home).with_default_password()?.contains(&"wazuh-wui") {
        let note = "muster does not import default passwords, so the dashboard will need the new one of wazuh-wui";
        draft.notes.push(note.to_owned());
    }
    let import = "Import its agents, groups, rules and API users.";
    steps.extend([cutover::STOP_STEP, import, cutover::START_STEP].map(str::to_owned));
    Ok(draft.plan(&details, &steps))
}

/// Imports the manager, and returns the indented report.
fn import(login: &mut Login, home: &Home) -> anyhow::Result<String> {
    let report =
        machine::output(login.command("import")?.args(["--reserved-passwords", "--manager"]).arg(home.path()))?;
    Ok(report.lines().flat_map(|line| ["  ", line, "\n"]).collect())
}

async fn execute(args: &InitArgs, machine: &Machine, journal: &mut Journal) -> anyhow::Result<()> {
    if journal.stage == Stage::Confirmed && journal.is_manager_set_up()? {
        cutover::configure(machine, journal, std::future::ready(Ok(()))).await?;
    } else if journal.stage == Stage::Confirmed {
        progress!("Creating the cluster");
        journal.clear_data()?; // Wazuh may have enrolled agents since an earlier attempt
        let mut node = TemporaryNode::start(machine, journal)?;
        node.ready().await?;
        // The tokens come first, because the import replaces the password of this login.
        let mut login = Login::first(&node.config).await?;
        journal.invitations.clear();
        for _ in 1..args.hosts {
            journal.invitations.push(invitation::create(&mut login, None).await?);
        }
        journal.save(machine)?;
        let home = journal.home();
        let while_stopped = async {
            if let Some(home) = &home {
                progress!("Importing");
                progress!("{}", import(&mut login, home).context("the import failed")?.trim_end());
                forget_replaced_passwords(&node.config, home)?;
            }
            node.stop().await
        };
        cutover::configure(machine, journal, while_stopped).await?;
    }
    cutover::start(machine, journal).await?;
    journal.advance(machine, Stage::Complete)
}

/// Leaves only those generated passwords in their file that still work after the import.
fn forget_replaced_passwords(config: &Config, home: &Home) -> anyhow::Result<()> {
    let path = config.node.data_dir.join(PASSWORDS);
    let mut valid = Table::new();
    for (user, password) in generated_passwords(config) {
        let is_imported = |hash: String| !is_from_setup(&hash) && is_imported_password(&hash, &user) == Some(false);
        if !ManagerUsers::of(home).hash(&user)?.is_some_and(is_imported) {
            valid.insert(user, password);
        }
    }
    if valid.is_empty() {
        return machine::remove(&path);
    }
    let owner = Attributes::read(&config.node.data_dir)?;
    let write = || muster_cli::private_files::write_private(&path, valid.to_string().as_bytes());
    Ok(Account::new(owner.user, owner.group).run(write)??)
}

fn generated_passwords(config: &Config) -> Table {
    let text = std::fs::read_to_string(config.node.data_dir.join(PASSWORDS));
    text.ok().and_then(|text| text.parse().ok()).unwrap_or_default()
}

fn report(args: &InitArgs, config: &Config, journal: &Journal, is_changed: bool) -> anyhow::Result<()> {
    let now = std::time::UNIX_EPOCH.elapsed()?.as_secs();
    let valid = journal.invitations.iter().filter(|created| created.expires_at.timestamp().as_secs() > now);
    let tokens = valid.map(|created| invitation::redirected(created, config)).collect::<anyhow::Result<Vec<_>>>()?;
    let (api, certificate) = (address::for_clients(config, &api_certificate(config)?), api_certificate_file(config));
    let (has_only_wildcard, api) = (api.starts_with('*'), api.replace('*', "NAME"));
    let ca = if certificate == config.peers.certificate { &config.peers.ca } else { &certificate };
    let (generated, file) = (generated_passwords(config), config.node.data_dir.join(PASSWORDS));
    let mut lines = vec![format!("\n{} is ready.", config.node.name), format!("  Console:    https://{api}/")];
    lines.push(format!("  Log in:     muster login {api} --ca {}", ca.display()));
    if has_only_wildcard {
        lines
            .push("              The certificate has a wildcard, so replace NAME with a name of this host.".to_owned());
    }
    if !generated.is_empty() {
        let users: Vec<&str> = generated.keys().map(String::as_str).collect();
        lines.push(format!("  Passwords:  {} ({})", file.display(), users.join(", ")));
    } else if is_changed && journal.home.is_some() && config.users.wazuh.is_none() {
        lines.push("  Passwords:  the same as in Wazuh".to_owned());
    }
    let key = config.peers.ca_key.iter();
    lines.extend(key.map(|key| format!("  Back up:    {} (it signs new nodes, and is in no snapshot)", key.display())));
    lines.push(match tokens.first() {
        Some(first) => format!(
            "\nRun one of these as root on each of the other hosts. Each token works once, until {}:\n\n{}",
            first.expires_at,
            tokens.iter().map(|token| invitation::command(token, config)).collect::<String>(),
        ),
        None => "\nTo add a host, run `muster host token` here.\n".to_owned(),
    });
    let api = if has_only_wildcard { api_address(config) } else { api };
    let result = json!({
        "changed": is_changed, "node_id": config.node.id.get(), "api": format!("https://{api}"), "tokens": tokens,
    });
    args.draft.output.print(&result, &lines.join("\n"))
}
