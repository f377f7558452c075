import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BiConsumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Produces, consumes or copies with Kafka's own client. `../clients.py` describes the command line. */
public class Work {
    static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in, UTF_8));

    public static void main(String[] words) throws Exception {
        var settings = connection(words[1]);
        switch (words[0]) {
            case "produce" -> produce(settings, words[2], words[3]);
            case "report" -> report(settings, words[2]);
            case "consume" -> consume(settings, words[2], words[3], (consumer, it) ->
                System.out.println(it.partition() + " " + it.offset() + " " + it.key() + ":" + it.value()));
            case "copy" -> copy(settings, words[2], words[3]);
            case "transact" -> transact(settings, words[2], Integer.parseInt(words[3]));
            default -> throw new IllegalArgumentException(words[0]);
        }
    }

    static Map<String, Object> connection(String brokers) {
        String ca = System.getenv("KAFKA_CA"), mechanism = System.getenv("KAFKA_MECHANISM");
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", brokers));
        settings.put("security.protocol", (mechanism == null ? "" : "SASL_") + (ca == null ? "PLAINTEXT" : "SSL"));
        if (System.getenv("KAFKA_BACKOFF_MS") != null) {
            settings.put("reconnect.backoff.ms", System.getenv("KAFKA_BACKOFF_MS"));
        }
        if (ca != null) {
            settings.putAll(Map.of("ssl.truststore.type", "PEM", "ssl.truststore.location", ca));
        }
        if (mechanism != null) {
            String module = mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
            settings.put("sasl.mechanism", mechanism);
            settings.put("sasl.jaas.config", "org.apache.kafka.common.security.%s required username=\"%s\" password=\"%s\";"
                .formatted(module, System.getenv("KAFKA_USER"), System.getenv("KAFKA_PASSWORD")));
        }
        return settings;
    }

    /** The default producer is idempotent. */
    static void report(Map<String, Object> settings, String topic) throws Exception {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (String line; (line = INPUT.readLine()) != null;) {
                String[] parts = line.split(":", 2);
                producer.send(new ProducerRecord<>(topic, parts[0], parts[1]), (sent, error) ->
                    System.out.println(parts[0] + (error == null ? " stored " + sent.offset() : " failed " + error)));
            }
        }
    }

    static void produce(Map<String, Object> settings, String topic, String codec) throws Exception {
        settings.put("compression.type", codec);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (String line; (line = INPUT.readLine()) != null;) {
                String[] parts = line.split(":", 2);
                producer.send(new ProducerRecord<>(topic, parts[0], parts[1]), (sent, error) -> {
                    if (error != null) {
                        error.printStackTrace();
                        Runtime.getRuntime().halt(1);
                    }
                    System.out.println(parts[0]);
                });
            }
        }
    }

    static void consume(Map<String, Object> settings, String topic, String group,
            BiConsumer<KafkaConsumer<String, String>, ConsumerRecord<String, String>> process) {
        settings.putAll(Map.of("group.id", group, "auto.offset.reset", "earliest", "session.timeout.ms", 6000,
            "heartbeat.interval.ms", 1000));
        var reader = new Thread(() -> INPUT.lines().forEach(line -> {}));
        reader.setDaemon(true);
        reader.start();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (reader.isAlive()) {
                consumer.poll(Duration.ofMillis(100)).forEach(it -> process.accept(consumer, it));
            }
        }
    }

    static void copy(Map<String, Object> settings, String topic, String id) {
        var reading = new HashMap<>(settings);
        reading.putAll(Map.of("isolation.level", "read_committed", "enable.auto.commit", false));
        settings.put("transactional.id", id);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            consume(reading, topic, id, (consumer, it) -> {
                var next = Map.of(new TopicPartition(topic, it.partition()), new OffsetAndMetadata(it.offset() + 1));
                for (Runnable end : List.<Runnable>of(producer::abortTransaction, producer::commitTransaction)) {
                    producer.beginTransaction();
                    producer.send(new ProducerRecord<>(topic + "-copy", it.key(), it.value()));
                    producer.flush();
                    producer.sendOffsetsToTransaction(next, consumer.groupMetadata());
                    end.run();
                }
            });
        }
    }

    /** For a benchmark: so many producers commit a message to each of three partitions. Prints the commits so far for each line. */
    static void transact(Map<String, Object> settings, String topic, int producers) {
        var commits = new AtomicLong();
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        for (int number = 0; number < producers; number++) {
            settings.put("transactional.id", topic + "-" + number);
            var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
            producer.initTransactions();
            new Thread(() -> {
                for (;; commits.incrementAndGet()) {
                    producer.beginTransaction();
                    for (int partition = 0; partition < 3; partition++) {
                        producer.send(new ProducerRecord<>(topic, partition, null, "x".repeat(1024)));
                    }
                    producer.commitTransaction();
                }
            }).start();
        }
        INPUT.lines().forEach(line -> System.out.println(commits.get()));
        Runtime.getRuntime().halt(0);
    }
}
