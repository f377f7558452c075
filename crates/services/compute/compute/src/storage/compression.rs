//! Decompresses files, whose names say how they are compressed.

use std::io;
use std::pin::Pin;

use async_compression::tokio::bufread::{BzDecoder, GzipDecoder, XzDecoder, ZstdDecoder};
use futures::{StreamExt, TryStreamExt};
use tokio::io::AsyncRead;
use tokio_util::io::{ReaderStream, StreamReader};

use super::ByteStream;
use crate::error::Error;
use crate::limits::READ_BYTES_MAX;

const EXTENSIONS: [(&str, Compression); 6] = [
    ("gz", Compression::Gzip),
    ("gzip", Compression::Gzip),
    ("bz2", Compression::Bzip2),
    ("zst", Compression::Zstd),
    ("zstd", Compression::Zstd),
    ("xz", Compression::Xz),
];

/// The compression of a whole file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Compression {
    /// `.gz`.
    Gzip,
    /// `.bz2`.
    Bzip2,
    /// `.zst`.
    Zstd,
    /// `.xz`.
    Xz,
}

impl Compression {
    /// The compression that a name's last extension stands for.
    #[must_use]
    pub fn of(url: &str) -> Option<Self> {
        let (_, extension) = url.rsplit_once('.')?;
        EXTENSIONS.iter().find(|(known, _)| known.eq_ignore_ascii_case(extension)).map(|it| it.1)
    }

    /// Decompresses the bytes of the file `url`. It may consist of several members, as parallel compressors write it.
    #[must_use]
    pub fn decompress(self, url: &str, bytes: ByteStream) -> ByteStream {
        let compressed = StreamReader::new(bytes.map_err(io::Error::other));
        macro_rules! decoder {
            ($decoder:ident) => {{
                let mut decoder = $decoder::new(compressed);
                decoder.multiple_members(true);
                Box::pin(decoder)
            }};
        }
        let decoder: Pin<Box<dyn AsyncRead + Send>> = match self {
            Self::Gzip => decoder!(GzipDecoder),
            Self::Bzip2 => decoder!(BzDecoder),
            Self::Zstd => decoder!(ZstdDecoder),
            Self::Xz => decoder!(XzDecoder),
        };
        let url = url.to_owned();
        let explain = move |error: io::Error| {
            error.downcast::<Error>().unwrap_or_else(|error| {
                Error::invalid(format!(
                    "{url}: the file is damaged, or not compressed as its name says: {error}"
                ))
            })
        };
        ReaderStream::with_capacity(decoder, READ_BYTES_MAX).map_err(explain).boxed()
    }
}
