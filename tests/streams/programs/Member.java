import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Reports the partitions and messages of a group's member. `../owners.py` describes the command line. */
public class Member implements ConsumerRebalanceListener {
    public static void main(String[] words) {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", words[1], "group.id", words[3],
            "group.protocol", System.getenv("KAFKA_GROUP_PROTOCOL"), "auto.offset.reset", "earliest"));
        for (var word : System.getenv("KAFKA_SETTINGS").split(" ")) {
            if (!word.isEmpty()) {
                settings.put(word.split("=")[0], word.split("=")[1]);
            }
        }
        var reader = new Thread(() -> Work.INPUT.lines().forEach(line -> {}));
        reader.setDaemon(true);
        reader.start();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            if (words[2].startsWith("^")) {
                consumer.subscribe(new SubscriptionPattern(words[2]), new Member());
            } else {
                consumer.subscribe(List.of(words[2]), new Member());
            }
            while (reader.isAlive()) {
                consumer.poll(Duration.ofMillis(100)).forEach(it -> report("read", it.topic(), it.partition(), it.key()));
            }
        }
    }

    static void report(String event, String topic, int partition, String key) {
        System.out.print(System.getenv("KAFKA_MEMBER") + " " + event + " " + topic + " " + partition + " " + key + "\n");
    }

    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        partitions.forEach(it -> report("assigned", it.topic(), it.partition(), "-"));
    }

    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        partitions.forEach(it -> report("revoked", it.topic(), it.partition(), "-"));
    }

    public void onPartitionsLost(Collection<TopicPartition> partitions) {
        partitions.forEach(it -> report("lost", it.topic(), it.partition(), "-"));
    }
}
