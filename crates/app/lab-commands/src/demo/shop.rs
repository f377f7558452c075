//! Sells bolts while the leader is killed. Each sale is one commit over two key spaces, a znode, a file and a message, and a reader
//! checks that it never sees half of one.

use super::cluster::Cluster;
use super::printer::Printer;
use super::{Failed, workers};
use std::cell::Cell;
use std::fmt::Display;
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;
use synod_cli::exit::Exit;
use synod_client::transactions::{Commit, Key, Message, Outcome, Transactions};
use synod_client::{Client, Compare, KeyValue, Options};
use tokio::time::{sleep, timeout};

/// Number of bolts in stock at first. All are sold.
pub(super) const BOLTS: usize = 20;
/// Time limit of a request. Longer than an election takes on a very busy machine.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause between two reads.
const READ_INTERVAL: Duration = Duration::from_millis(10);

const STOCK: &str = "stock/bolt";
const STOCK_ZNODE: &str = "zk:/bolts";
const SOLD: (&str, &str) = ("orders", "sold");

/// The result.
pub(super) struct Measured {
    /// Name of the leader that was killed.
    pub(super) killed: String,
    /// Number of sales that committed.
    pub(super) committed: usize,
    /// Number of invoices that are published afterwards.
    pub(super) published: usize,
    /// Number of reads during the sales.
    pub(super) reads: usize,
    /// Number of those in which stock and sales did not add up.
    pub(super) torn: usize,
    /// Whether the first sale, sent again at the end, was recognized by its id.
    pub(super) is_recognized: bool,
    /// The number of the sale in each message of the commits.
    pub(super) messages: Vec<usize>,
    /// The number of the sale in each message of the feed of invoices.
    pub(super) events: Vec<usize>,
}

/// Runs the experiment.
pub(super) async fn run(
    cluster: &mut Cluster,
    directory: &Path,
    printer: &mut Printer,
) -> Result<Measured, Failed> {
    let endpoints = cluster.endpoints();
    let options = Options { timeout: REQUEST_TIMEOUT, ..Options::default() };
    let transactions = Client::connect(&endpoints, options).map_err(failed)?.transactions();
    prepare(&endpoints, directory).await?;
    let _ = transactions.commit(counts(0).id("opening")).await.map_err(failed)?;
    let is_open = Cell::new(true);
    let seller = async {
        let result = sell_all(&transactions, cluster, printer).await;
        is_open.set(false);
        result
    };
    let ((killed, committed), (reads, torn)) =
        tokio::try_join!(seller, read_while(&transactions, &is_open))?;
    let is_recognized = transactions.commit(sale(1)).await.map_err(failed)?.is_repeated;
    let published = synod(&endpoints, &["files", "ls", "shop/invoices/"]).await?.lines().count();
    let (messages, events) = (
        consume(&endpoints, "sales", "value").await?,
        consume(&endpoints, "invoices", "key").await?,
    );
    Ok(Measured { killed, committed, published, reads, torn, is_recognized, messages, events })
}

/// Waits until a topic has a message for each sale. Returns the number at the end of a field of all its messages.
async fn consume(endpoints: &[String], topic: &str, field: &str) -> Result<Vec<usize>, Failed> {
    let waited = timeout(
        REQUEST_TIMEOUT,
        synod(endpoints, &["consume", topic, "--from-beginning", "--count", &BOLTS.to_string()]),
    )
    .await;
    waited.map_err(|_| failed(format!("the topic {topic} lacks messages")))??;
    let number = |line: &str| {
        serde_json::from_str::<serde_json::Value>(line).ok()?[field]
            .as_str()?
            .rsplit('/')
            .next()?
            .parse()
            .ok()
    };
    let printed = synod(endpoints, &["--output", "json", "consume", topic, "--to-end"]).await?;
    Ok(printed.lines().map(|line| number(line).unwrap_or(0)).collect())
}

/// Creates the key space and the topics, and uploads an invoice for each sale.
async fn prepare(endpoints: &[String], directory: &Path) -> Result<(), Failed> {
    let free = TcpListener::bind(("127.0.0.1", 0)).and_then(|listener| listener.local_addr());
    let port = free.map_err(failed)?.port().to_string();
    synod(endpoints, &["keyspace", "create", SOLD.0, "--port", &port]).await?;
    let invoices = directory.join("invoices");
    fs::create_dir(&invoices).map_err(failed)?;
    for order in 1..=BOLTS {
        fs::write(invoices.join(order.to_string()), "1 bolt\n").map_err(failed)?;
    }
    let upload = ["files", "put", "-r", &invoices.to_string_lossy(), "shop/new", "--create-bucket"];
    synod(endpoints, &upload).await?;
    synod(endpoints, &["topic", "create", "sales"]).await?;
    synod(endpoints, &["topic", "create", "invoices", "--follow", "s3://shop/invoices/"])
        .await
        .map(drop)
}

/// Writes the numbers that hold after so many sales.
fn counts(sold: usize) -> Commit {
    let left = (BOLTS - sold).to_string();
    Commit::new().put(STOCK, left.clone()).put(STOCK_ZNODE, left).put(SOLD, sold.to_string())
}

fn sale(order: usize) -> Commit {
    counts(order)
        .id(format!("order-{order}"))
        .when(Compare::value(STOCK, (BOLTS + 1 - order).to_string()))
        .rename_file(("shop", format!("new/{order}")), ("shop", format!("invoices/{order}")))
        .produce(Message::new("sales", order.to_string()).key("bolt"))
}

/// Returns the name of the leader that was killed halfway, and the number of sales that committed.
async fn sell_all(
    transactions: &Transactions,
    cluster: &mut Cluster,
    printer: &mut Printer,
) -> Result<(String, usize), Failed> {
    let (mut killed, mut committed) = (String::new(), 0);
    for order in 1..=BOLTS {
        printer.progress("selling", order, BOLTS);
        let commit = async { transactions.commit(sale(order)).await.map_err(failed) };
        let answer = if order == BOLTS / 2 {
            let (answer, (name, _)) = tokio::try_join!(commit, cluster.kill_leader())?;
            killed = name;
            answer
        } else {
            commit.await?
        };
        committed += usize::from(answer.outcome == Outcome::Committed);
    }
    Ok((killed, committed))
}

/// Returns the number of reads, and of those that saw half a sale.
async fn read_while(
    transactions: &Transactions,
    is_open: &Cell<bool>,
) -> Result<(usize, usize), Failed> {
    let keys: [Key; 3] = [STOCK.into(), STOCK_ZNODE.into(), SOLD.into()];
    let (mut reads, mut torn) = (0, 0);
    while is_open.get() {
        let found = transactions.read(&keys).await.map_err(failed)?;
        let numbers: Option<Vec<usize>> = found.into_iter().map(|kv| number(&kv?)).collect();
        let adds_up = matches!(numbers.as_deref(), Some(&[stock, znode, sold])
            if stock == znode && stock + sold == BOLTS);
        reads += 1;
        torn += usize::from(!adds_up);
        sleep(READ_INTERVAL).await;
    }
    Ok((reads, torn))
}

fn number(kv: &KeyValue) -> Option<usize> {
    str::from_utf8(&kv.value).ok()?.parse().ok()
}

/// Runs a client command, and returns what it prints.
async fn synod(endpoints: &[String], arguments: &[&str]) -> Result<String, Failed> {
    let mut command = workers::program()?;
    command.args(["--endpoints", &endpoints.join(",")]);
    command.args(["--timeout", &REQUEST_TIMEOUT.as_secs().to_string()]).args(arguments);
    let output = command.kill_on_drop(true).output().await.map_err(failed)?;
    if !output.status.success() {
        return Err(failed(String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn failed(why: impl Display) -> Failed {
    Failed::new(Exit::Other, format!("the shop failed: {why}"))
}
