//! `muster host join`: adds this host to the cluster that a join token names.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clap::Args;
use muster_api::cluster::join::{JoinProgress, JoinStep};
use muster_cli::input::{UsageError, text_file};
use muster_control::NodeId;
use muster_manager::Home;
use muster_manager::setup::OssecConf;
use muster_wazuh::v4::KeyFile;
use rcgen::{KeyPair, PublicKeyData as _};
use serde_json::json;
use tokio::net::TcpStream;
use toml::Table;

use super::draft::{Draft, DraftArgs, KEY, merge};
use super::join_client::JoinClient;
use super::journal::{Journal, Stage};
use super::machine::{self, ARCHIVES, Machine};
use super::temporary_node::TemporaryNode;
use super::{cutover, join_copy, way_back};
use crate::certs::{Authority, JoinToken, with_port};
use crate::config::Config;
use crate::join_signer::{AGENT_AUTHORITY, AUTHORITY, CERTIFICATE, ENROLLMENT_PASSWORD};
use crate::manager::settings_copy::AcceptedScripts;
use crate::password_generator;

/// Timeout for the test of a connection to another member.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

const NOT_REACHED: &str = "the leader could not add this node (check the firewall; another --address needs `muster host leave` and a new token)";

const PROMOTED_LATER: &str = "The leader gives it a vote as soon as that leads to three or five running voters,\nand `muster cluster status` shows no fault for it.";

/// Arguments of `muster host join`.
#[derive(Debug, Args)]
pub(crate) struct JoinArgs {
    /// Join token from `muster host init` or `muster host token`. Other users of this host can see a command line, so
    /// you can also use --token-file, set MUSTER_JOIN_TOKEN, or paste the token when the command asks for it.
    #[arg(value_name = "JOIN_TOKEN")]
    token: Option<String>,
    /// File that contains the join token.
    #[arg(long, value_name = "FILE", conflicts_with = "token")]
    token_file: Option<PathBuf>,
    /// Join as a witness: a voter without a manager that takes no agents. It gives two managers fault tolerance. Like any
    /// node, it holds the keys of all agents.
    #[arg(long, conflicts_with = "home")]
    witness: bool,
    #[command(flatten)]
    scripts: AcceptedScripts,
    #[command(flatten)]
    draft: DraftArgs,
}

impl JoinArgs {
    fn token(&self, journal: &Journal) -> anyhow::Result<JoinToken> {
        let read = |path: &PathBuf| text_file::read(path).with_context(|| format!("cannot read {}", path.display()));
        let given = self.token_file.as_ref().map(read).transpose()?.or_else(|| self.token.clone());
        let variable = std::env::var("MUSTER_JOIN_TOKEN").ok().filter(|text| !text.is_empty());
        let text = match given.or(variable).or_else(|| journal.token.clone()) {
            Some(text) => text,
            None if std::io::stdin().is_terminal() => rpassword::prompt_password("Join token: ")?,
            None => {
                bail!(UsageError("a join token is needed; `muster host token` on the first host prints one".into()))
            }
        };
        Ok(text.parse::<JoinToken>().map_err(|error| UsageError(error.to_string()))?)
    }
}

pub(super) async fn run(args: &JoinArgs) -> anyhow::Result<()> {
    let machine = Machine::lock(&args.draft.machine).await?;
    let mut journal = Journal::read(&machine)?;
    ensure!(journal.stage < Stage::Leaving, "this host is leaving its cluster; finish that with `muster host leave`");
    let mut token = args.token(&journal)?;
    if journal.stage > Stage::Draft {
        let earlier = journal.token.as_deref().context("this is the first host; run the command on another one")?;
        let earlier: JoinToken = earlier.parse()?;
        let has_run = journal.stage > Stage::Confirmed || machine.config()?.node.replica_dir().exists();
        if earlier != token && !has_run && !args.draft.dry_run {
            journal.discard(&machine)?;
        } else {
            let is_same_cluster = earlier.fingerprint == token.fingerprint;
            ensure!(is_same_cluster, "this host belongs to another cluster; run `muster host leave` first");
            ensure!(
                earlier == token || journal.stage > Stage::Confirmed,
                "this host began to join with another token; repeat the command without a token to finish that, or run \
                 `muster host leave` to start over"
            );
            token = earlier;
        }
    }
    let stage = journal.stage;
    if stage == Stage::Draft {
        let plan = plan(args, &machine, &mut journal, &token).await;
        args.draft.decide(&machine, &mut journal, plan)?;
    }
    if args.draft.dry_run {
        return args.draft.finish_dry_run(stage);
    }
    if stage != Stage::Draft && stage != Stage::Complete {
        args.draft.check_repeat(&machine, &journal)?;
        progress!("Continuing with the plan and the token that were confirmed earlier");
    }
    let config = machine.config()?;
    ensure!(
        config.node.witness || !args.witness,
        "this host has a node that is no witness; run `muster host leave` first"
    );
    if let Some(home) = journal.home().filter(|_| stage == Stage::Confirmed) {
        // Wazuh has run since the plan.
        let conf = OssecConf::read(&home)?;
        ensure!(!conf.serves_agents() || conf.is_worker() || !has_own_agents(&machine, &home)?, own_agents(&home));
    }
    let steps = async |journal: &mut Journal| execute(&machine, journal, &config, &token).await;
    let role = way_back::or_to_wazuh(&machine, &mut journal, steps).await?;
    let faults = match journal.home() {
        Some(home) => join_copy::indexer_faults(&home).await,
        None => Vec::new(),
    };
    let (name, node_id) = (&config.node.name, config.node.id.get());
    let text = if faults.is_empty() {
        format!("\n{name} is ready. {role}\n")
    } else {
        let faults = faults.join("\n  ");
        format!("\n{name} has joined. {role}\nBut not all of its data reaches the dashboard:\n  {faults}\n")
    };
    let result = json!({ "changed": stage != Stage::Complete, "node_id": node_id, "indexer_faults": faults });
    args.draft.output.print(&result, &text)
}

async fn plan(args: &JoinArgs, machine: &Machine, journal: &mut Journal, token: &JoinToken) -> anyhow::Result<String> {
    let (mut draft, key) = (Draft::new(&args.draft, machine, &token.address)?, KeyPair::generate()?);
    ensure!(!args.witness || draft.manager.is_none(), "this host has a Wazuh manager, so it cannot be a witness");
    draft.is_witness = args.witness;
    let client = JoinClient::connect(token, &key.serialize_pem(), &draft.name, &draft.peer_address).await?;
    let cluster = client.step(JoinStep::Check).await?;
    let id = cluster.node_id;
    let mut settings: Table = cluster.settings.parse()?;
    let members: Vec<_> =
        cluster.members.iter().map(|member| json!({ "id": member.node_id, "address": member.peer_address })).collect();
    let own = json!({ "node": { "id": id }, "cluster": { "join": true, "members": members } });
    merge(&mut settings, Table::try_from(own)?);
    journal.token = Some(token.to_string());
    let config = draft.write(machine, journal, settings)?;
    check_manager(machine, &draft, &config, &cluster)?;
    let (mut shared, mut copied) = (client.shared_settings().await?, Vec::new());
    ensure!(
        shared.is_some() || !args.witness,
        "the first host runs an earlier version; upgrade it before you add a witness"
    );
    if let Some(shared) = &mut shared {
        copied = join_copy::add_node_sections(machine, journal, shared, &cluster.unshared_sections)?;
        shared.sections.retain(|name, _| name.starts_with('<')); // the journal needs no other secrets
    }
    journal.shared = shared.map(|shared| (shared, args.scripts.clone()));
    let settings = join_copy::plan_manager(&mut draft, &config, journal.shared.as_ref()).await?;

    // The real files arrive when the token is redeemed. Until then, the checks read stand-ins.
    let stand_in = Authority::create(config.cluster.id.clone())?;
    let certificate =
        stand_in.certify(NodeId::new(id), std::slice::from_ref(&draft.addresses.host), key.der_bytes())?;
    journal.write(machine, KEY, &key.serialize_pem())?;
    journal.write(machine, CERTIFICATE, &certificate)?;
    journal.write(machine, AUTHORITY, stand_in.certificate())?;
    let password = password_generator::generate();
    for (name, content) in [(ENROLLMENT_PASSWORD, password.reveal()), (AGENT_AUTHORITY, stand_in.certificate())] {
        if cluster.settings.contains(name) {
            journal.write(machine, name, content)?;
        }
    }
    let (_, details) = draft.check(machine, journal)?;
    if cluster.settings.contains(ENROLLMENT_PASSWORD)
        && config.enrollment.password_file == Some(machine.file(ENROLLMENT_PASSWORD))
    {
        draft.notes.retain(|note| !note.starts_with("enrollment.password_file stays"));
        draft.notes.push("agents will enroll here with the password of the first host".to_owned());
    }
    for section in &cluster.unshared_sections {
        draft.notes.push(if copied.contains(section) {
            format!("this node gets [{section}] of the first host, with the files that it names")
        } else {
            format!("the first host has settings in [{section}], which are not copied; see --settings")
        });
    }
    for member in &cluster.members {
        let (node, address) = (member.node_id, member.peer_address.as_str());
        if !matches!(tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await, Ok(Ok(_))) {
            let text = format!("this host cannot reach node {node} at {address}");
            ensure!(!member.leader, "{text}; open that port between all hosts");
            draft.notes.push(format!("{text}; unless that node is down, open the port between all hosts"));
        }
    }
    let mut steps = vec![format!("Join the cluster at {} as node {id}, and catch up with it.", token.address)];
    let rest: &[&str] =
        if journal.home.is_some() { &[cutover::STOP_STEP, cutover::START_STEP] } else { &["Enable and start muster."] };
    steps.extend(rest.iter().map(ToString::to_string));
    steps.extend(config.node.voter.then(|| "Become a voter, if that gives the cluster three or five.".to_owned()));
    Ok(draft.plan(&(settings + &details), &steps))
}

/// A node replaces the agents of its manager with those of the cluster, so the manager must have no others.
fn check_manager(machine: &Machine, draft: &Draft<'_>, config: &Config, cluster: &JoinProgress) -> anyhow::Result<()> {
    let Some((home, conf)) = &draft.manager else { return Ok(()) };
    let has_agents = if cluster.agents > 0 { has_own_agents(machine, home)? } else { agents(home)?.is_some() };
    if !has_agents {
        return Ok(());
    }
    ensure!(conf.is_worker(), own_agents(home));
    ensure!(
        cluster.agents > 0 && conf.cluster_name().as_ref() == Some(&config.cluster.name),
        "the cluster has no agents or a different name, so it was not created from this worker's master; run `muster \
         host init` on that master"
    );
    Ok(())
}

/// Returns the content of `client.keys`, if it has agents.
fn agents(home: &Home) -> anyhow::Result<Option<Vec<u8>>> {
    let keys = if home.client_keys().exists() { std::fs::read(home.client_keys())? } else { Vec::new() };
    Ok(Some(keys).filter(|keys| !KeyFile::parse(keys).is_ok_and(|keys| keys.agents.is_empty())))
}

/// Returns whether the manager has agents, other than those with which it left a cluster.
fn has_own_agents(machine: &Machine, home: &Home) -> anyhow::Result<bool> {
    let Some(keys) = agents(home)? else { return Ok(false) };
    let is_copy = |archive: &PathBuf| std::fs::read(archive.join("client.keys")).is_ok_and(|copy| copy == keys);
    Ok(!machine::contents(&machine.path(ARCHIVES))?.iter().any(is_copy))
}

fn own_agents(home: &Home) -> String {
    format!(
        "this manager has agents and is not a Wazuh worker, so joining could lose them; import them with `muster \
         import` unless the cluster has them, and then empty {}",
        home.client_keys().display()
    )
}

/// Returns a sentence about the role of the node.
async fn execute(
    machine: &Machine,
    journal: &mut Journal,
    config: &Config,
    token: &JoinToken,
) -> anyhow::Result<String> {
    let connect = async || {
        let key = std::fs::read_to_string(machine.file(KEY)).context("cannot read the key of the node")?;
        let address = with_port(&config.node.address, config.peers.listen.port());
        JoinClient::connect(token, &key, config.node.name.as_str(), &address).await
    };
    if journal.stage == Stage::Confirmed {
        if !journal.is_manager_set_up()? {
            if let Some(home) = journal.home()
                && !OssecConf::read(&home)?.is_worker()
            {
                journal.own_keys = Some(String::from_utf8(agents(&home)?.unwrap_or_default())?);
            }
            catch_up(machine, journal, &connect().await?).await?;
        }
        cutover::configure(machine, journal, std::future::ready(Ok(()))).await?;
    }
    join_copy::start(machine, journal, config).await?;
    let role = if journal.stage == Stage::Complete {
        "It had already joined, so nothing was changed.".to_owned()
    } else if config.node.voter {
        progress!("Checking whether the node can become a voter");
        let promoted = async { connect().await?.step(JoinStep::Promote).await };
        match promoted.await {
            Ok(progress) => role(&progress),
            Err(error) => format!("Its role is unknown ({error:#}). {PROMOTED_LATER}"),
        }
    } else {
        "It remains a learner, because it has node.voter = false.".to_owned()
    };
    (journal.shared, journal.own_keys) = (None, None);
    journal.advance(machine, Stage::Complete)?;
    Ok(role)
}

/// Makes the node a learner that has the whole state, while Wazuh keeps running.
async fn catch_up(machine: &Machine, journal: &mut Journal, client: &JoinClient) -> anyhow::Result<()> {
    progress!("Requesting the certificate");
    let files = client.step(JoinStep::Redeem).await?.files;
    for name in [AUTHORITY, CERTIFICATE, ENROLLMENT_PASSWORD, AGENT_AUTHORITY] {
        if journal.files.contains(name) {
            machine.write(name, files.get(name).with_context(|| format!("the cluster did not send {name}"))?)?;
        }
    }
    progress!("Joining as a learner");
    let mut node = TemporaryNode::start(machine, journal)?;
    node.listening().await?;
    client.step(JoinStep::Add).await.context(NOT_REACHED)?;
    progress!("Catching up with the cluster");
    node.ready().await?;
    node.stop().await
}

fn role(progress: &JoinProgress) -> String {
    let voters: Vec<u64> = progress.members.iter().filter(|one| one.voter).map(|one| one.node_id).collect();
    match voters.len() {
        count if voters.contains(&progress.node_id) => format!("It is one of {count} voters."),
        1 if progress.members.len() == 2 => "It is a learner, and the cluster has no fault tolerance yet.\n\
              It becomes a voter when the third host joins, because two voters are less available than one."
            .to_owned(),
        count @ 5.. => format!("It remains a learner, because the cluster already has {count} voters."),
        ..3 => format!("It is a learner, and the cluster has no fault tolerance yet.\n{PROMOTED_LATER}"),
        count => format!("It is a learner beside {count} voters. {PROMOTED_LATER}"),
    }
}
