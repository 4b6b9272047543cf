//! The content of a record before it enters the audit log.

use minicbor::{Decode, Encode};

use crate::audit::{AuditFacts, AuditKind, AuditRecord, AuditResult, AuditRetention, AuditSubject, AuditValue};
use crate::base::{LogIndex, Refusal, ShortText, Timestamp, UserName, levels};

/// Reason in a record of a request that was not refused and changed nothing.
const UNCHANGED: &str = "nothing was changed";

/// Reason in a record of several requests with different reasons.
const SEVERAL_REASONS: &str = "several reasons";

/// See [`Change::Audit`](crate::Change::Audit).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AuditChange {
    /// A node reports requests that have no entry of their own, such as logins.
    #[n(0)]
    Report(#[n(0)] Vec<AuditReport>),
    /// A user sets how long records stay, and their size.
    #[n(1)]
    Keep(#[n(0)] AuditRetention),
}
levels! { enum AuditChange { LIMITS_AND_AUDIT: Report(a), Keep(a) } }

/// What only the node that received a request knows about it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RequestOrigin {
    /// Address of the client.
    #[n(0)]
    pub address: Option<ShortText>,
    /// Conditions that selected the agents, such as `group=db;status=active`. The node or the client evaluated them.
    #[n(1)]
    pub query: Option<ShortText>,
}
levels! { struct RequestOrigin { LIMITS_AND_AUDIT: address, query } }

/// The content of an [`AuditRecord`], without its place in the log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct AuditReport {
    /// See [`AuditRecord::user`].
    #[n(0)]
    pub user: UserName,
    /// See [`AuditRecord::is_run_as`].
    #[n(1)]
    pub is_run_as: bool,
    /// See [`AuditRecord::change`].
    #[n(2)]
    pub change: ShortText,
    /// See [`AuditRecord::target`].
    #[n(3)]
    pub target: ShortText,
    /// See [`AuditRecord::refusal`].
    #[n(4)]
    pub refusal: Option<Refusal>,
    /// Kind of the record.
    #[n(5)]
    pub kind: AuditKind,
    /// The typed fields.
    #[n(6)]
    pub facts: AuditFacts,
}
levels! { struct AuditReport { LIMITS_AND_AUDIT: user, is_run_as, change, target, refusal, kind, facts } }

impl AuditReport {
    /// Returns the report of one successful request without objects.
    pub fn new(kind: AuditKind, user: UserName, action: &str, target: &str) -> Self {
        let [action, target] = [action, target].map(ShortText::truncated);
        let facts = AuditFacts {
            action: action.clone(),
            result: AuditResult::Done,
            reason: None,
            address: None,
            objects: Vec::new(),
            more_objects: 0,
            more_agents: Vec::new(),
            selector: None,
            count: 1,
            since: None,
            api_key: None,
            version: None,
            order: None,
            parameters: None,
        };
        Self { user, is_run_as: false, change: action, target, refusal: None, kind, facts }
    }

    /// Adds an object.
    #[must_use]
    pub fn with_object(mut self, object: AuditSubject) -> Self {
        self.facts.objects.push(object);
        self
    }

    /// Adds a parameter, unless the value is `None`. The report then needs [`FeatureLevel::V0_8`](crate::FeatureLevel::V0_8).
    #[must_use]
    pub fn with_parameter(mut self, name: &str, value: impl Into<Option<AuditValue>>) -> Self {
        self.facts.parameters.get_or_insert_default().set(name, value);
        self
    }

    /// Sets a result other than success, with its reason.
    #[must_use]
    pub fn with_result(mut self, result: AuditResult, reason: &str) -> Self {
        (self.facts.result, self.facts.reason) = (result, Some(ShortText::truncated(reason)));
        if result.is_without_effect() && !matches!(self.kind, AuditKind::FailedLogin | AuditKind::Response) {
            self.kind = AuditKind::Attempt;
        }
        self
    }

    #[must_use]
    pub(crate) fn with_refusal(self, refusal: Option<Refusal>) -> Self {
        match refusal {
            Some(reason) => Self { refusal, ..self.with_result(AuditResult::Refused, &reason.to_string()) },
            None => self,
        }
    }

    /// Sets the result of a request that was not refused and changed nothing.
    #[must_use]
    pub fn unchanged(self) -> Self {
        self.with_result(AuditResult::Unchanged, UNCHANGED)
    }

    /// Returns whether both have the same user, API key, action and result. One record can then count both.
    pub fn is_like(&self, other: &Self) -> bool {
        (&self.user, self.is_run_as, &self.facts.action, self.facts.result)
            == (&other.user, other.is_run_as, &other.facts.action, other.facts.result)
            && self.facts.api_key == other.facts.api_key
    }

    /// Adds the requests of a report that [is like](Self::is_like) this one. Fields in which they differ become empty.
    pub fn count(&mut self, other: &Self) {
        let (own, theirs) = (&mut self.facts, &other.facts);
        own.count = own.count.saturating_add(theirs.count);
        if own.address != theirs.address {
            own.address = None;
        }
        if own.reason != theirs.reason {
            (own.reason, self.refusal) = (Some(ShortText::truncated(SEVERAL_REASONS)), None);
        }
        if (&self.target, &own.objects, &own.selector, &own.parameters)
            != (&other.target, &theirs.objects, &theirs.selector, &theirs.parameters)
        {
            self.target = ShortText::truncated("");
            (own.objects, own.more_objects, own.more_agents, own.selector) = (Vec::new(), 0, Vec::new(), None);
            (own.version, own.order, own.parameters) = (None, None, None);
        }
    }

    /// Returns the user whose share stores the record. The end of an order counts for the author of the order.
    pub(super) fn owner(&self) -> UserName {
        let ended = self.facts.order.as_ref().filter(|order| order.end.is_some());
        ended.and_then(|order| order.user.as_ref()).unwrap_or(&self.user).audit_owner()
    }

    /// Returns the record without the typed fields.
    pub(super) fn unchained(self, index: LogIndex, at: Timestamp) -> AuditRecord {
        let Self { user, is_run_as, change, target, refusal, .. } = self;
        AuditRecord { index, at, user, is_run_as, change, target, refusal, details: None }
    }
}
