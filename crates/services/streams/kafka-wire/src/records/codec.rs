//! Compression of a batch's records.

use std::io::{self, Read, Write};

use bytes::Bytes;
use lz4_flex::frame::{BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

use super::BadBatch;

/// Java's clients wrap snappy in the framing of the xerial library: this magic, two versions of
/// four bytes, and then blocks with their lengths. librdkafka sends one bare block.
const XERIAL_MAGIC: &[u8] = b"\x82SNAPPY\0";

/// Snappy's best case is a copy of 64 bytes in 3. A block that announces more is invalid.
const MAX_SNAPPY_RATIO: usize = 22;

/// The magic of an LZ4 frame. Its flags follow.
const LZ4_MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];

/// The flag of a frame whose blocks do not refer to each other.
const LZ4_INDEPENDENT_BLOCKS: u8 = 1 << 5;

/// A compression format. Its value is its number in a batch's attributes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Codec {
    /// No compression.
    #[default]
    None = 0,
    /// gzip.
    Gzip = 1,
    /// Snappy, bare or in xerial's framing.
    Snappy = 2,
    /// LZ4 frames.
    Lz4 = 3,
    /// Zstandard.
    Zstd = 4,
}

impl Codec {
    /// Every codec, by its number.
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// The name in a producer's `compression.type`.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["none", "gzip", "snappy", "lz4", "zstd"][self as usize]
    }

    /// Appends the compressed form of `plain` to `out`.
    pub(super) fn compress(self, plain: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        match self {
            Self::None => out.write_all(plain),
            Self::Gzip => {
                let mut encoder =
                    flate2::write::GzEncoder::new(out, flate2::Compression::default());
                encoder.write_all(plain)?;
                encoder.try_finish()
            }
            Self::Snappy => out.write_all(&snap::raw::Encoder::new().compress_vec(plain)?),
            Self::Lz4 => {
                // Java's clients read only independent blocks, which is the default.
                let frame = FrameInfo::new().block_size(BlockSize::Max64KB);
                let mut encoder = FrameEncoder::with_frame_info(frame, out);
                encoder.write_all(plain)?;
                Ok(encoder.try_finish()?)
            }
            Self::Zstd => {
                out.write_all(&zstd::bulk::compress(plain, zstd::DEFAULT_COMPRESSION_LEVEL)?)
            }
        }
    }

    /// Snappy has no streams: it is decompressed at once, to at most `max_bytes`.
    pub(super) fn decoder(
        self,
        packed: &[u8],
        max_bytes: usize,
    ) -> Result<Box<dyn Read + '_>, BadBatch> {
        Ok(match self {
            Self::None => Box::new(packed),
            Self::Snappy => Box::new(io::Cursor::new(snappy(packed, max_bytes)?)),
            Self::Gzip => Box::new(flate2::bufread::MultiGzDecoder::new(packed)),
            Self::Lz4 => Box::new(lz4(packed)?),
            Self::Zstd => Box::new(
                zstd::Decoder::with_buffer(packed).map_err(|_| BadBatch::Compression(self))?,
            ),
        })
    }

    pub(super) fn decompress(self, packed: Bytes, max_bytes: usize) -> Result<Bytes, BadBatch> {
        let decoder = match self {
            Self::None => return Ok(packed),
            Self::Snappy => return snappy(&packed, max_bytes).map(Bytes::from),
            Self::Gzip | Self::Lz4 | Self::Zstd => self.decoder(&packed, max_bytes)?,
        };
        let mut plain = Vec::new();
        let enough = (max_bytes as u64).saturating_add(1);
        decoder.take(enough).read_to_end(&mut plain).map_err(|_| BadBatch::Compression(self))?;
        if plain.len() > max_bytes {
            return Err(BadBatch::TooLarge(max_bytes));
        }
        Ok(plain.into())
    }
}

/// Accepts only what Java's clients can read: a frame with independent blocks and an end mark.
fn lz4(packed: &[u8]) -> Result<impl Read, BadBatch> {
    let flags = packed.strip_prefix(&LZ4_MAGIC).and_then(<[u8]>::first);
    if flags.ok_or(BadBatch::Compression(Codec::Lz4))? & LZ4_INDEPENDENT_BLOCKS == 0 {
        return Err(BadBatch::LinkedBlocks);
    }
    Ok(FrameDecoder::new(packed.chain(BeyondEnd)))
}

/// Fails every read: the decoder would take the end of its input for an end mark.
struct BeyondEnd;

impl Read for BeyondEnd {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::ErrorKind::InvalidData.into())
    }
}

const BAD_SNAPPY: BadBatch = BadBatch::Compression(Codec::Snappy);

fn snappy(packed: &[u8], max_bytes: usize) -> Result<Vec<u8>, BadBatch> {
    let mut plain = Vec::new();
    let Some(framed) = packed.strip_prefix(XERIAL_MAGIC) else {
        snappy_block(packed, &mut plain, max_bytes)?;
        return Ok(plain);
    };
    let mut rest = framed.get(8..).ok_or(BAD_SNAPPY)?;
    while !rest.is_empty() {
        let (length, blocks) = rest.split_first_chunk().ok_or(BAD_SNAPPY)?;
        let length = u32::from_be_bytes(*length) as usize;
        let (block, later) = blocks.split_at_checked(length).ok_or(BAD_SNAPPY)?;
        snappy_block(block, &mut plain, max_bytes)?;
        rest = later;
    }
    Ok(plain)
}

fn snappy_block(block: &[u8], plain: &mut Vec<u8>, max_bytes: usize) -> Result<(), BadBatch> {
    let length = snap::raw::decompress_len(block).map_err(|_| BAD_SNAPPY)?;
    if length / MAX_SNAPPY_RATIO > block.len() {
        return Err(BAD_SNAPPY);
    }
    let start = plain.len();
    if length > max_bytes - start {
        return Err(BadBatch::TooLarge(max_bytes));
    }
    plain.resize(start + length, 0);
    snap::raw::Decoder::new().decompress(block, &mut plain[start..]).map_err(|_| BAD_SNAPPY)?;
    Ok(())
}
