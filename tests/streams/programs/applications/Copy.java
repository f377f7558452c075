import java.io.FileReader;
import java.util.HashMap;
import java.util.Properties;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.kafka.transaction.KafkaTransactionManager;

/** Copy SETTINGS TOPIC ID: a transactional listener of Spring copies each message to `TOPIC-copy`. Its first call fails. */
public class Copy {
    static boolean hasFailed;

    public static void main(String[] words) throws Exception {
        var file = new Properties();
        file.load(new FileReader(words[0]));
        var settings = new HashMap<String, Object>();
        file.forEach((name, value) -> settings.put((String) name, value));
        var producers = new DefaultKafkaProducerFactory<>(settings, new StringSerializer(), new StringSerializer());
        producers.setTransactionIdPrefix(words[2]);
        var template = new KafkaTemplate<>(producers);
        // Ends the transaction of an earlier instance, whose offsets the consumer would wait a minute for.
        template.executeInTransaction(it -> null);
        var listening = new ContainerProperties(words[1]);
        listening.setGroupId(words[2]);
        listening.setKafkaAwareTransactionManager(new KafkaTransactionManager<>(producers));
        listening.setMessageListener((MessageListener<String, String>) it -> {
            template.send(words[1] + "-copy", it.key(), it.value()).join();
            if (!hasFailed) {
                hasFailed = true;
                throw new IllegalStateException("the first call fails");
            }
        });
        var consumers = new DefaultKafkaConsumerFactory<>(settings, new StringDeserializer(), new StringDeserializer());
        new KafkaMessageListenerContainer<>(consumers, listening).start();
    }
}
