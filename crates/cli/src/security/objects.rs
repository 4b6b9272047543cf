//! What the commands for users, roles, policies and role mappings have in common.

use anyhow::{Context, ensure};
use clap::Args;
use muster_api::{Items, Request};
use muster_control::RoleId;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::directory::{Directory, joined};
use crate::client::{Client, CommonArgs, UNEXPECTED_RESPONSE, items};
use crate::terminal::ConfirmArgs;

/// Arguments of a command that removes objects.
#[derive(Debug, Args)]
pub struct RemoveArgs {
    /// Names of the objects to remove.
    #[arg(value_name = "NAME", required = true)]
    names: Vec<String>,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    pub(crate) common: CommonArgs,
}

impl RemoveArgs {
    /// Asks, and removes the objects. `kind` has their name in the singular and in the plural, and `request` creates the
    /// request for their ids.
    pub(crate) async fn remove<T: DeserializeOwned>(
        &self,
        client: &mut Client,
        directory: &Directory,
        kind: [&str; 2],
        request: impl FnOnce(String) -> Request<Items<T>>,
    ) -> anyhow::Result<()> {
        let (ids, names) = (directory.ids(&self.names)?, self.names.join(", "));
        let has_built_in = ids.iter().any(|id| *id <= RoleId::LAST_RESERVED.get()); // the same for all kinds
        ensure!(!(self.confirm.dry_run && has_built_in), "built-in {} cannot be removed", kind[1]);
        let effect = format!("remove the {} {names}", kind[usize::from(ids.len() > 1)]);
        if !self.confirm.proceeds(&effect, self.common.output)? {
            return Ok(());
        }
        items::affected(client.send_once(request(joined(&ids))).await?)?;
        self.common.output.print(&json!({ "removed": self.names }), &format!("removed: {names}\n"))
    }
}

/// Prints that an object was `created` or `changed`.
pub(crate) fn report(common: &CommonArgs, verb: &str, id: u64, name: &str) -> anyhow::Result<()> {
    common.output.print(&json!({ "id": id, "name": name }), &format!("{verb}: {name}\n"))
}

/// Sends a request that creates an object, and returns its id.
pub(crate) async fn create<T: DeserializeOwned>(
    client: &mut Client,
    request: Request<Items<T>>,
    id: fn(&T) -> Option<u64>,
) -> anyhow::Result<u64> {
    items::affected(client.send_once(request).await?)?.first().and_then(id).context(UNEXPECTED_RESPONSE)
}
