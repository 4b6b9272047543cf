//! Searches the decimal digits of numbers without writing them as text.

/// A sequence of digits, which may begin with zeros.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Digits {
    value: u64,
    len: u32,
    /// Ten to the power of `len`.
    modulus: u64,
}

impl Digits {
    /// Returns `None` if the text has other characters, or more digits than any id or time.
    pub(crate) fn new(text: &str) -> Option<Self> {
        let len = u32::try_from(text.len()).ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_digit()))?;
        Some(Self { value: text.parse().ok()?, len, modulus: 10_u64.checked_pow(len)? })
    }

    /// Returns whether a number contains the digits, if it is padded with zeros to `width`.
    pub(crate) fn is_in(self, mut number: u64, width: u32) -> bool {
        let width = width.max(number.checked_ilog10().unwrap_or(0) + 1);
        (self.len..=width).any(|_| {
            // The modulus is a multiple of two to the power of `len`, so the lowest bits avoid most divisions.
            let is_at_end = (number ^ self.value).trailing_zeros() >= self.len && number % self.modulus == self.value;
            number /= 10;
            is_at_end
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn digits_match_like_the_written_number(text in "[+01][01]{0,3}", number in "[01]{1,12}", width in 0..5_u32) {
            let number: u64 = number.parse().unwrap();
            let written = format!("{number:0width$}", width = width as usize);
            prop_assert_eq!(Digits::new(&text).is_some_and(|digits| digits.is_in(number, width)), written.contains(&text));
        }
    }
}
