//! The history of a group.
