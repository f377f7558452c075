//! Messages on byte streams between nodes: a length (u32) and that many bytes.

use bytes::Bytes;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Sends a message with its length.
pub(crate) async fn send(to: &mut (impl AsyncWrite + Unpin), message: &Bytes) -> io::Result<()> {
    to.write_u32_le(u32::try_from(message.len()).expect("senders bound their messages")).await?;
    to.write_all(message).await?;
    to.flush().await
}

/// Receives a message of at most `bytes_max` bytes.
pub(crate) async fn receive(
    from: &mut (impl AsyncRead + Unpin),
    bytes_max: usize,
) -> io::Result<Bytes> {
    let length = from.read_u32_le().await? as usize;
    if length > bytes_max {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("a message of {length} bytes is longer than {bytes_max}"),
        ));
    }
    let mut raw = vec![0; length];
    from.read_exact(&mut raw).await?;
    Ok(raw.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_long_message_is_refused_before_memory_is_allocated() {
        let (mut near, mut far) = tokio::io::duplex(64);
        near.write_u32_le(u32::MAX).await.unwrap();
        let refused = receive(&mut far, 1 << 10).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::InvalidData);
        send(&mut near, &Bytes::from_static(b"text")).await.unwrap();
        assert_eq!(receive(&mut far, 4).await.unwrap(), "text");
    }
}
