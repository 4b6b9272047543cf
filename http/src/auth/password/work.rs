//! Equal cost of wrong passwords, so that the time does not reveal which users exist and who was imported.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::mem::discriminant;

use muster_control::ShortText;
use muster_wazuh::password_hash::{Pbkdf2, Scrypt, ScryptCost};

use super::hash_password;

/// Cost of one password check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    /// One argon2id hash.
    Argon2,
    /// One PBKDF2 hash with this number of iterations.
    Pbkdf2(u32),
    /// One scrypt hash.
    Scrypt(ScryptCost),
}

impl Work {
    /// Returns the cost of a check against this hash.
    pub(super) fn of(hash: &str) -> Self {
        let pbkdf2 = Pbkdf2::iterations(hash).map(Self::Pbkdf2);
        pbkdf2.or_else(|| ScryptCost::of(hash).map(Self::Scrypt)).unwrap_or(Self::Argon2)
    }

    /// Computes one hash of this cost.
    ///
    /// # Errors
    /// If the system provides no random numbers.
    pub(super) fn perform(self, password: &str) -> Result<(), String> {
        match self {
            Self::Argon2 => return hash_password(password).map(drop).map_err(|error| error.to_string()),
            Self::Pbkdf2(iterations) => black_box(Pbkdf2::decoy(iterations).is_of(password)),
            Self::Scrypt(cost) => black_box(Scrypt::decoy(cost).is_of(password)),
        };
        Ok(())
    }
}

/// Most frequent cost of the imported hashes, for each format that at least one user has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ImportedWork(pub(super) Vec<Work>);

impl ImportedWork {
    /// Returns the costs for the password hashes of all users.
    pub(crate) fn of_all<'a>(hashes: impl Iterator<Item = &'a ShortText>) -> Self {
        let mut counts: BTreeMap<Work, usize> = BTreeMap::new();
        for work in hashes.map(|hash| Work::of(hash.as_str())).filter(|work| *work != Work::Argon2) {
            *counts.entry(work).or_default() += 1;
        }
        let is_pbkdf2 = |work: &Work| matches!(work, Work::Pbkdf2(_));
        let commonest = |of_pbkdf2: bool| {
            let of_format = counts.iter().filter(|(work, _)| is_pbkdf2(work) == of_pbkdf2);
            of_format.max_by_key(|(_, count)| **count).map(|(work, _)| *work)
        };
        Self([true, false].into_iter().filter_map(commonest).collect())
    }

    /// Returns the additional work after a wrong password for this hash: one check of each other format.
    pub(super) fn besides(&self, hash: &str) -> impl Iterator<Item = Work> {
        let own = discriminant(&Work::of(hash));
        let all = std::iter::once(Work::Argon2).chain(self.0.iter().copied());
        all.filter(move |work| discriminant(work) != own)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{PBKDF2_SAMPLE, SCRYPT_SAMPLE};
    use super::*;

    #[test]
    fn a_wrong_password_costs_one_check_of_each_format_for_every_user() {
        let texts = [
            "$argon2id$",
            PBKDF2_SAMPLE,
            PBKDF2_SAMPLE,
            "pbkdf2:sha256:7$salt$00",
            SCRYPT_SAMPLE,
            SCRYPT_SAMPLE,
            "scrypt:2:8:1$salt$00",
        ];
        let hashes = texts.map(ShortText::truncated);
        let imported = ImportedWork::of_all(hashes.iter());
        let [argon2, pbkdf2, scrypt] = ["$argon2id$", PBKDF2_SAMPLE, SCRYPT_SAMPLE].map(Work::of);
        assert_eq!((argon2, pbkdf2), (Work::Argon2, Work::Pbkdf2(1000)));
        assert_eq!(imported.0, [pbkdf2, scrypt], "the most frequent costs");
        for own in ["$argon2id$", PBKDF2_SAMPLE, SCRYPT_SAMPLE] {
            let mut all: Vec<Work> = std::iter::once(Work::of(own)).chain(imported.besides(own)).collect();
            all.sort_unstable();
            assert_eq!(all, [argon2, pbkdf2, scrypt], "{own}");
        }
    }

    #[test]
    fn without_imported_hashes_there_is_no_additional_work() {
        let ours = ShortText::truncated("$argon2id$");
        assert_eq!(ImportedWork::of_all([&ours].into_iter()).besides(ours.as_str()).count(), 0);
    }
}
