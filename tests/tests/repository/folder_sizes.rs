//! The size of source folders. A large folder needs subfolders by subject.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::workspace::{files, members, root};

const MAX_FILES: usize = 25;

#[test]
fn no_source_folder_has_more_than_25_files() {
    let mut counts = BTreeMap::<PathBuf, usize>::new();
    for file in members().iter().flat_map(|member| files(&root().join(member).join("src"))) {
        *counts.entry(file.parent().unwrap().to_owned()).or_default() += 1;
    }
    assert!(counts.len() > 20, "the folders were not read: {counts:?}");
    counts.retain(|_, count| *count > MAX_FILES);
    assert!(counts.is_empty(), "{counts:#?}");
}
