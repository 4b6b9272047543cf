//! The stored form of a [`CommandHead`]: one record with the fields of all kinds. Snapshots and state hashes depend on it.

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::base::{CommandId, LogIndex, Selector, Shared, Timestamp, UserName};
use crate::command::{
    ActiveResponse, Canaries, CommandHead, CommandKind, Configuration, Payload, Rollout, RolloutState,
    TriggeredResponse, Upgrade,
};

#[derive(Encode, Decode)]
struct StoredHead {
    #[n(0)]
    id: CommandId,
    #[n(1)]
    kind: CommandKind,
    #[n(2)]
    selector: Shared<Selector>,
    #[n(3)]
    issuer: Option<UserName>,
    #[n(4)]
    issued_at: Timestamp,
    #[n(5)]
    send_before: Timestamp,
    #[n(6)]
    revision: LogIndex,
    #[n(7)]
    active_response: Option<Shared<ActiveResponse>>,
    #[n(8)]
    rollout: Option<Rollout>,
    #[cbor(n(9), default)]
    state: RolloutState,
    #[cbor(n(10), default)]
    listed: u32,
    #[n(11)]
    upgrade: Option<Shared<Upgrade>>,
    #[n(12)]
    first_task: Option<u64>,
    #[n(13)]
    triggered: Option<Shared<TriggeredResponse>>,
    #[n(14)]
    configuration: Option<Shared<Configuration>>,
    #[n(15)]
    cancelled_by: Option<UserName>,
    #[n(16)]
    canaries: Option<Shared<Canaries>>,
    #[n(17)]
    response_bytes: Option<usize>,
    #[n(18)]
    skipped: Option<u32>,
}

impl StoredHead {
    /// Returns `None` if a field is missing that the kind needs.
    fn payload(&self) -> Option<Payload> {
        let canaries = self.canaries.clone();
        Some(match (self.kind, self.triggered.clone()) {
            (CommandKind::Restart, _) => Payload::Restart,
            (CommandKind::Reconnect, _) => Payload::Reconnect,
            (CommandKind::ActiveResponse, None) => {
                Payload::ActiveResponse { program: self.active_response.clone()?, bytes: self.response_bytes }
            }
            (CommandKind::ActiveResponse, Some(response)) => {
                Payload::Triggered { program: self.active_response.clone()?, response }
            }
            (CommandKind::Upgrade, _) => {
                Payload::Upgrade { package: self.upgrade.clone()?, first_task: self.first_task?, canaries }
            }
            (CommandKind::Configuration, _) => {
                Payload::Configuration { version: self.configuration.clone()?, canaries }
            }
        })
    }
}

impl<C> Encode<C> for CommandHead {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, ctx: &mut C) -> Result<(), encode::Error<W::Error>> {
        let Self {
            payload,
            id,
            selector,
            issuer,
            issued_at,
            send_before,
            revision,
            rollout,
            state,
            listed,
            cancelled_by,
            skipped,
        } = self.clone();
        let canaries = match payload {
            Payload::Upgrade { canaries, .. } | Payload::Configuration { canaries, .. } => canaries,
            _ => None,
        };
        let stored = StoredHead {
            id,
            selector,
            issuer,
            issued_at,
            send_before,
            revision,
            rollout,
            state,
            listed,
            cancelled_by,
            canaries,
            kind: self.kind(),
            skipped: (skipped > 0).then_some(skipped),
            active_response: self.active_response().cloned(),
            response_bytes: self.response_bytes(),
            triggered: self.triggered().cloned(),
            upgrade: self.shared_upgrade(),
            first_task: self.first_task(),
            configuration: self.configuration().cloned(),
        };
        stored.encode(e, ctx)
    }
}

impl<'b, C> Decode<'b, C> for CommandHead {
    fn decode(d: &mut Decoder<'b>, ctx: &mut C) -> Result<Self, decode::Error> {
        let stored = StoredHead::decode(d, ctx)?;
        let payload = stored.payload().ok_or_else(|| decode::Error::message("a command lacks the data of its kind"))?;
        let StoredHead {
            id,
            selector,
            issuer,
            issued_at,
            send_before,
            revision,
            rollout,
            state,
            listed,
            cancelled_by,
            ..
        } = stored;
        Ok(Self {
            payload,
            id,
            selector,
            issuer,
            issued_at,
            send_before,
            revision,
            rollout,
            state,
            listed,
            cancelled_by,
            skipped: stored.skipped.unwrap_or(0),
        })
    }
}
