//! Copies the program into a volume. It brings its loader and libraries, because those of the other image may be older.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::Context;
use muster_net::AtomicFile;

/// Starts the program with its own libraries. The loader is named `muster`, because `ps` shows this name.
const LAUNCHER: &str = r#"#!/bin/sh
self=$(readlink -f "$0")
lib=${self%/*}/lib
exec "$lib/muster" --argv0 "$self" --library-path "$lib" "$lib/program" "$@"
"#;

const ENTRYPOINT: &str = include_str!("entrypoint.sh");

/// Mode of all files. The node runs as another user than this command.
const MODE: u32 = 0o755;

/// Runs `muster container install`.
///
/// # Errors
/// Fails if the directory cannot be written.
pub(super) fn run(directory: &Path) -> anyhow::Result<()> {
    copy(directory).with_context(|| format!("cannot copy the program to {}", directory.display()))?;
    println!("muster {} is in {}", env!("CARGO_PKG_VERSION"), directory.display());
    Ok(())
}

fn copy(directory: &Path) -> io::Result<()> {
    let lib = directory.join("lib");
    fs::create_dir_all(&lib)?;
    fs::set_permissions(&lib, Permissions::from_mode(MODE))?;
    let maps = fs::read_to_string("/proc/self/maps")?;
    let mapped: BTreeSet<_> = maps.lines().filter_map(|line| line.get(line.find('/')?..)).collect();
    for path in mapped {
        let name = path.rsplit('/').next().unwrap_or(path);
        if name.contains(".so") {
            replace(&lib.join(if name.starts_with("ld-") { "muster" } else { name }), File::open(path)?)?;
        }
    }
    replace(&lib.join("program"), File::open("/proc/self/exe")?)?;
    replace(&directory.join("muster"), LAUNCHER.as_bytes())?;
    replace(&directory.join("entrypoint"), ENTRYPOINT.as_bytes())
}

/// Renames a new file over the old one, which running nodes still use.
fn replace(path: &Path, mut content: impl Read) -> io::Result<()> {
    let mut new = AtomicFile::create(path, MODE)?;
    io::copy(&mut content, &mut new)?;
    new.file().set_permissions(Permissions::from_mode(MODE))?;
    new.commit()
}
