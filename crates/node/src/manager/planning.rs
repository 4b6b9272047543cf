//! Plans all changes of the setup. Nothing is written here.

use std::path::{Component, Path, PathBuf};

use anyhow::{Context, bail, ensure};
use muster_cli::input::text_file;
use muster_manager::Home;
use muster_manager::setup::{
    Access, Account, ApiYaml, DropIn, InternalOptions, OssecConf, Plan, Record, Settings, manager_version, safe_fs,
};
use muster_wazuh::v4::enrollment::Password;

use super::config_file::ConfigFile;
use super::enrollment::{self, ManagerEnrollment};
use super::host::Host;
use super::notes::SetupNotes;
use super::passwords::PasswordChanges;
use super::safe_input;
use super::{history, manager_api, upgrades};
use crate::certs::Pair;
use crate::config::TlsFiles;
use crate::password_generator;

/// Folders of the manager in which its user can replace or rename any file.
const MANAGER_FOLDERS: [&str; 2] = ["etc", "api/configuration"];

/// The changes of a setup.
pub(super) struct Setup {
    pub(super) plan: Plan,
    /// All notes. The plan has none.
    pub(super) notes: SetupNotes,
    /// They are written after the plan, which has the password of the node.
    pub(super) passwords: PasswordChanges,
    /// The user as which the node has to run.
    pub(super) account: Account,
    /// What makes systemd run the node as this user. `None` if the node is not that of the package.
    pub(super) drop_in: Option<DropIn>,
}

/// Plans the setup. Afterwards `host` has the new configuration.
///
/// # Errors
/// Fails if a file is unreadable, or the user has to change something first.
pub(super) fn plan(host: &mut Host) -> anyhow::Result<Setup> {
    let home = host.home.clone();
    let version = manager_version(&home)?;
    let (conf, api, options) = (OssecConf::read(&home)?, ApiYaml::read(&home)?, InternalOptions::read(&home)?);
    let (account, mut plan) = (Account::of_manager(&home)?, Plan::default());
    let (has_moved, named_by_root) = (!conf.serves_agents(), host.files());

    let (mut settings, mut notes) = (Settings::default(), SetupNotes::default());
    if !version.starts_with("v4.14.") {
        let effect = "no inventory reaches the vulnerability detection and the indexer";
        settings.notes.push(format!("muster supports Wazuh 4.14, and this is {version}: {effect}"));
    }
    if host.config.manager.is_none() {
        settings.set("manager", "home", home.path().to_str().context("--home is not valid UTF-8")?);
    }
    settings.set_explicit("agents", "manager_version", version);
    settings.set_explicit("cluster", "name", history::cluster_name(host, &conf));
    conf.translate(&mut settings)?;
    enrollment::use_verifiable_certificate(&host.config, &mut settings);
    if host.keeps_open_enrollment && !has_moved && ManagerEnrollment::of(&home, &conf)? == ManagerEnrollment::UsedOpenly
    {
        settings.set("enrollment", "allow_no_password", true);
        settings.notes.push(enrollment::STAYS_OPEN.to_owned());
    }
    api.translate(has_moved, &mut settings)?;
    options.translate(&mut settings);
    let content = safe_fs::read(&host.path)?;
    let mut file = ConfigFile::parse(content, &host.path)?;
    file.add(settings, &mut notes)?;
    host.config = file.add(upgrades::settings(host, &conf)?, &mut notes)?;

    let mut ports = host.ports();
    let present = Some(api.port()?).filter(|port| has_moved && !ports.is_taken(*port));
    let port = manager_api::upstream_port(&host.config).or(present);
    ensure!(
        !port.is_some_and(|port| ports.is_taken(port)),
        "upstream.url uses one of the node's own ports; choose another port"
    );
    let port = port.or_else(|| ports.choose_after(host.config.api.listen[0].port())).context("no port is free")?;
    ports.take(port);
    if host.config.upstream.is_none() {
        let upstream = manager_api::upstream(host, &api, port, &account, &mut plan)?;
        host.config = file.add(upstream, &mut notes)?;
    }
    manager_api::keep_certificate(host, &api, &account, &mut plan)?;
    check_new_paths(host, &account, &named_by_root)?;
    keep_enrollment_password(host, &account, &mut plan)?;
    notes.uncertified_address = check_certificates(host, &plan)?;
    let passwords = PasswordChanges::for_setup(host, &account, &mut plan)?;

    // `ossec.conf` is the last file. If the setup is interrupted, the next run still finds the settings of the manager.
    plan.write(&host.path, file.into_bytes(), account.readable())?;
    let mut drop_in = DropIn::new(&host.path, &home, &host.config.node.data_dir, &account);
    match (ports.privileged(), &mut drop_in) {
        (Some(_), Some(drop_in)) => drop_in.allow_privileged_ports(),
        (Some(port), None) => plan.notes.push(format!(
            "the node does not run as root, so it needs the capability CAP_NET_BIND_SERVICE to open port {port}"
        )),
        (None, _) => {}
    }
    drop_in.iter().try_for_each(|drop_in| drop_in.plan(&mut plan))?;
    let (content, _) = conf.correct(host.identity(), ports)?;
    let contents = [(api.path(), api.correct(port)), (options.path(), options.correct()), (conf.path(), Some(content))];
    for (path, content) in contents {
        content.map_or(Ok(()), |content| plan.write(path, content, account.readable()))?;
    }
    host.permissions(account.clone()).plan(&mut plan)?;
    notes.general.append(&mut plan.notes);
    notes.general.extend(history::notes(host, &conf));
    Ok(Setup { plan, notes, passwords, account, drop_in })
}

/// Plans the undo of a setup. `config` is the configuration file of the node, which may be missing.
///
/// # Errors
/// Fails if a copy is unreadable, or without `force` if edits of the user would be lost.
pub(super) fn plan_undo(record: &Record, home: &Home, config: &Path, force: bool) -> anyhow::Result<Plan> {
    let resolved = config.canonicalize().ok();
    let is_valid = |path: &Path, content: &[u8]| match path.ends_with("ossec.conf") {
        true => OssecConf::parse(home, content.to_vec()).is_ok(),
        false => Some(path) != resolved.as_deref() || ConfigFile::parse(content.to_vec(), path).is_ok(),
    };
    let mut plan = record.plan_undo(force, is_valid)?;
    DropIn::plan_undo(config, &mut plan);
    Ok(plan)
}

/// Checks the paths that the configuration has got from `ossec.conf` and `api.yaml`. The user of the manager can edit both
/// files, so a path from there must not make the setup open a protected file to this user.
fn check_new_paths(host: &Host, account: &Account, named_by_root: &[PathBuf]) -> anyhow::Result<()> {
    let permissions = host.permissions(account.clone());
    let folders =
        MANAGER_FOLDERS.map(|name| host.home.join(name).canonicalize().unwrap_or_else(|_| host.home.join(name)));
    let may_open = |path: &Path| folders.iter().any(|folder| path.starts_with(folder) || folder.starts_with(path));
    let is_new = |path: &PathBuf| !named_by_root.contains(path) && *path != manager_api::password_path(host);
    for path in host.files().into_iter().filter(is_new) {
        let mut obstacles = account.obstacles(&path, Access::Read).into_iter().map(|(obstacle, _)| obstacle);
        // With `..`, the way to the file could lead through any folder after the next rename.
        ensure!(
            !path.strip_prefix(host.home.path()).unwrap_or(&path).components().any(|part| part == Component::ParentDir),
            "ossec.conf or api.yaml names {}: write this path without ..",
            path.display()
        );
        if let Some(protected) = obstacles.find(|obstacle| permissions.is_own(obstacle) && !may_open(obstacle)) {
            bail!(
                "ossec.conf or api.yaml names {}, but the user {} has no access to {}, and the setup gives such access \
                 only in etc and api/configuration; correct the path, or give the access yourself",
                path.display(),
                Account::user_name(account.user),
                protected.display(),
            );
        }
    }
    Ok(())
}

/// Without `authd.pass`, authd uses a random password. A node needs the file.
fn keep_enrollment_password(host: &Host, account: &Account, plan: &mut Plan) -> anyhow::Result<()> {
    let Some(path) = &host.config.enrollment.password_file else { return Ok(()) };
    if *path == host.home.join("etc/authd.pass") && !path.exists() {
        plan.write_secret(path, &format!("{}\n", password_generator::generate().reveal()), account.readable())?;
        plan.notes.push(format!("{} gets a random password: use the same file on all hosts", path.display()));
        return Ok(());
    }
    let content = safe_fs::read(path)?;
    Password::of_file(&text_file::to_utf8(content))
        .with_context(|| format!("{}: invalid first line", path.display()))?;
    Ok(())
}

/// Checks that the node can start with the certificates that it takes over. Returns a note if the API certificate lacks the
/// node's address.
fn check_certificates(host: &Host, plan: &Plan) -> anyhow::Result<Option<String>> {
    let (config, mut note) = (&host.config, None);
    if let Some(path) = &config.enrollment.agent_ca {
        safe_input::certificates(path).with_context(|| format!("enrollment.ssl_agent_ca = {}", path.display()))?;
    }
    if let Some(path) = config.upstream.as_ref().map(|upstream| &upstream.ca).filter(|path| !plan.changes(path)) {
        safe_input::certificates(path).with_context(|| format!("upstream.ca = {}", path.display()))?;
    }
    for (table, files) in [("enrollment", &config.enrollment_tls()), ("api", &config.api_tls())] {
        let Some(files) = files.as_ref().filter(|files| !plan.changes(&files.certificate)) else { continue };
        let name = files.certificate.display();
        let context = || format!("muster cannot use {name}; set {table}.certificate and {table}.key to other files");
        let pair = usable_pair(files).with_context(context)?;
        if table == "api" && !pair.missing_hosts(std::slice::from_ref(&config.node.address)).is_empty() {
            let effect = "`muster login` will refuse this address: see docs/reference/host-commands.md#api-certificate";
            note = Some(format!("{name} is not valid for {}, so {effect}", config.node.address));
        }
    }
    Ok(note)
}

fn usable_pair(files: &TlsFiles) -> anyhow::Result<Pair> {
    let key = safe_input::private_key(&files.key).with_context(|| files.key.display().to_string())?;
    Ok(Pair { certificate: safe_input::certificates(&files.certificate)?, key }.ordered()?)
}

/// An agent that a new cluster does not know enrolls again. It would get the id of another agent, and lose its files.
pub(super) fn open_enrollment(host: &Host) -> Option<String> {
    let config = &host.config;
    let listen = config.enrollment.listen;
    (enrollment::has_agents(&host.home) && host.starts_cluster() && !listen.ip().is_loopback())
        .then(|| format!("the manager has agents: keep port {} closed until `muster import` is done", listen.port()))
}
