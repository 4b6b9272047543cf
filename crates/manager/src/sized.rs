//! Messages on the stream sockets of a manager: a length as `u32` in little endian, then the bytes.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt};

/// Largest message that is read, in bytes. The daemons send at most 64 KiB.
const MAX_MESSAGE: usize = 1 << 20;

/// Returns a message with its length.
///
/// # Panics
/// If the message has 4 GiB or more.
pub fn frame(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).expect("a message is smaller than 4 GiB");
    [&length.to_le_bytes(), message].concat()
}

/// Reads one message.
///
/// # Errors
/// If the stream ends or fails, or if the message is larger than 1 MiB.
pub async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = stream.read_u32_le().await? as usize;
    if length > MAX_MESSAGE {
        return Err(io::Error::new(io::ErrorKind::InvalidData, format!("message of {length} bytes is too long")));
    }
    let mut message = vec![0; length];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn message_is_read_up_to_the_limit() {
        assert_eq!(frame(b"ok"), b"\x02\0\0\0ok");
        assert_eq!(read(&mut &frame(b"ok")[..]).await.unwrap(), b"ok");
        let error = read(&mut &[0xff; 8][..]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}
