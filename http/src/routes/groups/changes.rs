//! `/v1/group-changes`: the last changes of group files and of the groups of agents, which can be undone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::extract::State;
use muster_api::groups::{self as api, GroupChanges, ListGroupChanges};
use muster_api::{ApiTimestamp, Confirmation, Raw};
use muster_control::{
    Action, AuditRecord, Change, Control, FilePath, GroupName, LogIndex, Outcome, PerAgent, Resource, Timestamp,
};
use muster_raft::{Proposed, View};

use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::propose::unexpected;
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::list::Page;
use crate::request::declared::{QueryOf, optional};
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::groups::staging::{confirm, rollout_of, staged_message};
use crate::routes::read_scopes::ReadScopes;
use crate::routes::secrets::SecretAccess;

/// Lists the last changes, newest first, and whether they can be undone. If a file or the groups of an agent changed
/// several times, only the last change counts.
pub(in crate::routes) async fn changes(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    QueryOf(query): QueryOf<ListGroupChanges>,
) -> Result<ApiResponse<GroupChanges>, Problem> {
    let (group, page) = (optional::<GroupName>("group", query.group)?, Page::from(query.page));
    let scopes = ReadScopes::of(caller.permissions());
    let reads_audit_log = caller.authorize(Action::SecurityReadConfig, Resource::Nothing).is_ok();
    let cost = caller.view.control.agents().len();
    let respond = move |view: &View| {
        let control = &*view.control;
        let records = if reads_audit_log { control.audit_log() } else { Vec::new() };
        let mut found = last_changes(control, &scopes);
        found.retain(|_, change| group.as_ref().is_none_or(|group| change.concerns(group)));
        let total = found.len();
        let newest_first = found.into_iter().rev().map(|(index, change)| to_api(index, change, &records));
        let changes = page.of(newest_first).collect();
        ApiResponse::new(view.index, &GroupChanges { changes, total, index: view.index.get() })
    };
    app.scan(caller.view, cost, respond).await
}

/// Objects whose last change is one log entry.
#[derive(Default)]
struct GroupChange<'a> {
    at: Timestamp,
    /// Changed files, with their groups.
    files: Vec<(&'a GroupName, String)>,
    /// Whether the previous content of one of them is not stored.
    is_incomplete: bool,
    /// Number of agents whose groups changed.
    agents: usize,
    joined: BTreeSet<&'a GroupName>,
    left: BTreeSet<&'a GroupName>,
}

impl GroupChange<'_> {
    fn concerns(&self, group: &GroupName) -> bool {
        self.files.iter().any(|(of, _)| *of == group) || self.joined.contains(group) || self.left.contains(group)
    }
}

/// Returns the last change of each file and of each agent's groups, by log index.
fn last_changes<'a>(control: &'a Control, scopes: &ReadScopes) -> BTreeMap<LogIndex, GroupChange<'a>> {
    let mut found: BTreeMap<LogIndex, GroupChange<'a>> = BTreeMap::new();
    for group in control.groups().filter(|group| scopes.groups.allows(Resource::Group(&group.name))) {
        for file in control.files().of(&group.name) {
            let Some(previous) = &file.previous else { continue };
            let change = found.entry(file.revision).or_default();
            change.at = previous.replaced_at;
            change.is_incomplete |= previous.content.is_none();
            change.files.push((&group.name, file.path.to_string()));
        }
    }
    for agent in control.agents().iter().filter(|agent| scopes.agents.allows(agent.as_resource())) {
        let Some(previous) = &agent.previous_groups else { continue };
        if agent.manual_groups().eq(previous.groups.iter()) {
            continue;
        }
        let change = found.entry(previous.changed_by).or_default();
        change.at = previous.changed_at;
        change.agents += 1;
        change.joined.extend(agent.manual_groups().filter(|group| !previous.groups.contains(group)));
        change.left.extend(previous.groups.iter().filter(|group| !agent.is_manual_member(group)));
    }
    found
}

/// `records` are the audit records, the newest first. One log entry can have several, because retention policies also
/// remove agents with it.
fn to_api(index: LogIndex, change: GroupChange<'_>, records: &[&AuditRecord]) -> api::GroupChange {
    let first = records.partition_point(|record| record.index > index);
    let mut of_entry = records[first..].iter().copied().take_while(|record| record.index == index);
    api::GroupChange {
        index: index.get(),
        at: ApiTimestamp::millis(change.at),
        user: of_entry.find(|record| record.is_change_of_user()).map(|record| record.user.to_string()),
        files: change.files.into_iter().map(|(group, path)| format!("{group}/{path}")).collect(),
        agents: change.agents,
        joined: change.joined.into_iter().map(GroupName::to_string).collect(),
        left: change.left.into_iter().map(GroupName::to_string).collect(),
        undoable: !change.is_incomplete,
    }
}

/// Returns the content that a change replaced in a file, while it is the last change of this file.
pub(in crate::routes) async fn previous_file(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams((change, group, path)): PathParams<(u64, GroupName, FilePath)>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Raw>, Problem> {
    caller.require_linearizable()?;
    caller.authorize(Action::GroupRead, Resource::Group(&group))?;
    let index = caller.view.index;
    let file = caller.view.control.files().get(&group, &path).filter(|file| file.revision == LogIndex::new(change));
    let previous = file.and_then(|file| file.previous.as_ref());
    let missing = |detail| Problem::not_found_without_code(detail).at(index);
    let previous = previous.ok_or_else(|| missing("this is not the latest change to the file"))?;
    let content = previous.content.clone().ok_or_else(|| missing("the previous content of the file is not stored"))?;
    let (secrets, cost) = (SecretAccess::of(&caller), super::agent_conf::cost(content.len()));
    let shown = app.scan(caller.view, cost, move |_| Ok(secrets.show(&group, &path, &content))).await?;
    Ok(ApiResponse::files(index, "application/octet-stream", vec![shown]).described_as())
}

/// Restores the previous files, or the previous groups of the agents, that a change replaced.
pub(in crate::routes) async fn undo(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(change): PathParams<u64>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let change = Change::UndoGroupChange(LogIndex::new(change));
    let Proposed { index, outcome } = app.propose(writer, change).await?;
    let command = if outcome == Outcome::Done { rollout_of(&app, index, None).await } else { None };
    let message = match outcome {
        Outcome::Done => {
            command.map_or_else(|| "The previous content of the group files was restored.".to_owned(), staged_message)
        }
        Outcome::Agents(PerAgent { done, refused, .. }) => match refused.first() {
            Some(first) if done.is_empty() => return Err(Problem::from_refusal(first.refusal, index)),
            Some(first) => {
                let (done, refused, reason) = (done.len(), refused.len(), first.refusal);
                format!("Agents restored to their previous groups: {done}. Not changed: {refused}, because {reason}.")
            }
            None => format!("Agents restored to their previous groups: {}.", done.len()),
        },
        other => return Err(unexpected(other, index)),
    };
    confirm(index, &Confirmation::new(message), command)
}

#[cfg(test)]
mod tests {
    use muster_control::ShortText;

    use super::*;

    #[test]
    fn a_retention_policy_is_not_the_author_of_a_change() {
        let record = |index, user: &str| AuditRecord {
            index: LogIndex::new(index),
            at: Timestamp::default(),
            user: user.parse().unwrap(),
            is_run_as: false,
            change: ShortText::truncated("x"),
            target: ShortText::truncated("x"),
            refusal: None,
            details: None,
        };
        let [later, policy, ops] = [record(8, "other"), record(7, "retention@web"), record(7, "ops")];
        let author =
            |index, records: &[&AuditRecord]| to_api(LogIndex::new(index), GroupChange::default(), records).user;
        for records in [[&later, &policy, &ops], [&later, &ops, &policy]] {
            assert_eq!(author(7, &records).as_deref(), Some("ops"));
        }
        assert_eq!((author(7, &[&later, &policy]), author(9, &[&later])), (None, None));
    }
}
