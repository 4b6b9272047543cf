//! `/groups/{group_id}/configuration`, `/groups/{group_id}/files`

use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::groups::{ConfigurationBlock, GroupConfiguration, GroupFile, ParsedFile};
use muster_api::{Confirmation, Items, Object};
use muster_control::{
    Action, Bundle, Change, Control, FileContent, FilePath, GroupName, PutGroupFile, Resource, Shared,
};
use muster_raft::View;
use serde_json::Value;

use crate::app::App;
use crate::extract::body::Xml;
use crate::extract::read_context::ReadContext;
use crate::extract::upload::Upload;
use crate::extract::write_context::WriteContext;
use crate::list::table::{Cell, Table, TableList};
use crate::list::{Overflow, Page};
use crate::request::params::{FromQuery, NoParams, Params, PathParams, Segment};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::groups::agent_conf;
use crate::routes::groups::agent_conf::{ConfigurationBody, ConfigurationCheck, check_configuration};
use crate::routes::groups::checksum::Checksum;
use crate::routes::groups::{file_formats, staging};
use crate::routes::secrets::SecretAccess;

const TABLE: Table<2> = Table(["filename", "hash"]);

/// Files that muster generates for every group.
const MADE: [&str; 2] = ["ar.conf", "merged.mg"];

/// Returns the bundle of agents that are only in this group. `None` if the group has no files.
pub(crate) fn bundle(control: &Control, group: &GroupName) -> Option<Bundle> {
    control.bundle(&Shared::new(vec![group.clone()]))
}

/// Returns the cost of reading the files of a group, as a number of agents to scan.
pub(crate) fn cost(control: &Control, group: &GroupName) -> usize {
    App::bytes_cost(control.files().of(group).map(|file| file.content.len()).sum())
}

fn content(view: &View, secrets: &SecretAccess, group: &GroupName, path: &FilePath) -> Result<FileContent, Problem> {
    let file = view.control.files().get(group, path).map(|file| secrets.show(group, path, &file.content));
    file.ok_or_else(|| Problem::refused(ErrorCode::UnknownFile).at(view.index))
}

/// Parses a configuration, and returns one page of its blocks.
fn parse_blocks(content: &[u8], page: Page) -> Result<GroupConfiguration, Problem> {
    let blocks = agent_conf::blocks(content)?;
    let total_affected_items = blocks.len();
    let block =
        |mut block: Value| ConfigurationBlock { filters: block["filters"].take(), config: block["config"].take() };
    Ok(GroupConfiguration { total_affected_items, affected_items: page.of(blocks.into_iter()).map(block).collect() })
}

pub(crate) struct PageParams(Page);

impl FromQuery for PageParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Page::take(query, Overflow::Empty).map(Self)
    }
}

/// Returns the configuration of a group.
pub(crate) async fn configuration(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    Params(PageParams(page)): Params<PageParams>,
) -> Result<ApiResponse<Object<GroupConfiguration>>, Problem> {
    caller.require_linearizable()?;
    caller.authorize(Action::GroupRead, Resource::Group(&group))?;
    caller.require_group(&group)?;
    let stored = caller.view.control.files().get(&group, &FilePath::agent_conf());
    let cost = agent_conf::cost(stored.map_or(0, |file| file.content.len()));
    let secrets = SecretAccess::of(&caller);
    let read = move |view: &View| {
        let content = content(view, &secrets, &group, &FilePath::agent_conf())?;
        let blocks = parse_blocks(&content, page).map_err(|problem| problem.at(view.index))?;
        ApiResponse::new(view.index, &Object::new(blocks))
    };
    app.scan(caller.view, cost, read).await
}

/// Replaces the configuration of a group, or stages it if the group requires this.
pub(crate) async fn configure(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    _: Params<NoParams>,
    check: ConfigurationCheck,
    upload: Upload<Xml>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let (path, content) = (FilePath::agent_conf(), FileContent::default());
    let outline = Change::PutGroupFile(PutGroupFile { group: group.clone(), path, content, keep: false });
    let Xml(text) = upload.read(&app, &writer, outline).await?;
    agent_conf::require_content(text.as_bytes())?;
    let checked = check_configuration(&writer, &app, &group, ConfigurationBody::Xml(text), check, true).await?;
    let put =
        PutGroupFile { group: group.clone(), path: FilePath::agent_conf(), content: checked.content, keep: false };
    let index = app.propose_whole(writer, Change::PutGroupFile(put)).await?;
    let confirmation = Confirmation::new("Agent configuration was successfully updated");
    let command = staging::rollout_of(&app, index, Some(&group)).await;
    staging::confirm(index, &confirmation.with_warnings(checked.warnings), command)
}

pub(crate) struct FilesParams {
    hash: Checksum,
    list: TableList,
}

impl FromQuery for FilesParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { hash: Checksum::take(query)?, list: TABLE.take(query)? })
    }
}

/// Lists the files of a group, including the generated ones.
pub(crate) async fn files(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    Params(FilesParams { hash, list }): Params<FilesParams>,
) -> Result<ApiResponse<Items<GroupFile>>, Problem> {
    const MESSAGES: ResultMessages = ResultMessages {
        all: "All selected groups files were returned",
        some: "Some groups files were not returned",
        none: "No group files were returned",
    };
    caller.authorize(Action::GroupRead, Resource::Group(&group))?;
    if caller.view.control.group(&group).is_none() {
        let mut failures = FailedItems::default();
        failures.add(ErrorCode::UnknownGroup, &group);
        return ApiResponse::items(caller.view.index, Vec::new(), &failures, MESSAGES);
    }
    let cost = cost(&caller.view.control, &group).saturating_mul(2);
    let read = move |view: &View| {
        let control = &view.control;
        let mut files = vec![(MADE[0].to_owned(), hash.of_file(control.ar_conf()))];
        files.extend(bundle(control, &group).map(|bundle| (MADE[1].to_owned(), hash.of_bundle(&bundle))));
        files.extend(control.files().of(&group).map(|file| (file.path.to_string(), hash.of_file(&file.content))));
        files.sort_by_cached_key(|(name, _)| (name.to_lowercase(), name.clone()));
        let records = files.into_iter().map(|(name, sum)| [Cell::Text(name), Cell::Text(sum)]);
        let listed = TABLE.list(records, &list);
        ApiResponse::rows(view.index, listed.items, listed.total, &FailedItems::default(), MESSAGES)
    };
    app.scan(caller.view, cost, read).await
}

/// A file in a path: a file of the group, or a generated one.
pub(crate) enum FileRef {
    Of(FilePath),
    Made(&'static str),
}

impl FileRef {
    fn is_agent_conf(&self) -> bool {
        matches!(self, Self::Of(path) if path.is_agent_conf())
    }
}

impl Segment for FileRef {
    fn parse(text: &str) -> Result<Self, Problem> {
        match MADE.iter().find(|made| **made == text) {
            Some(made) => Ok(Self::Made(made)),
            None => FilePath::parse(text).map(Self::Of),
        }
    }

    fn schema() -> Value {
        <FilePath as Segment>::schema()
    }
}

/// Most lines of a parsed file of rootcheck. Each line becomes an object of about 1 kB.
const MOST_LINES: usize = 20_000;

/// Format of a file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileType {
    Conf,
    RootkitFiles,
    RootkitTrojans,
    Policy,
    Lines,
    Bundle,
}

impl FileType {
    /// Returns the format of a file for which the request names none.
    fn of(name: &FileRef, text: &str) -> Self {
        match name {
            FileRef::Made("ar.conf") => Self::Lines,
            FileRef::Made(_) => Self::Bundle,
            // Wazuh reads only `agent.conf` as a configuration. muster also reads every other file that has one.
            FileRef::Of(path) if path.is_agent_conf() || text.contains("<agent_config") => Self::Conf,
            FileRef::Of(path) => match path.as_str() {
                "rootkit_files.txt" => Self::RootkitFiles,
                "rootkit_trojans.txt" => Self::RootkitTrojans,
                _ => Self::Policy,
            },
        }
    }
}

pub(crate) struct FileParams {
    file_type: Option<FileType>,
    raw: bool,
}

impl FromQuery for FileParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        const TYPES: [(&str, FileType); 4] = [
            ("conf", FileType::Conf),
            ("rootkit_files", FileType::RootkitFiles),
            ("rootkit_trojans", FileType::RootkitTrojans),
            ("rcl", FileType::Policy),
        ];
        let file_type = query.word("type", &TYPES)?;
        Ok(Self { file_type, raw: query.flag("raw")? })
    }
}

/// Returns a file: its bytes with `raw`, otherwise its parsed content.
pub(crate) async fn file(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams((group, name)): PathParams<(GroupName, FileRef)>,
    Params(FileParams { file_type, raw }): Params<FileParams>,
) -> Result<ApiResponse<Object<ParsedFile>>, Problem> {
    caller.require_linearizable()?;
    caller.authorize(Action::GroupRead, Resource::Group(&group))?;
    caller.require_group(&group)?;
    let secrets = SecretAccess::of(&caller);
    let parsing = if raw && secrets.includes(&group) { 1 } else { agent_conf::PARSE_COST };
    let cost = cost(&caller.view.control, &group).saturating_mul(parsing);
    let read = move |view: &View| {
        let refused = |code| Problem::refused(code).at(view.index);
        let pieces = match &name {
            FileRef::Of(path) => vec![content(view, &secrets, &group, path)?],
            FileRef::Made("ar.conf") => vec![view.control.ar_conf().clone()],
            FileRef::Made(_) => {
                let bundle = bundle(&view.control, &group).ok_or_else(|| refused(ErrorCode::UnknownFile))?;
                bundle.pieces_with(|group, path, content| secrets.show(group, path, content))
            }
        };
        if raw {
            return Ok(ApiResponse::files(view.index, media_type(&name, &pieces), pieces).described_as());
        }
        let bytes = pieces.iter().map(|piece| &piece[..]).collect::<Vec<_>>().concat();
        let text = String::from_utf8_lossy(&bytes);
        let other = match file_type.unwrap_or_else(|| FileType::of(&name, &text)) {
            FileType::Conf => None,
            FileType::Bundle => Some(Value::Array(file_formats::bundle(&bytes))),
            _ if text.lines().nth(MOST_LINES).is_some() => {
                let detail = format!("the file has more than {MOST_LINES} lines");
                return Err(Problem::refused_for(ErrorCode::Unreadable, detail).at(view.index));
            }
            FileType::RootkitFiles => Some(Value::Array(file_formats::rootkit_files(&text))),
            FileType::RootkitTrojans => Some(Value::Array(file_formats::rootkit_trojans(&text))),
            FileType::Policy => Some(file_formats::policy(&text)),
            FileType::Lines => Some(Value::Array(text.lines().map(|line| Value::String(line.to_owned())).collect())),
        };
        if let Some(content) = other {
            return ApiResponse::new(view.index, &Object::new(ParsedFile::Other(content)));
        }
        let all = Page { offset: 0, limit: usize::MAX };
        let blocks = parse_blocks(&bytes, all).map_err(|problem| problem.at(view.index))?;
        if blocks.total_affected_items == 0 && !name.is_agent_conf() {
            let detail = "the file has no agent_config element";
            return Err(Problem::refused_for(ErrorCode::Unreadable, detail).at(view.index));
        }
        ApiResponse::new(view.index, &Object::new(ParsedFile::Configuration(blocks)))
    };
    app.scan(caller.view, cost, read).await
}

/// Returns the media type of a file. Clients read text without a charset as Latin-1, which agents also accept.
fn media_type(name: &FileRef, pieces: &[FileContent]) -> &'static str {
    let is_utf8 = pieces.iter().all(|piece| std::str::from_utf8(piece).is_ok());
    match (name.is_agent_conf(), is_utf8) {
        (true, true) => "application/xml; charset=utf-8",
        (true, false) => "application/xml",
        (false, true) => "text/plain; charset=utf-8",
        (false, false) => "text/plain",
    }
}
