//! The result of one test.

use serde::Serialize;

/// The result of one test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Name of the test.
    pub check: String,
    /// Whether it passed. It is `None` if it could not run.
    pub ok: Option<bool>,
    /// False if it could not run. It has not passed then, but has not failed either.
    pub checked: bool,
    /// What was found.
    pub detail: String,
    /// What to do if it failed.
    pub fix: Option<String>,
}

impl Finding {
    /// Fix for everything that the setup corrects.
    pub const SET_UP: &str = "run `muster manager setup`, then restart the manager and muster";

    /// Returns a test that passed.
    pub fn passed(check: &str, detail: impl ToString) -> Self {
        Self { check: check.to_owned(), ok: Some(true), checked: true, detail: detail.to_string(), fix: None }
    }

    /// Returns a test that could not run.
    pub fn not_checked(check: &str, reason: impl ToString) -> Self {
        Self { ok: None, checked: false, ..Self::passed(check, reason) }
    }

    /// Returns a test that failed.
    pub fn failed(check: &str, detail: impl ToString, fix: impl ToString) -> Self {
        Self {
            check: check.to_owned(),
            ok: Some(false),
            checked: true,
            detail: detail.to_string(),
            fix: Some(fix.to_string()),
        }
    }

    /// Returns whether the test ran and failed.
    pub fn has_failed(&self) -> bool {
        self.ok == Some(false)
    }
}
