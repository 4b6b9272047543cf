//! Gives the manager's API the users and permissions of the cluster, on the way back to Wazuh.
//!
//! The manager's `rbac.db` is from before the import, so it would grant again what the cluster has revoked since. Reserved
//! roles, policies and rules cannot change on either side. They stay, and are found by their names.

use std::collections::BTreeMap;

use anyhow::Context;
use muster_control::RoleId;
use muster_manager::setup::{Account, Attributes, Plan, safe_fs};
use muster_manager::{ApiAccess, ApiObject, Home};
use muster_wazuh::role_rule::for_wazuh;
use rusqlite::{Connection, OptionalExtension as _, params};
use serde_json::{Map, Value};

use crate::manager_users::FIRST_USERS;

/// Highest id of reserved objects.
const LAST_RESERVED: u64 = RoleId::LAST_RESERVED.get();

/// The manager's id for each id of the cluster.
type Ids = BTreeMap<u64, i64>;

/// Reads what the node has last written. `None` if no node has run since the setup, or its cluster has imported nothing.
///
/// # Errors
/// Fails if the file is unreadable.
pub(super) fn read(home: &Home) -> anyhow::Result<Option<ApiAccess>> {
    let path = ApiAccess::path(home);
    let content = safe_fs::read_as(&Account::of_manager(home)?, &path)?;
    let access = content.map(|content| serde_json::from_slice(&content)).transpose();
    access.with_context(|| format!("{} is damaged; the next start of the node writes it again", path.display()))
}

/// Plans `rbac_mode: white` for a manager that would allow what the cluster denies by default.
///
/// # Errors
/// Fails if `security.yaml` is unreadable.
pub(super) fn plan_mode(home: &Home, access: &ApiAccess, plan: &mut Plan) -> anyhow::Result<()> {
    let path = home.join("api/configuration/security/security.yaml");
    let content = safe_fs::read_as(&Account::of_manager(home)?, &path)?.unwrap_or_default();
    let text = String::from_utf8_lossy(&content);
    let white = |line: &str| if line.starts_with("rbac_mode") { line.replace("black", "white") } else { line.into() };
    let new: String = text.split_inclusive('\n').map(white).collect();
    if !access.allows_by_default && new != text {
        plan.write(&path, new.into_bytes(), Attributes::read(&path)?)?;
    }
    Ok(())
}

/// Replaces the users, roles, policies and rules in a database. `hashes` has the password hash of each user that is no first
/// user. `node_user` stays even if the cluster lacks it, because the node may return and needs its login.
///
/// # Errors
/// Fails if the database cannot be written. It is unchanged then.
pub(super) fn replace(
    database: &Connection,
    access: &ApiAccess,
    hashes: &BTreeMap<String, String>,
    node_user: &str,
) -> rusqlite::Result<()> {
    let database = database.unchecked_transaction()?;
    database.execute_batch(&format!(
        "DELETE FROM roles_rules;
        DELETE FROM roles_policies WHERE role_id > {LAST_RESERVED} OR policy_id > {LAST_RESERVED};
        DELETE FROM user_roles WHERE role_id > {LAST_RESERVED};
        DELETE FROM roles WHERE id > {LAST_RESERVED};
        DELETE FROM policies WHERE id > {LAST_RESERVED};
        DELETE FROM rules WHERE id > {LAST_RESERVED};"
    ))?;
    let roles = add_roles(&database, access)?;
    let absent_user = Some(node_user).filter(|user| access.user(user).is_none());
    let others = "FROM users WHERE username NOT IN (?1, ?2) AND username IS NOT ?3";
    let kept = params![FIRST_USERS[0], FIRST_USERS[1], absent_user];
    database.execute(&format!("DELETE FROM user_roles WHERE user_id IN (SELECT id {others})"), kept)?;
    database.execute(&format!("DELETE {others}"), kept)?;
    for (name, hash) in hashes {
        database.execute("UPDATE users SET password = ?2 WHERE username = ?1", [name, hash])?;
    }
    for user in &access.users {
        let Some(hash) = hashes.get(&user.name) else {
            let update = "UPDATE users SET allow_run_as = ?2 WHERE username = ?1";
            database.execute(update, params![user.name, user.allow_run_as])?;
            continue;
        };
        let id = user.id.cast_signed();
        // The user of the node may have this id, and its roles must not pass to another user.
        database.execute("DELETE FROM user_roles WHERE user_id = ?1", [id])?;
        database.execute(
            "REPLACE INTO users (id, username, password, allow_run_as, created_at) VALUES (?1, ?2, ?3, ?4, datetime())",
            params![id, user.name, hash, user.allow_run_as],
        )?;
        link(&database, "user_roles (user_id, role_id, level, created_at)", id, &user.roles, &roles)?;
    }
    database.commit()
}

/// Adds the roles with their policies and rules.
fn add_roles(database: &Connection, access: &ApiAccess) -> rusqlite::Result<Ids> {
    let rule_for_wazuh =
        |text: &str| Some(for_wazuh(&serde_json::from_str::<Map<String, Value>>(text).ok()?)?.to_string());
    let policies = add_objects(database, ("policies", "policy"), &access.policies, |text| Some(text.to_owned()))?;
    let rules = add_objects(database, ("rules", "rule"), &access.rules, rule_for_wazuh)?;
    let mut ids = Ids::new();
    for role in &access.roles {
        if role.id > LAST_RESERVED {
            let id = role.id.cast_signed();
            database.execute(
                "REPLACE INTO roles (id, name, created_at) VALUES (?1, ?2, datetime())",
                params![id, role.name],
            )?;
            link(database, "roles_policies (role_id, policy_id, level, created_at)", id, &role.policies, &policies)?;
        }
        let Some(id) = find(database, "roles", "name", &role.name)? else { continue };
        for rule in role.rules.iter().filter_map(|rule| rules.get(rule)) {
            let insert = "INSERT OR IGNORE INTO roles_rules (role_id, rule_id, created_at) VALUES (?1, ?2, datetime())";
            database.execute(insert, [id, *rule])?;
        }
        ids.insert(role.id, id);
    }
    Ok(ids)
}

/// Adds policies or rules. Wazuh refuses a second object with the same content, so such objects share a row.
fn add_objects(
    database: &Connection,
    (table, column): (&str, &str),
    objects: &[ApiObject],
    convert: impl Fn(&str) -> Option<String>,
) -> rusqlite::Result<Ids> {
    let insert = format!("REPLACE INTO {table} (id, name, {column}, created_at) VALUES (?1, ?2, ?3, datetime())");
    let mut ids = Ids::new();
    for object in objects {
        if object.id <= LAST_RESERVED {
            ids.extend(find(database, table, "name", &object.name)?.map(|id| (object.id, id)));
        } else if let Some(content) = convert(&object.content) {
            let same = find(database, table, column, &content)?;
            if same.is_none() {
                database.execute(&insert, params![object.id.cast_signed(), object.name, content])?;
            }
            ids.insert(object.id, same.unwrap_or(object.id.cast_signed()));
        }
    }
    Ok(ids)
}

fn find(database: &Connection, table: &str, column: &str, value: &str) -> rusqlite::Result<Option<i64>> {
    database.query_row(&format!("SELECT id FROM {table} WHERE {column} = ?1"), [value], |row| row.get(0)).optional()
}

/// Links an object to others in order. A target that the manager lacks is reserved, and so denies nothing.
fn link(database: &Connection, columns: &str, from: i64, targets: &[u64], ids: &Ids) -> rusqlite::Result<()> {
    let mut insert = database.prepare(&format!("REPLACE INTO {columns} VALUES (?1, ?2, ?3, datetime())"))?;
    for (level, target) in (0_i64..).zip(targets.iter().filter_map(|target| ids.get(target))) {
        insert.execute([from, *target, level])?;
    }
    Ok(())
}
