//! Names and ids of users, roles, policies and role mappings. People use the names, and the API the ids.

use anyhow::anyhow;
use muster_api::wazuh::security::{ListPolicies, ListRoles, ListRules, ListUsers};
use muster_api::{Items, Request};
use serde::de::DeserializeOwned;

use crate::client::{Client, MAX_LIMIT, items};
use crate::input::suggestion;

/// The objects of one kind that the user may read.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    kind: &'static str,
    objects: Vec<(String, u64)>,
}

/// Reads a whole list.
pub(crate) async fn read_all<T: DeserializeOwned>(
    client: &mut Client,
    request: Request<Items<T>>,
) -> anyhow::Result<Vec<T>> {
    items::affected(client.send(request.with_parameter("limit", MAX_LIMIT)).await?)
}

/// Returns the object with a name, and its id. `identity` returns the name and the id of an object.
///
/// # Errors
/// Fails if there is none.
pub(crate) fn find<T>(
    kind: &'static str,
    objects: Vec<T>,
    identity: fn(&T) -> Option<(String, u64)>,
    name: &str,
) -> anyhow::Result<(u64, T)> {
    let id = Directory { kind, objects: objects.iter().filter_map(identity).collect() }.id(name)?;
    let found = objects.into_iter().find(|object| identity(object).is_some_and(|(_, own)| own == id));
    Ok((id, found.expect("the directory has only these objects")))
}

/// Returns ids as the value of a query parameter.
pub(crate) fn joined(ids: &[u64]) -> String {
    ids.iter().map(u64::to_string).collect::<Vec<_>>().join(",")
}

impl Directory {
    pub(crate) async fn users(client: &mut Client) -> anyhow::Result<Self> {
        let users = read_all(client, ListUsers::request()).await?.into_iter();
        Ok(Self { kind: "user", objects: users.filter_map(|user| user.username.zip(user.id)).collect() })
    }

    pub(crate) async fn roles(client: &mut Client) -> anyhow::Result<Self> {
        let roles = read_all(client, ListRoles::request()).await?.into_iter();
        Ok(Self { kind: "role", objects: roles.filter_map(|role| role.name.zip(role.id)).collect() })
    }

    pub(crate) async fn policies(client: &mut Client) -> anyhow::Result<Self> {
        let policies = read_all(client, ListPolicies::request()).await?.into_iter();
        Ok(Self { kind: "policy", objects: policies.filter_map(|policy| policy.name.zip(policy.id)).collect() })
    }

    pub(crate) async fn mappings(client: &mut Client) -> anyhow::Result<Self> {
        let rules = read_all(client, ListRules::request()).await?.into_iter();
        Ok(Self { kind: "role mapping", objects: rules.filter_map(|rule| rule.name.zip(rule.id)).collect() })
    }

    /// Returns the id for a name.
    ///
    /// # Errors
    /// Fails if there is no object with this name.
    pub(crate) fn id(&self, name: &str) -> anyhow::Result<u64> {
        self.objects.iter().find(|(known, _)| known == name).map(|(_, id)| *id).ok_or_else(|| {
            let known: Vec<&String> = self.objects.iter().map(|(name, _)| name).collect();
            anyhow!(suggestion::unknown(self.kind, name, &known))
        })
    }

    /// Returns the ids for names, each once.
    ///
    /// # Errors
    /// The same as for [`Directory::id`].
    pub(crate) fn ids(&self, names: &[String]) -> anyhow::Result<Vec<u64>> {
        let mut ids = Vec::new();
        for name in names {
            let id = self.id(name)?;
            if !ids.contains(&id) {
                ids.push(id);
            }
        }
        Ok(ids)
    }

    /// Returns the names for ids. An object that is not listed keeps its id.
    pub(crate) fn names(&self, ids: Option<&[u64]>) -> Vec<String> {
        let name = |id: &u64| self.objects.iter().find(|(_, known)| known == id).map(|(name, _)| name.clone());
        ids.unwrap_or_default().iter().map(|id| name(id).unwrap_or_else(|| id.to_string())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_converted_to_ids_and_back() {
        let objects = vec![("administrator".to_owned(), 1), ("readonly".to_owned(), 2)];
        let roles = Directory { kind: "role", objects };
        assert_eq!(roles.ids(&["readonly".to_owned(), "readonly".to_owned()]).unwrap(), [2]);
        let expected = "no such role: read-only (did you mean readonly?); known: administrator, readonly";
        assert_eq!(roles.id("read-only").unwrap_err().to_string(), expected);
        assert_eq!(roles.names(Some(&[2, 7])), ["readonly", "7"]);
    }
}
