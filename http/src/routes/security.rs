//! `/security`: users, roles, policies, rules and their links.

pub(super) mod api_keys;
pub(crate) mod audit;
pub(super) mod audit_retention;
mod catalog;
mod config;
mod links;
pub(crate) mod login;
mod me;
pub(crate) mod object_json;
pub(crate) mod object_kind;
mod objects;
pub(super) mod own_password;
pub(crate) mod password_policy;
pub(crate) mod permission_catalog;
mod policies;
pub(crate) mod policy_json;
pub(crate) mod renewal;
mod roles;
pub(crate) mod rule_json;
mod rules;
pub(crate) mod signing_key;
pub(super) mod sso;
pub(crate) mod strict_permissions;
mod users;

use muster_api::{ItemId, Items};
use muster_control::{
    Action, InvalidText, LogIndex, ObjectId, ObjectName, PerObject, Refusal, RefusedObject, SecurityChange,
    SecurityRefusal,
};

use crate::app::App;
use crate::extract::write_context::WriteContext;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::security::object_json::{ObjectType, number};
use crate::routes::security::object_kind::ObjectOperation;

pub(super) use catalog::{actions, resources};
pub(super) use config::{change as change_config, reset as reset_config, show as show_config};
pub(super) use links::{RolePolicies, RoleRules, UserRoles, link, unlink};
pub(super) use me::{me, my_policies};
pub(super) use objects::{list, remove};
pub(super) use policies::{change as change_policy, create as create_policy};
pub(super) use roles::{change as change_role, create as create_role};
pub(super) use rules::{change as change_rule, create as create_rule};
pub(super) use users::{change as change_user, create as create_user, run_as};

/// Result of a change of objects.
struct Done {
    index: LogIndex,
    result: PerObject,
    failures: FailedItems,
}

/// Proposes a change of objects. If the whole change is refused because of the named object, the refusal becomes a
/// failure of this object, as in `docs/internals/wazuh-api.md`, section 2.20.
///
/// # Errors
/// The errors of [`App::propose`]. Also refusals that do not concern an object, and those for which `is_whole` returns
/// true.
async fn propose(
    app: &App,
    writer: WriteContext,
    change: SecurityChange,
    named: impl Into<ItemId>,
    is_whole: impl Fn(Refusal) -> bool,
) -> Result<Done, Problem> {
    let (index, result) = app.propose_for_objects(writer, change).await?;
    let mut failures = FailedItems::default();
    let result = match result {
        Ok(result) => result,
        Err(refusal) if is_of_object(refusal) && !is_whole(refusal) => {
            failures.add_item(refusal.into(), named);
            PerObject::default()
        }
        Err(refusal) => return Err(Problem::from_refusal(refusal, index)),
    };
    result.refused.iter().for_each(|RefusedObject { object, refusal }| {
        failures.add_item(ErrorCode::from(*refusal), number(*object));
    });
    Ok(Done { index, result, failures })
}

/// Checks whether the refusal concerns an object. The request then succeeds, and the refusal is listed as a failure
/// (`docs/internals/wazuh-api.md`, section 2.20).
fn is_of_object(refusal: Refusal) -> bool {
    match refusal {
        Refusal::UserExists | Refusal::UnknownUser => true,
        Refusal::Security(refusal) => {
            ![SecurityRefusal::ReservedPassword, SecurityRefusal::MorePermissions, SecurityRefusal::SsoUser]
                .contains(&refusal)
        }
        _ => false,
    }
}

/// Proposes a change of one object and returns the result.
async fn change_one<T: ObjectType>(
    app: &App,
    writer: WriteContext,
    change: SecurityChange,
    named: impl Into<ItemId>,
    operation: ObjectOperation,
) -> Result<ApiResponse<Items<T>>, Problem> {
    propose(app, writer, change, named, |_| false).await?.respond(T::KIND.messages(operation))
}

impl Done {
    /// Returns the changed objects, sorted by id.
    fn respond<T: ObjectType>(mut self, messages: ResultMessages) -> Result<ApiResponse<Items<T>>, Problem> {
        self.result.done.sort_by_key(|object| object.id());
        let items = self.result.done.iter().filter_map(T::from_object).collect();
        ApiResponse::new(self.index, &messages.page(items, self.result.count as usize, &self.failures))
    }

    /// Shows unknown rule ids as strings. Wazuh does so when rules are listed, and when they are unlinked from a role.
    fn with_unknown_rules_as_texts(mut self) -> Self {
        self.failures.as_texts(ErrorCode::UnknownRule);
        self
    }
}

/// Parses the name of a role, a policy or a rule.
///
/// # Errors
/// If the name is invalid.
fn object_name(text: &str) -> Result<ObjectName, Problem> {
    text.parse().map_err(|error: InvalidText| Problem::schema(format!("body: name: {error}")))
}

/// Returns the fields to modify. Callers without the permission for the object only see that they lack it.
///
/// # Errors
/// If the body has no field to modify.
async fn named<T>(app: &App, writer: &WriteContext, named: Option<T>, object: ObjectId) -> Result<T, Problem> {
    match named {
        Some(named) => Ok(named),
        None => {
            let problem = Problem::refused(ErrorCode::NothingToModify);
            Err(writer.unless_denied_of(app, Action::SecurityUpdate, object.into(), problem).await)
        }
    }
}
