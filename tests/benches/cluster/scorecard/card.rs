//! Results of this run and of earlier ones, as Markdown and JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};

use super::plan::{Aim, CONTRADICTIONS, Figure, PLAN};
use crate::figures::Samples;
use crate::machine;

/// Directory and names of the two files.
const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference");
const FOR_PROGRAMS: &str = "scorecard.json";
const FOR_PEOPLE: &str = "scorecard.md";

/// Environment variable with the fraction of the samples to take: `full`, or a number.
const SHARE: &str = "SCORE";

/// Default fraction, for CI.
const USUAL: f64 = 0.1;

/// Minimum number of samples.
const FEWEST: usize = 3;

const HEAD: &str = "# Scorecard

Effect of node failures on clients and agents. Three nodes run on one machine, in a release build unless the run says
otherwise. Each has its own log and syncs it before a write is acknowledged.

- Clients start one write and one read every 10 ms, each time at the next node. If a write fails, the client repeats it once,
  at the node after that. During random faults, each node has one client that writes. It waits for 100 ms after each write.
- `make scorecard` writes this file and `scorecard.json`. It takes a tenth of the samples of a full run, and at least three.
  `SCORE=full` takes all samples, `SCORE=0.02` takes 2 %.
- N is the number of samples. Below 100, the 99th percentile is the maximum. If a count is 0, the rate is below about 3/N.
- Client operations are counted in the last run of each part.
- In the figure with five voters, one node has failed, and the leader reaches only one of the other three.
- The latency during joins is that of the writes of all joins together, and N counts these writes. A new node competes with the
  cluster for the cores. At idle CPU priority it does not, which approximates a node on its own host. The value before is
  measured for each priority, and the lower one counts.
- Some parts run on several clusters at the same time, which share the machine: two clusters for changes of the leader, seven
  for longer faults. A development build runs one cluster at a time.

| figure | N | full N | p50 | p99 | maximum or count | target | reached | run |
|---|---|---|---|---|---|---|---|---|
";

/// The scorecard.
#[derive(Debug)]
pub(crate) struct Card {
    sheet: Sheet,
    share: f64,
    run: Run,
    /// Name of the running part.
    part: String,
}

/// Data that remains between runs.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Sheet {
    figures: BTreeMap<String, Row>,
    /// Linearizability of the histories, by part.
    histories: BTreeMap<String, History>,
    /// Errors of parts that failed in their last run.
    failures: BTreeMap<String, String>,
}

/// Result of the linearizability check for a part, in its last run.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct History {
    operations: usize,
    is_linearizable: bool,
    run: Run,
}

#[derive(Debug, Serialize, Deserialize)]
struct Row {
    n: usize,
    #[serde(flatten)]
    values: Values,
    aim: String,
    is_reached: bool,
    /// Sentences that explain a missed target. They are edited in the JSON file, and removed when the target is met.
    #[serde(default)]
    reason: String,
    run: Run,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Values {
    Times { p50_ms: f64, p99_ms: f64, worst_ms: f64 },
    Count { count: usize },
}

/// Origin of a figure.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Run {
    commit: String,
    machine: String,
    /// Load average of the last minute before the run.
    load: String,
}

impl Card {
    /// Reads the scorecard. `SCORE` sets the fraction of the samples.
    ///
    /// # Errors
    /// If the file cannot be read, or `SCORE` is invalid.
    pub(crate) fn open() -> anyhow::Result<Self> {
        let share = match env::var(SHARE).as_deref() {
            Err(_) | Ok("") => USUAL,
            Ok("full") => 1.0,
            Ok(text) => text.parse().with_context(|| format!("invalid {SHARE}={text}: expected full or a number"))?,
        };
        ensure!(share > 0.0 && share <= 1.0, "invalid {SHARE}={share}: expected a number above 0, at most 1");
        let path = Path::new(DIRECTORY).join(FOR_PROGRAMS);
        let sheet = match path.exists() {
            true => serde_json::from_slice(&fs::read(&path)?).with_context(|| path.display().to_string())?,
            false => Sheet::default(),
        };
        let load = fs::read_to_string("/proc/loadavg")?.split(' ').next().unwrap_or_default().to_owned();
        let build = match (cfg!(debug_assertions), env::var_os("BENCH_PROGRAM")) {
            (false, _) => "",
            (true, Some(_)) => "; clients and agents in a debug build",
            (true, None) => "; debug build",
        };
        Ok(Self {
            sheet,
            share,
            run: Run { commit: commit()?, machine: machine::describe() + build, load },
            part: String::new(),
        })
    }

    /// Returns the number of samples for a figure in this run.
    pub(crate) fn samples(&self, figure: &Figure) -> usize {
        ((figure.full as f64 * self.share).round() as usize).max(FEWEST)
    }

    /// Saves durations.
    pub(crate) fn times(&mut self, figure: &Figure, samples: &Samples) {
        let at = |percent| samples.percentile(percent);
        let values = Values::Times { p50_ms: ms(at(50.0)), p99_ms: ms(at(99.0)), worst_ms: ms(at(100.0)) };
        self.put(figure, samples.len(), values);
    }

    /// Saves how often something happened in `n` cases.
    pub(crate) fn count(&mut self, figure: &Figure, n: usize, count: usize) {
        self.put(figure, n, Values::Count { count });
    }

    /// Removes a figure until it is measured again.
    pub(crate) fn forget(&mut self, figure: &Figure) {
        self.sheet.figures.remove(figure.what);
    }

    fn put(&mut self, figure: &Figure, n: usize, values: Values) {
        let is_reached = figure.aim.is_reached_by(values);
        eprintln!("  {}: N {n}, {values:?}, {}", figure.what, if is_reached { "reached" } else { "MISSED" });
        let before = self.sheet.figures.remove(figure.what);
        let reason = before.filter(|_| !is_reached).map(|row| row.reason).unwrap_or_default();
        let row = Row { n, values, aim: figure.aim.to_string(), is_reached, reason, run: self.run.clone() };
        self.sheet.figures.insert(figure.what.to_owned(), row);
    }

    /// Saves the number of operations in each history, or the contradiction in it. Returns whether all histories are
    /// linearizable.
    pub(crate) fn checked(&mut self, histories: impl IntoIterator<Item = Result<usize, String>>) -> bool {
        let mut all = History { operations: 0, is_linearizable: true, run: self.run.clone() };
        for checked in histories {
            match checked {
                Ok(operations) => all.operations += operations,
                Err(why) => {
                    eprintln!("  history is not linearizable: {why}");
                    all.is_linearizable = false;
                }
            }
        }
        let is_linearizable = all.is_linearizable;
        self.sheet.histories.insert(self.part.clone(), all);
        let parts = self.sheet.histories.values();
        let operations = parts.clone().map(|history| history.operations).sum();
        let contradictions = parts.filter(|history| !history.is_linearizable).count();
        self.count(&CONTRADICTIONS, operations, contradictions);
        is_linearizable
    }

    /// Starts a part.
    pub(crate) fn begin(&mut self, part: &str) {
        eprintln!("{part}");
        part.clone_into(&mut self.part);
    }

    /// Ends a part, and saves its error.
    pub(crate) fn end(&mut self, failure: Option<String>) {
        self.sheet.failures.remove(&self.part);
        // The first line describes the error. The other lines contain details.
        let failure = failure.and_then(|message| message.lines().next().map(str::to_owned));
        self.sheet.failures.extend(failure.map(|why| (self.part.clone(), why)));
    }

    /// Returns the errors of failed parts.
    pub(crate) fn failures(&self) -> &BTreeMap<String, String> {
        &self.sheet.failures
    }

    /// Writes both files. Each replaces its predecessor atomically.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub(crate) fn save(&self) -> anyhow::Result<()> {
        let json = serde_json::to_string_pretty(&self.sheet)? + "\n";
        for (name, text) in [(FOR_PROGRAMS, json), (FOR_PEOPLE, self.sheet.to_markdown()?)] {
            let path = Path::new(DIRECTORY).join(name);
            let new = path.with_extension("new");
            fs::write(&new, text).and_then(|()| fs::rename(&new, &path)).with_context(|| path.display().to_string())?;
        }
        Ok(())
    }
}

impl Sheet {
    fn to_markdown(&self) -> anyhow::Result<String> {
        let (mut text, mut runs, mut missing) = (HEAD.to_owned(), Vec::new(), String::new());
        let mut missed = String::new();
        for figure in PLAN {
            let Some(row) = self.figures.get(figure.what) else {
                writeln!(missing, "- {} (target: {})", figure.what, figure.aim)?;
                continue;
            };
            let mut numbers = BTreeSet::new();
            for run in self.runs_of(&figure, row) {
                let known = runs.iter().position(|other| *other == run);
                numbers.insert(known.unwrap_or(runs.len()) + 1);
                if known.is_none() {
                    runs.push(run);
                }
            }
            let numbers = numbers.iter().map(usize::to_string).collect::<Vec<_>>().join(", ");
            let values = match row.values {
                Values::Times { p50_ms, p99_ms, worst_ms } => format!("{p50_ms} ms | {p99_ms} ms | {worst_ms} ms"),
                Values::Count { count } => format!("| | {count}"),
            };
            let (what, n, aim) = (figure.what, row.n, &row.aim);
            let reached = if row.is_reached { "yes" } else { "**no**" };
            if !row.is_reached {
                let reason = if row.reason.is_empty() { "The cause is unknown." } else { row.reason.as_str() };
                writeln!(missed, "- *{what}*. {reason}")?;
            }
            writeln!(text, "| {what} | {n} | {} | {values} | {aim} | {reached} | {numbers} |", figure.full)?;
        }
        if !missed.is_empty() {
            write!(text, "\n## Missed targets\n\n{missed}")?;
        }
        text += "\n## Runs\n\n";
        for (number, Run { commit, machine, load }) in (1..).zip(runs) {
            writeln!(text, "{number}. Commit {commit}; {machine}; load average before the run: {load}.")?;
        }
        for (title, list) in [("Not measured yet", missing), ("Failed in the last run", self.failures_listed())] {
            if !list.is_empty() {
                write!(text, "\n## {title}\n\n{list}")?;
            }
        }
        Ok(text)
    }

    /// Returns the runs in which a figure was measured. Several parts contribute to the number of client operations.
    fn runs_of<'a>(&'a self, figure: &Figure, row: &'a Row) -> Vec<&'a Run> {
        if figure.what == CONTRADICTIONS.what {
            self.histories.values().map(|history| &history.run).collect()
        } else {
            vec![&row.run]
        }
    }

    fn failures_listed(&self) -> String {
        self.failures.iter().map(|(part, why)| format!("- `{part}`: {why}\n")).collect()
    }
}

impl Aim {
    fn is_reached_by(self, values: Values) -> bool {
        match (self, values) {
            (Self::Below { p50, p99 }, Values::Times { p50_ms, p99_ms, .. }) => {
                p50.is_none_or(|most| p50_ms < most as f64) && p99_ms < p99 as f64
            }
            (Self::AtMost(most), Values::Count { count }) => count <= most,
            (aim, values) => unreachable!("target {aim:?} does not fit {values:?}"),
        }
    }
}

/// Returns milliseconds, rounded to one decimal place.
fn ms(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e4).round() / 10.0
}

/// Sources of the measured program.
const MEASURED: &[&str] =
    &[":(top)Cargo.*", ":(top)control", ":(top)crates", ":(top)http", ":(top)raft", ":(top,exclude)*/tests/*"];

/// Returns the last commit that changed the measured program.
fn commit() -> anyhow::Result<String> {
    let git = |arguments: &[&str]| {
        let mut command = Command::new("git");
        command.arg("-C").arg(DIRECTORY).args(arguments).arg("--").args(MEASURED);
        let output = command.output().context("cannot run git")?;
        ensure!(output.status.success(), "git {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        anyhow::Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    };
    let changed = git(&["status", "--porcelain", "--untracked-files=no"])?;
    let commit = git(&["log", "-1", "--format=%h"])?;
    Ok(if changed.is_empty() { commit } else { format!("{commit} with changes") })
}
