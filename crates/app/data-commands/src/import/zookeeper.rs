//! `synod import zookeeper`: copies a tree, follows it, and copies the last changes once its clients have gone.

mod copy;
mod ensemble;
mod findings;
mod session;

use clap::Args;
use copy::Copy;
use ensemble::check_no_clients;
use serde_json::json;
use session::Session;
use std::path::PathBuf;
use std::time::Duration;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_client::Client;
use tokio::sync::oneshot;

/// Notes for the help of `synod import zookeeper`.
pub(super) const HELP: &str = "\
It keeps data, ACLs, versions, times, and the numbers of sequential znodes.

It leaves out ephemeral znodes, whose clients create them again. Containers and znodes with a time
to live become ordinary znodes, because ZooKeeper does not tell clients what they are. Zxids become
revisions of the cluster, which first jump above the ensemble's zxids.

The command reads the whole tree before it writes, and names what will not work afterwards: ACLs
with `sasl`, znodes above the limit for requests, and quotas. --dry-run stops after this check.

The command follows the ensemble until you switch over:
  1. Stop the programs that use ZooKeeper.
  2. Press Enter. The command makes sure that no client is left, copies the last changes and ends.
  3. Start the programs with the addresses of the cluster.

Examples:
  synod import zookeeper zk1:2181,zk2:2181,zk3:2181 --endpoints new:2379
  synod import zookeeper zk1:2181 --switch-over      no client is left: copy everything and end

Name every server of the ensemble, since each knows only its own clients. If the command was
interrupted, repeat it with --delete-others: znodes that were deleted meanwhile are still in the
cluster.";

/// The flags of `synod import zookeeper`.
#[derive(Args, Clone, Debug)]
pub struct Flags {
    /// The servers of the ensemble
    #[arg(value_name = "HOST:PORT", value_delimiter = ',', required = true)]
    servers: Vec<String>,
    /// Do not wait for Enter: end after the first copy, if no client is connected
    #[arg(long)]
    switch_over: bool,
    /// Only name what will not work afterwards; write nothing
    #[arg(long, conflicts_with_all = ["switch_over", "delete_others"])]
    dry_run: bool,
    /// Delete znodes of the cluster that the ensemble does not have
    #[arg(long)]
    delete_others: bool,
    /// A file with USER:PASSWORD of a client that may read all znodes and their ACLs, such as
    /// ZooKeeper's super user
    #[arg(long, value_name = "FILE")]
    digest_file: Option<PathBuf>,
}

/// What holds for every import.
const NOTE: &str = "note: containers and znodes with a time to live become ordinary znodes, and all copied znodes get new zxids, \
    in another order";

/// The pause between two looks at what has changed.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn run(flags: &Flags, target: &Client) -> Result<Report, Problem> {
    let login = match &flags.digest_file {
        Some(path) => {
            let read = synod_text::read_secret(path);
            Some(read.map_err(|error| {
                Problem::Usage(format!("--digest-file {}: {error}", path.display()))
            })?)
        }
        None => None,
    };
    let session = Session::open(&flags.servers, login.as_deref()).await?;
    let mut copy = Copy::new(session, target);
    copy.inspect().await?;
    eprintln!("{NOTE}");
    if flags.dry_run {
        return Ok(report(&copy));
    }
    copy.try_largest().await?;
    copy.keep_zxids_rising().await?;
    copy.copy_all().await?;
    if flags.delete_others {
        copy.delete_others().await?;
    } else if let others = copy.others().await?
        && let Some(first) = others.first()
    {
        eprintln!(
            "the cluster has {} znodes that the ensemble does not have, such as {first}. They stay; --delete-others deletes them",
            others.len()
        );
    }
    if !flags.switch_over {
        follow(&mut copy).await?;
    }
    loop {
        if let Err(why) = check_no_clients(&flags.servers, copy.server()).await {
            if flags.switch_over {
                return Err(Problem::Incomplete(why));
            }
            eprintln!("not yet: {why}");
            follow(&mut copy).await?;
            continue;
        }
        // What has no event, such as a new access list. It is the last copy if nothing was written meanwhile.
        if copy.copy_all().await? == 0 && copy.copy_changes().await? == 0 {
            copy.keep_zxids_rising().await?;
            return Ok(report(&copy));
        }
    }
}

/// Copies changes until the operator presses Enter.
async fn follow(copy: &mut Copy<'_>) -> Result<(), Problem> {
    eprintln!(
        "{} znodes are copied. Changes follow. Stop all clients of ZooKeeper, then press Enter to switch over",
        copy.znodes()
    );
    let (sender, mut enter) = oneshot::channel();
    std::thread::spawn(move || {
        let mut line = String::new();
        // Without a receiver, the command has ended.
        let _ = sender.send(std::io::stdin().read_line(&mut line));
    });
    loop {
        tokio::select! {
            read = &mut enter => {
                return match read {
                    Ok(Ok(0)) | Err(_) => Err(Problem::Usage(
                        "nobody can press Enter here: use --switch-over when all clients are stopped".into(),
                    )),
                    Ok(Ok(_)) => Ok(()),
                    Ok(Err(error)) => Err(Problem::Usage(format!("the terminal cannot be read: {error}"))),
                };
            }
            () = tokio::time::sleep(FOLLOW_INTERVAL) => {
                copy.copy_changes().await?;
            }
        }
    }
}

fn report(copy: &Copy<'_>) -> Report {
    let (znodes, skipped) = (copy.znodes(), copy.ephemerals());
    Report {
        plain: format!("{znodes}\n").into_bytes(),
        columns: vec!["znodes", "ephemeral, not copied"],
        rows: vec![vec![znodes.to_string(), skipped.to_string()]],
        json: json!({ "znodes": znodes, "ephemerals": skipped, "findings": copy.findings().to_json() }),
        ..Report::default()
    }
}
