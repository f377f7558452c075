//! Recognizes compression and encoding by the first bytes of a file, and files that are not text.

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};

use crate::storage::Compression;
use crate::tables::format::Format;

/// Enough bytes for [`compression`].
pub(super) const MAGIC_BYTES: usize = 10;

/// Makes the detector expect Windows-1252. Without a domain, it takes a lone `£` for a Polish letter.
const WESTERN_DOMAIN: &[u8] = b"de";

const NOT_TEXT: [(&[u8], &str); 7] = [
    (
        b"PK\x03\x04",
        "a workbook (.xlsx, .ods) or a ZIP archive: save the sheet as CSV, or unpack it",
    ),
    (b"\xd0\xcf\x11\xe0", "an Excel workbook (.xls): save the sheet as CSV"),
    (b"%PDF-", "a PDF document: export the table as CSV"),
    (b"Obj\x01", "Avro, which is not supported: convert it to Parquet"),
    (b"SQLite format 3\0", "an SQLite database: export the table as CSV"),
    (b"\xff\xfe\0\0", "UTF-32, which is not supported: save it as UTF-8"),
    (b"\0\0\xfe\xff", "UTF-32, which is not supported: save it as UTF-8"),
];

/// Names are not trusted: a download may be decompressed and keep its `.gz`, and an upload may lose it.
pub(super) fn compression(head: &[u8]) -> Option<Compression> {
    match head {
        [0x1f, 0x8b, ..] => Some(Compression::Gzip),
        [b'B', b'Z', b'h', b'1'..=b'9', 0x31, 0x41, 0x59, ..]
        | [b'B', b'Z', b'h', b'1'..=b'9', 0x17, 0x72, 0x45, ..] => Some(Compression::Bzip2),
        // The second is a skippable frame, with which pzstd begins.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
            Some(Compression::Zstd)
        }
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(Compression::Xz),
        _ => None,
    }
}

/// Returns the encoding, and whether it is a guess. The error says what the file is instead.
pub(super) fn detect(
    head: &[u8],
    chosen: Option<&'static Encoding>,
) -> Result<(&'static Encoding, bool), String> {
    if let Some(format) = Format::of_bytes(head) {
        return Err(format!("this is {format}: use {}", format.reader()));
    }
    if let Some((_, what)) = NOT_TEXT.iter().find(|(magic, _)| head.starts_with(magic)) {
        return Err(format!("this is {what}"));
    }
    if let Some(certain) = Encoding::for_bom(head).map(|it| it.0).or(chosen) {
        return Ok((certain, false));
    }
    // Hive separates fields with the bytes 1 to 3.
    let controls = head.iter().filter(|it| matches!(it, 0 | 4..=8 | 14..=26)).count();
    if controls > 4 && controls > head.len() / 20 || head.iter().take(2).any(|byte| *byte == 0) {
        return Err("this is neither text nor Parquet: export the table as CSV. UTF-16 without a byte order mark needs \
                    encoding => 'utf-16le' or 'utf-16be'"
            .to_owned());
    }
    if is_mostly_utf8(head) {
        return Ok((UTF_8, false));
    }
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(head, false);
    match detector.guess(Some(WESTERN_DOMAIN), Utf8Detection::Deny) {
        western if western == WINDOWS_1252 => Ok((western, true)),
        // A wrong guess would change every letter.
        other => Err(format!(
            "the text is not UTF-8: name its encoding, which seems to be this one: read_csv('URL', encoding => '{}')",
            other.name().to_lowercase()
        )),
    }
}

/// Other encodings form few valid sequences. With many, the invalid bytes are damage, which the reader reports with its line.
/// The detector would take such a file for Windows-1252, and all its accented letters would change.
fn is_mostly_utf8(head: &[u8]) -> bool {
    match std::str::from_utf8(head) {
        Ok(_) => return true,
        // The sample may end within a character.
        Err(error) if error.error_len().is_none() => return true,
        Err(_) => {}
    }
    let (mut valid, mut invalid) = (0, 0);
    for chunk in head.utf8_chunks() {
        valid += chunk.valid().chars().filter(|it| !it.is_ascii()).count();
        invalid += chunk.invalid().len();
    }
    valid >= invalid
}
