//! Kills the leader while clients write. Measures how long writes pause, and checks that no
//! acknowledged write is lost.

use super::Failed;
use super::cluster::Cluster;
use super::printer::Printer;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use synod_api::etcdserverpb::kv_client::KvClient;
use synod_api::etcdserverpb::{PutRequest, RangeRequest};
use synod_cli::exit::Exit;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::transport::{Channel, Endpoint};

/// Number of concurrent writers. Each writes its own keys, one after the other.
const WRITERS: usize = 8;
/// Duration of the writes before the leader is killed, and again after.
const WRITE: Duration = Duration::from_millis(2000);
/// Time limit of a request, after which the writer tries the next node.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);
/// Pause before the next node is tried.
const RETRY_PAUSE: Duration = Duration::from_millis(5);
/// Time limit for the last writes and for the final read.
const FINAL_TIMEOUT: Duration = Duration::from_secs(20);
/// Interval at which the progress line is redrawn.
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);

/// The result.
pub(super) struct Measured {
    /// Name of the leader that was killed.
    pub(super) killed: String,
    /// Number of acknowledged writes.
    pub(super) acknowledged: usize,
    /// Number of acknowledged writes that are missing afterwards.
    pub(super) lost: usize,
    /// Longest time without an acknowledgement after the kill.
    pub(super) pause: Duration,
}

/// Runs the experiment.
pub(super) async fn run(
    cluster: &mut Cluster,
    protocol: &str,
    printer: &mut Printer,
) -> Result<Measured, Failed> {
    let endpoints = cluster.endpoints();
    let begun = Instant::now();
    let until = begun + 2 * WRITE;
    let mut writers = JoinSet::new();
    for number in 0..WRITERS {
        let prefix = format!("demo/{protocol}/writes/{number}/");
        writers.spawn(write(endpoints.clone(), number, prefix, until));
    }
    draw_until(begun + WRITE, begun, printer).await;
    let (killed, killed_at) = cluster.kill_leader().await?;
    draw_until(until, begun, printer).await;
    let mut acknowledged = Vec::new();
    while let Some(written) = next_that_ends(&mut writers).await? {
        acknowledged.extend(written);
    }
    acknowledged.sort_unstable_by_key(|(_, at)| *at);
    let times: Vec<Instant> = acknowledged.iter().map(|(_, at)| *at).collect();
    let there = keys(&endpoints, protocol).await?;
    let lost = acknowledged.iter().filter(|(key, _)| !there.contains(key.as_bytes())).count();
    let pause = longest_pause(&times, killed_at);
    Ok(Measured { killed, acknowledged: acknowledged.len(), lost, pause })
}

type Written = Vec<(String, Instant)>;

async fn next_that_ends(writers: &mut JoinSet<Written>) -> Result<Option<Written>, Failed> {
    let ended = timeout(FINAL_TIMEOUT, writers.join_next()).await;
    let ended = ended.map_err(|_| failed("no node accepts writes after the leader was killed"))?;
    ended.transpose().map_err(|error| failed(&error.to_string()))
}

/// Returns the longest time between two acknowledgements of which the second came after `since`.
fn longest_pause(times: &[Instant], since: Instant) -> Duration {
    let pauses = times.windows(2).filter(|pair| pair[1] >= since);
    pauses.map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
}

async fn draw_until(until: Instant, begun: Instant, printer: &mut Printer) {
    let whole = (2 * WRITE).as_millis() as usize;
    while Instant::now() < until {
        printer.progress("writing", begun.elapsed().as_millis() as usize, whole);
        sleep(REDRAW_INTERVAL).await;
    }
}

/// Writes one key after the other. Returns the acknowledged keys, with times. A write with an
/// unknown outcome is repeated, which is safe because its key and value are the same.
async fn write(endpoints: Vec<String>, first: usize, prefix: String, until: Instant) -> Written {
    let mut clients: Vec<_> = endpoints.iter().map(|it| connect(it)).collect();
    let mut node = first % clients.len();
    let mut acknowledged = Vec::new();
    while Instant::now() < until {
        let key = format!("{prefix}{}", acknowledged.len());
        let value = Bytes::from_static(b"acknowledged");
        let request = PutRequest { key: key.clone().into(), value, ..PutRequest::default() };
        loop {
            let answer = timeout(REQUEST_TIMEOUT, clients[node].put(request.clone())).await;
            if answer.is_ok_and(|it| it.is_ok()) {
                break;
            }
            node = (node + 1) % clients.len();
            sleep(RETRY_PAUSE).await;
        }
        acknowledged.push((key, Instant::now()));
    }
    acknowledged
}

fn connect(endpoint: &str) -> KvClient<Channel> {
    let endpoint = Endpoint::from_shared(format!("http://{endpoint}"));
    let endpoint = endpoint.expect("an address and a port are an endpoint");
    KvClient::new(endpoint.connect_timeout(REQUEST_TIMEOUT).tcp_nodelay(true).connect_lazy())
        .max_decoding_message_size(usize::MAX)
}

/// Reads all keys of the writers.
async fn keys(endpoints: &[String], protocol: &str) -> Result<BTreeSet<Bytes>, Failed> {
    let key = format!("demo/{protocol}/writes/");
    // The end of a prefix is the prefix with its last byte one higher.
    let range_end = format!("demo/{protocol}/writes0").into();
    let request =
        RangeRequest { key: key.into(), range_end, keys_only: true, ..RangeRequest::default() };
    let begun = Instant::now();
    while begun.elapsed() < FINAL_TIMEOUT {
        for endpoint in endpoints {
            let answer = timeout(FINAL_TIMEOUT, connect(endpoint).range(request.clone())).await;
            if let Ok(Ok(answer)) = answer {
                return Ok(answer.into_inner().kvs.into_iter().map(|kv| kv.key).collect());
            }
        }
        sleep(RETRY_PAUSE).await;
    }
    Err(failed("no node answers"))
}

fn failed(why: &str) -> Failed {
    Failed::new(Exit::Other, format!("the writers failed: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_is_the_longest_that_ends_after_the_death() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let times = [at(0), at(500), at(510), at(900), at(905), at(1000)];
        assert_eq!(longest_pause(&times, at(520)), Duration::from_millis(390));
        assert_eq!(longest_pause(&times, at(901)), Duration::from_millis(95));
        assert_eq!(longest_pause(&[], at(0)), Duration::ZERO);
    }
}
