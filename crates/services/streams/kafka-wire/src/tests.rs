//! `kafka-protocol`, which is generated from Kafka's schemas, is the oracle of these tests.

mod frames;
mod messages;
mod records;
pub(crate) mod sample;
