//! Clients with minimal CPU cost per call, because the generator shares a machine with the servers
//! that it measures.

mod calls;
mod channel;
mod connection;
mod failure;
mod grpc;
mod kafka;
mod response_stream;
mod s3;
mod socket;
mod zookeeper;

pub(crate) use channel::Channel;
pub(crate) use connection::Connection;
pub use connection::{Endpoint, Login, Protocol};
pub(crate) use failure::Failure;
pub(crate) use kafka::KafkaChannel;
pub use kafka::KafkaLoad;
pub(crate) use response_stream::ResponseStream;
pub use s3::S3Bucket;
pub(crate) use s3::{Payload, S3Channel, S3Request, texts};
pub(crate) use zookeeper::ZookeeperChannel;
