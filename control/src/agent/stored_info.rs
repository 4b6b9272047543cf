//! Agent info in the record of an agent: what is specific to the host, and a pointer to the rest.

use std::ops::Deref;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::agent::uname::UnameTemplate;
use crate::agent::{AgentInfo, LabelLines, OperatingSystem, RefusedFiles, Uname};
use crate::base::{Shared, ShortText};

/// An [`AgentInfo`] that needs little memory. It has the same encoding, and dereferences to its [`CommonInfo`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredInfo {
    /// Address of the agent, as the agent sees it.
    pub address: Option<ShortText>,
    /// Host name in the output of `uname`, if the agent reported that.
    pub(super) host: Option<ShortText>,
    pub(super) common: Shared<CommonInfo>,
}

/// The part of an [`AgentInfo`] that many agents have in common.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct CommonInfo {
    /// Checksum of the group files that the agent has.
    pub merged_sum: Option<ShortText>,
    pub(super) uname: Option<UnameTemplate>,
    /// `Wazuh vX.Y.Z`.
    pub version: Option<ShortText>,
    /// Checksum of the agent's configuration.
    pub config_sum: Option<ShortText>,
    /// Labels, one per line.
    pub labels: Option<LabelLines>,
    /// Group files that the agent refused last.
    pub refused_files: Option<Shared<RefusedFiles>>,
    /// See [`AgentInfo::profile`].
    pub profile: Option<ShortText>,
    /// Operating system.
    pub os: Shared<OperatingSystem>,
}

/// The fields of an [`AgentInfo`], with the same numbers. A snapshot encodes them without copying the shared texts.
#[derive(Encode)]
struct InfoRef<'a> {
    #[n(0)]
    version: Option<&'a ShortText>,
    #[n(1)]
    os: &'a OperatingSystem,
    #[n(2)]
    config_sum: Option<&'a ShortText>,
    #[n(3)]
    merged_sum: Option<&'a ShortText>,
    #[n(4)]
    address: Option<&'a ShortText>,
    #[n(5)]
    labels: Option<&'a LabelLines>,
    #[n(6)]
    uname: Option<String>,
    #[n(7)]
    refused_files: Option<&'a RefusedFiles>,
    #[n(8)]
    profile: Option<&'a ShortText>,
}

impl StoredInfo {
    /// Returns the output of `uname`.
    pub fn uname(&self) -> Option<Uname<'_>> {
        self.host.as_ref().map(|own| Uname { template: self.common.uname.as_ref(), own })
    }

    /// Returns a copy in the form of a report.
    pub fn to_info(&self) -> AgentInfo {
        let CommonInfo { merged_sum, uname: _, version, config_sum, labels, refused_files, profile, os } =
            CommonInfo::clone(&self.common);
        let uname = self.uname().map(|uname| ShortText::truncated(&uname.to_text()));
        AgentInfo {
            version,
            os,
            config_sum,
            merged_sum,
            address: self.address.clone(),
            labels,
            uname,
            refused_files,
            profile,
        }
    }

    /// Merges a newer report, as [`AgentInfo::merge`] does. Returns whether it changed anything.
    pub(crate) fn merge(&mut self, newer: &AgentInfo) -> bool {
        let known = self.to_info();
        let mut merged = known.clone();
        merged.merge(newer);
        let has_changed = merged != known;
        if has_changed {
            *self = merged.into();
        }
        has_changed
    }

    /// Sets the version, as a report with nothing else does.
    pub(crate) fn set_version(&mut self, version: &ShortText) {
        if self.version.as_ref() != Some(version) {
            self.merge(&AgentInfo { version: Some(version.clone()), ..AgentInfo::default() });
        }
    }

    /// Returns whether anything is known about the operating system.
    pub(crate) fn has_system(&self) -> bool {
        self.host.is_some() || self.os.texts().next().is_some()
    }

    /// Returns whether a part of a keepalive is known. The version does not count, because a startup has it too.
    pub(crate) fn has_keepalive_content(&self) -> bool {
        self.has_system()
            || self.labels.is_some()
            || [&self.address, &self.merged_sum, &self.config_sum].into_iter().any(Option::is_some)
    }
}

impl CommonInfo {
    /// Returns the group files that the agent has, if it refused them.
    pub fn refused(&self) -> Option<&RefusedFiles> {
        self.refused_files.as_deref().filter(|refused| self.merged_sum.as_ref() == Some(&refused.checksum))
    }

    /// Returns the checksum of the group files that the agent uses, if it is known.
    pub(crate) fn accepted_checksum(&self) -> &Option<ShortText> {
        static NONE: Option<ShortText> = None;
        if self.refused().is_some() { &NONE } else { &self.merged_sum }
    }
}

impl From<AgentInfo> for StoredInfo {
    fn from(info: AgentInfo) -> Self {
        let AgentInfo { version, os, config_sum, merged_sum, address, labels, uname, refused_files, profile } = info;
        let (uname, host) = uname.as_ref().map(UnameTemplate::split).unzip();
        let common =
            Shared::new(CommonInfo { merged_sum, uname, version, config_sum, labels, refused_files, profile, os });
        Self { address, host, common }
    }
}

impl Deref for StoredInfo {
    type Target = CommonInfo;

    fn deref(&self) -> &CommonInfo {
        &self.common
    }
}

impl<C> Encode<C> for StoredInfo {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, ctx: &mut C) -> Result<(), encode::Error<W::Error>> {
        let CommonInfo { merged_sum, uname: _, version, config_sum, labels, refused_files, profile, os } =
            &*self.common;
        let info = InfoRef {
            version: version.as_ref(),
            os,
            config_sum: config_sum.as_ref(),
            merged_sum: merged_sum.as_ref(),
            address: self.address.as_ref(),
            labels: labels.as_ref(),
            uname: self.uname().map(Uname::to_text),
            refused_files: refused_files.as_deref(),
            profile: profile.as_ref(),
        };
        info.encode(e, ctx)
    }
}

impl<'b, C> Decode<'b, C> for StoredInfo {
    fn decode(d: &mut Decoder<'b>, ctx: &mut C) -> Result<Self, decode::Error> {
        AgentInfo::decode(d, ctx).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn info() -> impl Strategy<Value = AgentInfo> {
        // Few short texts make equal values likely. The last kind has the largest length.
        let any_text = prop_oneof!["[ab]?", "( \\||[ |ä]){0,6}", "\\PC{0,40}", "Linux \\|h{1015} \\|"];
        let text = prop::option::of(any_text.prop_map(|text| ShortText::truncated(&text)));
        prop::array::uniform8(text).prop_map(|[version, name, config_sum, merged_sum, address, labels, uname, part]| {
            let os = Shared::new(OperatingSystem { name, ..OperatingSystem::default() });
            let refused_files = part.map(|part| Shared::new(RefusedFiles { checksum: part.clone(), part }));
            let (labels, profile) = (labels.as_ref().map(|text| text.as_str().into()), labels);
            AgentInfo { version, os, config_sum, merged_sum, address, labels, uname, refused_files, profile }
        })
    }

    proptest! {
        #[test]
        fn stored_info_has_the_bytes_of_the_report(info in info()) {
            let stored = StoredInfo::from(info.clone());
            let bytes = minicbor::to_vec(&info).unwrap();
            prop_assert_eq!(&minicbor::to_vec(&stored).unwrap(), &bytes);
            prop_assert_eq!(&minicbor::decode::<StoredInfo>(&bytes).unwrap(), &stored);
            prop_assert_eq!(stored.to_info(), info);
        }

        #[test]
        fn stored_info_merges_like_a_report(known in info(), newer in info()) {
            let (mut stored, mut expected) = (StoredInfo::from(known.clone()), known.clone());
            expected.merge(&newer);
            prop_assert_eq!(stored.merge(&newer), expected != known);
            prop_assert_eq!(stored, StoredInfo::from(expected));
        }
    }
}
