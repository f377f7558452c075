//! The subscriptions and assignments that Kafka's consumers write for each other, and their patterns.

use crate::Target;
use bytes::Bytes;
use synod_kafka_rules::groups::{Member, Pattern, Record};

/// An input is read as each of them.
pub(crate) const MEMBERS: Target = Target {
    name: "kafka_members",
    run: |input| {
        let bytes = Bytes::copy_from_slice(input);
        let member = Member { metadata: bytes.clone(), assignment: bytes, ..Member::default() };
        let partitions: usize = member.partitions().iter().map(|(_, it)| it.len()).sum();
        assert!(4 * partitions <= input.len(), "a count makes up no partitions");
        let mut record = Record::default();
        (record.header.protocol_type, record.members) = ("consumer".into(), vec![member]);
        let pattern = Pattern::new(&String::from_utf8_lossy(input));
        let selected = pattern.and_then(|pattern| pattern.select(["a.b-1"].into_iter()));
        record.subscribed_topics().is_some() || selected.is_ok()
    },
    seeds: || {
        let subscription = b"\0\x01\0\0\0\x02\0\x01a\0\x02bc\xff\xff\xff\xff";
        let assignment = b"\0\0\0\0\0\x01\0\x01t\0\0\0\x02\0\0\0\x04\0\0\0\x07";
        vec![
            subscription.to_vec(),
            assignment.to_vec(),
            br"(?i)^(a|\pL{2,3})\.[^[:digit:]x-z]+\b.*$".to_vec(),
        ]
    },
    is_slow: false,
};
