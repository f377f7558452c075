//! Frames that the oracle does not cover: old, unsupported and hostile ones.

use bytes::Bytes;

use crate::join_group::JoinGroupResponse;
use crate::metadata::MetadataRequest;
use crate::produce::{PartitionProduceResponse, ProduceResponse, TopicProduceResponse};
use crate::sasl_authenticate::SaslAuthenticateResponse;
use crate::{
    ApiKey, ErrorCode, MAX_REQUEST_ELEMENTS, Malformed, Problem, Request, RequestHeader, Response,
    decode_request, decode_response, encode_response,
};

/// A request with correlation id 7 from the client `c`.
fn frame(key: u8, version: u8, rest: &[u8]) -> Bytes {
    [&[0, key, 0, version, 0, 0, 0, 7, 0, 1, b'c'], rest].concat().into()
}

fn header(api: ApiKey, version: i16) -> RequestHeader {
    RequestHeader { api, version, correlation_id: 7, client_id: None }
}

fn round_trip(version: i16, response: &Response) -> Response {
    let header = header(response.api(), version);
    let frame = Bytes::from(encode_response(&header, response).concat());
    decode_response(&header, frame.slice(4..)).unwrap()
}

#[test]
fn an_unsupported_version_of_api_versions_gets_those_to_retry_with() {
    let response = decode_request(frame(18, 99, b"?")).unwrap_err().response().unwrap().concat();
    assert_eq!(response, [0, 0, 0, 16, 0, 0, 0, 7, 0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 4]);
    let read = decode_response(&header(ApiKey::ApiVersions, 4), response[4..].to_vec().into());
    assert!(matches!(read, Ok(Response::ApiVersions(it)) if it.api_keys[0].max_version == 4));
}

/// What follows the length and the correlation id in the response to a bad request.
fn refusal(frame: Bytes) -> Option<Vec<u8>> {
    let response = decode_request(frame).unwrap_err().response()?.concat();
    assert_eq!(response[4..8], [0, 0, 0, 7]);
    Some(response[8..].to_vec())
}

#[test]
fn an_unknown_call_or_version_gets_only_the_code_and_a_malformed_request_nothing() {
    assert_eq!(refusal(frame(3, 99, b"")).unwrap(), [0, 35]);
    assert_eq!(refusal(frame(200, 0, b"")).unwrap(), [0, 35]);
    assert_eq!(refusal(frame(3, 1, b"")), None);
}

#[test]
fn an_unsupported_request_gets_the_error_for_each_name_and_never_an_empty_list() {
    let delete_topics = |body: &[u8]| refusal(frame(20, 0, body)).unwrap();
    assert_eq!(delete_topics(b"\0\0\0\x02\0\x01a\0\x01b"), b"\0\0\0\x02\0\x01a\0\x23\0\x01b\0\x23");
    let too_many = [&20_000_u32.to_be_bytes()[..], &vec![0; 40_000]].concat();
    for without_names in [&b"\0\0\0\0"[..], b"\0\0\0\x02\0\x01a", &too_many] {
        assert_eq!(delete_topics(without_names), b"\0\0\0\x01\0\0\0\x23");
    }
}

#[test]
fn a_producer_that_reads_no_responses_gets_none() {
    let produce = |acks| refusal(frame(0, 12, &[0, 0, 0, acks, 0, 0, 0, 9, 1, 0]));
    assert_eq!([0, 1].map(|acks| produce(acks).is_some()), [false, true]);
}

#[test]
fn announced_lengths_are_not_trusted() {
    let problem = |body: &[u8]| decode_request(frame(3, 1, body)).err().map(|bad| bad.problem);
    let malformed = |why| Some(Problem::Malformed(ApiKey::Metadata, 1, why));
    assert_eq!(problem(&i32::MAX.to_be_bytes()), malformed(Malformed::Truncated));
    let topics = |count: usize| [&(count as u32).to_be_bytes()[..], &vec![0; 2 * count]].concat();
    assert_eq!(problem(&topics(MAX_REQUEST_ELEMENTS)), None);
    let too_many = Malformed::TooManyElements(MAX_REQUEST_ELEMENTS);
    assert_eq!(problem(&topics(MAX_REQUEST_ELEMENTS + 1)), malformed(too_many));
}

#[test]
fn tagged_fields_and_trailing_bytes_are_skipped() {
    let tags = [2, 0, 1, 9, 5, 2, 9, 9];
    let (_, request) =
        decode_request(frame(3, 12, &[&tags[..], &[0, 1, 0], &tags, &[9]].concat())).unwrap();
    assert_eq!(request, MetadataRequest { topics: None, ..Default::default() }.into());
}

#[test]
fn produce_before_version_3_has_fewer_fields() {
    let (_, request) = decode_request(frame(0, 2, &[0, 1, 0, 0, 0, 9, 0, 0, 0, 0])).unwrap();
    assert!(matches!(request, Request::Produce(it) if (it.acks, it.timeout_ms) == (1, 9)));
    let partition_responses = vec![PartitionProduceResponse::default()];
    let responses = vec![TopicProduceResponse { name: "t".into(), partition_responses }];
    let response = ProduceResponse { responses, throttle_time_ms: 0 }.into();
    let length = |version| encode_response(&header(ApiKey::Produce, version), &response)[0].len();
    assert_eq!([0, 1, 2, 3].map(length), [33, 37, 45, 45]);
}

#[test]
fn large_bytes_are_shared_in_both_directions() {
    let auth_bytes = Bytes::from(vec![1; 100_000]);
    let response =
        SaslAuthenticateResponse { auth_bytes: auth_bytes.clone(), ..Default::default() };
    let parts = encode_response(&header(ApiKey::SaslAuthenticate, 2), &response.into());
    assert_eq!(parts[1].as_ptr(), auth_bytes.as_ptr());
    let frame = frame(36, 0, &[0, 0, 0, 1, 42]);
    let (_, request) = decode_request(frame.clone()).unwrap();
    assert!(
        matches!(request, Request::SaslAuthenticate(it) if it.auth_bytes.as_ptr() == frame[15..].as_ptr())
    );
}

#[test]
fn null_is_empty_in_versions_that_forbid_it() {
    let null = JoinGroupResponse { protocol_name: None, ..Default::default() }.into();
    let empty = JoinGroupResponse { protocol_name: Some(String::new()), ..Default::default() };
    assert_eq!((round_trip(6, &null), round_trip(7, &null)), (empty.into(), null));
}

#[test]
fn a_long_string_is_cut_between_characters() {
    let response = |length| {
        let (error_code, error_message) = (ErrorCode(1), Some("é".repeat(length)));
        SaslAuthenticateResponse { error_code, error_message, ..Default::default() }.into()
    };
    for version in [0, 2] {
        assert_eq!(round_trip(version, &response(20_000)), response(16_383));
    }
}
