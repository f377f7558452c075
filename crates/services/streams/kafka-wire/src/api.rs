//! The table of calls: their keys, versions and messages.

use std::ops::RangeInclusive;

use crate::api_versions::{ApiVersion, ApiVersionsResponse};
use crate::field::Field;
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

/// The first flexible version of a call that has none.
const NEVER: i16 = i16::MAX;

macro_rules! calls {
    ($($code:literal $name:ident $versions:expr, $flexible:expr,
       $module:ident::{$request:ident, $response:ident};)*) => {
        /// A call of Kafka's protocol.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum ApiKey {
            $(#[doc = concat!("See [`crate::", stringify!($module), "`].")] $name,)*
        }

        impl ApiKey {
            /// Every call, by ascending code.
            pub const ALL: [Self; [$($code),*].len()] = [$(Self::$name),*];

            /// The call with this number, if this crate has it.
            #[must_use]
            pub fn from_code(code: i16) -> Option<Self> {
                match code {
                    $($code => Some(Self::$name),)*
                    _ => None,
                }
            }

            /// The call's number in a request's header.
            #[must_use]
            pub fn code(self) -> i16 {
                match self { $(Self::$name => $code,)* }
            }

            /// Kafka's name of the call.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)* }
            }

            /// The versions that this crate reads and writes.
            #[must_use]
            pub fn versions(self) -> RangeInclusive<i16> {
                match self { $(Self::$name => $versions,)* }
            }

            /// Whether this version has compact lengths and tagged fields.
            pub(crate) fn is_flexible(self, version: i16) -> bool {
                version >= match self { $(Self::$name => $flexible,)* }
            }
        }

        bodies!(Request, "The body of any request.", $($name $module $request)*);
        bodies!(Response, "The body of any response.", $($name $module $response)*);
    };
}

macro_rules! bodies {
    ($any:ident, $doc:literal, $($name:ident $module:ident $body:ident)*) => {
        #[doc = $doc]
        #[derive(Clone, Debug, PartialEq)]
        pub enum $any {
            $(
                #[doc = concat!("See [`crate::", stringify!($module), "`].")]
                $name(crate::$module::$body),
            )*
        }

        impl $any {
            /// The call that this message belongs to.
            #[must_use]
            pub fn api(&self) -> ApiKey {
                match self { $(Self::$name(_) => ApiKey::$name,)* }
            }

            pub(crate) fn read(api: ApiKey, reader: &mut Reader) -> Result<Self, Malformed> {
                match api { $(ApiKey::$name => Field::read(reader).map(Self::$name),)* }
            }

            pub(crate) fn write(&self, writer: &mut Writer) {
                match self { $(Self::$name(body) => body.write(writer),)* }
            }
        }

        $(
            impl From<crate::$module::$body> for $any {
                fn from(body: crate::$module::$body) -> Self {
                    Self::$name(body)
                }
            }

            impl TryFrom<$any> for crate::$module::$body {
                type Error = ApiKey;

                fn try_from(any: $any) -> Result<Self, ApiKey> {
                    match any {
                        $any::$name(body) => Ok(body),
                        other => Err(other.api()),
                    }
                }
            }
        )*
    };
}

// Key, name, versions, first flexible version, messages.
//
// The lower bounds matter: older releases of librdkafka enable a feature only if one exact version
// is offered, and compress only if Produce begins at 0. Raise the upper bounds together, as a
// release of Kafka did: kafka-python infers the broker's release from them. These are 3.2's.
calls! {
    0 Produce 0..=9, 9, produce::{ProduceRequest, ProduceResponse};
    1 Fetch 4..=13, 12, fetch::{FetchRequest, FetchResponse};
    2 ListOffsets 1..=7, 6, list_offsets::{ListOffsetsRequest, ListOffsetsResponse};
    3 Metadata 0..=12, 9, metadata::{MetadataRequest, MetadataResponse};
    8 OffsetCommit 2..=9, 8, offset_commit::{OffsetCommitRequest, OffsetCommitResponse};
    9 OffsetFetch 1..=9, 6, offset_fetch::{OffsetFetchRequest, OffsetFetchResponse};
    10 FindCoordinator 0..=4, 3, find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
    11 JoinGroup 0..=9, 6, join_group::{JoinGroupRequest, JoinGroupResponse};
    12 Heartbeat 0..=4, 4, heartbeat::{HeartbeatRequest, HeartbeatResponse};
    13 LeaveGroup 0..=5, 4, leave_group::{LeaveGroupRequest, LeaveGroupResponse};
    14 SyncGroup 0..=5, 4, sync_group::{SyncGroupRequest, SyncGroupResponse};
    15 DescribeGroups 0..=5, 5, describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};
    16 ListGroups 0..=5, 3, list_groups::{ListGroupsRequest, ListGroupsResponse};
    17 SaslHandshake 0..=1, NEVER, sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
    18 ApiVersions 0..=4, 3, api_versions::{ApiVersionsRequest, ApiVersionsResponse};
    19 CreateTopics 2..=7, 5, create_topics::{CreateTopicsRequest, CreateTopicsResponse};
    20 DeleteTopics 1..=6, 4, delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
    21 DeleteRecords 0..=2, 2, delete_records::{DeleteRecordsRequest, DeleteRecordsResponse};
    22 InitProducerId 0..=4, 2, init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
    23 OffsetForLeaderEpoch 2..=4, 4, offset_for_leader_epoch::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
    24 AddPartitionsToTxn 0..=3, 3, add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
    25 AddOffsetsToTxn 0..=3, 3, add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
    26 EndTxn 0..=3, 3, end_txn::{EndTxnRequest, EndTxnResponse};
    28 TxnOffsetCommit 0..=3, 3, txn_offset_commit::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
    29 DescribeAcls 1..=2, 2, describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
    30 CreateAcls 1..=2, 2, create_acls::{CreateAclsRequest, CreateAclsResponse};
    31 DeleteAcls 1..=2, 2, delete_acls::{DeleteAclsRequest, DeleteAclsResponse};
    32 DescribeConfigs 1..=4, 4, describe_configs::{DescribeConfigsRequest, DescribeConfigsResponse};
    33 AlterConfigs 0..=2, 2, alter_configs::{AlterConfigsRequest, AlterConfigsResponse};
    35 DescribeLogDirs 1..=3, 2, describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
    36 SaslAuthenticate 0..=2, 2, sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
    37 CreatePartitions 0..=3, 2, create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse};
    42 DeleteGroups 0..=2, 2, delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};
    44 IncrementalAlterConfigs 0..=1, 1, incremental_alter_configs::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
    45 AlterPartitionReassignments 0..=1, 0, alter_partition_reassignments::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};
    46 ListPartitionReassignments 0..=0, 0, list_partition_reassignments::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};
    47 OffsetDelete 0..=0, NEVER, offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse};
    60 DescribeCluster 0..=1, 0, describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
    61 DescribeProducers 0..=0, 0, describe_producers::{DescribeProducersRequest, DescribeProducersResponse};
    65 DescribeTransactions 0..=0, 0, describe_transactions::{DescribeTransactionsRequest, DescribeTransactionsResponse};
    66 ListTransactions 0..=0, 0, list_transactions::{ListTransactionsRequest, ListTransactionsResponse};
    68 ConsumerGroupHeartbeat 0..=1, 0, consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
    69 ConsumerGroupDescribe 0..=1, 0, consumer_group_describe::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};
}

impl From<ApiKey> for ApiVersion {
    fn from(api: ApiKey) -> Self {
        let (min_version, max_version) = api.versions().into_inner();
        Self { api_key: api.code(), min_version, max_version }
    }
}

impl ApiVersionsResponse {
    /// The response that offers every call of this crate.
    #[must_use]
    pub fn offered() -> Self {
        Self { api_keys: ApiKey::ALL.map(ApiVersion::from).into(), ..Self::default() }
    }
}
