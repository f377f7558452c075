//! Files and archives that travel with a job.

use std::io::{Cursor, Write};
use std::path::Path;

use synod_compute::wire::job_file::Source;
use synod_compute::wire::{JobFile, MapReduceRequest};
use tar::EntryType;

use crate::common::{Cluster, TEST_TIMEOUT};
use crate::support::*;

fn file(name: &str, is_archive: bool, content: impl Into<Vec<u8>>) -> JobFile {
    JobFile { name: name.into(), is_archive, source: Some(Source::Content(content.into().into())) }
}

/// Each entry has a type, a name, and its content or the target of its link. All are read-only.
fn tar(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (kind, name, text) in entries {
        let mut header = tar::Header::new_gnu();
        // The builder's own methods refuse the names that tests need.
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        let content = if kind.is_file() { text } else { "" };
        header.set_link_name_literal(if kind.is_file() { "" } else { text }).unwrap();
        header.set_entry_type(*kind);
        header.set_mode(0o444);
        header.set_size(content.len() as u64);
        header.set_cksum();
        builder.append(&header, content.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap()
}

fn zip(name: &str, content: &str) -> Vec<u8> {
    let mut writer = zip::ZipWriter::new(Cursor::new(Vec::new()));
    writer.start_file(name, zip::write::SimpleFileOptions::default()).unwrap();
    writer.write_all(content.as_bytes()).unwrap();
    writer.finish().unwrap().into_inner()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn each_task_has_its_own_directory_with_the_files_and_finds_programs_there_first() {
    let (files, cluster) = (JobFiles::new(), Cluster::start(2));
    files.write("in/a", "line\n".repeat(1000));
    let script = "#!/bin/sh\nmkdir scratch && cat data/a/word && echo $GREETING && pwd\n";
    let reducer = [
        (EntryType::Directory, "bin", ""),
        (EntryType::Regular, "bin/count", "#!/bin/sh\nuniq -c"),
    ];
    let request = MapReduceRequest {
        files: vec![
            file("wc", false, script),
            file("data", true, zip("a/word", "zipped\n")),
            file("tools", true, gzip(&tar(&reducer))),
        ],
        environment: vec!["GREETING=a=b".into()],
        reduces: 1,
        ..files.request("wc", "tools/bin/count")
    };
    ask(&cluster, 2, request).unwrap();
    let output = String::from_utf8(files.parts().concat()).unwrap();
    let lines: Vec<&str> = output.lines().map(str::trim_start).collect();
    assert_eq!(lines[5..], ["5 a=b", "5 zipped"]);
    let begun = std::time::Instant::now();
    while lines[..5].iter().any(|line| Path::new(line.strip_prefix("1 ").unwrap()).exists()) {
        assert!(begun.elapsed() < TEST_TIMEOUT, "a working directory is left");
        std::thread::yield_now();
    }
}

#[test]
fn an_archive_writes_nothing_outside_its_directory() {
    let files = JobFiles::new();
    let kept = files.write("in/a", "line\n");
    let outside = files.directory.path().to_str().unwrap();
    let through_link = [(EntryType::Symlink, "link", outside), (EntryType::Regular, "link/x", "")];
    for archive in [
        tar(&[(EntryType::Regular, "../x", "")]),
        tar(&through_link),
        tar(&[(EntryType::Link, "x", &kept)]),
        zip("../x", ""),
        b"neither zip nor tar".to_vec(),
    ] {
        let request = files.request("wc", "");
        let request = MapReduceRequest { files: vec![file("lib", true, archive)], ..request };
        assert_fails(request, &["the archive lib cannot be unpacked"]);
        assert_eq!(files.left(), [""; 0]);
    }
}

#[test]
fn a_script_that_cannot_start_gets_advice() {
    let files = JobFiles::new();
    files.write("in/a", "line\n");
    for (script, advice) in [("#!/bin/sh\r\ncat\r\n", "CR LF"), ("import sys\n", "#!/bin/sh")] {
        let request = files.request("./map", "");
        let request = MapReduceRequest { files: vec![file("map", false, script)], ..request };
        assert_fails(request, &["`./map`", advice]);
    }
}
