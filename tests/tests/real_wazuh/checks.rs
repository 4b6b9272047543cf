//! What a user expects of managers and agents. Each check covers all agents and all hosts that run, and is the same
//! for remoted and muster.

mod alerts;
mod clones;
mod daemons;
mod hosts;
mod manager_api;
mod outages;
mod responses;
mod ruleset;
mod scans;

pub(crate) use clones::start_balancer;
pub(crate) use daemons::start_in_one_group;
pub(crate) use hosts::{kill_first_host, start_first_host};
pub(crate) use responses::first_response_after_stop;

use crate::report::Check;

/// Checks for remoted and muster.
pub(crate) const COMMON: &[Check] = &[
    ("alerts have the name of the cluster", alerts::cluster_name),
    ("alerts have labels and agent.ip", alerts::labels_and_address),
    ("a rule blocks on the agent of the event", responses::local),
    ("a rule blocks on a named agent, from each host", responses::named_agent),
    ("a rule blocks on all agents", responses::all_agents),
    ("FIM rows arrive", scans::file_integrity),
    ("SCA rows arrive", scans::configuration_assessment),
    ("inventory rows arrive", scans::inventory_rows),
    ("inventory reaches the router", scans::router),
    ("stopped and lost agents raise one alert, others none", alerts::about_agents),
    ("a restart of the manager keeps databases and groups", hosts::restart_keeps_data),
];

/// Checks of what remoted does not do.
pub(crate) const OF_MUSTER: &[Check] = &[
    ("alerts have the new name after a rename", alerts::rename),
    ("an imported rule fires on all hosts", ruleset::import),
    ("a rule from the API fires on all hosts", ruleset::upload),
    ("a pushed decoder and rule fire on all hosts", ruleset::push),
    ("a refused rule is on no host", ruleset::refusal),
    ("PUT /agents/restart is confirmed", responses::restart),
    ("PUT /syscheck and PUT /rootcheck start a scan", manager_api::scan_on_request),
    ("the API has the state and the log of a manager", manager_api::status_and_log),
    ("a broken ossec.conf restarts nothing", manager_api::broken_configuration),
    ("muster manager check passes", hosts::manager_check),
];

/// Checks that restart all nodes, or move agents.
pub(crate) const OF_ALL_NODES: &[Check] = &[
    ("a new ossec.conf takes effect through the API", manager_api::new_configuration),
    ("no scan result shrinks without a notice", scans::results_after_moves),
];

/// Checks that take the quorum from three hosts.
pub(crate) const WITHOUT_QUORUM: &[Check] =
    &[("a rule blocks once while two hosts are off", outages::blocks_without_a_quorum)];

/// Checks of muster that need only one host.
pub(crate) const OF_ONE_NODE: &[Check] =
    &[("a remoted that takes the sockets is reported", hosts::remoted_takes_the_sockets)];

/// Checks after the return of a host.
pub(crate) const AFTER_RETURN: &[Check] = &[
    ("a host that was down gets rules and agents", hosts::catch_up),
    ("a host that was down raises no false alert", alerts::none_after_return),
    ("muster manager check passes", hosts::manager_check),
    ("Wazuh serves all agents after the way back", hosts::way_back),
];

/// Checks with agents that reload for new files, after [`start_in_one_group`].
pub(crate) const OF_DAEMONS: &[Check] = &[
    ("rollback at the canary: a target without a socket", daemons::unknown_target),
    ("rollback at the canary: a % in the name of a log", daemons::percent_sign),
    ("rollback at the canary: a relative path of multilog", daemons::relative_multilog),
    ("rollback at the canary: a named pipe as a log", daemons::named_pipe),
    ("rollback at the canary: a number in a policy", daemons::number_in_policy),
    ("agents confirm a file that disables all scans", daemons::disabled_scans),
    ("slow agents confirm a good file", daemons::slow_agents),
    ("a killed collector is a problem until it runs again", daemons::killed_collector),
    ("no reload, no proof: auto_restart is off", daemons::without_auto_restart),
    ("no reload, no proof: systemd has not started the agent", daemons::outside_of_systemd),
    ("the canary of a block has its profile", daemons::profile),
];

/// Checks with agents that do not run yet, after [`start_balancer`].
pub(crate) const OF_CLONES: &[Check] = &[
    ("idle clones with default retries settle", clones::with_default_retries),
    ("idle clones with fast retries settle", clones::with_fast_retries),
];
