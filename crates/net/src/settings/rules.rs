//! Rules that many keys have. Each one returns an error if the value breaks it.

use std::fmt::Display;

use super::unit::DurationValue;
use super::value::{InvalidSetting, Key};

/// Returns the rule for a minimum.
pub fn at_least<T: PartialOrd + Display>(min: T) -> impl Fn(&T, &Key<'_>) -> Result<(), InvalidSetting> {
    move |value, key| if *value < min { Err(key.invalid(value, format!("must be at least {min}"))) } else { Ok(()) }
}

/// Returns the rule for a maximum.
pub fn at_most<T: PartialOrd + Display>(max: T) -> impl Fn(&T, &Key<'_>) -> Result<(), InvalidSetting> {
    move |value, key| if *value > max { Err(key.invalid(value, format!("must be at most {max}"))) } else { Ok(()) }
}

/// Refuses a duration of zero.
pub fn positive(duration: &DurationValue, key: &Key<'_>) -> Result<(), InvalidSetting> {
    if duration.0.is_zero() { Err(key.invalid(0, "must be greater than 0")) } else { Ok(()) }
}

/// Returns the rule that a list is not empty. `expected` says what belongs into it.
pub fn not_empty<T>(expected: &'static str) -> impl Fn(&[T], &Key<'_>) -> Result<(), InvalidSetting> {
    move |list, key| if list.is_empty() { Err(key.invalid("[]", format!("expected {expected}"))) } else { Ok(()) }
}
