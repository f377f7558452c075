//! The JSON objects of WebHDFS.

use crate::limits::BLOCK_BYTES;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::ops::Range;
use synod_files_server::{Attributes, Item, Summary};

/// The owner of what has none, such as the objects of S3's clients.
const OWNER: &str = "synod";

/// The default group of HDFS.
const GROUP: &str = "supergroup";

/// The default modes of HDFS.
pub(crate) const FILE_PERMISSION: u16 = 0o644;
pub(crate) const DIRECTORY_PERMISSION: u16 = 0o755;

/// A `FileStatus`. `suffix` is its name within the path of the request.
pub(crate) fn status(suffix: &str, item: &Item, copies: u64) -> Value {
    let (attributes, permission) = match item {
        Item::File(object) => (&Attributes::of(object), FILE_PERMISSION),
        Item::Directory(directory) => (&directory.attributes, DIRECTORY_PERMISSION),
    };
    let modified_ms = attributes.modified_ms.unwrap_or(0);
    // Counting the children of each directory would make a listing as slow as a recursive one; Hadoop takes -1 for unknown.
    let (kind, length, block_bytes, replication, accessed_ms, children, id) = match item {
        Item::File(object) => {
            let id = u128::from_be_bytes(object.blob.0) as u64 >> 11;
            ("FILE", object.size, BLOCK_BYTES, copies, modified_ms, 0, id)
        }
        Item::Directory(_) => ("DIRECTORY", 0, 0, 0, 0, -1, 0),
    };
    json!({
        "accessTime": accessed_ms,
        "blockSize": block_bytes,
        "childrenNum": children,
        "fileId": id,
        "group": attributes.group.as_deref().unwrap_or(GROUP),
        "length": length,
        "modificationTime": modified_ms,
        "owner": attributes.owner.as_deref().unwrap_or(OWNER),
        "pathSuffix": suffix,
        "permission": format!("{:o}", attributes.permission.unwrap_or(permission)),
        "replication": replication,
        "storagePolicy": 0,
        "type": kind,
    })
}

pub(crate) fn statuses(items: &BTreeMap<String, Item>, copies: u64) -> impl Iterator<Item = Value> {
    items.iter().map(move |(name, item)| status(name, item, copies))
}

pub(crate) fn acl_status(item: &Item) -> Value {
    let status = status("", item, 0);
    let is_sticky = status["permission"].as_str().is_some_and(|it| it.len() == 4);
    json!({ "AclStatus": {
        "entries": [], "group": status["group"], "owner": status["owner"], "permission": status["permission"], "stickyBit": is_sticky,
    } })
}

pub(crate) fn content_summary(summary: Summary, copies: u64) -> Value {
    json!({ "ContentSummary": {
        "directoryCount": summary.directories, "fileCount": summary.files, "length": summary.bytes, "ecPolicy": "",
        "spaceConsumed": summary.bytes * copies, "quota": -1, "spaceQuota": -1, "typeQuota": {},
    } })
}

pub(crate) fn quota_usage(summary: Summary, copies: u64) -> Value {
    json!({ "QuotaUsage": {
        "fileAndDirectoryCount": summary.files + summary.directories,
        "spaceConsumed": summary.bytes * copies, "quota": -1, "spaceQuota": -1, "typeQuota": {},
    } })
}

pub(crate) fn server_defaults(copies: u64) -> Value {
    json!({ "FsServerDefaults": {
        "blockSize": BLOCK_BYTES, "replication": copies, "trashInterval": 0, "encryptDataTransfer": false, "keyProviderUri": "",
        "bytesPerChecksum": 512, "checksumType": 2, "fileBufferSize": 4096, "writePacketSize": 65536, "defaultStoragePolicyId": 7,
    } })
}

/// The offset and length of each block that has bytes of a range.
fn blocks(size: u64, range: Range<u64>) -> impl Iterator<Item = (u64, u64)> {
    let end = range.end.min(size);
    let numbers =
        if range.start < end { range.start / BLOCK_BYTES..end.div_ceil(BLOCK_BYTES) } else { 0..0 };
    numbers.map(move |number| (number * BLOCK_BYTES, BLOCK_BYTES.min(size - number * BLOCK_BYTES)))
}

/// Blocks have no hosts: a client reads through its node, wherever the bytes are.
pub(crate) fn block_locations(size: u64, range: Range<u64>) -> Value {
    let location = |(offset, length)| {
        json!({
            "offset": offset, "length": length, "corrupt": false,
            "hosts": [], "names": [], "cachedHosts": [], "topologyPaths": [], "storageTypes": [],
        })
    };
    json!({ "BlockLocations": { "BlockLocation": blocks(size, range).map(location).collect::<Vec<_>>() } })
}

/// The same for older clients.
pub(crate) fn located_blocks(size: u64, range: Range<u64>) -> Value {
    let located = |(offset, length): (u64, u64)| {
        json!({
            "block": { "blockId": offset / BLOCK_BYTES, "blockPoolId": "synod", "generationStamp": 1, "numBytes": length },
            "blockToken": { "urlString": "AAAAAA" }, "startOffset": offset, "isCorrupt": false,
            "locations": [], "cachedLocations": [], "storageTypes": [],
        })
    };
    json!({ "LocatedBlocks": {
        "fileLength": size, "isLastBlockComplete": true, "isUnderConstruction": false,
        "lastLocatedBlock": blocks(size, size.saturating_sub(1)..size).next().map(located),
        "locatedBlocks": blocks(size, range).map(located).collect::<Vec<_>>(),
    } })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_cover_a_range_and_end_with_the_file() {
        let of = |range| blocks(2 * BLOCK_BYTES + 5, range).collect::<Vec<_>>();
        assert_eq!(
            of(BLOCK_BYTES + 1..u64::MAX),
            [(BLOCK_BYTES, BLOCK_BYTES), (2 * BLOCK_BYTES, 5)]
        );
        assert_eq!(of(0..BLOCK_BYTES), [(0, BLOCK_BYTES)]);
        assert_eq!([of(7..7), of(2 * BLOCK_BYTES + 5..u64::MAX)], [[]; 2]);
    }
}
