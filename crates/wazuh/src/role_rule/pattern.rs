//! Regular expressions in rules. Their size, and the work of their comparisons, are limited per pattern and per rule.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Instant;

use regex::{Regex, RegexBuilder};

/// Largest size of a compiled pattern, in bytes. The time of a comparison is at most proportional to this size times
/// the length of the text. A context has at most 8 KiB.
const SIZE_LIMIT: usize = 256 << 10;

/// A pattern counts with the smallest of these sizes in which it compiles: this one, and 4 and 16 times as much. If
/// none is enough, it counts with the size limit.
const LEAST_SIZE: usize = 4 << 10;

/// Largest size of all compiled patterns of a rule, in bytes.
const RULE_SIZE_LIMIT: usize = 2 << 20;

/// Smallest share of a pattern in this limit. It covers other memory per pattern.
const LEAST_SHARE: usize = 16 << 10;

/// Largest work of a rule with one context. The work of a comparison is the size of the pattern times the length of the
/// text, in bytes. The limit is enough to compare a pattern of the largest size with the largest context twice, or a
/// small one 128 times.
const WORK_LIMIT: u64 = 4 << 30;

/// Largest cache of a pattern for its comparisons, in bytes.
const MEMORY_LIMIT: usize = 64 << 10;

/// Deepest nesting of a pattern.
const NESTING_LIMIT: u32 = 32;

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

    /// Subtracts the work of a comparison. Returns whether the limits allow it.
    fn affords(&self, size: usize, text: &str) -> bool {
        let work = u64::try_from(size.saturating_mul(text.len())).unwrap_or(u64::MAX);
        match self.work_left.get().checked_sub(work) {
            Some(left) => self.work_left.set(left),
            None => self.is_spent.set(true),
        }
        !self.is_spent.get() && self.lasts()
    }
}

/// Text condition of a rule.
pub(super) enum Text {
    /// Matches this text.
    Exactly(String),
    /// Matches texts that start with a match of the pattern.
    Like(Pattern),
}

pub(super) struct Pattern {
    regex: Regex,
    size: usize,
    budget: Rc<EvaluationBudget>,
}

impl Text {
    /// Parses a text. `r'…'` is a pattern.
    pub(super) fn read(text: &str, budget: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        match text.strip_prefix("r'").and_then(|rest| rest.strip_suffix('\'')) {
            None => Ok(Self::Exactly(text.to_owned())),
            Some(pattern) => Pattern::read(pattern, budget).map(Self::Like),
        }
    }

    /// Returns whether a text matches.
    pub(super) fn is(&self, text: &str) -> bool {
        match self {
            Self::Exactly(condition) => condition == text,
            Self::Like(pattern) => pattern.begins(text),
        }
    }
}

impl Pattern {
    fn read(pattern: &str, budget: &Rc<EvaluationBudget>) -> Result<Self, Unusable> {
        let most = SIZE_LIMIT.min(budget.bytes_left.get());
        let (mut regex, mut size) = (compiled(pattern, most, budget)?, most);
        // The first attempt has rejected a pattern that is too large.
        for smaller in [LEAST_SIZE, 4 * LEAST_SIZE, 16 * LEAST_SIZE].into_iter().filter(|smaller| *smaller < most) {
            match compiled(pattern, smaller, budget) {
                Ok(found) => {
                    (regex, size) = (found, smaller);
                    break;
                }
                Err(Unusable::Unknown) => {}
                Err(Unusable::OutOfTime) => return Err(Unusable::OutOfTime),
            }
        }
        budget.bytes_left.set(budget.bytes_left.get().saturating_sub(size.max(LEAST_SHARE)));
        Ok(Self { regex, size, budget: budget.clone() })
    }

    fn begins(&self, text: &str) -> bool {
        // `find` returns the leftmost match, so it finds one at the start if there is one.
        self.budget.affords(self.size, text) && self.regex.find(text).is_some_and(|found| found.start() == 0)
    }
}

fn compiled(pattern: &str, size: usize, budget: &EvaluationBudget) -> Result<Regex, Unusable> {
    if !budget.lasts() {
        return Err(Unusable::OutOfTime);
    }
    let mut builder = RegexBuilder::new(pattern);
    builder.size_limit(size).dfa_size_limit(MEMORY_LIMIT.max(size)).nest_limit(NESTING_LIMIT);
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
        let Ok(text) = Text::read("r'a'", &budget) else { panic!("it is a pattern") };
        let hay = "a".repeat(8_192);
        let times = u32::try_from(WORK_LIMIT / (LEAST_SIZE as u64 * 8_192)).unwrap();
        assert!((0..times).all(|_| text.is(&hay)) && !budget.is_spent());
        assert!(!text.is(&hay) && budget.is_spent() && !text.is("a"));
    }
}
