//! Rollouts of staged versions.
