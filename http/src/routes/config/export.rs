//! Writes the configuration as a tar archive. Equal configurations have equal archives.

use std::collections::BTreeSet;
use std::io;

use muster_api::config::{Location, Manifest, is_ignored, text_form};
use muster_control::secrets::holds_secret;
use muster_control::{ConfigPart, Control, FileContent, Resource, Scope};

use super::configuration::{Configuration, Declared, Objects};
use crate::response::problem::Problem;
use crate::routes::secrets::SecretAccess;

/// Size of a block of an archive, in bytes.
const BLOCK: usize = 512;

/// Returns the pieces of the archive. It shares the contents of files with the state.
///
/// # Errors
/// If the format cannot express a path, or if the caller may not see the secrets in a file of the ruleset.
pub(super) fn archive(
    control: &Control,
    parts: BTreeSet<ConfigPart>,
    secrets: bool,
    access: &SecretAccess,
) -> Result<Vec<FileContent>, Problem> {
    let Configuration { groups, policies, roles, retention, files } = Configuration::of_cluster(control, &parts);
    let tables =
        [tables(&groups, &parts), tables(&policies, &parts), tables(&roles, &parts), tables(&retention, &parts)];
    let mut entries: Vec<(String, FileContent)> = tables.into_iter().flatten().collect();
    let mut manifest = Manifest { parts, ..Manifest::default() };
    for (location, content) in files {
        let path = location.to_string();
        let shown = match &location {
            Location::GroupFile(group, file) => access.show(group, file, &content),
            _ => content.clone(),
        };
        if is_ignored(&path) || (!secrets && (shown != content || holds_secret(&content))) {
            manifest.exclude.insert(path);
            continue;
        }
        if let Location::Ruleset(file) = &location
            && !access.includes_ruleset(file.kind())
            && holds_secret(&content)
        {
            let action = file.kind().update_action().as_str();
            return Err(Problem::forbidden(format!("{path} holds a secret, so its export needs {action}")));
        }
        if *text_form::normal(&location, &shown) != *shown && !manifest.is_verbatim(&path) {
            manifest.verbatim.insert(path.clone());
        }
        entries.push((path, shown));
    }
    entries.insert(0, (Location::Manifest.to_string(), FileContent::new(manifest.to_toml().into_bytes())));
    pieces(entries).map_err(|error| Problem::internal(&error))
}

/// Returns the pieces of an archive with a folder for each readable group.
///
/// # Errors
/// If the format cannot express a path.
pub(super) fn group_files(
    control: &Control,
    readable: &Scope,
    access: &SecretAccess,
) -> Result<Vec<FileContent>, Problem> {
    let mut entries = Vec::new();
    for group in control.groups().map(|group| &group.name).filter(|group| readable.allows(Resource::Group(group))) {
        let files = control.files().of(group);
        entries.extend(
            files.map(|file| (format!("{group}/{}", file.path), access.show(group, &file.path, &file.content))),
        );
    }
    if let Some(group) = control.waiting_group().filter(|_| !entries.is_empty()) {
        entries.push((format!("{group}/agent.conf"), FileContent::new(&b"<agent_config>\n</agent_config>\n"[..])));
    }
    pieces(entries).map_err(|error| Problem::internal(&error))
}

fn tables<T: Declared>(objects: &Objects<T>, parts: &BTreeSet<ConfigPart>) -> Option<(String, FileContent)> {
    let texts: Vec<&str> = std::iter::once(T::COMMENT).chain(objects.values().map(|object| &*object.text)).collect();
    let file = (Location::Tables(T::PART).to_string(), FileContent::new(texts.join("\n").into_bytes()));
    parts.contains(&T::PART).then_some(file)
}

fn pieces(entries: Vec<(String, FileContent)>) -> io::Result<Vec<FileContent>> {
    // The builder writes only the headers. Each content goes between two of them, without a copy.
    let (mut builder, mut pieces) = (tar::Builder::new(Vec::<u8>::new()), Vec::new());
    for (path, content) in entries {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::Regular);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_size(content.len() as u64);
        builder.append_data(&mut header, path, io::empty())?;
        let padding = vec![0; content.len().next_multiple_of(BLOCK) - content.len()];
        pieces.push(FileContent::new(std::mem::replace(builder.get_mut(), padding)));
        pieces.extend(Some(content).filter(|content| !content.is_empty()));
    }
    pieces.push(FileContent::new(builder.into_inner()?));
    Ok(pieces)
}
