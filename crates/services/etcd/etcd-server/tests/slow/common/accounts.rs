//! Random administrators, users and requests: the same to every server, and a line for each answer.

use super::clients::Clients;
use pb::request_op::Request as Operation;
use pb::watch_request::RequestUnion;
use std::fmt::{Debug, Write};
use synod_etcd_server::proto::authpb::{Permission, UserAddOptions, permission::Type};
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_random::SplitMix64;
use tonic::{Request, Response, Status};

const USERS: [&str; 4] = ["root", "ann", "bob", ""];
const ROLES: [&str; 4] = ["root", "reader", "writer", ""];
const PASSWORDS: [&str; 3] = ["one", "two", ""];
const KEYS: [&str; 5] = ["a", "a1", "b", "c", "\0"];
const ENDS: [&str; 5] = ["", "", "b", "d", "\0"];
/// What rights are about. No two begin with the same key: see `unlike_etcd.rs`.
const RIGHTS: [(&str, &str); 7] =
    [("a", "b"), ("a1", ""), ("b", "d"), ("c", "\0"), ("\0", "\0"), ("d", "a"), ("", "b")];
const LEASES: [i64; 2] = [7, 8];

/// Runs a session of so many requests against a server, and returns what was asked and answered.
pub async fn session(endpoint: &str, seed: u64, steps: usize) -> String {
    let mut session = Session::connect(endpoint, seed).await;
    session.prepare().await;
    for _ in 0..steps {
        session.step().await;
    }
    session.text
}

struct Session {
    clients: Clients,
    random: SplitMix64,
    /// Of all logins so far, with the users.
    tokens: Vec<(&'static str, String)>,
    text: String,
}

impl Session {
    async fn connect(endpoint: &str, seed: u64) -> Self {
        let (clients, random) = (Clients::connect(endpoint).await, SplitMix64::new(seed));
        Self { clients, random, tokens: Vec::new(), text: format!("\n# session {seed}\n") }
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.random.below(bound as u64)).unwrap()
    }

    fn one<T: Copy>(&mut self, of: &[T]) -> T {
        let at = self.below(of.len());
        of[at]
    }

    /// A key, and the end of a range that begins with it and is not empty. Whether etcd permits a range without
    /// keys depends on the order in which it has stored the rights.
    fn keys(&mut self) -> (&'static str, &'static str) {
        let (key, end) = (self.one(&KEYS), self.one(&ENDS));
        (key, if end > key || end == "\0" { end } else { "" })
    }

    /// A request of somebody: most often with the newest token of a user.
    fn by<T>(&mut self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let (who, token) = match self.below(12) {
            0 => ("nobody".to_owned(), None),
            1 => ("a liar".to_owned(), Some("none.5".to_owned())),
            2..=4 if !self.tokens.is_empty() => {
                let at = self.below(self.tokens.len());
                let (user, token) = self.tokens[at].clone();
                (format!("{user} with login {at}"), Some(token))
            }
            choice => {
                let user = if choice < 8 { "root" } else { self.one(&USERS[1..3]) };
                let token = self.tokens.iter().rev().find(|(name, _)| *name == user);
                (user.to_owned(), token.map(|(_, token)| token.clone()))
            }
        };
        if let Some(token) = token {
            request.metadata_mut().insert("token", token.parse().unwrap());
        }
        write!(self.text, "{who}: ").unwrap();
        request
    }

    fn say<T, A: Debug>(
        &mut self,
        asked: impl Debug,
        answer: Result<Response<T>, Status>,
        part: impl FnOnce(&T) -> A,
    ) {
        let answer = match answer {
            Ok(response) => format!("{:?}", part(response.get_ref())),
            Err(status) => format!("{:?}: {}", status.code(), status.message()),
        };
        writeln!(self.text, "{asked:?}\n    {answer}").unwrap();
    }

    async fn prepare(&mut self) {
        for (user, role) in [("root", "root"), ("ann", "reader"), ("bob", "writer")] {
            let add = pb::AuthUserAddRequest {
                name: user.into(),
                password: "one".into(),
                ..Default::default()
            };
            self.clients.auth.user_add(add).await.unwrap();
            self.clients.auth.role_add(pb::AuthRoleAddRequest { name: role.into() }).await.unwrap();
            let grant = pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() };
            self.clients.auth.user_grant_role(grant).await.unwrap();
        }
        let right = |role: &str, kind: Type| pb::AuthRoleGrantPermissionRequest {
            name: role.into(),
            perm: Some(Permission {
                perm_type: kind.into(),
                key: "a".into(),
                range_end: "b".into(),
            }),
        };
        self.clients.auth.role_grant_permission(right("reader", Type::Read)).await.unwrap();
        self.clients.auth.role_grant_permission(right("writer", Type::Readwrite)).await.unwrap();
        self.clients.auth.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
        for user in ["root", "ann", "bob"] {
            self.log_in(user, "one").await;
        }
    }

    async fn log_in(&mut self, name: &'static str, password: &'static str) {
        let request = pb::AuthenticateRequest { name: name.into(), password: password.into() };
        let mut answer = self.clients.auth.authenticate(request).await;
        // Only etcd tells anybody that a user exists and has no password.
        if answer.as_ref().is_err_and(|status| status.message().contains("no password user")) {
            let text = "etcdserver: authentication failed, invalid user ID or password";
            answer = Err(Status::invalid_argument(text));
        }
        if let Ok(response) = &answer {
            self.tokens.push((name, response.get_ref().token.clone()));
        }
        self.say(format!("log in as {name} with {password:?}"), answer, |_| "a token");
    }

    async fn step(&mut self) {
        match self.below(20) {
            0..=4 => self.administer().await,
            5 | 6 => {
                let (name, password) = (self.one(&USERS), self.one(&PASSWORDS));
                self.log_in(name, password).await;
            }
            7 | 8 => self.look_around().await,
            9..=11 => self.use_lease().await,
            12 => self.watch().await,
            _ => self.use_keys().await,
        }
    }

    async fn administer(&mut self) {
        let (user, role) = (self.one(&USERS).to_owned(), self.one(&ROLES).to_owned());
        let (key, end) = self.one(&RIGHTS);
        match self.below(14) {
            0 => {
                let no_password = self.below(4) == 0;
                let request = pb::AuthUserAddRequest {
                    name: user,
                    password: self.one(&PASSWORDS).into(),
                    options: Some(UserAddOptions { no_password }),
                    ..Default::default()
                };
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.auth.user_add(request).await;
                self.say(asked, answer, |_| ());
            }
            1 => {
                let request = pb::AuthUserDeleteRequest { name: user };
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.auth.user_delete(request).await;
                self.say(asked, answer, |_| ());
            }
            2 => {
                let request = pb::AuthUserChangePasswordRequest {
                    name: user,
                    password: self.one(&PASSWORDS).into(),
                    ..Default::default()
                };
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.auth.user_change_password(request).await;
                self.say(asked, answer, |_| ());
            }
            3..=5 => {
                let request = pb::AuthUserGrantRoleRequest { user, role };
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.auth.user_grant_role(request).await;
                self.say(asked, answer, |_| ());
            }
            6 => {
                let request = pb::AuthUserRevokeRoleRequest { name: user, role };
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.auth.user_revoke_role(request).await;
                self.say(asked, answer, |_| ());
            }
            7 => {
                let request = pb::AuthRoleAddRequest { name: role };
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.auth.role_add(request).await;
                self.say(asked, answer, |_| ());
            }
            8 if self.below(2) == 0 => {
                let request = pb::AuthRoleDeleteRequest { role };
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.auth.role_delete(request).await;
                self.say(asked, answer, |_| ());
            }
            8..=10 => {
                let kind = self.one(&[Type::Read, Type::Write, Type::Readwrite]);
                let perm =
                    Permission { perm_type: kind.into(), key: key.into(), range_end: end.into() };
                let perm = Some(perm).filter(|_| self.below(8) > 0);
                let request = pb::AuthRoleGrantPermissionRequest { name: role, perm };
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.auth.role_grant_permission(request).await;
                self.say(asked, answer, |_| ());
            }
            11 => {
                let (key, range_end) = (key.into(), end.into());
                let request = pb::AuthRoleRevokePermissionRequest { role, key, range_end };
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.auth.role_revoke_permission(request).await;
                self.say(asked, answer, |_| ());
            }
            12 => {
                let request = self.by(pb::AuthDisableRequest {});
                let answer = self.clients.auth.auth_disable(request).await;
                self.say("disable", answer, |_| ());
            }
            _ => {
                let request = self.by(pb::AuthEnableRequest {});
                let answer = self.clients.auth.auth_enable(request).await;
                self.say("enable", answer, |_| ());
            }
        }
    }

    async fn look_around(&mut self) {
        match self.below(9) {
            0 => {
                let request = self.by(pb::AuthStatusRequest {});
                let answer = self.clients.auth.auth_status(request).await;
                self.say("status", answer, |it| (it.enabled, it.auth_revision));
            }
            1 => {
                let request = pb::AuthUserGetRequest { name: self.one(&USERS).into() };
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.auth.user_get(request).await;
                self.say(asked, answer, |it| it.roles.clone());
            }
            2 | 3 => {
                let request = pb::AuthRoleGetRequest { role: self.one(&ROLES).into() };
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.auth.role_get(request).await;
                self.say(asked, answer, |it| it.perm.clone());
            }
            4 => {
                let request = self.by(pb::AuthUserListRequest {});
                let answer = self.clients.auth.user_list(request).await;
                self.say("users", answer, |it| it.users.clone());
            }
            5 => {
                let request = self.by(pb::AuthRoleListRequest {});
                let answer = self.clients.auth.role_list(request).await;
                self.say("roles", answer, |it| it.roles.clone());
            }
            6 => {
                let request = self.by(pb::MemberListRequest { linearizable: true });
                let answer = self.clients.cluster.member_list(request).await;
                self.say("members", answer, |it| it.members.len());
            }
            7 => {
                let request = self.by(pb::StatusRequest {});
                let answer = self.clients.maintenance.status(request).await;
                self.say("member status", answer, |_| ());
            }
            _ => {
                let request = self.by(pb::HashKvRequest { revision: 0 });
                let answer = self.clients.maintenance.hash_kv(request).await;
                self.say("hash", answer, |_| ());
            }
        }
    }

    async fn use_lease(&mut self) {
        let id = self.one(&LEASES);
        match self.below(5) {
            0 | 1 => {
                let request = pb::LeaseGrantRequest { id, ttl: 3600 };
                let (asked, request) = (request, self.by(request));
                let answer = self.clients.lease.lease_grant(request).await;
                self.say(asked, answer, |it| it.ttl);
            }
            2 => {
                let request = pb::LeaseRevokeRequest { id };
                let (asked, request) = (request, self.by(request));
                let answer = self.clients.lease.lease_revoke(request).await;
                self.say(asked, answer, |_| ());
            }
            3 => {
                let request = pb::LeaseTimeToLiveRequest { id, keys: self.below(2) == 0 };
                let (asked, request) = (request, self.by(request));
                let answer = self.clients.lease.lease_time_to_live(request).await;
                self.say(asked, answer, |it| {
                    let mut keys = it.keys.clone();
                    keys.sort_unstable();
                    (it.granted_ttl, keys)
                });
            }
            _ => {
                let request = self.by(pb::LeaseLeasesRequest {});
                let answer = self.clients.lease.lease_leases(request).await;
                self.say("leases", answer, |it| {
                    let mut ids: Vec<i64> = it.leases.iter().map(|lease| lease.id).collect();
                    ids.sort_unstable();
                    ids
                });
            }
        }
    }

    async fn watch(&mut self) {
        let (key, end) = self.keys();
        let create =
            pb::WatchCreateRequest { key: key.into(), range_end: end.into(), ..Default::default() };
        let asked = format!("{create:?}");
        let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        // The stream stays open until the answer has come.
        let requests =
            tokio_stream::StreamExt::chain(tokio_stream::once(request), tokio_stream::pending());
        let request = self.by(requests);
        match self.clients.watch.watch(request).await {
            Ok(mut stream) => {
                let first = stream.get_mut().message().await.map(|it| Response::new(it.unwrap()));
                self.say(asked, first, |it| (it.created, it.canceled, it.cancel_reason.clone()));
            }
            Err(status) => self.say(asked, Err::<Response<()>, _>(status), |()| ()),
        }
    }

    fn put(&mut self) -> pb::PutRequest {
        pb::PutRequest {
            key: self.one(&KEYS).into(),
            value: "v".into(),
            lease: if self.below(3) == 0 { self.one(&LEASES) } else { 0 },
            prev_kv: self.below(4) == 0,
            ..Default::default()
        }
    }

    fn range(&mut self) -> pb::RangeRequest {
        let (key, end) = self.keys();
        pb::RangeRequest {
            key: key.into(),
            range_end: end.into(),
            keys_only: true,
            serializable: self.below(4) == 0,
            ..Default::default()
        }
    }

    fn delete(&mut self) -> pb::DeleteRangeRequest {
        let (key, end) = self.keys();
        pb::DeleteRangeRequest {
            key: key.into(),
            range_end: end.into(),
            prev_kv: self.below(4) == 0,
        }
    }

    fn operation(&mut self) -> pb::RequestOp {
        let request = Some(match self.below(3) {
            0 => Operation::RequestPut(self.put()),
            1 => Operation::RequestDeleteRange(self.delete()),
            _ => Operation::RequestRange(self.range()),
        });
        pb::RequestOp { request }
    }

    async fn use_keys(&mut self) {
        match self.below(9) {
            0..=2 => {
                let request = self.put();
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.kv.put(request).await;
                self.say(asked, answer, |it| it.prev_kv.is_some());
            }
            3..=5 => {
                let request = self.range();
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.kv.range(request).await;
                self.say(asked, answer, |it| it.count);
            }
            6 => {
                let request = self.delete();
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.kv.delete_range(request).await;
                self.say(asked, answer, |it| it.deleted);
            }
            7 => {
                let (key, end) = self.keys();
                let compare =
                    pb::Compare { key: key.into(), range_end: end.into(), ..Default::default() };
                let request = pb::TxnRequest {
                    compare: vec![compare],
                    success: vec![self.operation()],
                    failure: vec![self.operation()],
                };
                let (asked, request) = (request.clone(), self.by(request));
                let answer = self.clients.kv.txn(request).await;
                self.say(asked, answer, |it| it.succeeded);
            }
            _ => {
                // Never done, because there is no such revision.
                let request = pb::CompactionRequest { revision: 1 << 40, physical: false };
                let request = self.by(request);
                let answer = self.clients.kv.compact(request).await;
                self.say("compact", answer, |_| ());
            }
        }
    }
}
