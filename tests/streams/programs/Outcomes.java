import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Prints what Java's producer reports after a transaction has timed out, and for a batch with invalid records. Each
 * line has a name, a colon, and the outcomes of the steps. Committed transactions write that name to the topic `t`.
 */
public class Outcomes {
    interface Step {
        void run(KafkaProducer<String, String> producer) throws Exception;
    }

    static final int TIMEOUT_MS = 5_000;
    static String brokers;

    static KafkaProducer<String, String> producer(Map<String, Object> own) {
        var settings = new java.util.HashMap<>(own);
        settings.put("bootstrap.servers", brokers);
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    static void send(KafkaProducer<String, String> producer, int partition, String value) throws Exception {
        producer.send(new ProducerRecord<>("t", partition, null, value)).get();
    }

    static String outcome(KafkaProducer<String, String> producer, Step step) {
        try {
            step.run(producer);
            return "ok";
        } catch (Exception thrown) {
            return (thrown instanceof ExecutionException ? thrown.getCause() : thrown).getClass().getSimpleName();
        }
    }

    static KafkaProducer<String, String> begin(String name) throws Exception {
        var producer = producer(Map.of("transactional.id", name, "transaction.timeout.ms", TIMEOUT_MS));
        producer.initTransactions();
        producer.beginTransaction();
        send(producer, 0, "timed out");
        return producer;
    }

    static void afterTimeouts(Admin admin, ConsumerGroupMetadata group) throws Exception {
        var offsets = Map.of(new TopicPartition("t", 0), new OffsetAndMetadata(1));
        Map<String, Step> firstSteps = Map.of(
            "same-partition", producer -> send(producer, 0, "late"),
            "other-partition", producer -> send(producer, 1, "late"),
            "offsets", producer -> producer.sendOffsetsToTransaction(offsets, group),
            "commit", KafkaProducer::commitTransaction,
            "nothing", producer -> {},
            "replaced", producer -> begin("replaced").close());
        var producers = new java.util.TreeMap<String, KafkaProducer<String, String>>();
        for (String name : firstSteps.keySet()) {
            producers.put(name, begin(name));
        }
        for (String name : producers.keySet()) {
            while (state(admin, name) != TransactionState.COMPLETE_ABORT) {
                Thread.sleep(100);
            }
            var producer = producers.get(name);
            String first = outcome(producer, firstSteps.get(name));
            String abort = outcome(producer, KafkaProducer::abortTransaction);
            String next = outcome(producer, it -> {
                it.beginTransaction();
                send(it, 0, name);
                it.commitTransaction();
            });
            System.out.println(name + ": " + first + " " + abort + " " + next);
            producer.close(java.time.Duration.ZERO);
        }
    }

    static TransactionState state(Admin admin, String name) throws Exception {
        return admin.describeTransactions(List.of(name)).description(name).get().state();
    }

    /** Sends one batch, whose second record is invalid. */
    static void invalidRecord(String name, String key, Long timestamp) {
        try (var producer = producer(Map.of("linger.ms", 60_000))) {
            var sent = new ArrayList<Future<?>>();
            sent.add(producer.send(new ProducerRecord<>("compacted", "key", "first")));
            sent.add(producer.send(new ProducerRecord<>("compacted", 0, timestamp, key, "second")));
            sent.add(producer.send(new ProducerRecord<>("compacted", "key", "third")));
            producer.flush();
            var outcomes = sent.stream().map(result -> outcome(producer, it -> result.get()));
            System.out.println(name + ": " + String.join(" ", outcomes.toList()));
        }
    }

    public static void main(String[] arguments) throws Exception {
        brokers = arguments[0];
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "group.id", "g");
        try (var admin = Admin.create(settings);
             var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            var compacted = new NewTopic("compacted", 1, (short) 1).configs(Map.of("cleanup.policy", "compact"));
            admin.createTopics(List.of(new NewTopic("t", 2, (short) 1), compacted)).all().get();
            invalidRecord("no-key", null, null);
            invalidRecord("future", "key", Long.MAX_VALUE / 2);
            afterTimeouts(admin, consumer.groupMetadata());
        }
    }
}
