//! Every route of the client port, and who may use it. A route without an entry fails.

mod streams;
mod transactions;

/// What a route needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Needs {
    Nothing,
    /// Nothing, but a token that is not valid is an error, as in etcd.
    NoBadToken,
    /// Any user.
    Login,
    Read,
    Write,
    /// The rights to read and to write.
    Both,
    /// An administrator, to read.
    RootReads,
    /// An administrator. The audit log has each call.
    Root,
}

/// Who asks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Caller {
    Nobody,
    /// With a token that no login has returned.
    Unknown,
    Reader,
    Writer,
    Administrator,
}
use crate::common::clients::Clients;
use crate::common::http::{get, request};
use crate::common::server::Server;
use Caller::{Administrator, Nobody, Reader, Unknown, Writer};
use Needs::{Both, Login, NoBadToken, Nothing, Read, Root, RootReads, Write};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::{Buf, BufMut, Bytes};
use prost::Message;
use prost_reflect::{
    DescriptorPool, DynamicMessage, Kind, MessageDescriptor, ReflectMessage, Value,
};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Duration;
use synod_access::AuditResult;
use synod_etcd_server::gateway_paths;
use synod_etcd_server::proto::authpb::Permission;
use synod_etcd_server::proto::authpb::permission::Type;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_etcd_server::proto::synod::lock::v1::{AcquireRequest, Exclusive, Mode, mode};
use synod_frontend::PAGES;
use synod_service::errors::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

const CALLERS: [Caller; 5] = [Nobody, Unknown, Reader, Writer, Administrator];

fn is_allowed(caller: Caller, needs: Needs) -> bool {
    match needs {
        Nothing => true,
        NoBadToken => caller != Unknown,
        Login => matches!(caller, Reader | Writer | Administrator),
        Read => matches!(caller, Reader | Administrator),
        Write => matches!(caller, Writer | Administrator),
        Both | RootReads | Root => caller == Administrator,
    }
}

/// Stands for the sequencer of a claim to the lock `k`.
const SEQUENCER: &str = "SEQUENCER";

/// A call, the fields of a message that needs the right, and what it needs. Dots lead into messages.
type Route = (&'static str, &'static [(&'static str, &'static str)], Needs);

/// The reader may read what begins with `k`, the id `k` and the topic `news`, and the writer may write them.
const ROUTES: &[Route] = &[
    ("etcdserverpb.Auth/AuthEnable", &[], Root),
    ("etcdserverpb.Auth/AuthStatus", &[], NoBadToken),
    ("etcdserverpb.Auth/Authenticate", &[("name", "reader"), ("password", "reader")], Nothing),
    ("etcdserverpb.Auth/RoleAdd", &[("name", "new")], Root),
    ("etcdserverpb.Auth/RoleDelete", &[("role", "none")], Root),
    ("etcdserverpb.Auth/RoleGet", &[("role", "none")], RootReads),
    ("etcdserverpb.Auth/RoleGrantPermission", &[("name", "none"), ("perm.key", "k")], Root),
    ("etcdserverpb.Auth/RoleList", &[], RootReads),
    ("etcdserverpb.Auth/RoleRevokePermission", &[("role", "none"), ("key", "k")], Root),
    ("etcdserverpb.Auth/UserAdd", &[("name", "new")], Root),
    ("etcdserverpb.Auth/UserChangePassword", &[("name", "none")], Root),
    ("etcdserverpb.Auth/UserDelete", &[("name", "none")], Root),
    ("etcdserverpb.Auth/UserGet", &[("name", "none")], RootReads),
    ("etcdserverpb.Auth/UserGrantRole", &[("user", "none"), ("role", "none")], Root),
    ("etcdserverpb.Auth/UserList", &[], RootReads),
    ("etcdserverpb.Auth/UserRevokeRole", &[("name", "none"), ("role", "none")], Root),
    ("etcdserverpb.Cluster/MemberAdd", &[("peerURLs", "http://127.0.0.1:1")], Root),
    ("etcdserverpb.Cluster/MemberList", &[], Login),
    ("etcdserverpb.Cluster/MemberPromote", &[("ID", "9")], Root),
    ("etcdserverpb.Cluster/MemberRemove", &[("ID", "9")], Root),
    ("etcdserverpb.Cluster/MemberUpdate", &[("ID", "9"), ("peerURLs", "http://127.0.0.1:1")], Root),
    ("etcdserverpb.KV/Compact", &[("revision", "1")], Root),
    ("etcdserverpb.KV/DeleteRange", &[("key", "k")], Write),
    ("etcdserverpb.KV/Put", &[("key", "k")], Write),
    ("etcdserverpb.KV/Range", &[("key", "k")], Read),
    ("etcdserverpb.KV/Range", &[("key", "k"), ("serializable", "true")], Read),
    ("etcdserverpb.KV/RangeStream", &[("key", "k"), ("range_end", "l")], Read),
    ("etcdserverpb.KV/Txn", &[("success.request_range.key", "k")], Read),
    (
        "etcdserverpb.KV/Txn",
        &[("success.request_range.key", "k"), ("success.request_range.serializable", "true")],
        Read,
    ),
    ("etcdserverpb.KV/Txn", &[("failure.request_txn.success.request_put.key", "k")], Write),
    (
        "etcdserverpb.KV/Txn",
        &[("success.request_put.key", "k"), ("success.request_put.prev_kv", "true")],
        Both,
    ),
    ("etcdserverpb.Lease/LeaseGrant", &[("TTL", "60")], Login),
    ("etcdserverpb.Lease/LeaseKeepAlive", &[("ID", "7")], Write),
    ("etcdserverpb.Lease/LeaseLeases", &[], Read),
    ("etcdserverpb.Lease/LeaseRevoke", &[("ID", "7")], Write),
    ("etcdserverpb.Lease/LeaseTimeToLive", &[("ID", "7"), ("keys", "true")], Read),
    ("etcdserverpb.Maintenance/Alarm", &[], Login),
    ("etcdserverpb.Maintenance/Alarm", &[("action", "ACTIVATE")], Root),
    ("etcdserverpb.Maintenance/Alarm", &[("action", "DEACTIVATE"), ("alarm", "NOSPACE")], Root),
    ("etcdserverpb.Maintenance/Defragment", &[], Root),
    ("etcdserverpb.Maintenance/Downgrade", &[], Root),
    ("etcdserverpb.Maintenance/Hash", &[], RootReads),
    ("etcdserverpb.Maintenance/HashKV", &[], RootReads),
    ("etcdserverpb.Maintenance/MoveLeader", &[("targetID", "9")], Root),
    ("etcdserverpb.Maintenance/Snapshot", &[], Root),
    ("etcdserverpb.Maintenance/Status", &[], Login),
    ("etcdserverpb.Watch/Watch", &[("create_request.key", "k")], Read),
    ("grpc.health.v1.Health/Check", &[], Nothing),
    ("grpc.health.v1.Health/Watch", &[], Nothing),
    (
        "synod.access.v1.Access/CheckKey",
        &[("user", "reader"), ("id", "a"), ("secret", "b")],
        RootReads,
    ),
    ("synod.access.v1.Access/CheckPassword", &[("user", "reader")], RootReads),
    ("synod.access.v1.Access/CreateKey", &[("user", "reader")], Root),
    ("synod.access.v1.Access/DeleteKey", &[("id", "none")], Root),
    ("synod.access.v1.Access/ExportSecret", &[], Root),
    ("synod.access.v1.Access/GrantFiles", &[("role", "none"), ("right.bucket", "*")], Root),
    ("synod.access.v1.Access/GrantStreams", &[("role", "none"), ("right.pattern", "*")], Root),
    ("synod.access.v1.Access/ListKeys", &[], RootReads),
    ("synod.access.v1.Access/ListKeys", &[("user", "root")], RootReads),
    ("synod.access.v1.Access/ListLimits", &[], RootReads),
    ("synod.access.v1.Access/ListLimits", &[("user", "root")], RootReads),
    ("synod.access.v1.Access/ListRights", &[("role", "none")], RootReads),
    ("synod.access.v1.Access/RevokeFiles", &[("role", "none"), ("bucket", "*")], Root),
    ("synod.access.v1.Access/RevokeStreams", &[("role", "none"), ("pattern", "*")], Root),
    ("synod.access.v1.Access/SetLimits", &[("user", "none")], Root),
    ("synod.apply.v1.Declarations/Apply", &[], Root),
    ("synod.backup.v1.Backup/Create", &[], Root),
    ("synod.backup.v1.Backup/RaiseRevision", &[], Root),
    ("synod.backup.v1.Backup/RestoreKeySpace", &[], Root),
    ("synod.backup.v1.FileBackup/RestoreFiles", &[], Root),
    ("synod.backup.v1.FileRestore/SurveyFiles", &[], Root),
    ("synod.backup.v1.FileRestore/RestoreCopies", &[], Root),
    ("synod.backup.v1.ScheduledBackups/ConfirmLive", &[], Root),
    ("synod.backup.v1.ScheduledBackups/RecordRehearsal", &[], Root),
    ("synod.backup.v1.ScheduledBackups/Run", &[], Root),
    ("synod.backup.v1.ScheduledBackups/Set", &[], Root),
    ("synod.backup.v1.ScheduledBackups/Show", &[], RootReads),
    ("synod.backup.v1.ScheduledBackups/Stop", &[], Root),
    ("synod.broadcast.v1.Broadcasts/Listen", &[("topic", "news")], Read),
    ("synod.broadcast.v1.Broadcasts/Send", &[("topic", "news")], Write),
    ("synod.clock.v1.Clock/Accept", &[], Root),
    ("synod.clock.v1.Clock/CountRecords", &[], Root),
    ("synod.clock.v1.Clock/Status", &[], Login),
    ("synod.clock.v1.Clock/Step", &[], Root),
    ("synod.cluster.v1.Cluster/Apply", &[], Root),
    ("synod.cluster.v1.Cluster/Drain", &[("member", "9")], Root),
    ("synod.cluster.v1.Cluster/Events", &[], Login),
    ("synod.cluster.v1.Cluster/Nodes", &[], Login),
    ("synod.cluster.v1.Cluster/Plan", &[], Login),
    ("synod.cluster.v1.Cluster/Ports", &[], Login),
    ("synod.cluster.v1.Cluster/Restart", &[], Root),
    ("synod.cluster.v1.Cluster/Status", &[], Login),
    ("synod.cluster.v1.Cluster/Upgrade", &[], Root),
    ("synod.cluster.v1.Replicas/Verify", &[], Root),
    ("synod.cluster.v1.Settings/Change", &[], Root),
    ("synod.cluster.v1.Settings/List", &[], RootReads),
    // This server has no files. The tests of `synod files` cover the rights to buckets and keys.
    ("synod.files.v1.Files/AbortUpload", &[], Login),
    ("synod.files.v1.Files/AddDisk", &[], Root),
    ("synod.files.v1.Files/ChangeBucket", &[], Login),
    ("synod.files.v1.Files/Check", &[], Root),
    ("synod.files.v1.Files/CompleteUpload", &[], Login),
    ("synod.files.v1.Files/CreateBucket", &[], Login),
    ("synod.files.v1.Files/CreateUpload", &[], Login),
    ("synod.files.v1.Files/Delete", &[], Login),
    ("synod.files.v1.Files/DeleteBucket", &[], Login),
    ("synod.files.v1.Files/EndRestore", &[], Root),
    ("synod.files.v1.Files/Get", &[], Login),
    ("synod.files.v1.Files/Health", &[], Login),
    ("synod.files.v1.Files/List", &[], Login),
    ("synod.files.v1.Files/ListBuckets", &[], Login),
    ("synod.files.v1.Files/ListDisks", &[], RootReads),
    ("synod.files.v1.Files/ListUploads", &[], Login),
    ("synod.files.v1.Files/Lost", &[], RootReads),
    ("synod.files.v1.Files/Put", &[], Login),
    ("synod.files.v1.Files/RemoveDisk", &[], Root),
    ("synod.files.v1.Files/Rename", &[], Login),
    ("synod.files.v1.Files/RenameDirectory", &[], Login),
    ("synod.files.v1.Files/Status", &[], RootReads),
    ("synod.files.v1.Files/Undelete", &[], Login),
    ("synod.keyspace.v1.KeySpaces/Create", &[("name", "new"), ("port", "4000")], Root),
    ("synod.keyspace.v1.KeySpaces/CreateWithLogin", &[("name", "other"), ("port", "4001")], Root),
    ("synod.keyspace.v1.KeySpaces/Delete", &[("name", "none")], Root),
    ("synod.keyspace.v1.KeySpaces/List", &[], Login),
    ("synod.keyspace.v1.KeySpaces/SetAuthentication", &[("name", "none")], Root),
    ("synod.keyspace.v1.KeySpaces/Update", &[("name", "none")], Root),
    ("synod.lock.v1.Locks/Acquire", &[("name", "k"), ("lease", "7")], Both),
    ("synod.lock.v1.Locks/CheckSequencer", &[("sequencer", SEQUENCER)], Read),
    ("synod.lock.v1.Locks/OpenSession", &[("ttl", "60")], Login),
    ("synod.lock.v1.Locks/Queue", &[("name", "k")], Read),
    ("synod.lock.v1.Locks/Release", &[("sequencer", SEQUENCER)], Both),
    ("synod.monitoring.v1.BackupRecords/Add", &[], Root),
    ("synod.monitoring.v1.BackupRecords/List", &[], RootReads),
    ("synod.monitoring.v1.Monitoring/Describe", &[], RootReads),
    ("synod.monitoring.v1.Monitoring/Diagnose", &[], RootReads),
    ("synod.monitoring.v1.Monitoring/Health", &[], Login),
    ("synod.monitoring.v1.Monitoring/History", &[], RootReads),
    ("synod.monitoring.v1.Monitoring/SlowRequests", &[], RootReads),
    ("synod.monitoring.v1.Monitoring/Top", &[], Login),
    ("synod.monitoring.v1.Monitoring/Traffic", &[], Login),
    // This server has no sagas. The tests of the binary cover the rights to gids.
    ("synod.sagas.v1.Sagas/List", &[], Login),
    ("synod.sagas.v1.Sagas/Retry", &[("gid", "none")], Root),
    ("synod.sagas.v1.Sagas/Show", &[("gid", "none")], Login),
    ("synod.sagas.v1.Sagas/Stop", &[("gid", "none")], Root),
    // Nor has it built-in CAs. `tests/cluster/test_setup.py` covers the tokens that `Enroll` needs.
    ("synod.setup.v1.Setup/Enroll", &[], Nothing),
    ("synod.setup.v1.Setup/FinishRotation", &[], Root),
    ("synod.setup.v1.Setup/Invite", &[], Root),
    ("synod.setup.v1.Setup/Rotate", &[], Root),
    ("synod.setup.v1.Setup/Status", &[], Login),
    ("synod.setup.v1.Setup/Trust", &[], Nothing),
    // Nor has it streams. `tests/streams/test_rights.py` covers the rights to topics and consumer groups.
    ("synod.streams.v1.Streams/AbortTransaction", &[("transactional_id", "none")], Root),
    ("synod.streams.v1.Streams/CreateFeed", &[("topic", "none")], Root),
    ("synod.streams.v1.Streams/ResumeFeed", &[("topic", "none")], Root),
    ("synod.streams.v1.Streams/SetTopicQuota", &[("topic", "none")], Root),
    ("synod.streams.v1.Streams/StopFeed", &[("topic", "none")], Root),
    ("synod.streams.v1.Streams/CreateTopic", &[("topic", "none")], Root),
    ("synod.streams.v1.Streams/DeleteTopic", &[("topic", "none")], Root),
    ("synod.streams.v1.Streams/DescribeConsumerGroup", &[("consumer_group", "none")], RootReads),
    ("synod.streams.v1.Streams/DescribeTopic", &[("topic", "none")], RootReads),
    ("synod.streams.v1.Streams/GetTopicId", &[("topic", "none")], RootReads),
    ("synod.streams.v1.Streams/History", &[("consumer_group", "none")], RootReads),
    ("synod.streams.v1.Streams/History", &[("topic", "none")], RootReads),
    ("synod.streams.v1.Streams/ListBrokers", &[], Login),
    ("synod.streams.v1.Streams/ListConsumerGroups", &[], Login),
    ("synod.streams.v1.Streams/ListTopics", &[], Login),
    ("synod.streams.v1.Streams/ListTransactions", &[], Login),
    ("synod.streams.v1.Streams/ReadMessages", &[("topic", "none")], RootReads),
    // The audit log has only its refusals, as for a commit of offsets.
    ("synod.streams.v1.Streams/ResetConsumerGroup", &[("consumer_group", "none")], RootReads),
    ("synod.streams.v1.Streams/RestoreOffsets", &[("consumer_group", "none")], RootReads),
    // `routes/transactions.rs` has the rights in the key spaces of teams.
    (
        "synod.transactions.v1.Transactions/Authenticate",
        &[("name", "reader"), ("password", "reader")],
        Nothing,
    ),
    ("synod.tables.v1.Tables/BeginRestore", &[("table", "none")], Login),
    ("synod.tables.v1.Tables/Describe", &[("table", "none")], Login),
    ("synod.tables.v1.Tables/FinishRestore", &[("table", "none")], Login),
    ("synod.tables.v1.Tables/List", &[], Login),
    ("synod.tables.v1.Tables/RestoreItems", &[("table", "none")], Login),
    ("synod.tables.v1.Tables/SetQuota", &[("table", "none")], Root),
    ("synod.tables.v1.Tables/Split", &[("table", "none")], Login),
    ("synod.transactions.v1.Transactions/Commit", &[], Login),
    ("synod.transactions.v1.Transactions/Commit", &[("conditions.compare.key", "k")], Read),
    ("synod.transactions.v1.Transactions/Commit", &[("operations.delete.key", "k2")], Write),
    ("synod.transactions.v1.Transactions/Commit", &[("operations.put.key", "k2")], Write),
    ("synod.transactions.v1.Transactions/Commit", &[("id", "k")], Both),
    ("synod.transactions.v1.Transactions/Outcome", &[("id", "k")], Both),
    ("synod.transactions.v1.Transactions/Read", &[("keys.key", "k")], Read),
    ("synod.tree.v1.Tree/Import", &[], Root),
    ("synod.tree.v1.Tree/RestoreZnodes", &[], Root),
    ("v3electionpb.Election/Campaign", &[("name", "k"), ("lease", "7")], Both),
    ("v3electionpb.Election/Leader", &[("name", "k")], Read),
    ("v3electionpb.Election/Observe", &[("name", "k")], Read),
    ("v3electionpb.Election/Proclaim", &[("leader.name", "k"), ("leader.key", "k/7")], Both),
    ("v3electionpb.Election/Resign", &[("leader.name", "k"), ("leader.key", "k/7")], Both),
    ("v3lockpb.Lock/Lock", &[("name", "k"), ("lease", "7")], Both),
    ("v3lockpb.Lock/Unlock", &[("key", "k/7")], Write),
    // Services that another crate adds to the port. Nodes offer `Partitions`, `Shuffle` and `Wake` only
    // to each other.
    ("synod.compute.v1.Compute/MapReduce", &[], Root),
    ("synod.compute.v1.Compute/Sql", &[], Login),
    ("synod.compute.v1.Jobs/Cancel", &[], Login),
    ("synod.compute.v1.Jobs/List", &[], Login),
    ("synod.compute.v1.Jobs/Show", &[], Login),
    ("synod.compute.v1.Jobs/Wait", &[], Login),
    ("synod.compute.v1.Partitions/Batches", &[], Root),
    ("synod.compute.v1.Partitions/Offsets", &[], Root),
    ("synod.compute.v1.Shuffle/List", &[], Root),
    ("synod.compute.v1.Shuffle/Read", &[], Root),
    ("synod.compute.v1.Wake/Wait", &[], Root),
    // The last one, because everybody may do everything afterwards.
    ("etcdserverpb.Auth/AuthDisable", &[], Root),
];

/// Messages that are encoded already.
#[derive(Clone, Copy, Default)]
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        *self
    }

    fn decoder(&mut self) -> Self {
        *self
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

fn pool() -> DescriptorPool {
    DescriptorPool::decode(synod_api::DESCRIPTORS).unwrap()
}

fn input_of(path: &str) -> Option<MessageDescriptor> {
    let (service, call) = path.split_once('/').unwrap();
    let service = pool().get_service_by_name(service)?;
    service.methods().find(|method| method.name() == call).map(|method| method.input())
}

/// Sets a field, for gRPC and in the JSON of the gateway.
fn set(message: &mut DynamicMessage, json: &mut serde_json::Value, name: &str, text: &str) {
    let (name, rest) = name.split_once('.').unwrap_or((name, ""));
    let field = message.descriptor().get_field_by_name(name).unwrap();
    let (value, shown) = match field.kind() {
        Kind::Message(descriptor) => {
            let first =
                |value: Value| value.as_list().and_then(<[_]>::first).cloned().unwrap_or(value);
            let mut inner = match first(message.get_field(&field).into_owned()) {
                Value::Message(inner) => inner,
                _ => DynamicMessage::new(descriptor),
            };
            let mut shown = json
                .get(name)
                .map(|it| it.get(0).unwrap_or(it).clone())
                .unwrap_or_else(|| serde_json::json!({}));
            set(&mut inner, &mut shown, rest, text);
            (Value::Message(inner), shown)
        }
        kind => scalar(&kind, text),
    };
    let listed = field.is_list();
    json[name] = if listed { serde_json::json!([shown]) } else { shown };
    message.set_field(&field, if listed { Value::List(vec![value]) } else { value });
}

fn scalar(kind: &Kind, text: &str) -> (Value, serde_json::Value) {
    let value = match kind {
        Kind::Bytes => {
            return (Value::Bytes(text.to_owned().into()), BASE64.encode(text).into());
        }
        Kind::Bool => return (Value::Bool(text == "true"), (text == "true").into()),
        Kind::Enum(kind) => Value::EnumNumber(kind.get_value_by_name(text).unwrap().number()),
        Kind::String => Value::String(text.to_owned()),
        Kind::Uint32 => {
            let number: u32 = text.parse().unwrap();
            return (Value::U32(number), number.into());
        }
        Kind::Int64 => Value::I64(text.parse().unwrap()),
        Kind::Uint64 => Value::U64(text.parse().unwrap()),
        other => panic!("{other:?}"),
    };
    (value, text.into())
}

/// The message of a route, for gRPC and for the gateway.
fn message_of((path, fields, _): &Route, sequencer: &str) -> (Bytes, serde_json::Value) {
    let mut json = serde_json::json!({});
    let message = input_of(path).map_or_else(Bytes::new, |descriptor| {
        let mut message = DynamicMessage::new(descriptor);
        for (name, text) in *fields {
            set(&mut message, &mut json, name, if *text == SEQUENCER { sequencer } else { text });
        }
        message.encode_to_vec().into()
    });
    (message, json)
}

/// Every method in the `.proto` files of all crates, and whether it returns a stream.
fn methods_in_proto_files() -> BTreeMap<String, bool> {
    let crates = walkdir::WalkDir::new("../../..");
    let files = crates.into_iter().map(|file| file.unwrap().into_path());
    let mut methods = BTreeMap::new();
    for file in files.filter(|file| file.extension().is_some_and(|it| it == "proto")) {
        let text = fs::read_to_string(file).unwrap();
        let (mut package, mut service) = ("", "");
        for line in text.lines() {
            let mut words = line.split([' ', ';', '(']).filter(|word| !word.is_empty());
            match (words.next(), words.next()) {
                (Some("package"), Some(name)) => package = name,
                (Some("service"), Some(name)) => service = name,
                (Some("rpc"), Some(name)) => {
                    let streams = line.contains("returns (stream ");
                    methods.insert(format!("{package}.{service}/{name}"), streams);
                }
                _ => {}
            }
        }
    }
    methods
}

/// Whether a text says that a right or a login is missing. Only the text tells: the Lock service changes codes.
fn is_denial(text: &str) -> bool {
    let names_a_key = text.contains("synod: permission denied: the user");
    names_a_key || DENIALS.iter().any(|error| text.contains(error.parts().1))
}

/// A server whose users are the callers, and their tokens.
struct Fixture {
    server: Server,
    clients: Clients,
    channel: Channel,
    tokens: BTreeMap<&'static str, String>,
}

fn name_of(caller: Caller) -> &'static str {
    match caller {
        Nobody => "",
        Unknown => "unknown",
        Reader => "reader",
        Writer => "writer",
        Administrator => "root",
    }
}

impl Fixture {
    async fn start() -> Self {
        let server = Server::start().await;
        let mut clients = Clients::connect(&server.endpoint).await;
        Self::add_callers(&mut clients).await;
        let endpoint = Endpoint::from_shared(server.endpoint.clone()).unwrap();
        let channel = endpoint.connect().await.unwrap();
        let mut tokens = BTreeMap::from([("unknown", "AAAA".to_owned())]);
        for name in ["reader", "writer", "root"] {
            let (name_, password) = (name.to_owned(), name.to_owned());
            let log_in = pb::AuthenticateRequest { name: name_, password };
            let token = clients.auth.authenticate(log_in).await.unwrap().into_inner().token;
            tokens.insert(name, token);
        }
        Self { server, clients, channel, tokens }
    }

    /// Adds the users that call, and turns authentication on.
    async fn add_callers(clients: &mut Clients) {
        for (name, kind) in [("reader", Type::Read), ("writer", Type::Write)] {
            let ranges = [("k", "l"), ("synod/commits/k", ""), ("broadcast:news", "")];
            let permissions = ranges.map(|(key, range_end)| Permission {
                perm_type: kind.into(),
                key: key.into(),
                range_end: range_end.into(),
            });
            Self::add_role(clients, name, permissions.into()).await;
        }
        for name in ["reader", "writer", "root"] {
            Self::add_user(clients, name).await;
        }
        clients.auth.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    }

    async fn add_role(clients: &mut Clients, name: &str, permissions: Vec<Permission>) {
        clients.auth.role_add(pb::AuthRoleAddRequest { name: name.into() }).await.unwrap();
        for perm in permissions.into_iter().map(Some) {
            let grant = pb::AuthRoleGrantPermissionRequest { name: name.into(), perm };
            clients.auth.role_grant_permission(grant).await.unwrap();
        }
    }

    /// Adds a user whose password and role are its name.
    async fn add_user(clients: &mut Clients, name: &str) {
        let (name, password) = (name.to_owned(), name.to_owned());
        let add = pb::AuthUserAddRequest { name: name.clone(), password, ..Default::default() };
        clients.auth.user_add(add).await.unwrap();
        let grant = pb::AuthUserGrantRoleRequest { user: name.clone(), role: name };
        clients.auth.user_grant_role(grant).await.unwrap();
    }

    fn as_root<T>(&self, message: T) -> Request<T> {
        self.request(message, Administrator)
    }

    fn request<T>(&self, message: T, caller: Caller) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = self.tokens.get(name_of(caller)) {
            request.metadata_mut().insert("token", MetadataValue::try_from(token).unwrap());
        }
        request
    }

    /// Makes sure that the lease 7 exists and has the key `k`, and returns the sequencer of a claim with it.
    async fn prepare(&mut self) -> String {
        // It may exist.
        let grant = self.as_root(pb::LeaseGrantRequest { ttl: 600, id: 7 });
        let _ = self.clients.lease.lease_grant(grant).await;
        let put = pb::PutRequest { key: "k".into(), lease: 7, ..Default::default() };
        let put = self.as_root(put);
        self.clients.kv.put(put).await.unwrap();
        let kind = Some(mode::Kind::Exclusive(Exclusive {}));
        let mode = Some(Mode { kind });
        let acquire = AcquireRequest { name: "k".into(), lease: 7, mode, r#try: true };
        let acquire = self.as_root(acquire);
        self.clients.locks.acquire(acquire).await.unwrap().into_inner().sequencer
    }

    /// Makes a call, and returns whether it was refused for lack of a right. One that is expected to be
    /// accepted may wait for something, so its end is not awaited.
    async fn is_denied(&self, path: &str, message: Bytes, caller: Caller, expected: bool) -> bool {
        let mut client = Grpc::new(self.channel.clone());
        let uri = PathAndQuery::try_from(format!("/{path}")).unwrap();
        // The stream stays open, as with a real client.
        let messages = futures::StreamExt::chain(
            tokio_stream::iter([message]),
            futures::stream::pending::<Bytes>(),
        );
        let call = async {
            client.ready().await.unwrap();
            let is_streamed =
                ["Watch/Watch", "Lease/LeaseKeepAlive"].iter().any(|it| path.ends_with(it));
            let response = if is_streamed {
                client.streaming(self.request(messages, caller), uri, Raw).await
            } else {
                let mut messages = messages;
                let message = futures::StreamExt::next(&mut messages).await.unwrap();
                client.server_streaming(self.request(message, caller), uri, Raw).await
            };
            let first = match response {
                Ok(response) => response.into_inner().message().await,
                Err(status) => Err(status),
            };
            match first {
                Ok(Some(response)) if path.ends_with("Watch/Watch") && path.starts_with("etcd") => {
                    let response = pb::WatchResponse::decode(response).unwrap();
                    is_denial(&response.cancel_reason)
                }
                Ok(_) => false,
                Err(status) => is_denial(status.message()),
            }
        };
        timeout(time_limit(expected), call).await.unwrap_or(false)
    }

    /// The same through the JSON gateway.
    async fn is_denied_over_http(
        &self,
        path: &str,
        body: &str,
        caller: Caller,
        expected: bool,
    ) -> bool {
        let token = self.tokens.get(name_of(caller));
        let token = token.map_or(String::new(), |token| format!("Authorization: {token}\r\n"));
        let raw = request("POST", path, &token, body);
        let address = self.server.endpoint.strip_prefix("http://").unwrap();
        let read = async {
            let mut socket = TcpStream::connect(address).await.unwrap();
            socket.write_all(&raw).await.unwrap();
            let mut answer = Vec::new();
            // A stream of watches says what is refused, and stays open.
            while socket.read_buf(&mut answer).await.unwrap() > 0 {
                if is_denial(&String::from_utf8_lossy(&answer)) {
                    return true;
                }
            }
            false
        };
        timeout(time_limit(expected), read).await.unwrap_or(false)
    }

    /// The calls and users of the refusals since the last look. A refusal is logged before its response is sent.
    fn take_refusals(&mut self) -> Vec<(String, Option<String>)> {
        let events = std::iter::from_fn(|| self.server.events.try_next());
        let refusals = events.filter(|event| matches!(event.result, AuditResult::Refused(_)));
        let known = refusals.inspect(|event| assert!(event.address.is_some(), "{event:?}"));
        known.map(|event| (event.request, event.user)).collect()
    }

    /// Checks what the audit log has of a call that was just made. Returns whether that is right.
    async fn is_logged(&mut self, (path, _, needs): &Route, caller: Caller) -> bool {
        let user = Some(name_of(caller).to_owned()).filter(|_| !matches!(caller, Nobody | Unknown));
        if !is_allowed(caller, *needs) {
            return self.take_refusals() == [((*path).to_owned(), user)];
        }
        if *needs != Root {
            return self.take_refusals().is_empty();
        }
        let event = timeout(time_limit(true), self.server.events.next()).await;
        event.is_ok_and(|event| {
            let event = event.unwrap();
            let is_refused = matches!(event.result, AuditResult::Refused(_));
            event.request == *path && event.user == user && !is_refused
        })
    }
}

const DENIALS: [Error; 4] =
    [Error::AuthFailed, Error::InvalidAuthToken, Error::PermissionDenied, Error::UserEmpty];

/// What must come is awaited. What may never end is not.
fn time_limit(must_come: bool) -> Duration {
    Duration::from_millis(if must_come { 20_000 } else { 100 })
}

#[test]
fn every_call_has_an_entry() {
    let known: BTreeSet<String> = ROUTES.iter().map(|route| route.0.to_owned()).collect();
    let defined: BTreeSet<String> = methods_in_proto_files().into_keys().collect();
    assert_eq!(
        defined.symmetric_difference(&known).collect::<Vec<_>>(),
        [""; 0],
        "say who may use them"
    );
    let services = pool().services().collect::<Vec<_>>();
    let calls = services.iter().flat_map(|service| {
        service.methods().map(|call| format!("{}/{}", service.full_name(), call.name()))
    });
    let gateway = gateway_paths().map(|(_, call)| call.trim_start_matches('/').to_owned());
    let unknown: Vec<_> = calls.chain(gateway).filter(|call| !known.contains(call)).collect();
    assert_eq!(unknown, Vec::<String>::new(), "say who may use them");
}

/// Makes each call as each caller, over gRPC and through each of its paths in the gateway. The audit log has each refusal
/// once, and each administrative call.
#[tokio::test(flavor = "multi_thread")]
async fn everybody_may_use_what_the_table_says_and_nothing_else() {
    let mut fixture = Fixture::start().await;
    fixture.take_refusals();
    let mut wrong = Vec::new();
    for route @ (path, _, needs) in ROUTES {
        let gateway = gateway_paths().filter(|(_, call)| call[1..] == **path).map(|(path, _)| path);
        let gateway: Vec<_> = gateway.map(Some).chain([None]).collect();
        for caller in CALLERS {
            // After the first time, nobody is a user any more.
            let is_last = path.ends_with("AuthDisable") && caller == Administrator;
            for over in gateway.iter().take(if is_last { 1 } else { usize::MAX }) {
                let (message, json) = message_of(route, &fixture.prepare().await);
                let expected = !is_allowed(caller, *needs);
                // An administrative call must not be cancelled before it has begun.
                let is_awaited = expected || *needs == Root;
                let is_denied = match over {
                    Some(over) => {
                        fixture
                            .is_denied_over_http(over, &json.to_string(), caller, is_awaited)
                            .await
                    }
                    None => fixture.is_denied(path, message, caller, is_awaited).await,
                };
                if is_denied != expected {
                    wrong.push(format!("{path} over {over:?} as {caller:?}"));
                } else if !fixture.is_logged(route, caller).await {
                    wrong.push(format!("the audit log of {path} over {over:?} as {caller:?}"));
                }
            }
        }
    }
    assert_eq!(wrong, Vec::<String>::new());
}

/// Nobody needs a user for them, and they show no data.
#[tokio::test]
async fn pages_are_for_everybody() {
    let fixture = Fixture::start().await;
    for page in PAGES {
        let answer = get(&fixture.server.endpoint, page).await;
        assert_eq!(answer.status, 200, "{page}: {}", answer.body);
        assert!(!answer.body.contains("reader"), "{page}");
    }
}
