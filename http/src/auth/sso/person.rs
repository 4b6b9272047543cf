//! The person that an ID token describes.

use std::collections::BTreeSet;

use muster_control::{ShortText, UserName};
use serde_json::{Map, Value};

/// Largest length of the value of a claim in a message, in bytes.
const MAX_VALUE: usize = 400;

/// A person that the provider has authenticated.
#[derive(Clone, Debug)]
pub(crate) struct Person {
    /// Issuer and `sub`. Only they identify a person (OpenID Connect Core 1.0, section 5.7).
    pub(crate) subject: ShortText,
    /// Name for the user, if this is the first login.
    pub(crate) name: UserName,
    /// All claims of the token. They are the authorization context for the role mapping.
    pub(crate) claims: Map<String, Value>,
}

impl Person {
    /// Reads the claims of a verified ID token. Of a list of names, the first one counts.
    ///
    /// # Errors
    /// With the reason, if the token has no usable name.
    pub(super) fn of(
        claims: Map<String, Value>,
        issuer: &str,
        user_claim: &str,
        allow_unverified_email: bool,
    ) -> Result<Self, String> {
        let text = |claim: &str| {
            let value = claims.get(claim)?;
            value.get(0).unwrap_or(value).as_str().filter(|text| !text.is_empty())
        };
        let subject = text("sub").and_then(|sub| format!("{issuer} {sub}").parse().ok());
        let subject = subject.ok_or("the claim 'sub' is empty or too long")?;
        let name = text(user_claim).ok_or_else(|| {
            let names = claim_names(&claims);
            format!("it has no text in the claim '{user_claim}'. Set api.oidc.user_claim to one of {names}")
        })?;
        let name = UserName::of_person(name);
        let is_unverified = claims.get("email_verified").is_some_and(|flag| *flag == false || *flag == "false");
        if user_claim == "email" && is_unverified && !allow_unverified_email {
            return Err("the provider has not verified the address in the claim 'email'. If people cannot change \
                        their address there, set api.oidc.allow_unverified_email"
                .to_owned());
        }
        Ok(Self { subject, name, claims })
    }

    /// Checks that the provider has not replaced a claim that the mappings use by a reference (OpenID Connect Core 1.0,
    /// section 5.6.2). Without the claim, a `NOT` would match, and a role that denies something would be missed.
    ///
    /// # Errors
    /// With the reason.
    pub(crate) fn check_claims(&self, keys: &BTreeSet<String>) -> Result<(), String> {
        // A key can also be a regular expression.
        let is_used = |name: &str| keys.iter().any(|key| key == name || key.starts_with("r'"));
        let mut omitted = self.claims.get("_claim_names").and_then(Value::as_object).into_iter().flat_map(Map::keys);
        match omitted.find(|name| is_used(name) && !self.claims.contains_key(name.as_str())) {
            None => Ok(()),
            Some(name) => Err(format!(
                "your roles are unknown, because a role mapping uses the claim '{name}'. The provider has sent a reference \
                 in its place, as Entra ID does for more than 200 groups. Map roles of the application instead, which are \
                 in the claim 'roles'"
            )),
        }
    }

    /// Returns why no mapping may have matched: the values of the claims whose names are among the keys of the mappings.
    pub(crate) fn describe_claims(&self, keys: &BTreeSet<String>) -> String {
        let mut sentences = Vec::new();
        // `FIND` also matches the fields within a claim.
        let used = self.claims.iter().filter(|(name, value)| keys.contains(*name) || has_key(value, keys));
        sentences.extend(used.map(|(name, value)| {
            let value = value.to_string();
            let (shown, rest) = value.split_at(value.floor_char_boundary(MAX_VALUE));
            format!("The claim '{name}' is {shown}{}", if rest.is_empty() { "" } else { " (cut)" })
        }));
        sentences.push(format!("The ID token has the claims {}", claim_names(&self.claims)));
        sentences.join(". ")
    }
}

fn has_key(value: &Value, keys: &BTreeSet<String>) -> bool {
    match value {
        Value::Object(fields) => fields.iter().any(|(key, value)| keys.contains(key) || has_key(value, keys)),
        Value::Array(items) => items.iter().any(|item| has_key(item, keys)),
        _ => false,
    }
}

fn claim_names(claims: &Map<String, Value>) -> String {
    claims.keys().map(String::as_str).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn person(claims: &Value) -> Result<Person, String> {
        Person::of(claims.as_object().unwrap().clone(), "https://a", "email", false)
    }

    #[test]
    fn description_has_only_the_values_that_mappings_use() {
        let claims = json!({"sub": "1", "email": "private", "groups": "ä".repeat(999), "realm": {"roles": ["a"]}});
        let text = person(&claims).unwrap().describe_claims(&["roles", "groups"].map(str::to_owned).into());
        assert!(
            text.contains(r#"ä (cut). The claim 'realm' is {"roles":["a"]}"#) && !text.contains("private"),
            "{text}"
        );
    }

    #[test]
    fn omitted_claim_refuses_the_login_if_a_mapping_uses_it() {
        let claims = json!({"sub": "1", "email": "ann", "roles": ["soc"], "_claim_names": {"groups": "src1"}});
        let check = |key: &str| person(&claims).unwrap().check_claims(&["NOT", "MATCH", key].map(str::to_owned).into());
        assert!(check("groups").unwrap_err().contains("uses the claim 'groups'"));
        assert!(check("r'^group'").is_err());
        assert_eq!(check("roles"), Ok(()));
    }

    #[test]
    fn name_of_a_person_comes_from_the_user_claim() {
        let found = person(&json!({"sub": "1", "email": "zoë@example.com"})).unwrap();
        assert_eq!((found.name.as_str(), found.subject.as_str()), ("sso/zoë@example.com", "https://a 1"));
        for (claims, reason) in [
            (json!({"sub": "1", "upn": "a"}), "to one of sub, upn"),
            (json!({"sub": "1", "email": ""}), "no text"),
            (json!({"sub": "1", "email": "a", "email_verified": false}), "not verified"),
            (json!({"sub": "", "email": "a"}), "'sub'"),
        ] {
            let error = person(&claims).unwrap_err();
            assert!(error.contains(reason), "{claims}: {error}");
        }
    }
}
