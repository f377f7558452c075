//! What clients observe of ZooKeeper 3.9.6. Each test passes against the real server, too.

use crate::servers;
use bytes::{BufMut, Bytes};
use std::sync::atomic::{AtomicU32, Ordering};
use synod_testkit::zookeeper::{
    Client, UNKNOWN, anyone, check, children, create, created, delete, exists, get, path, set,
};
use synod_zookeeper_rules::wire::{
    Acl, AclAndStat, AddWatch, Auth, ClientName, ConnectRequest, Create, CreateTtl, DataAndStat,
    ErrorCode, EventKind, Field, MultiRequest, MultiResponse, MultiResult, PathAndStat, Reconfig,
    Request, SetAcl, SetWatches, Text, WatchKind, frame,
};

/// A client, and a znode of its own.
fn begin() -> (Client, String) {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let address = servers::any();
    let mut client = Client::new(address);
    let number = COUNT.fetch_add(1, Ordering::Relaxed);
    let root = format!("/fact-{}-{number}", std::process::id());
    assert_eq!(client.create(&root, "", 0).head.error, 0);
    (client, root)
}

fn another(client: &Client) -> Client {
    Client::new(client.socket.peer_addr().unwrap())
}

fn auth(client: &mut Client, login: &'static str) {
    let data = Some(Bytes::from_static(login.as_bytes()));
    let asked = Request::Auth(Auth { kind: 0, scheme: "digest".into(), data });
    assert_eq!(client.ask(&asked).head.error, 0);
}

fn multi(client: &mut Client, parts: Vec<Request>) -> Vec<MultiResult> {
    let answer = client.ask(&Request::Multi(MultiRequest(parts)));
    answer.fields::<MultiResponse>().0
}

#[test]
fn a_frame_of_a_bad_length_ends_the_connection() {
    for length in [-1, 0x10_0000] {
        let (mut client, _) = begin();
        client.send_frame(&i32::to_be_bytes(length));
        assert!(client.is_closed(), "{length}");
    }
}

#[test]
fn old_clients_get_a_short_answer_to_their_connect() {
    let address = servers::any();
    for (read_only, length) in [(None, 36), (Some(false), 37)] {
        let password = Some(Bytes::from_static(&[0; 16]));
        let asked = ConnectRequest { timeout_ms: 9000, password, read_only, ..Default::default() };
        let mut client = Client::open(address);
        client.send_frame(&frame(|out| asked.write(out)));
        assert_eq!(client.read_frame().unwrap().len(), length);
    }
}

#[test]
fn a_timeout_is_between_2_and_20_ticks() {
    let address = servers::any();
    for (asked, got) in [(1, 4000), (9001, 9001), (99_000, 40_000)] {
        let password = Some(Bytes::from_static(&[0; 16]));
        let asked = ConnectRequest { timeout_ms: asked, password, ..Default::default() };
        assert_eq!(Client::connect(address, &asked).session.timeout_ms, got);
    }
}

#[test]
fn a_session_moves_to_the_connection_that_knows_its_password() {
    let (mut first, root) = begin();
    first.create(&format!("{root}/e"), "", 1);
    let address = first.socket.peer_addr().unwrap();
    let asked = |password: Bytes| ConnectRequest {
        timeout_ms: 10_000,
        session: first.session.session,
        password: Some(password),
        read_only: Some(false),
        ..ConnectRequest::default()
    };
    let (wrong, right) = (asked(Bytes::from_static(&[1; 16])), first.session.password.clone());
    let right = asked(right.unwrap());
    let mut refused = Client::connect(address, &wrong);
    assert_eq!((refused.session.timeout_ms, refused.session.session), (0, 0));
    assert_eq!(refused.session.password.as_deref(), Some(&[0; 16][..]));
    assert!(refused.is_closed());
    let mut second = Client::connect(address, &right);
    assert_eq!(second.session.session, first.session.session);
    assert!(first.is_closed());
    assert_eq!(second.stat(&format!("{root}/e")).ephemeral_owner, second.session.session);
}

#[test]
fn an_unknown_operation_is_refused_alone() {
    let (mut client, root) = begin();
    client.send_raw(7, UNKNOWN, |_| {});
    let answer = client.receive().unwrap();
    assert_eq!((answer.head.xid, answer.error()), (7, Some(ErrorCode::Unimplemented)));
    if servers::real().is_some() {
        // ZooKeeper also fails the client's other requests.
        assert!(client.is_closed());
        return;
    }
    // A check is part of a multi.
    assert_eq!(client.ask(&check(&root, 0)).error(), Some(ErrorCode::Unimplemented));
    assert_eq!(client.stat(&root).version, 0);
}

#[test]
fn a_request_that_cannot_be_decoded_is_refused_alone() {
    let (mut client, root) = begin();
    client.send_raw(7, 3, |out| out.put_i32(1000));
    assert_eq!(client.receive().unwrap().error(), Some(ErrorCode::MarshallingError));
    assert_eq!(client.stat(&root).version, 0);
}

#[test]
fn only_exists_watches_a_znode_that_is_missing() {
    let (mut client, root) = begin();
    let [a, b] = ["a", "b"].map(|name| format!("{root}/{name}"));
    let missing = client.ask(&exists(&a, true));
    assert_eq!((missing.error(), missing.body.len()), (Some(ErrorCode::NoNode), 0));
    assert_eq!(client.ask(&get(&b, true)).error(), Some(ErrorCode::NoNode));
    client.create(&b, "", 0);
    client.create(&a, "", 0);
    assert_eq!(client.take_events(), [(EventKind::Created, a)]);
}

#[test]
fn one_deletion_is_one_event_for_those_who_watch_data_and_children() {
    let (mut client, root) = begin();
    client.ask(&get(&root, true));
    client.ask(&children(&root, true));
    client.ask(&delete(&root, -1));
    assert_eq!(client.take_events(), [(EventKind::Deleted, root)]);
}

#[test]
fn an_event_comes_before_the_answer_that_shows_it() {
    let (mut client, root) = begin();
    client.ask(&get(&root, true));
    client.send(&set(&root, "1", -1));
    let answer = client.receive().unwrap();
    assert_eq!(client.events, [(answer.head.zxid, EventKind::DataChanged, root)]);
}

#[test]
fn persistent_watches_report_every_change() {
    let (mut client, root) = begin();
    let mut other = another(&client);
    let add = |mode| Request::AddWatch(AddWatch { path: root.as_str().into(), mode });
    assert_eq!(client.ask(&add(0)).fields::<i32>(), 0);
    other.ask(&add(1));
    assert_eq!(client.ask(&add(2)).error(), Some(ErrorCode::MarshallingError));
    let [a, b] = ["a", "a/b"].map(|name| format!("{root}/{name}"));
    for request in [create(&a, "", 0), create(&b, "", 0), set(&root, "", -1), delete(&b, -1)] {
        client.ask(&request);
    }
    let changed = (EventKind::DataChanged, root.clone());
    assert_eq!(client.take_events(), [(EventKind::ChildrenChanged, root), changed.clone()]);
    let events = [
        (EventKind::Created, a),
        (EventKind::Created, b.clone()),
        changed,
        (EventKind::Deleted, b),
    ];
    assert_eq!(other.take_events(), events);
}

#[test]
fn a_watch_can_be_found_and_removed() {
    let (mut client, root) = begin();
    client.ask(&get(&root, true));
    let asked = |kind| WatchKind { path: root.as_str().into(), kind };
    for (request, error) in [
        (Request::CheckWatches(asked(2)), None),
        (Request::CheckWatches(asked(1)), Some(ErrorCode::NoWatcher)),
        (Request::RemoveWatches(asked(3)), None),
        (Request::RemoveWatches(asked(3)), Some(ErrorCode::NoWatcher)),
    ] {
        assert_eq!(client.ask(&request).error(), error, "{request:?}");
    }
    client.ask(&set(&root, "", -1));
    assert_eq!(client.take_events(), []);
}

#[test]
fn set_watches_reports_what_was_missed() {
    let (mut client, root) = begin();
    let [a, b, c, d] = ["a", "b", "c", "d"].map(|name| format!("{root}/{name}"));
    client.create(&a, "", 0);
    client.create(&b, "", 0);
    let last_zxid = client.ask(&exists("/", false)).head.zxid;
    client.ask(&set(&a, "", -1));
    client.create(&c, "", 0);
    let texts = |paths: &[&String]| paths.iter().map(|it| Text::from(it.as_str())).collect();
    let mut again = another(&client);
    again.ask(&Request::SetWatches(SetWatches {
        last_zxid,
        data: texts(&[&a, &b, &d]),
        exists: texts(&[&c, &d]),
        children: texts(&[&root, &b]),
    }));
    let missed = [
        (EventKind::DataChanged, a),
        (EventKind::Deleted, d.clone()),
        (EventKind::Created, c),
        (EventKind::ChildrenChanged, root),
    ];
    assert_eq!(again.take_events(), missed);
    client.create(&d, "", 0);
    client.ask(&delete(&b, -1));
    assert_eq!(again.take_events(), [(EventKind::Created, d), (EventKind::Deleted, b)]);
}

#[test]
fn events_go_to_those_who_may_read() {
    let (mut client, root) = begin();
    auth(&mut client, "ann:secret");
    let secret = format!("{root}/secret");
    let acl = vec![Acl { permissions: 31, scheme: "auth".into(), id: "".into() }];
    let closed = Create { path: secret.as_str().into(), acl, ..Create::default() };
    let mut other = another(&client);
    assert_eq!(other.ask(&exists(&secret, true)).error(), Some(ErrorCode::NoNode));
    other.ask(&children(&root, true));
    client.ask(&Request::Create(closed));
    assert_eq!(other.take_events(), [(EventKind::ChildrenChanged, root)]);
    assert_eq!(other.ask(&get(&secret, true)).error(), Some(ErrorCode::NoAuth));
    assert_eq!(other.ask(&exists(&secret, true)).error(), Some(ErrorCode::NoAuth));
}

#[test]
fn changes_of_a_multi_see_those_before_them() {
    let (mut client, root) = begin();
    let [a, b] = ["a", "a/b"].map(|name| format!("{root}/{name}"));
    let done = multi(
        &mut client,
        vec![create(&a, "", 0), create(&b, "", 0), set(&a, "1", 0), set(&a, "2", 1), check(&a, 2)],
    );
    assert_eq!(done[4], MultiResult::Check);
    assert_eq!(client.stat(&a).version, 2);
    client.ask(&children(&root, true));
    multi(
        &mut client,
        vec![create(&format!("{root}/c"), "", 0), create(&format!("{root}/d"), "", 0)],
    );
    assert_eq!(client.take_events(), [(EventKind::ChildrenChanged, root.clone())]);
    let mut watcher = another(&client);
    watcher.ask(&Request::AddWatch(AddWatch { path: a.as_str().into(), mode: 0 }));
    let parts =
        vec![set(&a, "3", -1), delete(&b, -1), delete(&a, -1), create(&a, "", 0), set(&a, "", -1)];
    multi(&mut client, parts);
    let kinds = [
        EventKind::DataChanged,
        EventKind::ChildrenChanged,
        EventKind::Deleted,
        EventKind::Created,
        EventKind::DataChanged,
    ];
    assert_eq!(watcher.take_events(), kinds.map(|kind| (kind, a.clone())));
}

#[test]
fn a_multi_does_all_or_nothing() {
    let (mut client, root) = begin();
    let [a, b] = ["a", "b"].map(|name| format!("{root}/{name}"));
    let before = client.ask(&exists("/", false)).head.zxid;
    let done = multi(
        &mut client,
        vec![create(&a, "", 0), create(&b, "", 0), check(&a, 7), delete(&a, -1)],
    );
    let codes = [0, 0, ErrorCode::BadVersion.number(), ErrorCode::RuntimeInconsistency.number()];
    assert_eq!(done, codes.map(MultiResult::Failed));
    assert_eq!(client.ask(&exists(&a, false)).error(), Some(ErrorCode::NoNode));
    assert_eq!(client.stat(&root).children, 0);
    assert_eq!(multi(&mut client, Vec::new()), []);
    assert!(client.ask(&exists("/", false)).head.zxid >= before);
}

#[test]
fn reads_of_a_multi_fail_alone() {
    let (mut client, root) = begin();
    let parts = vec![get(&root, false), get("/missing", false), children(&root, false)];
    let answer = client.ask(&Request::MultiRead(MultiRequest(parts)));
    let results = answer.fields::<MultiResponse>().0;
    assert!(matches!(&results[0], MultiResult::GetData(DataAndStat { data: Some(_), .. })));
    assert_eq!(results[1], MultiResult::Failed(ErrorCode::NoNode.number()));
    assert_eq!(results[2], MultiResult::GetChildren(Vec::new()));
}

#[test]
fn numbers_count_all_children_that_ever_were() {
    let (mut client, root) = begin();
    assert_eq!(
        created(&client.create(&format!("{root}/x-"), "", 2)),
        format!("{root}/x-0000000000")
    );
    client.create(&format!("{root}/b"), "", 0);
    client.ask(&delete(&format!("{root}/b"), -1));
    assert_eq!(created(&client.create(&format!("{root}/"), "", 2)), format!("{root}/0000000002"));
    let stat = client.stat(&root);
    assert_eq!((stat.children, stat.children_version, stat.version), (2, 4, 0));
}

#[test]
fn only_ephemeral_znodes_have_an_owner() {
    let (mut client, root) = begin();
    let ephemeral = format!("{root}/e");
    client.create(&ephemeral, "", 1);
    assert_eq!(client.stat(&ephemeral).ephemeral_owner, client.session.session);
    let child = client.create(&format!("{ephemeral}/c"), "", 0);
    assert_eq!(child.error(), Some(ErrorCode::NoChildrenForEphemerals));
    let container = Create {
        path: format!("{root}/c").as_str().into(),
        acl: anyone(),
        flags: 4,
        ..Create::default()
    };
    let answer = client.ask(&Request::CreateContainer(container)).fields::<PathAndStat>();
    assert_eq!(answer.stat.ephemeral_owner, 0);
    let listed = client.ask(&Request::GetEphemerals(path(&root))).fields::<Vec<Text>>();
    assert_eq!(listed, [Text::from(ephemeral.as_str())]);
}

#[test]
fn the_tree_begins_with_znodes_that_stay() {
    let (mut client, _) = begin();
    for path in ["/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"] {
        assert_eq!(client.ask(&exists(path, false)).error(), None);
        assert_eq!(client.ask(&delete(path, -1)).error(), Some(ErrorCode::BadArguments), "{path}");
    }
}

#[test]
fn members_are_not_changed_by_clients() {
    let (mut client, _) = begin();
    let answer = client.ask(&Request::Reconfig(Reconfig::default()));
    assert_eq!(answer.error(), Some(ErrorCode::ReconfigDisabled));
}

#[test]
fn a_client_has_an_address_and_the_names_it_gives() {
    let (mut client, _) = begin();
    auth(&mut client, "ann:secret");
    let mut names = client.ask(&Request::WhoAmI).fields::<Vec<ClientName>>();
    names.sort_by(|one, other| other.scheme.cmp(&one.scheme));
    let name = |scheme: &str, user: &str| ClientName { scheme: scheme.into(), user: user.into() };
    assert_eq!(names, [name("ip", "127.0.0.1"), name("digest", "ann")]);
    let unknown = Request::Auth(Auth { kind: 0, scheme: "kerberos".into(), data: None });
    assert_eq!(client.ask(&unknown).error(), Some(ErrorCode::AuthFailed));
    assert!(client.is_closed());
}

#[test]
fn only_those_who_write_an_access_list_see_its_hashes() {
    let (mut client, root) = begin();
    auth(&mut client, "super:admin");
    let entry = |permissions, scheme: &str, id: &str| Acl {
        permissions,
        scheme: scheme.into(),
        id: id.into(),
    };
    let acl = vec![entry(31, "auth", ""), entry(1, "world", "anyone")];
    let asked = Request::SetAcl(SetAcl { path: root.as_str().into(), acl, version: 0 });
    assert_eq!(client.ask(&asked).error(), None);
    let read = Request::GetAcl(path(&root));
    let digest = "super:xQJmxLMiHGwaqBvst5y6rkB6HQs=";
    for (client, id) in [(&mut another(&client), "super:x"), (&mut client, digest)] {
        let answer = client.ask(&read).fields::<AclAndStat>();
        assert_eq!(answer.acl, [entry(31, "digest", id), entry(1, "world", "anyone")]);
        assert_eq!(answer.stat.acl_version, 1);
    }
}

#[test]
fn paths_and_times_are_checked() {
    let (mut client, root) = begin();
    for name in ["/", "/.", "/\u{1}"] {
        let answer = client.create(&format!("{root}{name}"), "", 0);
        assert_eq!(answer.error(), Some(ErrorCode::BadArguments), "{name}");
    }
    for (ttl_ms, error) in [(0, true), (1, false), (1 << 40, true)] {
        let path = format!("{root}/t{ttl_ms}");
        let create =
            Create { path: path.as_str().into(), acl: anyone(), flags: 5, ..Create::default() };
        let answer = client.ask(&Request::CreateTtl(CreateTtl { create, ttl_ms }));
        assert_eq!(answer.error(), error.then_some(ErrorCode::BadArguments), "{ttl_ms}");
    }
}

#[test]
fn a_closed_session_takes_its_znodes_along() {
    let (mut client, root) = begin();
    let mut other = another(&client);
    client.create(&format!("{root}/a"), "", 1);
    client.create(&format!("{root}/b"), "", 1);
    other.ask(&exists(&format!("{root}/a"), true));
    let answer = client.ask(&Request::Close);
    assert_eq!(answer.error(), None);
    assert!(client.is_closed());
    other.ask(&Request::Sync(path("/")));
    assert_eq!(other.take_events(), [(EventKind::Deleted, format!("{root}/a"))]);
    let stat = other.stat(&root);
    assert_eq!((stat.children, stat.children_version), (0, 4));
    assert_eq!(stat.children_zxid, answer.head.zxid);
}
