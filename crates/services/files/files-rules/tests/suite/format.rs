//! The golden sample of `docs/format/files.md`.

use crate::common::{BUCKET, Group, digests, inline, name};
use bytes::Bytes;
use proptest::prelude::*;
use synod_files_rules::{
    Algorithm, Attributes, ChecksumType, Content, IfExists, Object, Path, Piece, PutOptions,
    Receipt, Unlink, Upload,
};
use synod_mvcc::{KeyRange, Range};

#[test]
fn the_records_keep_their_format() {
    let mut group = Group::new();
    let headers = vec![("content-type".to_owned(), Bytes::from_static(b"text/plain"))];
    let options = PutOptions {
        headers: headers.clone(),
        checksum: Some(Algorithm::Crc64Nvme),
        ..PutOptions::default()
    };
    let (blob, content) =
        (group.blob(), Content::Piece(Piece { digests: digests(b"large"), ..group.piece(0) }));
    group.run(|state, now| state.put(&name("large"), &options, (blob, &content), now)).unwrap();
    group.put("small", &inline("small"));
    let upload = Upload {
        created_ms: 5,
        checksum: Some((Algorithm::Sha1, ChecksumType::Composite)),
        headers,
    };
    let blob = group.blob();
    group.run(|state, _| state.create_upload(&name("open"), blob, &upload)).unwrap();
    group.put("deleted", &content);
    group.delete("deleted");
    group.run(|state, _| state.set_cors(BUCKET, Some(&Bytes::from_static(b"<xml/>")))).unwrap();
    let (path, receipt) =
        (Path::new(BUCKET, "directory/name").unwrap(), Receipt::new(&["request"], 9));
    let attributes =
        Attributes { owner: Some("ann".into()), permission: Some(0o750), ..Attributes::default() };
    group.run(|state, now| state.make_directory(&path, &attributes, now)).unwrap();
    let (unlink, to) =
        (Unlink { path, keeps_parent: true, receipt }, Path::new(BUCKET, "moved").unwrap());
    group.run(|state, now| state.rename_path(&unlink, &to, IfExists::Refuse, now)).unwrap();
    let records = group.state().0.range(&Range::of(KeyRange::all())).unwrap().keys;
    let hex = |bytes: &Bytes| bytes.iter().map(|it| format!("{it:02x}")).collect::<String>();
    let lines = records.iter().map(|it| format!("{} ={}\n", hex(&it.key), hex(&it.value)));
    expect_test::expect_file!["../golden/records-3.txt"].assert_eq(&lines.collect::<String>());
    assert_eq!(group.state().upload(&name("open"), blob), Ok(upload));
}

proptest! {
    #[test]
    fn a_damaged_object_never_panics(at: prop::sample::Index, byte: u8) {
        let mut group = Group::new();
        let mut bytes = group.put("key", &Content::Piece(group.piece(3))).encode().to_vec();
        *at.get_mut(&mut bytes) = byte;
        if let Ok(object) = Object::decode(bytes.into()) {
            prop_assert!(object.pieces().all(|(_, bytes)| bytes.start <= bytes.end));
            prop_assert_eq!(Object::decode(object.encode()), Ok(object));
        }
    }
}
