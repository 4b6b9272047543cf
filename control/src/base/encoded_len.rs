//! Size of an encoding, without a buffer.

use minicbor::Encode;

/// Returns the number of bytes of the value in CBOR.
pub(crate) fn encoded_len(value: &impl Encode<()>) -> usize {
    let mut count = ByteCount(0);
    minicbor::encode(value, &mut count).expect("counting cannot fail");
    count.0
}

struct ByteCount(usize);

impl minicbor::encode::Write for ByteCount {
    type Error = !;

    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Self::Error> {
        self.0 += bytes.len();
        Ok(())
    }
}
