//! The values of a request that are not objects, such as the new name of an agent.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use crate::base::{Millis, ShortText, levels};

/// Memory of a parameter and of an item of a list, without their texts. In bytes.
const PARAMETER_BYTES: usize = 96;
const ITEM_BYTES: usize = 24;

/// The parameters of a request, with their names. Never alter a name: the hashes of records contain it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(transparent)]
pub struct AuditParameters(#[n(0)] Vec<(ShortText, AuditValue)>);
levels! { value AuditParameters }

/// The value of a parameter. A new variant needs a condition in the `levels!` of [`AuditParameters`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum AuditValue {
    /// Yes or no.
    #[n(0)]
    Flag(#[n(0)] bool),
    /// A count or an id.
    #[n(1)]
    Number(#[n(0)] u64),
    /// A length of time.
    #[n(2)]
    Duration(#[n(0)] Millis),
    /// A name, or a text of the user.
    #[n(3)]
    Text(#[n(0)] ShortText),
    /// Names or ids.
    #[n(4)]
    List(#[n(0)] Vec<ShortText>),
}

impl AuditValue {
    /// Returns a text, truncated to its limit.
    pub fn text(text: impl ToString) -> Self {
        Self::Text(ShortText::truncated(&text.to_string()))
    }

    pub(crate) fn list(items: impl IntoIterator<Item: ToString>) -> Self {
        Self::List(items.into_iter().map(|item| ShortText::truncated(&item.to_string())).collect())
    }
}

impl AuditParameters {
    /// Returns the value of a parameter.
    pub fn get(&self, name: &str) -> Option<&AuditValue> {
        self.0.iter().find_map(|(own, value)| (own.as_str() == name).then_some(value))
    }

    /// Adds a parameter, unless the value is `None`.
    pub(super) fn set(&mut self, name: &str, value: impl Into<Option<AuditValue>>) {
        self.0.extend(value.into().map(|value| (ShortText::truncated(name), value)));
    }

    /// Returns the parameters in the order of their names, each name once.
    pub(super) fn sorted(&self) -> BTreeMap<&str, &AuditValue> {
        self.0.iter().map(|(name, value)| (name.as_str(), value)).collect()
    }

    /// Returns about the memory that the parameters need. The result is the same on every machine.
    pub(super) fn bytes(&self) -> u64 {
        let of_value = |value: &AuditValue| match value {
            AuditValue::Flag(_) | AuditValue::Number(_) | AuditValue::Duration(_) => 0,
            AuditValue::Text(text) => text.as_str().len(),
            AuditValue::List(items) => items.iter().map(|item| ITEM_BYTES + item.as_str().len()).sum(),
        };
        self.0.iter().map(|(_, value)| (PARAMETER_BYTES + of_value(value)) as u64).sum()
    }
}
