//! The operations. Keys, values and transactions are those of `synod bench`.

use crate::Failure;
use etcd_client::{Client, Txn, TxnOp, WatchOptions, WatchStream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub const KEYS: usize = 10_000;
const PREFIX: &str = "synod-bench/";
const VALUE: [u8; 256] = [7; 256];
const CONNECTIONS_PER_MEMBER: usize = 2;
/// Below etcd's limit of 128 operations in a transaction.
const FILL_KEYS: usize = 100;
/// `PUT_BYTES` of `bench/bare.rs`.
const BARE_PUT_BYTES: usize = 300;

/// What one client does.
pub enum Workload {
    Reads(Connections),
    Puts(Connections),
    /// Each transaction reads and writes two keys.
    Transactions(Connections),
    /// A put at the leader, and then a linearizable read of its key at a follower.
    PutThenRead {
        leader: Connections,
        followers: Connections,
    },
    /// A put at the leader, until a watcher at each member has its event.
    Watch {
        leader: Connections,
        watchers: Vec<WatchStream>,
    },
    /// A put to `bench/bare.rs`.
    Bare(TcpStream),
}

/// The connections of one client, which it uses in turn.
pub struct Connections {
    clients: Vec<Client>,
    turn: usize,
}

impl Connections {
    /// Returns the part of `pool` for one of `clients` clients. A single client gets all of it, so
    /// that its figures do not depend on which member leads.
    fn share(pool: &[Client], client: usize, clients: usize) -> Self {
        let own = pool.iter().skip(client % pool.len()).step_by(clients);
        Self { clients: own.cloned().collect(), turn: 0 }
    }

    fn next(&mut self) -> &mut Client {
        self.turn = (self.turn + 1) % self.clients.len();
        &mut self.clients[self.turn]
    }
}

/// Connects, writes the keys unless they exist, and returns the workload of each client.
pub async fn prepare(
    name: &str,
    endpoints: &str,
    clients: usize,
) -> Result<Vec<Workload>, Failure> {
    if matches!(name, "bare" | "watch") && clients != 1 {
        return Err(format!("the workload {name} needs a rate, or exactly one client").into());
    }
    if name == "bare" {
        let leader = TcpStream::connect(endpoints).await?;
        leader.set_nodelay(true)?;
        return Ok(vec![Workload::Bare(leader)]);
    }
    let mut pool = Vec::new();
    for _ in 0..CONNECTIONS_PER_MEMBER {
        for endpoint in endpoints.split(',') {
            pool.push(Client::connect([endpoint], None).await?);
        }
    }
    fill(&mut pool[0]).await?;
    let (leader, followers) = split_by_role(&pool).await?;

    let mut workloads = Vec::new();
    for client in 0..clients {
        let share = |pool: &[Client]| Connections::share(pool, client, clients);
        workloads.push(match name {
            "reads" => Workload::Reads(share(&pool)),
            "puts" => Workload::Puts(share(&pool)),
            "leader-puts" => Workload::Puts(share(&leader)),
            "transactions" => Workload::Transactions(share(&pool)),
            "put-then-read" => {
                Workload::PutThenRead { leader: share(&leader), followers: share(&followers) }
            }
            "watch" => {
                let members = &pool[..pool.len() / CONNECTIONS_PER_MEMBER];
                Workload::Watch { leader: share(&leader), watchers: watch(members).await? }
            }
            _ => return Err(format!("no workload {name}: see bench/compare-etcd.sh").into()),
        });
    }
    Ok(workloads)
}

impl Workload {
    /// Does one operation on the key with this number.
    pub async fn execute(&mut self, number: usize) -> Result<(), Failure> {
        match self {
            Self::Reads(members) => get(members.next(), number).await?,
            Self::Puts(members) => put(members.next(), number).await?,
            Self::Transactions(members) => {
                let read_and_write =
                    |number| [TxnOp::get(key(number), None), TxnOp::put(key(number), VALUE, None)];
                let operations = [number, number + 1].into_iter().flat_map(read_and_write);
                members.next().txn(Txn::new().and_then(Vec::from_iter(operations))).await?;
            }
            Self::PutThenRead { leader, followers } => {
                put(leader.next(), number).await?;
                get(followers.next(), number).await?;
            }
            Self::Watch { leader, watchers } => {
                put(leader.next(), number).await?;
                for watcher in watchers {
                    await_event(watcher, number).await?;
                }
            }
            Self::Bare(leader) => {
                leader.write_all(&[7; BARE_PUT_BYTES]).await?;
                leader.read_u8().await?;
            }
        }
        Ok(())
    }
}

fn key(number: usize) -> String {
    format!("{PREFIX}{:012}", number % KEYS)
}

async fn put(client: &mut Client, number: usize) -> Result<(), Failure> {
    client.put(key(number), VALUE, None).await?;
    Ok(())
}

async fn get(client: &mut Client, number: usize) -> Result<(), Failure> {
    if client.get(key(number), None).await?.kvs().is_empty() {
        return Err(format!("the key {} is missing", key(number)).into());
    }
    Ok(())
}

async fn fill(client: &mut Client) -> Result<(), Failure> {
    let is_filled = client.get(key(KEYS - 1), None).await?.count() > 0;
    if is_filled {
        return Ok(());
    }
    for first in (0..KEYS).step_by(FILL_KEYS) {
        let put = |number| TxnOp::put(key(number), VALUE, None);
        let puts: Vec<_> = (first..first + FILL_KEYS).map(put).collect();
        client.txn(Txn::new().and_then(puts)).await?;
    }
    Ok(())
}

/// Returns the connections to the leader, and those to followers.
async fn split_by_role(pool: &[Client]) -> Result<(Vec<Client>, Vec<Client>), Failure> {
    let mut leader = Vec::new();
    let mut followers = Vec::new();
    for mut client in pool.iter().cloned() {
        let status = client.status().await?;
        let member = status.header().ok_or("a status has no header")?.member_id();
        if member == status.leader() {
            leader.push(client);
        } else {
            followers.push(client);
        }
    }
    if leader.is_empty() || followers.is_empty() {
        return Err("the endpoints must include the leader and a follower".into());
    }
    Ok((leader, followers))
}

/// Starts a watch of all keys at each member. It reports only writes after this call.
async fn watch(members: &[Client]) -> Result<Vec<WatchStream>, Failure> {
    let mut watchers = Vec::new();
    for mut client in members.iter().cloned() {
        let newest = client.get(key(0), None).await?;
        let revision = newest.header().ok_or("a response has no header")?.revision();
        let options = WatchOptions::new().with_prefix().with_start_revision(revision + 1);
        watchers.push(client.watch(PREFIX, Some(options)).await?);
    }
    Ok(watchers)
}

async fn await_event(watcher: &mut WatchStream, number: usize) -> Result<(), Failure> {
    while let Some(response) = watcher.message().await? {
        let mut written = response.events().iter().filter_map(|event| event.kv());
        if written.any(|pair| pair.key() == key(number).as_bytes()) {
            return Ok(());
        }
    }
    Err("a watch has ended".into())
}
