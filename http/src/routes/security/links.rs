//! Links: roles of users, and policies and rules of roles.
//!
//! A response contains the user or the role once, and the number of changed links.

use std::marker::PhantomData;
use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_api::wazuh::security::{Role, User};
use muster_control::{PolicyId, Refusal, RoleId, RuleId, SecurityChange, SecurityRefusal, UserId};

use super::propose;
use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::write_context::WriteContext;
use crate::request::format;
use crate::request::params::{FromQuery, Params, PathParams, take_numbers, take_numbers_or_all};
use crate::request::query::{Query, required};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::ResultMessages;
use crate::response::problem::Problem;
use crate::routes::security::object_json::ObjectType;
use crate::routes::security::object_kind::{ObjectKind, messages};

/// A kind of link.
pub(in crate::routes) trait OfLink: Send + 'static {
    /// User or role that has the links.
    type Owner: ObjectType;

    /// Kind of the objects that are linked to the user or role.
    const LINKED: ObjectKind;
    /// Whether the linked objects have an order.
    const IN_ORDER: bool;
    /// Result messages.
    const LINK: ResultMessages;
    const UNLINK: ResultMessages;

    fn link(to: u64, ids: Vec<u64>, place: Option<u32>) -> SecurityChange;
    fn unlink(from: u64, ids: Option<Vec<u64>>) -> SecurityChange;
}

/// Roles of users.
pub(in crate::routes) struct UserRoles;

/// Policies of roles.
pub(in crate::routes) struct RolePolicies;

/// Rules of roles.
pub(in crate::routes) struct RoleRules;

impl OfLink for UserRoles {
    type Owner = User;

    const LINKED: ObjectKind = ObjectKind::Role;
    const IN_ORDER: bool = true;
    const LINK: ResultMessages = messages!("roles", "linked to the user");
    const UNLINK: ResultMessages = messages!("roles", "unlinked from the user");

    fn link(to: u64, ids: Vec<u64>, place: Option<u32>) -> SecurityChange {
        SecurityChange::LinkRoles(UserId::new(to), ids.into_iter().map(RoleId::new).collect(), place)
    }

    fn unlink(from: u64, ids: Option<Vec<u64>>) -> SecurityChange {
        SecurityChange::UnlinkRoles(UserId::new(from), ids.map(|ids| ids.into_iter().map(RoleId::new).collect()))
    }
}

impl OfLink for RolePolicies {
    type Owner = Role;

    const LINKED: ObjectKind = ObjectKind::Policy;
    const IN_ORDER: bool = true;
    const LINK: ResultMessages = messages!("policies", "linked to the role");
    const UNLINK: ResultMessages = messages!("policies", "unlinked from the role");

    fn link(to: u64, ids: Vec<u64>, place: Option<u32>) -> SecurityChange {
        SecurityChange::LinkPolicies(RoleId::new(to), ids.into_iter().map(PolicyId::new).collect(), place)
    }

    fn unlink(from: u64, ids: Option<Vec<u64>>) -> SecurityChange {
        SecurityChange::UnlinkPolicies(RoleId::new(from), ids.map(|ids| ids.into_iter().map(PolicyId::new).collect()))
    }
}

impl OfLink for RoleRules {
    type Owner = Role;

    const LINKED: ObjectKind = ObjectKind::Rule;
    const IN_ORDER: bool = false;
    const LINK: ResultMessages = messages!("rules", "linked to the role");
    const UNLINK: ResultMessages = messages!("rules", "unlinked from the role");

    fn link(to: u64, ids: Vec<u64>, _: Option<u32>) -> SecurityChange {
        SecurityChange::LinkRules(RoleId::new(to), ids.into_iter().map(RuleId::new).collect())
    }

    fn unlink(from: u64, ids: Option<Vec<u64>>) -> SecurityChange {
        SecurityChange::UnlinkRules(RoleId::new(from), ids.map(|ids| ids.into_iter().map(RuleId::new).collect()))
    }
}

pub(in crate::routes) struct LinkParams<L> {
    ids: Vec<u64>,
    place: Option<u32>,
    link: PhantomData<L>,
}

impl<L: OfLink> FromQuery for LinkParams<L> {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let ids = required(L::LINKED.parameter(), take_numbers(query, L::LINKED.parameter())?)?;
        // Positions beyond the end mean the end.
        let number = |digits: &str| Ok(digits.parse().unwrap_or(u32::MAX));
        let place = if L::IN_ORDER { query.parsed("position", format::NUMBER, number)? } else { None };
        Ok(Self { ids, place, link: PhantomData })
    }
}

/// Links objects to a user or a role.
pub(in crate::routes) async fn link<L: OfLink>(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(to): PathParams<u64>,
    Params(LinkParams { ids, place, .. }): Params<LinkParams<L>>,
    _: NoBody,
) -> Result<ApiResponse<Items<L::Owner>>, Problem> {
    propose(&app, writer, L::link(to, ids, place), to, |_| false).await?.respond(L::LINK)
}

pub(in crate::routes) struct UnlinkParams<L> {
    ids: Option<Vec<u64>>,
    link: PhantomData<L>,
}

impl<L: OfLink> FromQuery for UnlinkParams<L> {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { ids: take_numbers_or_all(query, L::LINKED.parameter())?, link: PhantomData })
    }
}

/// Removes links from a user or a role.
pub(in crate::routes) async fn unlink<L: OfLink>(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(from): PathParams<u64>,
    Params(UnlinkParams { ids, .. }): Params<UnlinkParams<L>>,
    _: NoBody,
) -> Result<ApiResponse<Items<L::Owner>>, Problem> {
    let is_whole = |refusal| matches!(refusal, Refusal::UnknownUser | Refusal::Security(SecurityRefusal::UnknownRole));
    let done = propose(&app, writer, L::unlink(from, ids), from, is_whole).await?;
    done.with_unknown_rules_as_texts().respond(L::UNLINK)
}
