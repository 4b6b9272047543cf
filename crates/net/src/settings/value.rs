//! Converts the values of the configuration file to the types that the program uses.

use std::fmt::{Debug, Display};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::declaration::Shape;
use super::secret::Secret;
use super::unit::{DurationValue, Size};

/// A type that a key can have. `Form` says how it is written: a `usize` may be a number or a [`Size`].
pub trait Setting<Form = Plain>: Sized {
    /// The value as the file has it.
    type Written: Clone + Debug + DeserializeOwned + Serialize;

    /// Whether the value is a path, a secret or a section.
    const SHAPE: Shape = Shape::Value;

    /// Converts a value of the file.
    ///
    /// # Errors
    /// Fails if the value is invalid.
    fn read(written: &Self::Written, key: &Key<'_>) -> Result<Self, InvalidSetting>;

    /// Converts a default, for the effective configuration.
    fn write(&self) -> Self::Written;
}

/// The usual form of a type.
pub enum Plain {}
/// A string that [`FromStr`] parses.
pub enum Text {}
/// A list of such strings.
pub enum Texts {}

/// The key that is being read.
pub struct Key<'a> {
    /// Its full name, such as `api.oidc.issuer`. Empty for the whole file.
    pub name: String,
    /// Resolves a path of the file, or says what is wrong with it.
    pub resolve: &'a dyn Fn(&Path) -> Result<PathBuf, String>,
}

impl Key<'_> {
    /// Returns a key of this section.
    #[must_use]
    pub fn child(&self, name: &str) -> Self {
        let name = if self.name.is_empty() { name.to_owned() } else { format!("{}.{name}", self.name) };
        Self { name, resolve: self.resolve }
    }

    /// Returns the error for a value of this key that breaks a rule.
    pub fn invalid(&self, value: impl Display, rule: impl Display) -> InvalidSetting {
        InvalidSetting::new(&self.name, value, rule)
    }
}

/// An invalid value. The message begins with the key.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSetting(pub String);

impl InvalidSetting {
    /// Returns the error for a value that breaks a rule.
    pub fn new(key: &str, value: impl Display, rule: impl Display) -> Self {
        Self(format!("{key} = {value}: {rule}"))
    }
}

/// Implements [`Setting`] in one of three ways:
///
/// - `[GENERICS] TYPE as FORM: WRITTEN, READ, WRITE` takes the two conversions, and optionally a [`Shape`].
/// - `from SECTION => TYPE` reads a section, whose method `convert` returns the value. The section has the defaults.
/// - `plain TYPE, ...` takes values as they are written.
#[macro_export]
macro_rules! setting {
    (
        [$($generics:tt)*] $type:ty as $form:ty: $written:ty,
        |$from:ident, $key:pat_param| $read:expr, |$value:pat_param| $write:expr $(, $shape:expr)?
    ) => {
        impl<$($generics)*> $crate::settings::Setting<$form> for $type {
            type Written = $written;

            $(const SHAPE: $crate::settings::Shape = $shape;)?

            fn read(
                $from: &$written,
                $key: &$crate::settings::Key<'_>,
            ) -> Result<Self, $crate::settings::InvalidSetting> {
                $read
            }

            fn write(&self) -> $written {
                let $value = self;
                $write
            }
        }
    };
    (from $section:ty => $type:ty) => {
        $crate::setting!([] $type as $section: <$section as $crate::settings::Setting>::Written,
            |written, key| <$section as $crate::settings::Setting>::read(written, key)?.convert(),
            |_| <$section as $crate::settings::Setting>::write(&Default::default()),
            <$section as $crate::settings::Setting>::SHAPE);
    };
    (plain $($type:ty),+) => {$(
        $crate::setting!([] $type as $crate::settings::Plain: Self,
            |written, _| Ok(Self::clone(written)),
            |value| Self::clone(value));
    )+};
}

setting!(plain bool, u32, u64, usize, String, SocketAddr);

setting!([] Secret as Plain: Self, |secret, _| Ok(secret.clone()), |secret| secret.clone(), Shape::Secret);

setting!([] Duration as Plain: DurationValue, |written, _| Ok(written.0), |duration| DurationValue(*duration));

setting!([] u64 as Size: Size, |size, _| Ok(size.0), |bytes| Size(*bytes));

setting!([] Option<u64> as Size: Option<Size>, |size, _| Ok(size.map(|size| size.0)), |bytes| bytes.map(Size));

setting!([] usize as Size: Size,
    |size, key| usize::try_from(size.0).map_err(|_| key.invalid(size, "is more than this machine can address")),
    |bytes| Size(*bytes as u64));

setting!([] PathBuf as Plain: Self,
    |path, key| (key.resolve)(path).map_err(|rule| key.invalid(format!("{path:?}"), rule)),
    |path| path.clone(),
    Shape::Path);

setting!([T: FromStr<Err: Display> + Display] T as Text: String,
    |text, key| text.parse::<T>().map_err(|rule| key.invalid(format!("{text:?}"), rule)),
    |value| value.to_string());

setting!([T: Setting<Text>] Vec<T> as Texts: Vec<T::Written>,
    |list, key| list.iter().map(|item| <T as Setting<Text>>::read(item, key)).collect(),
    |list| list.iter().map(<T as Setting<Text>>::write).collect());

setting!([T: Setting<Texts>] Option<T> as Texts: Option<T::Written>,
    |option, key| option.as_ref().map(|list| <T as Setting<Texts>>::read(list, key)).transpose(),
    |option| option.as_ref().map(<T as Setting<Texts>>::write));

setting!([T: Setting] Vec<T> as Plain: Vec<T::Written>,
    |list, key| list.iter().map(|item| <T as Setting>::read(item, key)).collect(),
    |list| list.iter().map(<T as Setting>::write).collect(),
    T::SHAPE);

setting!([T: Setting] Option<T> as Plain: Option<T::Written>,
    |option, key| option.as_ref().map(|item| <T as Setting>::read(item, key)).transpose(),
    |option| option.as_ref().map(<T as Setting>::write),
    T::SHAPE);
