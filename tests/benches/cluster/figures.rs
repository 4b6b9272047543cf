//! Measured values, and the table that prints them.

use std::fmt;
use std::time::Duration;

/// Largest cost relative to the last release that does not count as a loss.
pub(crate) const OF_LAST_RELEASE: f64 = 1.05;

/// Repeated measurements of one duration.
#[derive(Clone, Debug, Default)]
pub(crate) struct Samples(Vec<Duration>);

impl Samples {
    /// Adds a measurement.
    pub(crate) fn add(&mut self, sample: Duration) {
        self.0.push(sample);
    }

    /// Adds the measurements of another client.
    pub(crate) fn append(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Returns the number of measurements.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns a percentile by the nearest-rank method: the smallest measurement that at least `percent` % of all do
    /// not exceed.
    ///
    /// # Panics
    /// If there are no measurements.
    pub(crate) fn percentile(&self, percent: f64) -> Duration {
        let mut sorted = self.0.clone();
        sorted.sort_unstable();
        let rank = (percent / 100.0 * sorted.len() as f64).ceil() as usize;
        sorted[rank.clamp(1, sorted.len()) - 1]
    }
}

/// Target for a measured value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Aim {
    /// Lower limit for the value.
    AtLeast(f64),
    /// Upper limit for the value.
    AtMost(f64),
    /// No target. The value explains others.
    None,
}

/// A row of the table.
#[derive(Clone, Debug)]
struct Figure {
    what: String,
    count: usize,
    values: Values,
    aim: Aim,
    /// The same value with the last release.
    previous: Option<f64>,
}

#[derive(Clone, Debug)]
enum Values {
    Times {
        p50: Duration,
        p99: Duration,
        worst: Duration,
    },
    One(f64),
    /// Reason why there is no value.
    Missing(String),
}

/// Table of all measured values. It prints each row at once, and all rows at the end.
#[derive(Debug, Default)]
pub(crate) struct Table(Vec<Figure>);

impl Table {
    /// Adds durations.
    ///
    /// # Panics
    /// If there are no measurements.
    pub(crate) fn times(&mut self, what: impl Into<String>, samples: &Samples) {
        let values = Values::Times {
            p50: samples.percentile(50.0),
            p99: samples.percentile(99.0),
            worst: samples.percentile(100.0),
        };
        self.add(Figure { what: what.into(), count: samples.len(), values, aim: Aim::None, previous: None });
    }

    /// Adds a value that was computed from `count` operations.
    pub(crate) fn value(&mut self, what: impl Into<String>, count: usize, value: f64, aim: Aim) {
        self.compared(what, count, value, None, aim);
    }

    /// Adds a cost, with its ratio to that of the last release if this was measured.
    pub(crate) fn compared(
        &mut self,
        what: impl Into<String>,
        count: usize,
        value: f64,
        previous: Option<f64>,
        aim: Aim,
    ) {
        self.add(Figure { what: what.into(), count, values: Values::One(value), aim, previous });
    }

    /// Adds a row that says why it has no value.
    pub(crate) fn missing(&mut self, what: impl Into<String>, reason: impl Into<String>) {
        self.missing_target(what, reason, Aim::None);
    }

    /// Adds a row that has a target, and says why it has no value.
    pub(crate) fn missing_target(&mut self, what: impl Into<String>, reason: impl Into<String>, aim: Aim) {
        self.add(Figure { what: what.into(), count: 0, values: Values::Missing(reason.into()), aim, previous: None });
    }

    fn add(&mut self, figure: Figure) {
        eprintln!("  {figure}");
        self.0.push(figure);
    }
}

impl Figure {
    /// Returns whether the value meets its target; `None` without a value or a target.
    fn is_reached(&self) -> Option<bool> {
        match (&self.values, self.aim) {
            (Values::One(value), Aim::AtLeast(least)) => Some(*value >= least),
            (Values::One(value), Aim::AtMost(most)) => Some(*value <= most),
            _ => None,
        }
    }
}

impl From<Vec<Duration>> for Samples {
    fn from(samples: Vec<Duration>) -> Self {
        Self(samples)
    }
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<76} {:>7}", self.what, self.count)?;
        match &self.values {
            Values::Times { p50, p99, worst } => {
                write!(f, " {:>10} {:>10} {:>10}", time(*p50), time(*p99), time(*worst))?;
            }
            Values::One(value) => write!(f, " {:>10} {:>10} {:>10}", number(*value), "", "")?,
            Values::Missing(_) => write!(f, " {:<32}", "not measured")?,
        }
        match self.aim {
            Aim::AtLeast(least) => write!(f, "  >= {:<16}", number(least))?,
            Aim::AtMost(most) => write!(f, "  <= {:<16}", number(most))?,
            Aim::None if self.previous.is_some() => write!(f, "{:21}", "")?,
            Aim::None => {}
        }
        let verdict = match self.is_reached() {
            Some(true) => "reached",
            Some(false) => "MISSED",
            None => "",
        };
        match (&self.values, self.previous) {
            (Values::One(value), Some(previous)) => {
                let ratio = value / previous;
                let loss = if ratio > OF_LAST_RELEASE { ": WORSE" } else { "" };
                write!(f, "{verdict:<7}  {ratio:.2} times the last release, which has {}{loss}", number(previous))
            }
            (Values::Missing(reason), _) => f.write_str(reason),
            _ => f.write_str(verdict),
        }
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<76} {:>7} {:>10} {:>10} {:>10}  target", "figure", "N", "p50/value", "p99", "worst")?;
        self.0.iter().try_for_each(|figure| writeln!(f, "{figure}"))
    }
}

/// Formats a duration in s, ms or us.
fn time(time: Duration) -> String {
    match time.as_secs_f64() {
        seconds if seconds >= 1.0 => format!("{seconds:.2} s"),
        seconds if seconds >= 0.001 => format!("{:.2} ms", seconds * 1e3),
        seconds => format!("{:.1} us", seconds * 1e6),
    }
}

fn number(value: f64) -> String {
    if value >= 100.0 { format!("{value:.0}") } else { format!("{value:.2}") }
}
