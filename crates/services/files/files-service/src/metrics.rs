//! The metrics of a node's store of chunks, and of the buckets.

use crate::limits::BUCKETS_IN_METRICS_MAX;
use std::cmp::Reverse;
use synod_files_server::{Bucket, Condition, DiskState, DiskStatus, Files, StoreStatus, Usage};
use synod_frontend::MetricsText;

/// Writes `synod_files_*`.
pub(super) fn write_all(text: &mut MetricsText, files: &Files) {
    write(text, &files.own_status(), files.is_restore_pending().unwrap_or(false));
    let help = "Keys of the metadata of files that open commits over several groups hold.";
    text.single("synod_files_transaction_intents", "gauge", help, files.intents());
    let help = "Versions and uploads that lifecycle rules have expired while this member led.";
    text.single("synod_files_expired_total", "counter", help, files.expired());
    let help = "Comparisons of all chunks of this member with the files.";
    text.single("synod_files_walks_total", "counter", help, files.walks());
    let help = "Clients that listen to the events of buckets at this member.";
    text.single("synod_files_listeners", "gauge", help, files.listeners());
    write_buckets(text, files.saved_usage().unwrap_or_default());
    write_disks(text, &files.own_disks());
}

fn write_disks(text: &mut MetricsText, disks: &[DiskStatus]) {
    type Value = fn(&DiskStatus) -> u64;
    let gauges: [(&str, &str, Value); 6] = [
        (
            "failed",
            "1 if a disk for files has failed, hangs or was refused, 0 otherwise.",
            |disk| {
                matches!(disk.state, DiskState::Stalled | DiskState::Failed | DiskState::Refused)
                    .into()
            },
        ),
        ("accepting", "1 if a disk takes chunks, 0 otherwise.", |disk| {
            (disk.state == DiskState::InUse).into()
        }),
        ("chunks", "Chunks on a disk.", |disk| disk.chunks),
        ("bytes", "Size of the chunks on a disk.", |disk| disk.bytes),
        ("free_bytes", "Free space of a disk for files.", |disk| disk.room.free_bytes),
        ("size_bytes", "Size of a disk for files.", |disk| disk.room.total_bytes),
    ];
    for (name, help, value) in gauges {
        let name = format!("synod_files_path_{name}");
        text.family(&name, "gauge", help);
        for disk in disks {
            text.sample(&name, &[("path", &disk.path)], value(disk));
        }
    }
}

fn write_buckets(text: &mut MetricsText, mut buckets: Vec<(Bucket, Usage)>) {
    type Value = fn(&Bucket, &Usage) -> Option<u64>;
    let gauges: [(&str, &str, Value); 5] = [
        ("objects", "Objects of a bucket, without old versions.", |_, it| Some(it.objects)),
        ("bytes", "Size of a bucket's objects, old versions and open uploads.", |_, it| {
            Some(it.total_bytes())
        }),
        ("version_bytes", "Size of a bucket's old versions.", |_, it| Some(it.version_bytes)),
        ("quota_bytes", "Quota of a bucket that has one.", |it, _| it.settings.quota_bytes),
        ("public", "1 if everybody has a right in a bucket, 0 otherwise.", |bucket, usage| {
            Some(
                (bucket.settings.is_public()
                    || (usage.public > 0 && !bucket.settings.blocked().ignores_acls))
                    .into(),
            )
        }),
    ];
    buckets.sort_by_key(|(bucket, usage)| {
        (bucket.settings.quota_bytes.is_none(), Reverse(usage.total_bytes()))
    });
    buckets.truncate(BUCKETS_IN_METRICS_MAX);
    for (name, help, value) in gauges {
        let name = format!("synod_files_bucket_{name}");
        text.family(&name, "gauge", help);
        for (bucket, usage) in &buckets {
            value(bucket, usage)
                .into_iter()
                .for_each(|it| text.sample(&name, &[("bucket", &bucket.name)], it));
        }
    }
}

fn write(text: &mut MetricsText, store: &StoreStatus, is_restore_pending: bool) {
    let (accepts, problems) = (store.condition == Condition::Accepts, store.problems);
    let gauges = [
        ("accepting", "1 if this member accepts chunks of files, 0 otherwise.", accepts.into()),
        (
            "comparing",
            "1 until this member has examined all its chunks.",
            store.is_comparing.into(),
        ),
        ("chunks", "Chunks on this member's disks.", store.chunks),
        ("chunk_bytes", "Size of the chunks on this member's disks.", store.bytes),
        ("disk_free_bytes", "Free space of the disks that take chunks.", store.free_bytes),
        ("disk_size_bytes", "Size of the disks that take chunks.", store.total_bytes),
        ("reserve_bytes", "Free space below which chunks are refused.", store.reserve_bytes),
        ("missing_chunks", "Chunks that this member should have and has not.", problems.missing),
        ("damaged_chunks", "Chunks that fail their checksums.", problems.damaged),
        ("lost_chunks", "Missing or damaged chunks that no member has intact.", problems.lost),
        ("misplaced_chunks", "Chunks kept until their holders have them.", problems.misplaced),
        ("uncommitted_chunks", "Chunks of running uploads.", problems.uncommitted),
        ("restore_pending", "1 while files of a backup are awaited.", is_restore_pending.into()),
    ];
    let counters = [
        ("fetched_chunks_total", "Missing chunks that were fetched.", store.fetched),
        ("replaced_chunks_total", "Damaged chunks that were replaced.", store.replaced),
        ("freed_chunks_total", "Chunks that were freed.", store.freed),
        ("lost_reads_total", "Reads that found no intact copy.", store.lost_reads),
    ];
    for (kind, families) in [("gauge", &gauges[..]), ("counter", &counters[..])] {
        for (name, help, value) in families {
            text.single(&format!("synod_files_{name}"), kind, help, value);
        }
    }
}
