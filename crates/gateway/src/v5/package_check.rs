//! Checks that agents accept an upgrade package (`docs/internals/agent-protocol-5.md`, section 6.5).

use std::sync::Arc;

use crate::packages::Package;

/// Largest package that agents download: 200 MiB.
const MAX_BYTES: usize = 200 << 20;

/// Returns the package if agents accept it, else the reason as text for the operator.
pub(crate) fn checked(package: Arc<Package>) -> Result<Arc<Package>, String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let name = &package.name;
    if !name.ends_with(".wpk") || name.starts_with('.') || !name.bytes().all(is_plain) {
        return Err(format!("agents of Wazuh 5.x do not accept the file name {name:?}"));
    }
    if package.content.len() > MAX_BYTES {
        return Err(format!("{name} is larger than {} MiB", MAX_BYTES >> 20));
    }
    Ok(package)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn file_names_that_agents_refuse_are_not_offered() {
        let check = |name: &str| {
            checked(Arc::new(Package { name: name.to_owned(), content: Bytes::new(), sha1: String::new() }))
        };
        assert!(check("a.wpk").is_ok());
        for name in ["a.deb", ".wpk", "a b.wpk", "ä.wpk"] {
            let reason = check(name).unwrap_err();
            assert!(reason.contains("file name"), "{reason}");
        }
    }
}
