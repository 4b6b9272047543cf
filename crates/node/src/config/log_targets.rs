//! Log targets of modules that have moved. A `log.filter` and the tags of `GET /manager/logs` keep their earlier names.

use tracing_subscriber::filter::Targets;

/// Earlier and present path of each module that has moved and writes to the log.
const MOVED: &[(&str, &str)] = &[
    ("muster_gateway::analysis_replies", "muster_gateway::v4::analysis_replies"),
    ("muster_gateway::channel", "muster_gateway::v4::channel"),
    ("muster_gateway::drain", "muster_gateway::v4::drain"),
    ("muster_gateway::enrollment", "muster_gateway::v4::enrollment"),
    ("muster_gateway::gateway", "muster_gateway::v4::gateway"),
    ("muster_gateway::listener", "muster_gateway::v4::listener"),
    ("muster_gateway::moves", "muster_gateway::v4::moves"),
    ("muster_gateway::relay", "muster_gateway::v4::relay"),
    ("muster_gateway::session", "muster_gateway::v4::session"),
    ("muster_gateway::v4::session::keepalive_exchange", "muster_gateway::v4::session::times_exchange"),
    ("muster_http::auth::signing_key", "muster_http::leader_tasks::signing_key"),
    ("muster_http::routes::cluster::rolling_restart", "muster_http::leader_tasks::rolling_restart"),
    ("muster_http::routes::groups::windows::refresh", "muster_http::leader_tasks::time_zones"),
    ("muster_http::routes::proxy::own_answers", "muster_http::routes::proxy::local"),
    ("muster_https_gateway", "muster_gateway::v5"),
    ("muster_raft::bootstrap", "muster_raft::membership::bootstrap"),
    ("muster_raft::disk_space", "muster_raft::store::disk_space"),
    ("muster_raft::leader_failure", "muster_raft::election::leader_failure"),
    ("muster_raft::leadership_transfer", "muster_raft::election::leadership_transfer"),
    ("muster_raft::periodic_tasks", "muster_raft::replica::periodic_tasks"),
    ("muster_raft::restore_guard", "muster_raft::peer::restore_guard"),
    ("muster_raft::start", "muster_raft::replica::assembly"),
    ("muster_raft::start", "muster_raft::replica::start"),
    ("muster_raft::state_machine::keepalive_file", "muster_raft::state_machine::times_file"),
];

/// Returns the filter with the present path for each earlier one that it names.
pub(super) fn with_present_paths(filter: Targets) -> Targets {
    let moved = filter.iter().flat_map(|(target, level)| {
        MOVED.iter().filter_map(move |(earlier, present)| Some((replace_prefix(target, earlier, present)?, level)))
    });
    // The filter itself comes last: if it names both paths, the present one counts.
    let targets = Targets::new().with_targets(moved).with_targets(filter.iter());
    match filter.default_level() {
        Some(level) => targets.with_default(level),
        None => targets,
    }
}

/// Returns the target that a module had before it moved. `None` if it has not moved.
pub(crate) fn earlier_log_target(target: &str) -> Option<String> {
    MOVED.iter().find_map(|(earlier, present)| replace_prefix(target, present, earlier))
}

/// Returns `target` with `to` in place of `from`, if it is the module `from` or lies below it.
fn replace_prefix(target: &str, from: &str, to: &str) -> Option<String> {
    let rest = target.strip_prefix(from).filter(|rest| rest.is_empty() || rest.starts_with("::"))?;
    Some(format!("{to}{rest}"))
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    #[test]
    fn earlier_paths_select_the_moved_modules() {
        for (filter, target, is_debug) in [
            ("muster_https_gateway=debug", "muster_gateway::v5::server", true),
            ("muster_https_gateway=debug", "muster_gateway::v4::channel", false),
            ("muster_https_gateway::tasks=debug", "muster_gateway::v5::tasks", true),
            ("muster_https_gateway::tasks=debug", "muster_gateway::v5::server", false),
            ("muster_gateway::channel=debug", "muster_gateway::v4::channel::udp", true),
            ("muster_gateway=debug,muster_gateway::session=warn", "muster_gateway::v4::session", false),
            ("muster_gateway::v5=info,muster_https_gateway=debug", "muster_gateway::v5", false),
            ("muster_raft::start=debug", "muster_raft::replica::start", true),
            ("muster_http=debug", "muster_http::routes", true),
        ] {
            let targets = with_present_paths(format!("info,{filter}").parse().unwrap());
            assert_eq!(targets.would_enable(target, &Level::DEBUG), is_debug, "{filter}, {target}");
            assert!(targets.would_enable("other", &Level::INFO), "{filter}");
        }
    }
}
