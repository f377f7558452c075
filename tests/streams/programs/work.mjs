// Produces, consumes or copies with one of two libraries. `../clients.py` describes the command line.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";

const [library, action, addresses, topic, argument] = process.argv.slice(2);
const brokers = addresses.split(",");
const { KAFKA_CA: ca, KAFKA_MECHANISM: mechanism, KAFKA_USER: username, KAFKA_PASSWORD: password } = process.env;
const tls = ca ? { ca: [readFileSync(ca)] } : undefined;
const session = { sessionTimeout: 6000, heartbeatInterval: 1000 };
// Keeps a batch below the limit of 1 MiB.
const MESSAGES_PER_SEND = 500;

/**
 * Calls `send` with the lines that have arrived, one call at a time for each partition.
 * Both libraries retry a call for several partitions wrongly if their leaders change.
 */
async function produce(partitions, send) {
  const lanes = Array.from({ length: partitions }, () => ({ waiting: [], sending: Promise.resolve() }));
  let count = 0;
  for await (const line of createInterface({ input: process.stdin })) {
    const [colon, partition] = [line.indexOf(":"), count++ % partitions];
    const lane = lanes[partition];
    lane.waiting.push({ topic, partition, key: line.slice(0, colon), value: line.slice(colon + 1) });
    lane.sending = lane.sending.then(async () => {
      const messages = lane.waiting.splice(0, MESSAGES_PER_SEND);
      if (messages.length > 0) {
        await send(messages);
        console.log(messages.map((it) => it.key).join("\n"));
      }
    });
  }
  await Promise.all(lanes.map((it) => it.sending));
}

function print(partition, { offset, key, value }) {
  console.log(`${partition} ${offset} ${key}:${value}`);
}

/** `addOffset` adds the offset behind the message to a transaction. */
async function copy({ key, value }, begin, send, addOffset) {
  for (const end of ["abort", "commit"]) {
    const transaction = await begin();
    await send(transaction, { topic: `${topic}-copy`, key, value });
    await addOffset(transaction);
    await transaction[end]();
  }
}

function endOfInput() {
  return once(process.stdin.resume(), "end");
}

async function kafkajs() {
  const { Kafka, CompressionTypes } = (await import("kafkajs")).default;
  const sasl = mechanism && { mechanism: mechanism.toLowerCase(), username, password };
  const logCreator = () => (entry) => console.error(JSON.stringify(entry.log));
  const kafka = new Kafka({ brokers, ssl: tls, sasl, logCreator });
  if (action === "report") {
    const producer = kafka.producer(argument === "idempotent" ? { idempotent: true } : {});
    await producer.connect();
    for await (const line of createInterface({ input: process.stdin })) {
      const [key, value] = line.split(":");
      const outcome = await producer.send({ topic, messages: [{ key, value }] }).then(
        ([sent]) => `stored ${sent.baseOffset}`,
        (error) => `failed ${error.message}`,
      );
      console.log(`${key} ${outcome}`);
    }
    return;
  }
  if (action === "produce") {
    const producer = kafka.producer({ idempotent: true });
    const compression = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP }[argument];
    const admin = kafka.admin();
    await admin.connect();
    const { topics } = await admin.fetchTopicMetadata();
    await admin.disconnect();
    await producer.connect();
    const partitions = topics.find((it) => it.name === topic)?.partitions.length ?? 1;
    await produce(partitions, (messages) => producer.send({ topic, messages, compression }));
    await producer.disconnect();
    return;
  }
  const consumer = kafka.consumer({ groupId: argument, maxWaitTimeInMs: 500, ...session });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  if (action === "copy") {
    const producer = kafka.producer({ transactionalId: argument, idempotent: true, maxInFlightRequests: 1 });
    await producer.connect();
    // Only the first transaction ends that of an earlier instance, whose offsets this one must not overtake.
    await (await producer.transaction()).abort();
    const eachMessage = ({ partition, message }) => {
      const topics = [{ topic, partitions: [{ partition, offset: String(Number(message.offset) + 1) }] }];
      return copy(
        message,
        () => producer.transaction(),
        (transaction, it) => transaction.send({ topic: it.topic, messages: [it] }),
        (transaction) => transaction.sendOffsets({ consumerGroupId: argument, topics }),
      ).catch((error) => {
        // The library would deliver the message again, also if its transaction has committed.
        console.error(error);
        process.exit(1);
      });
    };
    await consumer.run({ autoCommit: false, eachMessage });
  } else {
    await consumer.run({ eachMessage: async ({ partition, message }) => print(partition, message) });
  }
  await endOfInput();
  await consumer.disconnect();
}

async function platformatic() {
  const { Consumer, Producer, stringDeserializers, stringSerializers } = await import("@platformatic/kafka");
  const settings = {
    clientId: library,
    bootstrapBrokers: brokers,
    ...(tls && { tls }),
    ...(mechanism && { sasl: { mechanism, username, password } }),
  };
  if (action === "produce") {
    const producer = new Producer({
      ...settings,
      serializers: stringSerializers,
      idempotent: true,
      autocreateTopics: true,
      compression: argument,
    });
    const { topics } = await producer.metadata({ topics: [topic], autocreateTopics: true });
    await produce(topics.get(topic).partitionsCount, (messages) => producer.send({ messages }));
    await producer.close();
    return;
  }
  const consumer = new Consumer({ ...settings, ...session, groupId: argument, deserializers: stringDeserializers });
  const reading = { topics: [topic], mode: "committed", fallbackMode: "earliest", maxWaitTime: 500 };
  if (action === "copy") {
    const transactional = { serializers: stringSerializers, idempotent: true, transactionalId: argument };
    const producer = new Producer({ ...settings, ...transactional });
    await (await producer.beginTransaction()).cancel();
    const copied = new Map();
    for await (const message of await consumer.consume({ ...reading, autocommit: false })) {
      // The library can fetch an offset twice, when a partition's leader changes or the consumer joins again.
      if (message.offset <= (copied.get(message.partition) ?? -1n)) {
        continue;
      }
      copied.set(message.partition, message.offset);
      await copy(
        message,
        () => producer.beginTransaction(),
        (transaction, it) => transaction.send({ messages: [it] }),
        (transaction) => transaction.addConsumer(consumer).then(() => transaction.addOffset(message)),
      );
    }
    return;
  }
  let stream;
  async function consume() {
    stream = await consumer.consume(reading);
    stream.on("data", (message) => print(message.partition, message));
    // If a node's partitions get different leaders, the library asks that node again and ends the stream.
    // The last error depends on whether that node runs, and is still listed.
    stream.on("error", async (error) => {
      const last = error.message.startsWith("fetch failed") ? error.errors.at(-1) : undefined;
      const isDead = last?.message.startsWith("Cannot find broker") || last?.cause?.code === "ECONNREFUSED";
      if (!isDead && !last?.errors?.some((it) => it.apiId === "NOT_LEADER_OR_FOLLOWER")) {
        throw error;
      }
      console.error(`consuming again after: ${last.message}`);
      await consume();
    });
  }
  await consume();
  await endOfInput();
  await stream.close();
  await consumer.close();
}

await { kafkajs, platformatic }[library]();
// After a consumer has restarted itself, kafkajs can leave a connection or a timer behind.
process.stdout.write("", () => process.exit(0));
