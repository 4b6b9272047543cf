//! Check for tests that need root.

use std::fs;

/// Returns whether this process is root, which `what` requires. Without root the test skips that part.
///
/// # Panics
/// With `CI=true` if this process is not root, because a skipped test must not count as passed there.
pub fn has_root_for(what: &str) -> bool {
    let status = fs::read_to_string("/proc/self/status").expect("the process status is readable");
    let is_root = status.lines().any(|line| line.strip_prefix("Uid:").is_some_and(|ids| ids.starts_with("\t0\t")));
    check(what, is_root, std::env::var_os("CI").is_some_and(|value| value == "true"))
}

fn check(what: &str, is_root: bool, is_ci: bool) -> bool {
    assert!(is_root || !is_ci, "root is required to {what}: run these tests as root, or without CI=true");
    is_root
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    #[should_panic(expected = "root is required to mount a file system")]
    fn a_test_that_cannot_run_does_not_pass_where_ci_is_true() {
        check("mount a file system", false, true);
    }

    #[test]
    fn root_may_and_nobody_else_does() {
        assert!(check("mount", true, true) && check("mount", true, false) && !check("mount", false, false));
    }
}
