//! Reads the files of a request.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_api::config::{ConfigFile, ConfigFinding, Location, Manifest, is_ignored, text_form};
use muster_control::{ConfigPart, Control, FileContent, GroupName};

use super::configuration::{Configuration, Declared, Object, Objects};
use super::findings::{Findings, Place, hint};
use super::table::{Table, Value};
use crate::response::problem::Problem;

/// What a client sends for a file.
enum Content {
    Bytes(Vec<u8>),
    Checksum(String),
}

/// The files of a request, of which only the manifest is parsed.
pub(super) struct Directory {
    /// It has no parts if the file is missing or wrong.
    pub(super) manifest: Manifest,
    pub(super) findings: Findings,
    /// Files whose content the client has to send.
    pub(super) needs: Vec<String>,
    files: BTreeMap<Location, Content>,
}

impl Directory {
    /// Decodes the files, and reads the manifest.
    ///
    /// # Errors
    /// If the request is malformed. Mistakes in the files are findings.
    pub(super) fn new(sent: &[ConfigFile]) -> Result<Self, Problem> {
        let (mut files, mut invalid) = (BTreeMap::new(), Vec::new());
        for (at, file) in sent.iter().enumerate() {
            let wrong = |why: &str| Problem::schema(format!("body: files[{at}]: {why}"));
            let location = match Location::of(&file.path) {
                Ok(Some(location)) => location,
                Ok(None) => continue,
                Err(error) => {
                    invalid.push((&file.path, error));
                    continue;
                }
            };
            let content = match (&file.content_base64, &file.checksum) {
                (Some(text), _) => {
                    Content::Bytes(STANDARD.decode(text).map_err(|_| wrong("the content is not Base64"))?)
                }
                (None, Some(checksum)) if !location.is_toml() => Content::Checksum(checksum.clone()),
                (None, _) => return Err(wrong("content_base64 is missing")),
            };
            if files.insert(location, content).is_some() {
                return Err(wrong("the path occurs twice"));
            }
        }
        let mut directory =
            Self { manifest: Manifest::default(), findings: Findings::default(), needs: Vec::new(), files };
        let advice = "use a directory created by `muster config export`";
        match directory.table(&Location::Manifest, advice).and_then(|table| read_manifest(&table)) {
            Ok(manifest) => directory.manifest = manifest,
            Err(error) => directory.findings.error(error),
        }
        for (path, error) in invalid {
            let part = path.split('/').next().and_then(ConfigPart::called);
            if part.is_some_and(|part| directory.manifest.parts.contains(&part)) && !directory.manifest.excludes(path) {
                directory.findings.error(Place { file: path.clone(), line: None }.finding(error));
            }
        }
        Ok(directory)
    }

    /// Returns whether a file of a group or of the ruleset is compared with the cluster.
    pub(super) fn manages(&self, location: &Location) -> bool {
        let path = location.to_string();
        let is_of_part = location.part().is_some_and(|part| self.manifest.parts.contains(&part));
        is_of_part && !location.is_toml() && !is_ignored(&path) && !self.manifest.excludes(&path)
    }

    /// Parses the managed parts. A file that differs from the present one only in its form gets the present content.
    pub(super) fn read(&mut self, present: &Configuration, control: &Control) -> Configuration {
        let mut wanted = Configuration {
            groups: self.objects(control),
            policies: self.objects(control),
            roles: self.objects(control),
            retention: self.objects(control),
            files: BTreeMap::new(),
        };
        for (location, content) in std::mem::take(&mut self.files) {
            if !self.manages(&location) {
                continue;
            }
            let (known, path) = (present.files.get(&location), location.to_string());
            let content = match content {
                Content::Checksum(sum) => known.filter(|known| text_form::checksum(&location, known) == sum).cloned(),
                Content::Bytes(bytes) => {
                    let normal = text_form::normal(&location, &bytes);
                    let same = known.filter(|known| text_form::normal(&location, known) == normal);
                    let new: &[u8] = if self.manifest.is_verbatim(&path) { &bytes } else { &normal };
                    Some(same.cloned().unwrap_or_else(|| FileContent::new(new)))
                }
            };
            match content {
                Some(content) => _ = wanted.files.insert(location, content),
                None => self.needs.push(path),
            }
        }
        wanted
    }

    /// Checks that the objects which others name exist after the plan, and that no name is that of a built-in object.
    pub(super) fn check_names(&mut self, control: &Control, wanted: &Configuration, prune: bool) {
        let (security, findings) = (control.security(), &mut self.findings);
        let stays = |part: ConfigPart| !prune || !self.manifest.parts.contains(&part);
        let own_groups = || wanted.groups.keys().map(String::as_str);
        let mut folders = BTreeSet::new();
        for location in wanted.files.keys() {
            if let Location::GroupFile(group, _) = location
                && !wanted.groups.contains_key(group.as_str())
                && !findings.is_full()
                && folders.insert(group)
            {
                let hint = hint(group.as_str(), own_groups());
                let message = format!("groups.toml has no table [{group}]{hint}: add it, or remove this folder");
                findings.error(Place::of(location).finding(message));
            }
        }
        let default = GroupName::default_group();
        let kept = control.groups().filter(|group| stays(ConfigPart::Groups) || group.name == default);
        let groups: BTreeSet<&str> = kept.map(|group| group.name.as_str()).chain(own_groups()).chain(["all"]).collect();
        for (name, policy) in wanted.retention.iter().filter(|(name, _)| !groups.contains(name.as_str())) {
            if !findings.is_full() {
                // The caller may have no permission to read the other groups.
                findings.error(policy.place.finding(format_args!("no such group: {name}{}", hint(name, own_groups()))));
            }
        }
        let kept = security.policies().filter(|policy| stays(ConfigPart::Policies) || policy.id.is_reserved());
        let policies: BTreeSet<&str> =
            kept.map(|policy| policy.name.as_str()).chain(wanted.policies.keys().map(String::as_str)).collect();
        for role in wanted.roles.values() {
            for (name, line) in role.value.policies.iter().filter(|(name, _)| !policies.contains(name.as_str())) {
                if !findings.is_full() {
                    let message = format!("no such policy: {name}{}", hint(name.as_str(), policies.iter().copied()));
                    findings.error(Place { line: *line, ..role.place.clone() }.finding(message));
                }
            }
        }
        let of_policies = security.policies().filter(|policy| policy.id.is_reserved());
        let of_policies = of_policies.filter_map(|policy| Some(&wanted.policies.get(policy.name.as_str())?.place));
        let of_roles = security.roles().filter(|role| role.id.is_reserved());
        let of_roles = of_roles.filter_map(|role| Some(&wanted.roles.get(role.name.as_str())?.place));
        for place in of_policies.chain(of_roles) {
            findings.error(place.finding("this name is built in, and cannot be changed: choose another one"));
        }
    }

    /// Checks that no excluded file of the cluster is deleted with its group. The directory cannot bring it back.
    pub(super) fn check_excluded(&mut self, excluded: &[Location], wanted: &Configuration) {
        for location in excluded {
            if let Location::GroupFile(group, _) = location
                && *group != GroupName::default_group()
                && !wanted.groups.contains_key(group.as_str())
            {
                let message = format!(
                    "{location} would be deleted with its group: add [{group}] to groups.toml, or do not exclude the file"
                );
                self.findings.error(Place::of(&Location::Manifest).finding(message));
            }
        }
    }

    fn table(&self, location: &Location, advice: &str) -> Result<Table, ConfigFinding> {
        match self.files.get(location) {
            Some(Content::Bytes(bytes)) => Table::parse(location, bytes),
            _ => Err(Place::of(location).finding(format_args!("the file is missing: {advice}"))),
        }
    }

    fn objects<T: Declared>(&mut self, control: &Control) -> Objects<T> {
        let mut objects = Objects::new();
        if !self.manifest.parts.contains(&T::PART) {
            return objects;
        }
        let advice = format!("create it, or remove \"{}\" from parts in {}", T::PART.as_str(), Location::Manifest);
        let tables = match self.table(&Location::Tables(T::PART), &advice) {
            Ok(file) => file.into_tables(),
            Err(error) => {
                self.findings.error(error);
                return objects;
            }
        };
        for table in tables {
            let object = table.and_then(|(name, table)| {
                table.check_keys(T::KEYS)?;
                Ok(Object::entry(T::read(&name, &table, control)?, table.place))
            });
            match object {
                Ok((name, object)) => _ = objects.insert(name, object),
                Err(_) if self.findings.is_full() => break,
                Err(error) => self.findings.error(error),
            }
        }
        objects
    }
}

fn read_manifest(table: &Table) -> Result<Manifest, ConfigFinding> {
    let format = table.get("format", Value::number)?.ok_or_else(|| table.lacks("format"))?;
    if format != Manifest::FORMAT {
        let message = format!("this version of muster reads only format {}", Manifest::FORMAT);
        return Err(table.place_of("format").finding(message));
    }
    table.check_keys(&["format", "parts", "exclude", "verbatim"])?;
    let names = ConfigPart::ALL.map(ConfigPart::as_str);
    let parts = table.list("parts", |name, _| {
        ConfigPart::called(name)
            .ok_or_else(|| format!("no such part: {name}{}; known: {}", hint(name, names), names.join(", ")))
    })?;
    let paths = |key: &str| {
        let paths = table.list(key, |path, _| {
            // A pattern would match nothing, and the files that it should protect could be deleted.
            let is_plain = !path.contains(['*', '\\']) && !path.contains(char::is_control);
            let is_valid = is_plain && (path.starts_with("groups/") || path.starts_with("ruleset/"));
            let wrong =
                || format!("'{path}' is not a file or folder such as groups/web/key.pem; patterns are not supported");
            is_valid.then(|| path.to_owned()).ok_or_else(wrong)
        });
        paths.map(|paths| paths.into_iter().flatten().collect::<BTreeSet<String>>())
    };
    let parts = parts.map_or_else(|| ConfigPart::ALL.into(), |parts| parts.into_iter().collect());
    Ok(Manifest { parts, exclude: paths("exclude")?, verbatim: paths("verbatim")? })
}
