//! All findings of one file.

use std::fmt;

use crate::agent_conf::finding::{Finding, Severity};

/// Largest number of findings of one severity that are listed. More are only counted.
pub const MAX_FINDINGS: usize = 50;

/// Findings of one file, in the order of its lines.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Findings {
    list: Vec<Finding>,
    /// Number of findings by severity, with those that are not in the list.
    counts: [usize; Severity::ALL.len()],
}

impl Findings {
    /// Returns the findings. Of each severity, the list has the first [`MAX_FINDINGS`].
    #[must_use]
    pub fn list(&self) -> &[Finding] {
        &self.list
    }

    /// Returns the findings of at least this severity as texts. The last text counts those above `most`.
    #[must_use]
    pub fn report(&self, least: Severity, most: usize) -> Vec<String> {
        let listed = self.list.iter().filter(|finding| finding.severity >= least);
        let mut lines: Vec<_> = listed.take(most).map(ToString::to_string).collect();
        let left = self.counts[least as usize..].iter().sum::<usize>() - lines.len();
        if left > 0 {
            lines.push(format!("{left} more"));
        }
        lines
    }

    /// Returns the worst severity, or `None` if agents use the whole file.
    #[must_use]
    pub fn worst(&self) -> Option<Severity> {
        Severity::ALL.into_iter().rfind(|severity| self.counts[*severity as usize] > 0)
    }

    /// Returns whether a Wazuh manager would accept the file: no finding is [`Severity::Rejected`] or worse.
    #[must_use]
    pub fn accepted(&self) -> bool {
        self.worst() < Some(Severity::Rejected)
    }

    /// Adds a finding. The message is only built if it is listed.
    pub(crate) fn add(
        &mut self,
        line: usize,
        option: fmt::Arguments<'_>,
        severity: Severity,
        text: fmt::Arguments<'_>,
    ) {
        let count = &mut self.counts[severity as usize];
        *count += 1;
        if *count <= MAX_FINDINGS {
            self.list.push(Finding { line, option: option.to_string(), severity, message: text.to_string() });
        }
    }

    pub(crate) fn sort(&mut self) {
        self.list.sort_by_key(|finding| finding.line);
    }
}
