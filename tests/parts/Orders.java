// Populates the broker given as the first argument with two topics, one inactive consumer group and one active group.
// Produces more records once a file named `more` exists.

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

public class Orders {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "group.id", "packing",
            "enable.auto.commit", false, "enable.idempotence", false);
        var admin = Admin.create(settings);
        admin.createTopics(List.of(new NewTopic("orders", 3, (short) 1), new NewTopic("empty", 1, (short) 1))).all().get();
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        for (int order = 0; order < 20; order++) {
            producer.send(new ProducerRecord<>("orders", order % 3, null, "tea")).get();
        }
        TopicPartition first = new TopicPartition("orders", 0), second = new TopicPartition("orders", 1);
        admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(2))).all().get();
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("orders"));
        while (consumer.assignment().isEmpty()) {
            consumer.poll(Duration.ofMillis(100));
        }
        consumer.commitSync(Map.of(first, new OffsetAndMetadata(3), second, new OffsetAndMetadata(7)));
        admin.alterConsumerGroupOffsets("billing", Map.of(second, new OffsetAndMetadata(4))).all().get();
        System.out.println("filled");
        while (!new java.io.File("more").exists()) {
            consumer.poll(Duration.ofMillis(100));
        }
        for (int partition = 0; partition < 3; partition++) {
            producer.send(new ProducerRecord<>("orders", partition, null, "coffee")).get();
        }
        System.out.println("grown");
        while (true) {
            consumer.poll(Duration.ofSeconds(1));
        }
    }
}
