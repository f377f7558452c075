//! Servers and clients with which `bench/proxies.sh` measures proxies.
//!
//!     http_load serve SERVERS MILLISECONDS SLOWER
//!     http_load ask HOST:PORT REQUESTS_PER_SECOND SECONDS DEADLINE_MILLISECONDS
//!
//! Each server works on four requests at a time. A request takes a random time with this mean, and on the first server so many
//! times as long; with 0, it takes no time at all. The clients do not wait for answers before they send more.

#![allow(clippy::unwrap_used, reason = "an error ends the measurement")]
#![allow(clippy::disallowed_macros, reason = "it prints figures")]

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Empty, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use synod_workload::{Arrivals, Random, Spacing};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// Requests that a server works on at the same time.
const WORKERS: usize = 4;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let number = |place: usize| arguments[place].parse::<u32>().expect("a number");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    match arguments.first().map(String::as_str) {
        Some("serve") => runtime.block_on(serve_all(number(1), number(2), number(3))),
        Some("ask") => {
            let address = arguments[1].parse().expect("an address");
            runtime.block_on(ask(address, number(2), number(3), number(4)));
        }
        _ => panic!("see the comment in this file"),
    }
}

async fn serve_all(servers: u32, milliseconds: u32, slower: u32) {
    let mut addresses = Vec::new();
    for number in 0..servers {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        addresses.push(listener.local_addr().unwrap().to_string());
        let factor = if number == 0 { slower } else { 1 };
        let mean = Duration::from_millis((milliseconds * factor).into());
        tokio::spawn(serve(listener, mean, number.into()));
    }
    println!("{}", addresses.join(","));
    std::future::pending().await
}

async fn serve(listener: TcpListener, mean: Duration, seed: u64) {
    let free = Arc::new(Semaphore::new(WORKERS));
    let random = Arc::new(Mutex::new(Random::new(seed)));
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        stream.set_nodelay(true).unwrap();
        let (free, random) = (Arc::clone(&free), Arc::clone(&random));
        let answer = service_fn(move |_| {
            let (free, random) = (Arc::clone(&free), Arc::clone(&random));
            async move {
                if !mean.is_zero() {
                    let _worker = free.acquire().await.unwrap();
                    let drawn = -(1.0 - random.lock().unit()).ln();
                    sleep(mean.mul_f64(drawn)).await;
                }
                Ok::<_, Infallible>(Response::new(Full::new(Bytes::from_static(&[b'x'; 100]))))
            }
        });
        let serving = http1::Builder::new().serve_connection(TokioIo::new(stream), answer);
        tokio::spawn(serving);
    }
}

/// How long each answer took, or `None` if there was none in time.
type Outcome = Option<Duration>;
type Connections = Arc<Mutex<Vec<SendRequest<Empty<Bytes>>>>>;

async fn ask(address: SocketAddr, rate: u32, seconds: u32, deadline: u32) {
    let (begun, deadline) = (Instant::now(), Duration::from_millis(deadline.into()));
    let end = Duration::from_secs(seconds.into());
    let connections = Connections::default();
    let (sender, mut outcomes) = mpsc::unbounded_channel();
    let mut arrivals = Arrivals::new(Spacing::Poisson, f64::from(rate), 7);
    while let Some(due) = arrivals.next().filter(|due| *due < end) {
        sleep_until(begun + due).await;
        let asking = ask_once(address, Arc::clone(&connections), begun + due + deadline);
        let sender = sender.clone();
        tokio::spawn(async move {
            let is_answered = asking.await;
            let _ = sender.send(is_answered.then(|| begun.elapsed() - due));
        });
    }
    drop(sender);
    let mut all: Vec<Outcome> = Vec::new();
    while let Some(outcome) = outcomes.recv().await {
        all.push(outcome);
    }
    print_figures(&all, seconds);
}

fn print_figures(all: &[Outcome], seconds: u32) {
    let mut times: Vec<Duration> = all.iter().flatten().copied().collect();
    times.sort();
    // Requests without an answer count as the slowest ones.
    let part = |part: f64| match times.get((all.len() as f64 * part) as usize) {
        Some(time) => format!("{:.1}", time.as_secs_f64() * 1e3),
        None => "-".to_owned(),
    };
    let goodput = times.len() as f64 / f64::from(seconds);
    println!(
        "{} requests, p50 {} ms, p99 {} ms, {goodput:.0} good answers/s",
        all.len(),
        part(0.5),
        part(0.99)
    );
}

/// Sends a request. Returns whether there was a good answer in time.
async fn ask_once(address: SocketAddr, connections: Connections, deadline: Instant) -> bool {
    let asking = async {
        let idle = connections.lock().pop();
        let mut sender = match idle {
            Some(sender) => sender,
            None => connect(address).await?,
        };
        sender.ready().await.ok()?;
        let request = Request::get("/").header("host", "x").body(Empty::new()).unwrap();
        let response = sender.send_request(request).await.ok()?;
        let is_good = response.status().is_success();
        response.into_body().collect().await.ok()?;
        connections.lock().push(sender);
        is_good.then_some(())
    };
    matches!(timeout_at(deadline, asking).await, Ok(Some(())))
}

async fn connect(address: SocketAddr) -> Option<SendRequest<Empty<Bytes>>> {
    let stream = TcpStream::connect(address).await.ok()?;
    stream.set_nodelay(true).ok()?;
    let (sender, connection) = handshake(TokioIo::new(stream)).await.ok()?;
    tokio::spawn(connection);
    Some(sender)
}
