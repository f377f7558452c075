//! Every operation follows the rights of its user, and every refusal is in the audit log once.

use crate::monitors::{ask, command};
use crate::servers::{RUNTIME, Server};
use synod_access::AuditResult;
use synod_auth::{Change, Grant, HashCost, Password, Permission, Resource};
use synod_test_node::TestNode;
use synod_testkit::zookeeper::{
    Client, anyone, check, children, create, delete, exists, get, path, set,
};
use synod_zookeeper_rules::Options;
use synod_zookeeper_rules::wire::{
    Acl, AddWatch, Auth, Create, CreateTtl, ErrorCode, MultiRequest, MultiResponse, MultiResult,
    Operation, Reconfig, Request, SetAcl, SetWatches, Text, WatchKind, WatchedPath,
};

/// A znode that ann has a right to, until it is withdrawn.
const APP: &str = "/app";

fn password(text: &str) -> Password {
    Password::hash(text, HashCost { bcrypt: 4 }, [[1; 16], [2; 16]]).unwrap()
}

fn keys() -> Resource {
    Resource::Keys { key: "zk:/app".into(), range_end: "zk:/apq".into() }
}

impl Server {
    fn change(&self, change: Change) {
        let node = self.access_control.as_node(TestNode::CONTEXT);
        RUNTIME.block_on(node.change_accounts(change)).unwrap();
    }

    fn add_users(&self) {
        for name in ["root", "ann"] {
            self.change(Change::AddUser { name: name.into(), password: Some(password("pw")) });
            self.change(Change::AddRole { name: name.into() });
            self.change(Change::GrantRole { user: name.into(), role: name.into() });
        }
        let grant = Grant { resource: keys(), permission: Permission::ReadWrite };
        self.change(Change::GrantRight { role: "ann".into(), grant });
    }

    fn with_users() -> Self {
        let server = Self::start(Options::default());
        server.add_users();
        server.change(Change::Enable);
        server
    }

    fn client(&self, login: &str) -> Client {
        let mut client = Client::new(self.address);
        let auth = Auth { kind: 0, scheme: "digest".into(), data: Some(login.to_owned().into()) };
        assert_eq!(client.ask(&Request::Auth(auth)).error(), None);
        client
    }

    /// The refusals since the last call, each as its user, request and resource.
    fn refusals(&mut self) -> Vec<String> {
        // A refusal is logged before its response, so this one comes last.
        Client::new(self.address).ask(&exists("/end", false));
        let mut lines = Vec::new();
        loop {
            let event = RUNTIME.block_on(self.audit.next()).unwrap();
            if event.resource == "path=/end" {
                return lines;
            }
            assert!(matches!(event.result, AuditResult::Refused(_)) && event.address.is_some());
            let user = event.user.unwrap_or_else(|| "-".into());
            lines.push(format!("{user} {} {}", event.request, event.resource));
        }
    }
}

/// What an operation does without a right to [`APP`].
enum Without {
    /// It is refused and logged.
    Refused(Request),
    /// It is accepted or fails, but shows nothing of the znode and causes no event.
    ShowsNothing(Request),
    /// It ends the connection, and is not about znodes.
    Ends,
}

/// A new operation does not compile until it is here.
fn without_right(operation: Operation) -> Without {
    let new = |flags| Create { path: APP.into(), data: None, acl: anyone(), flags };
    let watches = || SetWatches {
        data: vec![APP.into()],
        exists: vec![APP.into()],
        children: vec![APP.into()],
        last_zxid: 0,
    };
    let kind = || WatchKind { path: APP.into(), kind: 3 };
    match operation {
        Operation::Create => Without::Refused(Request::Create(new(0))),
        Operation::CreateAndStat => Without::Refused(create(APP, "", 0)),
        Operation::CreateContainer => Without::Refused(Request::CreateContainer(new(4))),
        Operation::CreateTtl => {
            Without::Refused(Request::CreateTtl(CreateTtl { create: new(5), ttl_ms: 9 }))
        }
        Operation::Delete => Without::Refused(delete(APP, -1)),
        Operation::Exists => Without::Refused(exists(APP, true)),
        Operation::GetData => Without::Refused(get(APP, true)),
        Operation::SetData => Without::Refused(set(APP, "", -1)),
        Operation::GetAcl => Without::Refused(Request::GetAcl(path(APP))),
        Operation::SetAcl => Without::Refused(Request::SetAcl(SetAcl {
            path: APP.into(),
            acl: anyone(),
            version: -1,
        })),
        Operation::GetChildren => Without::Refused(children(APP, true)),
        Operation::GetChildrenAndStat => {
            Without::Refused(Request::GetChildrenAndStat(WatchedPath {
                path: APP.into(),
                watch: true,
            }))
        }
        Operation::Check => Without::Refused(Request::Multi(MultiRequest(vec![check(APP, 0)]))),
        Operation::Multi => Without::Refused(Request::Multi(MultiRequest(vec![delete(APP, -1)]))),
        Operation::MultiRead => {
            Without::Refused(Request::MultiRead(MultiRequest(vec![get(APP, false)])))
        }
        Operation::CountDescendants => Without::Refused(Request::CountDescendants(path(APP))),
        Operation::GetEphemerals => Without::ShowsNothing(Request::GetEphemerals(path("/"))),
        Operation::AddWatch => {
            Without::ShowsNothing(Request::AddWatch(AddWatch { path: "/".into(), mode: 1 }))
        }
        Operation::SetWatches => Without::ShowsNothing(Request::SetWatches(watches())),
        Operation::SetWatchesAndPersistent => {
            let paths = vec![Text::from(APP)];
            Without::ShowsNothing(Request::SetWatchesAndPersistent(watches(), paths.clone(), paths))
        }
        Operation::CheckWatches => Without::ShowsNothing(Request::CheckWatches(kind())),
        Operation::RemoveWatches => Without::ShowsNothing(Request::RemoveWatches(kind())),
        Operation::Sync => Without::ShowsNothing(Request::Sync(path("/"))),
        Operation::Reconfig => Without::ShowsNothing(Request::Reconfig(Reconfig::default())),
        Operation::Ping => Without::ShowsNothing(Request::Ping),
        Operation::WhoAmI => Without::ShowsNothing(Request::WhoAmI),
        Operation::Auth | Operation::Sasl | Operation::Close => Without::Ends,
    }
}

fn assert_has_no_right(server: &mut Server, client: &mut Client, user: &str) {
    let mut root = server.client("root:pw");
    for operation in Operation::ALL {
        let mut expected = Vec::new();
        match without_right(*operation) {
            Without::Refused(request) => {
                let answer = client.ask(&request);
                if *operation == Operation::MultiRead {
                    let refused = MultiResult::Failed(ErrorCode::NoAuth.number());
                    assert_eq!(answer.fields::<MultiResponse>().0, [refused]);
                } else {
                    assert_eq!(answer.error(), Some(ErrorCode::NoAuth), "{operation:?}");
                }
                expected.push(format!("{user} zookeeper/{:?} path={APP}", request.operation()));
            }
            Without::ShowsNothing(request) => {
                let body = client.ask(&request).body;
                assert!(!String::from_utf8_lossy(&body).contains(APP), "{operation:?}");
            }
            Without::Ends => {}
        }
        assert_eq!(root.ask(&set(APP, "more", -1)).error(), None);
        client.ask(&Request::Ping);
        assert_eq!(client.events, [], "{operation:?}");
        assert_eq!(server.refusals(), expected, "{operation:?}");
    }
}

#[test]
fn every_operation_follows_the_withdrawal_of_a_right() {
    let mut server = Server::with_users();
    let mut ann = server.client("ann:pw");
    assert_eq!(ann.create(APP, "", 1).error(), None);
    ann.ask(&get(APP, true));
    server.change(Change::RevokeRight { role: "ann".into(), resource: keys() });
    assert_has_no_right(&mut server, &mut ann, "ann");
}

#[test]
fn every_operation_follows_the_start_of_authentication() {
    let mut server = Server::start(Options::default());
    let mut nobody = Client::new(server.address);
    assert_eq!(nobody.create(APP, "", 1).error(), None);
    nobody.ask(&get(APP, true));
    server.add_users();
    server.change(Change::Enable);
    assert_has_no_right(&mut server, &mut nobody, "-");
}

#[test]
fn a_connection_ends_when_its_login_would_have_another_result() {
    let server = Server::start(Options::default());
    let mut unverified = server.client("ann:pw");
    server.add_users();
    server.change(Change::Enable);
    // It must not be told that it has no right.
    unverified.send(&create(APP, "", 0));
    assert!(unverified.is_closed());
    let (mut old, mut early) = (server.client("ann:pw"), server.client("ann:new"));
    assert_eq!(old.create(APP, "", 0).error(), None);
    server.change(Change::SetPassword { name: "ann".into(), password: password("new") });
    assert!(old.is_closed() && early.is_closed());
    assert_eq!(server.client("ann:new").ask(&get(APP, false)).error(), None);
}

#[test]
fn refusals_of_logins_and_acls_and_within_batches_are_logged_once() {
    let mut server = Server::with_users();
    let mut ann = server.client("ann:pw");
    let acl = vec![Acl { permissions: 31, scheme: "digest".into(), id: "bob:x".into() }];
    ann.ask(&Request::Create(Create { path: APP.into(), data: None, acl, flags: 0 }));
    let multi = Request::Multi(MultiRequest(vec![create("/app2", "", 0), set(APP, "", -1)]));
    let requests = [create("/app1", "", 0), create("/other", "", 0), get(APP, false), multi];
    for request in &requests {
        ann.send(request);
    }
    for _ in &requests {
        ann.receive().unwrap();
    }
    server.client("eve:secret");
    Client::new(server.address)
        .ask(&Request::Auth(Auth { scheme: "new".into(), ..Auth::default() }));
    let expected = [
        "ann zookeeper/CreateAndStat path=/other",
        "ann zookeeper/GetData path=/app",
        "ann zookeeper/Multi path=/app",
        "- zookeeper/Auth name=eve",
        "- zookeeper/Auth scheme=new",
    ];
    assert_eq!(server.refusals(), expected);
}

#[test]
fn monitors_see_no_paths_and_reset_nothing() {
    let mut server = Server::with_users();
    for word in ["dump", "wchc", "wchp", "crst", "srst"] {
        for answer in [ask(server.address, word), command(server.address, word)] {
            assert!(answer.contains("authentication is on"), "{answer}");
        }
        assert_eq!(server.refusals(), [(); 2].map(|()| format!("- zookeeper/{word} ")));
    }
    assert!(ask(server.address, "mntr").contains("zk_server_state"));
}
