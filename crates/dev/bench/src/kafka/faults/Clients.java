// Runs five producers and a consumer group on one topic, and prints events for history.rs.
//
// The arguments are the brokers, the topic, its partition count, the bytes per second of additional
// traffic, and the configs of the producer with short timeouts as key=value. A newline on standard
// input pauses or resumes the producers. At the end of the input, the topic is read back.

import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.LongConsumer;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

public class Clients {
    static final int TICK_MS = 500;
    static final int TRANSACTION_TICK_MS = 1000;
    static final int BUSY_TICK_MS = 20;
    // The time between two of the busy producer's records in a partition.
    static final int BUSY_STEP_MS = 2;
    static final int GROUP_MEMBERS = 2;
    // Outlasts the default request timeout.
    static final Duration DRAIN = Duration.ofSeconds(35);
    // The keys of the records that are not accounted for.
    static final String BULK = "bulk", END = "end";

    static final PrintStream out =
        new PrintStream(new BufferedOutputStream(new FileOutputStream(FileDescriptor.out)));
    static final Set<Integer> consumedToEnd = ConcurrentHashMap.newKeySet();
    static final List<TopicPartition> partitions = new ArrayList<>();
    static String brokers, topic;
    static volatile boolean isIdle, isFinishing, isReadingBack;

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        brokers = arguments[0];
        topic = arguments[1];
        for (int i = 0; i < Integer.parseInt(arguments[2]); i++) {
            partitions.add(new TopicPartition(topic, i));
        }
        int bulkRate = Integer.parseInt(arguments[3]);
        var writers = List.of(
            start(() -> write("default")),
            start(() -> write("short", Arrays.copyOfRange(arguments, 4, arguments.length))),
            start(() -> write("acks1", "acks=1")),
            start(Clients::writeBusily),
            start(Clients::transact));
        if (bulkRate > 0) start(() -> writeBulk(bulkRate));
        for (int i = 0; i < GROUP_MEMBERS; i++) start(Clients::consume);

        while (System.in.read() >= 0) isIdle = !isIdle;
        isFinishing = true;
        drain(() -> writers.stream().noneMatch(Thread::isAlive));
        isReadingBack = true;
        var ends = markEnds();
        drain(() -> consumedToEnd.size() == partitions.size());
        if (!readBack(ends, false)) throw new IOException("failed to read the topic back");
        // Committed records behind a transaction that never ends are lost to their readers.
        readBack(ends, true);
        out.flush();
        Runtime.getRuntime().halt(0);
    }

    static void write(String name, String... configs) {
        try (var producer = producer(configs)) {
            everyTick(TICK_MS, tick -> send(producer, name, tick));
        }
    }

    // Makes up for the ticks that it has missed, so that a slow machine does not lower its rate.
    static void writeBusily() {
        try (var producer = producer("acks=1")) {
            long next = System.currentTimeMillis();
            while (!isFinishing) {
                sleep(BUSY_TICK_MS);
                for (long now = System.currentTimeMillis(); next <= now; next += BUSY_STEP_MS) {
                    if (!isIdle) send(producer, "busy", next);
                }
            }
        }
    }

    static void send(Producer<String, String> producer, String name, long tick) {
        for (var record : records(name, tick)) {
            try {
                producer.send(record, (at, error) -> {
                    if (error == null) acknowledge(record);
                    else System.err.println(record.value() + ": " + error);
                });
            } catch (KafkaException error) {
                System.err.println(record.value() + ": " + error);
            }
        }
    }

    // After an error, a new producer aborts the open transaction, as a restarted application would.
    static void transact() {
        while (!isFinishing) {
            var producer = producer("transactional.id=" + topic);
            try {
                producer.initTransactions();
                everyTick(TRANSACTION_TICK_MS, tick -> {
                    var records = records("transactional", tick);
                    producer.beginTransaction();
                    records.forEach(producer::send);
                    producer.commitTransaction();
                    records.forEach(Clients::acknowledge);
                });
            } catch (KafkaException | IllegalStateException error) {
                error.printStackTrace();
            }
            producer.close(Duration.ZERO);
        }
    }

    static void writeBulk(int bytesPerSecond) {
        var producer = producer();
        String value = "x".repeat(bytesPerSecond / 1000 * TICK_MS / partitions.size());
        everyTick(TICK_MS, tick -> partitions.forEach(
            it -> producer.send(new ProducerRecord<>(topic, it.partition(), BULK, value))));
    }

    static void consume() {
        var consumer = consumer("group.id=" + topic);
        consumer.subscribe(List.of(topic));
        while (true) {
            try {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    if (record.key() == null) log("consumed", record.value());
                    else if (record.key().equals(END)) consumedToEnd.add(record.partition());
                }
            } catch (KafkaException error) {
                error.printStackTrace();
            }
        }
    }

    // Appends a last record to each partition. The high watermark alone could still be below
    // records that were written with acks=1.
    static Map<TopicPartition, Long> markEnds() throws Exception {
        var producer = producer();
        var ends = new HashMap<TopicPartition, Long>();
        for (var it : partitions) {
            var record = new ProducerRecord<>(topic, it.partition(), END, "");
            ends.put(it, producer.send(record).get().offset());
        }
        return ends;
    }

    // Logs either the transactional records or the others, and returns whether it reached the ends.
    static boolean readBack(Map<TopicPartition, Long> ends, boolean transactional) throws Exception {
        var consumer = consumer(
            "isolation.level=" + (transactional ? "read_committed" : "read_uncommitted"),
            "fetch.max.wait.ms=50",
            "max.partition.fetch.bytes=8000000",
            "max.poll.records=100000");
        consumer.assign(partitions);
        return drain(() -> {
            for (var record : consumer.poll(Duration.ofMillis(100))) {
                if (record.key() != null) continue;
                String value = record.value();
                if (value.startsWith("transactional") == transactional) log("stored", value);
            }
            return partitions.stream().allMatch(it -> consumer.position(it) > ends.get(it));
        });
    }

    static boolean drain(Callable<Boolean> isDone) throws Exception {
        long started = System.nanoTime();
        while (!isDone.call()) {
            if (System.nanoTime() - started > DRAIN.toNanos()) return false;
            sleep(10);
        }
        return true;
    }

    // The producers share their ticks, so that one fetch copies the records of several.
    static void everyTick(int interval, LongConsumer action) {
        for (long tick = 0; !isFinishing; out.flush()) {
            long now = System.currentTimeMillis();
            tick = (Math.max(now, tick) / interval + 1) * interval;
            sleep(tick - now);
            if (!isIdle) action.accept(tick);
        }
    }

    static List<ProducerRecord<String, String>> records(String name, long tick) {
        var records = new ArrayList<ProducerRecord<String, String>>();
        for (var it : partitions) {
            String value = name + " " + it.partition() + " " + tick;
            log("sent", value);
            records.add(new ProducerRecord<>(topic, it.partition(), null, value));
        }
        return records;
    }

    // A record that arrives after the end markers is not read back, and would appear to be lost.
    static void acknowledge(ProducerRecord<String, String> record) {
        if (!isReadingBack) log("acked", record.value());
    }

    static void log(String event, String record) {
        out.println(System.currentTimeMillis() + " " + event + " " + record);
    }

    static KafkaProducer<String, String> producer(String... configs) {
        return new KafkaProducer<>(config(configs), new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> consumer(String... configs) {
        var config = config(configs);
        config.put("auto.offset.reset", "earliest");
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    static Map<String, Object> config(String... pairs) {
        // Registering metrics with JMX would only cost CPU time.
        var config = new HashMap<String, Object>(
            Map.of("bootstrap.servers", brokers, "metric.reporters", ""));
        for (String pair : pairs) config.put(pair.split("=")[0], pair.split("=")[1]);
        return config;
    }

    static Thread start(Runnable task) {
        var thread = new Thread(task);
        thread.start();
        return thread;
    }

    static void sleep(long millis) {
        try {
            Thread.sleep(millis);
        } catch (InterruptedException error) {
            throw new AssertionError(error);
        }
    }
}
