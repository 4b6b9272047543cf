//! Descriptions of headers, of variables in paths, and of the Wazuh API's query parameters.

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
    (
        "agent_id",
        "Id of an agent. Reads under `/v1` also take its name; write `name:1001` for a name that has only digits.",
    ),
    ("agent_name", "Name of the agent."),
    ("agents_list", "Ids of agents. `all` selects all agents, if the operation accepts it."),
    ("allow_run_as", "Whether the user may log in with an authorization context."),
    ("change", "Log index of a change."),
    ("command", "Return only tasks of this command."),
    ("command_id", "Id of a command."),
    ("component", "Component of the agent."),
    ("configuration", "Configuration section of the component."),
    ("contains", "Return only items whose name contains this text. No character has a special meaning."),
    ("contains_in", "Texts of agents that `contains` searches. Default: `name`."),
    ("daemons_list", "Names of manager daemons."),
    ("distinct", "Return equal items only once."),
    ("endpoint", "Return only the actions that this operation requires, such as `GET /agents`."),
    ("fields", "Fields to combine. Default: all."),
    ("file_name", "Name of a file."),
    (
        "file_path",
        "Path of the package. Each node uses only the file name, and reads the file from its package directory.",
    ),
    ("filename", "Name of a rule file, decoder file or list, without its folder."),
    (
        "force",
        "Also upgrade agents that already have the version, and accept a version newer than the manager's. \
         For an upgrade to Wazuh 5.x, skip the checks of nodes and group files.",
    ),
    ("force_query", "Accepted without effect: muster does not check for updates."),
    ("force_single_group", "Remove the agents from all their other groups."),
    ("group", "Return only members of this group."),
    ("group_config_status", "Return only agents with or without the current files of their groups."),
    ("group_id", "Name of a group. For retention policies, `all` is the policy for all agents."),
    ("groups_list", "Names of groups. `all` selects all groups, if the operation accepts it."),
    ("hash", "Checksum algorithm. Default: `md5`."),
    ("import", "Name that the client has given to an import."),
    ("installer", "Name of the installer in the package."),
    ("ip", "Return only agents with this IP address."),
    ("key_id", "Id of an API key."),
    (
        "label",
        "Return only agents with this label: `key=value`, or `key` for any value. If it is repeated, they need all.",
    ),
    ("level", "Return only log lines of this level."),
    ("limit", "Maximum number of items to return. Default: 500; for enrollment tokens, all."),
    ("manager", "Return only agents that report to this node."),
    ("module", "Return only tasks of this module."),
    ("name", "Return only agents with this name."),
    ("node", "Return only items of this node."),
    ("node_id", "Name of a node. Under `/v1`: id of a node."),
    ("node_name", "Return only agents of this node."),
    ("nodes_list", "Names of nodes."),
    ("offset", "Number of items to skip."),
    (
        "older_than",
        "Minimum time since the agent was last seen: a number of seconds, or a number with `d`, `h`, `m` or `s`.",
    ),
    ("os.name", "Return only agents with this operating system."),
    ("os.platform", "Return only agents with this platform."),
    ("os.version", "Return only agents with this version of the operating system."),
    ("overwrite", "Replace the file if it exists. This also needs the permission to delete it."),
    ("package_type", "Package format for unknown Linux distributions. With `force`, it applies to all Linux agents."),
    ("path", "Path of a file in the directory of its group, or in the `etc` of a manager."),
    ("policy_id", "Id of a policy."),
    ("policy_ids", "Ids of policies. `all` selects all policies, if the operation accepts it."),
    ("position", "Position of the first new item in the existing list, starting at 0. Default: the end."),
    ("pretty", "Indent the JSON of the response."),
    ("purge", "Accepted without effect: muster never reuses an agent id."),
    ("q", "Query such as `status=active;(os.platform=debian,os.platform=ubuntu)`: `;` means and, `,` means or."),
    ("raw", "Return the plain text without a JSON object."),
    ("registerIP", "Return only agents that were registered with this IP address."),
    ("relative_dirname", "Folder of the file, such as `etc/rules/web`. Default: `etc/rules` or `etc/decoders`."),
    ("resource", "Return only this kind of resource."),
    ("rest", "Rest of the path."),
    ("role_id", "Id of a role."),
    ("role_ids", "Ids of roles. `all` selects all roles, if the operation accepts it."),
    ("rule_id", "Id of a rule."),
    ("rule_ids", "Ids of rules. `all` selects all rules, if the operation accepts it."),
    ("search", "Return only items with this text in any field. With a leading `-`: only items without it."),
    (
        "select",
        "Fields to return, such as `id,os.name`. For agents, `all` adds the fields that Wazuh lacks, such as `labels`.",
    ),
    ("sort", "Fields to sort by. With a leading `-`: in descending order."),
    ("status", "Statuses of the items to select."),
    ("steering", "Action for the command."),
    ("strict", "Refuse conditions in `q` that select other agents than they seem to: `all`, `!=null` and networks."),
    ("tag", "Return only log lines with this tag."),
    ("tasks_list", "Ids of tasks."),
    ("token_id", "Id of an enrollment token."),
    ("managers", "Whether the upstream managers restart too. Default: yes, if the nodes have any."),
    ("type", "Type of the nodes to return, or of the file."),
    ("upgrade_version", "Version to install. Default: that of the manager."),
    ("use_http", "Accepted without effect: the configuration of each node contains the URL of the repository."),
    ("user_id", "Id of a user."),
    ("user_ids", "Ids of users. `all` selects all users, if the operation accepts it."),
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
    fn the_table_has_every_undeclared_parameter_and_no_other() {
        let document: serde_json::Value = serde_json::from_str(&crate::openapi_document()).unwrap();
        let mut used = BTreeSet::new();
        for (path, methods) in document["paths"].as_object().unwrap() {
            let parameters = methods.as_object().unwrap().values().flat_map(|it| it["parameters"].as_array().unwrap());
            let undeclared = parameters.filter(|parameter| !path.starts_with("/v1/") || parameter["in"] != "query");
            used.extend(undeclared.map(|parameter| parameter["name"].as_str().unwrap()));
        }
        let described: BTreeSet<&str> = PARAMETERS.iter().map(|(name, _)| *name).collect();
        assert_eq!(described, used);
    }
}
