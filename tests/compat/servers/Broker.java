// Runs the broker of the `kafka` script and its clients in one JVM. Creates topics, an inactive consumer group, and an
// active group for each group protocol.

import java.io.File;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.*;

public class Broker {
    public static void main(String[] arguments) {
        try {
            run(arguments[0]);
        } catch (Throwable error) {
            // The broker's threads would keep the process alive.
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    static void run(String address) throws Exception {
        StorageTool.execute(new String[] {"format", "--cluster-id", "AAAAAAAAAAAAAAAAAAAAZA", "--config", "broker.properties",
            "--add-scram", "SCRAM-SHA-512=[name=monitor,password=secret]"}, System.out);
        new KafkaRaftServer(KafkaConfig.fromProps(Utils.loadProps("broker.properties")), Time.SYSTEM).startup();

        Map<String, Object> settings = Map.of("bootstrap.servers", address, "enable.idempotence", false);
        var admin = Admin.create(settings);
        admin.createTopics(List.of(new NewTopic("orders", 3, (short) 1), new NewTopic("empty", 1, (short) 1))).all().get();
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        for (int order = 0; order < 20; order++) {
            producer.send(new ProducerRecord<>("orders", order % 3, null, "tea")).get();
        }
        TopicPartition first = new TopicPartition("orders", 0), second = new TopicPartition("orders", 1);
        admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(2))).all().get();
        for (String protocol : List.of("classic", "consumer")) {
            Map<String, Object> group = Map.of("bootstrap.servers", address, "group.id", protocol, "group.protocol", protocol,
                "enable.auto.commit", false, "max.poll.interval.ms", 3_600_000);
            var consumer = new KafkaConsumer<>(group, new StringDeserializer(), new StringDeserializer());
            consumer.subscribe(List.of("orders"));
            while (consumer.assignment().size() < 3) {
                consumer.poll(Duration.ofMillis(100));
            }
            // The consumer's background thread keeps it in the group.
            consumer.commitSync(Map.of(first, new OffsetAndMetadata(3), second, new OffsetAndMetadata(7)));
        }
        admin.alterConsumerGroupOffsets("inactive", Map.of(second, new OffsetAndMetadata(4))).all().get();
        new File("ready").createNewFile();
        Thread.sleep(Long.MAX_VALUE);
    }
}
