//! Renewal of tokens, so that a login can last longer than one token.

use std::time::Duration;

use muster_control::Control;

use super::{Claims, Tokens};
use crate::response::problem::Problem;

/// Time after a login until which its tokens can be renewed, in seconds: 12 h.
const LOGIN_LIFETIME: u64 = 12 * 3_600;

impl Tokens {
    /// Issues a token for the same user and roles as a valid one. `now` is the cluster clock, in seconds.
    ///
    /// A revocation ends all tokens that were issued before it, renewed ones too. The roles of a `run_as` login come from
    /// an authorization context that may have changed since, so such a login is not renewed.
    ///
    /// # Errors
    /// If the login is too old or a `run_as` login, or if the cluster has no signing key.
    pub(crate) fn renew(&self, control: &Control, claims: &Claims, now: u64) -> Result<String, Problem> {
        if claims.api_key.is_some() {
            return Err(Problem::not_renewable("an API key cannot be renewed, or exchanged for a token"));
        }
        if claims.run_as {
            return Err(Problem::not_renewable("a run_as login cannot be renewed: log in again"));
        }
        check_age(claims, now, LOGIN_LIFETIME, "the login is older than 12 h: log in again")?;
        self.extend(control, claims.clone(), now)
    }

    /// Like [`Tokens::renew`], for single sign-on. `ask_provider` gets the refresh token, and returns the next one if the
    /// person still has the roles of the login.
    ///
    /// A token in the first tenth of its lifetime keeps its end. The command line renews before each command, and
    /// commands that run together must not use up the same refresh token.
    ///
    /// # Errors
    /// If the login is older than `lifetime`, if the provider does not confirm it, or if the cluster has no signing key.
    pub(crate) async fn renew_sso<F: Future<Output = Result<String, Problem>>>(
        &self,
        control: &Control,
        claims: &Claims,
        now: u64,
        lifetime: Duration,
        ask_provider: impl FnOnce(String) -> F,
    ) -> Result<String, Problem> {
        check_age(claims, now, lifetime.as_secs(), "the login is older than api.oidc.login_lifetime: log in again")?;
        if now.saturating_sub(claims.nbf) < self.lifetime(control.security()) / 10 {
            return self.sign(control, claims);
        }
        let keys = self.keys(control)?;
        let refresh_token = claims.sso_refresh.as_deref().and_then(|sealed| keys.open(sealed)).ok_or_else(|| {
            Problem::not_renewable(
                "log in again: this login has no refresh token. If a new login has none either, add offline_access to \
                 api.oidc.scopes",
            )
        })?;
        let next = ask_provider(refresh_token).await?;
        self.extend(control, Claims { sso_refresh: Some(keys.seal(&next)?), ..claims.clone() }, now)
    }

    fn extend(&self, control: &Control, claims: Claims, now: u64) -> Result<String, Problem> {
        // A token can be valid from a later second than now, right after a revocation.
        let nbf = now.max(claims.nbf);
        let exp = nbf.saturating_add(self.lifetime(control.security()));
        self.sign(control, &Claims { nbf, exp, auth_time: claims.auth_time.or(Some(claims.nbf)), ..claims })
    }
}

fn check_age(claims: &Claims, now: u64, lifetime: u64, too_old: &'static str) -> Result<(), Problem> {
    let age = now.saturating_sub(claims.auth_time.unwrap_or(claims.nbf));
    if age < lifetime { Ok(()) } else { Err(Problem::not_renewable(too_old)) }
}

#[cfg(test)]
mod tests {
    use muster_control::{
        Change, ChangeId, Entry, FeatureLevel, InitializeCluster, NewUser, RoleId, ShortText, Timestamp,
    };
    use serde_json::Map;

    use super::*;
    use crate::auth::token::{RunAs, generate_signing_key};

    /// Returns an initialized cluster with one user.
    fn state() -> Control {
        let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
        let user = NewUser { name: "wazuh".parse().unwrap(), password_hash: ShortText::truncated("") };
        let change = Change::InitializeCluster(InitializeCluster {
            users: vec![user],
            signing_key: generate_signing_key().unwrap(),
        });
        let timestamp = Timestamp::from_secs(1);
        let (index, change_id) = (control.index().next(), ChangeId::new([1; 16]));
        control.apply(&Entry { index, timestamp, change_id, fingerprint: 0, change });
        control
    }

    #[test]
    fn a_login_can_be_renewed_for_twelve_hours_and_keeps_its_roles() {
        let (tokens, control) = (Tokens::new(Duration::from_secs(900)), state());
        let user = control.users().next().unwrap();
        let first = tokens.issue(&control, user, None, 1_000).unwrap();
        let mut claims = tokens.verify(&control, &first, 1_000).unwrap();
        let mut now = 1_000;
        while now + 600 < 1_000 + LOGIN_LIFETIME {
            now += 600;
            let renewed = tokens.renew(&control, &claims, now).unwrap();
            claims = tokens.verify(&control, &renewed, now).unwrap();
            assert!(tokens.admit(&claims, &control).is_ok());
            assert_eq!((claims.nbf, claims.exp, &*claims.sub), (now, now + 900, "wazuh"));
        }
        assert!(tokens.renew(&control, &claims, 1_000 + LOGIN_LIFETIME).is_err());
    }

    #[tokio::test]
    async fn single_sign_on_is_extended_only_by_the_provider() {
        let (tokens, control) = (Tokens::new(Duration::from_secs(900)), state());
        let log_in = |refresh_token: Option<&str>| {
            let run_as = RunAs::new(vec![], Map::new()).with_refresh_token(refresh_token.map(str::to_owned));
            let token = tokens.issue(&control, control.users().next().unwrap(), Some(run_as), 1_000).unwrap();
            tokens.verify(&control, &token, 1_000).unwrap()
        };
        // The provider accepts only this refresh token, and replaces it.
        let renew = async |claims: &Claims, now: u64, valid: &'static str| {
            let provider = |token: String| {
                std::future::ready(if token == valid { Ok(token + "+") } else { Err(Problem::forbidden("disabled")) })
            };
            let token = tokens.renew_sso(&control, claims, now, Duration::from_secs(9_000), provider).await.ok()?;
            tokens.verify(&control, &token, now).ok()
        };
        let first = log_in(Some("refresh token"));
        assert!(!format!("{first:?}").contains("refresh token"));
        assert_eq!(renew(&first, 1_089, "").await.unwrap().exp, 1_900);
        assert!(renew(&first, 1_090, "").await.is_none());
        let second = renew(&first, 1_600, "refresh token").await.unwrap();
        assert_eq!(renew(&second, 2_200, "refresh token+").await.unwrap().exp, 3_100);
        assert!(renew(&log_in(None), 1_600, "").await.is_none());
    }

    #[test]
    fn roles_of_an_authorization_context_are_not_renewed() {
        let (tokens, control) = (Tokens::new(Duration::from_secs(900)), state());
        let user = control.users().next().unwrap();
        let run_as = RunAs::new(vec![RoleId::new(1)], Map::new());
        let token = tokens.issue(&control, user, Some(run_as), 1_000).unwrap();
        let claims = tokens.verify(&control, &token, 1_000).unwrap();
        assert!(tokens.renew(&control, &claims, 1_000).is_err());
    }
}
