//! Descriptions of parameters. A parameter has the same description in all operations.

const PARAMETERS: &[(&str, &str)] = &[
    (
        "Idempotency-Key",
        "Identifies the request. If a client repeats a request with the same key, it receives the first result again \
         and nothing else happens.",
    ),
    ("Last-Event-ID", "Id of the last event that the client received. It takes precedence over `from`."),
    (
        "Muster-Configuration-Check",
        "`enforce` (default) refuses an `agent.conf` that agents reject. `warn` stores it, and the response lists the \
         findings. A file that agents cannot parse, or that crashes them, is always refused.",
    ),
    ("Muster-Consistency", "`linearizable` (default) or `stale`. Requests for secrets cannot be `stale`."),
    (
        "Muster-Revision",
        "`keep` pins the state of the first page. The value of its `Muster-Index` then selects this \
         state for further pages.",
    ),
    (
        "Muster-Selection",
        "Query by which the client has selected the listed agents, such as `group=db`, for the audit record.",
    ),
    ("action", "Return only audit records with one of these actions, such as `restart` or `login`."),
    (
        "address",
        "Address or network that agents must enroll from, such as `10.0.0.0/24`. Default: any address. In \
         the audit log: return only requests from this address.",
    ),
    ("addresses", "Addresses at which a new agent reaches the cluster: `HOST` or `HOST:PORT`. Default: all nodes."),
    ("after", "Return only audit records with a higher `sequence`. Default: 0."),
    ("against", "Version to compare with. Default: the version that was active before this one."),
    ("agent_id", "Id of an agent."),
    ("agent_name", "Name of the agent."),
    ("agents", "Return only objects of these agents."),
    ("agents_list", "Ids of agents. `all` selects all agents, if the operation accepts it."),
    ("allow_run_as", "Whether the user may log in with an authorization context."),
    ("at", "Return only the entry that was valid at this time, such as `2026-01-31T12:00:00Z`."),
    ("cancelled", "Also repeat the command for agents whose deliveries were cancelled."),
    ("change", "Log index of a change."),
    ("command", "Return only tasks of this command."),
    ("command_id", "Id of a command."),
    ("component", "Component of the agent."),
    ("configuration", "Configuration section of the component."),
    ("contains", "Return only items whose name contains this text. No character has a special meaning."),
    ("contains_in", "Texts of agents that `contains` searches. Default: `name`."),
    ("daemons_list", "Names of manager daemons."),
    ("discard_events", "Remove the node although events wait in its spool. They never raise alerts."),
    ("distinct", "Return equal items only once."),
    ("dry_run", "Return the expected result and change nothing."),
    ("endpoint", "Return only the actions that this operation requires, such as `GET /agents`."),
    ("fields", "Fields to combine. Default: all."),
    ("file_name", "Name of a file."),
    (
        "file_path",
        "Path of the package. Each node uses only the file name, and reads the file from its package directory.",
    ),
    ("filename", "Name of a rule file, decoder file or list, without its folder."),
    ("finished", "Return only finished commands, or only unfinished ones."),
    (
        "force",
        "Also upgrade agents that already have the version, and accept a version newer than the manager's. \
         For an upgrade to Wazuh 5.x, skip the checks of nodes and group files.",
    ),
    ("force_query", "Accepted without effect: muster does not check for updates."),
    ("force_single_group", "Remove the agents from all their other groups."),
    ("from", "First log index to return. For a leadership transfer: id of the node that gives up the leadership."),
    ("group", "Return only members of this group."),
    ("group_config_status", "Return only agents with or without the current files of their groups."),
    ("group_id", "Name of a group. For retention policies, `all` is the policy for all agents."),
    ("groups", "Return only objects of these groups. For a new agent: its groups."),
    ("groups_list", "Names of groups. `all` selects all groups, if the operation accepts it."),
    ("hash", "Checksum algorithm. Default: `md5`."),
    ("import", "Name of an import or of a change in parts. With `part`, muster stores the request as one of them."),
    ("include_password", "Put the enrollment password into the command. It needs `cluster:update_config`."),
    ("installer", "Name of the installer in the package."),
    ("instead_of", "Id of the voter to replace."),
    ("ip", "Return only agents with this IP address."),
    ("keep", "Reject the request if the file exists with other content."),
    ("key_id", "Id of an API key."),
    ("kind", "Return only commands of this kind."),
    ("kinds", "Return only changes of these kinds of objects."),
    (
        "label",
        "Return only agents with this label: `key=value`, or `key` for any value. If it is repeated, they need all.",
    ),
    ("level", "Return only log lines of this level."),
    ("limit", "Maximum number of items to return. Default: 500; for enrollment tokens, all."),
    ("manager", "Return only agents that report to this node."),
    ("mask", "Mask secrets even if you may see them."),
    ("module", "Return only tasks of this module."),
    ("name", "Return only agents with this name. For a new agent: its name. Default: the host name."),
    ("node", "Return only items of this node."),
    ("node_id", "Name of a node. Under `/v1`: id of a node."),
    ("node_name", "Return only agents of this node."),
    ("nodes_list", "Names of nodes."),
    (
        "object",
        "Return only changes that name this object: `agent 001`, `group web`, `user ops`, `role readonly`, \
         `command 17` or `node 2`. An object can have its id or its name. A record names at most 32 objects, and has the \
         ids of further agents.",
    ),
    ("offline", "What happens to agents that are not connected. Default: as in the earlier command."),
    ("offset", "Number of items to skip."),
    (
        "older_than",
        "Minimum time since the agent was last seen: a number of seconds, or a number with `d`, `h`, `m` or `s`.",
    ),
    ("only", "Parts of the configuration to export. Default: all."),
    ("os.name", "Return only agents with this operating system."),
    ("os.platform", "Return only agents with this platform."),
    ("os.version", "Return only agents with this version of the operating system."),
    ("override_windows", "Do not wait for the maintenance windows of groups."),
    ("overwrite", "Replace the file if it exists. This also needs the permission to delete it."),
    ("package_type", "Package format for unknown Linux distributions. With `force`, it applies to all Linux agents."),
    ("part", "Number of the part in its import, starting at 0."),
    ("parts", "Number of parts of the import."),
    ("path", "Path of a file in the directory of its group, or in the `etc` of a manager."),
    ("peer_address", "Address at which other nodes reach the node, as `host:port`."),
    ("policy_id", "Id of a policy."),
    ("policy_ids", "Ids of policies. `all` selects all policies, if the operation accepts it."),
    ("position", "Position of the first new item in the existing list, starting at 0. Default: the end."),
    ("pretty", "Indent the JSON of the response."),
    ("purge", "Accepted without effect: muster never reuses an agent id."),
    ("q", "Query such as `status=active;(os.platform=debian,os.platform=ubuntu)`: `;` means and, `,` means or."),
    ("range", "Time that the history covers."),
    ("raw", "Return the plain text without a JSON object."),
    ("registerIP", "Return only agents that were registered with this IP address."),
    ("relative_dirname", "Folder of the file, such as `etc/rules/web`. Default: `etc/rules` or `etc/decoders`."),
    ("resource", "Return only this kind of resource."),
    ("rest", "Rest of the path."),
    ("result", "Return only audit records with one of these results."),
    ("role_id", "Id of a role."),
    ("role_ids", "Ids of roles. `all` selects all roles, if the operation accepts it."),
    ("rule", "New rule of the group, a query like `q`. Without it, the preview is that of the removal of the rule."),
    ("rule_id", "Id of a rule."),
    ("rule_ids", "Ids of rules. `all` selects all rules, if the operation accepts it."),
    ("search", "Return only items with this text in any field. With a leading `-`: only items without it."),
    ("secrets", "Also export the files with a private key or with credentials."),
    ("select", "Fields to return, such as `id,os.name`. To get agent labels, select `labels` or `all`."),
    ("selector", "Return only changes that selected their objects in this way."),
    ("set_at", "Value of `set_at` in an earlier response. The request fails if the members have changed since then."),
    (
        "since",
        "Return only changes since this time: a date or time such as `2026-01-31` or `2026-01-31T12:00:00Z`, or a duration \
         such as `1h` or `7d` for that long ago.",
    ),
    ("sort", "Fields to sort by. With a leading `-`: in descending order."),
    ("stage", "Return only deliveries in these stages."),
    ("status", "Statuses of the items to select."),
    ("steering", "Action for the command."),
    ("system", "Operating system of a new agent."),
    ("tag", "Return only log lines with this tag."),
    ("tasks_list", "Ids of tasks."),
    ("to", "Id of the new leader."),
    ("token_id", "Id of an enrollment token."),
    ("managers", "Whether the upstream managers restart too. Default: yes, if the nodes have any."),
    ("triggered", "Return only active responses that rules triggered, or only other commands. Default: all commands."),
    ("type", "Type of the nodes to return, or of the file."),
    ("until", "Return only changes before this time, in the format of `since`."),
    ("upgrade_version", "Version to install. Default: that of the manager."),
    ("use_http", "Accepted without effect: the configuration of each node contains the URL of the repository."),
    ("user", "Return only changes by this user."),
    ("user_id", "Id of a user."),
    ("user_ids", "Ids of users. `all` selects all users, if the operation accepts it."),
    (
        "valid_for",
        "Time for which the agents may enroll again, at most `30d`. `0s` withdraws the permission. Default: `1d`.",
    ),
    ("version", "Return only agents with this version, such as `4.14.7`."),
    ("version_id", "Number of a version of a group."),
    (
        "wait_for_complete",
        "Gives a request that a Wazuh manager handles ten times `upstream.timeout`. It has no other effect.",
    ),
    ("wpk_repo", "Accepted only if it names `upgrades.repository`."),
];

/// Returns the description of a parameter.
pub(crate) fn about(name: &str) -> Option<&'static str> {
    PARAMETERS.iter().find(|(known, _)| *known == name).map(|(_, about)| *about)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_table_has_every_parameter_and_no_other() {
        let document: serde_json::Value = serde_json::from_str(&crate::openapi_document()).unwrap();
        let methods =
            document["paths"].as_object().unwrap().values().flat_map(|path| path.as_object().unwrap().values());
        let used = methods.flat_map(|operation| operation["parameters"].as_array().unwrap());
        let used: BTreeSet<&str> = used.map(|parameter| parameter["name"].as_str().unwrap()).collect();
        let described: BTreeSet<&str> = PARAMETERS.iter().map(|(name, _)| *name).collect();
        assert_eq!(described, used);
    }
}
