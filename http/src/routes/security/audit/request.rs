//! What each action requests, in words that begin with a verb: `add web-01 to the group db`.

use muster_control::SubjectKind::{Agent, ApiKey, Command, File, Group, Node, Policy, Role, Rule, Token, User};
use muster_control::{AuditVersion, Millis};

use super::order;
use super::row::{List, Row, after, and, aside, count, name, quoted};

/// Returns the words for the request of a record, or `None` for an unknown action. `version` is the one that it created.
pub(super) fn words(row: Row<'_>, version: Option<&AuditVersion>) -> Option<String> {
    let subjects = [agents, groups, commands, logins, permissions, nodes, settings];
    let words = files(row, version).or_else(|| subjects.into_iter().find_map(|subject| subject(row)))?;
    Some(if row.overrides_windows() { words + ", ignoring maintenance windows" } else { words })
}

/// Puts the verb of a request into the past tense.
pub(super) fn past(words: &str) -> String {
    let (verb, rest) = words.split_once(' ').unwrap_or((words, ""));
    let irregular = match verb {
        "let" | "read" | "set" => verb,
        "apply" => "applied",
        "cancel" => "cancelled",
        "forbid" => "forbade",
        "give" => "gave",
        "log" => "logged",
        "make" => "made",
        "send" => "sent",
        "stop" => "stopped",
        "take" => "took",
        "transfer" => "transferred",
        "undo" => "undid",
        _ => return format!("{}ed {rest}", verb.trim_end_matches('e')),
    };
    format!("{irregular} {rest}")
}

fn agents(row: Row<'_>) -> Option<String> {
    let (target, (object, setting)) = (row.target(), row.split(": "));
    let policy = || match object {
        "all" if row.objects().is_empty() => "the retention policy for all agents".to_owned(),
        _ => format!("the retention policy of {}", row.the(Group, object)),
    };
    Some(match row.action() {
        "enroll_agent" if row.objects().len() > 1 => {
            let replaced = row.objects()[1..].iter().filter_map(|agent| Some(agent.id.as_ref()?.as_str()));
            format!("register the agent {target} in place of {}", List::of(replaced).with_noun(Agent))
        }
        "enroll_agent" | "enroll_agents" => format!("register {}", row.the(Agent, target)),
        "reenroll_agent" => format!("enroll again as {}", row.the(Agent, row.split(" from ").0)),
        "replace_agent" => match row.split(" by ") {
            (_, "") => "replace agents by enrolling".to_owned(),
            (replaced, rest) => format!("replace the agent {replaced} by enrolling as {rest}"),
        },
        "approve_enrollment" => format!("allow {} to enroll again", row.agents(target)),
        "remove_agents" => format!("remove {}", row.the(Agent, target)),
        "rename_agent" => {
            format!("rename {}{}", row.the(Agent, row.split(" to ").0), after(" to ", row.split(" to ").1))
        }
        "read_key" => format!("read the key of {}", row.agents(target)),
        "export_keys" => format!("export all agent keys{}", aside(&[target.split(' ').nth(1).unwrap_or_default()])),
        "read_enrollment_password" => format!("read the enrollment password{}", after(" of ", target)),
        "create_enrollment_token" => {
            format!("create {}{}", row.the(Token, object), aside(&[&setting.replace(", 1 uses", ", 1 use")]))
        }
        "revoke_enrollment_token" => format!("revoke {}", row.the(Token, object)),
        "remove_enrollment_tokens" => format!("remove {}enrollment tokens", target.trim_end_matches("tokens")),
        "import_agents" => format!("import {}", row.the(Agent, target)),
        "stage_import" => format!("upload {} of an import", if target.is_empty() { "parts" } else { target }),
        "commit_import" => "complete an import".to_owned(),
        "discard_import" => "discard an unfinished import".to_owned(),
        "set_retention" => format!("set {}{}", policy(), aside(&[&retention(setting)])),
        "remove_retention" => format!("remove {}", policy()),
        "confirm_retention" => format!("allow {} to remove more agents than its daily limit", policy()),
        _ => return None,
    })
}

/// Rewords a setting such as `disconnected 30d, never connected stay, at most 10 % a day`.
fn retention(stored: &str) -> String {
    let limits = stored.split(", ").map(|limit| match limit.split_once("connected ") {
        Some((status, "stay")) => format!("keep {status}connected agents"),
        Some((status, age)) => format!("remove {status}connected agents after {age}"),
        None => limit.to_owned(),
    });
    limits.collect::<Vec<_>>().join(", ").replace("never connected agents", "agents that never connected")
}

fn groups(row: Row<'_>) -> Option<String> {
    let (target, (group, setting)) = (row.target(), row.split(": "));
    // The groups that selected the agents come before the one that is changed.
    let changed = |stored: &str| match row.list(Group).names.last() {
        Some(last) if stored.is_empty() => List::of([*last]).with_noun(Group),
        _ => List::parse(stored).with_noun(Group),
    };
    let (to, from) = (row.split(" to "), row.split(" from "));
    Some(match row.action() {
        "create_group" => format!("create {}", row.the(Group, target)),
        "remove_groups" => format!("remove {}", row.the(Group, target)),
        "assign_group" => format!("add {} to {}", row.agents(to.0), changed(to.1)),
        "unassign_group" => format!("remove {} from {}", row.agents(from.0), changed(from.1)),
        "leave_groups" => format!("remove {} from {}", row.agents(from.0), row.the(Group, from.1)),
        "set_group_rule" => format!("set the rule of {}{}", row.the(Group, group), after(" to ", &quoted(setting))),
        "remove_group_rule" => format!("remove the rule of {}", row.the(Group, target)),
        "purge_group_history" => format!("delete the earlier versions of {}", row.the(Group, target)),
        "require_staging" => match target.strip_suffix(", not any more") {
            Some(group) => format!("stop requiring staged changes for {}", row.the(Group, group)),
            None => format!("require staged changes for {}{}", row.the(Group, group), aside(&[&plan(setting)])),
        },
        "set_maintenance_windows" => {
            format!("set the maintenance windows of {}{}", row.the(Group, group), after(" to ", setting))
        }
        "remove_maintenance_windows" => format!("remove the maintenance windows of {}", row.the(Group, group)),
        "undo_group_change" => {
            let agents = if row.list(Agent).len() > 0 { row.agents("") } else { String::new() };
            let entry = after("log entry ", row.split("entry ").1);
            format!("undo a change of {}{}{}", row.the(Group, ""), after(" for ", &agents), aside(&[&entry]))
        }
        _ => return None,
    })
}

/// Rewords a setting such as `canaries 1, in flight 2, soak 30000 ms, stop after 2`.
fn plan(stored: &str) -> String {
    let numbers: Vec<u64> = stored.split([' ', ',']).filter_map(|word| word.parse().ok()).collect();
    let [canaries, in_flight, soak, failures] = numbers[..] else { return stored.to_owned() };
    let failures = if stored.ends_with('%') {
        format!("if {failures} % fail")
    } else {
        format!("after {}", count(failures, "failure"))
    };
    let (first, soak) = (count(canaries, "agent"), Millis::new(soak).to_short_text());
    format!("{first} first, then {in_flight} at a time, soak time {soak}, rollback {failures}")
}

fn files(row: Row<'_>, version: Option<&AuditVersion>) -> Option<String> {
    let (group, stored) = match row.action() {
        "put_group_file" | "remove_group_file" => row.split("/"),
        "change_group_files" => row.split(": "),
        _ => return None,
    };
    let mut paths = row.list(File);
    paths.names.iter_mut().for_each(|path| *path = path.split_once('/').map_or(*path, |(_, path)| path));
    let restored = stored.strip_prefix("restore ").filter(|_| paths.len() == 0);
    let paths = if paths.len() == 0 { List::parse(stored).join(File) } else { paths.join(File) };
    let is_staged = version.is_some_and(|version| version.is_staged) || row.list(Command).len() > 0;
    let what = match (restored, row.action() == "remove_group_file", is_staged && row.has_effect()) {
        (Some(version), _, true) => format!("stage a return to {version} of"),
        (Some(version), _, false) => format!("restore {version} of"),
        (None, true, true) => format!("stage the removal of {paths} from"),
        (None, true, false) => format!("remove {paths} from"),
        (None, false, true) => format!("stage a change of {paths} in"),
        (None, false, false) => format!("change {paths} in"),
    };
    let word = if restored.is_some() { "as version" } else { "version" };
    let remarks = version.map(|version| aside(&[&format!("{word} {}", version.number), &order::message(version)]));
    Some(format!("{what} {}{}", row.the(Group, group), remarks.unwrap_or_default()))
}

fn commands(row: Row<'_>) -> Option<String> {
    let controlled = || match order::subject(row) {
        Some(version) if version.starts_with("version") => format!("the rollout of {version}"),
        Some(command) => command,
        None => row.the(Command, row.split(" ").1).trim_start_matches("the ").to_owned(),
    };
    Some(match row.action() {
        kind @ ("restart" | "reconnect" | "active_response" | "upgrade" | "configuration") => {
            let (what, stored) = row.target().rsplit_once(": ").unwrap_or_default();
            let detail = what.strip_prefix(kind).unwrap_or_default().trim_start();
            let detail = detail.strip_prefix("to ").or(detail.strip_prefix("by ")).unwrap_or(detail);
            let id = if row.has_effect() { format!("command {}", row.0.index) } else { String::new() };
            format!("order {}{}", order::command(kind, detail, &recipients(row, stored)), aside(&[&id]))
        }
        "pause_command" => format!("pause {}", controlled()),
        "resume_command" => format!("resume {}", controlled()),
        "cancel_command" => format!("cancel {}", controlled()),
        "override_windows" => format!("let {} ignore maintenance windows", controlled()),
        "start_scan" => {
            let (permission, agents) = row.split(": ");
            let scan = if permission.starts_with("syscheck") { "file integrity" } else { row.split(":").0 };
            let agents = agents.trim_end_matches(" agents").parse::<u64>().map(|agents| count(agents, "agent"));
            format!("order a{} scan{}", after(" ", scan), after(" on ", &agents.unwrap_or_default()))
        }
        _ => return None,
    })
}

fn recipients(row: Row<'_>, stored: &str) -> String {
    match stored.split_once(' ') {
        _ if row.list(Agent).len() > 0 => row.agents("") + &order::origin(row),
        Some(("group" | "groups", groups)) => format!("the agents in {}", row.the(Group, groups)),
        Some(("node" | "nodes", nodes)) => format!("the agents on {}", row.the(Node, nodes)),
        _ => row.agents(stored),
    }
}

fn logins(row: Row<'_>) -> Option<String> {
    let target = row.target();
    let is_own = target == row.0.user.as_str();
    let keys = match row.list(ApiKey) {
        keys if keys.len() > 0 => format!(", which revoked {}", keys.with_noun(ApiKey)),
        _ => String::new(),
    };
    let users = if target.is_empty() { String::new() } else { row.the(User, target) };
    Some(match row.action() {
        "login" if row.0.user.is_of_sso() || (row.0.is_run_as && row.0.user.is_reserved()) => {
            "log in with single sign-on".to_owned()
        }
        "login" => format!("log in{}", after(" on behalf of ", &quoted(target))),
        "logout" => "log out".to_owned(),
        "revoke_tokens" if is_own => "log out everywhere".to_owned(),
        "revoke_tokens" => format!("end all logins of {}", row.the(User, target)),
        "revoke_all" => format!("end the logins of all users{keys}"),
        "replace_signing_key" => format!("replace the key that signs tokens{keys}"),
        "create_user" => format!("create {}", row.the(User, target)),
        "remove_users" => format!("remove {}", row.the(User, target)),
        "set_password" => format!("change the password of {}{keys}", row.the(User, target)),
        "rehash" => format!("renew the password hash of {}", row.the(User, target)),
        "set_run_as" => match row.split(" ") {
            (user, "true") => format!("allow {} to log in on behalf of others", row.the(User, user)),
            (user, "false") => format!("forbid {} to log in on behalf of others", row.the(User, user)),
            _ => "change who may log in on behalf of others".to_owned(),
        },
        "import_security" => format!("import access settings{}{keys}", after(" with ", &users)),
        "create_api_key" => {
            let (key, rest) = row.split(" for ");
            let (lifetime, grants) = rest.split_once(": ").unwrap_or_default();
            format!(
                "create {}{}",
                row.the(ApiKey, key),
                aside(&[&after("valid for ", lifetime), &after("allows ", grants)])
            )
        }
        "revoke_api_key" => {
            format!("revoke {}{}", row.the(ApiKey, target), after(" of the user ", &row.list(User).names.concat()))
        }
        _ => return None,
    })
}

fn permissions(row: Row<'_>) -> Option<String> {
    let (target, to, from) = (row.target(), row.split(" to "), row.split(" from "));
    let mapping = || row.the(Rule, row.split(" for ").0) + &after(" for logins with ", row.split(" for ").1);
    Some(match row.action() {
        "create_role" => format!("create {}", row.the(Role, target)),
        "rename_role" => format!("rename {}{}", row.the(Role, to.0), after(" to ", to.1)),
        "remove_roles" => format!("remove {}", row.the(Role, target)),
        "create_policy" => format!("create {}", row.the(Policy, target)),
        "change_policy" => format!("change {}", row.the(Policy, target)),
        "remove_policies" => format!("remove {}", row.the(Policy, target)),
        "create_rule" => format!("create {}", mapping()),
        "change_rule" => format!("change {}", mapping()),
        "remove_rules" => format!("remove {}", row.the(Rule, target)),
        "link_roles" => format!("give {} to {}", row.the(Role, to.0), row.the(User, to.1)),
        "unlink_roles" => format!("take {} from {}", row.the(Role, from.0), row.the(User, from.1)),
        "link_policies" => format!("add {} to {}", row.the(Policy, to.0), row.the(Role, to.1)),
        "unlink_policies" => format!("remove {} from {}", row.the(Policy, from.0), row.the(Role, from.1)),
        "link_rules" => format!("let {} give {}", row.the(Rule, to.0), row.the(Role, to.1)),
        "unlink_rules" => format!("stop {} from giving {}", row.the(Rule, from.0), row.the(Role, from.1)),
        "configure" => "change the security settings".to_owned(),
        "set_strict_permissions" => match target {
            "true" => "turn strict permissions on".to_owned(),
            "false" => "turn strict permissions off".to_owned(),
            _ => "turn strict permissions on or off".to_owned(),
        },
        _ => return None,
    })
}

fn nodes(row: Row<'_>) -> Option<String> {
    let all = || row.the(Node, row.split("node ").1.split(',').next().unwrap_or_default());
    let one = |stored: &str| {
        let id = stored.trim_start_matches("node ");
        let known = row.objects().iter().find(|node| node.id.as_ref().is_some_and(|known| known.as_str() == id));
        known.map(|node| List::of([name(node)]).with_noun(Node)).unwrap_or_default()
    };
    Some(match row.action() {
        "add_node" => format!("add {}{} to the cluster", all(), after(" at ", row.split(" at ").1)),
        "move_node" => format!("change the address of {}{}", all(), after(" to ", row.split(" at ").1)),
        "create_join_token" if row.objects().is_empty() => "create a join token".to_owned(),
        "create_join_token" => format!("create a join token for {}{}", all(), aside(&[row.target()])),
        "redeem_join_token" if row.objects().is_empty() => "redeem a join token".to_owned(),
        "redeem_join_token" => format!("redeem the join token of {}{}", all(), after(" at ", row.split(" at ").1)),
        "promote_node" => format!("make {} a voter", all()),
        "remove_node" => format!("remove {} from the cluster", all()),
        "replace_node" if row.objects().is_empty() => "replace nodes".to_owned(),
        "replace_node" => format!("replace {} with {}", one(row.split(" by ").0), one(row.split(" by ").1)),
        "transfer_leadership" => {
            let (from, to) = row.split(" to ");
            let from = one(from.trim_start_matches("from "));
            let to = Some(one(to)).filter(|to| !to.is_empty());
            format!("transfer the leadership{} to {}", after(" from ", &from), to.as_deref().unwrap_or("another node"))
        }
        "drain_node" => format!("start draining {}", all()),
        "undrain_node" => format!("stop draining {}", all()),
        "rebalance" => "order the nodes to rebalance their agents".to_owned(),
        "restart_nodes" if row.target().starts_with("restart with") => {
            format!("order the restart of {}, including Wazuh managers", all())
        }
        "restart_nodes" => format!("order the restart of {}", all()),
        "renew_node_certificate" => "renew the certificate of a node".to_owned(),
        "save_snapshot" => "start the download of a snapshot".to_owned(),
        "read_shared_settings" if row.target().contains(", with ") => {
            let (source, token) = row.split(", ");
            format!("read the shared settings of {} {token}", one(source))
        }
        "read_shared_settings" => format!("read the shared settings of {}", all()),
        "change_manager" => {
            let (request, manager) = (row.split(", body ").0, format!("the Wazuh manager of {}", row.the(Node, "")));
            match request.split([' ', '/']).collect::<Vec<_>>()[..] {
                ["PUT", "", "manager" | "cluster", .., "analysisd", "reload"] => {
                    format!("reload the ruleset on {manager}")
                }
                ["PUT", "", "manager" | "cluster", .., "configuration"] => format!("replace ossec.conf on {manager}"),
                [""] => "send changes to Wazuh managers".to_owned(),
                _ => format!("send the request {} to {manager}", quoted(request)),
            }
        }
        _ => return None,
    })
}

fn settings(row: Row<'_>) -> Option<String> {
    let target = row.target();
    Some(match row.action() {
        "change_ruleset" => format!("change the ruleset{}", after(" by ", &edits(target))),
        "apply_config" => {
            let changes = Some(List::parse(target).len()).filter(|changes| *changes > 0).map(|it| count(it, "change"));
            // The other steps have records of their own.
            let files = if row.list(File).len() > 0 { row.list(File).join(File) } else { String::new() };
            format!(
                "apply a configuration{}{}",
                after(" with ", &changes.unwrap_or_default()),
                after(", including ", &files)
            )
        }
        "export_config" => {
            let parts = target.trim_end_matches("with secrets");
            let secrets = after(" ", &target[parts.len()..]);
            format!("export the configuration{secrets}{}", aside(&parts.split(' ').collect::<Vec<_>>()))
        }
        "set_audit_retention" => format!("limit the audit log{}", after(" to ", &target.replace(", ", " and "))),
        "remove_audit_records" => {
            let records = target.trim_end_matches(": the share is full");
            format!("remove audit records early, because their share was full{}", after(": ", records))
        }
        _ => return None,
    })
}

/// Rewords edits of the ruleset, such as `+rules/a.xml -lists/b`.
fn edits(stored: &str) -> String {
    let all = List::parse(stored);
    let kinds = [('+', "writing"), ('-', "deleting"), ('=', "taking over")].into_iter().filter_map(|(sign, verb)| {
        let paths = List::of(all.names.iter().filter_map(|edit| edit.strip_prefix(sign)));
        (paths.len() > 0).then(|| format!("{verb} {}", paths.join(File)))
    });
    let further = Some(all.len() - all.names.len() as u64).filter(|further| *further > 0);
    and(&kinds.chain(further.map(|further| format!("making {}", count(further, "more edit")))).collect::<Vec<_>>())
}
