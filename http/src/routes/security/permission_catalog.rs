//! Catalog of permissions (`docs/internals/wazuh-api.md`, sections 1.14 and 2.22): actions, kinds of resources, and the
//! operations that require the actions.
//!
//! The catalog also has actions that muster does not use, so that clients can create and display policies with them.

mod actions;
mod endpoints;

use std::sync::LazyLock;

use indexmap::IndexMap;
use muster_api::wazuh::catalog::{ActionEntry, PolicyExample, ResourceEntry};

use actions::{ACTIONS, RESOURCES};
use endpoints::UNDECLARED;

/// Operations that require a permission, with their actions.
static ENDPOINTS: LazyLock<Vec<(String, &[&str])>> = LazyLock::new(|| {
    let declared = muster_api::declarations().filter(|declaration| !declaration.actions.is_empty());
    let undeclared = UNDECLARED.iter().map(|(name, actions)| ((*name).to_owned(), *actions));
    undeclared.chain(declared.map(|declaration| (declaration.name(), declaration.actions))).collect()
});

/// Resource name of actions that apply to no specific resource.
const NOTHING: &str = "*:*";

/// Returns the actions by name: all, or those that one operation requires. In the second case, the entries contain only
/// this operation. Returns `None` if the operation is unknown.
pub(crate) fn actions(endpoint: Option<&str>) -> Option<IndexMap<String, ActionEntry>> {
    let endpoints = match endpoint {
        None => ENDPOINTS.as_slice(),
        Some(name) => std::slice::from_ref(ENDPOINTS.iter().find(|(known, _)| *known == name)?),
    };
    let entries = ACTIONS.iter().map(|(name, description, resources)| {
        let related =
            endpoints.iter().filter(|(_, actions)| actions.contains(name)).map(|(endpoint, _)| endpoint.clone());
        let examples = resources.iter().map(|kind| {
            let resource = RESOURCES.iter().find(|(known, ..)| known == kind);
            resource.map_or("*:*:*", |(_, example, _)| *example).to_owned()
        });
        let entry = ActionEntry {
            description: (*description).to_owned(),
            resources: resources.iter().map(|kind| (*kind).to_owned()).collect(),
            example: PolicyExample {
                actions: vec![(*name).to_owned()],
                resources: examples.collect(),
                effect: "allow".to_owned(),
            },
            related_endpoints: related.collect(),
        };
        ((*name).to_owned(), entry)
    });
    let is_selected = |entry: &ActionEntry| endpoint.is_none() || !entry.related_endpoints.is_empty();
    Some(entries.filter(|(_, entry)| is_selected(entry)).collect())
}

/// Returns the actions that an operation requires. The list is empty if it requires only a token, or none.
pub(crate) fn needs(endpoint: &str) -> &'static [&'static str] {
    ENDPOINTS.iter().find(|(known, _)| *known == endpoint).map_or(&[], |(_, actions)| actions)
}

/// The operation of a request, if it is in the catalog.
pub(crate) struct Operation<'a> {
    /// Required actions, with the first kind of resource that each applies to.
    pub(crate) needs: Vec<(&'static str, &'static str)>,
    path: &'static str,
    segments: &'a [&'a str],
}

impl<'a> Operation<'a> {
    /// Returns the operation with this method and these path segments, or `None` if the catalog does not have it.
    pub(crate) fn find(method: &str, segments: &'a [&'a str]) -> Option<Self> {
        let is_match = |(name, _): &&(String, _)| {
            let path = name.strip_prefix(method).and_then(|rest| rest.strip_prefix(" /"));
            path.is_some_and(|path| {
                path.split('/').count() == segments.len()
                    && path.split('/').zip(segments).all(|(known, segment)| known.starts_with('{') || known == *segment)
            })
        };
        let (name, actions) = ENDPOINTS.iter().find(is_match)?;
        let kind = |action: &&'static str| {
            let (_, _, kinds) = ACTIONS.iter().find(|(known, ..)| known == action)?;
            Some((*action, *kinds.first()?))
        };
        let needs = actions.iter().map(kind).collect::<Option<_>>()?;
        Some(Self { needs, path: name.split_once(" /")?.1, segments })
    }

    /// Returns the value of a path variable.
    pub(crate) fn variable(&self, name: &str) -> Option<&'a str> {
        let is_named = |known: &str| known.strip_prefix('{').and_then(|known| known.strip_suffix('}')) == Some(name);
        self.path.split('/').zip(self.segments).find(|(known, _)| is_named(known)).map(|(_, segment)| *segment)
    }
}

/// Returns the kinds of resources by name: all, or one. Returns `None` if the kind is unknown.
pub(crate) fn resources(selected: Option<&str>) -> Option<IndexMap<String, ResourceEntry>> {
    let is_selected = |name: &str| selected.is_none_or(|selected| selected == name);
    let entries = RESOURCES.iter().filter(|(name, ..)| is_selected(name));
    let entries: IndexMap<String, _> = entries
        .map(|(name, _, description)| ((*name).to_owned(), ResourceEntry { description: (*description).to_owned() }))
        .collect();
    (!entries.is_empty()).then_some(entries)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use muster_control::{Control, FeatureLevel, Timestamp};

    use super::*;

    #[test]
    fn the_catalog_covers_the_reserved_policies() {
        let control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        let security = control.security();
        let used: BTreeSet<&str> =
            security.policies().flat_map(|policy| &policy.body.actions).map(|action| action.as_str()).collect();
        let known: BTreeSet<&str> = ACTIONS.iter().map(|(name, ..)| *name).collect();
        // Administrators have the newest action without a policy in the list.
        assert_eq!(known, used.into_iter().chain(["cluster:snapshot"]).collect());
        let own = ["agent:import", "agent:export", "security:import", "cluster:snapshot"];
        assert_eq!(known.len(), 54 + own.len(), "the actions of Wazuh and those of muster");
        for policy in security.policies() {
            for action in &policy.body.actions {
                let (_, _, kinds) =
                    ACTIONS.iter().find(|(name, ..)| *name == action.as_str()).expect("the action is in the catalog");
                let matching: Vec<_> = policy
                    .body
                    .resources
                    .iter()
                    .filter(|resource| kinds.iter().any(|kind| resource.as_str().starts_with(kind)))
                    .collect();
                assert!(!matching.is_empty(), "{action} of {}", policy.name);
            }
        }
    }

    #[test]
    fn an_operation_is_found_with_its_path_variables() {
        let found = |method, path: &str| {
            let segments: Vec<_> = path.split('/').collect();
            let operation = Operation::find(method, &segments)?;
            Some((operation.needs.clone(), operation.variable("filename").map(str::to_owned)))
        };
        let file = Some("a.xml".to_owned());
        assert_eq!(found("DELETE", "rules/files/a.xml"), Some((vec![("rules:delete", "rule:file")], file)));
        assert_eq!(found("GET", "rules/files"), Some((vec![("rules:read", "rule:file")], None)));
        for (method, path) in [("PUT", "rules/files"), ("GET", "rules/files/a/b"), ("GET", "nope"), ("ET", "rules")] {
            assert_eq!(found(method, path), None, "{method} {path}");
        }
    }

    #[test]
    fn catalog_entries_are_unique_and_consistent() {
        assert_eq!(actions(None).unwrap().len(), ACTIONS.len());
        assert!(RESOURCES.iter().any(|(name, ..)| *name == NOTHING) && RESOURCES.len() == 12);
        let endpoints: BTreeSet<&str> = ENDPOINTS.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(endpoints.len(), ENDPOINTS.len());
        for (endpoint, needs) in ENDPOINTS.iter() {
            assert!(!needs.is_empty(), "{endpoint}");
            for need in *needs {
                assert!(ACTIONS.iter().any(|(name, ..)| name == need), "{endpoint}: {need}");
            }
        }
        for (name, _, kinds) in ACTIONS {
            assert!(!kinds.is_empty() && kinds.iter().all(|kind| resources(Some(kind)).is_some()), "{name}");
        }
    }

    #[test]
    fn an_endpoint_filter_returns_only_its_actions() {
        let needed = actions(Some("PUT /agents/group/{group_id}/restart")).expect("the operation is in the catalog");
        assert_eq!(needed.keys().collect::<Vec<_>>(), ["agent:read", "agent:restart", "group:read"]);
        assert!(needed.values().all(|entry| entry.related_endpoints == ["PUT /agents/group/{group_id}/restart"]));
        assert_eq!(needed.get("agent:read").unwrap().example.resources, ["agent:id:001", "agent:group:web"]);
        assert!(actions(Some("PUT /nope")).is_none() && resources(Some("nope:id")).is_none());
    }
}
