//! Login of muster at the upstream manager. All requests share one token, which is renewed before it expires.

use std::time::Duration;

use axum::http::{HeaderValue, StatusCode};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use reqwest::{Client, Response, Url};
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{UpstreamRequestError, before_it_was_sent};

/// Longest token that is read.
const MAX_TOKEN_BYTES: usize = 64 << 10;

/// Delay before muster repeats a rejected login. Wazuh blocks an address after 50 failed logins within five minutes.
const AFTER_A_REFUSAL: Duration = Duration::from_secs(30);

/// The token is renewed when this fraction of its lifetime remains: 1/10.
const LEFT: u32 = 10;

/// Logs in when a token is needed.
pub(super) struct Login {
    user: String,
    password: String,
    /// Locked during a login, so that all requests wait for the same token.
    known: Mutex<Known>,
}

/// Result of the last login.
enum Known {
    Nothing,
    Token { token: HeaderValue, renew_at: Option<Instant> },
    Refused { until: Instant },
}

impl Login {
    pub(super) fn new(user: &str, password: &str) -> Self {
        Self { user: user.to_owned(), password: password.to_owned(), known: Mutex::new(Known::Nothing) }
    }

    /// Returns a token. `refused` is a token that the manager rejected; it is not returned again.
    pub(super) async fn token(
        &self,
        client: &Client,
        url: &Url,
        refused: Option<&HeaderValue>,
    ) -> Result<HeaderValue, UpstreamRequestError> {
        let mut known = self.known.lock().await;
        match &*known {
            Known::Token { token, renew_at }
                if Some(token) != refused && renew_at.is_none_or(|renew_at| Instant::now() < renew_at) =>
            {
                return Ok(token.clone());
            }
            Known::Refused { until } if Instant::now() < *until => return Err(UpstreamRequestError::LoginRefused),
            Known::Nothing | Known::Token { .. } | Known::Refused { .. } => {}
        }
        let start = Instant::now();
        let request = client.post(url.clone()).basic_auth(&self.user, Some(&self.password));
        let response =
            request.send().await.map_err(|error| before_it_was_sent(error).unwrap_or(UpstreamRequestError::Silent))?;
        match response.status() {
            StatusCode::OK => {}
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                *known = Known::Refused { until: Instant::now() + AFTER_A_REFUSAL };
                return Err(UpstreamRequestError::LoginRefused);
            }
            _ => return Err(UpstreamRequestError::Unfit),
        }
        let text = read(response).await?;
        let mut token =
            HeaderValue::from_str(&format!("Bearer {}", text.trim())).map_err(|_| UpstreamRequestError::Unfit)?;
        token.set_sensitive(true);
        let renew_at = life(&text).map(|life| start + (life - life / LEFT));
        *known = Known::Token { token: token.clone(), renew_at };
        Ok(token)
    }
}

async fn read(mut response: Response) -> Result<String, UpstreamRequestError> {
    let mut text = Vec::new();
    while let Some(part) = response.chunk().await.map_err(|_| UpstreamRequestError::Silent)? {
        text.extend_from_slice(&part);
        if text.len() > MAX_TOKEN_BYTES {
            return Err(UpstreamRequestError::Unfit);
        }
    }
    String::from_utf8(text).map_err(|_| UpstreamRequestError::Unfit)
}

/// Returns the lifetime of a token, from its own claims: the clock of the manager may differ. A token without these
/// claims is used until the manager rejects it.
fn life(token: &str) -> Option<Duration> {
    #[derive(Deserialize)]
    struct Claims {
        nbf: u64,
        exp: u64,
    }
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: Claims = serde_json::from_slice(&claims).ok()?;
    claims.exp.checked_sub(claims.nbf).map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_lifetime_is_read_from_its_claims() {
        let token = |claims: &str| format!("head.{}.signature", URL_SAFE_NO_PAD.encode(claims));
        assert_eq!(life(&token(r#"{"iss":"wazuh","nbf":1000,"exp":1900}"#)), Some(Duration::from_secs(900)));
        for claims in [r#"{"exp":1900}"#, r#"{"nbf":2,"exp":1}"#, "x"] {
            assert_eq!(life(&token(claims)), None, "{claims}");
        }
        assert_eq!(life("no token"), None);
    }
}
