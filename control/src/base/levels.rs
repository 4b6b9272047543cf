//! Declares the feature level of every field and variant that the log can contain.

use crate::base::{
    Action, AgentId, AgentName, AlertText, ArgumentText, ClientKey, CommandId, EnrollmentTokenId, Epoch, FeatureLevel,
    Generation, GroupName, IdempotencyKey, LogIndex, MessageCounter, Millis, NodeId, NodeName, ObjectName, PolicyId,
    RegisteredAddress, ResponseName, RoleId, RuleId, RuleText, Shared, ShortText, Timestamp, UserId, UserName,
    VersionNumber,
};

/// A part of a change. Implement it with [`levels`].
pub(crate) trait Leveled {
    /// Returns the level that the log needs for this value, in a field or variant that exists from `since` on.
    fn level(&self, since: FeatureLevel) -> FeatureLevel;
}

/// Lists all fields or variants of a type by the level that introduced them. An incomplete list does not compile, and
/// neither does a field whose type has no list. **Never add to a released level:** its nodes ignore an unknown field,
/// and stop at an unknown variant.
///
/// ```text
/// levels! { struct Lease { FIRST: node, until; V0_3: events } }
/// levels! { enum Step { FIRST: Stop, Start(a, b: V0_4); V0_3: Wait { until, why: V0_4 } } }
/// levels! { value Name, V0_3 if Name::is_long }
/// ```
///
/// A change needs the highest level of its parts. A field that is `None` needs none, so a new field is an `Option`.
/// The compiler cannot see into a `value`: if one accepts more than before, give it a condition.
macro_rules! levels {
    (struct $type:ty { $($level:ident: $($field:ident),+);+ } $($extra:tt)*) => {
        levels! { @impl $type, |this, since| {
            let Self { $($($field),+),+ } = this;
            since$($(.max($field.level(Level::$level)))+)+
        } $($extra)* }
    };
    (enum $type:ty {
        $($level:ident: $($variant:ident
            $(($($item:ident $(: $later:ident)?),+))? $({ $($field:ident $(: $added:ident)?),+ })?),+);+
    } $($extra:tt)*) => {
        levels! { @impl $type, |this, since| {
            since.max(match this {
                $($(Self::$variant $(($($item),+))? $({ $($field),+ })? => Level::$level
                    $($(.max($item.level(since$(.max(Level::$later))?)))+)?
                    $($(.max($field.level(since$(.max(Level::$added))?)))+)?,)+)+
            })
        } $($extra)* }
    };
    (value $($type:ty)|+) => { $(levels! { @impl $type, |_this, since| { since } })+ };
    (value $type:ty, $($extra:tt)+) => { levels! { @impl $type, |_this, since| { since }, $($extra)+ } };
    (@impl $type:ty, |$this:ident, $since:ident| $body:block $(, $level:ident if $condition:expr)?) => {
        const _: () = {
            use $crate::base::{FeatureLevel as Level, Leveled};
            impl Leveled for $type {
                fn level(&self, $since: Level) -> Level {
                    $(let holds: fn(&Self) -> bool = $condition;
                    let $since = if holds(self) { $since.max(Level::$level) } else { $since };)?
                    let $this = self;
                    $body
                }
            }
        };
    };
}
pub(crate) use levels;

levels! { value bool | u8 | u16 | u32 | u64 | usize | i32 | i64 | [u8; 32] | Millis | Timestamp | VersionNumber }
levels! { value AgentId | CommandId | EnrollmentTokenId | NodeId | PolicyId | RoleId | RuleId | UserId }
levels! { @impl Action, |action, since| { since.max(action.since()) } }
levels! { value Epoch | Generation | IdempotencyKey | LogIndex | MessageCounter | ClientKey | RegisteredAddress }
levels! { value GroupName | NodeName | ObjectName | ResponseName | RuleText | ShortText | UserName }
levels! { value AlertText, V0_6 if |alert| alert.as_str().len() > 8_192 }
levels! { value ArgumentText, V0_6 if |argument| argument.as_str().len() > ShortText::LIMIT }
levels! { @impl AgentName, |name, since| {
    if name.is_short_or_dotted() { since.max(Level::V0_7) } else { since }
}, LIMITS_AND_AUDIT if |name| !name.is_plain() }
// A cluster has a level only after the change that raises it, so only the leader can propose that change.
levels! { @impl FeatureLevel, |level, since| { since.max(*level) } }

impl<T: Leveled> Leveled for Option<T> {
    fn level(&self, since: FeatureLevel) -> FeatureLevel {
        self.as_ref().map_or(FeatureLevel::FIRST, |value| value.level(since))
    }
}

impl<T: Leveled> Leveled for Vec<T> {
    fn level(&self, since: FeatureLevel) -> FeatureLevel {
        self.iter().map(|item| item.level(since)).fold(since, Ord::max)
    }
}

impl<A: Leveled, B: Leveled> Leveled for (A, B) {
    fn level(&self, since: FeatureLevel) -> FeatureLevel {
        self.0.level(since).max(self.1.level(since))
    }
}

impl<T: Leveled> Leveled for Box<T> {
    fn level(&self, since: FeatureLevel) -> FeatureLevel {
        T::level(self, since)
    }
}

impl<T: Leveled> Leveled for Shared<T> {
    fn level(&self, since: FeatureLevel) -> FeatureLevel {
        T::level(self, since)
    }
}
