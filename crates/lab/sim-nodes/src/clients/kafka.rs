//! Topics through Kafka's protocol, with the client of `synod produce` and `synod consume`.

use super::{Client, TIMEOUT};
use crate::cluster::KAFKA_PORT;
use crate::failure::{Attempt, tolerate};
use synod_kafka_client::{Consumer, Edge, IfMissing, Offsets, Options};
use synod_kafka_wire::records::Record;
use tokio::time::timeout;

/// A partition and an offset.
pub(crate) type Position = (i32, i64);

#[derive(Clone, Copy)]
pub(crate) struct Topic {
    pub(crate) name: &'static str,
    pub(crate) partitions: i32,
}

impl Client {
    /// It learns the other brokers from this client's member.
    pub(crate) fn kafka(&self) -> synod_kafka_client::Client {
        let bootstrap = vec![self.node().address(KAFKA_PORT)];
        synod_kafka_client::Client::new(Options {
            bootstrap,
            tls: None,
            login: None,
            timeout: TIMEOUT,
        })
    }
}

/// The next messages; an error if none comes in time.
pub(crate) async fn next_messages(consumer: &mut Consumer) -> Attempt<Vec<(Position, Record)>> {
    let mut messages = Vec::new();
    for fetched in timeout(2 * TIMEOUT, consumer.next()).await?? {
        for message in fetched.messages() {
            let (offset, record) = message.unwrap_or_else(|error| panic!("a bad batch: {error}"));
            messages.push(((fetched.partition, offset), record));
        }
    }
    Ok(messages)
}

impl Topic {
    pub(crate) async fn create(self, client: &Client) -> Attempt {
        let kafka = client.kafka();
        tolerate("ALREADY_EXISTS", kafka.create_topic(self.name, self.partitions).await)?;
        kafka.partitions(self.name, IfMissing::Fail).await?;
        Ok(())
    }

    pub(crate) async fn edges(self, client: &Client, edge: Edge) -> Attempt<Offsets> {
        Ok(client.kafka().edges(self.name, &Vec::from_iter(0..self.partitions), edge).await?)
    }

    /// All messages that the topic had when the call began.
    pub(crate) async fn read_all(self, client: &Client) -> Attempt<Vec<(Position, Record)>> {
        let ends = self.edges(client, Edge::End).await?;
        let starts = (0..self.partitions).map(|partition| (partition, 0)).collect();
        let (mut consumer, mut messages) =
            (Consumer::new(&client.kafka(), self.name, starts), Vec::new());
        while consumer.positions().iter().any(|(partition, offset)| *offset < ends[partition]) {
            messages.extend(next_messages(&mut consumer).await?);
        }
        Ok(messages)
    }
}
