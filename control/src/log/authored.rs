//! Changes that an API user requested. `apply` checks the permissions of the author at the entry itself.

use minicbor::decode::{Decoder, Error};
use minicbor::{Decode, Encode};

use crate::audit::RequestOrigin;
use crate::base::levels;
use crate::log::Change;
use crate::security::{Author, LoginId};

/// Number of the variant [`Change::Authored`].
pub(crate) const AUTHORED: u32 = 18;

/// A change with its author, made by [`Change::with_author`]. The inner change has no author.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Authored {
    #[n(0)]
    pub(crate) author: Author,
    #[cbor(n(1), decode_with = "decode_plain")]
    pub(crate) change: Box<Change>,
    /// Facts for the audit record: see [`Change::with_origin`].
    #[n(2)]
    pub(crate) origin: Option<RequestOrigin>,
    /// Login that the token belongs to: see [`Change::of_login`].
    #[n(3)]
    pub(crate) login: Option<LoginId>,
}
levels! { struct Authored { FIRST: author, change; LIMITS_AND_AUDIT: origin, login } }

impl Change {
    /// Returns the same change with this author. It replaces an earlier author.
    #[must_use]
    pub fn with_author(self, author: Author) -> Self {
        self.with_origin(author, None)
    }

    /// Like [`Change::with_author`], with facts for the audit record. These need
    /// [`FeatureLevel::LIMITS_AND_AUDIT`](crate::FeatureLevel::LIMITS_AND_AUDIT).
    #[must_use]
    pub fn with_origin(self, author: Author, origin: Option<RequestOrigin>) -> Self {
        let change = match self {
            Self::Authored(authored) => authored.change,
            plain => Box::new(plain),
        };
        Self::Authored(Authored { author, change, origin, login: None })
    }

    /// Adds the login of the author. The change is refused if this login has ended before it is applied.
    #[must_use]
    pub fn of_login(self, login: LoginId) -> Self {
        match self {
            Self::Authored(authored) => Self::Authored(Authored { login: Some(login), ..authored }),
            plain => plain,
        }
    }

    /// Returns the part of a change's bytes without the author.
    ///
    /// It returns the original bytes. Encoding the change again would drop fields that only a later version knows, and
    /// the versions would compute different fingerprints for the same change.
    ///
    /// # Errors
    /// If the bytes are not a change.
    pub fn bytes_without_author(bytes: &[u8]) -> Result<&[u8], Error> {
        let mut decoder = Decoder::new(bytes);
        decoder.array()?;
        if decoder.u32()? != AUTHORED {
            return Ok(bytes);
        }
        decoder.array()?; // fields of the variant
        decoder.array()?; // fields of `Authored`: the author, then the change
        decoder.skip()?;
        let start = decoder.position();
        decoder.skip()?;
        Ok(&bytes[start..decoder.position()])
    }
}

/// Decodes a change without an author. It checks the variant first, so nested authors cannot overflow the stack.
fn decode_plain<'b, Ctx>(decoder: &mut Decoder<'b>, context: &mut Ctx) -> Result<Box<Change>, Error> {
    let mut ahead = decoder.probe();
    ahead.array()?;
    if ahead.u32()? == AUTHORED {
        return Err(Error::message("a change can have only one author"));
    }
    Change::decode(decoder, context).map(Box::new)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Timestamp;

    fn author(name: &str) -> Author {
        let user = name.parse().expect("a user name");
        Author { user, token_issued_at: Timestamp::from_millis(1_000), run_as: None, key_set_at: None, api_key: None }
    }

    #[test]
    fn change_has_at_most_one_author() {
        let once = Change::Tick.with_author(author("wazuh"));
        assert_eq!(Change::Tick.with_author(author("mallory")).with_author(author("wazuh")), once);
    }

    #[test]
    fn bytes_without_author_are_the_original_bytes() {
        let plain = Change::CreateGroup("web".parse().expect("a group name"));
        let bytes = plain.to_bytes();
        assert_eq!(Change::bytes_without_author(&bytes).expect("a change"), bytes);
        for name in ["wazuh", "mallory"] {
            let authored = plain.clone().with_author(author(name)).to_bytes();
            assert_eq!(Change::bytes_without_author(&authored).expect("a change"), bytes);
        }
        // A later version has added a field to the change. This version ignores it.
        let with_more = [&[0x82, 9, 0x82][..], &bytes[3..], &[7]].concat();
        let authored = plain.with_author(author("wazuh")).to_bytes();
        let head = &authored[..authored.len() - bytes.len()];
        let authored = [head, &with_more].concat();
        assert!(Change::from_bytes(&authored).is_ok());
        assert_eq!(Change::bytes_without_author(&authored).expect("a change"), with_more);
        assert!(Change::bytes_without_author(b"").is_err());
    }

    #[test]
    fn nested_authors_do_not_decode() {
        let once = Change::Tick.with_author(author("wazuh")).to_bytes();
        assert!(Change::from_bytes(&once).is_ok());
        let inner = Change::Tick.to_bytes();
        let (head, tail) = once.split_at(once.len() - inner.len());
        assert_eq!(tail, inner, "the inner change is at the end");
        for depth in [2, 100_000] {
            let nested = [head.repeat(depth), inner.clone()].concat();
            assert!(Change::from_bytes(&nested).is_err(), "{depth} authors");
        }
    }
}
