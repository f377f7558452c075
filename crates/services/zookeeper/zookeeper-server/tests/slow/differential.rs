//! Random requests, to a real server and to ours: every answer and every event must be the same, but for times and the
//! numbers of sessions and transactions, of which only the order counts.

use crate::servers;
use bytes::Bytes;
use std::fmt::Write as _;
use synod_random::SplitMix64;
use synod_testkit::zookeeper::Client;
use synod_zookeeper_rules::wire::{
    Acl, AclAndStat, AddWatch, Auth, ChildrenAndStat, Create, CreateTtl, DataAndStat, Field,
    MultiRequest, MultiResponse, MultiResult, Path, PathAndStat, PathVersion, Request, SetAcl,
    SetData, Stat, Text, WatchKind, WatchedPath,
};

/// So many sessions send requests in turn.
const CLIENTS: usize = 3;
/// How many runs there are, unless `SYNOD_ROUNDS` says it.
const ROUNDS: u64 = 40;
const REQUESTS: usize = 120;

#[test]
#[ignore = "needs a real ZooKeeper, which `tests/run tests/zookeeper -k differential` starts"]
fn our_answers_are_those_of_zookeeper() {
    let real = servers::real().expect("SYNOD_ZOOKEEPER names a server");
    let own = servers::start();
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let first = number("SYNOD_SEED").unwrap_or(0);
    for seed in first..first + number("SYNOD_ROUNDS").unwrap_or(ROUNDS) {
        let mut random = SplitMix64::new(seed);
        // Below a parent of its own, which counts its children.
        let root = format!("/{}-{seed}/root", std::process::id());
        let [mut real, mut own] = [real, own].map(|address| Side::new(address, &root));
        let mut log = String::new();
        for _ in 0..REQUESTS {
            let client = random.below(CLIENTS as u64) as usize;
            let request = request(&mut random, &root);
            let _ = writeln!(log, "{client}: {request:?}");
            let answers = [&mut real, &mut own].map(|side| side.ask(client, &request));
            let _ = writeln!(log, "   {}", answers[0]);
            assert!(
                answers[0] == answers[1],
                "seed {seed}:\n{log}\nreal: {}\n own: {}",
                answers[0],
                answers[1]
            );
        }
    }
}

/// A server, and what was seen of it.
struct Side {
    clients: Vec<Client>,
    /// The transactions that changed something, in order.
    zxids: Vec<i64>,
}

impl Side {
    fn new(address: std::net::SocketAddr, root: &str) -> Self {
        let mut clients: Vec<Client> = (0..CLIENTS).map(|_| Client::new(address)).collect();
        clients[0].create(root.strip_suffix("/root").unwrap(), "", 0);
        let created = clients[0].create(root, "", 0);
        let zxids = vec![created.head.zxid];
        clients.iter_mut().for_each(|client| client.events.clear());
        Self { clients, zxids }
    }

    /// The answer to a request, and the events that it caused, as text.
    fn ask(&mut self, client: usize, request: &Request) -> String {
        let answer = self.clients[client].ask(request);
        let changed = match request {
            _ if answer.head.error != 0 => false,
            Request::Create(_)
            | Request::CreateAndStat(_)
            | Request::CreateContainer(_)
            | Request::CreateTtl(_)
            | Request::Delete(_)
            | Request::SetData(_) => true,
            Request::Multi(_) => {
                let MultiResponse(results) = answer.fields();
                results.iter().any(|it| !matches!(it, MultiResult::Failed(_) | MultiResult::Check))
            }
            _ => false,
        };
        if changed {
            self.zxids.push(answer.head.zxid);
        }
        let mut text = format!("error {} ", answer.head.error);
        if answer.head.error == 0 {
            text += &self.fields(request, &answer.body);
        }
        for client in 0..CLIENTS {
            // Events come before any later answer.
            self.clients[client].take_events_with_zxids().into_iter().for_each(
                |(zxid, kind, path)| {
                    let _ = write!(text, "; {client} gets {kind:?} {path} at {}", self.order(zxid));
                },
            );
        }
        text
    }

    /// The number of a transaction among those that changed something.
    fn order(&self, zxid: i64) -> usize {
        self.zxids.partition_point(|known| *known <= zxid)
    }

    fn fields(&self, request: &Request, body: &Bytes) -> String {
        fn read<T: Field>(body: &Bytes) -> T {
            let mut rest = body.clone();
            let fields = T::read(&mut rest).unwrap();
            assert!(rest.is_empty(), "{body:?} is longer than its fields");
            fields
        }
        match request {
            Request::Create(_) => format!("{:?}", read::<Text>(body)),
            Request::CreateAndStat(_) | Request::CreateContainer(_) | Request::CreateTtl(_) => {
                let PathAndStat { path, stat } = read(body);
                format!("{path:?} {}", self.stat(&stat))
            }
            Request::Exists(_) | Request::SetData(_) | Request::SetAcl(_) => {
                self.stat(&read::<Stat>(body))
            }
            Request::GetData(_) => {
                let DataAndStat { data, stat } = read(body);
                format!("{data:?} {}", self.stat(&stat))
            }
            Request::GetAcl(_) => {
                let AclAndStat { acl, stat } = read(body);
                format!("{acl:?} {}", self.stat(&stat))
            }
            Request::GetChildren(_) => {
                let mut names = read::<Vec<Text>>(body);
                names.sort();
                format!("{names:?}")
            }
            Request::GetChildrenAndStat(_) => {
                let ChildrenAndStat { mut children, stat } = read(body);
                children.sort();
                format!("{children:?} {}", self.stat(&stat))
            }
            Request::GetEphemerals(_) => {
                let mut paths = read::<Vec<Text>>(body);
                paths.sort();
                format!("{paths:?}")
            }
            Request::Multi(_) | Request::MultiRead(_) => {
                let MultiResponse(results) = read(body);
                let results = results.into_iter().map(|result| match result {
                    MultiResult::CreateAndStat(PathAndStat { path, stat }) => {
                        format!("{path:?} {}", self.stat(&stat))
                    }
                    MultiResult::SetData(stat) => self.stat(&stat),
                    MultiResult::GetData(DataAndStat { data, stat }) => {
                        format!("{data:?} {}", self.stat(&stat))
                    }
                    MultiResult::GetChildren(mut names) => {
                        names.sort();
                        format!("{names:?}")
                    }
                    other => format!("{other:?}"),
                });
                format!("{:?}", results.collect::<Vec<_>>())
            }
            _ => format!("{body:?}"),
        }
    }

    fn stat(&self, stat: &Stat) -> String {
        let owner = self.clients.iter().position(|it| it.session.session == stat.ephemeral_owner);
        let is_written = stat.modified_ms >= stat.created_ms;
        let (version, children_version) = (stat.version, stat.children_version);
        let [created, modified, children] =
            [stat.created_zxid, stat.modified_zxid, stat.children_zxid].map(|it| self.order(it));
        format!(
            "at {created} {modified} {children}, {is_written}, versions {version} {children_version} {}, owner {:?} {}, \
             {} bytes, {} children",
            stat.acl_version,
            owner,
            stat.ephemeral_owner == 0,
            stat.data_length,
            stat.children
        )
    }
}

fn pick<'a>(random: &mut SplitMix64, all: &[&'a str]) -> &'a str {
    all[random.below(all.len() as u64) as usize]
}

fn path(random: &mut SplitMix64, root: &str) -> Text {
    let names = [
        "",
        "/a",
        "/b",
        "/a/x",
        "/a/y",
        "/b/x",
        "/a/x/z",
        "/a/",
        "/a/x-0000000001",
        "//",
        "/a//x",
        "/\u{e000}",
        "/é",
    ];
    let text = match random.below(40) {
        0 => pick(random, &["a", "a/b", "/\0"]).to_owned(),
        _ => format!("{root}{}", pick(random, &names)),
    };
    text.as_str().into()
}

fn version(random: &mut SplitMix64) -> i32 {
    if random.one_in(3) { random.below(3) as i32 } else { -1 }
}

fn data(random: &mut SplitMix64) -> Option<Bytes> {
    (!random.one_in(5)).then(|| Bytes::from(vec![b'd'; random.below(4) as usize]))
}

fn acl(random: &mut SplitMix64) -> Vec<Acl> {
    let entry = |permissions, scheme: &str, id: &str| Acl {
        permissions,
        scheme: scheme.into(),
        id: id.into(),
    };
    let anyone = entry(31, "world", "anyone");
    match random.below(24) {
        0 => vec![entry(31, "auth", "")],
        1 => vec![entry(1 + 2 + 16, "world", "anyone")],
        2 => vec![entry(31, "digest", "ann:x"), entry(1, "world", "anyone")],
        3 => vec![entry(31, "ip", "127.0.0.0/8")],
        4 => vec![entry(31, "ip", "10.0.0.1"), entry(17, "world", "anyone")],
        5 => vec![entry(31, "digest", "ann")],
        6 => vec![entry(31, "nothing", "ann")],
        7 => Vec::new(),
        8 => vec![anyone.clone(), anyone, entry(1, "world", "anyone")],
        9 => vec![entry(31, "ip", "10.0.0.1/33")],
        10 => vec![entry(31, "world", "ann")],
        11 => vec![entry(0, "world", "anyone")],
        _ => vec![anyone],
    }
}

fn create(random: &mut SplitMix64, root: &str) -> Create {
    let flags = match random.below(12) {
        0 => random.below(9) as i32 - 1,
        1 | 2 => 1,
        3 | 4 => 2,
        5 => 3,
        _ => 0,
    };
    Create { path: path(random, root), data: data(random), acl: acl(random), flags }
}

fn write(random: &mut SplitMix64, root: &str) -> Request {
    match random.below(12) {
        0..4 => Request::CreateAndStat(create(random, root)),
        4 => Request::Create(create(random, root)),
        5 => match random.below(2) {
            0 => Request::CreateContainer(Create { flags: 4, ..create(random, root) }),
            _ => {
                let create = Create { flags: 5 + random.below(2) as i32, ..create(random, root) };
                Request::CreateTtl(CreateTtl { create, ttl_ms: random.below(3) as i64 * 1_000_000 })
            }
        },
        6..9 => Request::SetData(SetData {
            path: path(random, root),
            data: data(random),
            version: version(random),
        }),
        _ => Request::Delete(PathVersion { path: path(random, root), version: version(random) }),
    }
}

fn read(random: &mut SplitMix64, root: &str) -> Request {
    let watched = WatchedPath { path: path(random, root), watch: random.one_in(2) };
    match random.below(5) {
        0 => Request::Exists(watched),
        1 => Request::GetData(watched),
        2 => Request::GetChildren(watched),
        3 => Request::GetChildrenAndStat(watched),
        _ => Request::GetAcl(Path { path: watched.path }),
    }
}

fn request(random: &mut SplitMix64, root: &str) -> Request {
    match random.below(20) {
        0..9 => write(random, root),
        9..14 => read(random, root),
        14 => {
            let parts = (0..random.below(5)).map(|_| match random.below(5) {
                0 => Request::Check(PathVersion {
                    path: path(random, root),
                    version: version(random),
                }),
                _ => write(random, root),
            });
            Request::Multi(MultiRequest(parts.collect()))
        }
        15 => {
            let parts = (0..random.below(4)).map(|_| {
                let watched = WatchedPath { path: path(random, root), watch: random.one_in(2) };
                if random.one_in(2) {
                    Request::GetData(watched)
                } else {
                    Request::GetChildren(watched)
                }
            });
            Request::MultiRead(MultiRequest(parts.collect()))
        }
        16 => {
            Request::AddWatch(AddWatch { path: path(random, root), mode: random.below(3) as i32 })
        }
        17 => {
            let kind = WatchKind { path: path(random, root), kind: 1 + random.below(5) as i32 };
            if random.one_in(2) {
                Request::RemoveWatches(kind)
            } else {
                Request::CheckWatches(kind)
            }
        }
        18 => match random.below(3) {
            0 => Request::GetEphemerals(Path { path: path(random, root) }),
            1 => Request::CountDescendants(Path { path: path(random, root) }),
            _ => Request::Auth(Auth {
                kind: 0,
                scheme: "digest".into(),
                data: Some(Bytes::from_static(b"ann:secret")),
            }),
        },
        _ => Request::SetAcl(SetAcl {
            path: path(random, root),
            acl: acl(random),
            version: version(random),
        }),
    }
}
