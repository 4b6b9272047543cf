//! Messages about an outage, for commands that continue after it.

/// Whether a command reports outages on standard error, and whether it has reported the current one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OutageNotice {
    /// The command does not report outages.
    Off,
    /// The command reports the next outage.
    Ready,
    /// The command has reported the current outage.
    Shown,
}

impl OutageNotice {
    /// Prints the error, unless this outage was reported already.
    pub(super) fn failed(&mut self, error: &anyhow::Error) {
        if *self == Self::Ready {
            eprintln!("event stream interrupted, retrying: {error:#}");
            *self = Self::Shown;
        }
    }

    /// Prints that a reported outage has ended.
    pub(super) fn succeeded(&mut self) {
        if *self == Self::Shown {
            eprintln!("event stream resumed");
            *self = Self::Ready;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_is_reported_once_until_it_ends() {
        let (mut outage, error) = (OutageNotice::Ready, anyhow::Error::msg("no majority"));
        for _ in 0..2 {
            outage.failed(&error);
            assert_eq!(outage, OutageNotice::Shown);
        }
        outage.succeeded();
        assert_eq!(outage, OutageNotice::Ready);
    }
}
