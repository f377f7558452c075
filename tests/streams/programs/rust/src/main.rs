//! Produces, consumes or copies with `rdkafka`. `tests/streams/clients.py` describes the command line.

use std::time::Duration;
use std::{env, io, process, thread};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::message::BorrowedMessage;
use rdkafka::producer::{BaseRecord, DeliveryResult, Producer, ProducerContext, ThreadedProducer};
use rdkafka::util::Timeout;
use rdkafka::{ClientConfig, ClientContext, Message, Offset, TopicPartitionList};

struct Acknowledgements;

impl ClientContext for Acknowledgements {}

impl ProducerContext for Acknowledgements {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        match result {
            Ok(sent) => println!("{}", text(sent.key())),
            Err((error, _)) => {
                eprintln!("failed: {error}");
                process::exit(1);
            }
        }
    }
}

fn text(bytes: Option<&[u8]>) -> String {
    String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned()
}

fn connection(brokers: &str) -> ClientConfig {
    let mut settings = ClientConfig::new();
    let names = [
        ("ssl.ca.location", "KAFKA_CA"),
        ("sasl.mechanism", "KAFKA_MECHANISM"),
        ("sasl.username", "KAFKA_USER"),
        ("sasl.password", "KAFKA_PASSWORD"),
    ];
    for (name, variable) in names {
        if let Ok(value) = env::var(variable) {
            settings.set(name, value);
        }
    }
    let login = settings.get("sasl.mechanism").map_or("", |_| "sasl_");
    let transport = settings.get("ssl.ca.location").map_or("plaintext", |_| "ssl");
    settings.set("security.protocol", format!("{login}{transport}"));
    settings.set("bootstrap.servers", brokers);
    settings
}

fn produce(mut settings: ClientConfig, topic: &str, codec: &str) -> KafkaResult<()> {
    settings.set("enable.idempotence", "true").set("compression.type", codec);
    let producer: ThreadedProducer<_> = settings.create_with_context(Acknowledgements)?;
    for line in io::stdin().lines().map_while(Result::ok) {
        let (key, value) = line.split_once(':').expect("each line has a key");
        let record = BaseRecord::to(topic).key(key).payload(value);
        producer.send(record).map_err(|(error, _)| error)?;
    }
    producer.flush(Duration::from_secs(300))
}

fn consume(
    mut settings: ClientConfig,
    (topic, group): (&str, &str),
    process: impl Fn(&BaseConsumer, &BorrowedMessage<'_>) -> KafkaResult<()>,
) -> KafkaResult<()> {
    settings.set("group.id", group).set("auto.offset.reset", "earliest");
    settings.set("session.timeout.ms", "6000").set("heartbeat.interval.ms", "1000");
    let consumer: BaseConsumer = settings.create()?;
    consumer.subscribe(&[topic])?;
    let input = thread::spawn(|| io::stdin().lines().count());
    while !input.is_finished() {
        match consumer.poll(Duration::from_millis(100)) {
            Some(Ok(it)) => process(&consumer, &it)?,
            Some(Err(error @ KafkaError::MessageConsumptionFatal(_))) => return Err(error),
            // Includes each lost connection.
            Some(Err(error)) => eprintln!("{error}"),
            None => {}
        }
    }
    Ok(())
}

fn print(_: &BaseConsumer, it: &BorrowedMessage<'_>) -> KafkaResult<()> {
    println!("{} {} {}:{}", it.partition(), it.offset(), text(it.key()), text(it.payload()));
    Ok(())
}

fn copy(mut settings: ClientConfig, topic: &str, id: &str) -> KafkaResult<()> {
    let producer: ThreadedProducer<_> =
        settings.clone().set("transactional.id", id).create_with_context(Acknowledgements)?;
    producer.init_transactions(Timeout::Never)?;
    settings.set("enable.auto.commit", "false");
    let target = format!("{topic}-copy");
    consume(settings, (topic, id), |consumer, it| {
        let (mut next, group) = (TopicPartitionList::new(), consumer.group_metadata());
        next.add_partition_offset(topic, it.partition(), Offset::Offset(it.offset() + 1))?;
        let (key, value) = (text(it.key()), text(it.payload()));
        for end in [Producer::abort_transaction, Producer::commit_transaction] {
            producer.begin_transaction()?;
            producer.send(BaseRecord::to(&target).key(&key).payload(&value)).map_err(|it| it.0)?;
            producer.flush(Timeout::Never)?;
            let group = group.as_ref().expect("the consumer has a group");
            producer.send_offsets_to_transaction(&next, group, Timeout::Never)?;
            end(&producer, Timeout::Never)?;
        }
        Ok(())
    })
}

fn main() -> KafkaResult<()> {
    let words: Vec<String> = env::args().skip(1).collect();
    let (settings, topic, argument) = (connection(&words[1]), &words[2], &words[3]);
    match words[0].as_str() {
        "produce" => produce(settings, topic, argument),
        "copy" => copy(settings, topic, argument),
        _ => consume(settings, (topic, argument), print),
    }
}
