//! The fingerprint of the configuration. Never alter what it covers: it decides the result of `apply`.

use minicbor::Encode;
use sha2::{Digest as _, Sha256};

use crate::config::{ConfigFingerprint, ConfigPart};
use crate::control::Control;
use crate::group::Group;

impl Control {
    /// Returns a checksum that changes with these parts of the configuration.
    ///
    /// It does not depend on agents, on users, or on the progress of rollouts and rules. A version that is rolled back
    /// does change it. Versions stand for the contents of files, so the cost grows only with the number of objects.
    pub fn config_fingerprint(&self, parts: &[ConfigPart]) -> ConfigFingerprint {
        let mut hash = Sha256::new();
        for part in ConfigPart::ALL.into_iter().filter(|part| parts.contains(part)) {
            add(&mut hash, part);
            match part {
                ConfigPart::Groups => self.groups().for_each(|group| self.add_to_fingerprint(&mut hash, group)),
                ConfigPart::Policies => {
                    self.security.policies().for_each(|policy| add(&mut hash, (policy.id, policy.revision)));
                }
                ConfigPart::Roles => {
                    for role in self.security.roles() {
                        let policies = role.policies.iter().filter_map(|policy| self.security.policy(*policy));
                        let names: Vec<_> = policies.map(|policy| &policy.name).collect();
                        add(&mut hash, (&role.name, names));
                    }
                }
                ConfigPart::Retention => self.retention.states().for_each(|state| add(&mut hash, &state.policy)),
                ConfigPart::Ruleset => add(&mut hash, self.ruleset.revision()),
            }
        }
        let mut bytes = [0; 16];
        bytes.copy_from_slice(&hash.finalize()[..16]);
        ConfigFingerprint(bytes)
    }

    fn add_to_fingerprint(&self, hash: &mut Sha256, Group { name, created_at, .. }: &Group) {
        let version = self.staged_version(name).map_or_else(|| self.current_version(name), |staged| staged.number);
        let rule = self.group_rules().get(name).map(|rule| rule.text());
        // The leader replaces the offsets of a time zone by itself.
        let windows = self.maintenance_windows().get(name).map(|schedule| (&schedule.zone.name, &schedule.windows));
        add(hash, (name, created_at, version, self.required_staging(name), rule, windows));
    }
}

fn add(hash: &mut Sha256, value: impl Encode<()>) {
    hash.update(minicbor::to_vec(value).expect("encoding into memory cannot fail"));
}
