//! `synod broadcast`.

use clap::{Subcommand, ValueEnum};
use serde_json::json;
use std::time::Duration;
use synod_cli::connection::Cluster;
use synod_cli::output::{Format, Report, deliver};
use synod_cli::problem::Problem;
use synod_cli::{Global, text};
use synod_client::{Error, Route};
use synod_gossip::{Cost, cost};

const SEND_HELP: &str = "\
Every listener, on any member, gets the message at least once. Nothing is stored: a listener that
starts later does not get it.

Examples:
  synod broadcast send deploys 'web 2.1 is out'
  synod broadcast send --via star alarms fire";

const LISTEN_HELP: &str = "\
Prints one message per line until interrupted. If the member fails, the command continues at the
next endpoint, and warns on stderr that messages may have been missed. It also warns after a long
partition between members.";

const COMPARE_HELP: &str = "\
Simulates a network in which a packet takes a millisecond, without a cluster. The last column is the
time if one node has just failed, and the others have not noticed it yet.";

/// The pause before the next member is asked.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Every comparison is the same.
const SEED: u64 = 1;

/// How a message travels between the members.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Via {
    /// Each member passes it to some random others
    Gossip,
    /// Each member passes it to the next one
    Ring,
    /// One member sends it to all others
    Star,
}

impl From<Via> for Route {
    fn from(via: Via) -> Self {
        match via {
            Via::Gossip => Self::Gossip,
            Via::Ring => Self::Ring,
            Via::Star => Self::Star,
        }
    }
}

/// Subcommands of `synod broadcast`.
#[derive(Subcommand, Clone, Debug)]
pub enum Broadcast {
    /// Send a small message to all listeners of a topic
    #[command(after_help = SEND_HELP)]
    Send {
        /// A name that sender and listeners agree on
        topic: String,
        /// At most 1,000 bytes, with the topic
        message: String,
        /// How it travels between the members
        #[arg(long, value_enum, default_value_t = Via::Gossip)]
        via: Via,
    },
    /// Print the messages of a topic as they come
    #[command(after_help = LISTEN_HELP)]
    Listen {
        /// A name that sender and listeners agree on
        topic: String,
        /// End after this many messages
        #[arg(long, value_name = "COUNT")]
        messages: Option<u64>,
    },
    /// Compare the cost of a broadcast by gossip, ring and star
    #[command(after_help = COMPARE_HELP)]
    Compare {
        /// Number of nodes
        #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u64).range(2..=1000))]
        nodes: u64,
        /// Length of the message
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(..=1000))]
        bytes: u16,
    },
}

impl Broadcast {
    pub(crate) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        match self {
            Self::Send { topic, message, via } => {
                let message = text::bytes(&message, global.hex)?;
                cluster.client().broadcast(&topic, message, via.into()).await?;
                Ok(Report { json: json!({ "topic": topic }), ..Report::default() })
            }
            Self::Listen { topic, messages } => {
                listen(cluster, global, &topic, messages.unwrap_or(u64::MAX)).await
            }
            Self::Compare { nodes, bytes } => Ok(compare(nodes, bytes.into())),
        }
    }
}

async fn listen(
    cluster: &Cluster,
    global: &Global,
    topic: &str,
    mut left: u64,
) -> Result<Report, Problem> {
    let mut has_listened = false;
    while left > 0 {
        let mut listener = match cluster.client().listen(topic).await {
            Ok(listener) => listener,
            Err(Error::Unavailable(_)) if has_listened => continue,
            Err(error) => return Err(error.into()),
        };
        has_listened = true;
        eprintln!("synod: listening to {topic}");
        while left > 0 {
            let message = match listener.next().await {
                Ok(message) => message,
                Err(Error::Unavailable(reason)) => {
                    eprintln!("synod: messages may have been missed: {reason}");
                    if listener.is_open() {
                        continue;
                    }
                    tokio::time::sleep(RETRY_PAUSE).await;
                    break;
                }
                Err(error) => return Err(error.into()),
            };
            let line = match global.output {
                Format::Json => json!({ "message": text::readable(&message) }).to_string().into(),
                Format::Table => text::readable(&message).into_bytes(),
                Format::Plain | Format::Csv => message.to_vec(),
            };
            if !deliver(&[&line[..], b"\n"].concat())? {
                return Ok(Report::default());
            }
            left -= 1;
        }
    }
    Ok(Report::default())
}

fn compare(nodes: u64, bytes: usize) -> Report {
    let milliseconds = |time: Option<Duration>| match time {
        Some(time) => format!("{} ms", time.as_millis()),
        None => "never".to_owned(),
    };
    let measured = synod_gossip::Route::ALL.map(|route| {
        (route, cost(route, nodes, bytes, false, SEED), cost(route, nodes, bytes, true, SEED))
    });
    let row = |(route, cost, failed): &(synod_gossip::Route, Cost, Cost)| {
        vec![
            route.to_string(),
            milliseconds(cost.time),
            cost.packets.to_string(),
            cost.bytes.to_string(),
            cost.packets_of_busiest.to_string(),
            milliseconds(failed.time),
        ]
    };
    let object = |(route, cost, failed): &(synod_gossip::Route, Cost, Cost)| {
        json!({
            "route": route.name(),
            "milliseconds": cost.time.map(|time| time.as_millis() as u64),
            "packets": cost.packets,
            "bytes": cost.bytes,
            "packets_of_busiest": cost.packets_of_busiest,
            "milliseconds_with_failure": failed.time.map(|time| time.as_millis() as u64),
        })
    };
    let rows: Vec<Vec<String>> = measured.iter().map(row).collect();
    Report {
        plain: rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes(),
        columns: vec![
            "route",
            "all have it",
            "packets",
            "bytes",
            "of the busiest node",
            "if a node fails",
        ],
        json: measured.iter().map(object).collect(),
        rows,
        ..Report::default()
    }
}
