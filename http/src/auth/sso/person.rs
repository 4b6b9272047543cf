//! The person that an ID token describes.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_control::{ShortText, UserName};
use serde_json::{Map, Value};

use crate::config::OidcConfig;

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
    /// Reads an ID token that was verified.
    ///
    /// # Errors
    /// With the reason, if the token has no usable name.
    pub(super) fn of(token: &str, config: &OidcConfig) -> Result<Self, String> {
        let payload = token.split('.').nth(1).and_then(|payload| URL_SAFE_NO_PAD.decode(payload).ok());
        let claims = payload.and_then(|payload| serde_json::from_slice(&payload).ok());
        Self::with_claims(claims.ok_or("its claims are not a JSON object")?, &config.issuer, &config.user_claim)
    }

    fn with_claims(claims: Map<String, Value>, issuer: &str, user_claim: &str) -> Result<Self, String> {
        let text = |claim: &str| claims.get(claim).and_then(Value::as_str).filter(|text| !text.is_empty());
        let subject = text("sub").and_then(|sub| format!("{issuer} {sub}").parse().ok());
        let subject = subject.ok_or("the claim 'sub' is empty or too long")?;
        let name = text(user_claim).ok_or_else(|| {
            let names = claim_names(&claims);
            format!("it has no text in the claim '{user_claim}'. Set api.oidc.user_claim to one of {names}")
        })?;
        let name = UserName::of_sso(name).ok_or_else(|| {
            format!("the claim '{user_claim}' (api.oidc.user_claim) must have at most 60 bytes, without spaces or ':'")
        })?;
        let is_unverified = claims.get("email_verified").is_some_and(|flag| *flag == false || *flag == "false");
        if user_claim == "email" && is_unverified {
            return Err("the provider has not verified the address in the claim 'email'".to_owned());
        }
        Ok(Self { subject, name, claims })
    }

    /// Returns the names of the claims, for an error message.
    pub(crate) fn claim_names(&self) -> String {
        claim_names(&self.claims)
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
        Person::with_claims(claims.as_object().unwrap().clone(), "https://a", "email")
    }

    #[test]
    fn name_of_a_person_comes_from_the_user_claim() {
        let found = person(&json!({"sub": "1", "email": "zoë@example.com"})).unwrap();
        assert_eq!((found.name.as_str(), found.subject.as_str()), ("sso/zoë@example.com", "https://a 1"));
        for (claims, reason) in [
            (json!({"sub": "1", "upn": "a"}), "to one of sub, upn"),
            (json!({"sub": "1", "email": ""}), "no text"),
            (json!({"sub": "1", "email": "a b"}), "without spaces"),
            (json!({"sub": "1", "email": "a".repeat(61)}), "at most 60 bytes"),
            (json!({"sub": "1", "email": "a", "email_verified": false}), "not verified"),
            (json!({"sub": "", "email": "a"}), "'sub'"),
        ] {
            let error = person(&claims).unwrap_err();
            assert!(error.contains(reason), "{claims}: {error}");
        }
    }
}
