//! Names for the completion in a shell: agents, groups, nodes and contexts.

mod cursor;

use std::time::Duration;

use clap::Command;
use muster_api::cluster::GetCluster;
use muster_api::wazuh::agents::ListAgents;
use muster_api::wazuh::groups::ListGroups;
use tokio::time::timeout;

pub use cursor::takes_names;

use crate::client::{ContextName, MAX_LIMIT, read_quickly};
use cursor::{Cursor, Kind};

/// Time after which the completion gives up. The user waits meanwhile.
const TIMEOUT: Duration = Duration::from_millis(2_500);

/// Largest number of names for a shell.
const MAX_NAMES: usize = 2_000;

/// Returns the values for the last of the words after `muster`, or `None` if this word is no name.
///
/// It uses the token of the stored login, and never asks or logs in. After any failure, the list is empty.
pub async fn names(root: Command, words: &[String]) -> Option<Vec<String>> {
    let cursor = Cursor::find(root, words)?;
    let names = timeout(TIMEOUT, read(&cursor)).await.ok().flatten().unwrap_or_default();
    Some(candidates(names, &cursor))
}

async fn read(cursor: &Cursor) -> Option<Vec<String>> {
    if cursor.kind == Kind::Context {
        return Some(ContextName::all().iter().map(ToString::to_string).collect());
    }
    if cursor.has_own_access || !is_plain(&cursor.prefix) {
        return None;
    }
    let context = cursor.context.as_deref().map(str::parse::<ContextName>).transpose().ok()?;
    let context = context.as_ref();
    Some(match cursor.kind {
        Kind::Agent => {
            let filter = if cursor.prefix.is_empty() { String::new() } else { format!(";name~{}", cursor.prefix) };
            let request = ListAgents::request().with_parameter("q", format!("id>0{filter}"));
            let request = request.with_parameter("select", "name").with_parameter("limit", MAX_LIMIT);
            let agents = read_quickly(context, request).await?.data.affected_items;
            agents.into_iter().filter_map(|agent| agent.name).collect()
        }
        Kind::Group => {
            let request = ListGroups::request().with_parameter("select", "name").with_parameter("limit", MAX_LIMIT);
            let groups = read_quickly(context, request).await?.data.affected_items;
            groups.into_iter().filter_map(|group| group.name).collect()
        }
        Kind::Node | Kind::Context => {
            let members = read_quickly(context, GetCluster::request()).await?.members;
            members.into_iter().filter_map(|member| Some(member.registered?.name)).collect()
        }
    })
}

/// Returns whether a text has no meaning for a shell, in a query, or as an option. Agents choose their own names.
fn is_plain(text: &str) -> bool {
    !text.starts_with('-') && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.%".contains(&byte))
}

fn candidates(mut names: Vec<String>, cursor: &Cursor) -> Vec<String> {
    names.retain(|name| name.starts_with(&cursor.prefix) && !name.is_empty() && is_plain(name));
    names.sort();
    if names.len() > MAX_NAMES {
        // The last name stays, because a shell inserts the beginning that all names have in common.
        names.drain(MAX_NAMES - 1..names.len() - 1);
    }
    names.into_iter().map(|name| format!("{}{name}", cursor.earlier)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cursor(earlier: &str, prefix: &str) -> Cursor {
        let (earlier, prefix) = (earlier.to_owned(), prefix.to_owned());
        Cursor { kind: Kind::Group, earlier, prefix, context: None, has_own_access: false }
    }

    #[test]
    fn names_with_a_meaning_for_a_shell_are_left_out() {
        let names = ["web", "$(reboot)", "a b", "a\nb", "`a`", "*", "--all", "\u{1b}[2J", "", "db"];
        assert_eq!(candidates(names.map(str::to_owned).into(), &cursor("a,", "")), ["a,db", "a,web"]);
    }

    #[test]
    fn a_long_list_keeps_its_common_beginning() {
        let names = (0..50_000).map(|number| format!("web-{number:05}")).chain(["db".to_owned()]).collect();
        let found = candidates(names, &cursor("", "w"));
        assert_eq!((found.len(), &*found[0], &*found[MAX_NAMES - 1]), (MAX_NAMES, "web-00000", "web-49999"));
    }
}
