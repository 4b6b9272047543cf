//! Regular expressions in rules. Their size, and the work of their comparisons, are limited per pattern and per rule.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use regex::{Regex, RegexBuilder};

/// Largest size of a compiled pattern, in bytes. The time of a comparison is at most proportional to this size times
/// the length of the text.
const SIZE_LIMIT: usize = 256 << 10;

/// A pattern counts with the smallest of these sizes in which it compiles: this one, and 4 and 16 times as much. If
/// none is enough, it counts with the size limit.
const LEAST_SIZE: usize = 4 << 10;

/// Largest size of all compiled patterns of a rule, in bytes.
const RULE_SIZE_LIMIT: usize = 2 << 20;

/// Smallest share of a pattern in this limit. It covers other memory per pattern.
const LEAST_SHARE: usize = 16 << 10;

/// Length of text that every valid rule can compare with all its patterns, in bytes. This is the largest context of a
/// `run_as` login. The claims of an ID token can be larger.
const TEXT_SIZE: u64 = 64 << 10;

/// Largest work of one comparison: the size of the pattern times the length of the text, in bytes. The deadline cannot
/// interrupt a comparison, so this limits how far a login can exceed it.
const COMPARISON_LIMIT: u64 = SIZE_LIMIT as u64 * TEXT_SIZE;

/// Largest work of all comparisons of a rule with one context. A pattern is compared with each text at most once.
const WORK_LIMIT: u64 = RULE_SIZE_LIMIT as u64 * TEXT_SIZE;

/// Number of times that a rule may look at a value of a context.
const VISIT_LIMIT: u64 = 4 << 20;

/// Largest cache of a pattern for its comparisons, in bytes.
const MEMORY_LIMIT: usize = 64 << 10;

/// Deepest nesting of a pattern.
const NESTING_LIMIT: u32 = 32;

/// Largest sum of the shares of the patterns that stay compiled, in bytes. Above it, all of them are removed.
const KEPT_SIZE_LIMIT: usize = 16 * RULE_SIZE_LIMIT;

/// Compiled patterns of this process, so that a login does not compile them again.
static KEPT: Mutex<KeptPatterns> = Mutex::new(KeptPatterns::new());

/// Reason why a rule cannot be evaluated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unusable {
    /// The rule is invalid, or its patterns are invalid, too large or too many.
    Unknown,
    /// There is no time left to parse the rule.
    OutOfTime,
}

/// Limits for the evaluation of one rule: its own memory and work, and the deadline of all rules together. Code that
/// may take long checks the limits first. If a limit is exceeded, the result of the rule is void.
pub struct EvaluationBudget {
    until: Instant,
    is_over: Cell<bool>,
    bytes_left: Cell<usize>,
    work_left: Cell<u64>,
    visits_left: Cell<u64>,
    is_spent: Cell<bool>,
}

impl EvaluationBudget {
    /// Creates the limits for one rule, with the deadline `until`.
    pub fn new(until: Instant) -> Rc<Self> {
        Rc::new(Self {
            until,
            is_over: Cell::new(false),
            bytes_left: Cell::new(RULE_SIZE_LIMIT),
            work_left: Cell::new(WORK_LIMIT),
            visits_left: Cell::new(VISIT_LIMIT),
            is_spent: Cell::new(false),
        })
    }

    /// Returns whether the deadline has not passed.
    pub fn lasts(&self) -> bool {
        if Instant::now() >= self.until {
            self.is_over.set(true);
        }
        !self.is_over.get()
    }

    /// Returns whether the deadline had passed at the last check.
    pub fn is_over(&self) -> bool {
        self.is_over.get()
    }

    /// Returns whether the rule exceeded its work limit.
    pub fn is_spent(&self) -> bool {
        self.is_spent.get()
    }

    /// Checks whether any of the values meets a condition. It stops at the work limit.
    pub(super) fn any<T>(&self, values: impl IntoIterator<Item = T>, condition: impl FnMut(T) -> bool) -> bool {
        values.into_iter().take_while(|_| self.spend(&self.visits_left, 1)).any(condition)
    }

    /// Subtracts the work of a comparison with a pattern. Returns whether the limits allow it.
    fn affords(&self, size: usize, text: &str) -> bool {
        let work = u64::try_from(size.saturating_mul(text.len())).unwrap_or(u64::MAX);
        if work > COMPARISON_LIMIT {
            self.is_spent.set(true);
        }
        self.spend(&self.work_left, work) && self.lasts()
    }

    fn spend(&self, left: &Cell<u64>, amount: u64) -> bool {
        match left.get().checked_sub(amount) {
            Some(rest) => left.set(rest),
            None => self.is_spent.set(true),
        }
        !self.is_spent.get()
    }
}

/// Text condition of a rule.
pub(super) enum Text {
    /// Matches this text.
    Exactly(String),
    /// Matches the texts that the pattern describes.
    Like(Pattern),
}

pub(super) struct Pattern {
    regex: Regex,
    size: usize,
    budget: Rc<EvaluationBudget>,
}

impl Text {
    /// Parses a text. `r'…'` is a pattern. Without its closing quote it is invalid, because `NOT` would match anyone.
    pub(super) fn read(text: &str, budget: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        match text.strip_prefix("r'") {
            None => Ok(Self::Exactly(text.to_owned())),
            Some(rest) => Pattern::read(rest.strip_suffix('\'').ok_or(Unusable::Unknown)?, budget).map(Self::Like),
        }
    }

    /// Returns whether a text matches.
    pub(super) fn is(&self, text: &str) -> bool {
        match self {
            Self::Exactly(condition) => condition == text,
            Self::Like(pattern) => pattern.matches(text),
        }
    }
}

impl Pattern {
    fn read(pattern: &str, budget: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        if !budget.lasts() {
            return Err(Unusable::OutOfTime);
        }
        let most = SIZE_LIMIT.min(budget.bytes_left.get());
        let source = (pattern.to_owned(), most);
        let known = kept().patterns.get(&source).cloned();
        let result = known.unwrap_or_else(|| {
            let result = Self::compile(pattern, most, budget);
            kept().insert(source, &result);
            result
        });
        let (regex, size) = result?;
        budget.bytes_left.set(budget.bytes_left.get().saturating_sub(size.max(LEAST_SHARE)));
        Ok(Self { regex, size, budget: budget.clone() })
    }

    fn compile(pattern: &str, most: usize, budget: &EvaluationBudget) -> Compiled {
        // The pattern must be valid on its own. Otherwise `a)|(b` could leave the group around it.
        compiled(pattern, most, NESTING_LIMIT, budget)?;
        // The line break ends a comment of the flag `x`. With this flag, it matches nothing.
        let anchored = format!("\\A(?:{pattern}(?x)\n)\\z");
        let smaller = [LEAST_SIZE, 4 * LEAST_SIZE, 16 * LEAST_SIZE].into_iter().filter(|smaller| *smaller < most);
        for size in smaller.chain([most]) {
            match compiled(&anchored, size, NESTING_LIMIT + 3, budget) {
                Ok(regex) => return Ok((regex, size)),
                Err(Unusable::Unknown) => {}
                Err(Unusable::OutOfTime) => return Err(Unusable::OutOfTime),
            }
        }
        Err(Unusable::Unknown)
    }

    fn matches(&self, text: &str) -> bool {
        self.budget.affords(self.size, text) && self.regex.is_match(text)
    }
}

/// A pattern and its largest size.
type Source = (String, usize);

/// A compiled pattern, and the size with which it counts.
type Compiled = Result<(Regex, usize), Unusable>;

/// Results of earlier compilations. A clone of a [`Regex`] shares the program, but not the cache of its comparisons.
struct KeptPatterns {
    patterns: BTreeMap<Source, Compiled>,
    bytes: usize,
}

impl KeptPatterns {
    const fn new() -> Self {
        Self { patterns: BTreeMap::new(), bytes: 0 }
    }

    fn insert(&mut self, source: Source, result: &Compiled) {
        let share = match result {
            Ok((_, size)) => LEAST_SHARE.max(*size),
            Err(Unusable::Unknown) => LEAST_SHARE,
            Err(Unusable::OutOfTime) => return,
        };
        if self.bytes + share > KEPT_SIZE_LIMIT {
            *self = Self::new();
        }
        self.bytes += share;
        self.patterns.insert(source, result.clone());
    }
}

fn kept() -> MutexGuard<'static, KeptPatterns> {
    KEPT.lock().unwrap_or_else(PoisonError::into_inner)
}

fn compiled(pattern: &str, size: usize, nesting: u32, budget: &EvaluationBudget) -> Result<Regex, Unusable> {
    if !budget.lasts() {
        return Err(Unusable::OutOfTime);
    }
    let mut builder = RegexBuilder::new(pattern);
    builder.size_limit(size).dfa_size_limit(MEMORY_LIMIT.max(size)).nest_limit(nesting);
    builder.build().map_err(|_| Unusable::Unknown)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn read(text: &str) -> Result<Text, Unusable> {
        Text::read(text, &EvaluationBudget::new(Instant::now() + Duration::from_secs(10)))
    }

    #[test]
    fn exponential_patterns_are_refused_or_run_in_linear_time() {
        let start = Instant::now();
        let hay = "a".repeat(8_192);
        for pattern in ["(a+)+$", "(a|aa)+b", "(.*)*x", "(a*)*b", r"^(([a-z])+.)+[A-Z]([a-z])+$"] {
            if let Ok(text) = read(&format!("r'{pattern}'")) {
                text.is(&hay);
            }
        }
        for pattern in ["((a{100}){100}){100}", r"\w{1000}", &"(".repeat(1_000), &"a?".repeat(8_000)] {
            assert!(read(&format!("r'{pattern}'")).is_err(), "{pattern}");
        }
        // With more than linear time, this test would not end.
        assert!(start.elapsed() < Duration::from_secs(60), "{:?}", start.elapsed());
    }

    #[test]
    fn no_pattern_is_compiled_or_matched_after_the_deadline() {
        let over = EvaluationBudget::new(Instant::now());
        assert!(matches!(Text::read("r'a'", &over), Err(Unusable::OutOfTime)));
        assert!(over.is_over() && Text::read("a", &over).is_ok());
        assert!(read("r'a'").is_ok_and(|text| text.is("a")));
        let Ok(Text::Like(pattern)) = read("r'a'") else { panic!("it is a pattern") };
        assert!(!Text::Like(Pattern { budget: over, ..pattern }).is("a"));
    }

    #[test]
    fn pattern_is_compiled_only_once() {
        let (Ok(Text::Like(first)), Ok(Text::Like(second))) = (read("r'once'"), read("r'once'")) else {
            panic!("both are patterns")
        };
        assert!(std::ptr::eq(first.regex.as_str(), second.regex.as_str()), "clones share their text");
    }

    #[test]
    fn kept_patterns_have_a_size_limit() {
        let (mut kept, result) = (KeptPatterns::new(), Ok((Regex::new("a").unwrap(), SIZE_LIMIT)));
        for number in 0..1_000 {
            kept.insert((format!("a{number}"), SIZE_LIMIT), &result);
            assert!(kept.patterns.len() <= KEPT_SIZE_LIMIT / SIZE_LIMIT);
        }
    }

    #[test]
    fn patterns_of_a_rule_share_one_size_limit() {
        let readable = |pattern: &str| {
            let budget = EvaluationBudget::new(Instant::now() + Duration::from_secs(60));
            (0..1_000).take_while(|number| Text::read(&format!("r'{pattern}{number}'"), &budget).is_ok()).count()
        };
        assert_eq!(readable("web-[a-z]+"), RULE_SIZE_LIMIT / LEAST_SHARE);
        assert_eq!(readable("[a-z]{3000}"), RULE_SIZE_LIMIT / SIZE_LIMIT);
    }

    #[test]
    fn rule_stops_matching_at_its_work_limit() {
        let budget = EvaluationBudget::new(Instant::now() + Duration::from_secs(60));
        let Ok(text) = Text::read("r'a+'", &budget) else { panic!("it is a pattern") };
        let hay = "b".repeat(8_192);
        let times = u32::try_from(WORK_LIMIT / (LEAST_SIZE as u64 * 8_192)).unwrap();
        assert!((0..times).all(|_| !text.is(&hay)) && !budget.is_spent());
        assert!(!text.is("a") && budget.is_spent());
    }

    #[test]
    fn one_comparison_has_its_own_limit() {
        for (length, is_spent) in [(64 << 10, false), ((64 << 10) + 1, true)] {
            let budget = EvaluationBudget::new(Instant::now() + Duration::from_secs(60));
            let Ok(text) = Text::read("r'[a-z]{3000}'", &budget) else { panic!("it is a pattern") };
            assert!(!text.is(&"0".repeat(length)));
            assert_eq!(budget.is_spent(), is_spent, "{length}");
        }
    }
}
