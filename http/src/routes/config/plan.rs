//! Compares a directory with the cluster, and orders the steps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use muster_api::config::{ConfigAction, ConfigChange, ConfigKind, ConfigPlan, ConfigRequest, Location, text_form};
use muster_api::groups::affected::GroupEffect;
use muster_control::secrets::masked_for_reader;
use muster_control::{
    Action, ApplyConfig, ChangeGroupFiles, ConfigPart, ConfigStep, ConfigSteps, Control, EMPTY_AGENT_CONF, FileContent,
    FileEdit, GroupName, GroupSchedule, NewFiles, Permissions, Refusal, RefusedStep, RequireStaging, Resource,
    RulesetEdit, RulesetRefusal, Scope, SecurityRefusal, SetGroupRule, Shared, ShortText,
};
use sha2::{Digest as _, Sha256};

use super::configuration::{Configuration, Declared, Object, Objects};
use super::difference::Differences;
use super::directory::Directory;
use super::effect::Effect;
use super::file_check;
use super::findings::{Findings, Place};
use super::group::Group;
use super::objects::Policy;
use crate::extract::blocked::{STAGED, blocked_by};

/// Time for the search of short diffs.
const DIFF_TIMEOUT: Duration = Duration::from_secs(2);

/// Note for a file of a group that requires staging.
const ROLLOUT_NOTE: &str = "goes out as a rollout";

/// Order of the steps. Removals make room within limits, and free the bodies of policies. Settings come before the
/// files, whose rollout obeys them. Rules come after the files, so that new members get only the new ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    RemoveDependents,
    Remove,
    Create,
    Settings,
    Files,
    Rules,
    UpdatePolicies,
    CreatePolicies,
    SetDependents,
}

/// The result of a comparison.
#[derive(Default)]
pub(super) struct Plan {
    /// The fingerprint of the cluster and a checksum of the changes. It is `None` if the files have mistakes.
    pub(super) id: Option<String>,
    pub(super) change: Option<ApplyConfig>,
    pub(super) changes: Vec<ConfigChange>,
    pub(super) staged_groups: Vec<String>,
    pub(super) findings: Findings,
    pub(super) needs: Vec<String>,
    agents: Vec<GroupEffect>,
    unmanaged: Vec<ConfigChange>,
}

impl Plan {
    /// Makes the plan, and tries it on a copy of the state.
    pub(super) fn new(
        control: &Control,
        mut directory: Directory,
        request: &ConfigRequest,
        permissions: &Permissions,
    ) -> Self {
        let mut present = Configuration::of_cluster(control, &directory.manifest.parts);
        let excluded: Vec<Location> = present
            .files
            .keys()
            .filter(|location| directory.manifest.excludes(&location.to_string()))
            .cloned()
            .collect();
        present.files.retain(|location, _| directory.manages(location));
        let wanted = directory.read(&present, control);
        // An object with a mistake is missing, so each reference to it would be another error.
        if directory.findings.errors.is_empty() {
            directory.check_names(control, &wanted, request.prune);
            if request.prune {
                directory.check_excluded(&excluded, &wanted);
            }
        }
        let Directory { manifest, findings, needs, .. } = directory;
        let plan = Self { findings, needs, ..Self::default() };
        if !plan.findings.errors.is_empty() || !plan.needs.is_empty() {
            return plan;
        }
        let (differences, digest) = (Differences::until(Instant::now() + DIFF_TIMEOUT), Sha256::new());
        let editable = permissions.scope(Action::GroupUpdateConfig);
        let mut planner =
            Planner { control, request, editable, plan, differences, digest, steps: Vec::new(), edits: Vec::new() };
        planner.groups(&present, &wanted);
        planner.files(&present, &wanted);
        planner.security(&present, &wanted);
        planner.retention(&present, &wanted);
        planner.finish(manifest.parts.into_iter().collect(), permissions)
    }

    pub(super) fn into_response(self) -> ConfigPlan {
        let Self { id, changes, findings: Findings { errors, warnings }, needs, agents, unmanaged, .. } = self;
        ConfigPlan { id: id.filter(|_| errors.is_empty()), needs, changes, agents, unmanaged, errors, warnings }
    }

    /// Notes that the files of a group are staged for its first members.
    fn add_first_rollout(&mut self, group: String) {
        for change in self.changes.iter_mut().filter(|change| change.name.split('/').next() == Some(&group)) {
            match change.kind {
                ConfigKind::Group => change.note = Some("its first members get its files in a rollout".to_owned()),
                ConfigKind::GroupFile => change.note = Some(ROLLOUT_NOTE.to_owned()),
                _ => {}
            }
        }
        if !self.staged_groups.contains(&group) {
            self.staged_groups.push(group);
        }
    }
}

/// An object in the cluster, and in the directory.
type Pair<'a, T> = (Option<&'a Object<T>>, Option<&'a Object<T>>);

struct Planner<'a> {
    control: &'a Control,
    request: &'a ConfigRequest,
    /// Groups whose secrets the caller may see.
    editable: Scope,
    plan: Plan,
    differences: Differences,
    /// Checksum of the changes. It cannot be that of the steps: the offsets of a time zone depend on the date.
    digest: Sha256,
    steps: Vec<(Phase, ConfigStep, Place)>,
    edits: Vec<RulesetEdit>,
}

impl Planner<'_> {
    fn groups(&mut self, present: &Configuration, wanted: &Configuration) {
        for warning in wanted.groups.values().flat_map(|group| &group.value.warnings) {
            self.plan.findings.warn(warning.clone());
        }
        let default = GroupName::default_group();
        for pair in self.changed(&present.groups, &wanted.groups, Some(default.as_str())) {
            match pair {
                (old, Some(new)) => self.group(old.map(|old| &old.value), &new.value, &new.place),
                (Some(old), None) => {
                    self.step(Phase::Remove, ConfigStep::RemoveGroup(old.value.name.clone()), &old.place)
                }
                (None, None) => {}
            }
        }
        let agents = self.control.agents();
        for change in self.plan.changes.iter_mut().filter(|change| change.action == ConfigAction::Delete) {
            let members = change.name.parse::<GroupName>().map_or(0, |group| agents.group_len(&group));
            change.note = Some(format!("its files and history are deleted; members that leave it: {members}"));
        }
    }

    fn group(&mut self, old: Option<&Group>, new: &Group, place: &Place) {
        let group = || new.name.clone();
        if old.is_none() {
            self.step(Phase::Create, ConfigStep::CreateGroup(group()), place);
        }
        if old.and_then(|old| old.staging) != new.staging {
            // A new group has no members yet, so the cluster stages its files when the first ones join.
            let phase = if old.is_none() { Phase::Rules } else { Phase::Settings };
            self.step(phase, ConfigStep::RequireStaging(RequireStaging { group: group(), plan: new.staging }), place);
        }
        match (old.and_then(|old| old.schedule.as_ref()), &new.schedule) {
            (Some(_), None) => self.step(Phase::Remove, ConfigStep::RemoveWindows(group()), place),
            (old, Some(new)) if old.is_none_or(|old| !old.is_same_as(new)) => {
                let windows = GroupSchedule { group: group(), schedule: Shared::new(new.clone()) };
                self.step(Phase::Settings, ConfigStep::SetWindows(windows), place);
            }
            _ => {}
        }
        if old.and_then(|old| old.rule.as_ref()).map(|rule| rule.text()) != new.rule.as_ref().map(|rule| rule.text()) {
            let phase = if new.rule.is_some() { Phase::Rules } else { Phase::Remove };
            self.step(phase, ConfigStep::SetRule(SetGroupRule { group: group(), rule: new.rule.clone() }), place);
            if new.rule.is_some() {
                let message =
                    "agents report their own facts, so any agent can join by a rule: keep secrets out of this group";
                self.plan.findings.warn(place.finding(message));
            }
        }
    }

    fn files(&mut self, present: &Configuration, wanted: &Configuration) {
        let mut of_groups: BTreeMap<&GroupName, Vec<FileEdit>> = BTreeMap::new();
        let locations: BTreeSet<&Location> = present.files.keys().chain(wanted.files.keys()).collect();
        for location in locations {
            let (old, new) = (present.files.get(location), wanted.files.get(location));
            match location {
                _ if old == new => {}
                Location::GroupFile(group, path) => {
                    // The other groups are deleted or kept as a whole.
                    let Some(declared) = wanted.groups.get(group.as_str()) else { continue };
                    // The cluster creates this file by itself.
                    let is_generated =
                        |file: &FileContent| path.is_agent_conf() && **file == *EMPTY_AGENT_CONF.as_bytes();
                    if old.into_iter().chain(new).all(is_generated)
                        || !self.file(ConfigKind::GroupFile, format!("{group}/{path}"), location, (old, new))
                    {
                        continue;
                    }
                    let edits = of_groups.entry(group).or_default();
                    // A change that supersedes a staged version is staged too.
                    let is_staged = declared.value.staging.is_some() || self.control.staged_version(group).is_some();
                    if edits.is_empty() && is_staged && !self.control.staging_targets(group).is_empty() {
                        self.plan.staged_groups.push(group.to_string());
                    }
                    if self.plan.staged_groups.last().is_some_and(|last| last == group.as_str()) {
                        self.note(ROLLOUT_NOTE);
                    }
                    edits.push(FileEdit { path: path.clone(), content: new.cloned() });
                }
                Location::Ruleset(path)
                    if self.file(ConfigKind::RulesetFile, path.to_string(), location, (old, new)) =>
                {
                    // Unless the cluster has all files of a folder, hosts may have one with this path.
                    let is_new = old.is_none() && self.control.ruleset().files().governs(path);
                    self.edits.push(match new.cloned() {
                        Some(content) if is_new => RulesetEdit::Create(path.clone(), content),
                        Some(content) => RulesetEdit::Replace(path.clone(), content),
                        None => RulesetEdit::Delete(path.clone()),
                    });
                    if self.control.ruleset_hosts().next().is_none() {
                        self.note("no node runs on a manager host, so the change cannot be validated");
                    }
                }
                _ => {}
            }
        }
        let message = self.request.message.as_deref().map(ShortText::truncated);
        for (group, edits) in of_groups {
            let (files, message) = (NewFiles::Edits(edits), message.clone());
            let change = ChangeGroupFiles { group: group.clone(), files, message, staging: None, based_on: None };
            self.step(
                Phase::Files,
                ConfigStep::ChangeFiles(change),
                &Place { file: format!("groups/{group}"), line: None },
            );
        }
    }

    /// Checks and lists the change of a file. Returns whether the plan makes it.
    fn file(
        &mut self,
        kind: ConfigKind,
        name: String,
        location: &Location,
        (old, new): (Option<&FileContent>, Option<&FileContent>),
    ) -> bool {
        if let Some(new) = new {
            file_check::check(location, (old.map(|old| &old[..]), new), self.request.force, &mut self.plan.findings);
        }
        let [old, new] = [old, new].map(|content| content.map(|content| text_form::normal(location, content)));
        let is_changed = self.list(kind, name, &location.to_string(), (old.as_deref(), new.as_deref()));
        if let Location::GroupFile(group, path) = location
            && !self.editable.allows(Resource::Group(group))
            && old.as_deref().is_some_and(|old| masked_for_reader(path, old).is_some())
            && let Some(change) = self.plan.changes.last_mut().filter(|_| is_changed)
        {
            change.diff = "the file may hold a secret: you need group:update_config to see it\n".to_owned();
        }
        is_changed
    }

    fn security(&mut self, present: &Configuration, wanted: &Configuration) {
        for pair in self.changed(&present.policies, &wanted.policies, None) {
            match pair {
                (old, Some(Object { value, place, .. })) => {
                    let phase = if old.is_some() { Phase::UpdatePolicies } else { Phase::CreatePolicies };
                    self.step(phase, ConfigStep::SetPolicy(value.name.clone(), value.body.clone()), place);
                    self.check_policy(value, place);
                }
                (Some(old), None) => {
                    self.step(Phase::Remove, ConfigStep::RemovePolicy(old.value.name.clone()), &old.place)
                }
                (None, None) => {}
            }
        }
        for pair in self.changed(&present.roles, &wanted.roles, None) {
            match pair {
                (_, Some(Object { value, place, .. })) => {
                    let policies = value.policies.iter().map(|(policy, _)| policy.clone()).collect();
                    self.step(Phase::SetDependents, ConfigStep::SetRole(value.name.clone(), policies), place);
                }
                (Some(old), None) => {
                    self.step(Phase::RemoveDependents, ConfigStep::RemoveRole(old.value.name.clone()), &old.place);
                }
                (None, None) => {}
            }
        }
    }

    fn check_policy(&mut self, policy: &Policy, place: &Place) {
        if let Some(action) = policy.body.actions.iter().find(|action| Action::called(action.as_str()).is_none()) {
            let message = format!("the action {action} is unknown and has no effect: GET /security/actions lists all");
            self.plan.findings.warn(place.finding(message));
        }
        let names_id = |resource: &&ShortText| match resource.as_str().split_once(":id:") {
            Some((kind, id)) => ["policy", "role", "rule", "user"].contains(&kind) && id != "*",
            None => false,
        };
        if let Some(resource) = policy.body.resources.iter().find(names_id) {
            self.plan
                .findings
                .warn(place.finding(format_args!("{resource} may refer to a different object in another cluster")));
        }
    }

    fn retention(&mut self, present: &Configuration, wanted: &Configuration) {
        for pair in self.changed(&present.retention, &wanted.retention, None) {
            match pair {
                (_, Some(new)) => {
                    self.step(Phase::SetDependents, ConfigStep::SetRetention(new.value.clone()), &new.place)
                }
                (Some(old), None) => {
                    self.step(
                        Phase::RemoveDependents,
                        ConfigStep::RemoveRetention(old.value.group.clone()),
                        &old.place,
                    );
                }
                (None, None) => {}
            }
        }
    }

    /// Lists the objects that differ, and returns those that the plan changes. `permanent` cannot be deleted.
    fn changed<'c, T: Declared>(
        &mut self,
        present: &'c Objects<T>,
        wanted: &'c Objects<T>,
        permanent: Option<&str>,
    ) -> Vec<Pair<'c, T>> {
        let (file, mut pairs) = (Location::Tables(T::PART).to_string(), Vec::new());
        for name in present.keys().chain(wanted.keys()).collect::<BTreeSet<_>>() {
            let (old, new) = (present.get(name), wanted.get(name));
            let texts = (old.map(|old| old.text.as_bytes()), new.map(|new| new.text.as_bytes()));
            let stays = texts.0 == texts.1 || (new.is_none() && permanent == Some(name.as_str()));
            if !stays && self.list(T::kind(), name.clone(), &file, texts) {
                pairs.push((old, new));
            }
        }
        pairs
    }

    /// Lists a difference. Returns whether the plan changes it: a deletion needs `prune`.
    fn list(&mut self, kind: ConfigKind, name: String, file: &str, (old, new): (Option<&[u8]>, Option<&[u8]>)) -> bool {
        let action = match (old, new) {
            (None, _) => ConfigAction::Create,
            (_, None) => ConfigAction::Delete,
            _ => ConfigAction::Update,
        };
        let mut change = ConfigChange { action, kind, name, diff: String::new(), note: None };
        if new.is_none() && !self.request.prune {
            self.plan.unmanaged.push(change);
            return false;
        }
        let (old, new) = (old.unwrap_or_default(), new.unwrap_or_default());
        self.digest.update(format!("{} {} {} {}\n", change.action, change.kind, new.len(), change.name));
        self.digest.update(new);
        change.diff = self.differences.of(file, old, new);
        self.plan.changes.push(change);
        true
    }

    /// Adds a note to the last change.
    fn note(&mut self, note: &str) {
        if let Some(change) = self.plan.changes.last_mut() {
            change.note = Some(note.to_owned());
        }
    }

    fn step(&mut self, phase: Phase, step: ConfigStep, place: &Place) {
        self.steps.push((phase, step, place.clone()));
    }

    fn finish(self, parts: Vec<ConfigPart>, permissions: &Permissions) -> Plan {
        let Self { control, mut plan, digest, mut steps, edits, .. } = self;
        plan.changes.sort_by(|one, other| one.kind.cmp(&other.kind));
        if !plan.findings.errors.is_empty() {
            return plan;
        }
        steps.sort_by_key(|(phase, ..)| *phase);
        let (list, places): (Vec<_>, Vec<_>) = steps.into_iter().map(|(_, step, place)| (step, place)).unzip();
        let fingerprint = control.config_fingerprint(&parts);
        plan.id = Some(format!("{}-{}", hex::encode(fingerprint.to_bytes()), hex::encode(&digest.finalize()[..16])));
        let change = ApplyConfig { steps: Shared::new(ConfigSteps { parts, fingerprint, list }), ruleset: edits };
        try_change(control, &change, &places, permissions, &mut plan.findings);
        let readable = permissions.scope(Action::AgentRead);
        let effect = Effect::of(control, (&change.steps, &places), &readable, &mut plan.findings);
        effect.first_rollouts.iter().for_each(|group| plan.add_first_rollout(group.to_string()));
        Plan { change: Some(change), agents: effect.into_groups(), ..plan }
    }
}

/// Reports what the cluster would refuse. A missing permission is a warning: another user may apply the plan.
fn try_change(
    control: &Control,
    change: &ApplyConfig,
    places: &[Place],
    permissions: &Permissions,
    findings: &mut Findings,
) {
    for permissions in [Some(permissions), None] {
        let Err(RefusedStep { step, refusal }) = control.check_config(change, permissions) else { return };
        let finding = match step.and_then(|step| places.get(step).zip(change.steps.list.get(step))) {
            Some((place, ConfigStep::ChangeFiles(files))) if refusal == STAGED => {
                place.finding(blocked_by(control, [&files.group]))
            }
            Some((place, step)) => place.finding(format_args!("{refusal} (step {step})")),
            None if matches!(refusal, Refusal::Config(_)) => Place::of(&Location::Manifest).finding(refusal),
            None => Place { file: ConfigPart::Ruleset.as_str().to_owned(), line: None }.finding(refusal),
        };
        match refusal {
            Refusal::Denied(_) | Refusal::Security(SecurityRefusal::MorePermissions) => findings.warn(finding),
            Refusal::Ruleset(RulesetRefusal::Busy) => return findings.warn(finding),
            _ => return findings.error(finding),
        }
    }
}
