//! Answers four-letter words.

use crate::host::ask;
use crate::server::{FIRST_FRAME_TIMEOUT, Shared};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use synod_zookeeper_rules::words::Word;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// How long a monitor may take to read a response, and then to close its connection.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// How much is discarded after a word. Scripts send a line end.
const TRAILING_BYTES_MAX: u64 = 4 << 10;

/// Answers and closes. Letters that are no word get nothing, as from ZooKeeper.
pub(crate) async fn serve(
    shared: &Shared,
    asker: SocketAddr,
    letters: [u8; 4],
    (mut input, mut output): (impl AsyncRead + Unpin, impl AsyncWrite + Unpin),
) -> io::Result<()> {
    let word = match Word::of(letters) {
        Some(Word::Stmk(_)) => {
            Some(Word::Stmk(timeout(FIRST_FRAME_TIMEOUT, input.read_i64()).await??))
        }
        word => word,
    };
    let mut text = String::new();
    if let Some(word) = word {
        let (name, counts_members) = (String::from_utf8_lossy(&letters), word == Word::Mntr);
        let asked = ask(shared, (asker, &name), counts_members, |it| it.answer(word, asker)).await;
        text = asked.map_err(io::Error::other)?.unwrap_or_else(|| shared.process.answer(word));
    }
    let respond = async {
        output.write_all(text.as_bytes()).await?;
        output.shutdown().await?;
        // Closing a socket with unread input resets the connection, which discards what the monitor has not read yet.
        tokio::io::copy(&mut input.take(TRAILING_BYTES_MAX), &mut tokio::io::sink()).await
    };
    timeout(READ_TIMEOUT, respond).await?.map(drop)
}
