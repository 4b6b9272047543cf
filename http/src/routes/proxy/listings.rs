//! Listings of rules, decoders and lists. A caller gets only the entries of the files that it may read.
//!
//! The manager knows only one user, so muster names the permitted files in its request. muster answers `GET /lists` itself,
//! because a single line that the manager's API cannot parse would fail that listing for everybody.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use axum::response::{IntoResponse as _, Response};
use muster_api::Items;
use muster_api::wazuh::Anything;
use muster_control::{Control, FileContent, FileKind, Node, Resource, RulesetFile, RulesetPath, Scope, list_entry};
use muster_raft::View;
use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::local::handle_at;
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::json_objects::ObjectList;
use crate::list::{Overflow, Page};
use crate::request::format;
use crate::request::params::{FromQuery, parse};
use crate::request::permission_filter::permitted;
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::problem::Problem;
use crate::routes::relay::manager_request::{ManagerError, ManagerReply, ask_manager};
use crate::routes::relay::node_request::NodeRequest;
use crate::routes::secrets::{SecretAccess, mask_rules};

/// Parameter that selects all items.
const ALL: &str = "limit=100000";

const MESSAGES: ResultMessages = ResultMessages {
    all: "All selected items were returned",
    some: "Some items were not returned",
    none: "No item was returned",
};

/// An operation that lists files of the ruleset, or their content.
#[derive(Clone, Copy)]
pub(super) struct Listing<'a>(FileKind, Subject<'a>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject<'a> {
    Files,
    /// Rules, decoders, or lists with their entries.
    Content,
    ParentDecoders,
    /// The distinct values in this field of the rules.
    Values(&'a str),
}

/// A request for a listing.
struct Reader<'a> {
    app: &'a Arc<App>,
    node: &'a Node,
    request: NodeRequest,
    kind: FileKind,
    scope: Scope,
    failures: FailedItems,
}

/// The items on a page, and the number of items on all pages.
type Listed = (Vec<Value>, usize);

enum Failure {
    Request(Problem),
    Manager(ManagerError),
}

impl<'a> Listing<'a> {
    /// Returns the listing that a path names.
    pub(super) fn of(segments: &[&'a str]) -> Option<Self> {
        let subject = match segments[1..] {
            [] => Subject::Content,
            ["files"] => Subject::Files,
            ["parents"] => Subject::ParentDecoders,
            ["groups"] => Subject::Values("groups"),
            ["requirement", name] => Subject::Values(name),
            _ => return None,
        };
        Some(Self(FileKind::in_folder(segments[0])?, subject))
    }

    /// Returns whether muster answers from its own files. It then masks their secrets too.
    pub(super) fn is_own(self, control: &Control) -> bool {
        self.0 == FileKind::Lists && self.1 == Subject::Content && control.ruleset_hosts().next().is_some()
    }

    /// Takes a search out of a request whose response is masked, and lets the request ask for all items. The manager would
    /// search the real values, so a caller could guess a secret letter by letter.
    ///
    /// # Errors
    /// If a parameter is invalid.
    pub(super) fn take_search(self, request: &mut NodeRequest) -> Result<Option<ObjectList>, Problem> {
        let raw = request.query.as_deref();
        // An encoded name could hide a search.
        let is_search = |(name, _): (&str, &str)| ["search", "q"].contains(&name) || !name.bytes().all(is_word);
        if self.1 == Subject::Files || !parameters(raw).any(is_search) {
            return Ok(None);
        }
        let mut query = Query::parse(raw)?;
        // The manager still sorts.
        query.text("sort", format::ANY)?;
        let identifying: &[&str] = match self.0 {
            FileKind::Rules => &[],
            FileKind::Decoders => &["filename", "position"],
            FileKind::Lists => &LIST_FIELDS,
        };
        let search = ObjectList::take(&mut query, &[])?.always_selecting(identifying);
        let others = parameters_except(raw, &["search", "q", "select", "distinct", "offset", "limit"]);
        request.query = Some(format!("{ALL}{others}"));
        Ok(Some(search))
    }

    /// Returns the response. `node` is the node whose manager is asked.
    ///
    /// # Errors
    /// If the request is invalid, or if the caller may read none of the files that it needs.
    pub(super) async fn read(
        self,
        app: &Arc<App>,
        caller: &ReadContext,
        node: &Node,
        request: NodeRequest,
    ) -> Result<Response, Problem> {
        let (Self(kind, subject), view) = (self, &caller.view);
        let scope = caller.scope(kind.read_action());
        let is_own = self.is_own(&view.control);
        if !is_own && scope.has_all_files(kind) {
            return handle_at(app, node, request, view.index).await;
        }
        let mut reader = Reader { app, node, request, kind, scope, failures: FailedItems::default() };
        if is_own {
            return reader.own_lists(view, SecretAccess::of(caller)).await.map_err(|problem| problem.at(view.index));
        }
        let (items, total) = match reader.list(subject).await {
            Ok(listed) => listed,
            Err(Failure::Request(problem)) => return Err(problem.at(view.index)),
            Err(Failure::Manager(error)) => {
                error.refusal().map_or(Ok(()), Err)?;
                error.add_to(&mut reader.failures, &node.name);
                (Vec::new(), 0)
            }
        };
        let response = ApiResponse::<Items<Anything>>::rows(view.index, items, total, &reader.failures, MESSAGES);
        response.map(ApiResponse::into_response)
    }
}

impl Reader<'_> {
    async fn list(&mut self, subject: Subject<'_>) -> Result<Listed, Failure> {
        let mut query = Query::parse(self.request.query.as_deref())?;
        let named = self.permitted(query.list("filename", format::NAMES)?)?;
        let mut files = self.readable_files().await?;
        // The manager refuses other names in this listing.
        let is_accepted = |name: &String| name.strip_suffix(".xml").is_some_and(|stem| !stem.contains('.'));
        files.retain(|name| subject != Subject::Files || self.kind == FileKind::Lists || is_accepted(name));
        // As in Wazuh, only a list of files can be empty for lack of a permission.
        if files.is_empty() && subject != Subject::Files && self.kind != FileKind::Lists {
            return Err(Problem::denied(self.scope.action()).into());
        }
        files.retain(|file| named.as_ref().is_none_or(|named| named.contains(file)));
        if files.is_empty() {
            return Ok((Vec::new(), 0));
        }
        let (path, selection) = (&self.request.path, format!("filename={}", files.join(",")));
        if let Subject::Files | Subject::Content = subject {
            return match self.ask(&format!("{path}?{selection}{}", self.parameters_except(&["filename"]))).await {
                Ok(reply) => Ok((reply.items, reply.total)),
                // Only an unknown rule or decoder fails, which would reveal those that exist in denied files.
                Err(error) if error.is_about_items() => Ok((Vec::new(), 0)),
                Err(error) => Err(error.into()),
            };
        }
        // These operations have no parameter for files.
        let page = Page::take(&mut query, Overflow::Empty)?;
        let mut items = self.ask(&format!("{path}?{ALL}{}", self.parameters_except(&["offset", "limit"]))).await?.items;
        if let Subject::Values(name) = subject {
            let field = &name.replace('-', "_");
            let rules = self.ask(&format!("/rules?{selection}&select={field}&{ALL}")).await?.items;
            let values: BTreeSet<&str> = rules.iter().flat_map(|rule| texts(&rule[field.as_str()])).collect();
            items.retain(|item| item.as_str().is_some_and(|value| values.contains(value)));
        } else {
            items.retain(|item| item["filename"].as_str().is_some_and(|name| self.may_read(name)));
        }
        let total = items.len();
        Ok((page.of(items.into_iter()).collect(), total))
    }

    /// Lists the cluster's lists, and those that only the manager has.
    async fn own_lists(mut self, view: &View, access: SecretAccess) -> Result<Response, Problem> {
        let ListsParams { names, folder, list } = parse(self.request.query.as_deref())?;
        let (named, files) = (self.permitted(names)?, view.control.ruleset().files());
        let is_selected = |name: &str| named.as_ref().is_none_or(|named| named.iter().any(|it| it == name));
        let own: Vec<&RulesetFile> = files.iter().filter(|file| file.path.kind() == FileKind::Lists).collect();
        let mut lists = Vec::new();
        if !files.is_taken_over(FileKind::Lists) {
            let is_wanted = |name: &String| is_selected(name) && own.iter().all(|file| file.path.name() != name);
            match self.lists_of_manager(is_wanted).await {
                Ok(others) => lists = others,
                Err(error) => error.add_to(&mut self.failures, &self.node.name),
            }
        }
        let own = own.into_iter().filter(|file| is_selected(file.path.name()) && self.may_read(file.path.name()));
        let own: Vec<_> = own.map(|file| (file.path.clone(), file.content.clone())).collect();
        let (cost, failures) = (App::bytes_cost(own.iter().map(|(_, content)| content.len()).sum()), self.failures);
        let respond = move |view: &View| {
            if !access.includes_ruleset(FileKind::Lists) {
                lists.iter_mut().for_each(mask_rules);
            }
            let shown = |(path, content)| (path, access.show_ruleset(FileKind::Lists, &content));
            let own: Vec<(RulesetPath, FileContent)> = own.into_iter().map(shown).collect();
            lists.extend(own.iter().enumerate().map(|(position, file)| list_object(position, file, &list)));
            lists.retain(|it| folder.is_none() || it["relative_dirname"].as_str() == folder.as_deref());
            lists.sort_by_cached_key(|it| LIST_FIELDS.map(|field| it[field].as_str().map(str::to_lowercase)));
            let listed = list.list(lists.into_iter())?;
            let rows = listed.items.iter().map(|item| ListRow(item, &own)).collect();
            ApiResponse::<Items<Anything>>::rows(view.index, rows, listed.total, &failures, MESSAGES)
        };
        self.app.scan(view.clone(), cost, respond).await.map(ApiResponse::into_response)
    }

    async fn lists_of_manager(&self, is_wanted: impl Fn(&String) -> bool) -> Result<Vec<Value>, ManagerError> {
        let names: Vec<String> = self.readable_files().await?.into_iter().filter(is_wanted).collect();
        if names.is_empty() {
            return Ok(Vec::new());
        }
        // `select` may spare the manager the entries.
        let others = self.parameters_except(&["filename", "offset", "limit", "distinct", "q", "search"]);
        Ok(self.ask(&format!("/lists?filename={}&{ALL}{others}", names.join(","))).await?.items)
    }

    fn may_read(&self, name: &str) -> bool {
        self.scope.allows(Resource::File(self.kind, name))
    }

    /// Returns the named files that the caller may read. The others become failed items.
    fn permitted(&mut self, named: Option<Vec<String>>) -> Result<Option<Vec<String>>, Problem> {
        let (scope, kind) = (&self.scope, self.kind);
        let may_read = |name: &String| scope.allows(Resource::File(kind, name));
        named.map(|named| permitted(named, scope.action(), may_read, &mut self.failures)).transpose()
    }

    /// Returns the names of the manager's files that the caller may read, and that the manager accepts as a parameter.
    async fn readable_files(&self) -> Result<Vec<String>, ManagerError> {
        if self.scope.is_empty() {
            return Ok(Vec::new());
        }
        let is_accepted = |name: &&str| name.bytes().all(|byte| is_word(byte) || byte == b'.');
        let files = self.ask(&format!("/{}/files?{ALL}", self.kind.folder())).await?.items;
        let names: BTreeSet<&str> = files.iter().filter_map(|file| file["filename"].as_str()).collect();
        Ok(names.into_iter().filter(is_accepted).filter(|name| self.may_read(name)).map(str::to_owned).collect())
    }

    fn parameters_except(&self, names: &[&str]) -> String {
        parameters_except(self.request.query.as_deref(), names)
    }

    async fn ask(&self, target: &str) -> Result<ManagerReply, ManagerError> {
        ask_manager(self.app, self.node, NodeRequest::new("GET", target, &self.request.user)).await
    }
}

/// Returns the name and the whole text of each parameter, both still encoded.
fn parameters(query: Option<&str>) -> impl Iterator<Item = (&str, &str)> {
    query.unwrap_or_default().split('&').map(|pair| (pair.split('=').next().unwrap_or_default(), pair))
}

/// Returns the other parameters, each after `&`. An encoded name could hide one of `names`, so it is left out.
pub(super) fn parameters_except(query: Option<&str>, names: &[&str]) -> String {
    let is_kept = |name: &str| !name.is_empty() && name.bytes().all(is_word) && !names.contains(&name);
    parameters(query).filter(|(name, _)| is_kept(name)).flat_map(|(_, pair)| ["&", pair]).collect()
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"_-".contains(&byte)
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// Fields that identify a list, in the default order.
const LIST_FIELDS: [&str; 2] = ["relative_dirname", "filename"];

/// Returns a list whose `items` are still its text, or only its position among the cluster's lists. An object for each
/// entry would need 50 times the memory.
fn list_object(position: usize, (path, content): &(RulesetPath, FileContent), request: &ObjectList) -> Value {
    let (folder, name) = path.as_str().rsplit_once('/').unwrap_or_default();
    let mut list = json!({"items": position, "relative_dirname": format!("etc/{folder}"), "filename": name});
    if request.compares("items") {
        list["items"] = Value::String(String::from_utf8_lossy(content).into_owned());
    }
    list
}

/// A list in a response, and the cluster's lists. It writes the `items` of [`list_object`] as entries.
struct ListRow<'a>(&'a Value, &'a [(RulesetPath, FileContent)]);

impl ListRow<'_> {
    fn text<'a>(&'a self, items: &'a Value) -> Option<Cow<'a, str>> {
        if let Some(text) = items.as_str() {
            return Some(Cow::Borrowed(text));
        }
        let (_, content) = self.1.get(usize::try_from(items.as_u64()?).ok()?)?;
        Some(String::from_utf8_lossy(content))
    }
}

#[derive(Serialize)]
struct Entry<'a> {
    key: &'a str,
    value: &'a str,
}

struct Entries<'a>(&'a str);

impl Serialize for Entries<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.lines().filter_map(list_entry).map(|(key, value)| Entry { key, value }))
    }
}

impl Serialize for ListRow<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Value::Object(fields) = self.0 else { return self.0.serialize(serializer) };
        let mut map = serializer.serialize_map(None)?;
        for (name, value) in fields {
            match self.text(value).filter(|_| name == "items") {
                Some(text) => map.serialize_entry(name, &Entries(&text))?,
                None => map.serialize_entry(name, value)?,
            }
        }
        map.end()
    }
}

struct ListsParams {
    names: Option<Vec<String>>,
    folder: Option<String>,
    list: ObjectList,
}

impl FromQuery for ListsParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self {
            names: query.list("filename", format::NAMES)?,
            folder: query.text("relative_dirname", format::SYMBOLS)?,
            list: ObjectList::take(query, &LIST_FIELDS)?
                .selecting_only(&["items", "relative_dirname", "filename"])?
                .always_selecting(&LIST_FIELDS),
        })
    }
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        Self::Request(problem)
    }
}

impl From<ManagerError> for Failure {
    fn from(error: ManagerError) -> Self {
        Self::Manager(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_a_list_is_copied_only_to_compare_it() {
        let file = ("lists/a".parse().unwrap(), FileContent::new("key:value".as_bytes()));
        for (query, is_copied) in [("select=filename", false), ("limit=1", false), ("search=key", true)] {
            let ListsParams { list, .. } = parse(Some(query)).unwrap();
            assert_eq!(list_object(0, &file, &list)["items"].as_str().is_some(), is_copied, "{query}");
        }
    }
}
