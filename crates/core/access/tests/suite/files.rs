//! Access keys, and rights to files.

use std::sync::Arc;
use synod_access::{
    Access, AccessControl, Alarm, AlarmChange, AlarmKind, Audit, AuditEvents, AuditResult,
    AuditedRequest, Backend, Failure, LoginOptions, Refused,
};
use synod_auth::{
    Caller, Change, Denied, FileNeed, Grant, Need, Permission, ROOT, Resource, new_access_key_id,
};
use synod_mvcc::{Command, Put};
use synod_test_node::TestNode;

/// A cluster whose user `ann` has an access key, and may read and write `photos/ann/`.
struct World {
    backend: TestNode,
    control: AccessControl,
    audit: AuditEvents,
    id: String,
    secret: String,
}

fn photos() -> Resource {
    Resource::Files { bucket: "photos".into(), prefix: "ann/".into() }
}

fn write(key: &str) -> [Need; 1] {
    [Need::Files(FileNeed::Write { bucket: "photos".into(), key: key.into() })]
}

fn put() -> Command {
    Command::Put(Put { key: "record".into(), ..Put::default() })
}

fn denied(reason: Denied) -> Failure {
    Failure::Refused(Refused::Denied(reason))
}

impl World {
    async fn new() -> Self {
        let (backend, id) = (TestNode::start(), new_access_key_id([1; 18]));
        let grant = Grant { resource: photos(), permission: Permission::ReadWrite };
        for change in [
            Change::AddUser { name: ROOT.into(), password: None },
            Change::GrantRole { user: ROOT.into(), role: ROOT.into() },
            Change::AddUser { name: "ann".into(), password: None },
            Change::AddRole { name: "photos".into() },
            Change::GrantRight { role: "photos".into(), grant },
            Change::GrantRole { user: "ann".into(), role: "photos".into() },
            Change::AddKey { user: "ann".into(), id: id.clone(), created_at: 0 },
        ] {
            backend.change_accounts(change, Caller::Node).await.unwrap();
        }
        let secret = backend.accounts().read().secret_of(&id).unwrap().reveal().to_owned();
        let (log, audit) = Audit::channel();
        let control = AccessControl::new(Arc::new(backend.handle()), LoginOptions::default(), log);
        Self { backend, control, audit, id, secret }
    }

    async fn enabled() -> Self {
        let world = Self::new().await;
        world.change(Change::Enable).await;
        world
    }

    async fn change(&self, change: Change) {
        self.backend.change_accounts(change, Caller::Node).await.unwrap();
    }

    async fn admit(&self, id: &str, secret: &str) -> Result<Access, Failure> {
        let audited = AuditedRequest::new(None, "PutObject", "photos/a".into());
        self.control.admit_key(TestNode::CONTEXT, id, |own| own == secret, audited).await
    }

    async fn ann(&self) -> Access {
        self.admit(&self.id, &self.secret).await.unwrap()
    }

    fn refusals(&mut self) -> Vec<String> {
        let reason = |result| match result {
            AuditResult::Refused(reason) => reason,
            other => panic!("{other:?}"),
        };
        std::iter::from_fn(|| self.audit.try_next()).map(|event| reason(event.result)).collect()
    }
}

#[tokio::test]
async fn a_key_has_the_rights_of_its_user() {
    let mut world = World::enabled().await;
    let ann = world.ann().await.in_group(TestNode::CONTEXT.group());
    assert_eq!(ann.user(), Some("ann"));
    assert!(ann.allows(&write("ann/a")[0]) && !ann.allows(&write("bob/a")[0]));
    assert_eq!(ann.require_all(&write("ann/a")).await, Ok(()));
    ann.propose_needing(&write("ann/a"), &put()).await.unwrap().result.unwrap();
    assert!(!ann.depends_on_rights() && world.refusals().is_empty());

    let refused = denied(Denied::NotPermitted);
    let both = [write("ann/a"), write("bob/a")].concat();
    assert_eq!(ann.require_all(&both).await.unwrap_err(), refused);
    assert_eq!(world.refusals(), ["permission denied"]);
    assert_eq!(ann.propose_needing(&both, &put()).await.unwrap_err(), refused);
    assert_eq!(ann.propose(&put()).await.unwrap_err(), refused);
}

#[tokio::test]
async fn what_is_withdrawn_ends_a_running_request() {
    let id = World::new().await.id;
    for (change, reason) in [
        (Change::RevokeRight { role: "photos".into(), resource: photos() }, Denied::NotPermitted),
        (Change::DeleteKey { id }, Denied::UnknownKey),
        (Change::DeleteUser { name: "ann".into() }, Denied::UnknownKey),
    ] {
        let world = World::enabled().await;
        let ann = world.ann().await;
        world.change(change).await;
        assert_eq!(ann.require_all(&write("ann/a")).await, Err(denied(reason)));
        assert_eq!(ann.propose_needing(&write("ann/a"), &put()).await.unwrap_err(), denied(reason));
    }
}

#[tokio::test]
async fn every_key_is_accepted_only_until_authentication_is_enabled() {
    let mut world = World::new().await;
    let (unknown, wrong) = (world.admit("any", "").await, world.admit(&world.id, "").await);
    let (ann, others) = (world.ann().await, [unknown.unwrap(), wrong.unwrap()]);
    for other in &others {
        assert_eq!((other.user(), other.require_all(&write("a")).await), (None, Ok(())));
    }
    world.change(Change::Enable).await;
    assert_eq!(ann.require_all(&write("ann/a")).await, Ok(()));
    for other in &others {
        assert_eq!(other.require_all(&write("ann/a")).await, Err(denied(Denied::NoUser)));
    }
    world.refusals();
    assert_eq!(world.admit("any", "").await.unwrap_err(), denied(Denied::UnknownKey));
    assert_eq!(world.admit(&world.id, "").await.unwrap_err(), denied(Denied::WrongSignature));
    world.admit(&world.secret, &world.id).await.unwrap_err();
    let wrong = format!("wrong signature: {}", world.id);
    let expected = ["unknown access key: any", &wrong, "unknown access key: (too long)"];
    assert_eq!(world.refusals(), expected);
}

#[tokio::test]
async fn a_chosen_secret_in_place_of_the_id_is_not_audited() {
    let mut world = World::enabled().await;
    let secret = synod_auth::KeySecret::new("hidden".into());
    world
        .change(Change::AddChosenKey {
            user: "ann".into(),
            id: "test".into(),
            secret,
            created_at: 0,
        })
        .await;
    let ann = world.admit("test", "hidden").await.unwrap();
    assert_eq!(ann.require_all(&write("ann/a")).await, Ok(()));
    world.admit("test", "wrong").await.unwrap_err();
    world.admit("hidden", "test").await.unwrap_err();
    assert_eq!(world.refusals(), ["wrong signature: test", "unknown access key: (not shown)"]);
}

#[tokio::test]
async fn a_key_is_refused_only_by_confirmed_accounts() {
    let world = World::enabled().await;
    let no_leader = Failure::Refused(Refused::NoLeader);
    world.backend.fail_with(Some(no_leader.clone()));
    assert_eq!(world.admit("any", "").await.unwrap_err(), no_leader);
    assert_eq!(world.ann().await.user(), Some("ann"));
}

/// The node's copy of the accounts lags behind the group.
#[tokio::test]
async fn old_rights_allow_nothing() {
    let world = World::new().await;
    let (accounts, other) = (world.backend.accounts(), world.admit("any", "").await.unwrap());
    let mut enabled = accounts.read().clone();
    enabled.carry_out(&Change::Enable).unwrap();
    let require = Command::RequireRights { version: enabled.settings().required };
    world.backend.propose(&TestNode::CONTEXT, &require).await.unwrap().result.unwrap();

    let (needs, put) = (write("a"), put());
    let mut read = Box::pin(other.require_all(&needs));
    let mut written = Box::pin(other.propose_needing(&needs, &put));
    assert!(futures::poll!(&mut read).is_pending() && futures::poll!(&mut written).is_pending());
    accounts.replace(enabled);
    assert_eq!(read.await, Err(denied(Denied::NoUser)));
    assert_eq!(written.await.unwrap_err(), denied(Denied::NoUser));
}

#[tokio::test]
async fn the_alarms_of_etcd_do_not_stop_files() {
    let world = World::new().await;
    let alarm = AlarmChange::Raise(Alarm { member: 1, kind: AlarmKind::NoSpace });
    world.backend.change_alarm(&TestNode::CONTEXT, alarm).await.unwrap();
    let ann = world.ann().await;
    assert_eq!(ann.propose(&put()).await.unwrap_err(), Failure::Refused(Refused::DiskFull));
    ann.propose_needing(&write("ann/a"), &put()).await.unwrap().result.unwrap();
}
