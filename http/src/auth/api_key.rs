//! API keys as bearer tokens: their text, and the reports of their use.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use muster_control::{ApiKey, ApiKeyChange, ApiKeyHash, ApiKeyId, Change, ChangeId, Millis, Security};
use muster_raft::Replica;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

/// Beginning of every API key. Scanners for leaked secrets can search for it, and no JWT has it.
const PREFIX: &str = "muster_";

/// Time after a recorded use in which further uses of a key are not recorded: 10 minutes.
const USE_INTERVAL: Millis = Millis::from_secs(600);

/// Timeout for the report of a use, and shortest interval between two reports of this node about one key.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// An API key as clients send it: `muster_ID_SECRET`. It has no `Debug`, so it cannot reach a log by accident.
pub(crate) struct ApiKeyToken {
    pub(crate) id: ApiKeyId,
    secret: [u8; 32],
}

impl ApiKeyToken {
    /// Returns a token with a random id and a random secret.
    pub(crate) fn generate() -> Self {
        Self { id: ApiKeyId::new(rand::random()), secret: rand::random() }
    }

    /// Parses a bearer token. Returns `None` if it does not have the form of an API key.
    pub(crate) fn parse(token: &str) -> Option<Self> {
        let (id, digits) = token.strip_prefix(PREFIX)?.split_once('_')?;
        let mut secret = [0; 32];
        hex::decode_to_slice(digits, &mut secret).ok()?;
        Some(Self { id: id.parse().ok()?, secret })
    }

    /// Returns the text with the secret.
    pub(crate) fn reveal(&self) -> String {
        format!("{PREFIX}{}_{}", self.id, hex::encode(self.secret))
    }

    /// Returns what the cluster stores of the secret.
    pub(crate) fn hash(&self) -> ApiKeyHash {
        ApiKeyHash::of(&self.secret)
    }

    /// Returns the key with this id and secret. It may have expired. The comparison of hashes need not take constant
    /// time, because a part of a hash does not help to find the secret.
    pub(crate) fn find<'a>(&self, security: &'a Security) -> Option<&'a ApiKey> {
        security.api_key(self.id).filter(|key| key.hash == self.hash())
    }
}

/// Reports uses of API keys to the log. A request neither waits for the report, nor fails because of it.
#[derive(Default)]
pub(crate) struct KeyUses {
    /// Keys whose use this node has reported within [`REPORT_TIMEOUT`].
    reported: Arc<Mutex<HashSet<ApiKeyId>>>,
}

impl KeyUses {
    /// Reports a use, unless the state has a recent one. If the report fails, a later use repeats it.
    pub(crate) fn report(&self, key: &ApiKey, replica: &Replica, stopping: &CancellationToken) {
        let id = key.label.id;
        let is_recent = key.last_used_at.is_some_and(|at| replica.now().since(at) < USE_INTERVAL);
        if is_recent || !self.reported.lock().unwrap_or_else(PoisonError::into_inner).insert(id) {
            return;
        }
        let (replica, reported) = (replica.clone(), Arc::clone(&self.reported));
        tokio::spawn(stopping.clone().run_until_cancelled_owned(async move {
            let (change, deadline) = (Change::ApiKey(ApiKeyChange::Used(id)), Instant::now() + REPORT_TIMEOUT);
            if let Err(error) = replica.propose_as(ChangeId::new(rand::random()), change, deadline).await {
                tracing::debug!(%error, api_key = %id, "use of an API key not recorded");
            }
            sleep_until(deadline).await;
            reported.lock().unwrap_or_else(PoisonError::into_inner).remove(&id);
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_api_key_is_parsed() {
        let token = ApiKeyToken::generate();
        let text = token.reveal();
        assert!(ApiKeyToken::parse(&text).is_some_and(|read| (read.id, read.hash()) == (token.id, token.hash())));
        for damaged in [&text[1..], &text[..text.len() - 2], &format!("{text}00"), &text.replace('_', "-"), PREFIX] {
            assert!(ApiKeyToken::parse(damaged).is_none(), "{damaged}");
        }
    }
}
