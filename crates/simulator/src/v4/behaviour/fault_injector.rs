//! Repeated faults of an agent.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, RngExt};

use super::{Behaviour, Effect};
use crate::faults::RecurringFault;
use crate::stats::Count;

/// Size of a frame that cannot be decrypted.
const GARBAGE: usize = 64;

/// Time of the next fault.
#[derive(Debug, Default)]
pub(super) struct FaultInjector {
    again: Option<(RecurringFault, Duration, Duration)>,
    /// Whether an incomplete frame was sent. Nothing else can be sent until the connection ends.
    pub(super) is_frozen: bool,
}

impl FaultInjector {
    /// Replaces the repeated fault. The first one happens at a random time within the interval.
    pub(super) fn inject_from(
        &mut self,
        now: Duration,
        again: Option<(RecurringFault, Duration)>,
        random: &mut StdRng,
    ) {
        self.again = again.map(|(fault, every)| (fault, every, now + every.mul_f64(random.random())));
    }

    pub(super) fn next_due(&self) -> Option<Duration> {
        self.again.map(|(_, _, due)| due)
    }
}

impl Behaviour {
    pub(super) fn inject_faults(&mut self) {
        let Some((fault, every, due)) = self.injector.again else { return };
        if self.now < due {
            return;
        }
        self.injector.again = Some((fault, every, self.now + every));
        match fault {
            RecurringFault::Flap => {
                self.stats.add(Count::Flaps);
                self.reconnect();
            }
            RecurringFault::Garbage => {
                self.stats.add(Count::Garbage);
                let mut noise = [0; GARBAGE];
                self.random.fill_bytes(&mut noise);
                // The frame stands for a damaged message, which has a number and counts as sent.
                self.channel.skip_number();
                self.process.sent_message();
                self.effects.push_back(Effect::Send(self.channel.garbage(&noise)));
            }
            RecurringFault::HalfFrame => {
                self.stats.add(Count::HalfFrames);
                let mut half = vec![0xc8, 0, 0, 0];
                half.extend_from_slice(&self.channel.garbage(&[7; GARBAGE]));
                self.send_raw(half);
                self.injector.is_frozen = true;
            }
        }
    }
}
