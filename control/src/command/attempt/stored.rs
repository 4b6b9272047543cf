//! The stored form of an [`Attempt`]: one record with the fields of all variants. Snapshots and state hashes depend on it.

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::base::{Epoch, LogIndex, MessageCounter, Timestamp};
use crate::command::{Arrivals, Attempt, EffectWindow, MessageFormat, Probe, Proof, ReplyWatch, RestartProof};

#[derive(Encode, Decode)]
struct StoredAttempt {
    #[n(0)]
    epoch: Epoch,
    #[n(1)]
    prove_by: Timestamp,
    #[n(2)]
    kept_alive: bool,
    #[n(3)]
    shutdown_seen: bool,
    #[n(4)]
    index: LogIndex,
    #[n(5)]
    was_heard: bool,
    #[n(6)]
    format: Option<MessageFormat>,
    #[n(7)]
    window: Option<EffectWindow>,
    #[n(8)]
    late_startup: Option<LogIndex>,
    #[cbor(n(9), default)]
    had_version: bool,
    #[n(10)]
    heard: Option<MessageCounter>,
    #[n(11)]
    survived_at: Option<LogIndex>,
    #[n(12)]
    undecided_at: Option<LogIndex>,
    #[n(13)]
    is_downloaded: Option<bool>,
    #[n(14)]
    proof: Option<StoredProof>,
}

/// [`Proof::Restart`] or [`Proof::Startup`]. It needs [`FeatureLevel::V0_7`](crate::FeatureLevel::V0_7).
#[derive(Encode, Decode)]
struct StoredProof {
    #[n(0)]
    probe: Option<Probe>,
    #[n(1)]
    has_later_startup: bool,
    #[n(2)]
    may_be_renumbered: bool,
    #[n(3)]
    watch: Option<ReplyWatch>,
}

impl<C> Encode<C> for Attempt {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, ctx: &mut C) -> Result<(), encode::Error<W::Error>> {
        let Self { epoch, index, prove_by, format, heard, had_version, shutdown_seen, proof } = self.clone();
        let (proof, is_downloaded, arrivals) = match proof {
            Proof::Restart(RestartProof { probe, markers, has_later_startup, may_be_renumbered, watch }) => {
                let (probe, watch) = (Some(Probe::Answered(probe, markers)), Some(watch));
                (Some(StoredProof { probe, has_later_startup, may_be_renumbered, watch }), None, Arrivals::default())
            }
            Proof::Startup { probe, has_later_startup } => {
                let proof = StoredProof { probe, has_later_startup, may_be_renumbered: false, watch: None };
                (Some(proof), None, Arrivals::default())
            }
            Proof::Offer { is_downloaded, arrivals } => (None, is_downloaded, arrivals),
            Proof::Unprobed(arrivals) => (None, None, arrivals),
        };
        let Arrivals { kept_alive, was_heard, window, late_startup, survived_at, undecided_at } = arrivals;
        let stored = StoredAttempt {
            epoch,
            prove_by,
            kept_alive,
            shutdown_seen,
            index,
            was_heard,
            format,
            window,
            late_startup,
            had_version,
            heard,
            survived_at,
            undecided_at,
            is_downloaded,
            proof,
        };
        stored.encode(e, ctx)
    }
}

impl<'b, C> Decode<'b, C> for Attempt {
    fn decode(d: &mut Decoder<'b>, ctx: &mut C) -> Result<Self, decode::Error> {
        let stored = StoredAttempt::decode(d, ctx)?;
        let StoredAttempt { epoch, index, prove_by, format, heard, had_version, shutdown_seen, is_downloaded, .. } =
            stored;
        let StoredAttempt { kept_alive, was_heard, window, late_startup, survived_at, undecided_at, proof, .. } =
            stored;
        let arrivals = Arrivals { kept_alive, was_heard, window, late_startup, survived_at, undecided_at };
        let proof = match proof {
            Some(StoredProof {
                probe: Some(Probe::Answered(probe, markers)),
                has_later_startup,
                may_be_renumbered,
                watch: Some(watch),
            }) => Proof::Restart(RestartProof { probe, markers, has_later_startup, may_be_renumbered, watch }),
            Some(StoredProof { probe, has_later_startup, .. }) => Proof::Startup { probe, has_later_startup },
            None if format == Some(MessageFormat::Task) => Proof::Offer { is_downloaded, arrivals },
            None => Proof::Unprobed(arrivals),
        };
        Ok(Self { epoch, index, prove_by, format, heard, had_version, shutdown_seen, proof })
    }
}
