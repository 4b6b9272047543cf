//! Rules of groups.

pub mod comparison;
