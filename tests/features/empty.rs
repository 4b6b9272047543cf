//! Placeholder: see `Cargo.toml`.
