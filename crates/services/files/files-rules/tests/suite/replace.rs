//! The replacement of a job's output.

use crate::common::{BUCKET, Group, inline, name};
use synod_files_rules::{Path, Refusal, Replaced, Replacement, md5};
use synod_mvcc::TxnOperation;

/// Stages a part named after its job, which replaces the directory `out` as it is now.
fn staged(group: &mut Group, job: &str) -> Replacement {
    let part = format!("_out.synod-job-{job}/run-1/part");
    group.put(&part, &inline(job));
    let output = Path::new(BUCKET, "out").unwrap();
    Replacement {
        replaced: Replaced::Directories(vec![output.clone()]),
        output,
        files: vec![(name(&part), name(&format!("out/{job}")))],
        examined: group.state().revision(),
        read: Vec::new(),
        job: job.to_owned(),
        summary: format!("job {job}\n"),
    }
}

#[test]
fn a_job_replaces_once_and_its_readers_keep_the_old_bytes() {
    let mut group = Group::new();
    let old = group.put("out/old", &inline("text"));
    let first = staged(&mut group, "first");
    group.run(|state, now| state.replace_output(&first, now)).unwrap();
    let second = staged(&mut group, "second");
    group.run(|state, now| state.replace_output(&second, now)).unwrap();
    assert_eq!(group.run(|state, now| state.replace_output(&first, now)), Ok(first.summary));

    let keys: Vec<_> = group.versions().into_iter().map(|(key, _)| key).collect();
    assert_eq!(keys, ["out/second"]);
    let former = group.state().former_object(&name("out/old"), |object| object.blob == old.blob);
    assert_eq!(former, Ok(Some((old, Some("text".into())))));
    group.collect();
}

#[test]
fn a_file_that_was_not_examined_stays() {
    let mut group = Group::new();
    let replacement = staged(&mut group, "job");
    let entry = group.entry(|state, now| state.replace_output(&replacement, now));
    group.put("out/late", &inline("text"));
    assert!(!group.commit(&entry));
    let again = group.run(|state, now| state.replace_output(&replacement, now));
    assert_eq!(again, Err(Refusal::PreconditionFailed.into()));
}

#[test]
fn the_rows_of_a_deleted_file_do_not_return() {
    let mut group = Group::new();
    group.put("out/kept", &inline("text"));
    let read = vec![name("out/kept"), name("out/deleted")];
    let mut replacement = Replacement { read, ..staged(&mut group, "job") };
    let refused = group.run(|state, now| state.replace_output(&replacement, now));
    assert_eq!(refused, Err(Refusal::PreconditionFailed.into()));
    replacement.read.pop();
    group.run(|state, now| state.replace_output(&replacement, now)).unwrap();
}

#[test]
fn the_receipt_keeps_its_format() {
    let mut group = Group::new();
    let replacement = staged(&mut group, "a");
    let entry = group.entry(|state, now| {
        state.replace_output(&replacement, synod_files_rules::Now { write_id: 7, ..now })
    });
    let TxnOperation::Put(receipt) = &entry.txn.success[0] else { panic!("a put") };
    let two_days_ms = 172_800_000_u64.to_be_bytes();
    assert_eq!(receipt.key, [&b"m"[..], &two_days_ms, &md5(b"/bucket/out\0a")].concat());
    assert_eq!(receipt.value[..], *b"\0\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0job a\n");
}
