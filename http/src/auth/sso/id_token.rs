//! Verification of an ID token (OpenID Connect Core 1.0, section 3.1.3.7).
//!
//! `openidconnect` cannot read a token in which any standard claim has an unusual type, and providers send such claims.
//! So the signature is checked on the original text, and the library then checks a copy with only the claims that matter.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use openidconnect::core::{
    CoreIdToken, CoreIdTokenVerifier, CoreJsonWebKey, CoreJwsSigningAlgorithm, CoreProviderMetadata,
};
use openidconnect::{ClientId, JsonWebKey as _, JsonWebKeyId, JsonWebKeySet, JwsSigningAlgorithm as _, Nonce};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::transport::describe;

/// Claims that decide whether a token is valid.
const CHECKED: [&str; 6] = ["iss", "sub", "aud", "azp", "exp", "nonce"];

/// Reason why an ID token is invalid.
#[derive(Debug, thiserror::Error)]
pub(super) enum InvalidToken {
    /// Newer keys of the provider may give another result.
    #[error("Signature verification failed: {0}")]
    Signature(&'static str),
    #[error("{0}")]
    Content(String),
}

/// What a token must match, besides the issuer and the keys of the provider.
pub(super) struct Expected<'a> {
    pub(super) client_id: &'a str,
    pub(super) client_secret: Option<&'a str>,
    /// `None` for the response to a refresh token, which only the node has seen.
    pub(super) nonce: Option<&'a Nonce>,
}

#[derive(Deserialize)]
struct Header {
    alg: CoreJwsSigningAlgorithm,
    kid: Option<JsonWebKeyId>,
}

impl Expected<'_> {
    /// Returns all claims of a valid token.
    ///
    /// # Errors
    /// If its form, signature, issuer, audience, expiry or nonce is wrong.
    pub(super) fn verify(
        &self,
        token: &str,
        metadata: &CoreProviderMetadata,
    ) -> Result<Map<String, Value>, InvalidToken> {
        let [header, payload, signature] = token.split('.').collect::<Vec<_>>()[..] else {
            return Err(InvalidToken::Content(
                "it is not a signed JWT. Turn off its encryption at the provider".to_owned(),
            ));
        };
        let signed = format!("{header}.{payload}");
        self.check_signature(&parse(header)?, &signed, signature, metadata).map_err(InvalidToken::Signature)?;
        let claims = parse(payload)?;
        self.check_claims(header, &claims, metadata).map_err(InvalidToken::Content)?;
        Ok(claims)
    }

    fn check_signature(
        &self,
        Header { alg, kid }: &Header,
        signed: &str,
        signature: &str,
        metadata: &CoreProviderMetadata,
    ) -> Result<(), &'static str> {
        if *alg == CoreJwsSigningAlgorithm::None {
            return Err("the token is not signed");
        }
        if !metadata.id_token_signing_alg_values_supported().contains(alg) {
            return Err("the provider does not list this algorithm");
        }
        let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| "it is not base64url")?;
        // The library also checks that the type and the use of the key fit the algorithm.
        let matches = |key: &CoreJsonWebKey| key.verify_signature(alg, signed.as_bytes(), &signature).is_ok();
        let is_valid = if alg.uses_shared_secret() {
            self.client_secret.is_some_and(|secret| matches(&CoreJsonWebKey::new_symmetric(secret.into())))
        } else {
            metadata.jwks().keys().iter().filter(|key| kid.is_none() || key.key_id() == kid.as_ref()).any(matches)
        };
        if is_valid { Ok(()) } else { Err("no key of the provider matches") }
    }

    fn check_claims(
        &self,
        header: &str,
        claims: &Map<String, Value>,
        metadata: &CoreProviderMetadata,
    ) -> Result<(), String> {
        let mut checked = json!({"iat": 0}); // the library requires this claim, and ignores its value
        for (name, value) in CHECKED.into_iter().filter_map(|name| claims.get_key_value(name)) {
            checked[name] = value.clone();
        }
        let copy = format!("{header}.{}.", URL_SAFE_NO_PAD.encode(checked.to_string())).parse::<CoreIdToken>();
        let copy = copy.map_err(|error| format!("{} (check the claims {})", describe(&error), CHECKED.join(", ")))?;
        let client = ClientId::new(self.client_id.to_owned());
        let verifier =
            CoreIdTokenVerifier::new_public_client(client, metadata.issuer().clone(), JsonWebKeySet::default())
                .insecure_disable_signature_check()
                .set_other_audience_verifier_fn(|_| true);
        let claims = match self.nonce {
            Some(nonce) => copy.claims(&verifier, nonce),
            None => copy.claims(&verifier, |_: Option<&Nonce>| Ok::<(), String>(())),
        };
        let claims = claims.map_err(|error| describe(&error))?;
        // A token may have further audiences if it was issued to this client. The library does not check `azp`.
        let is_own = match claims.authorized_party() {
            Some(party) => party.as_str() == self.client_id,
            None => claims.audiences().len() == 1,
        };
        if is_own { Ok(()) } else { Err("Invalid audiences: `azp` does not name this client".to_owned()) }
    }
}

fn parse<T: DeserializeOwned>(part: &str) -> Result<T, InvalidToken> {
    let bytes = URL_SAFE_NO_PAD.decode(part).map_err(|error| InvalidToken::Content(describe(&error)))?;
    serde_json::from_slice(&bytes).map_err(|error| InvalidToken::Content(describe(&error)))
}

#[cfg(test)]
mod tests {
    use ring::hmac;

    use super::*;

    fn token(header: &Value, group: &str, secret: &str) -> String {
        let claims =
            json!({"iss": "https://a", "sub": "1", "aud": "muster", "exp": u32::MAX, "nonce": "n", "groups": group});
        let signed = [header, &claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), signed.as_bytes());
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    fn is_valid(token: &str, client_secret: Option<&str>, algorithm: &str) -> bool {
        let metadata = json!({
            "issuer": "https://a", "authorization_endpoint": "https://a/login", "jwks_uri": "https://a/keys",
            "response_types_supported": ["code"], "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": [algorithm],
        });
        let keys = JsonWebKeySet::new(vec![CoreJsonWebKey::new_symmetric("published".into())]);
        let metadata = serde_json::from_value::<CoreProviderMetadata>(metadata).unwrap().set_jwks(keys);
        let nonce = Nonce::new("n".to_owned());
        let expected = Expected { client_id: "muster", client_secret, nonce: Some(&nonce) };
        expected.verify(token, &metadata).is_ok()
    }

    #[test]
    fn signature_must_cover_all_claims_of_an_id_token() {
        let header = json!({"alg": "HS256"});
        let (good, other) = (token(&header, "soc", "secret"), token(&header, "admins", "secret"));
        assert!(is_valid(&good, Some("secret"), "HS256"));
        assert!(!is_valid(&token(&header, "soc", ""), None, "HS256"));
        for (token, listed) in [
            (format!("{}.{}", other.rsplit_once('.').unwrap().0, good.rsplit_once('.').unwrap().1), "HS256"),
            (format!("{good}.a.b"), "HS256"),
            (good, "RS256"),
            (token(&header, "soc", "published"), "HS256"),
            (token(&json!({"alg": "RS256"}), "soc", "published"), "RS256"),
            (token(&json!({"alg": "none"}), "soc", "secret"), "none"),
            (token(&json!({"alg": "HS256", "typ": "at+jwt"}), "soc", "secret"), "HS256"),
        ] {
            assert!(!is_valid(&token, Some("secret"), listed), "{token}");
        }
    }
}
