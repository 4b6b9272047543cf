//! Decides whether a measurement still grows in the second half of a run.
//!
//! Snapshots, buffers and faults raise a value for a while, so its mean and its peak depend on where they fall. A leak
//! also raises the *floor* to which the value returns. The floor is the 10th percentile, so short dips do not count.

/// Rise that does not count as growth.
#[derive(Clone, Copy, Debug)]
pub enum Tolerance {
    /// Percentage of the earlier floor.
    Percent(f64),
    /// Amount in the unit of the values.
    Amount(f64),
}

/// The floors of a measurement in the second half of a run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Growth {
    /// Floor of the third quarter.
    pub before: f64,
    /// Floor of the last quarter.
    pub after: f64,
}

impl Growth {
    /// Takes the samples of a whole run, at equal intervals. Returns `None` if the third or the last quarter lacks half
    /// of its values.
    pub fn of(samples: &[Option<f64>]) -> Option<Self> {
        let half = &samples[samples.len() / 2..];
        let (third, last) = half.split_at(half.len() / 2);
        Some(Self { before: floor(third)?, after: floor(last)? })
    }

    /// Returns whether the floor has risen by more than this.
    pub fn exceeds(self, tolerance: Tolerance) -> bool {
        let allowed = match tolerance {
            Tolerance::Percent(percent) => self.before * percent / 100.0,
            Tolerance::Amount(amount) => amount,
        };
        self.after - self.before > allowed
    }
}

fn floor(samples: &[Option<f64>]) -> Option<f64> {
    let mut values: Vec<f64> = samples.iter().flatten().copied().collect();
    values.sort_by(f64::total_cmp);
    (values.len() * 2 > samples.len()).then(|| values[values.len() / 10])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges an hour with six samples per minute. `value` gets the minute.
    fn grows(value: impl Fn(f64) -> f64) -> bool {
        let samples: Vec<_> = (0..360).map(|sample| Some(value(f64::from(sample) / 6.0))).collect();
        Growth::of(&samples).unwrap().exceeds(Tolerance::Percent(3.0))
    }

    #[test]
    fn cache_must_be_full_after_the_first_half() {
        assert!(!grows(|minute| 100.0 + minute.min(30.0)));
        assert!(grows(|minute| 100.0 + minute.min(40.0)));
    }

    #[test]
    fn sawtooth_is_no_growth_and_hides_no_leak() {
        for phase in 0..7 {
            let sawtooth = |minute: f64| 200.0 + (minute + f64::from(phase)) % 7.0 * 10.0;
            assert!(!grows(sawtooth), "{phase}");
            assert!(grows(|minute| sawtooth(minute) + minute), "{phase}");
        }
    }

    #[test]
    fn peaks_and_short_dips_are_no_growth() {
        assert!(!grows(|minute| if (50.0..58.0).contains(&minute) { 300.0 } else { 100.0 }));
        assert!(!grows(|minute| if (35.0..36.0).contains(&minute) { 10.0 } else { 100.0 }));
    }

    #[test]
    fn amount_does_not_depend_on_the_floor() {
        assert!(!Growth { before: 1.0, after: 6.0 }.exceeds(Tolerance::Amount(5.0)));
        assert!(Growth { before: 1_000.0, after: 1_006.0 }.exceeds(Tolerance::Amount(5.0)));
    }

    #[test]
    fn too_few_values_give_no_result() {
        let until = |end| (0..40).map(|sample| (sample < end).then_some(1.0)).collect::<Vec<_>>();
        assert_eq!(Growth::of(&until(36)), Some(Growth { before: 1.0, after: 1.0 }));
        assert_eq!(Growth::of(&until(35)), None);
        assert_eq!(Growth::of(&[]), None);
    }
}
