//! Reads text, passwords and certificates as root. Unlike [`muster_cli::input`], it follows no link of another user.

use std::io::{self, Read as _};
use std::path::Path;

use anyhow::Context;
use muster_cli::input::pem::{self, PemError};
use muster_cli::input::{Secret, password_file, text_file};
use muster_manager::setup::safe_fs;

/// Paths under which a shell passes a pipe.
const OWN_DESCRIPTORS: [&str; 3] = ["/dev/stdin", "/dev/fd", "/proc/self/fd"];

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let is_own = |path: &Path| OWN_DESCRIPTORS.map(Path::new).contains(&path);
    if is_own(path) || path.parent().is_some_and(is_own) {
        #[expect(clippy::disallowed_methods, reason = "this process has inherited the open file")]
        return std::fs::read(path);
    }
    let mut content = Vec::new();
    safe_fs::open(path)?.read_to_end(&mut content)?;
    Ok(content)
}

pub(crate) fn text(path: &Path) -> anyhow::Result<String> {
    read(path).and_then(text_file::decode).with_context(|| format!("cannot read {}", path.display()))
}

pub(crate) fn password(path: &Path) -> io::Result<Secret> {
    password_file::first_line(&text_file::decode(read(path)?)?)
}

pub(crate) fn certificates(path: &Path) -> Result<String, PemError> {
    pem::certificates_in(read(path).map_err(PemError::Read)?)
}

pub(crate) fn private_key(path: &Path) -> Result<String, PemError> {
    pem::private_key_in(read(path).map_err(PemError::Read)?)
}
