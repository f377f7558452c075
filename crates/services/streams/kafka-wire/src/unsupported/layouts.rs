//! The form of the error response for each call and version that clients of Kafka 4.4 or earlier send, and that is not offered.
//!
//! `tests/streams/test_unsupported.py` decodes each with the codecs of Java's client and of franz-go.

use std::ops::RangeInclusive;

use Part::{Acks, Code, Each, Empty, Ignored, Key, Name, Number, Reason, Text, Values, Zero};

/// A field, by what an error response does with it.
pub(super) enum Part {
    /// A number of so many bytes, which is -1 in a response.
    Number(usize),
    /// So many bytes, which are zero in a response.
    Zero(usize),
    /// A string, which is empty in a response.
    Text,
    /// Bytes. In a response, empty bytes or an empty array.
    Empty,
    /// So many bytes that the response repeats. An element has its keys and names in the same order in both.
    Key(usize),
    /// A string that the response repeats.
    Name,
    /// An array of structures. The response has an element for each of the request's.
    Each(&'static [Part]),
    /// The same in a request whose elements are bare values.
    Values(&'static Part),
    /// An array of a request whose elements the response does not repeat.
    Ignored(&'static Part),
    /// The `acks` of `Produce`.
    Acks,
    /// The error code.
    Code,
    /// The error message.
    Reason,
}

/// Some versions of a call.
pub(super) struct Layout {
    pub(super) key: i16,
    pub(super) name: &'static str,
    pub(super) versions: RangeInclusive<i16>,
    pub(super) is_flexible: bool,
    /// Ends with the last array that the response repeats.
    pub(super) request: &'static [Part],
    pub(super) response: &'static [Part],
}

const fn fixed(
    key: i16,
    name: &'static str,
    versions: RangeInclusive<i16>,
    request: &'static [Part],
    response: &'static [Part],
) -> Layout {
    Layout { key, name, versions, is_flexible: false, request, response }
}

const fn flexible(
    key: i16,
    name: &'static str,
    versions: RangeInclusive<i16>,
    request: &'static [Part],
    response: &'static [Part],
) -> Layout {
    Layout { key, name, versions, is_flexible: true, request, response }
}

const I8: Part = Number(1);
const I16: Part = Number(2);
const I32: Part = Number(4);
const I64: Part = Number(8);
const BOOL: Part = Zero(1);
const UUID: Part = Zero(16);
const THROTTLE: Part = Zero(4);
/// A structure that may be null, and is.
const NULL: Part = Number(1);
/// The index of a partition.
const INDEX: Part = Key(4);
/// The id of a topic.
const ID: Part = Key(16);
const INDEXES: Part = Values(&INDEX);
const NAMES: Part = Values(&Name);
const PARTITION_CODES: Part = Each(&[Name, Each(&[INDEX, Code])]);
const FETCHED_TOPICS: Part = Each(&[ID, Each(&[INDEX, I32, I64, I32, I64, I32])]);
const FETCHED_PARTITIONS: Part =
    Each(&[ID, Each(&[INDEX, Code, I64, I64, I64, Empty, I32, Empty])]);
const NEW_TOPICS: Part = Each(&[Name, I32, I16, Each(&[I32, INDEXES]), Each(&[Text, Text])]);
const QUOTA_CHANGES: Part = Each(&[Each(&[Name, Name]), Ignored(&Each(&[Text, I64, BOOL]))]);

/// Key, name, versions, request, response. The calls that only Kafka's own servers send to each other are left out.
#[rustfmt::skip]
pub(super) static LAYOUTS: &[Layout] = &[
    flexible(0, "Produce", 10..=12, &[Text, Acks, I32, Each(&[Name, Each(&[INDEX, Empty])])], &[Each(&[Name, Each(&[INDEX, Code, I64, I64, I64, Empty, Reason])]), THROTTLE]),
    flexible(0, "Produce", 13..=13, &[Text, Acks, I32, Each(&[ID, Each(&[INDEX, Empty])])], &[Each(&[ID, Each(&[INDEX, Code, I64, I64, I64, Empty, Reason])]), THROTTLE]),
    fixed(1, "Fetch", 0..=0, &[I32, I32, I32, Each(&[Name, Each(&[INDEX, I64, I32])])], &[Each(&[Name, Each(&[INDEX, Code, I64, Empty])])]),
    fixed(1, "Fetch", 1..=2, &[I32, I32, I32, Each(&[Name, Each(&[INDEX, I64, I32])])], &[THROTTLE, Each(&[Name, Each(&[INDEX, Code, I64, Empty])])]),
    fixed(1, "Fetch", 3..=3, &[I32, I32, I32, I32, Each(&[Name, Each(&[INDEX, I64, I32])])], &[THROTTLE, Each(&[Name, Each(&[INDEX, Code, I64, Empty])])]),
    flexible(1, "Fetch", 14..=14, &[I32, I32, I32, I32, I8, I32, I32, FETCHED_TOPICS], &[THROTTLE, Code, Zero(4), FETCHED_PARTITIONS]),
    flexible(1, "Fetch", 15..=18, &[I32, I32, I32, I8, I32, I32, FETCHED_TOPICS], &[THROTTLE, Code, Zero(4), FETCHED_PARTITIONS]),
    fixed(2, "ListOffsets", 0..=0, &[I32, Each(&[Name, Each(&[INDEX, I64, I32])])], &[Each(&[Name, Each(&[INDEX, Code, Empty])])]),
    flexible(2, "ListOffsets", 8..=11, &[I32, I8, Each(&[Name, Each(&[INDEX, I32, I64])])], &[THROTTLE, Each(&[Name, Each(&[INDEX, Code, I64, I64, I32])])]),
    flexible(3, "Metadata", 13..=13, &[Each(&[UUID, Name])], &[THROTTLE, Empty, Text, I32, Each(&[Code, Name, UUID, BOOL, Empty, Zero(4)]), Code]),
    fixed(8, "OffsetCommit", 0..=0, &[Text, Each(&[Name, Each(&[INDEX, I64, Text])])], &[PARTITION_CODES]),
    fixed(8, "OffsetCommit", 1..=1, &[Text, I32, Text, Each(&[Name, Each(&[INDEX, I64, I64, Text])])], &[PARTITION_CODES]),
    flexible(8, "OffsetCommit", 10..=10, &[Text, I32, Text, Text, Each(&[ID, Each(&[INDEX, I64, I32, Text])])], &[THROTTLE, Each(&[ID, Each(&[INDEX, Code])])]),
    fixed(9, "OffsetFetch", 0..=0, &[Text, Each(&[Name, INDEXES])], &[Each(&[Name, Each(&[INDEX, I64, Text, Code])])]),
    flexible(9, "OffsetFetch", 10..=10, &[Each(&[Name, Text, I32, Each(&[ID, INDEXES])])], &[THROTTLE, Each(&[Name, Empty, Code])]),
    flexible(10, "FindCoordinator", 5..=6, &[I8, NAMES], &[THROTTLE, Each(&[Name, I32, Text, I32, Code, Reason])]),
    flexible(15, "DescribeGroups", 6..=6, &[NAMES], &[THROTTLE, Each(&[Code, Reason, Name, Text, Text, Text, Empty, Zero(4)])]),
    fixed(19, "CreateTopics", 0..=0, &[NEW_TOPICS], &[Each(&[Name, Code])]),
    fixed(19, "CreateTopics", 1..=1, &[NEW_TOPICS], &[Each(&[Name, Code, Reason])]),
    fixed(20, "DeleteTopics", 0..=0, &[NAMES], &[Each(&[Name, Code])]),
    flexible(22, "InitProducerId", 5..=5, &[], &[THROTTLE, Code, I64, I16]),
    flexible(22, "InitProducerId", 6..=6, &[], &[THROTTLE, Code, I64, I16, I64, I16]),
    fixed(23, "OffsetForLeaderEpoch", 0..=0, &[Each(&[Name, Each(&[INDEX, I32])])], &[Each(&[Name, Each(&[Code, INDEX, I64])])]),
    fixed(23, "OffsetForLeaderEpoch", 1..=1, &[Each(&[Name, Each(&[INDEX, I32])])], &[Each(&[Name, Each(&[Code, INDEX, I32, I64])])]),
    flexible(24, "AddPartitionsToTxn", 4..=5, &[], &[THROTTLE, Code, Empty]),
    flexible(25, "AddOffsetsToTxn", 4..=4, &[], &[THROTTLE, Code]),
    flexible(26, "EndTxn", 4..=4, &[], &[THROTTLE, Code]),
    flexible(26, "EndTxn", 5..=5, &[], &[THROTTLE, Code, I64, I16]),
    fixed(27, "WriteTxnMarkers", 0..=0, &[], &[Each(&[I64, PARTITION_CODES])]),
    flexible(27, "WriteTxnMarkers", 1..=2, &[], &[Each(&[I64, PARTITION_CODES])]),
    flexible(28, "TxnOffsetCommit", 4..=5, &[Text, Text, I64, I16, I32, Text, Text, Each(&[Name, Each(&[INDEX, I64, I32, Text])])], &[THROTTLE, PARTITION_CODES]),
    flexible(28, "TxnOffsetCommit", 6..=6, &[Text, Text, I64, I16, I32, Text, Text, Each(&[ID, Each(&[INDEX, I64, I32, Text])])], &[THROTTLE, Each(&[ID, Each(&[INDEX, Code])])]),
    fixed(29, "DescribeAcls", 0..=0, &[], &[THROTTLE, Code, Reason, Empty]),
    flexible(29, "DescribeAcls", 3..=3, &[], &[THROTTLE, Code, Reason, Empty]),
    fixed(30, "CreateAcls", 0..=0, &[Each(&[I8, Text, Text, Text, I8, I8])], &[THROTTLE, Each(&[Code, Reason])]),
    flexible(30, "CreateAcls", 3..=3, &[Each(&[I8, Text, I8, Text, Text, I8, I8])], &[THROTTLE, Each(&[Code, Reason])]),
    fixed(31, "DeleteAcls", 0..=0, &[Each(&[I8, Text, Text, Text, I8, I8])], &[THROTTLE, Each(&[Code, Reason, Empty])]),
    flexible(31, "DeleteAcls", 3..=3, &[Each(&[I8, Text, I8, Text, Text, I8, I8])], &[THROTTLE, Each(&[Code, Reason, Empty])]),
    fixed(32, "DescribeConfigs", 0..=0, &[Each(&[Key(1), Name, NAMES])], &[THROTTLE, Each(&[Code, Reason, Key(1), Name, Empty])]),
    fixed(34, "AlterReplicaLogDirs", 0..=1, &[], &[THROTTLE, PARTITION_CODES]),
    flexible(34, "AlterReplicaLogDirs", 2..=2, &[], &[THROTTLE, PARTITION_CODES]),
    fixed(35, "DescribeLogDirs", 0..=0, &[], &[THROTTLE, Each(&[Code, Text, Empty])]),
    flexible(35, "DescribeLogDirs", 4..=5, &[], &[THROTTLE, Code, Empty]),
    fixed(38, "CreateDelegationToken", 0..=1, &[], &[Code, Text, Text, I64, I64, I64, Text, Empty, THROTTLE]),
    flexible(38, "CreateDelegationToken", 2..=2, &[], &[Code, Text, Text, I64, I64, I64, Text, Empty, THROTTLE]),
    flexible(38, "CreateDelegationToken", 3..=3, &[], &[Code, Text, Text, Text, Text, I64, I64, I64, Text, Empty, THROTTLE]),
    fixed(39, "RenewDelegationToken", 0..=1, &[], &[Code, I64, THROTTLE]),
    flexible(39, "RenewDelegationToken", 2..=2, &[], &[Code, I64, THROTTLE]),
    fixed(40, "ExpireDelegationToken", 0..=1, &[], &[Code, I64, THROTTLE]),
    flexible(40, "ExpireDelegationToken", 2..=2, &[], &[Code, I64, THROTTLE]),
    fixed(41, "DescribeDelegationToken", 0..=1, &[], &[Code, Empty, THROTTLE]),
    flexible(41, "DescribeDelegationToken", 2..=3, &[], &[Code, Empty, THROTTLE]),
    flexible(42, "DeleteGroups", 3..=3, &[NAMES], &[THROTTLE, Each(&[Name, Code, Reason])]),
    fixed(43, "ElectLeaders", 0..=0, &[Each(&[Name, INDEXES])], &[THROTTLE, Each(&[Name, Each(&[INDEX, Code, Reason])])]),
    fixed(43, "ElectLeaders", 1..=1, &[I8, Each(&[Name, INDEXES])], &[THROTTLE, Code, Each(&[Name, Each(&[INDEX, Code, Reason])])]),
    flexible(43, "ElectLeaders", 2..=2, &[I8, Each(&[Name, INDEXES])], &[THROTTLE, Code, Each(&[Name, Each(&[INDEX, Code, Reason])])]),
    fixed(48, "DescribeClientQuotas", 0..=0, &[], &[THROTTLE, Code, Reason, Empty]),
    flexible(48, "DescribeClientQuotas", 1..=1, &[], &[THROTTLE, Code, Reason, Empty]),
    fixed(49, "AlterClientQuotas", 0..=0, &[QUOTA_CHANGES], &[THROTTLE, Each(&[Code, Reason, Each(&[Name, Name])])]),
    flexible(49, "AlterClientQuotas", 1..=1, &[QUOTA_CHANGES], &[THROTTLE, Each(&[Code, Reason, Each(&[Name, Name])])]),
    flexible(50, "DescribeUserScramCredentials", 0..=0, &[Each(&[Name])], &[THROTTLE, Code, Reason, Each(&[Name, Code, Reason, Empty])]),
    flexible(51, "AlterUserScramCredentials", 0..=0, &[Each(&[Name, I8]), Each(&[Name, I8, I32, Empty, Empty])], &[THROTTLE, Each(&[Name, Code, Reason])]),
    flexible(55, "DescribeQuorum", 0..=1, &[], &[Code, Empty]),
    flexible(55, "DescribeQuorum", 2..=2, &[], &[Code, Reason, Empty, Empty]),
    flexible(57, "UpdateFeatures", 0..=1, &[], &[THROTTLE, Code, Reason, Empty]),
    flexible(57, "UpdateFeatures", 2..=2, &[], &[THROTTLE, Code, Reason]),
    flexible(60, "DescribeCluster", 2..=2, &[], &[THROTTLE, Code, Reason, I8, Text, I32, Empty, Zero(4)]),
    flexible(64, "UnregisterBroker", 0..=0, &[], &[THROTTLE, Code, Reason]),
    flexible(66, "ListTransactions", 1..=2, &[], &[THROTTLE, Code, Empty, Empty]),
    flexible(71, "GetTelemetrySubscriptions", 0..=0, &[], &[THROTTLE, Code, UUID, I32, Empty, I32, I32, BOOL, Empty]),
    flexible(72, "PushTelemetry", 0..=0, &[], &[THROTTLE, Code]),
    flexible(74, "ListConfigResources", 0..=1, &[], &[THROTTLE, Code, Empty]),
    flexible(75, "DescribeTopicPartitions", 0..=0, &[Each(&[Name])], &[THROTTLE, Each(&[Code, Name, UUID, BOOL, Empty, Zero(4)]), NULL]),
    flexible(76, "ShareGroupHeartbeat", 0..=1, &[], &[THROTTLE, Code, Reason, Text, I32, I32, NULL]),
    flexible(77, "ShareGroupDescribe", 0..=1, &[NAMES], &[THROTTLE, Each(&[Code, Reason, Name, Text, I32, I32, Text, Empty, Zero(4)])]),
    flexible(78, "ShareFetch", 0..=0, &[], &[THROTTLE, Code, Reason, Empty, Empty]),
    flexible(78, "ShareFetch", 1..=2, &[], &[THROTTLE, Code, Reason, I32, Empty, Empty]),
    flexible(79, "ShareAcknowledge", 0..=1, &[], &[THROTTLE, Code, Reason, Empty, Empty]),
    flexible(79, "ShareAcknowledge", 2..=2, &[], &[THROTTLE, Code, Reason, I32, Empty, Empty]),
    flexible(80, "AddRaftVoter", 0..=1, &[], &[THROTTLE, Code, Reason]),
    flexible(81, "RemoveRaftVoter", 0..=0, &[], &[THROTTLE, Code, Reason]),
    flexible(88, "StreamsGroupHeartbeat", 0..=0, &[], &[THROTTLE, Code, Reason, Text, I32, I32, I32, I32, Empty, Empty, Empty, Empty, I32, Empty]),
    flexible(88, "StreamsGroupHeartbeat", 1..=1, &[], &[THROTTLE, Code, Reason, Text, I32, I32, I32, I64, Empty, Empty, Empty, Empty, BOOL, I32, Empty]),
    flexible(89, "StreamsGroupDescribe", 0..=0, &[NAMES], &[THROTTLE, Each(&[Code, Reason, Name, Text, I32, I32, NULL, Empty, Zero(4)])]),
    flexible(89, "StreamsGroupDescribe", 1..=1, &[NAMES], &[THROTTLE, Each(&[Code, Reason, Name, Text, I32, I32, NULL, Empty, Zero(4), NULL, Zero(1), Text])]),
    flexible(90, "DescribeShareGroupOffsets", 0..=1, &[Each(&[Name, Each(&[Name, INDEXES])])], &[THROTTLE, Each(&[Name, Empty, Code, Reason])]),
    flexible(91, "AlterShareGroupOffsets", 0..=0, &[], &[THROTTLE, Code, Reason, Empty]),
    flexible(92, "DeleteShareGroupOffsets", 0..=0, &[], &[THROTTLE, Code, Reason, Empty]),
    flexible(93, "StreamsGroupTopologyDescriptionUpdate", 0..=0, &[], &[THROTTLE, Code, Reason]),
    flexible(94, "UnregisterController", 0..=0, &[], &[THROTTLE, Code, Reason]),
];
