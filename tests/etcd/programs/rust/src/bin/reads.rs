//! Measures linearizable reads through `etcd-client`, used as its documentation shows and on tokio's
//! default runtime. `bench/compare-etcd.sh` runs it; the output has the form of `synod bench`.
//!
//!     reads ENDPOINT,... CLIENTS SECONDS PID...
//!
//! The PIDs are the processes of the members, whose CPU time is reported.

use etcd_client::{Client, DeleteOptions, Txn, TxnOp};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::sleep_until;

type Failure = Box<dyn std::error::Error + Send + Sync>;

// The load is that of `synod bench --workload reads`.
const PREFIX: &str = "synod-bench/";
const KEYS: usize = 10_000;
const VALUE_BYTES: usize = 256;
const CONNECTIONS_PER_MEMBER: usize = 2;
const WARM_UP: Duration = Duration::from_secs(1);

/// Below etcd's limit of 128 operations in a transaction.
const TRANSACTION_KEYS: usize = 100;
/// A prime, so that each client visits all keys, and none in order.
const STRIDE: usize = 7_919;
/// The unit of the times in `/proc/PID/stat`.
const TICK_MICROS: f64 = 10_000.0;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [endpoints, clients, seconds, members @ ..] = &arguments[..] else {
        return Err("usage: reads ENDPOINT,... CLIENTS SECONDS PID...".into());
    };
    let (clients, seconds): (usize, f64) = (clients.parse()?, seconds.parse()?);
    let mut pool = Vec::new();
    for _ in 0..CONNECTIONS_PER_MEMBER {
        for endpoint in endpoints.split(',') {
            pool.push(Client::connect([endpoint], None).await?);
        }
    }
    fill(&mut pool[0]).await?;

    let begins = Instant::now() + WARM_UP;
    let ends = begins + Duration::try_from_secs_f64(seconds)?;
    let readers = pool.iter().cycle().take(clients).enumerate();
    let readers: JoinSet<_> = readers
        .map(|(number, client)| read(client.clone(), number * KEYS / clients, begins, ends))
        .collect();
    let used = || Ok::<_, Failure>((cpu_micros(members)?, cpu_micros(&["self".into()])?));
    sleep_until(begins.into()).await;
    let before = used()?;
    let latencies: Result<Vec<_>, _> = readers.join_all().await.into_iter().collect();
    let after = used()?;
    pool[0].delete(PREFIX, Some(DeleteOptions::new().with_prefix())).await?;

    let mut latencies = latencies?.concat();
    latencies.sort_unstable();
    let slowest = latencies.len().checked_sub(1).ok_or("no read has succeeded")?;
    let at = |percent: usize| latencies[slowest * percent / 100].as_secs_f64() * 1e3;
    let reads = latencies.len() as f64;
    println!("{clients} clients of etcd-client, {seconds} s: {:.0} answers/s", reads / seconds);
    println!("  latency, ms        p50      p90      p99");
    println!("  from sending {:9.2}{:9.2}{:9.2}", at(50), at(90), at(99));
    println!("  processor time for an operation, µs: {:.1}", (after.0 - before.0) / reads);
    println!("  and that of the client, µs: {:.1}", (after.1 - before.1) / reads);
    Ok(())
}

fn key(number: usize) -> String {
    format!("{PREFIX}{:012}", number % KEYS)
}

async fn fill(client: &mut Client) -> Result<(), Failure> {
    for first in (0..KEYS).step_by(TRANSACTION_KEYS) {
        let put = |number| TxnOp::put(key(number), [7; VALUE_BYTES], None);
        let puts: Vec<_> = (first..first + TRANSACTION_KEYS).map(put).collect();
        client.txn(Txn::new().and_then(puts)).await?;
    }
    Ok(())
}

/// Reads one key after another. Returns the latencies of the reads that began after the warm-up.
async fn read(
    mut client: Client,
    first: usize,
    begins: Instant,
    ends: Instant,
) -> Result<Vec<Duration>, Failure> {
    let mut latencies = Vec::new();
    for number in (first..).step_by(STRIDE) {
        let sent = Instant::now();
        if sent >= ends {
            break;
        }
        if client.get(key(number), None).await?.kvs().is_empty() {
            return Err(format!("the key {} is missing", key(number)).into());
        }
        if sent >= begins {
            latencies.push(sent.elapsed());
        }
    }
    Ok(latencies)
}

/// The user and system time that these processes have used.
fn cpu_micros(processes: &[String]) -> Result<f64, Failure> {
    let mut ticks = 0.0;
    for process in processes {
        let stat = std::fs::read_to_string(format!("/proc/{process}/stat"))?;
        let (_, after_name) = stat.rsplit_once(')').ok_or("a process has no name")?;
        for field in after_name.split_whitespace().skip(11).take(2) {
            ticks += field.parse::<f64>()?;
        }
    }
    Ok(ticks * TICK_MICROS)
}
