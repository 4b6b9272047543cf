//! Reads text, passwords and certificates as root. Unlike [`muster_cli::input`], it follows no link of another user.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;

use anyhow::Context;
use muster_cli::input::pem::{self, PemError};
use muster_cli::input::{Secret, password_file, text_file};
use muster_manager::setup::safe_fs;

/// Paths under which a shell passes a pipe.
const OWN_DESCRIPTORS: [&str; 3] = ["/dev/stdin", "/dev/fd", "/proc/self/fd"];

/// Opens a file, or a pipe through which the operator passes a secret.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    let is_inherited = path.ancestors().take(2).any(|path| OWN_DESCRIPTORS.map(Path::new).contains(&path));
    let is_own_pipe = || {
        let metadata = safe_fs::resolve(path).and_then(|path| path.symlink_metadata());
        metadata.is_ok_and(|it| it.file_type().is_fifo() && it.uid() == rustix::process::geteuid().as_raw())
    };
    #[expect(clippy::disallowed_methods, reason = "the safe function would not wait for the writer of a pipe")]
    if is_inherited || is_own_pipe() { File::open(path) } else { safe_fs::open(path) }
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    open(path)?.read_to_end(&mut content)?;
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
