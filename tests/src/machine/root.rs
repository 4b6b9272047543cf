//! Check for tests that need root.

use std::fs;

/// Checks that this process is root, which `what` requires. A test that calls this has `#[ignore = "needs root"]`.
///
/// # Panics
/// If this process is not root, because a test that did not run must not count as passed.
pub fn require_root(what: &str) {
    let status = fs::read_to_string("/proc/self/status").expect("the process status is readable");
    check(what, &status);
}

fn check(what: &str, status: &str) {
    let is_root = status.lines().any(|line| line.starts_with("Uid:\t0\t"));
    assert!(is_root, "root is required to {what}: run this as root, or with tools/test, which skips such tests");
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    #[should_panic(expected = "root is required to mount a file system")]
    fn test_without_root_fails() {
        check("mount a file system", "Name:\ttest\nUid:\t1000\t1000\t1000\t1000\n");
    }

    #[test]
    fn root_is_recognized() {
        check("mount a file system", "Name:\ttest\nUid:\t0\t0\t0\t0\n");
    }
}
