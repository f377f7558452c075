//! Works on a cluster through `etcd-client`, as test_libraries.py tells, until standard input ends.

use etcd_client::{
    Client, Compare, CompareOp, ConnectOptions, Error, GetOptions, LockOptions, ProclaimOptions,
    PutOptions, ResignOptions, Txn, TxnOp, WatchOptions,
};
use serde_json::json;
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::AsyncReadExt;

const LEASE_SECONDS: i64 = 5;
/// Of leases that are given back long before.
const LONG_SECONDS: i64 = 60;
const RETRIES_MAX: u64 = 5_000;
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// An answer may be lost with the node that it would have come from.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// What was done, and what was told.
#[derive(Default)]
struct Counts {
    retries: AtomicU64,
    puts: AtomicU64,
    increments: AtomicI64,
    locked_increments: AtomicI64,
    leaders: AtomicI64,
    terms: AtomicU64,
    told: Mutex<BTreeMap<Vec<u8>, i64>>,
}

#[derive(Clone)]
struct Work {
    client: Client,
    name: String,
    counts: Arc<Counts>,
}

impl Work {
    fn key(&self, rest: &str) -> String {
        format!("{}/{rest}", self.name)
    }

    /// Tries until it succeeds: what is tried must be harmless when done twice.
    async fn until_done<T, F: Future<Output = Result<T, Error>>>(
        &self,
        what: impl Fn(Client) -> F,
    ) -> T {
        loop {
            match tokio::time::timeout(REQUEST_TIMEOUT, what(self.client.clone())).await {
                Ok(Ok(done)) => return done,
                failed => {
                    let retries = self.counts.retries.fetch_add(1, SeqCst);
                    assert!(retries < RETRIES_MAX, "gave up: {:?}", failed.map(|it| it.err()));
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    async fn put(&self, key: &str, value: &str, options: Option<PutOptions>) {
        self.until_done(|mut it| {
            let (key, value, options) = (key.to_owned(), value.to_owned(), options.clone());
            async move { it.put(key, value, options).await }
        })
        .await;
    }

    /// The value and the revision that wrote it.
    async fn get(&self, key: &str) -> Option<(String, i64)> {
        let found = self.until_done(|mut it| {
            let key = key.to_owned();
            async move { it.get(key, None::<GetOptions>).await }
        });
        let found = found.await;
        let kv = found.kvs().first()?;
        Some((kv.value_str().expect("the program writes text").to_owned(), kv.mod_revision()))
    }

    async fn grant(&self, seconds: i64) -> i64 {
        self.until_done(|mut it| async move { it.lease_grant(seconds, None).await }).await.id()
    }

    /// Until it is gone: after an outcome that was not known, the second try is refused.
    async fn revoke(&self, lease: i64) {
        let gone = |mut it: Client| async move {
            match it.lease_revoke(lease).await {
                Err(Error::GRpcStatus(status)) if status.code() as i32 == 5 => Ok(()),
                other => other.map(|_| ()),
            }
        };
        self.until_done(gone).await;
    }

    // --- the parts of a round ---

    async fn put_some(&self) {
        for _ in 0..20 {
            let number = self.counts.puts.load(SeqCst);
            self.put(&self.key(&format!("put/{number}")), &number.to_string(), None).await;
            self.counts.puts.fetch_add(1, SeqCst);
        }
    }

    /// The value says who wrote it last, so that an outcome that is not known is learnt by a look.
    async fn increment(&self) {
        let key = self.key("counter");
        let mark = format!("i{}", self.counts.increments.load(SeqCst));
        loop {
            let (before, revision) = self.get(&key).await.unwrap_or(("0 -".to_owned(), 0));
            let (count, who) = before.split_once(' ').expect("a count and a mark");
            if who == mark {
                break;
            }
            let count: i64 = count.parse().expect("a count");
            let put = TxnOp::put(key.clone(), format!("{} {mark}", count + 1), None);
            let unchanged = Compare::mod_revision(key.clone(), CompareOp::Equal, revision);
            let mut client = self.client.clone();
            let done = client.txn(Txn::new().when([unchanged]).and_then([put])).await;
            if done.is_ok_and(|it| it.succeeded()) {
                break;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        self.counts.increments.fetch_add(1, SeqCst);
    }

    async fn increment_under_lock(&self) {
        let (key, name) = (self.key("locked"), self.key("lock"));
        let lease = self.grant(LONG_SECONDS).await;
        // The same lease again is the same claim: asking twice is harmless.
        let held = self
            .until_done(|mut it| {
                let name = name.clone();
                async move { it.lock(name, Some(LockOptions::new().with_lease(lease))).await }
            })
            .await;
        let count = self.get(&key).await.map_or(0, |(count, _)| count.parse().expect("a count"));
        self.put(&key, &format!("{}", count + 1), None).await;
        self.counts.locked_increments.fetch_add(1, SeqCst);
        self.until_done(|mut it| {
            let key = held.key().to_vec();
            async move { it.unlock(key).await }
        })
        .await;
        self.revoke(lease).await;
    }

    async fn lead_once(&self, candidate: &str) {
        let (name, proclaimed) = (self.key("election"), format!("{candidate} leads"));
        let lease = self.grant(LONG_SECONDS).await;
        let won = self
            .until_done(|mut it| {
                let (name, value) = (name.clone(), candidate.to_owned());
                async move { it.campaign(name, value, lease).await }
            })
            .await;
        let leader = won.leader().expect("who won has a key").clone();
        assert_eq!(self.counts.leaders.fetch_add(1, SeqCst), 0, "two lead");
        self.until_done(|mut it| {
            let options = ProclaimOptions::new().with_leader(leader.clone());
            let value = proclaimed.clone();
            async move { it.proclaim(value, Some(options)).await }
        })
        .await;
        let seen = self
            .until_done(|mut it| {
                let name = name.clone();
                async move { it.leader(name).await }
            })
            .await;
        assert_eq!(seen.kv().expect("it leads").value(), proclaimed.as_bytes());
        self.counts.leaders.fetch_sub(1, SeqCst);
        self.counts.terms.fetch_add(1, SeqCst);
        self.until_done(|mut it| {
            let options = ResignOptions::new().with_leader(leader.clone());
            async move { it.resign(Some(options)).await }
        })
        .await;
        self.revoke(lease).await;
    }

    async fn lease_ends_with_its_key(&self) {
        let key = self.key("brief");
        let lease = self.grant(LONG_SECONDS).await;
        self.put(&key, "here", Some(PutOptions::new().with_lease(lease))).await;
        self.revoke(lease).await;
        assert_eq!(self.get(&key).await, None, "a key outlived its lease");
    }

    // --- what runs beside the rounds ---

    /// Goes on behind what was told when its stream breaks.
    async fn watch_puts(self) {
        let mut last = 0;
        loop {
            if let Err(error) = self.watch_from(&mut last).await {
                println!("{}", json!({ "note": format!("watch: {error}") }));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn watch_from(&self, last: &mut i64) -> Result<(), Error> {
        let options = WatchOptions::new().with_prefix().with_start_revision(*last + 1);
        let mut stream = self.client.clone().watch(self.key("put/"), Some(options)).await?;
        while let Some(response) = stream.message().await? {
            for kv in response.events().iter().filter_map(|event| event.kv()) {
                let revision = kv.mod_revision();
                assert!(revision > *last, "told {revision} behind {last}");
                *last = revision;
                let before = self.told().insert(kv.key().to_vec(), revision);
                assert!(kv.version() > 1 || before.is_none(), "told twice");
            }
        }
        Ok(())
    }

    fn told(&self) -> std::sync::MutexGuard<'_, BTreeMap<Vec<u8>, i64>> {
        self.counts.told.lock().expect("nobody panics with it")
    }

    async fn keep_alive(self, lease: i64) {
        loop {
            // An error, or a stream that ends: begin another.
            let _broken = self.keep_alive_on_one_stream(lease).await;
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn keep_alive_on_one_stream(&self, lease: i64) -> Result<(), Error> {
        let (mut keeper, mut answers) = self.client.clone().lease_keep_alive(lease).await?;
        loop {
            keeper.keep_alive().await?;
            let Some(answer) = answers.message().await? else { return Ok(()) };
            assert!(answer.ttl() > 0, "the session was lost");
            tokio::time::sleep(Duration::from_secs(LEASE_SECONDS as u64) / 5).await;
        }
    }

    async fn round(&self) {
        tokio::join!(
            self.put_some(),
            self.increment(),
            self.lease_ends_with_its_key(),
            self.increment_under_lock(),
            self.increment_under_lock(),
            self.lead_once("a"),
            self.lead_once("b"),
        );
    }

    async fn judge(&self) {
        let counts = &self.counts;
        let value = async |rest: &str| self.get(&self.key(rest)).await.expect("it was written").0;
        assert_eq!(value("session").await, "alive");
        let locked = counts.locked_increments.load(SeqCst);
        assert_eq!(value("locked").await, locked.to_string(), "updates were lost under the lock");
        let counter = value("counter").await;
        let counted = counter.split(' ').next().expect("a count");
        let increments = counts.increments.load(SeqCst);
        assert_eq!(counted, increments.to_string(), "increments were lost or done twice");
        while self.told().len() < counts.puts.load(SeqCst) as usize {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        let found = json!({
            "done": true, "puts": counts.puts.load(SeqCst), "increments": increments,
            "locked_increments": locked, "terms": counts.terms.load(SeqCst),
            "told": self.told().len(), "retries": counts.retries.load(SeqCst),
        });
        println!("{found}");
    }
}

#[tokio::main]
async fn main() {
    // A broken promise anywhere must fail the program.
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("{panic}");
        std::process::exit(1);
    }));
    let variable = |name| std::env::var(name).expect("test_libraries.py sets it");
    let endpoints = variable("WORK_ENDPOINTS");
    let endpoints: Vec<&str> = endpoints.split(',').collect();
    let options = ConnectOptions::new().with_connect_timeout(Duration::from_secs(2));
    let client = Client::connect(&endpoints, Some(options)).await.expect("a node answers");
    let work = Work { client, name: variable("WORK_NAME"), counts: Arc::default() };
    let session = work.grant(LEASE_SECONDS).await;
    let attached = PutOptions::new().with_lease(session);
    work.put(&work.key("session"), "alive", Some(attached)).await;
    tokio::spawn(work.clone().keep_alive(session));
    tokio::spawn(work.clone().watch_puts());
    let ends = tokio::spawn(async { tokio::io::stdin().read_to_end(&mut Vec::new()).await });
    let mut rounds = 0;
    while !ends.is_finished() {
        work.round().await;
        println!("{}", json!({ "round": rounds }));
        rounds += 1;
    }
    work.judge().await;
    std::process::exit(0);
}
