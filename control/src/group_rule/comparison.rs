//! Comparisons of the query language `q`. Lists of the API and rules of groups share them. Only rules have an
//! [`Extension`].
//!
//! `apply` uses them. A change of a result therefore needs a new [`FeatureLevel`](crate::FeatureLevel).

mod address;
mod expression;
mod glob;
mod matcher;
mod pattern;
mod text_check;
mod version;

use std::cmp::Ordering;

use minicbor::{Decode, Encode};

use crate::base::levels;

pub use address::Address;
pub use expression::Tree;
pub use glob::Glob;
pub use pattern::{Pattern, Whole};
pub use text_check::{Extension, TextCheck, TextKind};
pub use version::Version;

/// Operator of a clause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Operator {
    /// `=`
    #[n(0)]
    Equal,
    /// `!=`
    #[n(1)]
    NotEqual,
    /// `<`
    #[n(2)]
    Less,
    /// `>`
    #[n(3)]
    Greater,
    /// `~`
    #[n(4)]
    Like,
}
levels! { enum Operator { V0_3: Equal, NotEqual, Less, Greater, Like } }

impl Operator {
    /// Returns the operator that a query writes in this way.
    pub fn named(text: &str) -> Option<Self> {
        match text {
            "=" => Some(Self::Equal),
            "!=" => Some(Self::NotEqual),
            "<" => Some(Self::Less),
            ">" => Some(Self::Greater),
            "~" => Some(Self::Like),
            _ => None,
        }
    }

    /// Returns whether the operator accepts this order of a value, relative to the value of the clause. For numbers and
    /// timestamps, `~` means equal.
    pub fn accepts(self, order: Ordering) -> bool {
        match self {
            Self::Equal | Self::Like => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::Greater => order.is_gt(),
        }
    }
}
