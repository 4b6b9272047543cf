//! A group with agents, for the tests of versions.
