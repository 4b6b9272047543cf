//! `muster host init`: creates a cluster of one node, with the data of the manager on its host.
//!
//! The checks, including a complete trial import, run before the prompt. The command creates the cluster while Wazuh
//! still runs, and stops the manager only for the import and the setup.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::{Context, Error, ensure};
use clap::Args;
use muster_control::{EnrollmentAccess, NodeId};
use muster_manager::setup::safe_fs;
use muster_raft::ClusterId;
use serde_json::json;
use toml::Table;

use super::draft::{Draft, DraftArgs, START_STEP, STOP_STEP};
use super::journal::Journal;
use super::login::{Login, generated_passwords};
use super::machine::Machine;
use super::runner::first_node::import;
use super::runner::{Options, Runner};
use super::state::{Origin, Request, Stage, Start};
use super::temporary_node::TemporaryNode;
use super::{address, floating, invitation};
use crate::certs::Authority;
use crate::config::Config;
use crate::config::host_files::{AUTHORITY, AUTHORITY_KEY, BACKUP_KEY, CERTIFICATE, ENROLLMENT_PASSWORD, KEY};
use crate::join_signer::{api_address, api_certificate, api_certificate_file};
use crate::manager::enrollment::{ManagerEnrollment, STAYS_OPEN};
use crate::manager_users::ManagerUsers;
use crate::new_passwords::PASSWORDS;
use crate::password_generator;
use crate::restore::todo_text;
use crate::snapshot_file::{generate_key, public_key_in};

/// The section of the manual that lists the replacements for those checks.
const CHECKS: &str = "/usr/share/doc/muster/docs/operations/manager-host.md#wazuhs-tools-and-checks";

/// Id of the node that creates a cluster.
pub(super) const FIRST_NODE: u64 = 1;

/// An address that is reserved for documentation, so only the default route leads to it.
pub(super) const ELSEWHERE: &str = "203.0.113.1:1516";

/// Arguments of `muster host init`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Number of hosts that the cluster will have. The command prints a join token for each additional host.
    #[arg(long, value_name = "NUMBER", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=25))]
    pub(super) hosts: u8,
    /// An IP address in this host's subnet, which keepalived moves to a healthy host. It is either unused, or the address
    /// of this host that the agents already know. Hosts that join later inherit the address. For a large fleet, list
    /// one address for each host.
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',', value_parser = floating::parse_address)]
    pub(super) floating_address: Vec<IpAddr>,
    #[command(flatten)]
    pub(super) draft: DraftArgs,
}

impl InitArgs {
    /// Refuses a `--floating-address` that the existing configuration lacks, instead of ignoring it.
    pub(super) fn check_floating_address(&self, machine: &Machine, start: Start) -> anyhow::Result<()> {
        let is_used = start == Start::NewNode || self.floating_address.is_empty();
        ensure!(
            is_used || machine.config()?.floating.addresses == self.floating_address,
            "this host already has a configuration; leave out --floating-address, and run `muster host floating-address` afterwards"
        );
        Ok(())
    }
}

pub(super) async fn run(args: &InitArgs) -> anyhow::Result<()> {
    let machine = Machine::lock(&args.draft.machine).await?;
    let mut journal = Journal::read(&machine)?;
    let (stage, start) =
        (journal.state.stage, journal.state.admit(journal.origin(), Request::Init).map_err(Error::msg)?);
    args.check_floating_address(&machine, start)?;
    if start == Start::NewNode {
        let plan = plan(args, &machine, &mut journal).await;
        args.draft.decide(&machine, &mut journal, plan)?;
    }
    if !args.draft.proceeds(&machine, &journal, start)? {
        return Ok(());
    }
    Runner::new(&machine, &mut journal, Options { hosts: args.hosts, ..Options::default() }).set_up().await?;
    report(args, &machine, &journal, stage != Stage::Complete, false, &[])
}

/// Returns the files of the certificate authority and of the first node. Creates an authority, unless one is `kept`.
pub(super) fn certificates(
    kept: Option<Authority>,
    cluster: ClusterId,
    config: &Config,
) -> anyhow::Result<BTreeMap<String, String>> {
    let authority = kept.map_or_else(|| Authority::create(cluster), Ok)?;
    let pair = authority.issue(NodeId::new(FIRST_NODE), &config.certified_hosts(Some(&config.node.address)))?;
    let files = [
        (AUTHORITY, authority.certificate()),
        (AUTHORITY_KEY, authority.key()),
        (CERTIFICATE, &pair.certificate),
        (KEY, &pair.key),
    ];
    Ok(files.map(|(name, content)| (name.to_owned(), content.to_owned())).into())
}

/// Drafts and checks the files of the first node. Returns the changes to the manager.
///
/// `access` is what new agents have needed so far, if machines depend on it. Otherwise they need a generated password. The
/// manager's own password or authority takes precedence.
pub(super) fn draft_first_node(
    args: &InitArgs,
    machine: &Machine,
    journal: &mut Journal,
    draft: &mut Draft<'_>,
    cluster: &str,
    kept_authority: Option<Authority>,
    access: Option<&EnrollmentAccess>,
) -> anyhow::Result<String> {
    let mut settings = json!({
        "node": { "id": FIRST_NODE },
        "cluster": { "id": cluster, "members": [{ "id": FIRST_NODE, "address": draft.peer_address }] },
        "peers": { "ca_key": AUTHORITY_KEY },
    });
    if !args.floating_address.is_empty() {
        settings["floating"]["addresses"] = json!(args.floating_address);
    }
    match access {
        _ if manager_enrollment(draft)? == ManagerEnrollment::Protected => {}
        Some(EnrollmentAccess::Open) => settings["enrollment"]["allow_no_password"] = true.into(),
        _ => settings["enrollment"]["password_file"] = ENROLLMENT_PASSWORD.into(),
    }
    settings["backup"]["directory"] = json!(machine.path("var/lib/muster-backups"));
    let mut new_backup_key = None;
    if !draft.chooses_backup_encryption() {
        let public = if let Some(public) = draft.backup_recipient.take() {
            public
        } else if machine.file(BACKUP_KEY).exists() {
            public_key_in(&machine.read(BACKUP_KEY)?).with_context(|| machine.file(BACKUP_KEY).display().to_string())?
        } else {
            let (private, public) = generate_key();
            new_backup_key = Some(private);
            public
        };
        settings["backup"]["recipients"] = json!([public]);
    }
    let config = draft.write(machine, journal, Table::try_from(settings)?)?;
    if let Some(private) = new_backup_key {
        journal.write(machine, BACKUP_KEY, "")?; // the node must not be able to read the key
        safe_fs::write_private(&machine.file(BACKUP_KEY), private.as_bytes())?;
    }
    if config
        .enrollment
        .password_file
        .as_ref()
        .is_some_and(|path| *path == machine.file(ENROLLMENT_PASSWORD) && !path.exists())
    {
        let generated = password_generator::generate();
        let password = access.and_then(EnrollmentAccess::password).unwrap_or(generated.reveal());
        journal.write(machine, ENROLLMENT_PASSWORD, &format!("{password}\n"))?;
    }
    if access == Some(&EnrollmentAccess::Open)
        && !config.has_enrollment_credentials()
        && config.enrollment.allow_no_password
    {
        draft.notes.push(STAYS_OPEN.to_owned());
    }
    for (name, content) in certificates(kept_authority, config.cluster.id.clone(), &config)? {
        journal.write(machine, &name, &content)?;
    }
    let (config, details) = draft.check(machine, journal)?;
    // After a restore, a host of the previous cluster may still have the addresses.
    let of_cluster = if journal.origin() == Origin::Init { &[] } else { &config.floating.addresses[..] };
    let floating = floating::check(machine, &config, of_cluster, &[])?;
    draft.notes.extend(floating.notes);
    (draft.address_steps, journal.taken) = (floating.steps, floating.taken);
    let is_local = draft.addresses.host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    ensure!(
        args.hosts == 1 || is_local || config.api.listen.iter().any(|listen| !listen.ip().is_loopback()),
        "the API listens only on the loopback address, so no other host could join; set api.listen with --settings"
    );
    Ok(details)
}

fn manager_enrollment(draft: &Draft<'_>) -> anyhow::Result<ManagerEnrollment> {
    draft.manager.as_ref().map_or(Ok(ManagerEnrollment::Unused), |(home, conf)| ManagerEnrollment::of(home, conf))
}

async fn plan(args: &InitArgs, machine: &Machine, journal: &mut Journal) -> anyhow::Result<String> {
    let mut draft = Draft::new(&args.draft, machine, ELSEWHERE, &args.floating_address).await?;
    ensure!(!draft.is_wazuh("worker"), "this manager is a worker; run `muster host init` on the Wazuh master");
    let access = (manager_enrollment(&draft)? == ManagerEnrollment::UsedOpenly).then_some(&EnrollmentAccess::Open);
    let mut details = draft_first_node(args, machine, journal, &mut draft, "muster", None, access)?;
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
    steps.extend([STOP_STEP, import, START_STEP].map(str::to_owned));
    Ok(draft.plan(&details, &steps))
}

/// Prints how to log in, the commands for the other hosts, and what a restore leaves to do.
pub(super) fn report(
    args: &InitArgs,
    machine: &Machine,
    journal: &Journal,
    is_changed: bool,
    has_new_passwords: bool,
    todo: &[String],
) -> anyhow::Result<()> {
    let (config, now) = (&machine.config()?, std::time::UNIX_EPOCH.elapsed()?.as_secs());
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
    let is_restored = journal.origin() == Origin::Restore;
    if is_restored && !has_new_passwords {
        lines.push("  Passwords:  the same as at the time of the backup".to_owned());
    } else if is_restored && config.users.wazuh.is_some() && config.users.wazuh_wui.is_some() {
        lines.push("  Passwords:  those in [users] of muster.toml".to_owned());
    } else if !generated.is_empty() {
        let users: Vec<&str> = generated.keys().map(String::as_str).collect();
        lines.push(format!("  Passwords:  {} ({})", file.display(), users.join(", ")));
    } else if is_changed && journal.home.is_some() && config.users.wazuh.is_none() {
        lines.push("  Passwords:  the same as in Wazuh".to_owned());
    }
    let password = config.enrollment.password_file.iter();
    lines.extend(password.map(|file| format!("  New agents: need the password in {}", file.display())));
    let key = config.peers.ca_key.iter();
    lines.extend(key.map(|key| format!("  Back up:    {} (it signs new nodes, and is in no snapshot)", key.display())));
    let key = Some(machine.file(BACKUP_KEY)).filter(|key| key.exists());
    lines.extend(
        key.map(|key| format!("  Move away:  {} (the only key of the backups: keep it off the hosts)", key.display())),
    );
    lines.extend(
        journal.home.as_ref().map(|_| format!("  Monitoring: some of Wazuh's checks no longer work: {CHECKS}")),
    );
    let reminders =
        config.floating.addresses.iter().filter_map(|it| floating::network_files::reminder(&machine.path(""), *it));
    lines.extend(reminders.map(|reminder| format!("\nwarning: this host {reminder}.")));
    lines.push(match tokens.first() {
        Some(first) => format!(
            "\nRun one of these as root on each of the other hosts. Each token works once, until {}:\n\n{}",
            first.expires_at,
            tokens.iter().map(|token| invitation::command(token, config, is_restored)).collect::<String>(),
        ),
        None => "\nTo add a host, run `muster host token` here.\n".to_owned(),
    });
    let api = if has_only_wildcard { api_address(config) } else { api };
    let mut result = json!({
        "changed": is_changed, "node_id": config.node.id.get(), "api": format!("https://{api}"), "tokens": tokens,
    });
    let mut text = lines.join("\n");
    if !todo.is_empty() {
        result["todo"] = json!(todo);
        text += &todo_text(todo);
    }
    args.draft.output.print(&result, &text)
}
