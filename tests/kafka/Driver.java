// Runs Kafka's own clients and tools for the tests, in one JVM because each start takes seconds.
//
// Each line of standard input is a command, as a JSON array of strings. Each gets one line of
// standard output: {"output": TEXT} or {"error": TEXT}. Logs go to standard error.

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.*;
import java.lang.reflect.InvocationTargetException;
import java.nio.file.*;
import java.time.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import java.util.stream.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.internals.Exit;

public class Driver {
    /** Only guards against hangs. */
    static final Duration TIMEOUT = Duration.ofSeconds(120);
    static final Duration POLL = Duration.ofMillis(100);
    static final ObjectMapper JSON = new ObjectMapper();

    static String brokers;
    /** Apply to every client, but not to the tools. */
    static final Map<String, String> clientConfigs = new HashMap<>();
    static Admin admin;
    static Load load;
    static final Map<String, Load> loads = new HashMap<>();
    static Writers writers = new Writers();
    static LeaderAcks leaderAcks;

    public static void main(String[] arguments) throws IOException {
        // Keeps log lines out of the captured output of tools.
        System.setProperty("org.slf4j.simpleLogger.cacheOutputStream", "true");
        org.slf4j.LoggerFactory.getLogger(Driver.class);
        PrintStream responses = System.out;
        System.setOut(System.err);
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = commands.readLine()) != null; ) {
            Map<String, String> response;
            try {
                response = Map.of("output", run(JSON.readValue(line, String[].class)));
            } catch (Exception | AssertionError error) {
                response = Map.of("error", describe(error));
            }
            responses.println(JSON.writeValueAsString(response));
        }
        Runtime.getRuntime().halt(0);
    }

    /** Returns the causes of an error, and the lines of this file that it came through. */
    static String describe(Throwable error) {
        StringBuilder text = new StringBuilder();
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            text.append(cause).append('\n');
        }
        Arrays.stream(error.getStackTrace())
            .filter(frame -> "Driver.java".equals(frame.getFileName()))
            .forEach(frame -> text.append("  at ").append(frame).append('\n'));
        return text.toString();
    }

    static String run(String[] words) throws Exception {
        switch (words[0]) {
            case "connect" -> admin = Admin.create(client("bootstrap.servers", brokers = words[1]));
            case "client-config" -> clientConfigs.put(words[1], words[2]);
            case "tool" -> { return tool(words[1]); }
            case "produce" -> Clients.produce(words[1], words[2]);
            case "burst" ->
                Clients.burst(words[1], Integer.parseInt(words[2]), Integer.parseInt(words[3]));
            case "produce-as" ->
                Clients.produceAs(words[1], words[2], words[3], words[4], words[5], false);
            case "produce-with-token" ->
                Clients.produceAs(words[1], words[2], words[3], words[4], words[5], true);
            case "consume" -> { return Clients.consume(words[1], words[2]); }
            case "consume-in-group" -> { return Clients.consumeInGroup(words[1], words[2]); }
            case "resume-group" -> Clients.resumeGroup(words[1], Integer.parseInt(words[2]));
            case "consume-shared" -> { return Clients.consumeShared(words[1]); }
            case "transactions" -> Clients.transactions(words[1]);
            case "transaction-start" -> Transactions.start(words[1], words[2]);
            case "transaction-open" -> Transactions.open(words[1], words[2]);
            case "transaction-commit" -> Transactions.producer.commitTransaction();
            case "transaction-wait" -> { return Transactions.poll(Integer.parseInt(words[1])); }
            case "transaction-finish" ->
                Transactions.last.get(TIMEOUT.toSeconds(), TimeUnit.SECONDS);
            case "admin-topics" -> Tools.topics();
            case "admin-configs" -> Tools.configs(words[1]);
            case "admin-reassignments" -> Tools.reassignments(words[1], words[2]);
            case "admin-features" -> Tools.features(words[1]);
            case "reassign" -> Tools.reassign(throughBroker(), words[1], words[2]);
            case "migration-change" -> Migration.change(Integer.parseInt(words[1]));
            case "migration-state" -> { return Migration.state(); }
            case "migration-login" -> Migration.login(words[1]);
            case "start-reassignment" -> Tools.startReassignment(admin, words[1], words[2]);
            case "load-start" -> loads.put(words[1],
                load = new Load(words[1], Arrays.copyOfRange(words, 2, words.length)));
            case "load-select" -> load = loads.get(words[1]);
            case "load-fill" -> load.fill(Integer.parseInt(words[1]), Integer.parseInt(words[2]));
            case "load-progress" -> load.awaitProgress();
            case "load-stall" -> { return load.takeStall(); }
            case "load-verify" -> { return load.verify(); }
            case "load-finish" -> { return load.finish(); }
            case "leader-acks-start" ->
                leaderAcks = new LeaderAcks(words[1], Integer.parseInt(words[2]));
            case "leader-acks-finish" -> { return leaderAcks.finish(); }
            case "writers-start" ->
                writers.start(words[1], Integer.parseInt(words[2]), Integer.parseInt(words[3]));
            case "writers-counts" -> { return JSON.writeValueAsString(writers.acknowledged); }
            case "writers-stop" -> {
                writers.stop();
                writers = new Writers();
            }
            default -> throw new IllegalArgumentException("unknown command " + words[0]);
        }
        return "";
    }

    static String throughBroker() {
        return "--bootstrap-server " + brokers;
    }

    /** Returns the configuration of a client, with additional keys and values. */
    static Map<String, Object> client(String... pairs) {
        Map<String, Object> config = new HashMap<>(clientConfigs);
        config.put("bootstrap.servers", brokers);
        config.put("default.api.timeout.ms", String.valueOf(TIMEOUT.toMillis()));
        config.put("metadata.max.age.ms", "2000");
        config.put("key.serializer", StringSerializer.class);
        config.put("value.serializer", StringSerializer.class);
        config.put("key.deserializer", StringDeserializer.class);
        config.put("value.deserializer", StringDeserializer.class);
        for (int i = 0; i < pairs.length; i += 2) {
            config.put(pairs[i], pairs[i + 1]);
        }
        return config;
    }

    /** Unwinds a tool that wants to end the process. */
    static class Exited extends Error {}

    /** Runs a command line such as "TopicCommand --list", and returns what the tool printed. */
    static String tool(String line) throws Exception {
        String[] words = line.split(" ");
        Class<?> tool = Class.forName("org.apache.kafka.tools." + words[0]);
        List<Integer> statuses = new ArrayList<>();
        ByteArrayOutputStream printed = new ByteArrayOutputStream();
        PrintStream capture = new PrintStream(printed, true);
        // Some tools catch `Exited`, print it and exit again. Only the first exit counts.
        Exit.setExitProcedure((status, message) -> {
            statuses.add(status);
            capture.close();
            throw new Exited();
        });
        PrintStream log = System.err;
        System.setOut(capture);
        System.setErr(capture);
        try {
            Object arguments = Arrays.copyOfRange(words, 1, words.length);
            tool.getMethod("main", String[].class).invoke(null, arguments);
        } catch (InvocationTargetException error) {
            if (!(error.getCause() instanceof Exited)) throw error;
        } finally {
            System.setOut(log);
            System.setErr(log);
        }
        check(statuses.isEmpty() || statuses.get(0) == 0, line + " failed:\n" + printed);
        return printed.toString();
    }

    static void check(boolean condition, String problem) {
        if (!condition) throw new AssertionError(problem);
    }

    static void checkEqual(Object found, Object expected) {
        check(expected.equals(found), "expected " + expected + ", found " + found);
    }

    static void checkFails(KafkaFuture<?> result, Class<? extends ApiException> expected)
            throws InterruptedException {
        try {
            result.get();
            throw new AssertionError("expected " + expected.getSimpleName());
        } catch (ExecutionException error) {
            check(expected.isInstance(error.getCause()), "expected " + expected + ": " + error);
        }
    }

    /** Polls until the probe returns the expected value. Brokers see a change with a delay. */
    static void await(String what, Object expected, Callable<Object> probe) throws Exception {
        Instant deadline = Instant.now().plus(TIMEOUT);
        while (true) {
            Object found;
            try {
                found = probe.call();
            } catch (ExecutionException error) {
                if (!(error.getCause() instanceof RetriableException)) throw error;
                found = error.getCause();
            }
            if (Objects.equals(found, expected)) return;
            check(Instant.now().isBefore(deadline),
                "timed out waiting for " + what + " to be " + expected + ", found " + found);
            Thread.sleep(20);
        }
    }

    static List<TopicPartitionInfo> partitions(String topic) throws Exception {
        return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions();
    }

    /** Producers and consumers. Lists of values are passed as one string, separated by spaces. */
    static class Clients {
        static void produce(String topic, String values) throws Exception {
            try (var producer = new KafkaProducer<String, String>(
                    client("acks", "all", "enable.idempotence", "true"))) {
                Stream<String> all = Arrays.stream(values.split(" "));
                var sent = all.map(it -> producer.send(new ProducerRecord<>(topic, it, it)));
                for (var result : sent.toList()) result.get();
            }
        }

        /** Writes records of 1 kB at full speed. Each has the number of its key as its value. */
        static void burst(String topic, int records, int keys) throws Exception {
            String padding = "x".repeat(1000);
            var failure = new AtomicReference<Exception>();
            try (var producer = new KafkaProducer<String, String>(
                    client("acks", "all", "batch.size", "262144"))) {
                for (int number = 0; number < records; number++) {
                    String value = String.valueOf(number % keys);
                    producer.send(new ProducerRecord<>(topic, value + padding, value),
                        (written, error) -> failure.compareAndSet(null, error));
                }
            }
            if (failure.get() != null) throw failure.get();
        }

        /** Logs in with SCRAM, and produces the value "sent". */
        static void produceAs(String address, String mechanism, String user, String password,
                String topic, boolean isToken) throws Exception {
            String login = "org.apache.kafka.common.security.scram.ScramLoginModule required "
                + "username=\"" + user + "\" password=\"" + password + "\" "
                + "tokenauth=\"" + isToken + "\";";
            try (var producer = new KafkaProducer<String, String>(client(
                    "bootstrap.servers", address, "security.protocol", "SASL_PLAINTEXT",
                    "sasl.mechanism", mechanism, "sasl.jaas.config", login))) {
                producer.send(new ProducerRecord<>(topic, "sent", "sent")).get();
            }
        }

        /** Returns all records of a topic, without joining a group. */
        static List<ConsumerRecord<String, String>> read(String topic, String isolation)
                throws Exception {
            try (var consumer = assigned(topic, isolation)) {
                List<ConsumerRecord<String, String>> records = new ArrayList<>();
                var ends = consumer.endOffsets(consumer.assignment()).entrySet();
                await("the end of " + topic, true, () -> {
                    consumer.poll(POLL).forEach(records::add);
                    return ends.stream().allMatch(
                        end -> consumer.position(end.getKey()) >= end.getValue());
                });
                return records;
            }
        }

        /** Returns a consumer at the start of a topic. It fails if a log is truncated under it. */
        static KafkaConsumer<String, String> assigned(String topic, String isolation)
                throws Exception {
            // Keys are only padding, which would fill the heap. Checksums still cover them.
            var consumer = new KafkaConsumer<String, String>(client(
                "isolation.level", isolation,
                "auto.offset.reset", "none",
                "allow.auto.create.topics", "false"),
                (name, key) -> null, new StringDeserializer());
            List<TopicPartition> all = new ArrayList<>();
            await("the partitions of " + topic, true, () -> all.addAll(partitions(topic).stream()
                .map(info -> new TopicPartition(topic, info.partition())).toList()));
            consumer.assign(all);
            all.forEach(partition -> consumer.seek(partition, 0));
            return consumer;
        }

        static String consume(String topic, String isolation) throws Exception {
            return values(read(topic, isolation));
        }

        static String values(List<ConsumerRecord<String, String>> records) {
            Stream<String> values = records.stream().map(ConsumerRecord::value);
            return values.sorted().collect(Collectors.joining(" "));
        }

        static String consumeInGroup(String topic, String protocol) throws Exception {
            int count = read(topic, "read_uncommitted").size();
            String group = topic + "-" + protocol;
            List<ConsumerRecord<String, String>> records = new ArrayList<>();
            try (var consumer = new KafkaConsumer<String, String>(client(
                    "group.id", group,
                    "group.protocol", protocol,
                    "auto.offset.reset", "earliest"))) {
                consumer.subscribe(List.of(topic));
                await("the records of group " + group, count, () -> {
                    consumer.poll(POLL).forEach(records::add);
                    return records.size();
                });
                consumer.commitSync();
            }
            var offsets = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata();
            checkEqual(offsets.get().values().stream().mapToLong(it -> it.offset()).sum(),
                (long) count);
            var described = admin.describeConsumerGroups(List.of(group)).all().get().get(group);
            checkEqual(described.type(), GroupType.parse(protocol));
            return values(records);
        }

        /** Checks that the classic group of a topic gets all records but those it has consumed. */
        static void resumeGroup(String topic, int consumed) throws Exception {
            int count = read(topic, "read_uncommitted").size() - consumed;
            List<ConsumerRecord<String, String>> records = new ArrayList<>();
            try (var consumer = new KafkaConsumer<String, String>(client(
                    "group.id", topic + "-classic",
                    "auto.offset.reset", "none"))) {
                consumer.subscribe(List.of(topic));
                var ends = consumer.endOffsets(consumer.partitionsFor(topic).stream()
                    .map(it -> new TopicPartition(topic, it.partition())).toList());
                await("the partitions that were read to their end", ends.size(), () -> {
                    consumer.poll(POLL).forEach(records::add);
                    return (int) consumer.assignment().stream()
                        .filter(it -> consumer.position(it) == ends.get(it)).count();
                });
            }
            checkEqual(records.size(), count);
        }

        static String consumeShared(String topic) throws Exception {
            int count = read(topic, "read_uncommitted").size();
            var group = new ConfigResource(ConfigResource.Type.GROUP, topic + "-shared");
            Tools.alter(admin, group, AlterConfigOp.OpType.SET, "share.auto.offset.reset",
                "earliest", "earliest");
            List<ConsumerRecord<String, String>> records = new ArrayList<>();
            try (var consumer = new KafkaShareConsumer<String, String>(
                    client("group.id", group.name()))) {
                consumer.subscribe(List.of(topic));
                await("the records of the share group", count, () -> {
                    consumer.poll(POLL).forEach(records::add);
                    return records.size();
                });
                consumer.commitSync().values().forEach(it -> checkEqual(it, Optional.empty()));
            }
            return values(records);
        }

        /** Commits a and b, aborts c, leaves d to a producer that is then fenced, and commits e. */
        static void transactions(String topic) throws Exception {
            Map<String, Object> config = client("transactional.id", topic);
            try (var first = new KafkaProducer<String, String>(config);
                    var second = new KafkaProducer<String, String>(config)) {
                first.initTransactions();
                begin(first, topic, "a", "b");
                first.commitTransaction();
                begin(first, topic, "c");
                first.abortTransaction();
                begin(first, topic, "d");
                second.initTransactions();
                try {
                    first.commitTransaction();
                    throw new AssertionError("a fenced producer committed its transaction");
                } catch (ProducerFencedException | InvalidProducerEpochException expected) {
                    begin(second, topic, "e");
                    second.commitTransaction();
                }
            }
            // The markers are written after the commit has returned.
            await("the committed records", "a b e", () -> consume(topic, "read_committed"));
            checkEqual(consume(topic, "read_uncommitted"), "a b c d e");
        }

        static void begin(KafkaProducer<String, String> producer, String topic, String... values)
                throws Exception {
            producer.beginTransaction();
            for (String value : values) {
                producer.send(new ProducerRecord<>(topic, value, value)).get();
            }
        }
    }

    /** One long-lived producer, whose transactions run in the background. */
    static class Transactions {
        static KafkaProducer<String, String> producer;
        static FutureTask<Void> last;

        static void connect(String topic) {
            if (producer == null) {
                producer = new KafkaProducer<>(client("transactional.id", topic));
                producer.initTransactions();
            }
        }

        /** Writes a record in a transaction that stays open. */
        static void open(String topic, String value) throws Exception {
            connect(topic);
            Clients.begin(producer, topic, value);
        }

        static void start(String topic, String value) {
            connect(topic);
            last = new FutureTask<>(() -> {
                Clients.begin(producer, topic, value);
                producer.commitTransaction();
                return null;
            });
            new Thread(last).start();
        }

        /** Fails if the last transaction fails within this time. */
        static String poll(int seconds) throws Exception {
            try {
                last.get(seconds, TimeUnit.SECONDS);
                return "committed";
            } catch (java.util.concurrent.TimeoutException expected) {
                return "waiting";
            }
        }
    }

    /**
     * Admin calls on a cluster with brokers 0 and 1. A `target` is "--bootstrap-server ADDRESSES"
     * or "--bootstrap-controller ADDRESSES". Results are always read back from a broker.
     */
    static class Tools {
        static Admin connect(String target) {
            String[] words = target.split(" ");
            return Admin.create(Map.of(words[0].substring(2).replace('-', '.') + "s", words[1]));
        }

        static KafkaFuture<Void> create(NewTopic topic) {
            return admin.createTopics(List.of(topic)).all();
        }

        static NewTopic topic(String name, int replicas) {
            return new NewTopic(name, 1, (short) replicas);
        }

        static void topics() throws Exception {
            tool("TopicCommand " + throughBroker() + " --create --topic tools");
            await("the default partitions", 1, () -> partitions("tools").size());
            admin.createPartitions(Map.of("tools", NewPartitions.increaseTo(2))).all().get();
            await("the partitions", 2, () -> partitions("tools").size());
            await("the new topic's presence", true, () -> listed("tools"));
            checkFails(admin.createPartitions(Map.of("tools", NewPartitions.increaseTo(1))).all(),
                InvalidPartitionsException.class);

            checkFails(create(topic("tools", 1)), TopicExistsException.class);
            checkFails(create(topic("wide", 50)), InvalidReplicationFactorException.class);
            checkFails(create(topic("a b", 1)), InvalidTopicException.class);
            checkFails(create(topic("__cluster_metadata", 1)), ApiException.class);
            for (var bad : List.of(Map.of("compression.type", "none"),
                    Map.of("segment.bytes", "14"), Map.of("no.such.config", "1"))) {
                checkFails(create(topic("bad", 1).configs(bad)),
                    InvalidConfigurationException.class);
            }

            NewTopic checked = topic("checked", 2).configs(Map.of("retention.ms", "3600000"));
            var validateOnly = new CreateTopicsOptions().validateOnly(true);
            admin.createTopics(List.of(checked), validateOnly).all().get();
            CreateTopicsResult created = admin.createTopics(List.of(checked));
            checkEqual(created.config("checked").get().get("retention.ms").value(), "3600000");
            checkEqual(created.replicationFactor("checked").get(), 2);
            var byId = TopicCollection.ofTopicIds(List.of(created.topicId("checked").get()));
            admin.deleteTopics(byId).all().get();
            checkFails(admin.deleteTopics(byId).all(), UnknownTopicIdException.class);
            admin.deleteTopics(List.of("tools")).all().get();
            await("the deleted topic's presence", false, () -> listed("tools"));
            checkFails(admin.deleteTopics(List.of("tools")).all(),
                UnknownTopicOrPartitionException.class);
        }

        static boolean listed(String topic) throws Exception {
            String printed = tool("TopicCommand " + throughBroker() + " --list");
            return printed.lines().anyMatch(topic::equals);
        }

        static String config(Admin client, ConfigResource resource, String key) throws Exception {
            Config all = client.describeConfigs(List.of(resource)).all().get().get(resource);
            return all.get(key) == null ? null : all.get(key).value();
        }

        static KafkaFuture<Void> send(Admin client, ConfigResource resource,
                AlterConfigOp.OpType type, String key, String value) {
            var operation = new AlterConfigOp(new ConfigEntry(key, value), type);
            return client.incrementalAlterConfigs(Map.of(resource, List.of(operation))).all();
        }

        static void alter(Admin client, ConfigResource resource, AlterConfigOp.OpType type,
                String key, String value, String expected) throws Exception {
            send(client, resource, type, key, value).get();
            await(key + " of " + resource, expected, () -> config(admin, resource, key));
        }

        static void configs(String target) throws Exception {
            var set = AlterConfigOp.OpType.SET;
            var delete = AlterConfigOp.OpType.DELETE;
            String name = "configs-" + UUID.randomUUID();
            create(topic(name, 2)).get();
            var topic = new ConfigResource(ConfigResource.Type.TOPIC, name);
            var cluster = new ConfigResource(ConfigResource.Type.BROKER, "");
            var broker = new ConfigResource(ConfigResource.Type.BROKER, "1");
            try (Admin client = connect(target)) {
                String policy = "cleanup.policy";
                alter(client, topic, set, policy, "compact", "compact");
                alter(client, topic, AlterConfigOp.OpType.APPEND, policy, "delete",
                    "compact,delete");
                alter(client, topic, AlterConfigOp.OpType.SUBTRACT, policy, "delete", "compact");
                await("the described value", "compact", () -> config(client, topic, policy));
                alter(client, topic, delete, policy, null, "delete");
                checkFails(send(client, topic, set, "compression.type", "none"),
                    InvalidConfigurationException.class);

                alter(client, new ConfigResource(ConfigResource.Type.GROUP, name), set,
                    "consumer.session.timeout.ms", "50000", "50000");
                alter(client, new ConfigResource(ConfigResource.Type.CLIENT_METRICS, name), set,
                    "interval.ms", "60000", "60000");
                alter(client, cluster, set, "log.cleaner.backoff.ms", "20000", "20000");
                await("the inherited value", "20000",
                    () -> config(admin, broker, "log.cleaner.backoff.ms"));
                alter(client, cluster, delete, "log.cleaner.backoff.ms", null, null);
                // Clients send the configs of one broker to that broker.
                String prefixed = "listener.name.plaintext.max.connections";
                alter(admin, broker, set, prefixed, "500", "500");
                alter(admin, broker, delete, prefixed, null, null);
            }
            String command = "ConfigCommand " + target + " --topic " + name;
            tool(command + " --alter --add-config retention.ms=7200000");
            await("the tool's output", true,
                () -> tool(command + " --describe --all").contains("retention.ms=7200000"));
        }

        static String reassignTool(String target, String action, String topic, String replicas)
                throws Exception {
            Path plan = Files.writeString(Files.createTempFile(Path.of("."), "plan", ".json"), """
                {"version":1,"partitions":[{"topic":"%s","partition":0,"replicas":[%s]}]}
                """.formatted(topic, replicas));
            return tool("reassign.ReassignPartitionsCommand " + target + " " + action
                + " --reassignment-json-file " + plan);
        }

        /** Moves partition 0 to replicas such as "1,2", and waits until that has completed. */
        static void reassign(String target, String topic, String replicas) throws Exception {
            // Kafka's tool cannot start a reassignment with "--bootstrap-controller".
            if (target.equals(throughBroker())) {
                reassignTool(target, "--execute", topic, replicas);
            } else {
                try (Admin client = connect(target)) {
                    startReassignment(client, topic, replicas);
                }
            }
            await("the reassignment's completion", true,
                () -> reassignTool(throughBroker(), "--verify --preserve-throttles", topic,
                    replicas).contains("is completed"));
        }

        static void startReassignment(Admin client, String topic, String replicas)
                throws Exception {
            var ids = Arrays.stream(replicas.split(",")).map(Integer::valueOf).toList();
            var target = Optional.of(new NewPartitionReassignment(ids));
            client.alterPartitionReassignments(Map.of(new TopicPartition(topic, 0), target))
                .all().get();
        }

        /** `absent` is a registered broker that is not running. */
        static void reassignments(String target, String absent) throws Exception {
            String name = "moved-" + UUID.randomUUID();
            TopicPartition partition = new TopicPartition(name, 0);
            create(new NewTopic(name, Map.of(0, List.of(0)))).get();
            Clients.produce(name, "a b c");
            reassign(target, name, "1");
            checkEqual(Clients.consume(name, "read_uncommitted"), "a b c");

            try (Admin client = connect(target)) {
                startReassignment(client, name, "1," + absent);
                var listed = client.listPartitionReassignments().reassignments().get();
                checkEqual(listed.get(partition).addingReplicas(),
                    List.of(Integer.valueOf(absent)));
                String list = "reassign.ReassignPartitionsCommand " + target + " --list";
                check(tool(list).contains(name), "the tool does not list the reassignment");
                client.alterPartitionReassignments(Map.of(partition, Optional.empty())).all().get();
                check(!tool(list).contains(name), "the tool lists a cancelled reassignment");
                checkFails(client.alterPartitionReassignments(Map.of(partition, Optional.empty()))
                    .all(), NoReassignmentInProgressException.class);
            }

            reassign(target, name, "0,1");
            await("the size of the ISR", 2, () -> partitions(name).get(0).isr().size());
            tool("LeaderElectionCommand " + throughBroker()
                + " --election-type preferred --partition 0 --topic " + name);
            await("the leader", 0, () -> partitions(name).get(0).leader().id());
            var unclean = admin.electLeaders(ElectionType.UNCLEAN, Set.of(partition));
            checkEqual(unclean.partitions().get().get(partition).orElseThrow().getClass(),
                ElectionNotNeededException.class);
            checkEqual(Clients.consume(name, "read_uncommitted"), "a b c");
        }

        static int level(String feature) throws Exception {
            var all = admin.describeFeatures().featureMetadata().get().finalizedFeatures();
            return all.containsKey(feature) ? all.get(feature).maxVersionLevel() : 0;
        }

        /** Requires a Kafka 4.0 broker, which limits `metadata.version` to 25. */
        static void features(String target) throws Exception {
            String command = "FeatureCommand " + target;
            String described = tool(command + " describe");
            check(described.contains("FinalizedVersionLevel: 4.0-IV3"), described);
            tool(command + " disable --feature group.version");
            await("group.version", 0, () -> level("group.version"));
            tool(command + " upgrade --feature group.version=1");
            await("group.version", 1, () -> level("group.version"));
            try (Admin client = connect(target)) {
                var update = new FeatureUpdate((short) 27, FeatureUpdate.UpgradeType.UPGRADE);
                checkFails(client.updateFeatures(Map.of("metadata.version", update)).all(),
                    InvalidUpdateVersionException.class);
            }
            checkEqual(level("metadata.version"), 25);
        }
    }

    /** The metadata that must survive a change of controllers. The topic "kept" must exist. */
    static class Migration {
        static final List<ConfigResource> RESOURCES = List.of(
            new ConfigResource(ConfigResource.Type.TOPIC, "kept"),
            new ConfigResource(ConfigResource.Type.BROKER, ""),
            new ConfigResource(ConfigResource.Type.BROKER, "1"),
            new ConfigResource(ConfigResource.Type.GROUP, "readers"),
            new ConfigResource(ConfigResource.Type.CLIENT_METRICS, "metrics"));
        /** One config for each of the resources. */
        static final List<String> KEYS = List.of("segment.ms", "log.cleaner.backoff.ms",
            "max.connections", "consumer.session.timeout.ms", "interval.ms");

        static AclBinding acl(String user, String topic, PatternType pattern,
                AclPermissionType permission) {
            return new AclBinding(new ResourcePattern(ResourceType.TOPIC, topic, pattern),
                new AccessControlEntry("User:" + user, "*", AclOperation.READ, permission));
        }

        static AclBinding temporaryAcl(int round) {
            return acl("guest", "round-" + round, PatternType.PREFIXED, AclPermissionType.DENY);
        }

        /** Changes every kind of metadata, and deletes an ACL that the previous round created. */
        static void change(int round) throws Exception {
            String user = "user-" + round;
            admin.createAcls(List.of(temporaryAcl(round),
                acl(user, "kept", PatternType.LITERAL, AclPermissionType.ALLOW))).all().get();
            var deleted = admin.deleteAcls(List.of(temporaryAcl(round - 1).toFilter())).all().get();
            checkEqual(deleted.size(), Math.min(round, 1));
            await("the number of ACLs", round + 2,
                () -> admin.describeAcls(AclBindingFilter.ANY).values().get().size());

            var scram = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096 + round);
            admin.alterUserScramCredentials(
                List.of(new UserScramCredentialUpsertion(user, scram, "secret"))).all().get();
            var entity = new ClientQuotaEntity(Map.of(ClientQuotaEntity.USER, user));
            var quota = new ClientQuotaAlteration.Op("request_percentage", 90.5 + round);
            admin.alterClientQuotas(List.of(new ClientQuotaAlteration(entity, List.of(quota))))
                .all().get();
            String value = String.valueOf(50_000 + round);
            for (int i = 0; i < KEYS.size(); i++) {
                Tools.alter(admin, RESOURCES.get(i), AlterConfigOp.OpType.SET, KEYS.get(i), value,
                    value);
            }
        }

        /** Returns one sorted line for each item. Topics named "marker-..." are left out. */
        static String state() throws Exception {
            List<String> lines = new ArrayList<>();
            var cluster = admin.describeCluster();
            lines.add("cluster " + cluster.clusterId().get());
            cluster.nodes().get().forEach(node -> lines.add("broker " + node));
            admin.describeFeatures().featureMetadata().get().finalizedFeatures().forEach(
                (name, range) -> lines.add("feature " + name + "=" + range.maxVersionLevel()));
            // A static quorum becomes a dynamic one.
            lines.removeIf(line -> line.startsWith("feature kraft.version"));
            var names = admin.listTopics().names().get().stream()
                .filter(name -> !name.startsWith("marker-")).toList();
            admin.describeTopics(names).allTopicNames().get().forEach((name, topic) -> {
                lines.add("topic " + name + " " + topic.topicId());
                topic.partitions().forEach(it -> lines.add("partition " + name + " " + text(it)));
            });
            admin.listPartitionReassignments().reassignments().get().forEach((partition, it) ->
                lines.add("reassignment " + partition + " adding=" + it.addingReplicas()
                    + " removing=" + it.removingReplicas()));
            admin.describeConfigs(RESOURCES).all().get().forEach((resource, config) ->
                config.entries().stream().filter(it -> it.source().name().startsWith("DYNAMIC"))
                    .forEach(it -> lines.add("config " + resource.type() + " " + resource.name()
                        + " " + it.name() + "=" + it.value())));
            admin.describeAcls(AclBindingFilter.ANY).values().get()
                .forEach(acl -> lines.add("acl " + acl));
            admin.describeUserScramCredentials().all().get()
                .forEach((user, it) -> lines.add("credential " + user + it.credentialInfos()));
            admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get()
                .forEach((entity, values) -> lines.add("quota " + entity.entries() + values));
            return lines.stream().sorted().collect(Collectors.joining("\n"));
        }

        static String text(TopicPartitionInfo it) {
            int leader = it.leader() == null ? -1 : it.leader().id();
            return it.partition() + " leader=" + leader
                + " replicas=" + it.replicas().stream().map(Node::id).toList()
                + " isr=" + it.isr().stream().map(Node::id).sorted().toList()
                + " eligible=" + it.elr().stream().map(Node::id).sorted().toList();
        }

        /** The first user's password still works, and brokers and controller enforce its ACLs. */
        static void login(String address) throws Exception {
            try (Admin user = Admin.create(client("bootstrap.servers", address,
                    "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "SCRAM-SHA-256",
                    "sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule "
                        + "required username=\"user-0\" password=\"secret\";"))) {
                checkEqual(user.listTopics().names().get(), Set.of("kept"));
                checkFails(user.createTopics(List.of(Tools.topic("denied", 1))).all(),
                    TopicAuthorizationException.class);
            }
        }
    }

    /**
     * Writes "TOPIC-PARTITION:N" with `acks=all`, and retries each record until it is acknowledged.
     * Unlike `Load`, it carries on when a log loses records, so the caller decides what that means.
     */
    static class Writers {
        static final String PADDING = "x".repeat(8_000);

        /** The number of acknowledged records in each partition. */
        final Map<String, Integer> acknowledged = new ConcurrentHashMap<>();
        final ExecutorService threads = Executors.newCachedThreadPool();
        KafkaProducer<String, String> producer;

        /** The first `large` records of each partition are padded, and written at full speed. */
        void start(String topic, int partitions, int large) {
            if (producer == null) {
                producer = new KafkaProducer<>(client("acks", "all", "enable.idempotence", "false",
                    "request.timeout.ms", "5000", "retry.backoff.ms", "500"));
            }
            for (int id = 0; id < partitions; id++) {
                var partition = new TopicPartition(topic, id);
                acknowledged.put(partition.toString(), 0);
                threads.submit(() -> write(partition, large));
            }
        }

        Void write(TopicPartition to, int large) throws InterruptedException {
            for (int number = 0; ; ) {
                String key = number < large ? PADDING : null, value = to + ":" + number;
                var record = new ProducerRecord<>(to.topic(), to.partition(), key, value);
                try {
                    producer.send(record).get();
                    acknowledged.put(to.toString(), ++number);
                    if (number < large) continue;
                } catch (ExecutionException error) {
                    System.err.println("retrying " + value + ": " + error.getCause());
                }
                Thread.sleep(250);
            }
        }

        void stop() {
            threads.shutdownNow();
            producer.close(Duration.ZERO);
        }
    }

    /** A busy `acks=1` producer. An idempotent one shares the first half of its partitions. */
    static class LeaderAcks {
        final String topic;
        final Set<String> acknowledged = ConcurrentHashMap.newKeySet();
        final List<Future<?>> workers;
        volatile boolean running = true;

        LeaderAcks(String topic, int perSecond) throws Exception {
            this.topic = topic;
            int partitions;
            try (var consumer = Clients.assigned(topic, "read_uncommitted")) {
                partitions = consumer.assignment().size();
            }
            ExecutorService threads = Executors.newCachedThreadPool();
            workers = List.of(
                threads.submit(() -> produce("1", partitions, perSecond)),
                threads.submit(() -> produce("all", partitions / 2, 30)));
        }

        Void produce(String acks, int partitions, int perSecond) throws InterruptedException {
            try (var producer = new KafkaProducer<String, String>(client("acks", acks))) {
                long start = System.nanoTime(), number = 0;
                while (running) {
                    long due = (System.nanoTime() - start) * perSecond / 1_000_000_000;
                    for (; number < due; number++) {
                        String value = acks + ":" + number;
                        int partition = (int) (number % partitions);
                        var record = new ProducerRecord<String, String>(topic, partition, null, value);
                        producer.send(record, (written, error) -> {
                            if (error == null) acknowledged.add(value);
                        });
                    }
                    Thread.sleep(20);
                }
            }
            return null;
        }

        /** Stops the producers, and returns the number of acknowledged records if all are stored. */
        String finish() throws Exception {
            running = false;
            for (Future<?> worker : workers) worker.get(TIMEOUT.toSeconds(), TimeUnit.SECONDS);
            // Consumers see a record only once it is replicated, so each partition needs a last write.
            try (var producer = new KafkaProducer<String, String>(client("acks", "all"))) {
                for (var partition : producer.partitionsFor(topic)) {
                    producer.send(new ProducerRecord<>(topic, partition.partition(), null, "end")).get();
                }
            }
            Set<String> lost = new HashSet<>(acknowledged);
            Clients.read(topic, "read_uncommitted").forEach(record -> lost.remove(record.value()));
            check(acknowledged.contains("1:0"), "the first record was never acknowledged");
            check(lost.isEmpty(), lost.size() + " of " + acknowledged.size() + " records were lost");
            return String.valueOf(acknowledged.size());
        }
    }

    /** An idempotent `acks=all` producer, and a consumer that follows it. */
    static class Load {
        record Position(int partition, long offset) {}

        /** Four fill a fetch. The rest of a fetch is discarded, but counts against a throttle. */
        static final String PADDING = "x".repeat(256_000);

        final String topic;
        final int partitions;
        final Map<Position, String> acknowledged = new ConcurrentHashMap<>();
        final Map<Position, String> consumed = new ConcurrentHashMap<>();
        /** Record N has the value N, and goes to partition N modulo the number of partitions. */
        final AtomicLong next = new AtomicLong();
        final AtomicLongArray lastAcknowledged;
        final AtomicLongArray lastConsumed;
        /** How many more records of each partition get the padding as their key. */
        final AtomicLongArray toPad;
        final AtomicLong longestWriteNanos = new AtomicLong();
        final Queue<String> problems = new ConcurrentLinkedQueue<>();
        final List<Future<?>> workers;
        volatile boolean running = true;

        /** `configs` are "key=value" pairs for the producer. */
        Load(String topic, String[] configs) throws Exception {
            this.topic = topic;
            var consumer = Clients.assigned(topic, "read_uncommitted");
            partitions = consumer.assignment().size();
            lastAcknowledged = new AtomicLongArray(partitions);
            lastConsumed = new AtomicLongArray(partitions);
            toPad = new AtomicLongArray(partitions);
            ExecutorService threads = Executors.newCachedThreadPool();
            workers = List.of(
                threads.submit(() -> produce(configs)), threads.submit(() -> follow(consumer)));
        }

        Void produce(String[] configs) throws InterruptedException {
            // Short requests notice a paused broker quickly. A record is retried until it succeeds.
            var config = client("acks", "all", "request.timeout.ms", "5000",
                "delivery.timeout.ms", "3600000", "max.block.ms", "3600000");
            for (String pair : configs) config.put(pair.split("=")[0], pair.split("=")[1]);
            try (var producer = new KafkaProducer<String, String>(config)) {
                while (running) {
                    long number = next.getAndIncrement();
                    int partition = (int) (number % partitions);
                    boolean isPadded = toPad.getAndUpdate(partition, it -> Math.max(0, it - 1)) > 0;
                    var record = new ProducerRecord<String, String>(
                        topic, partition, isPadded ? PADDING : null, String.valueOf(number));
                    long sent = System.nanoTime();
                    producer.send(record, (written, error) -> {
                        longestWriteNanos.accumulateAndGet(System.nanoTime() - sent, Math::max);
                        acknowledge(number, written, error);
                    });
                    if (number % partitions == 0) Thread.sleep(100);
                }
            }
            return null;
        }

        void acknowledge(long number, RecordMetadata written, Exception error) {
            if (error != null) {
                problems.add("record " + number + " failed: " + error);
                return;
            }
            lastAcknowledged.set(written.partition(), number);
            // The response to a retry of an old batch has no offset. Such a record is still
            // checked, because the numbers in a partition must have no gaps.
            if (!written.hasOffset()) return;
            var position = new Position(written.partition(), written.offset());
            if (acknowledged.put(position, String.valueOf(number)) != null) {
                problems.add("two records were acknowledged at " + position);
            }
        }

        void follow(KafkaConsumer<String, String> consumer) {
            try (consumer) {
                while (running) {
                    for (var record : consumer.poll(POLL)) {
                        var position = new Position(record.partition(), record.offset());
                        consumed.put(position, record.value());
                        lastConsumed.set(record.partition(), Long.parseLong(record.value()));
                    }
                }
            }
        }

        void checkHealthy() throws Exception {
            for (Future<?> worker : workers) {
                if (worker.isDone()) worker.get();
            }
            check(problems.isEmpty(), problems.peek());
        }

        /** Adds this many bytes to each of the first `count` partitions. */
        void fill(int count, int bytes) throws Exception {
            IntStream.range(0, count).forEach(it -> toPad.set(it, bytes / PADDING.length()));
            await("the records left to pad", 0L,
                () -> IntStream.range(0, count).mapToLong(toPad::get).sum());
            awaitProgress();
        }

        /** Waits until every partition has acknowledged and delivered records sent from now on. */
        void awaitProgress() throws Exception {
            long goal = next.get() + 3L * partitions;
            await("the stalled partitions", List.of(), () -> {
                checkHealthy();
                return IntStream.range(0, partitions)
                    .filter(it -> Math.min(lastAcknowledged.get(it), lastConsumed.get(it)) < goal)
                    .boxed().toList();
            });
        }

        /**
         * Waits until every partition has acknowledged a record sent from now on. Returns the
         * milliseconds that the slowest write has taken since the previous call.
         */
        String takeStall() throws Exception {
            long goal = next.get() + partitions;
            await("the partitions that accept no writes", List.of(), () -> {
                checkHealthy();
                return IntStream.range(0, partitions)
                    .filter(it -> lastAcknowledged.get(it) < goal).boxed().toList();
            });
            return String.valueOf(longestWriteNanos.getAndSet(0) / 1_000_000);
        }

        /** Reads the topic from its current leaders, and compares it with what clients saw. */
        String verify() throws Exception {
            // `Map.copyOf` takes quadratic time here, because the positions have dense hash codes.
            var expected = List.of(new HashMap<>(acknowledged), new HashMap<>(consumed));
            Map<Position, String> stored = new HashMap<>();
            long[] counts = new long[partitions];
            for (var record : Clients.read(topic, "read_uncommitted")) {
                var position = new Position(record.partition(), record.offset());
                long number = record.partition() + partitions * counts[record.partition()]++;
                check(record.value().equals(String.valueOf(number)),
                    position + " has record " + record.value() + " instead of " + number);
                stored.put(position, record.value());
            }
            for (var seen : expected) {
                seen.forEach((position, value) -> check(value.equals(stored.get(position)),
                    "record " + value + " was lost at " + position));
            }
            checkHealthy();
            return String.valueOf(stored.size());
        }

        /** Stops the clients, and returns the number of records. */
        String finish() throws Exception {
            running = false;
            for (Future<?> worker : workers) worker.get(TIMEOUT.toSeconds(), TimeUnit.SECONDS);
            String stored = verify();
            checkEqual(stored, String.valueOf(next.get()));
            return stored;
        }
    }
}
