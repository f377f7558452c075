//! Znodes in the default part of a commit.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common::store::Store;
use crate::common::transactions::*;
use bytes::Bytes;
use synod_mvcc::{
    Applied, Author, Command, Commit, IntentWrite, Part, Refusal, Revision, TransactionCommand,
};
use synod_znodes::Refusal::{BadArguments, NoAuth, NoNode, NotEmpty};
use synod_znodes::{AclEntry, Identity, Import, Znode};

fn commit_as(store: &mut Store, identities: Vec<Identity>, part: Part) -> Applied {
    let author = Some(Author { time_ms: 5, identities });
    store.apply(&TransactionCommand::Commit(Commit { part, author, attempt: None }).into())
}

fn commit(store: &mut Store, writes: Vec<(Bytes, IntentWrite)>) -> Applied {
    commit_as(store, Vec::new(), part(Vec::new(), writes))
}

fn removal(name: &'static str) -> (Bytes, IntentWrite) {
    (key(name), IntentWrite::Delete)
}

#[test]
fn znodes_and_keys_change_in_one_revision_and_in_the_order_of_the_writes() {
    let mut store = store();
    let created = vec![write("zk:/a", "1"), write("k", "1"), write("zk:/a/b", "2")];
    assert_eq!(commit(&mut store, created).revision, Revision(3), "the first founds the tree");
    assert_eq!(store.reader().events(Revision(3), Revision(3)).unwrap().len(), 3);
    let changed = vec![write("zk:/a", "3"), removal("zk:/a/b"), removal("zk:/none")];
    assert_eq!(commit(&mut store, changed).revision, Revision(4));
    let znode = store.reader().znode("/a").unwrap().unwrap();
    assert_eq!((znode.version, znode.children, znode.modified, znode.modified_ms), (1, 0, 4, 5));
}

#[test]
fn what_the_tree_refuses_changes_nothing() {
    let mut store = store();
    let orphan = vec![write("k", "1"), write("zk:/a/b", "2"), write("zk:/a", "1")];
    assert_eq!(commit(&mut store, orphan).result, Err(Refusal::Znode { at: 1, reason: NoNode }));
    assert_eq!(store.reader().revision(), Revision(1), "not even the tree is founded");
    commit(&mut store, vec![write("zk:/a", "1"), write("zk:/a/b", "2")]).result.unwrap();
    let before = everything(&store);
    let refused = commit(&mut store, vec![write("k", "1"), removal("zk:/a")]);
    assert_eq!(refused.result, Err(Refusal::Znode { at: 1, reason: NotEmpty }));
    assert_eq!(everything(&store), before);
}

/// A store whose znode `/ann` only one user may use.
fn with_private_znode() -> (Store, Vec<Identity>) {
    let mut store = store();
    store.apply(&Command::FoundTree { time_ms: 1 }).result.unwrap();
    let acl = vec![AclEntry { permissions: 31, scheme: "digest".into(), id: "ann:x".into() }];
    let znode = Some((Znode { acl: acl.into(), ..Znode::default() }, Bytes::new()));
    store.apply(&Command::ImportTree(vec![Import { path: "/ann".into(), znode }])).result.unwrap();
    (store, vec![Identity::Digest("ann:x".into())])
}

#[test]
fn znodes_obey_their_acls_and_a_new_one_gets_that_of_its_parent() {
    let (mut store, ann) = with_private_znode();
    let child = part(Vec::new(), vec![write("zk:/ann/child", "1")]);
    let checks = part(vec![read("k", 0), read("zk:/ann/child", 4)], Vec::new());
    let no_auth = Refusal::Znode { at: 0, reason: NoAuth };
    let unreadable = Refusal::ZnodeUnreadable { at: 1 };
    for (part, refusal) in [(child.clone(), no_auth), (checks, unreadable), (child, no_auth)] {
        assert_eq!(commit_as(&mut store, Vec::new(), part.clone()).result, Err(refusal));
        commit_as(&mut store, ann.clone(), part).result.unwrap();
    }
}

/// `//ann` would find the record of `/ann`, but only on a replica that has restarted.
#[test]
fn a_key_that_is_no_valid_path_names_no_znode_on_any_replica() {
    for mut store in [with_private_znode().0, with_private_znode().0.restart()] {
        let before = everything(&store);
        for name in [&b"zk://ann"[..], b"zk:/ann/", b"zk:/\xff"].map(Bytes::from_static) {
            for write in [IntentWrite::put("1"), IntentWrite::Delete] {
                let refused = commit(&mut store, vec![(name.clone(), write)]).result;
                assert_eq!(refused, Err(Refusal::Znode { at: 0, reason: BadArguments }));
            }
        }
        let is_absent = part(vec![read("zk://ann", 0)], Vec::new());
        assert!(commit_as(&mut store, Vec::new(), is_absent).result.is_ok());
        assert_eq!(everything(&store), before);
    }
}

#[test]
fn only_a_commit_with_an_author_touches_the_tree() {
    let (mut store, _) = with_private_znode();
    let part = part(Vec::new(), vec![write("zk:/ann", "1")]);
    for command in [
        TransactionCommand::Commit(Commit { part, ..Commit::default() }).into(),
        prepare(vec![write("zk:/ann", "1")]),
        prepare_of(ID, vec![read("zk:/ann", 3)], Vec::new()),
    ] {
        assert_eq!(store.apply(&command).result, Err(Refusal::NotPermitted));
    }
}
