//! `synod consume`.

use crate::brokers::{BrokerFlags, Delimiter, check_partition};
use crate::message_json;
use clap::Args;
use std::io::{self, BufWriter, Write};
use synod_cli::connection::Cluster;
use synod_cli::output::{Format, Report};
use synod_cli::problem::Problem;
use synod_cli::{CommandFuture, Global, text};
use synod_kafka_client::{Client, Consumer, Edge, Error, Fetched, IfMissing, Offsets};
use synod_kafka_wire::records::Record;

/// Examples for the help.
pub const HELP: &str = "\
Examples:
  synod consume orders                          new messages, until interrupted
  synod consume orders --to-end                 all that the topic has now
  synod consume orders --to-end --group mail    those that the last such command did not print
  synod consume orders --partition 2 --offset 40 --count 1
  synod consume orders --from-beginning -o json with key, headers, partition, offset and time

Prints the value of each message on a line, in order within each partition. If a member fails, the
command continues at the next leader, and neither misses nor repeats a message.

--group stores the offsets after it has printed the messages, so a command that is killed in between
leaves them for the next one. It does not join the group: two commands at once both print everything.

Exit code 1: the topic or the partition does not exist, or the topic was deleted and created again.";

/// The size of the buffer for the output: that of a pipe.
const OUTPUT_BYTES: usize = 64 << 10;

/// Flags of `synod consume`.
#[derive(Args, Clone, Debug)]
pub struct Consume {
    /// The topic
    topic: String,
    /// Read only this partition
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Begin with the oldest messages, unless --group has offsets [default: with new ones]
    #[arg(long)]
    from_beginning: bool,
    /// Begin at this offset; needs --partition if the topic has several
    #[arg(long, conflicts_with = "from_beginning", value_parser = clap::value_parser!(i64).range(0..))]
    offset: Option<i64>,
    /// End after the messages that exist now; implies --from-beginning, unless --offset is given
    #[arg(long)]
    to_end: bool,
    /// End after this many messages
    #[arg(long)]
    count: Option<u64>,
    /// Begin at the offsets of this consumer group, and store them as messages are printed
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Print each message's key and this text before its value
    #[arg(long, value_name = "TEXT")]
    key_separator: Option<String>,
    /// What to print after each value
    #[arg(long, value_enum, default_value_t)]
    delimiter: Delimiter,
    #[command(flatten)]
    brokers: BrokerFlags,
}

/// Prints messages, and knows how far it has come.
struct Printer<'a, W> {
    flags: &'a Consume,
    format: Format,
    out: W,
    /// With `--to-end`: where each partition stops.
    ends: Offsets,
    /// How many more messages `--count` allows.
    left: u64,
}

/// Why printing has stopped early.
#[derive(Debug)]
enum Stop {
    Output(io::Error),
    Message(Error),
}

impl Consume {
    /// Runs the command.
    pub fn run<'a>(self, cluster: &'a Cluster, global: &'a Global) -> CommandFuture<'a> {
        Box::pin(self.consume(cluster, global))
    }

    async fn consume(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        let client = self.brokers.client(cluster, global).await?;
        let id = client.topic_id(&self.topic).await?;
        let count = client.partitions(&self.topic, IfMissing::Fail).await?;
        check_partition(self.partition, &self.topic, count)?;
        let partitions: Vec<i32> =
            self.partition.map_or_else(|| (0..count).collect(), |it| vec![it]);
        let (mut positions, ends) = self.locate(&client, &partitions).await?;
        // Fails before anything is printed if the group has members, and keeps a start at the end.
        self.commit(&client, id, &positions).await?;

        let ends = if self.to_end { ends } else { Offsets::new() };
        positions
            .retain(|partition, position| ends.get(partition).is_none_or(|end| *position < *end));
        let mut consumer = Consumer::new(&client, &self.topic, positions);
        let out = BufWriter::with_capacity(OUTPUT_BYTES, io::stdout());
        let left = self.count.unwrap_or(u64::MAX);
        let mut printer = Printer { flags: &self, format: global.output, out, ends, left };
        while printer.left > 0 && !consumer.positions().is_empty() {
            let fetched = consumer.next().await;
            if !matches!(fetched, Err(Error::Unavailable(_))) {
                client.confirm_topic(&self.topic, id).await?;
            }
            let printed = match printer.print_all(&fetched?) {
                Ok(printed) => printed,
                // The reader has closed the pipe because it needs no more.
                Err(Stop::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => break,
                Err(Stop::Output(error)) => {
                    return Err(Problem::Incomplete(format!("cannot write the output: {error}")));
                }
                Err(Stop::Message(error)) => return Err(error.into()),
            };
            self.commit(&client, id, &printed).await.map_err(|problem| {
                Problem::Incomplete(format!("cannot store the offsets: {}", problem.reason()))
            })?;
            for (partition, position) in &printed {
                if printer.ends.get(partition).is_some_and(|end| position >= end) {
                    consumer.unassign(*partition);
                }
            }
        }
        Ok(Report::default())
    }

    /// Returns where each partition begins to be read, and where it ends now.
    async fn locate(
        &self,
        client: &Client,
        partitions: &[i32],
    ) -> Result<(Offsets, Offsets), Problem> {
        if self.offset.is_some() && partitions.len() > 1 {
            let text = format!(
                "the topic has {} partitions, so --offset needs --partition",
                partitions.len()
            );
            return Err(Problem::Usage(text));
        }
        let committed = match &self.group {
            Some(group) => client.committed(group, &self.topic, partitions).await?,
            None => Offsets::new(),
        };
        let starts = client.edges(&self.topic, partitions, Edge::Start).await?;
        let ends = client.edges(&self.topic, partitions, Edge::End).await?;
        let position = |partition: &i32| {
            let (stored, extent) =
                (committed.get(partition).copied(), (starts[partition], ends[partition]));
            Ok((*partition, self.position(*partition, stored, extent)?))
        };
        let positions = partitions.iter().map(position).collect::<Result<_, Problem>>()?;
        Ok((positions, ends))
    }

    fn position(
        &self,
        partition: i32,
        stored: Option<i64>,
        (start, end): (i64, i64),
    ) -> Result<i64, Problem> {
        match (self.offset, stored) {
            (Some(offset), _) | (None, Some(offset)) if (start..=end).contains(&offset) => {
                Ok(offset)
            }
            (None, Some(offset)) if offset < start => {
                eprintln!(
                    "synod: partition {partition} lost the offsets {offset} to {} before the group read them",
                    start - 1
                );
                Ok(start)
            }
            (Some(offset), _) | (None, Some(offset)) => Err(Problem::Refused(format!(
                "partition {partition} has no offset {offset}; give an --offset from {start} to {end}"
            ))),
            (None, None) => Ok(if self.from_beginning || self.to_end { start } else { end }),
        }
    }

    async fn commit(
        &self,
        client: &Client,
        id: [u8; 16],
        offsets: &Offsets,
    ) -> Result<(), Problem> {
        let Some(group) = &self.group else { return Ok(()) };
        Ok(client.commit(group, &self.topic, id, offsets).await?)
    }
}

impl<W: Write> Printer<'_, W> {
    /// Returns the offset after what it has printed of each partition.
    fn print_all(&mut self, fetched: &[Fetched]) -> Result<Offsets, Stop> {
        let mut printed = Offsets::new();
        for new in fetched {
            let messages = new.messages().map(|message| message.map_err(Stop::Message));
            printed.insert(new.partition, self.print(new.partition, messages, new.next_offset)?);
        }
        self.out.flush().map_err(Stop::Output)?;
        Ok(printed)
    }

    /// Returns the offset of the first message that it has not printed.
    fn print(
        &mut self,
        partition: i32,
        messages: impl Iterator<Item = Result<(i64, Record), Stop>>,
        next_offset: i64,
    ) -> Result<i64, Stop> {
        let end = self.ends.get(&partition).copied().unwrap_or(i64::MAX);
        for message in messages {
            let (offset, record) = message?;
            if self.left == 0 || offset >= end {
                return Ok(offset);
            }
            self.write(partition, offset, &record).map_err(Stop::Output)?;
            self.left -= 1;
        }
        Ok(next_offset)
    }

    fn write(&mut self, partition: i32, offset: i64, record: &Record) -> io::Result<()> {
        let [key, value] = [&record.key, &record.value].map(|it| it.as_deref().unwrap_or_default());
        match self.format {
            Format::Json => {
                writeln!(self.out, "{}", message_json::print(partition, offset, record))
            }
            Format::Table => {
                let time = text::time(record.timestamp.try_into().unwrap_or(0));
                let (key, value) = (text::readable(key), text::readable(value));
                writeln!(self.out, "{partition:>4}  {offset:>10}  {time}  {key}  {value}")
            }
            Format::Plain | Format::Csv => {
                if let Some(separator) = &self.flags.key_separator {
                    self.out.write_all(key)?;
                    self.out.write_all(separator.as_bytes())?;
                }
                self.out.write_all(value)?;
                self.out.write_all(self.flags.delimiter.byte().as_slice())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::FromArgMatches;

    fn flags(words: &str) -> Consume {
        let command = Consume::augment_args(clap::Command::new("consume"));
        let words = ["consume", "t"].into_iter().chain(words.split_whitespace());
        Consume::from_arg_matches(&command.get_matches_from(words)).unwrap()
    }

    #[test]
    fn an_offset_comes_before_the_group_and_the_group_before_the_beginning() {
        let position = |words, stored| flags(words).position(0, stored, (10, 20)).ok();
        assert_eq!([position("", None), position("--to-end", None)], [Some(20), Some(10)]);
        assert_eq!(position("--from-beginning", Some(15)), Some(15));
        assert_eq!(position("--offset 12", Some(15)), Some(12));
        assert_eq!([position("", Some(3)), position("", Some(21))], [Some(10), None]);
        assert_eq!(position("--offset 3", Some(15)), None);
    }

    #[test]
    fn a_group_continues_at_the_first_message_that_was_not_printed() {
        let flags = flags("--key-separator =");
        let print = |left, end| {
            let (ends, format) = ([(0, end)].into(), Format::Plain);
            let mut printer = Printer { flags: &flags, format, out: Vec::new(), ends, left };
            let record =
                |at: i64| Record { value: Some(at.to_string().into()), ..Record::default() };
            let messages = [5, 6, 8].into_iter().map(|at| Ok((at, record(at))));
            (printer.print(0, messages, 10).unwrap(), String::from_utf8(printer.out).unwrap())
        };
        assert_eq!(print(9, 99), (10, "=5\n=6\n=8\n".into()));
        assert_eq!(print(1, 99), (6, "=5\n".into()));
        assert_eq!(print(9, 7), (8, "=5\n=6\n".into()));
        assert_eq!(print(0, 99), (5, String::new()));
    }
}
