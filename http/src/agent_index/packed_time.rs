//! An optional time in seconds, as a number of 32 bits.

/// Stands for no time.
const NONE: u32 = u32::MAX;

/// Stands for all times that do not fit.
const TOO_LATE: u32 = NONE - 1;

pub(super) fn pack(secs: Option<u64>) -> u32 {
    secs.map_or(NONE, |secs| secs.min(TOO_LATE.into()) as u32)
}

/// Returns the packed time. If it did not fit, it is read with `original`.
pub(super) fn unpack(packed: u32, original: impl FnOnce() -> Option<u64>) -> Option<u64> {
    match packed {
        NONE => None,
        TOO_LATE => original(),
        secs => Some(secs.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_late_times_need_the_original() {
        for secs in [None, Some(0), Some(u64::from(TOO_LATE) - 1)] {
            assert_eq!(unpack(pack(secs), || Some(7)), secs);
        }
        for secs in [TOO_LATE.into(), NONE.into(), 1 << 32].map(Some) {
            assert_eq!(unpack(pack(secs), || secs), secs);
        }
    }
}
