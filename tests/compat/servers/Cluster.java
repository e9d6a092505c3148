// Runs the brokers of the `kafka-cluster` script: broker 1 in this JVM, and the others in child processes. Each line of
// the standard input is a command, and gets one line of output: `ok` and a result, or `error` and the cause.

import java.io.*;
import java.util.*;
import java.util.concurrent.*;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.*;

public class Cluster {
    static final Map<String, Process> children = new HashMap<>();
    static String address;
    static Admin admin;

    public static void main(String[] arguments) throws Exception {
        // The brokers' log goes to the standard output.
        PrintStream replies = System.out;
        System.setOut(System.err);

        int status = 0;
        try {
            address = arguments[0];
            startCluster();
            replies.println("ok " + address);

            var commands = new BufferedReader(new InputStreamReader(System.in));
            for (String line; (line = commands.readLine()) != null;) {
                replies.println(reply(line));
            }
        } catch (Throwable error) {
            error.printStackTrace();
            status = 1;
        }

        for (Process child : children.values()) {
            child.destroyForcibly().waitFor();
        }
        // The broker's threads would keep the process alive.
        Runtime.getRuntime().halt(status);
    }

    static void startCluster() throws Exception {
        for (int node = 1; node <= 3; node++) {
            StorageTool.execute(new String[] {"format", "--cluster-id", "AAAAAAAAAAAAAAAAAAAAZA", "--config", "broker" + node + ".properties",
                "--add-scram", "SCRAM-SHA-256=[name=monitor,password=secret]",
                "--add-scram", "SCRAM-SHA-512=[name=monitor,password=secret]"}, System.err);
        }
        startBroker("2");
        startBroker("3");
        new KafkaRaftServer(KafkaConfig.fromProps(Utils.loadProps("broker1.properties")), Time.SYSTEM).startup();

        admin = Admin.create(Map.of("bootstrap.servers", address));
        while (admin.describeCluster().nodes().get().size() < 3) {
            if (!children.values().stream().allMatch(Process::isAlive)) {
                throw new IllegalStateException("a broker has exited");
            }
            Thread.sleep(200);
        }
        run("create __consumer_offsets 1".split(" "));
    }

    static void startBroker(String node) throws IOException {
        var command = new ProcessBuilder("java", "-cp", System.getProperty("java.class.path"), "kafka.Kafka", "broker" + node + ".properties");
        command.redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(new File("cluster.log")));
        children.put(node, command.start());
    }

    static String reply(String line) {
        try {
            return "ok " + run(line.split(" "));
        } catch (Exception error) {
            return "error " + error.toString().replace('\n', ' ');
        }
    }

    static Object run(String[] words) throws Exception {
        String name = words[1];
        switch (words[0]) {
            // create TOPIC REPLICAS [SETTING=VALUE]...; `1:2,2:3` is one partition on brokers 1 and 2, and one on 2 and 3.
            case "create" -> {
                Map<Integer, List<Integer>> replicas = new HashMap<>();
                for (String partition : words[2].split(",")) {
                    replicas.put(replicas.size(), Arrays.stream(partition.split(":")).map(Integer::valueOf).toList());
                }
                admin.createTopics(List.of(new NewTopic(name, replicas).configs(settings(words, 3)))).all().get();
                while (!name.startsWith("__") && !hasLeaders(name)) {
                    Thread.sleep(100);
                }
            }
            // populate PREFIX TOPICS PARTITIONS GROUPS: creates the topics PREFIX-0, PREFIX-1 and so on.
            // Each group has the name of a topic, and offsets for it.
            case "populate" -> populate(name, Integer.parseInt(words[2]), Integer.parseInt(words[3]), Integer.parseInt(words[4]));
            // delete TOPIC
            case "delete" -> admin.deleteTopics(List.of(name)).all().get();
            // grow TOPIC PARTITIONS
            case "grow" -> admin.createPartitions(Map.of(name, NewPartitions.increaseTo(Integer.parseInt(words[2])))).all().get();
            // produce TOPIC PARTITION COUNT BYTES [SETTING=VALUE]...
            case "produce" -> produce(words);
            // delete-before TOPIC PARTITION OFFSET
            case "delete-before" -> admin.deleteRecords(Map.of(partition(words), RecordsToDelete.beforeOffset(Long.parseLong(words[3])))).all().get();
            // deny TOPIC, allow TOPIC: revokes or restores the permission to read.
            case "deny" -> admin.createAcls(List.of(rule(name, AclOperation.ALL, AclPermissionType.ALLOW), denial(name))).all().get();
            case "allow" -> admin.deleteAcls(List.of(denial(name).toFilter())).all().get();
            // count TOPIC: returns the number of messages that have been written.
            case "count" -> {
                return count(name);
            }
            // signal BROKER STOP|CONT|KILL|TERM
            case "signal" -> new ProcessBuilder("bash", "-c", "kill -" + words[2] + " " + children.get(name).pid()).start().waitFor();
            // restart BROKER, once it has exited.
            case "restart" -> {
                children.get(name).waitFor();
                startBroker(name);
            }
            default -> throw new IllegalArgumentException("unknown command");
        }
        return "";
    }

    static void populate(String prefix, int topics, int partitions, int groups) throws Exception {
        // A broker that creates thousands of logs at once misses its heartbeats.
        for (int first = 0; first < topics; first += 50) {
            List<NewTopic> batch = new ArrayList<>();
            for (int number = first; number < Math.min(first + 50, topics); number++) {
                batch.add(new NewTopic(prefix + "-" + number, partitions, (short) 1));
            }
            admin.createTopics(batch).all().get();

            for (NewTopic topic : batch) {
                while (!hasLeaders(topic.name())) {
                    Thread.sleep(100);
                }
            }
        }

        for (int number = 0; number < groups; number++) {
            Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
            for (int partition = 0; partition < partitions; partition++) {
                offsets.put(new TopicPartition(prefix + "-" + number, partition), new OffsetAndMetadata(0));
            }
            admin.alterConsumerGroupOffsets(prefix + "-" + number, offsets).all().get();
        }
    }

    // The messages consist of one repeated character. They share a batch if the settings allow it.
    static void produce(String[] words) throws Exception {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", address, "linger.ms", "30000", "acks", "all",
            "max.in.flight.requests.per.connection", "1", "enable.idempotence", "false", "max.request.size", "200000000",
            "buffer.memory", "200000000"));
        settings.putAll(settings(words, 5));

        String value = "x".repeat(Integer.parseInt(words[4]));
        List<Future<?>> results = new ArrayList<>();
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int index = 0; index < Integer.parseInt(words[3]); index++) {
                results.add(producer.send(new ProducerRecord<>(words[1], Integer.valueOf(words[2]), null, value)));
            }
        }
        for (Future<?> result : results) {
            result.get();
        }
    }

    static long count(String topic) throws Exception {
        Map<TopicPartition, OffsetSpec> query = new HashMap<>();
        for (var partition : admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions()) {
            query.put(new TopicPartition(topic, partition.partition()), OffsetSpec.latest());
        }
        return admin.listOffsets(query).all().get().values().stream().mapToLong(end -> end.offset()).sum();
    }

    static boolean hasLeaders(String topic) throws Exception {
        try {
            return count(topic) >= 0;
        } catch (ExecutionException error) {
            return false;
        }
    }

    static Map<String, String> settings(String[] words, int first) {
        Map<String, String> settings = new HashMap<>();
        for (String word : Arrays.copyOfRange(words, first, words.length)) {
            settings.put(word.split("=")[0], word.split("=")[1]);
        }
        return settings;
    }

    static TopicPartition partition(String[] words) {
        return new TopicPartition(words[1], Integer.parseInt(words[2]));
    }

    static AclBinding denial(String topic) {
        return rule(topic, AclOperation.READ, AclPermissionType.DENY);
    }

    static AclBinding rule(String topic, AclOperation operation, AclPermissionType permission) {
        var resource = new ResourcePattern(ResourceType.TOPIC, topic, PatternType.LITERAL);
        return new AclBinding(resource, new AccessControlEntry("User:*", "*", operation, permission));
    }
}
