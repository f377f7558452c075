//! Measures hand-overs of one lock between contenders, against any etcd v3 endpoints.
//!
//! `cargo run --release -p synod-etcd-server --features measure --example handovers -- ENDPOINTS CONTENDERS SECONDS`
//!
//! Each contender has its own lease. It repeatedly locks, and at once unlocks, through the server's
//! Lock service. A hand-over lasts from the holder's unlock request until the next contender
//! receives its grant. The program also checks that no two contenders hold the lock at once.

use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use synod_etcd_server::proto::etcdserverpb::LeaseGrantRequest;
use synod_etcd_server::proto::etcdserverpb::lease_client::LeaseClient;
use synod_etcd_server::proto::v3lockpb::lock_client::LockClient;
use synod_etcd_server::proto::v3lockpb::{LockRequest, UnlockRequest};
use tonic::transport::{Channel, Endpoint};

const CONNECTIONS: usize = 6;
const LEASE_SECONDS: i64 = 600;
const WARM_UP: Duration = Duration::from_secs(2);

/// What the contenders share.
#[derive(Default)]
struct Table {
    held: AtomicBool,
    unlocked_at: Mutex<Option<Instant>>,
    micros: Mutex<Vec<u64>>,
}

impl Table {
    fn granted(&self, counts: bool) {
        let held = self.held.swap(true, Ordering::SeqCst);
        assert!(!held, "two hold the lock at once");
        let before = self.unlocked_at.lock().take();
        if let Some(before) = before.filter(|_| counts) {
            let micros = u64::try_from(before.elapsed().as_micros()).expect("it is short");
            self.micros.lock().push(micros);
        }
    }

    fn releases(&self) {
        *self.unlocked_at.lock() = Some(Instant::now());
        self.held.store(false, Ordering::SeqCst);
    }
}

#[tokio::main]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [endpoints, contenders, seconds] = arguments.as_slice() else {
        eprintln!("usage: handovers HOST:PORT[,HOST:PORT...] CONTENDERS SECONDS");
        std::process::exit(2);
    };
    let endpoints: Vec<&str> = endpoints.split(',').collect();
    let contenders: usize = contenders.parse().expect("CONTENDERS is a number");
    let lasts = Duration::from_secs(seconds.parse().expect("SECONDS is a number"));
    let channels = connect(&endpoints).await;
    let table = Arc::new(Table::default());
    let begin = Instant::now() + WARM_UP;
    let workers: Vec<_> = (0..contenders)
        .map(|number| {
            let channel = channels[number % CONNECTIONS].clone();
            tokio::spawn(contend(channel, Arc::clone(&table), begin, begin + lasts))
        })
        .collect();
    for worker in workers {
        worker.await.expect("a contender does not panic");
    }
    report(contenders, lasts, &table);
}

fn report(contenders: usize, lasts: Duration, table: &Table) {
    let mut micros = table.micros.lock();
    micros.sort_unstable();
    let at = |share: usize| micros.get(micros.len() * share / 1_000).copied().unwrap_or(0);
    println!(
        "{contenders} contenders: {:.0} hand-overs/s, p50 {} us, p99 {} us, max {} us",
        micros.len() as f64 / lasts.as_secs_f64(),
        at(500),
        at(990),
        micros.last().copied().unwrap_or(0)
    );
}

async fn contend(channel: Channel, table: Arc<Table>, begin: Instant, end: Instant) {
    let grant = LeaseGrantRequest { ttl: LEASE_SECONDS, id: 0 };
    let granted = LeaseClient::new(channel.clone()).lease_grant(grant).await;
    let lease = granted.expect("a lease is granted").into_inner().id;
    let mut client = LockClient::new(channel);
    while Instant::now() < end {
        let request = LockRequest { name: Bytes::from_static(b"handovers"), lease };
        let granted = client.lock(request).await.expect("the lock is granted");
        let now = Instant::now();
        table.granted(now >= begin && now < end);
        table.releases();
        let request = UnlockRequest { key: granted.into_inner().key };
        client.unlock(request).await.expect("the lock is released");
    }
}

async fn connect(endpoints: &[&str]) -> Vec<Channel> {
    let mut channels = Vec::new();
    for number in 0..CONNECTIONS {
        let uri = format!("http://{}", endpoints[number % endpoints.len()]);
        let endpoint = Endpoint::from_shared(uri).expect("an endpoint is HOST:PORT");
        let channel = endpoint.tcp_nodelay(true).connect().await;
        channels.push(channel.expect("every endpoint can be reached"));
    }
    channels
}
