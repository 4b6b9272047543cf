//! The steps of a history: changes of users and nodes, passing time, snapshots and restores.

use std::collections::BTreeMap;

use muster_control::{
    Author, Change, Control, EnrollmentOutcome, FeatureLevel, IdempotencyKey, Millis, Outcome, Refusal, SessionOutcome,
    SigningKey, TimedPart, Timestamp,
};

use super::chance::Chance;
use super::references::References;
use super::replicas::Replicas;
use super::templates::{TEMPLATES, Template};
use super::variation::{DAY, GOLDEN_TIMES, vary};

/// Kinds and numbers of the changes that fill a new cluster.
const FIRST_CHANGES: [(&str, usize); 8] = [
    ("renew_lease", 4),
    ("create_group", 6),
    ("enroll_agent", 6),
    ("open_sessions", 6),
    ("seen", 6),
    ("report_ruleset", 2),
    ("change_ruleset", 1),
    ("issue_command", 1),
];

/// Kinds of changes that nodes propose all the time. Commands and rollouts need many of them to advance.
const TRAFFIC: [&str; 7] = ["renew_lease", "open_sessions", "seen", "seen", "mark_sent", "receipts", "record_polls"];

/// Kinds of changes that are refused unless another kind came shortly before, each with that kind.
const PREREQUISITES: [(&str, &str); 9] = [
    ("redeem_join_token", "create_join_token"),
    ("mark_sent", "issue_command"),
    ("receipts", "mark_sent"),
    ("steer_command", "roll_out"),
    ("commit_import", "stage_import"),
    ("judge_ruleset", "change_ruleset"),
    ("revoke_api_key", "create_api_key"),
    ("enroll_https_agent", "enrollment_token"),
    ("undo_group_change", "assign_group"),
];

/// Number of golden lines that a history prefers. With equal chances for all, no subject would get a long history.
const PREFERRED: usize = 12;

/// How often the change of each golden line was applied, and how often it was accepted.
#[derive(Debug, Default)]
pub struct Tally(BTreeMap<&'static str, (usize, usize)>);

impl Tally {
    /// Returns the golden lines whose changes were never accepted.
    pub fn never_accepted(&self) -> Vec<String> {
        let is_missing = |line: &&Template| self.0.get(line.place.as_str()).is_none_or(|(_, accepted)| *accepted == 0);
        TEMPLATES.iter().filter(is_missing).map(|line| format!("{} ({})", line.place, line.name)).collect()
    }

    /// Returns the share of the changes that were accepted, in percent.
    pub fn accepted_percent(&self) -> usize {
        let (applied, accepted) = self.0.values().fold((0, 0), |sum, line| (sum.0 + line.0, sum.1 + line.1));
        100 * accepted / applied.max(1)
    }
}

pub(super) struct History<'a> {
    replicas: Replicas,
    preferred: Vec<&'static Template>,
    tally: &'a mut Tally,
}

impl<'a> History<'a> {
    /// Starts a cluster with some nodes, groups and agents. Most clusters have the newest feature level.
    pub(super) fn begin(chance: &mut Chance, tally: &'a mut Tally) -> Self {
        let preferred = (0..PREFERRED).filter_map(|_| chance.pick(TEMPLATES.iter())).collect();
        let mut this = Self { replicas: Replicas::new(&Control::at_first_level()), preferred, tally };
        let level = FeatureLevel::shared_with(chance.below(4 * u64::from(FeatureLevel::NEWEST.get())) as u32);
        let start = Timestamp::from_millis(GOLDEN_TIMES.start + chance.below(7 * DAY));
        this.replicas.apply(Change::Tick, start, false);
        this.propose_kind("found_cluster", 0, chance);
        this.replicas.apply(Change::RaiseLevel(level), start, false);
        for (name, count) in FIRST_CHANGES {
            (0..count).for_each(|_| this.propose_kind(name, 0, chance));
        }
        for template in TEMPLATES.iter().filter(|template| template.adds_access) {
            this.propose(template, 0, false, chance);
        }
        this
    }

    pub(super) fn step(&mut self, chance: &mut Chance) {
        // Agents return after a failure. Without them, most changes would have no targets.
        let agents = self.replicas.control().agents().iter();
        if agents.filter(|agent| agent.session.is_some()).count() < 3 && chance.one_in(3) {
            for name in ["renew_lease", "enroll_agent", "open_sessions", "open_sessions", "seen", "seen"] {
                self.propose_kind(name, 0, chance);
            }
        }
        let mutations = chance.of(&[0, 0, 1, 2, 4, 12]);
        match chance.below(400) {
            0 => self.restore(chance),
            1 => {
                if let Some(node) = chance.pick(self.replicas.control().nodes().map(|node| node.id)) {
                    self.replicas.retire(node);
                }
            }
            2..6 => self.replicas.take_snapshot(),
            6..120 => self.propose_kind(chance.of(&TRAFFIC), mutations, chance),
            120..220 => self.propose(chance.of(&self.preferred), mutations, true, chance),
            _ => self.propose(chance.pick(TEMPLATES.iter()).expect("there are golden lines"), mutations, true, chance),
        }
    }

    /// Lets the remaining timers run, and compares the replicas.
    pub(super) fn end(mut self) {
        for millis in [60_000, DAY, 400 * DAY] {
            self.replicas.apply(Change::Tick, self.replicas.control().clock().plus(Millis::new(millis)), false);
        }
        self.replicas.take_snapshot();
    }

    /// Continues in a new cluster, as after `muster snapshot salvage` and `muster snapshot restore`.
    fn restore(&mut self, chance: &mut Chance) {
        let parts: Vec<_> = TimedPart::ALL.into_iter().filter(|_| chance.one_in(3)).collect();
        let saved = self.replicas.control().without_parts(&parts);
        self.replicas = Replicas::new(&saved.into_new_cluster(SigningKey { pkcs8: vec![4] }));
    }

    fn propose_kind(&mut self, name: &str, mutations: u64, chance: &mut Chance) {
        let level = self.replicas.control().feature_level();
        if let Some(template) = chance.pick(TEMPLATES.iter().filter(|it| it.name == name && it.level <= level)) {
            self.propose(template, mutations, !TRAFFIC.contains(&name), chance);
        }
    }

    fn propose(&mut self, template: &'static Template, mutations: u64, tries_user: bool, chance: &mut Chance) {
        if let Some((_, earlier)) = PREREQUISITES.iter().find(|(name, _)| *name == template.name && !chance.one_in(3)) {
            self.propose_kind(earlier, 0, chance);
        }
        let control = self.replicas.control();
        let mut change = vary(template, mutations, control, chance);
        if mutations == 0 || !chance.one_in(8) {
            References { control, chance }.fit(&mut change);
        }
        if change.needs() > control.feature_level() && !matches!(change, Change::RaiseLevel(_)) {
            return; // the leader refuses it
        }
        let now = if mutations == 0 { control.clock().plus(Millis::new(20)) } else { next_time(control, chance) };
        // A change without mutations may prepare another one, so it comes from the administrator.
        let is_of_admin = mutations == 0;
        let has_author = tries_user && (is_of_admin || !chance.one_in(12));
        let request = if has_author { request(change.clone(), is_of_admin, control, chance) } else { None };
        let outcome = match request.map(|request| self.replicas.apply(request, now, false)) {
            None | Some(Outcome::Refused(Refusal::NotForUsers)) => self.replicas.apply(change.clone(), now, false),
            Some(outcome) => outcome,
        };
        if chance.one_in(50) {
            self.replicas.apply(change, now, true);
        }
        let (applied, accepted) = self.tally.0.entry(&template.place).or_default();
        *applied += 1;
        *accepted += usize::from(is_accepted(&outcome));
    }
}

/// Returns the timestamp of the next entry: usually a moment later, sometimes years later or earlier.
fn next_time(control: &Control, chance: &mut Chance) -> Timestamp {
    let clock = control.clock();
    let longest = match chance.below(200) {
        0 => 3_650 * DAY,
        1 => 60 * DAY,
        2..4 => DAY,
        4..16 => 200_000,
        16..26 => return control.next_due().unwrap_or(clock).min(clock.plus(Millis::new(7 * DAY))),
        26..28 => return Timestamp::from_millis(chance.below(clock.as_millis())),
        _ => 2_000,
    };
    clock.plus(Millis::new(chance.below(longest)))
}

/// Returns the change as a request of the administrator, of any user, of a run_as login or of an API key.
fn request(mut change: Change, is_of_admin: bool, control: &Control, chance: &mut Chance) -> Option<Change> {
    let security = control.security();
    let mut author = Author {
        user: security.users().min_by_key(|user| user.id)?.name.clone(),
        token_issued_at: control.clock().plus(Millis::from_secs(1)),
        run_as: None,
        key_set_at: control.signing_key_set_at(),
        api_key: None,
    };
    match chance.below(12) {
        _ if is_of_admin => {}
        0..3 => chance.set(&mut author.user, security.users().map(|user| user.name.clone())),
        3 => author.run_as = chance.pick(security.roles()).map(|role| vec![role.id]),
        4..6 => {
            if let Some(key) = chance.pick(security.api_keys()) {
                (author.user, author.api_key) = (key.owner.clone(), Some(key.label.clone()));
            }
        }
        _ => {}
    }
    if chance.one_in(8) {
        let key = IdempotencyKey::of(&format!("{} {}", change.name(), chance.below(4)));
        change = change.with_idempotency_key(key, chance.of(&[0, 0, 1]));
    }
    Some(change.with_author(author))
}

/// Returns whether a change was accepted, at least for one of its objects.
fn is_accepted(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Refused(_) => false,
        Outcome::Agents(result) => !result.done.is_empty() || result.refused.is_empty(),
        Outcome::Groups(result) => !result.done.is_empty() || result.refused.is_empty(),
        Outcome::Security(result) => result.count > 0 || result.refused.is_empty(),
        Outcome::Issued(issued) => !issued.targets.is_empty(),
        Outcome::IssuedUnderKey(issued) => issued.targets > 0,
        Outcome::Imported(result) => result.stopped_by.is_none(),
        Outcome::Sessions(results) => results.iter().any(|one| !matches!(one, SessionOutcome::Refused(_))),
        Outcome::Enrollments(results) => results.iter().any(|one| !matches!(one, EnrollmentOutcome::Refused(_))),
        _ => true,
    }
}
