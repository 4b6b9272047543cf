//! Tests of invariants over whole logs of changes.

mod cases;
mod config;
mod diff_replica;
mod effects;
mod golden;
mod group_rules;
mod histories;
mod keyed_agents;
mod layers;
mod message_orders;
mod notifications;
mod permissions;
mod proofs;
mod rollout_invariants;
mod rollouts;
mod ruleset;
mod staged_versions;
mod support;
mod windows;
