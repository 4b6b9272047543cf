//! The configuration of a cluster or of a directory, by names.

use std::collections::{BTreeMap, BTreeSet};

use muster_api::config::{ConfigFinding, ConfigKind, Location};
use muster_control::{ConfigPart, Control, FileContent, GroupName, RetentionPolicy};

use super::findings::Place;
use super::group::Group;
use super::objects::{Policy, Role};
use super::table::{Table, TableText};

/// A kind of object that is a table in a TOML file.
pub(super) trait Declared: Sized {
    /// Part whose file has the tables.
    const PART: ConfigPart;
    /// Keys of a table.
    const KEYS: &'static [&'static str];
    /// Comment at the top of an exported file.
    const COMMENT: &'static str;

    fn kind() -> ConfigKind;

    /// Returns the objects of a cluster.
    fn of_cluster(control: &Control) -> Vec<Self>;

    /// Reads a table that has no unknown keys.
    fn read(name: &str, table: &Table, control: &Control) -> Result<Self, ConfigFinding>;

    fn name(&self) -> &str;

    fn write(&self, text: &mut TableText);
}

/// An object with its place in the directory.
pub(super) struct Object<T> {
    pub(super) value: T,
    /// Its table as an export writes it. Objects with the same text are equal.
    pub(super) text: String,
    pub(super) place: Place,
}

/// Objects by name.
pub(super) type Objects<T> = BTreeMap<String, Object<T>>;

impl<T: Declared> Object<T> {
    /// Returns the entry of an object in [`Objects`].
    pub(super) fn entry(value: T, place: Place) -> (String, Self) {
        let mut text = TableText::new(value.name());
        value.write(&mut text);
        (value.name().to_owned(), Self { value, text: text.finish(), place })
    }
}

/// The objects and files of some parts.
#[derive(Default)]
pub(super) struct Configuration {
    pub(super) groups: Objects<Group>,
    pub(super) policies: Objects<Policy>,
    pub(super) roles: Objects<Role>,
    pub(super) retention: Objects<RetentionPolicy>,
    /// Files of groups and of the ruleset.
    pub(super) files: BTreeMap<Location, FileContent>,
}

impl Configuration {
    /// Returns parts of the configuration of a cluster.
    pub(super) fn of_cluster(control: &Control, parts: &BTreeSet<ConfigPart>) -> Self {
        let mut files = BTreeMap::new();
        for group in control.groups().filter(|_| parts.contains(&ConfigPart::Groups)) {
            files.extend(newest_files(control, &group.name));
        }
        let ruleset = control.ruleset().files().iter().filter(|_| parts.contains(&ConfigPart::Ruleset));
        files.extend(ruleset.map(|file| (Location::Ruleset(file.path.clone()), file.content.clone())));
        Self {
            groups: objects(control, parts),
            policies: objects(control, parts),
            roles: objects(control, parts),
            retention: objects(control, parts),
            files,
        }
    }
}

fn objects<T: Declared>(control: &Control, parts: &BTreeSet<ConfigPart>) -> Objects<T> {
    let values = if parts.contains(&T::PART) { T::of_cluster(control) } else { Vec::new() };
    let place = Place::of(&Location::Tables(T::PART));
    values.into_iter().map(|value| Object::entry(value, place.clone())).collect()
}

/// Returns the files of a group. During a rollout, these are the staged ones: the plan that started it is applied.
fn newest_files(control: &Control, group: &GroupName) -> Vec<(Location, FileContent)> {
    let location = |path| Location::GroupFile(group.clone(), path);
    match control.staged_version(group).and_then(|staged| control.version_files(group, staged.number)) {
        Some(files) => files.into_iter().map(|(path, content)| (location(path), content)).collect(),
        None => control.files().of(group).map(|file| (location(file.path.clone()), file.content.clone())).collect(),
    }
}
