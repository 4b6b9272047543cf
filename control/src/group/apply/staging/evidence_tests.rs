//! Evidence for staged versions.
