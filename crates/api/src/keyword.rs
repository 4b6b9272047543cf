//! Keywords in responses.

/// Declares an enum of keywords. A later node can send a keyword that this version does not know. It becomes the variant
/// `Other`, so a client can still print it. The schema lists the known keywords.
macro_rules! keywords {
    ($(#[doc = $comment:literal])+ $name:ident { $($(#[$doc:meta])+ $variant:ident = $keyword:literal,)+ }) => {
        $(#[doc = $comment])+
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name {
            $($(#[$doc])+ $variant,)+
            /// Keyword of a later version.
            Other(String),
        }

        impl $name {
            /// Returns the keyword.
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $keyword,)+
                    Self::Other(keyword) => keyword,
                }
            }
        }

        impl From<&str> for $name {
            fn from(keyword: &str) -> Self {
                match keyword {
                    $($keyword => Self::$variant,)+
                    _ => Self::Other(keyword.to_owned()),
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                <String as serde::Deserialize>::deserialize(deserializer).map(|keyword| Self::from(keyword.as_str()))
            }
        }

        impl schemars::JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!({"type": "string", "enum": [$($keyword),+]})
            }
        }
    };
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::ruleset::LoadState;

    #[test]
    fn an_unknown_keyword_keeps_its_text() {
        for (keyword, state) in [("down", LoadState::Down), ("later", LoadState::Other("later".to_owned()))] {
            assert_eq!(serde_json::from_value::<LoadState>(json!(keyword)).unwrap(), state);
            assert_eq!(json!(state), keyword);
        }
    }
}
