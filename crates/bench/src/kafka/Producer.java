// Writes to every partition of a topic with Kafka's producer, whose defaults include acks=all. The
// arguments are the brokers, the topic, and any number of configs as key=value.
//
// Each line of standard input is `now`, or a number of kilobytes to write in addition before waiting
// for all records so far. One line of output then has the longest stall since the last line, in
// milliseconds, and the number of records that failed. A stall lasts from sending a steady record
// until its partition acknowledges that record or a later one, so a failure does not end it.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Producer {
    static final AtomicLong longest = new AtomicLong();
    static final AtomicLong failed = new AtomicLong();
    static final AtomicLong sent = new AtomicLong();

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", arguments[0]));
        for (int i = 2; i < arguments.length; i++) {
            String[] pair = arguments[i].split("=", 2);
            config.put(pair[0], pair[1]);
        }
        var bytes = new ByteArraySerializer();
        var steady = new KafkaProducer<>(config, bytes, bytes);
        var bulk = new KafkaProducer<>(config, bytes, bytes);
        String topic = arguments[1];
        int partitions = steady.partitionsFor(topic).size();
        // When each partition's unacknowledged records were sent.
        var waiting = new ArrayList<NavigableSet<Long>>();
        for (int i = 0; i < partitions; i++) waiting.add(new ConcurrentSkipListSet<>());
        Runnable write = () -> {
            long start = System.nanoTime();
            int partition = (int) (sent.getAndIncrement() % partitions);
            waiting.get(partition).add(start);
            steady.send(new ProducerRecord<>(topic, partition, null, new byte[100]), (at, error) -> {
                count(error);
                measure(waiting.get(partition));
                if (error == null) waiting.get(partition).headSet(start, true).clear();
            });
        };
        Executors.newSingleThreadScheduledExecutor()
            .scheduleWithFixedDelay(write, 0, 10, TimeUnit.MILLISECONDS);
        var commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = commands.readLine()) != null; ) {
            if (!line.equals("now")) {
                for (int i = 0; i < Integer.parseInt(line) / 100; i++) {
                    var record = new ProducerRecord<byte[], byte[]>(
                        topic, i % partitions, null, new byte[100_000]);
                    bulk.send(record, (at, error) -> count(error));
                }
                bulk.flush();
                steady.flush();
            }
            waiting.forEach(Producer::measure);
            System.out.println(longest.getAndSet(0) / 1_000_000 + " " + failed.getAndSet(0));
        }
        Runtime.getRuntime().halt(0);
    }

    static void measure(NavigableSet<Long> waiting) {
        Long oldest = waiting.ceiling(Long.MIN_VALUE);
        if (oldest != null) longest.accumulateAndGet(System.nanoTime() - oldest, Math::max);
    }

    static void count(Exception error) {
        if (error != null) failed.incrementAndGet();
    }
}
