//! Group files of an agent (`docs/internals/agent-protocol-5.md`, section 5).

use muster_control::GroupName;

use super::digest::sha256_hex;

/// Returns the text with which an agent requests the files of its groups: their names, in order of priority.
///
/// The first 5.0 versions know no token and send the same text on their own.
pub fn config_token(groups: &[GroupName]) -> String {
    if groups.is_empty() {
        return GroupName::default_group().to_string();
    }
    groups.iter().map(GroupName::as_str).collect::<Vec<_>>().join(",")
}

/// Returns the hash of the file that `/download` sends. `pieces` are its bytes.
///
/// An agent without files needs an empty text instead. With any other text it waits for the file, and collects nothing.
pub fn config_hash<'a>(pieces: impl IntoIterator<Item = &'a [u8]>) -> String {
    sha256_hex(pieces)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trap_14_the_order_of_the_groups_is_part_of_the_token() {
        let token = |names: &[&str]| config_token(&names.iter().map(|name| name.parse().unwrap()).collect::<Vec<_>>());
        assert_eq!((token(&["a", "b"]), token(&["b", "a"])), ("a,b".to_owned(), "b,a".to_owned()));
        assert_eq!(token(&[]), "default");
    }
}
