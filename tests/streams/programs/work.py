"""Produces, consumes or copies with one of three libraries. `../clients.py` describes the command line."""

import asyncio
import functools
import os
import ssl
import sys
import threading
from collections.abc import Iterator
from contextlib import nullcontext
from typing import Any, NoReturn

LIBRARY, ACTION, BROKERS, TOPIC, ARGUMENT = sys.argv[1:]
CA, MECHANISM, USER, PASSWORD = (os.environ.get(f"KAFKA_{it}") for it in ("CA", "MECHANISM", "USER", "PASSWORD"))
PROTOCOL = ("SASL_" if MECHANISM else "") + ("SSL" if CA else "PLAINTEXT")
SESSION_MS, HEARTBEAT_MS = 6000, 1000
COPIES, COPY = ACTION == "copy", f"{TOPIC}-copy"


def say(line: str) -> None:
    os.write(1, f"{line}\n".encode())


def fail(error: object) -> NoReturn:
    print(f"failed: {error!r}", file=sys.stderr, flush=True)
    os._exit(1)


def report(key: bytes, offset: int | None, error: object = None) -> None:
    say(f"{key.decode()} failed {error!r}" if error else f"{key.decode()} stored {offset}")


def messages() -> Iterator[list[bytes]]:
    return (line.rstrip(b"\n").split(b":", 1) for line in sys.stdin.buffer)


def end_of_input() -> threading.Event:
    ended = threading.Event()

    def wait() -> None:
        sys.stdin.read()
        ended.set()

    threading.Thread(target=wait, daemon=True).start()
    return ended


def confluent() -> None:
    from confluent_kafka import Consumer, Producer, TopicPartition

    given = {"bootstrap.servers": BROKERS, "security.protocol": PROTOCOL, "ssl.ca.location": CA,
             "sasl.mechanism": MECHANISM, "sasl.username": USER, "sasl.password": PASSWORD}
    settings = {name: value for name, value in given.items() if value}
    if ACTION == "report":
        producer = Producer(settings | ({"enable.idempotence": "true"} if ARGUMENT == "idempotent" else {}))

        def poll() -> None:
            while True:
                producer.poll(0.1)

        threading.Thread(target=poll, daemon=True).start()
        for key, value in messages():
            producer.produce(TOPIC, value, key, on_delivery=lambda error, it: report(it.key(), it.offset(), error))
        return
    if ACTION == "produce":
        producer = Producer({**settings, "enable.idempotence": True, "compression.type": ARGUMENT})
        for key, value in messages():
            producer.produce(TOPIC, value, key,
                             on_delivery=lambda error, sent: fail(error) if error else say(sent.key().decode()))
            producer.poll(0)
        producer.flush()
        return
    consumer = Consumer({**settings, "group.id": ARGUMENT, "auto.offset.reset": "earliest",
                         "session.timeout.ms": SESSION_MS, "heartbeat.interval.ms": HEARTBEAT_MS,
                         "enable.auto.commit": not COPIES})
    if COPIES:
        producer = Producer({**settings, "transactional.id": ARGUMENT})
        producer.init_transactions()
    consumer.subscribe([TOPIC])
    ended = end_of_input()
    while not ended.is_set():
        if (it := consumer.poll(0.1)) is not None:
            if it.error():
                fail(it.error())
            for end in (producer.abort_transaction, producer.commit_transaction) if COPIES else ():
                producer.begin_transaction()
                producer.produce(COPY, it.value(), it.key())
                producer.flush()
                producer.send_offsets_to_transaction([TopicPartition(TOPIC, it.partition(), it.offset() + 1)],
                                                     consumer.consumer_group_metadata())
                end()
            say(f"{it.partition()} {it.offset()} {it.key().decode()}:{it.value().decode()}")
    consumer.close()


def python_settings(produces: bool = False) -> dict[str, Any]:
    """kafka-python and aiokafka use the same names."""
    given: dict[str, Any] = {
        "bootstrap_servers": BROKERS.split(","), "security_protocol": PROTOCOL, "sasl_mechanism": MECHANISM,
        "sasl_plain_username": USER, "sasl_plain_password": PASSWORD,
        "ssl_context": CA and ssl.create_default_context(cafile=CA)}
    if produces and COPIES:
        given |= {"transactional_id": ARGUMENT}
    elif ACTION == "report":
        given |= {"enable_idempotence": ARGUMENT == "idempotent" or None}
    elif produces:
        given |= {"enable_idempotence": True, "compression_type": None if ARGUMENT == "none" else ARGUMENT}
    else:
        given |= {"group_id": ARGUMENT, "auto_offset_reset": "earliest", "session_timeout_ms": SESSION_MS,
                  "heartbeat_interval_ms": HEARTBEAT_MS, "enable_auto_commit": not COPIES,
                  "isolation_level": "read_committed" if COPIES else None}
    return {name: value for name, value in given.items() if value is not None}


def printed(polled: dict[Any, list[Any]]) -> list[tuple[Any, Any]]:
    """Returns the records to copy, each with its partition."""
    found = [(partition, it) for partition, records in polled.items() for it in records]
    for _, it in found:
        say(f"{it.partition} {it.offset} {it.key.decode()}:{it.value.decode()}")
    return found if COPIES else []


def kafka_python() -> None:
    from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata

    if ACTION == "report":
        producer = KafkaProducer(**python_settings())
        for key, value in messages():
            sent = producer.send(TOPIC, value, key)
            sent.add_callback(lambda it, key=key: report(key, it.offset))
            sent.add_errback(lambda error, key=key: report(key, None, error))
        return
    if ACTION == "produce":
        producer = KafkaProducer(**python_settings(produces=True))
        for key, value in messages():
            producer.send(TOPIC, value, key).add_callback(lambda _, key=key: say(key.decode())).add_errback(fail)
        producer.flush()
        producer.close()
        return
    consumer, ended = KafkaConsumer(TOPIC, **python_settings()), end_of_input()
    # On a busy machine, this spares a second join, whose assignment the library drops if `poll` times out.
    consumer.partitions_for_topic(TOPIC)
    if COPIES:
        producer = KafkaProducer(**python_settings(produces=True))
        producer.init_transactions()
    while not ended.is_set():
        for partition, it in printed(consumer.poll(100)):
            for end in (producer.abort_transaction, producer.commit_transaction):
                producer.begin_transaction()
                producer.send(COPY, it.value, it.key).get()
                producer.send_offsets_to_transaction({partition: OffsetAndMetadata(it.offset + 1, "", -1)},
                                                     consumer.group_metadata())
                end()
    consumer.close()


async def aiokafka() -> None:
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

    if ACTION in ("consume", "copy"):
        async with (AIOKafkaProducer(**python_settings(produces=True)) if COPIES else nullcontext() as producer,
                    AIOKafkaConsumer(TOPIC, **python_settings()) as consumer):
            ended = end_of_input()
            while not ended.is_set():
                for partition, it in printed(await consumer.getmany(timeout_ms=100)):
                    assert producer, "it copies"
                    for end in (producer.abort_transaction, producer.commit_transaction):
                        await producer.begin_transaction()
                        await producer.send_and_wait(COPY, it.value, it.key)
                        await producer.send_offsets_to_transaction({partition: it.offset + 1}, ARGUMENT)
                        await end()
        return
    lines = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async with AIOKafkaProducer(**python_settings(produces=True)) as producer:
        async for line in lines:
            key, value = line.rstrip(b"\n").split(b":", 1)
            sent = await producer.send(TOPIC, value, key)
            sent.add_done_callback(functools.partial(announce, key))


def announce(key: bytes, sent: "asyncio.Future[Any]") -> None:
    error = sent.exception()
    if ACTION == "report":
        report(key, None if error else sent.result().offset, error)
    elif error:
        fail(error)
    else:
        say(key.decode())


if LIBRARY == "aiokafka":
    asyncio.run(aiokafka())
else:
    {"confluent-kafka": confluent, "kafka-python": kafka_python}[LIBRARY]()
