//! The signatures here were computed with botocore 1.45.

use super::*;
use crate::signature::tests::chain;
use proptest::prelude::*;

const CRC32: &str = "x-amz-checksum-crc32";
const SIGNED: &str = "6;chunk-signature=a46a65c34299402a708b1a004a193bd99a7cd0a09bc1e68cdc00ece9a9409902\r\nhello \r\n\
    5;chunk-signature=104f3ce367fa17059960093d430a5db3739e6c7531aca8088cca1ac96b4ffb90\r\nworld\r\n\
    0;chunk-signature=3d4fdf87383d6030f29010b931783409aa8655308079dc5913be301da798d301\r\n";
const TRAILER: &str = "x-amz-checksum-crc32:DUoRhQ==\r\n\
    x-amz-trailer-signature:f054a633921c64ccfa2451863b2c54c9e724f480ad11554e5d6526b13ec68538\r\n\r\n";

type Decoded = Result<(Vec<u8>, Option<String>), Code>;

fn decode(signing: Signing, trailer: Option<&str>, body: &[u8], step: usize) -> Decoded {
    let mut decoder = Decoder::new(signing, trailer.map(Into::into));
    let mut data = Vec::new();
    for input in body.chunks(step) {
        data.extend(decoder.decode(Bytes::copy_from_slice(input)).map_err(|it| it.code)?.concat());
    }
    Ok((data, decoder.finish().map_err(|it| it.code)?))
}

fn verified() -> Signing {
    Signing::Verified(Box::new(chain()))
}

#[test]
fn signed_bodies_are_decoded_wherever_they_are_split() {
    let hello = |trailer: Option<&str>| Ok((b"hello world".to_vec(), trailer.map(Into::into)));
    for step in [1, 2, 7, 1000] {
        assert_eq!(decode(verified(), None, format!("{SIGNED}\r\n").as_bytes(), step), hello(None));
        // The second form is minio-go's.
        for trailer in [TRAILER, &TRAILER.replace("==\r\n", "==\n\r\n")] {
            let body = format!("{SIGNED}{trailer}");
            assert_eq!(
                decode(verified(), Some(CRC32), body.as_bytes(), step),
                hello(Some("DUoRhQ=="))
            );
        }
    }
}

#[test]
fn no_flipped_bit_and_no_truncation_of_a_signed_body_is_accepted() {
    let body = format!("{SIGNED}{TRAILER}").into_bytes();
    for at in 0..body.len() {
        let mut changed = body.clone();
        changed[at] ^= 1;
        assert!(decode(verified(), Some(CRC32), &changed, 50).is_err(), "byte {at}");
        // Some clients leave out the last, empty line.
        let is_complete = at == body.len() - 2;
        assert_eq!(
            decode(verified(), Some(CRC32), &body[..at], 50).is_ok(),
            is_complete,
            "{at} bytes"
        );
    }
}

#[test]
fn without_the_secret_signatures_are_only_parsed() {
    let body = format!("{SIGNED}\r\n").replace("world", "earth");
    assert_eq!(decode(verified(), None, body.as_bytes(), 9), Err(Code::SignatureDoesNotMatch));
    assert!(decode(Signing::Unverified, None, body.as_bytes(), 9).is_ok());
    assert_eq!(decode(Signing::Unverified, None, b"0\r\n\r\n", 9), Err(Code::InvalidRequest));
}

#[test]
fn malformed_framing_is_refused() {
    for (body, code) in [
        ("5\r\nhel", Code::IncompleteBody),
        ("ffffffffffffffff\r\nhel", Code::IncompleteBody),
        ("10000000000000000\r\n", Code::InvalidRequest),
        ("+2\r\nhe\r\n", Code::InvalidRequest),
        ("2\r\nhello\r\n", Code::InvalidRequest),
        ("2\nhe\n", Code::InvalidRequest),
        ("0\r\n\r\n", Code::MalformedTrailerError),
        ("0\r\nx-amz-checksum-sha1:a\r\n\r\n", Code::MalformedTrailerError),
        ("0\r\nx-amz-checksum-crc32:a\r\n\r\nGET / HTTP/1.1\r\n", Code::InvalidRequest),
        (&"0".repeat(CHUNK_HEADER_BYTES_MAX + 1), Code::InvalidRequest),
        (&format!("0\r\n{}", "\n".repeat(TRAILER_BYTES_MAX + 1)), Code::InvalidRequest),
    ] {
        assert_eq!(
            decode(Signing::Unsigned, Some(CRC32), body.as_bytes(), 3),
            Err(code),
            "{body:?}"
        );
    }
}

proptest! {
    #[test]
    fn any_data_survives_the_framing(
        chunks in prop::collection::vec(prop::collection::vec(any::<u8>(), 1..40), 0..5),
        step in 1..60usize,
    ) {
        let frame = |chunk: &Vec<u8>| [format!("{:X}\r\n", chunk.len()).as_bytes(), chunk, b"\r\n"].concat();
        let mut body: Vec<u8> = chunks.iter().flat_map(frame).collect();
        body.extend(b"0\r\nX-Amz-Checksum-CRC32: a\r\n\r\n");
        let decoded = decode(Signing::Unsigned, Some(CRC32), &body, step);
        prop_assert_eq!(decoded, Ok((chunks.concat(), Some("a".into()))));
    }
}
