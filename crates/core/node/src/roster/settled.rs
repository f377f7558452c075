//! Whether the records of members in group 0 belong to this cluster, or to a lost one that it continues.

use crate::bootstrap::BootstrapRecord;
use bytes::Bytes;
use synod_group_host::read_key;
use synod_mvcc::{ReadError, Reader};
use synod_transport::ClusterId;

/// The key with the id of the cluster to which the records of members belong. Only clusters that
/// continue another one have it.
pub(crate) const CLUSTER_KEY: Bytes = Bytes::from_static(b"members-of-cluster");

/// Whether the records of members in group 0 belong to this cluster.
pub(crate) fn is_settled(record: &BootstrapRecord, meta: &Reader) -> Result<bool, ReadError> {
    if record.continues == ClusterId::NONE {
        return Ok(true);
    }
    let found = read_key(meta, CLUSTER_KEY)?;
    Ok(found.is_some_and(|found| found.value == value_of(record.cluster)))
}

/// The value of [`CLUSTER_KEY`] for a cluster.
pub(crate) fn value_of(cluster: ClusterId) -> Bytes {
    Bytes::copy_from_slice(&cluster.0.to_le_bytes())
}
