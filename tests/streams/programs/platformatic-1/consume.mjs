// Consumes with a release of the library that can fetch only by topic ids. `../../clients.py` describes the command line.

import { once } from "node:events";
import { Consumer, stringDeserializers } from "@platformatic/kafka";

const [, addresses, topic, groupId] = process.argv.slice(2);
const consumer = new Consumer({
  clientId: "platformatic-1",
  bootstrapBrokers: addresses.split(","),
  groupId,
  deserializers: stringDeserializers,
});
const stream = await consumer.consume({ topics: [topic], mode: "committed", fallbackMode: "earliest", maxWaitTime: 500 });
stream.on("data", ({ partition, offset, key, value }) => console.log(`${partition} ${offset} ${key}:${value}`));
await once(process.stdin.resume(), "end");
await stream.close();
await consumer.close();
