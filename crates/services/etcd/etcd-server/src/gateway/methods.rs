//! Maps the paths of etcd under `/v3/` to calls.

use prost_reflect::MethodDescriptor;
use std::collections::BTreeMap;
use std::sync::LazyLock;
use synod_frontend::grpc::pool;
use tonic::codegen::http::Uri;

/// Every path, with its service and call.
const PATHS: &[(&str, &str, &str)] = &[
    ("kv/range", "etcdserverpb.KV", "Range"),
    ("kv/put", "etcdserverpb.KV", "Put"),
    ("kv/deleterange", "etcdserverpb.KV", "DeleteRange"),
    ("kv/txn", "etcdserverpb.KV", "Txn"),
    ("kv/compaction", "etcdserverpb.KV", "Compact"),
    ("watch", "etcdserverpb.Watch", "Watch"),
    ("lease/grant", "etcdserverpb.Lease", "LeaseGrant"),
    ("lease/revoke", "etcdserverpb.Lease", "LeaseRevoke"),
    ("kv/lease/revoke", "etcdserverpb.Lease", "LeaseRevoke"),
    ("lease/keepalive", "etcdserverpb.Lease", "LeaseKeepAlive"),
    ("lease/timetolive", "etcdserverpb.Lease", "LeaseTimeToLive"),
    ("kv/lease/timetolive", "etcdserverpb.Lease", "LeaseTimeToLive"),
    ("lease/leases", "etcdserverpb.Lease", "LeaseLeases"),
    ("kv/lease/leases", "etcdserverpb.Lease", "LeaseLeases"),
    ("cluster/member/add", "etcdserverpb.Cluster", "MemberAdd"),
    ("cluster/member/remove", "etcdserverpb.Cluster", "MemberRemove"),
    ("cluster/member/update", "etcdserverpb.Cluster", "MemberUpdate"),
    ("cluster/member/list", "etcdserverpb.Cluster", "MemberList"),
    ("cluster/member/promote", "etcdserverpb.Cluster", "MemberPromote"),
    ("maintenance/alarm", "etcdserverpb.Maintenance", "Alarm"),
    ("maintenance/status", "etcdserverpb.Maintenance", "Status"),
    ("maintenance/defragment", "etcdserverpb.Maintenance", "Defragment"),
    ("maintenance/hash", "etcdserverpb.Maintenance", "Hash"),
    ("maintenance/hashkv", "etcdserverpb.Maintenance", "HashKV"),
    ("maintenance/snapshot", "etcdserverpb.Maintenance", "Snapshot"),
    ("maintenance/transfer-leadership", "etcdserverpb.Maintenance", "MoveLeader"),
    ("maintenance/downgrade", "etcdserverpb.Maintenance", "Downgrade"),
    ("auth/enable", "etcdserverpb.Auth", "AuthEnable"),
    ("auth/disable", "etcdserverpb.Auth", "AuthDisable"),
    ("auth/status", "etcdserverpb.Auth", "AuthStatus"),
    ("auth/authenticate", "etcdserverpb.Auth", "Authenticate"),
    ("auth/user/add", "etcdserverpb.Auth", "UserAdd"),
    ("auth/user/get", "etcdserverpb.Auth", "UserGet"),
    ("auth/user/list", "etcdserverpb.Auth", "UserList"),
    ("auth/user/delete", "etcdserverpb.Auth", "UserDelete"),
    ("auth/user/changepw", "etcdserverpb.Auth", "UserChangePassword"),
    ("auth/user/grant", "etcdserverpb.Auth", "UserGrantRole"),
    ("auth/user/revoke", "etcdserverpb.Auth", "UserRevokeRole"),
    ("auth/role/add", "etcdserverpb.Auth", "RoleAdd"),
    ("auth/role/get", "etcdserverpb.Auth", "RoleGet"),
    ("auth/role/list", "etcdserverpb.Auth", "RoleList"),
    ("auth/role/delete", "etcdserverpb.Auth", "RoleDelete"),
    ("auth/role/grant", "etcdserverpb.Auth", "RoleGrantPermission"),
    ("auth/role/revoke", "etcdserverpb.Auth", "RoleRevokePermission"),
    ("lock/lock", "v3lockpb.Lock", "Lock"),
    ("lock/unlock", "v3lockpb.Lock", "Unlock"),
    ("election/campaign", "v3electionpb.Election", "Campaign"),
    ("election/proclaim", "v3electionpb.Election", "Proclaim"),
    ("election/leader", "v3electionpb.Election", "Leader"),
    ("election/observe", "v3electionpb.Election", "Observe"),
    ("election/resign", "v3electionpb.Election", "Resign"),
];

/// One call.
pub(super) struct Method {
    /// Its messages, and whether they are streamed.
    pub(super) descriptor: MethodDescriptor,
    /// Its gRPC path.
    pub(super) uri: Uri,
}

/// The call for a path, which is the part after `/v3/`.
pub(super) fn find(path: &str) -> Option<&'static Method> {
    static METHODS: LazyLock<BTreeMap<String, Method>> = LazyLock::new(all);
    METHODS.get(path)
}

/// Every path of the gateway, with the gRPC path of its call.
pub fn gateway_paths() -> impl Iterator<Item = (String, String)> {
    all().into_iter().map(|(path, method)| (format!("/v3/{path}"), method.uri.path().to_owned()))
}

fn all() -> BTreeMap<String, Method> {
    let etcds = PATHS.iter().filter_map(|(path, service, call)| {
        let service = pool().get_service_by_name(service)?;
        let call = service.methods().find(|method| method.name() == *call);
        Some(((*path).to_owned(), call.expect("the definitions have etcd's calls")))
    });
    let own = pool().services().flat_map(|service| service.methods().collect::<Vec<_>>());
    let own = own.filter_map(|call| Some((own_path(&call)?, call)));
    etcds.chain(own).map(|(path, call)| (path, method(call))).collect()
}

/// The path of a call of Synod's own: `synod/lock/acquire` for `Acquire` in the package `synod.lock.v1`.
fn own_path(call: &MethodDescriptor) -> Option<String> {
    let service = call.parent_service();
    let name = service.package_name().strip_prefix("synod.")?.strip_suffix(".v1")?;
    Some(format!("synod/{name}/{}", call.name().to_lowercase()))
}

fn method(descriptor: MethodDescriptor) -> Method {
    let path = format!("/{}/{}", descriptor.parent_service().full_name(), descriptor.name());
    let uri = Uri::try_from(path).expect("names of services and calls make a path");
    Method { descriptor, uri }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost_reflect::{Kind, MessageDescriptor};

    #[test]
    fn every_call_of_the_services_that_etcds_gateway_offers_has_a_path() {
        let methods = all();
        for service in pool().services() {
            if service.full_name().starts_with("grpc.") {
                continue;
            }
            // etcd 3.7 has no path for `RangeStream` either.
            for call in service.methods().filter(|call| call.name() != "RangeStream") {
                let found = methods.values().any(|method| method.descriptor == call);
                assert!(found, "{} has no path", call.full_name());
            }
        }
    }

    #[test]
    fn the_mapping_knows_every_kind_of_field_that_the_interfaces_have() {
        let known = |message: &MessageDescriptor| {
            message.fields().all(|field| {
                let kind = field.kind();
                let known = kind.as_message().is_some()
                    || kind.as_enum().is_some()
                    || [Kind::Bool, Kind::String, Kind::Bytes].contains(&kind)
                    || [Kind::Int32, Kind::Int64, Kind::Sint64].contains(&kind)
                    || [Kind::Uint32, Kind::Uint64].contains(&kind);
                known && !field.is_map()
            })
        };
        let unknown: Vec<_> = pool().all_messages().filter(|message| !known(message)).collect();
        assert_eq!(unknown, []);
    }
}
