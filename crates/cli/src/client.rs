//! Connects the client of the API to the command line: options, the saved login, passwords and notices.

mod cluster_args;
mod context;
mod direct_login;
pub(crate) mod items;
pub(crate) mod local_node;
pub(crate) mod masked_files;
pub(crate) mod names;
mod saved_login;
mod session;
pub(crate) mod sso;
mod trusted_ca;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use muster_api::Request;
pub(crate) use muster_api::query::MAX_LIMIT;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

pub(crate) use cluster_args::ListArgs;
pub use cluster_args::{ClusterArgs, CommonArgs, api_url};
pub(crate) use context::ContextName;
pub use direct_login::DirectLogin;
pub(crate) use muster_api::client::UNEXPECTED_RESPONSE;
pub use saved_login::SavedLogin;
pub(crate) use trusted_ca::TrustedCa;

use cluster_args::{Access, Credentials};
use session::Session;

/// Interval at which a command reads the progress that it waits for.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Time that one node has for the response to [`read_quickly`].
const QUICK_TIMEOUT: Duration = Duration::from_secs(1);

/// Client of a command.
pub(crate) type Client = muster_api::client::Client<Session>;

impl ClusterArgs {
    /// Logs in and returns the client. Without `--ca`, it uses the login of `muster login`.
    ///
    /// # Errors
    /// Fails if no node is reachable, its certificate is not trusted, or the password is wrong.
    pub(crate) async fn log_in(&self) -> anyhow::Result<Client> {
        self.log_in_until(Instant::now()).await // no retries: the user sees an error at once
    }

    /// Logs in, and checks that a group exists.
    pub(crate) async fn log_in_for_group(&self, group: &str) -> anyhow::Result<Client> {
        let mut client = self.log_in().await?;
        names::check_groups(&mut client, &[group.to_owned()]).await?;
        Ok(client)
    }

    /// Logs in like [`ClusterArgs::log_in`], and retries until the deadline while no node responds.
    ///
    /// # Errors
    /// The same as for [`ClusterArgs::log_in`].
    pub(crate) async fn log_in_until(&self, deadline: Instant) -> anyhow::Result<Client> {
        let mut client = new_client(self.access()?)?;
        client.log_in(deadline).await?;
        Ok(client)
    }

    /// Returns the response from the state of one node, which may be old. This works without a majority.
    ///
    /// Returns `None` if no node responds, or without a valid token of `muster login`: a login needs a majority.
    pub(crate) async fn read_stale<T: DeserializeOwned>(&self, request: Request<T>) -> Option<T> {
        let access =
            self.access().ok().filter(|access| access.saved.is_some() || access.credentials.token.is_some())?;
        new_client(access).ok()?.read_stale(request).await
    }

    /// Sends a request to all nodes of the login at once. Returns the responses from their own states.
    ///
    /// # Errors
    /// Fails without a login.
    pub(crate) async fn read_from_each<T>(&self, token: &str, request: Request<T>) -> anyhow::Result<Vec<T>>
    where
        T: Clone + DeserializeOwned + Send + 'static,
    {
        let mut requests = JoinSet::new();
        for node in self.access()?.nodes {
            let access = Access { nodes: vec![node], saved: None, ..self.access()? };
            let (client, request) = (new_client(access)?.with_token(token.to_owned()), request.clone());
            requests.spawn(async move { client.read_stale(request).await });
        }
        Ok(requests.join_all().await.into_iter().flatten().collect())
    }
}

/// Returns the first response of a node, from its own state. Uses the token of a stored login, and never asks or logs in.
pub(crate) async fn read_quickly<T: Clone + DeserializeOwned>(
    context: Option<&ContextName>,
    request: Request<T>,
) -> Option<T> {
    let saved = SavedLogin::load(&ContextName::selected(context).ok()?.0).ok()??;
    for node in &saved.nodes {
        let access = Access::new(vec![node.clone()], TrustedCa::of_login(&saved), None, None);
        let client = new_client(access).ok()?.with_token(saved.token.clone());
        if let Ok(Some(response)) = tokio::time::timeout(QUICK_TIMEOUT, client.read_stale(request.clone())).await {
            return Some(response);
        }
    }
    None
}

/// Logs in with a password, for `muster login`.
///
/// # Errors
/// The same as for [`ClusterArgs::log_in`].
pub(crate) async fn first_login(
    nodes: Vec<String>,
    ca: TrustedCa,
    user: Option<String>,
    password_file: Option<PathBuf>,
) -> anyhow::Result<Client> {
    let mut client = new_client(Access::new(nodes, ca, user, password_file))?;
    client.log_in(Instant::now()).await?;
    Ok(client)
}

/// Returns the login of a client, for `muster login`. `ca` contains the trusted certificates.
pub(crate) fn into_login(mut client: Client, context: ContextName, ca: String) -> SavedLogin {
    let credentials = &client.frontend().credentials;
    let (user, password_file) = (credentials.user.clone(), credentials.password_file.clone());
    SavedLogin { context, nodes: client.nodes().to_vec(), user, ca, password_file, token: client.token().to_owned() }
}

/// Ends a login in the cluster.
///
/// # Errors
/// Fails if no node has ended the login.
pub(crate) async fn end_login(saved: SavedLogin) -> anyhow::Result<()> {
    let access = Access::new(saved.nodes.clone(), TrustedCa::of_login(&saved), None, None);
    new_client(access)?.with_token(saved.token).end_login().await
}

/// Returns `MUSTER_TOKEN`, or the token of the saved login.
fn initial_token(credentials: &Credentials, saved: Option<&SavedLogin>) -> Option<String> {
    let token = credentials.token.as_ref().map(|token| token.reveal().to_owned());
    token.or_else(|| saved.map(|saved| saved.token.clone()))
}

/// Creates a client, with its first token if there is one.
fn new_client(Access { nodes, ca, credentials, saved }: Access) -> anyhow::Result<Client> {
    let token = initial_token(&credentials, saved.as_ref());
    let client = Client::new(nodes, &ca.pem, ca.source, Session::new(credentials, saved))?;
    Ok(if let Some(token) = token { client.with_token(token) } else { client })
}
