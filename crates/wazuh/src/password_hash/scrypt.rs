//! scrypt hashes of Wazuh managers since 4.9, in the format of werkzeug.

use hex::FromHex;
use scrypt::{Params, scrypt};
use subtle::ConstantTimeEq as _;

/// Largest accepted memory of a hash, in bytes: twice that of werkzeug's default.
const MAX_BYTES: u64 = 64 << 20;

/// Largest accepted block size `r`. With it, the memory outside the limit above is small.
const MAX_BLOCK_SIZE: u32 = 32;

/// Largest accepted parallelization `p`. The passes run one after the other, so each takes the whole time again.
const MAX_PASSES: u32 = 4;

/// Length of a hash, in bytes.
const LENGTH: usize = 64;

/// Cost of the hashes that a manager creates.
const MANAGER_COST: ScryptCost = ScryptCost { log_n: 15, block_size: 8, passes: 1 };

/// Cost parameters `N`, `r` and `p` of a hash. They are within the limits above, so a check takes about half a second
/// at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScryptCost {
    log_n: u8,
    block_size: u32,
    passes: u32,
}

impl ScryptCost {
    /// Returns the cost of a hash, without a check of salt and hash.
    pub fn of(text: &str) -> Option<Self> {
        let mut numbers = text.strip_prefix("scrypt:")?.split_once('$')?.0.split(':').map(number);
        let (n, block_size, passes) = (numbers.next()??, numbers.next()??, numbers.next()??);
        let bytes = u64::from(n).saturating_mul(128 * u64::from(block_size));
        let is_bounded = bytes <= MAX_BYTES && block_size <= MAX_BLOCK_SIZE && passes <= MAX_PASSES;
        let is_cost = n >= 2 && n.is_power_of_two() && numbers.next().is_none() && is_bounded;
        is_cost.then(|| Self { log_n: n.ilog2() as u8, block_size, passes })
    }
}

/// Parses a positive number of digits only.
fn number(text: &str) -> Option<u32> {
    text.parse().ok().filter(|number| *number > 0 && text.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Hash in the format `scrypt:N:R:P$SALT$HEX`. The bytes of the salt text are the salt.
pub struct Scrypt<'a> {
    cost: ScryptCost,
    salt: &'a str,
    hash: [u8; LENGTH],
}

impl<'a> Scrypt<'a> {
    /// Parses a hash. Returns `None` if it has another format or is too expensive.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (_, rest) = text.split_once('$')?;
        let (salt, hex) = rest.split_once('$')?;
        Some(Self { cost: ScryptCost::of(text)?, salt, hash: FromHex::from_hex(hex).ok()? })
    }

    /// Returns a hash that no password has, for a comparison that takes the same time.
    pub fn decoy(cost: ScryptCost) -> Self {
        Self { cost, salt: "", hash: [0; LENGTH] }
    }

    /// Checks a password, in constant time.
    pub fn is_of(&self, password: &str) -> bool {
        compute(self.cost, self.salt, password).ct_eq(&self.hash).into()
    }
}

/// Returns the hash that a manager would store for this salt.
pub(super) fn create(salt: &str, password: &str) -> String {
    let ScryptCost { log_n, block_size, passes } = MANAGER_COST;
    let hash = hex::encode(compute(MANAGER_COST, salt, password));
    format!("scrypt:{}:{block_size}:{passes}${salt}${hash}", 1_u32 << log_n)
}

fn compute(ScryptCost { log_n, block_size, passes }: ScryptCost, salt: &str, password: &str) -> [u8; LENGTH] {
    let params = Params::new(log_n, block_size, passes).expect("the cost is within the limits");
    let mut hash = [0; LENGTH];
    scrypt(password.as_bytes(), salt.as_bytes(), &params, &mut hash).expect("scrypt creates 64 bytes");
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hash of `Sommer-2026!` by Python's `hashlib.scrypt`, with the parameters of Wazuh managers.
    const SAMPLE: &str = "scrypt:32768:8:1$Xq3vT7pLk9ZrW2bN$\
    eaf100387982d1b2815ee8cb3fbdc78e899595eef3b953223b29b4f8b7e485e2\
    6b59ddc49674eee50896351f5aeb587f7bb55e2f4bfc92472a3086654cdda9e7";

    #[test]
    fn a_hash_of_a_manager_matches_its_password_only() {
        let hash = Scrypt::parse(SAMPLE).unwrap();
        assert!(hash.is_of("Sommer-2026!") && !hash.is_of("sommer-2026!") && !hash.is_of(""));
    }

    #[test]
    fn new_hash_is_the_one_that_python_creates() {
        assert_eq!(create("Xq3vT7pLk9ZrW2bN", "Sommer-2026!"), SAMPLE);
    }

    #[test]
    fn every_accepted_cost_can_be_computed() {
        let hex = "00".repeat(LENGTH);
        for cost in ["2:1:1", "16384:32:4", "65536:8:4"] {
            let text = format!("scrypt:{cost}$salt${hex}");
            assert!(!Scrypt::parse(&text).expect(cost).is_of("x"), "{cost}");
        }
    }

    #[test]
    fn other_formats_and_expensive_hashes_are_refused() {
        let hex = "00".repeat(LENGTH);
        for method in [
            "scrypt:131072:8:1",
            "scrypt:65536:16:1",
            "scrypt:2:33:1",
            "scrypt:32768:8:5",
            "scrypt:4294967295:4294967295:1",
            "scrypt:32767:8:1",
            "scrypt:1:8:1",
            "scrypt:0:8:1",
            "scrypt:32768:0:1",
            "scrypt:32768:8:0",
            "scrypt:32768:8",
            "scrypt:32768:8:1:1",
            "scrypt:+32768:8:1",
            "scrypt",
            "pbkdf2:sha256:1000",
        ] {
            assert!(Scrypt::parse(&format!("{method}$salt${hex}")).is_none(), "{method}");
        }
        for rest in [format!("salt${hex}00"), "salt$00".to_owned(), hex] {
            assert!(Scrypt::parse(&format!("scrypt:32768:8:1${rest}")).is_none(), "{rest}");
        }
    }
}
