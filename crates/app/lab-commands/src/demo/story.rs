//! The seven chapters of the demonstration, and their texts.

use super::cluster::Cluster;
use super::printer::{Printer, seconds};
use super::shop::BOLTS;
use super::workers::TURNS;
use super::{Failed, paused, shop, workers, writers};
use std::path::Path;
use synod_consensus::Protocol;

/// Runs all chapters. Returns whether the results are as expected.
pub(super) async fn run(directory: &Path) -> Result<bool, Failed> {
    let mut printer = Printer::new();
    println!(
        "Locks, the failure of a leader, and transactions: seven chapters, less than a minute."
    );
    with_lock_file(directory, &mut printer).await?;
    let raft = on(Protocol::Raft, directory, &mut printer).await?;
    printer.chapter("5. The same on Multi-Paxos");
    let paxos = on(Protocol::Paxos, directory, &mut printer).await?;
    let atomic = in_a_shop(directory, &mut printer).await?;
    let took = seconds(printer.elapsed());
    printer.chapter(&format!("Done in {took}. Every figure was measured in this run."));
    printer.text("All processes and files are removed. To run a cluster of your own: synod dev");
    Ok(raft && paxos && atomic)
}

async fn with_lock_file(directory: &Path, printer: &mut Printer) -> Result<(), Failed> {
    printer.chapter("1. Two workers and a lock file, as tutorials show it");
    printer.text(&format!(
        "Two processes each add one to a number {TURNS} times: wait until there is no lock file,\n\
         create it, read the number, write it, delete the lock file. A worker deletes a lock file\n\
         that is older than the work usually takes, as if a crash had left it behind. Sometimes\n\
         the work takes longer."
    ));
    let tally = workers::with_lock_file(directory, printer).await?;
    let (added, number, lost) = (tally.added, tally.number, tally.lost());
    printer.text(&format!("They added {added}. The number is {number}: {lost} updates were lost."));
    Ok(())
}

/// Runs the chapters that need a cluster. Returns whether the results are as expected.
async fn on(protocol: Protocol, directory: &Path, printer: &mut Printer) -> Result<bool, Failed> {
    let data = directory.join(protocol.to_string());
    let mut cluster = Cluster::start(&data, protocol).await?;
    let endpoints = cluster.endpoints().join(",");
    let first = protocol == Protocol::Raft;
    let held = under_lock(&data, &endpoints, first, printer).await?;
    let fenced = after_a_pause(&endpoints, protocol, first, printer).await?;
    let kept = leader_dies(&mut cluster, protocol, first, printer).await?;
    cluster.stop().await;
    Ok(held && fenced && kept)
}

async fn under_lock(
    data: &Path,
    endpoints: &str,
    first: bool,
    printer: &mut Printer,
) -> Result<bool, Failed> {
    if first {
        printer.chapter("2. The same workers, each turn under `synod lock`");
        printer.text("synod lock demo/number -- COMMAND, on three nodes that run Raft");
    }
    let tally = workers::with_synod_lock(data, endpoints, printer).await?;
    let (added, number, lost) = (tally.added, tally.number, tally.lost());
    printer.text(&format!("They added {added}. The number is {number}: {lost} updates were lost."));
    Ok(lost == 0)
}

async fn after_a_pause(
    endpoints: &str,
    protocol: Protocol,
    first: bool,
    printer: &mut Printer,
) -> Result<bool, Failed> {
    if first {
        printer.chapter("3. A lock holder is paused until its lease expires");
        printer.text(
            "A worker gets the lock and writes `first`. Then its processes are paused (SIGSTOP).\n\
             Its lease of 2 s expires, and a second worker gets the lock and writes `second`. The\n\
             first worker resumes, before `synod lock` can end it. It assumes that it still holds\n\
             the lock and writes `late`: once to a store that checks the sequencer, and once to\n\
             one that does not.",
        );
    }
    let measured = paused::run(endpoints, &protocol.to_string(), printer).await?;
    let [old, new] = &measured.sequencers;
    let (waited, verdict) =
        (seconds(measured.waited), if measured.refused { "refused" } else { "NOT refused" });
    let (checked, unchecked) = (&measured.checked, &measured.unchecked);
    printer.text(&format!(
        "The second worker got the lock {waited} after the pause began. Sequencers: {old}, then\n\
         {new}. The late write was {verdict}: the store that checks holds `{checked}`, the other\n\
         one `{unchecked}`."
    ));
    Ok(measured.refused && checked == "second")
}

async fn leader_dies(
    cluster: &mut Cluster,
    protocol: Protocol,
    first: bool,
    printer: &mut Printer,
) -> Result<bool, Failed> {
    if first {
        printer.chapter("4. The leader is killed while clients write");
    }
    let measured = writers::run(cluster, &protocol.to_string(), printer).await?;
    let (killed, acknowledged, lost) = (&measured.killed, measured.acknowledged, measured.lost);
    printer.text(&format!(
        "The leader {killed} was killed with kill -9. Writes paused for {}. {acknowledged} were\n\
         acknowledged, and {lost} of them are lost.",
        seconds(measured.pause)
    ));
    Ok(lost == 0)
}

fn is_exact(orders: &[usize]) -> bool {
    orders.iter().copied().eq(1..=BOLTS)
}

async fn in_a_shop(directory: &Path, printer: &mut Printer) -> Result<bool, Failed> {
    printer.chapter("6. One commit over two key spaces, a znode and a file");
    printer.text(&format!(
        "A shop sells {BOLTS} bolts, and a reader keeps adding up stock and sales. The first sale is\n\
         synod txn --id order-1 --if 'value(stock/bolt) = {BOLTS}' --then 'put stock/bolt {left}' \\\n  \
         --then 'put zk:/bolts {left}' --then 'in orders put sold 1' \\\n  \
         --then 'mv s3://shop/new/1 s3://shop/invoices/1'",
        left = BOLTS - 1
    ));
    let mut cluster = Cluster::start(&directory.join("shop"), Protocol::Raft).await?;
    let shop::Measured {
        killed,
        committed,
        published,
        reads,
        torn,
        is_recognized,
        messages,
        events,
    } = shop::run(&mut cluster, directory, printer).await?;
    cluster.stop().await;
    let verdict = if is_recognized { "recognized" } else { "NOT recognized" };
    printer.text(&format!(
        "The leader {killed} was killed halfway. {committed} sales committed, and {published} invoices are published.\n\
         {torn} of {reads} reads saw half a sale. Sent again, order-1 was {verdict} by its id."
    ));
    printer.chapter("7. Messages in those commits, and a change feed");
    let verdict = |orders: &[usize]| {
        if is_exact(orders) { "each once and in order" } else { "but NOT each once and in order" }
    };
    printer.text(&format!(
        "Each sale also had an operation like --then 'produce sales --key bolt 1', and a topic followed the invoices:\n\
         synod topic create invoices --follow s3://shop/invoices/\n\
         A consumer of Kafka's protocol read {} sales, {}.\n\
         It read {} events of invoices, {}.",
        messages.len(), verdict(&messages), events.len(), verdict(&events)
    ));
    Ok(is_exact(&messages)
        && is_exact(&events)
        && committed == BOLTS
        && published == BOLTS
        && torn == 0
        && is_recognized)
}
