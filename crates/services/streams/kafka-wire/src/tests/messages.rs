//! Random messages of every call and version, through our codec and the oracle's.

use std::fmt::Debug;

use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::messages as oracle;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use synod_random::SplitMix64 as Random;

use super::sample::{Sample, UUID};
use crate::{
    ApiKey, RequestHeader, decode_request, decode_response, encode_request, encode_response,
};

const SAMPLES: usize = 20;

fn without_length(parts: &[Bytes]) -> Bytes {
    let mut frame = Bytes::from(parts.concat());
    assert_eq!(frame.get_u32() as usize, frame.len());
    frame
}

/// Returns the oracle's view of a frame's message, after checking that it writes the same bytes.
fn oracle_reads<Header, Body>(frame: &Bytes, version: i16) -> String
where
    Header: Decodable + Encodable,
    Body: Decodable + Encodable + HeaderVersion + Debug,
{
    let (mut rest, mut written) = (frame.clone(), BytesMut::new());
    let header = Header::decode(&mut rest, Body::header_version(version)).unwrap();
    let body = Body::decode(&mut rest, version).unwrap();
    header.encode(&mut written, Body::header_version(version)).unwrap();
    body.encode(&mut written, version).unwrap();
    assert_eq!(written, frame, "version {version} of {body:?}");
    format!("{body:?}")
}

/// Splits a message's debug text into pieces like `name: value`, without the wrappers of types.
fn fields(text: &str) -> Vec<String> {
    let mut text = text
        .replace(&format!("{UUID:?}"), "abababab-abab-abab-abab-abababababab")
        .replace(&format!("{:?}", [0; 16]), "00000000-0000-0000-0000-000000000000")
        // An empty message would hide the one that Java's clients have for the code.
        .replace("error_message: Some(\"\")", "error_message: None");
    let wrappers = ["TopicName(", "BrokerId(", "GroupId(", "TransactionalId(", "ProducerId("];
    for wrapper in wrappers.into_iter().chain(["UNKNOWN (", "NONE (", ")"]) {
        text = text.replace(wrapper, "");
    }
    text.split([',', '{', '}']).map(|piece| piece.trim().to_owned()).collect()
}

/// Equal bytes do not show that two fields of one type have changed places, or a wrong default.
fn assert_same_fields(ours: &dyn Debug, theirs: &str, version: i16) {
    let mut rest = fields(theirs).into_iter();
    for field in fields(&format!("{ours:?}")).iter().filter(|piece| !piece.is_empty()) {
        assert!(rest.any(|it| it == *field), "version {version}: no `{field}` in {theirs}");
    }
}

fn headers(api: ApiKey) -> impl Iterator<Item = RequestHeader> {
    // The oracle lacks these; `frames.rs` covers them.
    let known = api.versions().filter(move |version| api != ApiKey::Produce || *version >= 3);
    let header = move |version| RequestHeader {
        api,
        version,
        correlation_id: 7,
        client_id: Some("c".into()),
    };
    known.flat_map(move |version| std::iter::repeat_n(header(version), SAMPLES))
}

macro_rules! agree {
    ($($api:ident $module:ident $request:ident $response:ident)*) => {
        #[test]
        fn every_call_is_checked() {
            assert_eq!([$(ApiKey::$api),*], ApiKey::ALL);
        }

        $(#[test]
        fn $module() {
            assert_eq!(ApiKey::$api.code(), oracle::ApiKey::$api as i16);
            let mut random = Random::new(1);
            for header in headers(ApiKey::$api) {
                let version = header.version;
                let request = crate::$module::$request::sample(&mut random, version);
                let frame = without_length(&encode_request(&header, &request.clone().into()));
                let theirs = oracle_reads::<oracle::RequestHeader, oracle::$request>(&frame, version);
                assert_same_fields(&request, &theirs, version);
                assert_eq!(decode_request(frame), Ok((header.clone(), request.into())));

                let response = crate::$module::$response::sample(&mut random, version);
                let frame = without_length(&encode_response(&header, &response.clone().into()));
                let theirs = oracle_reads::<oracle::ResponseHeader, oracle::$response>(&frame, version);
                assert_same_fields(&response, &theirs, version);
                assert_eq!(decode_response(&header, frame), Ok(response.into()));
            }
        })*
    };
}

agree! {
    Produce produce ProduceRequest ProduceResponse
    Fetch fetch FetchRequest FetchResponse
    ListOffsets list_offsets ListOffsetsRequest ListOffsetsResponse
    Metadata metadata MetadataRequest MetadataResponse
    OffsetCommit offset_commit OffsetCommitRequest OffsetCommitResponse
    OffsetFetch offset_fetch OffsetFetchRequest OffsetFetchResponse
    FindCoordinator find_coordinator FindCoordinatorRequest FindCoordinatorResponse
    JoinGroup join_group JoinGroupRequest JoinGroupResponse
    Heartbeat heartbeat HeartbeatRequest HeartbeatResponse
    LeaveGroup leave_group LeaveGroupRequest LeaveGroupResponse
    SyncGroup sync_group SyncGroupRequest SyncGroupResponse
    DescribeGroups describe_groups DescribeGroupsRequest DescribeGroupsResponse
    ListGroups list_groups ListGroupsRequest ListGroupsResponse
    SaslHandshake sasl_handshake SaslHandshakeRequest SaslHandshakeResponse
    ApiVersions api_versions ApiVersionsRequest ApiVersionsResponse
    CreateTopics create_topics CreateTopicsRequest CreateTopicsResponse
    DeleteTopics delete_topics DeleteTopicsRequest DeleteTopicsResponse
    DeleteRecords delete_records DeleteRecordsRequest DeleteRecordsResponse
    InitProducerId init_producer_id InitProducerIdRequest InitProducerIdResponse
    OffsetForLeaderEpoch offset_for_leader_epoch OffsetForLeaderEpochRequest OffsetForLeaderEpochResponse
    AddPartitionsToTxn add_partitions_to_txn AddPartitionsToTxnRequest AddPartitionsToTxnResponse
    AddOffsetsToTxn add_offsets_to_txn AddOffsetsToTxnRequest AddOffsetsToTxnResponse
    EndTxn end_txn EndTxnRequest EndTxnResponse
    TxnOffsetCommit txn_offset_commit TxnOffsetCommitRequest TxnOffsetCommitResponse
    DescribeAcls describe_acls DescribeAclsRequest DescribeAclsResponse
    CreateAcls create_acls CreateAclsRequest CreateAclsResponse
    DeleteAcls delete_acls DeleteAclsRequest DeleteAclsResponse
    DescribeConfigs describe_configs DescribeConfigsRequest DescribeConfigsResponse
    AlterConfigs alter_configs AlterConfigsRequest AlterConfigsResponse
    DescribeLogDirs describe_log_dirs DescribeLogDirsRequest DescribeLogDirsResponse
    SaslAuthenticate sasl_authenticate SaslAuthenticateRequest SaslAuthenticateResponse
    CreatePartitions create_partitions CreatePartitionsRequest CreatePartitionsResponse
    DeleteGroups delete_groups DeleteGroupsRequest DeleteGroupsResponse
    IncrementalAlterConfigs incremental_alter_configs IncrementalAlterConfigsRequest IncrementalAlterConfigsResponse
    AlterPartitionReassignments alter_partition_reassignments AlterPartitionReassignmentsRequest AlterPartitionReassignmentsResponse
    ListPartitionReassignments list_partition_reassignments ListPartitionReassignmentsRequest ListPartitionReassignmentsResponse
    OffsetDelete offset_delete OffsetDeleteRequest OffsetDeleteResponse
    DescribeCluster describe_cluster DescribeClusterRequest DescribeClusterResponse
    DescribeProducers describe_producers DescribeProducersRequest DescribeProducersResponse
    DescribeTransactions describe_transactions DescribeTransactionsRequest DescribeTransactionsResponse
    ListTransactions list_transactions ListTransactionsRequest ListTransactionsResponse
    ConsumerGroupHeartbeat consumer_group_heartbeat ConsumerGroupHeartbeatRequest ConsumerGroupHeartbeatResponse
    ConsumerGroupDescribe consumer_group_describe ConsumerGroupDescribeRequest ConsumerGroupDescribeResponse
}

#[test]
fn error_codes_have_the_oracles_names() {
    for code in (-1..=106).chain(110..=113).chain([128]).filter(|code| *code != 0) {
        let theirs = format!("{:?}", kafka_protocol::ResponseError::try_from_code(code).unwrap());
        assert_eq!(crate::ErrorCode(code).name().replace('_', ""), theirs.to_uppercase());
    }
}
