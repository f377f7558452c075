//! The series of topics and consumer groups, with the names and labels of `danielqsj/kafka_exporter`.

use crate::limits::STREAM_SERIES_MAX;
use synod_api::synod::streams::v1 as pb;
use synod_port::MetricsText;

/// The state of a data group, which all its partitions share.
#[derive(Clone, Copy, Default)]
pub(super) struct Replicas {
    /// The broker that Metadata names.
    pub(super) leader: Option<i32>,
    pub(super) is_leader_preferred: bool,
    pub(super) all: usize,
    pub(super) reachable: usize,
}

/// A topic's name, and for each partition its replicas and what it holds.
pub(super) type TopicState = (String, Vec<(Replicas, Option<pb::Extent>)>);

/// Everything that the series are made of.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) brokers: Vec<pb::Broker>,
    pub(super) topics: Vec<TopicState>,
    pub(super) groups: Vec<pb::ConsumerGroup>,
    /// Whether there are further groups.
    pub(super) is_truncated: bool,
}

/// A metric with a value for each partition: its name, its meaning, and the value.
type OfPartition = (&'static str, &'static str, fn(&Replicas, Option<pb::Extent>) -> Option<f64>);

#[allow(clippy::cast_precision_loss, reason = "Prometheus stores every value so")]
const OF_PARTITIONS: [OfPartition; 7] = [
    (
        "kafka_topic_partition_current_offset",
        "The offset that the next message gets.",
        |_, extent| Some(extent?.end_offset as f64),
    ),
    ("kafka_topic_partition_oldest_offset", "The offset of the oldest message.", |_, extent| {
        Some(extent?.start_offset as f64)
    }),
    (
        "kafka_topic_partition_under_replicated_partition",
        "1 if this member cannot reach all replicas.",
        |it, _| Some((it.reachable < it.all).into()),
    ),
    ("kafka_topic_partition_leader", "The id of the broker that leads the partition.", |it, _| {
        it.leader.map(f64::from)
    }),
    ("kafka_topic_partition_replicas", "The partition's replicas.", |it, _| Some(it.all as f64)),
    ("kafka_topic_partition_in_sync_replica", "The replicas that this member reaches.", |it, _| {
        Some(it.reachable as f64)
    }),
    (
        "kafka_topic_partition_leader_is_preferred",
        "1 if the member that placement chose leads the partition.",
        |it, _| Some(it.is_leader_preferred.into()),
    ),
];

/// A page with room for a limited number of series.
struct Page {
    text: MetricsText,
    room: usize,
    is_truncated: bool,
    family: &'static str,
}

impl Page {
    fn begin(&mut self, family: &'static str, help: &str) {
        self.family = family;
        self.text.family(family, "gauge", help);
    }

    fn add(&mut self, labels: &[(&str, &str)], value: impl synod_port::MetricsNumber) {
        match self.room.checked_sub(1) {
            Some(room) => {
                self.room = room;
                self.text.sample(self.family, labels, value);
            }
            None => self.is_truncated = true,
        }
    }
}

impl Survey {
    pub(super) fn text(&self) -> String {
        self.text_of_at_most(STREAM_SERIES_MAX)
    }

    /// The series that dashboards and alerts need most come first.
    fn text_of_at_most(&self, room: usize) -> String {
        let mut page = Page {
            text: MetricsText::default(),
            room,
            is_truncated: self.is_truncated,
            family: "",
        };
        self.write_totals(&mut page);
        let (ends, details) = OF_PARTITIONS.split_at(1);
        self.write_partitions(&mut page, ends);
        self.write_positions(&mut page);
        self.write_partitions(&mut page, details);
        let help =
            "1 if this page lacks series of topics or consumer groups, because there are too many.";
        page.text.single(
            "synod_streams_series_truncated",
            "gauge",
            help,
            u8::from(page.is_truncated),
        );
        page.text.finish()
    }

    fn write_totals(&self, page: &mut Page) {
        page.begin("kafka_brokers", "Members with a port for Kafka's clients.");
        page.add(&[], self.brokers.len());
        page.begin("kafka_broker_info", "1 for each broker.");
        for broker in &self.brokers {
            page.add(&[("address", &broker.address), ("id", &broker.id.to_string())], 1);
        }
        page.begin("kafka_topic_partitions", "The topic's partitions.");
        for (topic, partitions) in &self.topics {
            page.add(&[("topic", topic)], partitions.len());
        }
        page.begin("synod_topic_bytes", "The size of the topic's messages in one replica.");
        for (topic, partitions) in &self.topics {
            if let Some(bytes) =
                partitions.iter().map(|(_, it)| it.map(|it| it.bytes)).sum::<Option<u64>>()
            {
                page.add(&[("topic", topic)], bytes);
            }
        }
        page.begin("kafka_consumergroup_members", "The group's members.");
        for group in &self.groups {
            page.add(&[("consumergroup", &group.name)], group.member_count);
        }
        let help = "The sum of the group's lags in a topic.";
        self.write_sums(page, "kafka_consumergroup_lag_sum", help, |it| it.lag);
        let help = "The sum of the group's committed offsets in a topic.";
        self.write_sums(page, "kafka_consumergroup_current_offset_sum", help, |it| {
            it.committed_offset.map(i64::unsigned_abs)
        });
    }

    /// A sum with an unknown part is left out: a lag must not seem to fall while a partition is unavailable.
    fn write_sums(
        &self,
        page: &mut Page,
        family: &'static str,
        help: &str,
        value: fn(&pb::Position) -> Option<u64>,
    ) {
        page.begin(family, help);
        for group in &self.groups {
            for of_topic in group.positions.chunk_by(|one, other| one.topic == other.topic) {
                let mut committed =
                    of_topic.iter().filter(|it| it.committed_offset.is_some()).peekable();
                if committed.peek().is_some()
                    && let Some(sum) =
                        committed.try_fold(0_u64, |sum, it| Some(sum.saturating_add(value(it)?)))
                {
                    page.add(&[("consumergroup", &group.name), ("topic", &of_topic[0].topic)], sum);
                }
            }
        }
    }

    fn write_positions(&self, page: &mut Page) {
        let mut write = |family, help, value: fn(&pb::Position) -> Option<u64>| {
            page.begin(family, help);
            for group in &self.groups {
                for it in &group.positions {
                    let Some(value) = value(it) else { continue };
                    let partition = it.partition.to_string();
                    page.add(
                        &[
                            ("consumergroup", &group.name),
                            ("partition", &partition),
                            ("topic", &it.topic),
                        ],
                        value,
                    );
                }
            }
        };
        write(
            "kafka_consumergroup_lag",
            "The messages behind the group's committed offset.",
            |it| it.lag,
        );
        write("kafka_consumergroup_current_offset", "The group's committed offset.", |it| {
            it.committed_offset.map(i64::unsigned_abs)
        });
    }

    fn write_partitions(&self, page: &mut Page, families: &[OfPartition]) {
        for (family, help, value) in families {
            page.begin(family, help);
            for (topic, partitions) in &self.topics {
                for (partition, (replicas, extent)) in partitions.iter().enumerate() {
                    let Some(value) = value(replicas, *extent) else { continue };
                    page.add(&[("partition", &partition.to_string()), ("topic", topic)], value);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second partition is unavailable.
    fn survey() -> Survey {
        let replicas =
            Replicas { leader: Some(2), is_leader_preferred: true, all: 3, reachable: 2 };
        let extent = pb::Extent { start_offset: 1, end_offset: 9, bytes: 100 };
        let position = |partition, lag| pb::Position {
            topic: "t".into(),
            partition,
            committed_offset: Some(4),
            lag,
            ..pb::Position::default()
        };
        let positions = vec![position(0, Some(5)), position(1, None)];
        Survey {
            topics: vec![("t".into(), vec![(replicas, Some(extent)), (replicas, None)])],
            groups: vec![pb::ConsumerGroup {
                name: "a\"\n\\".into(),
                positions,
                ..pb::ConsumerGroup::default()
            }],
            ..Survey::default()
        }
    }

    fn values(text: &str, family: &str) -> Vec<f64> {
        let lines = text.lines().filter(|line| line.split(['{', ' ']).next() == Some(family));
        lines.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).collect()
    }

    #[test]
    fn what_is_unavailable_has_no_value_and_spoils_no_sum() {
        let text = survey().text();
        assert!(
            text.contains(
                r#"kafka_consumergroup_lag{consumergroup="a\"\n\\",partition="0",topic="t"} 5"#
            ),
            "{text}"
        );
        assert_eq!(values(&text, "kafka_topic_partition_current_offset"), [9.0]);
        assert_eq!(values(&text, "kafka_topic_partition_under_replicated_partition"), [1.0; 2]);
        assert_eq!(values(&text, "kafka_consumergroup_current_offset_sum"), [8.0]);
        assert_eq!(values(&text, "kafka_consumergroup_lag_sum"), [0.0; 0]);
        assert_eq!(values(&text, "synod_streams_series_truncated"), [0.0]);
    }

    #[test]
    fn a_full_page_keeps_the_lag_and_says_that_it_is_truncated() {
        let text = survey().text_of_at_most(6);
        assert_eq!(text.lines().filter(|line| line.starts_with("kafka_")).count(), 6);
        assert_eq!(values(&text, "kafka_consumergroup_lag"), [5.0]);
        assert_eq!(values(&text, "synod_streams_series_truncated"), [1.0]);
    }
}
