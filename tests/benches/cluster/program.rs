//! The builds of muster that are measured.

use std::env;
use std::path::PathBuf;

use muster_control::FeatureLevel;
use muster_tests::RELEASED_LEVEL;

/// The measured program. It becomes the one in `BENCH_PROGRAM`, if this variable is set.
pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_muster-under-test");

/// A build of muster.
pub(crate) struct Program {
    /// Name in the table.
    pub(crate) name: &'static str,
    pub(crate) path: PathBuf,
    /// Its newest feature level.
    pub(crate) level: FeatureLevel,
}

impl Program {
    /// Returns the measured program.
    pub(crate) fn current() -> Self {
        Self { name: "muster", path: PROGRAM.into(), level: FeatureLevel::NEWEST }
    }

    /// Returns the measured program, and then the last release if its build is known.
    pub(crate) fn all() -> Vec<Self> {
        [Self::current()].into_iter().chain(Self::previous()).collect()
    }

    /// Returns the last release, if `MUSTER_PREVIOUS` has the path of its build.
    pub(crate) fn previous() -> Option<Self> {
        let path = env::var_os("MUSTER_PREVIOUS").filter(|path| !path.is_empty())?;
        Some(Self { name: "the last release", path: path.into(), level: RELEASED_LEVEL })
    }
}
