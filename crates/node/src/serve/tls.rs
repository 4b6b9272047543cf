//! Reads single certificates and secrets, and creates self-signed certificates.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use anyhow::Context;
use muster_cli::input::{password_file, pem};

use crate::certs;
use crate::certs::Pair;
use crate::config::{NodeConfig, TlsFiles};
use crate::failure::{Exit, Failure};

/// Returns the files of a self-signed certificate in `tls/` of the data directory. Creates them if they are missing.
///
/// # Errors
/// Fails if the files cannot be read or created.
pub(super) fn self_signed(name: &str, node: &NodeConfig) -> Result<TlsFiles, Failure> {
    certs::keep_self_signed(&own_dir(node), name, &hosts(node)).map_err(|error| Failure::new(Exit::Disk, error))?;
    let key = own_key(name, node);
    Ok(TlsFiles { certificate: key.with_extension("pem"), key })
}

/// Returns the path of the private key that the node creates if the configuration names no certificate.
pub(super) fn own_key(name: &str, node: &NodeConfig) -> PathBuf {
    own_dir(node).join(name).with_extension("key")
}

fn own_dir(node: &NodeConfig) -> PathBuf {
    node.data_dir.join("tls")
}

/// Reads a certificate and its key, and checks that they belong together. The certificate of the key comes first in the
/// result.
///
/// # Errors
/// Fails if a file is unreadable or contains something else. The message names the key in the configuration and the
/// file.
pub(super) fn read_pair(name: &str, files: &TlsFiles) -> Result<Pair, Failure> {
    let pair = Pair {
        certificate: certificates(&format!("{name}.certificate"), &files.certificate)?,
        key: of_file(&format!("{name}.key"), &files.key, pem::private_key(&files.key))?,
    };
    let context = || format!("{name}.certificate = {}: not usable with {name}.key", files.certificate.display());
    pair.ordered().with_context(context).map_err(|error| Failure::new(Exit::Usage, error))
}

/// Reads certificates from a file that the configuration names.
///
/// # Errors
/// Fails if the file is unreadable or contains no certificate. The message names the key and the file.
pub(super) fn certificates(key: &str, path: &Path) -> Result<String, Failure> {
    of_file(key, path, pem::certificates(path))
}

/// Reads [`certificates`] from the file of an optional key.
pub(super) fn authorities(key: &str, path: &Option<PathBuf>) -> Result<Option<String>, Failure> {
    path.as_ref().map(|path| certificates(key, path)).transpose()
}

/// Reads the first line of the file of an optional key.
pub(super) fn secret(key: &str, path: &Option<PathBuf>) -> Result<Option<String>, Failure> {
    let Some(path) = path else { return Ok(None) };
    Ok(Some(of_file(key, path, password_file::read(path))?.reveal().to_owned()))
}

/// Adds the key and the file to an error.
pub(super) fn of_file<T, E: Display>(key: &str, path: &Path, content: Result<T, E>) -> Result<T, Failure> {
    content.map_err(|error| Failure::message(Exit::Usage, format!("{key} = {}: {error}", path.display())))
}

fn hosts(node: &NodeConfig) -> Vec<String> {
    let mut hosts = vec![node.address.clone(), node.name.to_string(), "localhost".into(), "127.0.0.1".into()];
    let mut seen = std::collections::BTreeSet::new();
    hosts.retain(|host| seen.insert(host.clone()));
    hosts
}
