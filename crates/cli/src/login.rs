//! `muster login` and `muster logout`, and the commands that show and select logins.

pub mod contexts;
pub mod whoami;

use clap::Args;
use muster_api::client::is_unavailable;
use muster_api::cluster::GetCluster;
use muster_api::wazuh::login::LogOut;
use reqwest::Url;
use serde_json::json;

use crate::client::sso::{self, SsoArgs};
use crate::client::{
    Client, ClusterArgs, ContextName, SavedLogin, TrustedCa, api_url, end_login, first_login, into_login,
};
use crate::input::UsageError;
use crate::output::ResultOutput;

/// Arguments of `muster login`.
#[derive(Debug, Args)]
pub struct LoginArgs {
    /// URLs of nodes. A bare HOST means https://HOST:55000. Default: the nodes from the last login. Commands fail over
    /// to the next node if a node does not respond. The login also saves the addresses listed in api.console_nodes. If
    /// that setting is missing, it saves the other nodes' addresses, with the same port.
    #[arg(value_name = "URL", value_parser = api_url, conflicts_with = "api")]
    nodes: Vec<String>,
    #[command(flatten)]
    output: ResultOutput,
    #[command(flatten)]
    cluster: ClusterArgs,
    #[command(flatten)]
    sso: SsoArgs,
}

/// Arguments of `muster logout`.
#[derive(Debug, Args)]
pub struct LogoutArgs {
    /// End all sessions of the user, including those in the console and on other machines.
    #[arg(long)]
    all: bool,
    /// Name of the stored login. Default: the current context.
    #[arg(long, value_name = "CONTEXT")]
    context: Option<ContextName>,
    #[command(flatten)]
    output: ResultOutput,
}

/// Logs in and stores the login.
///
/// # Errors
/// Fails if no node is reachable, its certificate is not trusted, or the login is refused.
pub async fn log_in(args: &LoginArgs) -> anyhow::Result<()> {
    let (context, _) = ContextName::selected(args.cluster.context.as_ref())?;
    let last = SavedLogin::load(&context).unwrap_or_default(); // a damaged file is replaced
    let last_nodes = || last.as_ref().map(|last| last.nodes.clone());
    let given = Some(args.nodes.clone()).filter(|nodes| !nodes.is_empty());
    let given = given.or_else(|| args.cluster.api.clone().map(|api| vec![api]));
    let nodes = given.or_else(last_nodes);
    let nodes = nodes.ok_or_else(|| UsageError("no URL given: muster login URL --ca FILE".to_owned()))?;
    // Questions name the context, so its name must not pass to another cluster by mistake.
    let is_other_cluster = last.as_ref().is_some_and(|last| !nodes.iter().any(|node| last.has_node(node)));
    if is_other_cluster && !context.is_default() && args.cluster.context.is_none() {
        let next_step = format!("set --context to a new name, or to {context} to replace its login");
        return Err(UsageError(format!("the context {context} has other nodes: {next_step}")).into());
    }
    let ca = match (&args.cluster.ca, &last) {
        (Some(file), _) => TrustedCa::read(file)?,
        (None, Some(last)) => TrustedCa::of_login(last),
        (None, None) => return Err(UsageError("set --ca to the certificate of the API".to_owned()).into()),
    };
    let last_user = last.map(|last| last.user);
    let had_sso = last_user.as_deref().is_some_and(sso::is_sso_user);
    let wants_password = args.cluster.user.is_some() || args.cluster.password_file.is_some();
    let ca_pem = ca.pem.clone();
    let mut client = if args.sso.sso || (had_sso && !wants_password && !is_other_cluster) {
        sso::log_in(nodes.clone(), ca, &args.sso).await?
    } else {
        with_password(&nodes, ca, &args.cluster, last_user.filter(|_| !had_sso)).await?
    };
    // Users without the permission for the cluster use the nodes that they name.
    let cluster = client.send(GetCluster::request()).await;
    let (members, public) = cluster.map(|cluster| (cluster.members, cluster.api_urls)).unwrap_or_default();
    let hosts: Vec<String> = members.into_iter().filter_map(|member| Some(member.registered?.address)).collect();
    client.add_nodes(further_urls(&nodes[0], &hosts, &public.unwrap_or_default()));
    let login = into_login(client, context.clone(), ca_pem);
    login.save()?;
    eprintln!("logged in as {}; nodes: {}", login.user, login.nodes.join(", "));
    // Only the single login of a user selects itself. Otherwise commands in other terminals would change their cluster.
    let is_selected = ContextName::selected(None).is_ok_and(|(current, _)| current == context);
    if !is_selected && ContextName::all().len() > 1 {
        eprintln!("to switch to this context: muster contexts use {context}");
    } else if !is_selected {
        context.make_current()?;
    }
    args.output.print(&json!({ "context": context, "user": login.user, "nodes": login.nodes }), "")
}

/// Logs in with a password. A node refuses users that need single sign-on like a wrong password, so the error names both.
async fn with_password(
    nodes: &[String],
    ca: TrustedCa,
    args: &ClusterArgs,
    last_user: Option<String>,
) -> anyhow::Result<Client> {
    let password_file = args.password_file.as_ref().map(std::path::absolute).transpose()?;
    let login = first_login(nodes.to_vec(), ca.clone(), args.user.clone().or(last_user), password_file).await;
    if login.as_ref().is_err_and(|error| !is_unavailable(error)) && sso::is_required(nodes.to_vec(), ca).await {
        eprintln!(
            "this cluster accepts passwords only from emergency users; everyone else must use `muster login --sso`"
        );
    }
    login
}

/// Ends the stored login in the cluster, and deletes it. If the cluster cannot end it, prints a warning.
///
/// # Errors
/// Fails if the file cannot be deleted, or if the cluster does not end all logins for `--all`.
pub async fn log_out(args: &LogoutArgs) -> anyhow::Result<()> {
    let (context, _) = ContextName::selected(args.context.as_ref())?;
    if args.context.is_some() && !context.has_login() {
        return Err(context.not_logged_in().into());
    }
    if args.all {
        let cluster = ClusterArgs { context: Some(context.clone()), ..ClusterArgs::default() };
        cluster.log_in().await?.execute(LogOut::request()).await?;
    }
    let saved = SavedLogin::load(&context).unwrap_or_default(); // a damaged file has no token
    let existed = SavedLogin::delete(&context)?;
    if let Some(saved) = saved.filter(|_| !args.all)
        && let Err(error) = end_login(saved).await
    {
        eprintln!("muster: warning: the token could not be revoked, so copies of it still work: {error:#}");
    }
    let place = if context.is_default() { String::new() } else { format!("context {context}: ") };
    eprintln!("{place}{}", if existed { "logged out" } else { "not logged in" });
    args.output.print(&json!({ "context": context, "logged_out": existed }), "")
}

/// Returns the URLs that a login at `node` adds: the public ones, if the cluster has some. A client that reaches a node at
/// its own address, past the public ones, gets the addresses of the other nodes.
fn further_urls(node: &str, hosts: &[String], public: &[String]) -> Vec<String> {
    let direct = other_nodes(node, hosts);
    let public: Vec<String> = public.iter().filter_map(|url| api_url(url).ok()).collect();
    let has_node = |urls: &[String]| urls.iter().any(|url| url == node);
    if public.is_empty() || (has_node(&direct) && !has_node(&public)) { direct } else { public }
}

/// Returns the URLs of the hosts, with the port of `node`.
fn other_nodes(node: &str, hosts: &[String]) -> Vec<String> {
    let Some(port) = Url::parse(node).ok().filter(|url| url.path() == "/").and_then(|url| url.port()) else {
        return Vec::new(); // a proxy or a balancer
    };
    let url = |host: &String| {
        let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
        api_url(&format!("https://{host}:{port}")).ok()
    };
    hosts.iter().filter_map(url).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_outside_get_the_public_urls() {
        let hosts = ["node-1", "node-2"].map(str::to_owned);
        let public = ["https://host.example:55000", "https://host.example:55010"].map(str::to_owned);
        for node in ["https://host.example:55010", "https://localhost:55000"] {
            assert_eq!(further_urls(node, &hosts, &public), public);
        }
        let direct = ["https://node-1:55000", "https://node-2:55000"];
        assert_eq!(further_urls(direct[0], &hosts, &public), direct);
        assert_eq!(further_urls("https://localhost:55000", &hosts, &[]), direct);
    }

    #[test]
    fn other_nodes_have_the_port_of_the_first_one() {
        let hosts = ["node2", "2001:db8::1"].map(str::to_owned);
        let found = other_nodes("https://node1:55000", &hosts);
        assert_eq!(found, ["https://node2:55000", "https://[2001:db8::1]:55000"]);
        assert!(other_nodes("https://balancer.example/muster", &hosts).is_empty());
    }
}
