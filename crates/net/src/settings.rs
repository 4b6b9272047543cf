//! Sections of the configuration file. [`section!`](crate::section) declares each key once, in the crate that uses it.

mod declaration;
pub mod duration;
mod rules;
mod secret;
mod unit;
mod value;

pub use declaration::{Declaration, Shape, Sharing};
pub use rules::{at_least, at_most, not_empty, positive};
pub use secret::Secret;
pub use unit::{DurationValue, Size};
pub use value::{InvalidSetting, Key, Plain, Setting, Text, Texts};

/// Declares a section: a struct that implements [`Setting`], and [`Default`] unless a key is required.
///
/// ```text
/// section! {
///     pub struct Example {
///         name: String;                                                   // a required key
///         timeout: Duration = Duration::from_secs(10) => positive;        // a default and a rule
///         #[key = "cache"]                                                // its name in the file
///         cache_bytes: usize as Size = 64 << 20 => at_least(Size::MIB);   // its form in the file
///         #[omit_if = "Vec::is_empty"]                                    // from the effective configuration
///         hooks: Vec<Hook> = Vec::new();
///         #[sharing = Local]                                              // default: equal on all hosts
///         socket: Option<PathBuf> = None;
///     }
///     without keys {
///         settle: Duration = Duration::from_secs(15);                     // a field that the file cannot set
///     }
/// }
/// ```
///
/// A rule is a function of the value as it is written, and of its [`Key`]. Unknown keys are errors.
#[macro_export]
macro_rules! section {
    (
        $(#[$meta:meta])*
        $vis:vis struct $name:ident {$(
            $(#[doc = $doc:literal])* $(#[key = $key:literal])? $(#[omit_if = $omit_if:literal])?
            $(#[sharing = $sharing:ident])?
            $field:ident: $type:ty $(as $form:ty)? $(= $default:expr)? $(=> $($rule:expr),+)?;
        )*}
        $(without keys {$( $(#[doc = $other_doc:literal])* $other:ident: $other_type:ty = $value:expr; )*})?
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug)]
        $vis struct $name {
            $( $(#[doc = $doc])* $vis $field: $type, )*
            $($( $(#[doc = $other_doc])* $vis $other: $other_type, )*)?
        }

        $crate::section!(@default $name $($field [$($default)?])* $($($other [$value])*)?);

        const _: () = {
            /// The keys that the file has.
            #[derive(serde::Deserialize)]
            #[serde(deny_unknown_fields, expecting = "a table")]
            struct Given {$(
                $(#[serde(rename = $key)])?
                $field: Option<<$type as $crate::settings::Setting<$($form)?>>::Written>,
            )*}

            /// All keys, with defaults for those that the file lacks.
            #[derive(Clone, Debug, serde::Serialize)]
            $vis struct Written {$(
                $(#[serde(rename = $key)])? $(#[serde(skip_serializing_if = $omit_if)])?
                $field: <$type as $crate::settings::Setting<$($form)?>>::Written,
            )*}

            impl<'de> serde::Deserialize<'de> for Written {
                fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                    let given = <Given as serde::Deserialize>::deserialize(deserializer)?;
                    Ok(Self {$($field: {
                        let default: Option<$type> = None$(.or(Some($default)))?;
                        let default = default.as_ref().map(<$type as $crate::settings::Setting<$($form)?>>::write);
                        let name = [$($key,)? stringify!($field)][0];
                        given.$field.or(default).ok_or_else(|| <D::Error as serde::de::Error>::missing_field(name))?
                    },)*})
                }
            }

            impl $crate::settings::Setting for $name {
                type Written = Written;

                const SHAPE: $crate::settings::Shape = $crate::settings::Shape::Section(&[$(
                    $crate::settings::Declaration {
                        key: [$($key,)? stringify!($field)][0],
                        shape: <$type as $crate::settings::Setting<$($form)?>>::SHAPE,
                        sharing: [$($crate::settings::Sharing::$sharing,)? $crate::settings::Sharing::Equal][0],
                    },
                )*]);

                fn read(
                    written: &Written,
                    section: &$crate::settings::Key<'_>,
                ) -> Result<Self, $crate::settings::InvalidSetting> {
                    Ok(Self {
                        $($field: {
                            let key = section.child([$($key,)? stringify!($field)][0]);
                            $($( $rule(&written.$field, &key)?; )+)?
                            <$type as $crate::settings::Setting<$($form)?>>::read(&written.$field, &key)?
                        },)*
                        $($( $other: $value, )*)?
                    })
                }

                fn write(&self) -> Written {
                    Written {$( $field: <$type as $crate::settings::Setting<$($form)?>>::write(&self.$field), )*}
                }
            }
        };
    };
    (@default $name:ident $($field:ident [$default:expr])*) => {
        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $default,)* }
            }
        }
    };
    (@default $($with_required_keys:tt)*) => {};
}
