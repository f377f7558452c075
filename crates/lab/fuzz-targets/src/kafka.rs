//! Requests, responses and batches of Kafka's protocol.

use crate::Target;
use bytes::Bytes;
use synod_kafka_wire::records::{
    self, BatchBuilder, Codec, HEADER_BYTES, Header, Record, Sequence,
};
use synod_kafka_wire::{
    ApiKey, RequestHeader, decode_request, decode_response, encode_request, encode_response,
};

/// A request without its length.
pub(crate) const REQUESTS: Target = Target {
    name: "kafka_requests",
    run: |input| {
        let (mut header, request) = match decode_request(Bytes::copy_from_slice(input)) {
            Ok(decoded) => decoded,
            Err(bad) => {
                // The response to an unsupported call reads the request, to repeat parts of it.
                _ = bad.response();
                return false;
            }
        };
        // Replacing invalid UTF-8 may have made it too long.
        header.client_id = None;
        let again = decode_request(without_length(&encode_request(&header, &request))).unwrap();
        // A null that the version forbids becomes empty, so compare the bytes.
        assert_eq!(encode_request(&again.0, &again.1), encode_request(&header, &request));
        true
    },
    seeds: || {
        let seed = |(api, version): (ApiKey, i16)| {
            [&api.code().to_be_bytes()[..], &version.to_be_bytes(), &[0; 6]].concat()
        };
        calls().map(seed).flat_map(with_bodies).collect()
    },
    is_slow: false,
};

/// The key and the version of a request in a byte each, and its response without the length.
pub(crate) const RESPONSES: Target = Target {
    name: "kafka_responses",
    run: |input| {
        let [key, version, frame @ ..] = input else { return false };
        let (api, version) = (ApiKey::from_code((*key).into()), i16::from(*version));
        let Some(api) = api.filter(|api| api.versions().contains(&version)) else { return false };
        let header = RequestHeader { api, version, correlation_id: 0, client_id: None };
        let Ok(response) = decode_response(&header, Bytes::copy_from_slice(frame)) else {
            return false;
        };
        let written = encode_response(&header, &response);
        // A refusal of ApiVersions is read as version 0, whatever was asked.
        if api != ApiKey::ApiVersions {
            let again = decode_response(&header, without_length(&written)).unwrap();
            assert_eq!(encode_response(&header, &again), written);
        }
        true
    },
    seeds: || {
        let seed =
            |(api, version): (ApiKey, i16)| vec![api.code() as u8, version as u8, 0, 0, 0, 0];
        calls().map(seed).flat_map(with_bodies).collect()
    },
    is_slow: false,
};

/// A batch. The target corrects its length and checksum.
pub(crate) const RECORDS: Target = Target {
    name: "kafka_records",
    run: |input| {
        let _ = records::split_batch(&mut Bytes::copy_from_slice(input));
        let mut batch = input.to_vec();
        if batch.len() >= HEADER_BYTES {
            batch[8..12].copy_from_slice(&(input.len() as u32 - 12).to_be_bytes());
            records::set_sequence(&mut batch, Sequence::NONE);
        }
        let Some(mut read) = read_all(&batch.into()) else { return false };
        for (offset_delta, record) in (0..).zip(&mut read) {
            record.offset_delta = offset_delta;
        }
        assert_eq!(read_all(&write_all(&read, Codec::None)), Some(read));
        true
    },
    seeds: || {
        let headers = vec![Header { key: "name".into(), value: None }];
        let (key, value) = (Some("key".into()), Some("value ".repeat(9).into()));
        let records = [Record { key, value, headers, ..Record::default() }, Record::default()];
        let mut seeds = Codec::ALL.map(|codec| write_all(&records, codec).to_vec()).to_vec();
        let (header, block) = seeds[Codec::Snappy as usize].split_at(HEADER_BYTES);
        let length = (block.len() as u32).to_be_bytes();
        seeds.push([header, b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01", &length, block].concat());
        seeds
    },
    is_slow: false,
};

fn calls() -> impl Iterator<Item = (ApiKey, i16)> {
    ApiKey::ALL.into_iter().flat_map(|api| api.versions().map(move |version| (api, version)))
}

/// Zeros are an empty message of any call. The other bodies have arrays, in flexible versions.
fn with_bodies(head: Vec<u8>) -> [Vec<u8>; 3] {
    [&[][..], &[0, 2, 2, b't', 2], &[0, 0, 0, 0, 0, 2, 2, b't', 2]]
        .map(|start| [&head[..], start, &[0; 64]].concat())
}

fn without_length(parts: &[Bytes]) -> Bytes {
    Bytes::from(parts.concat()).slice(4..)
}

fn read_all(batch: &Bytes) -> Option<Vec<Record>> {
    let read = records::read(batch, 1 << 20).and_then(Iterator::collect).ok();
    let is_scanned = records::scan(batch, 1 << 20, drop).is_ok();
    assert_eq!(is_scanned, read.is_some(), "a node accepts exactly what consumers can read");
    read
}

fn write_all(records: &[Record], codec: Codec) -> Bytes {
    let mut builder = BatchBuilder::default();
    records.iter().for_each(|record| builder.push(record));
    builder.finish(codec, Sequence::NONE)
}
