//! Measures a million live leases on real members: their memory, the end of many leases within one
//! second, a change of leader, and the latency of other requests meanwhile. Against any etcd v3
//! endpoints.
//!
//! `cargo run --release -p synod-etcd-server --features measure --example million_leases -- ENDPOINTS LEASES ENDING PID,...`
//!
//! PIDs are the members' processes, whose memory is printed. ENDING leases have a key each, and all
//! expire in the same second. Puts and renewals of other leases continue at a steady rate; their
//! latencies count from the time at which they were due.

mod members;
mod steady;

use bytes::Bytes;
use members::{connect, move_leader, print_memory};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use steady::Steady;
use synod_etcd_server::proto::etcdserverpb::kv_client::KvClient;
use synod_etcd_server::proto::etcdserverpb::lease_client::LeaseClient;
use synod_etcd_server::proto::etcdserverpb::watch_client::WatchClient;
use synod_etcd_server::proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest, WatchCreateRequest, WatchRequest,
    watch_create_request::FilterType, watch_request::RequestUnion,
};
use tokio::time::sleep;
use tonic::Code;
use tonic::transport::Channel;

/// How many grants are under way at once.
const PIPELINED: u64 = 512;
/// Members on a busy machine elect now and then; what they did not do is asked again.
const RETRY: Duration = Duration::from_millis(100);
const PUTS_PER_SECOND: u32 = 100;
const RENEWALS_PER_SECOND: u32 = 20;
const LONG_SECONDS: i64 = 36_000;
/// The time for granting those that end is so many times what it took the others, for each two requests.
const SLOWDOWN_MAX: f64 = 3.0;
/// What is looked at before and after each event.
const CALM: Duration = Duration::from_secs(10);
/// Leases of this name and the next ones live long; those of the other end.
const LONG: i64 = 1 << 40;
const ENDING: i64 = 1 << 41;

#[tokio::main]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [endpoints, leases, ending, pids] = arguments.as_slice() else {
        eprintln!("usage: million_leases HOST:PORT[,HOST:PORT...] LEASES ENDING PID[,PID...]");
        std::process::exit(2);
    };
    let leases: u64 = leases.parse().expect("LEASES is a number");
    let ending: u64 = ending.parse().expect("ENDING is a number");
    let channels = connect(endpoints).await;
    print_memory("at first", pids);
    let begun = Instant::now();
    each(leases - ending, &channels, |number, channel| grant(channel, LONG, number, LONG_SECONDS))
        .await;
    let granted_in = begun.elapsed();
    println!("{} leases granted in {:.0} s", leases - ending, granted_in.as_secs_f64());

    let puts = steady_puts(&channels);
    let renewals = steady_renewals(&channels, leases - ending);
    let share = 2.0 * ending as f64 / (leases - ending) as f64;
    let end = Instant::now() + 2 * CALM + granted_in.mul_f64(SLOWDOWN_MAX * share);
    each(ending, &channels, move |number, channel| grant_to_end(channel, number, end)).await;
    assert!(
        Instant::now() + CALM < end,
        "this machine is too slow to grant {ending} leases in time"
    );
    print_memory("with all leases", pids);
    let last = deletions(&channels[0], ending).await;
    println!("{ending} leases ended in {:.1} s", (last - end).as_secs_f64());
    sleep(CALM).await;
    print_memory("after the end", pids);
    let moved = move_leader(&channels).await.expect("another member can lead");
    sleep(CALM).await;

    for stream in [puts.end().await, renewals.end().await] {
        stream.report("before", (end - CALM, end));
        stream.report("during the end", (end, last));
        stream.report("before the move", (moved - CALM / 2, moved));
        stream.report("from the move on", (moved, moved + CALM / 2));
    }
}

/// Does something so many times, a bounded number of them at once.
async fn each<F: Future<Output = ()> + Send + 'static>(
    count: u64,
    channels: &[Channel],
    act: impl Fn(u64, Channel) -> F + Clone + Send + 'static,
) {
    let next = Arc::new(AtomicU64::new(0));
    let workers = (0..PIPELINED).zip(channels.iter().cycle()).map(|(_, channel)| {
        let (next, channel, act) = (Arc::clone(&next), channel.clone(), act.clone());
        tokio::spawn(async move {
            while let Some(number) =
                Some(next.fetch_add(1, Ordering::Relaxed)).filter(|n| *n < count)
            {
                act(number, channel.clone()).await;
            }
        })
    });
    for worker in workers.collect::<Vec<_>>() {
        worker.await.expect("a worker does not panic");
    }
}

fn name(first: i64, number: u64) -> i64 {
    first + i64::try_from(number).expect("there are not so many leases")
}

async fn grant(channel: Channel, first: i64, number: u64, ttl: i64) {
    let request = LeaseGrantRequest { ttl, id: name(first, number) };
    let mut client = LeaseClient::new(channel);
    while let Err(status) = client.lease_grant(request).await {
        // It is there already: an attempt before this one was carried out after all.
        if status.code() == Code::FailedPrecondition {
            break;
        }
        sleep(RETRY).await;
    }
}

/// Grants a lease that runs out in the second behind `end`, and puts its key.
async fn grant_to_end(channel: Channel, number: u64, end: Instant) {
    let left = end.saturating_duration_since(Instant::now());
    let ttl = i64::try_from(left.as_secs() + 1).expect("it is short");
    grant(channel.clone(), ENDING, number, ttl).await;
    let key = Bytes::from(format!("ending/{number}"));
    let request = PutRequest { key, lease: name(ENDING, number), ..PutRequest::default() };
    let mut client = KvClient::new(channel);
    while client.put(request.clone()).await.is_err() {
        sleep(RETRY).await;
    }
}

/// Waits until so many keys were deleted; when that was seen.
async fn deletions(channel: &Channel, count: u64) -> Instant {
    let create = WatchCreateRequest {
        key: Bytes::from_static(b"ending/"),
        range_end: Bytes::from_static(b"ending0"),
        filters: vec![FilterType::Noput.into()],
        ..WatchCreateRequest::default()
    };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests =
        tokio_stream::StreamExt::chain(tokio_stream::once(request), tokio_stream::pending());
    let answers = WatchClient::new(channel.clone()).watch(requests).await;
    let (mut answers, mut seen) = (answers.expect("it can be watched").into_inner(), 0);
    while seen < count {
        let answer = answers.message().await.expect("the watch goes on").expect("it does not end");
        seen += answer.events.len() as u64;
    }
    Instant::now()
}

fn steady_puts(channels: &[Channel]) -> Steady {
    let channels = channels.to_vec();
    Steady::begin("puts", PUTS_PER_SECOND, move |number| {
        let mut client = KvClient::new(channels[number % channels.len()].clone());
        let key = Bytes::from(format!("steady/{}", number % 1_000));
        let request = PutRequest { key, value: Bytes::from(vec![7; 256]), ..PutRequest::default() };
        async move { client.put(request).await.is_ok() }
    })
}

fn steady_renewals(channels: &[Channel], leases: u64) -> Steady {
    let channels = channels.to_vec();
    Steady::begin("renewals", RENEWALS_PER_SECOND, move |number| {
        let mut client = LeaseClient::new(channels[number % channels.len()].clone());
        let id = name(LONG, number as u64 % leases);
        async move {
            let request = tokio_stream::once(LeaseKeepAliveRequest { id });
            let Ok(answers) = client.lease_keep_alive(request).await else { return false };
            let answer = answers.into_inner().message().await;
            matches!(answer, Ok(Some(answer)) if answer.ttl > 0)
        }
    })
}
