use std::fs;

use tempfile::TempDir;

use super::*;

/// A manager with one file that the setup has changed from `a b c d e` to `a B c d e`.
struct Host {
    directory: TempDir,
}

fn lines(words: &str) -> Vec<u8> {
    words.split(' ').flat_map(|word| [word.as_bytes(), b"\xfc\r\n"].concat()).collect()
}

impl Host {
    fn new() -> Self {
        let host = Self { directory: tempfile::tempdir().unwrap() };
        host.edit("file", "a b c d e");
        host.set_up("file", "a B c d e");
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn record(&self) -> Record {
        Record::read(&Home::new(self.path(""))).unwrap()
    }

    fn edit(&self, name: &str, words: &str) {
        fs::write(self.path(name), lines(words)).unwrap();
    }

    fn set_up(&self, name: &str, words: &str) {
        let mut plan = Plan::default();
        plan.write(&self.path(name), lines(words), Attributes::own(0o600)).unwrap();
        self.record().set_up(&plan).unwrap();
    }

    fn undo(&self, force: bool) -> Result<Vec<u8>, SetupError> {
        let plan = self.record().plan_undo(force, |_, _| true)?;
        self.record().undo(&plan)?;
        assert!(self.record().is_empty());
        Ok(fs::read(self.path("file")).unwrap())
    }
}

#[test]
fn undo_keeps_edits_of_other_lines() {
    let host = Host::new();
    host.edit("file", "a B c D e");
    assert_eq!(host.undo(false).unwrap(), lines("a b c D e"));
}

#[test]
fn undo_covers_all_runs_of_the_setup() {
    let host = Host::new();
    host.edit("file", "a B c d e f");
    host.set_up("file", "a B c D e f");
    assert_eq!(host.undo(false).unwrap(), lines("a b c d e f"));
}

#[test]
fn edit_of_the_same_line_needs_force_and_is_saved() {
    let host = Host::new();
    host.edit("file", "a X c d e");
    assert!(host.undo(false).unwrap_err().to_string().contains("--force"));
    assert_eq!(host.undo(true).unwrap(), lines("a b c d e"));
    assert_eq!(fs::read(host.path("file.edited-1")).unwrap(), lines("a X c d e"));
}

#[test]
fn newer_version_of_the_manager_does_not_prevent_the_undo() {
    let host = Host::new();
    host.set_up("file", "a B manager_version=7 c d e");
    host.edit("file", "a B manager_version=8 c D e");
    assert_eq!(host.undo(false).unwrap(), lines("a b c D e"));
}

#[test]
fn invalid_merge_is_refused() {
    let host = Host::new();
    host.edit("file", "a B c D e");
    assert!(host.record().plan_undo(false, |_, _| false).is_err());
}

#[test]
fn new_files_are_removed_unless_they_were_edited() {
    let host = Host::new();
    host.set_up("new", "x");
    host.set_up("edited", "x");
    host.edit("edited", "y");
    host.undo(false).unwrap();
    assert!(!host.path("new").exists() && host.path("edited").exists());
}

#[test]
fn undo_restores_modes() {
    let host = Host::new();
    let (path, before) = (host.path("file"), Attributes::read(&host.path("file")).ok());
    let change = AccessChange { path: path.clone(), before, after: Attributes::own(0o670), is_data_dir: false };
    host.record().set_up(&Plan { access: vec![change], ..Plan::default() }).unwrap();
    assert_eq!(Attributes::read(&path).unwrap().mode, 0o670);
    host.undo(false).unwrap();
    assert_eq!(Attributes::read(&path).ok(), before);
}
