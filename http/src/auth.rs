//! Credentials: tokens, passwords, and the rules that map a login to roles.

pub(crate) mod api_key;
pub(crate) mod header;
pub(crate) mod password;
pub(crate) mod role_mapping;
pub(crate) mod signing_key;
pub(crate) mod sso;
pub(crate) mod token;
