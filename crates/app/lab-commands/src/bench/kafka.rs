//! The flags of `synod bench --protocol kafka`.

use clap::Args;
use std::time::Duration;
use synod_bench::KafkaLoad;
use synod_cli::size::parse_size;
use synod_kafka_wire::records::Codec;
use synod_transfer_commands::brokers::{MechanismFlag, codec};
use synod_workload::{Sizes, Workload, presets};

/// The most bytes of values in a batch. Brokers accept 1 MiB unless they are configured otherwise.
const BATCH_BYTES_MAX: u64 = 32 << 20;

/// The topic and its messages.
#[derive(Args, Clone, Default, PartialEq, Eq, Debug)]
#[command(next_help_heading = "With --protocol kafka")]
pub(super) struct KafkaFlags {
    /// Topic to write to; created if it does not exist, and never deleted [default: synod-bench,
    /// which is deleted]
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Number of partitions of a new topic [default: 6]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// Size of each message's value, such as 100 or 64KiB [default: 1KiB]
    #[arg(long, value_name = "BYTES", value_parser = parse_size)]
    message_size: Option<u64>,
    /// Number of messages in a batch, which is one operation [default: 16]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    batch_messages: Option<u32>,
    /// Compress batches; their values are then made of repeating words [default: none]
    #[arg(long, value_name = "CODEC", value_parser = codec())]
    compression: Option<Codec>,
    /// Number of consumers, each of which reads every message [default: 1]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(..=1000))]
    consumers: Option<u32>,
    /// How --user logs in [default: scram-sha-256]
    #[arg(long, value_enum, ignore_case = true, value_name = "NAME")]
    sasl_mechanism: Option<MechanismFlag>,
}

impl KafkaFlags {
    /// Returns the load, and a workload whose every operation is one of its batches.
    pub(super) fn load(&self, timeout: Duration) -> Result<(KafkaLoad, Workload), String> {
        let (size, batch_messages) =
            (self.message_size.unwrap_or(1024), self.batch_messages.unwrap_or(16));
        if size.saturating_mul(batch_messages.into()) > BATCH_BYTES_MAX {
            return Err(
                "a batch has at most 32MiB: lower --message-size or --batch-messages".into()
            );
        }
        let load = KafkaLoad {
            topic: self.topic.clone().unwrap_or_else(|| "synod-bench".into()),
            keeps_topic: self.topic.is_some(),
            partitions: self.partitions.unwrap_or(6),
            message_bytes: size as usize,
            batch_messages,
            codec: self.compression.unwrap_or_default(),
            mechanism: self.sasl_mechanism.unwrap_or_default().into(),
            timeout,
        };
        let workload = Workload {
            value_bytes: Sizes::Fixed(load.message_bytes),
            watchers: self.consumers.unwrap_or(1),
            ..presets::find("inserts").expect("it is a preset").workload()
        };
        Ok((load, workload))
    }
}
