//! `synod produce`.

mod input;
mod written;

use crate::brokers::{BrokerFlags, Delimiter, check_partition, codec};
use crate::message_json;
use bytes::Bytes;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use input::Input;
use std::collections::BTreeMap;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::{CommandFuture, Global, text};
use synod_kafka_client::{Client, IfMissing, Producer, Receipt, partition_of};
use synod_kafka_wire::records::{BatchBuilder, Codec, Header, Record};
use tokio::sync::{Notify, mpsc};
use written::Written;

/// Examples for the help.
pub const HELP: &str = "\
Examples:
  synod produce orders first second                 two messages
  tail -f app.log | synod produce logs              one message for each line
  synod produce users --key-separator = < users.txt lines such as `ann=admin`, with the key `ann`
  synod produce images --delimiter none < cat.png   the whole input as one message
  synod consume old --to-end -o json | synod produce new --from-json

Messages with equal keys go to the same partition, as with Java's producer. Those without a key all
go to one partition, so they keep their order. A topic that does not exist is created. The command
retries through a failover without writing a message twice, and ends when all are on disk.

Exit code 4: some messages were written, or may have been.";

/// The most bytes of a batch with several messages: well below the usual limit of 1 MiB.
const BATCH_BYTES_MAX: usize = 256 << 10;

/// Flags of `synod produce`.
#[derive(Args, Clone, Debug)]
pub struct Produce {
    /// The topic
    topic: String,
    /// The messages [default: standard input]
    #[arg(value_name = "VALUE", conflicts_with = "delimiter")]
    values: Vec<String>,
    /// Key of all messages
    #[arg(long, value_name = "KEY", conflicts_with_all = ["key_separator", "from_json"])]
    message_key: Option<String>,
    /// Each message begins with its key and this text
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new(), conflicts_with = "from_json")]
    key_separator: Option<String>,
    /// Header of all messages; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = header)]
    header: Vec<Header>,
    /// Write all messages to this partition
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// What ends a message in the input
    #[arg(long, value_enum, default_value_t)]
    delimiter: Delimiter,
    /// Each message is a JSON object, as `synod consume -o json` prints it
    #[arg(long)]
    from_json: bool,
    /// Compress batches
    #[arg(long, default_value = "none", value_name = "CODEC", value_parser = codec())]
    compression: Codec,
    #[command(flatten)]
    brokers: BrokerFlags,
}

fn header(text: &str) -> Result<Header, String> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE")?;
    Ok(Header { key: name.to_owned().into(), value: Some(value.to_owned().into()) })
}

/// Chooses the partition of messages without a key: one with a leader, if there is any.
async fn usual_partition(client: &Client, topic: &str, partitions: i32) -> Result<i32, Problem> {
    let drawn = partition_of(&synod_clock::machine_time().as_nanos().to_le_bytes(), partitions);
    let available = client.available_partitions(topic).await?;
    Ok(available.iter().find(|it| **it >= drawn).or(available.first()).map_or(drawn, |it| *it))
}

/// The size of full batches. Compression can enlarge one, so it is at most half of the topic's limit.
async fn batch_bytes(client: &Client, topic: &str) -> usize {
    // On Kafka, a producer may lack the right to read settings.
    let limit = client.max_message_bytes(topic).await;
    limit.map_or(BATCH_BYTES_MAX, |limit| BATCH_BYTES_MAX.min(limit / 2))
}

/// Turns messages into batches.
struct Sender<'a> {
    flags: &'a Produce,
    key: Option<Bytes>,
    partitions: i32,
    /// The partition of messages without a key.
    usual_partition: i32,
    batch_bytes: usize,
    producer: Producer,
    /// The partition, the number of messages and the receipt of each batch. The producer's buffer
    /// limits them.
    sent: mpsc::UnboundedSender<(i32, i32, Receipt)>,
    messages_read: u64,
}

impl Produce {
    /// Runs the command.
    pub fn run<'a>(self, cluster: &'a Cluster, global: &'a Global) -> CommandFuture<'a> {
        Box::pin(self.produce(cluster, global))
    }

    async fn produce(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        let argument = |text: &String| text::bytes(text, global.hex).map(Bytes::from);
        let values: Vec<Bytes> = self.values.iter().map(argument).collect::<Result<_, _>>()?;
        let key = self.message_key.as_ref().map(argument).transpose()?;
        let client = self.brokers.client(cluster, global).await?;
        let partitions = client.partitions(&self.topic, IfMissing::Create).await?;
        check_partition(self.partition, &self.topic, partitions)?;

        let (sent, mut receipts) = mpsc::unbounded_channel();
        let sender = Sender {
            flags: &self,
            key,
            partitions,
            usual_partition: usual_partition(&client, &self.topic, partitions).await?,
            batch_bytes: batch_bytes(&client, &self.topic).await,
            producer: Producer::start(&client, &self.topic, self.compression),
            sent,
            messages_read: 0,
        };
        let (mut written, failed) = (Written::default(), Notify::new());
        let sending = async {
            tokio::select! {
                input = sender.send_all(values) => input,
                // The input may stay open and silent.
                () = failed.notified() => Ok(()),
            }
        };
        let counting = async {
            while let Some((partition, count, receipt)) = receipts.recv().await {
                written.add(partition, count, receipt.offset().await);
                if written.has_failed() {
                    failed.notify_one();
                }
            }
        };
        let (input, ()) = tokio::join!(sending, counting);
        written.report(&self.topic, input)
    }
}

impl Sender<'_> {
    async fn send_all(mut self, values: Vec<Bytes>) -> Result<(), Problem> {
        if !values.is_empty() {
            return self.send(values).await;
        }
        let mut input = Input::start(self.flags.delimiter.byte());
        while let Some(messages) = input.next().await? {
            self.send(messages).await?;
        }
        Ok(())
    }

    /// Sends the messages, up to the first invalid one.
    async fn send(&mut self, messages: Vec<Bytes>) -> Result<(), Problem> {
        let (now_ms, mut outcome) = (synod_clock::machine_time_ms().cast_signed(), Ok(()));
        let mut batches = BTreeMap::<i32, BatchBuilder>::new();
        for message in messages {
            self.messages_read += 1;
            let record = match self.record(message, now_ms) {
                Ok(record) => record,
                Err(why) => {
                    outcome = Err(Problem::Usage(format!("message {}: {why}", self.messages_read)));
                    break;
                }
            };
            let of_key = || record.key.as_ref().map(|key| partition_of(key, self.partitions));
            let partition = self.flags.partition.or_else(of_key).unwrap_or(self.usual_partition);
            let batch = batches.entry(partition).or_default();
            if batch.count() > 0 && batch.bytes_with(&record) > self.batch_bytes {
                self.submit(partition, std::mem::take(batch)).await;
            }
            batch.push(&record);
        }
        for (partition, batch) in batches {
            self.submit(partition, batch).await;
        }
        outcome
    }

    async fn submit(&self, partition: i32, batch: BatchBuilder) {
        let count = batch.count();
        // The receiver outlives the sender.
        drop(self.sent.send((partition, count, self.producer.send(partition, batch).await)));
    }

    fn record(&self, message: Bytes, timestamp: i64) -> Result<Record, String> {
        let plain = |key, value| Record { timestamp, key, value: Some(value), ..Record::default() };
        let mut record = match &self.flags.key_separator {
            _ if self.flags.from_json => message_json::parse(&message, timestamp)?,
            None => plain(self.key.clone(), message),
            Some(separator) => {
                let at = message.windows(separator.len()).position(|it| it == separator.as_bytes());
                let at = at.ok_or_else(|| format!("it lacks the key separator {separator:?}"))?;
                plain(Some(message.slice(..at)), message.slice(at + separator.len()..))
            }
        };
        record.headers.extend_from_slice(&self.flags.header);
        Ok(record)
    }
}
