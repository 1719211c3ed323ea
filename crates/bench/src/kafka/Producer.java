// Writes to every partition of a topic with Kafka's producer at its defaults, which include acks=all.
//
// Each line of standard input is a number of kilobytes to write in addition. Once all records so far
// are complete, one line of output has the longest that a steady record took since the last line, in
// milliseconds, and the number of records that failed.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Producer {
    static final AtomicLong longest = new AtomicLong();
    static final AtomicLong failed = new AtomicLong();
    static final AtomicLong sent = new AtomicLong();

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", arguments[0]);
        var bytes = new ByteArraySerializer();
        var steady = new KafkaProducer<>(config, bytes, bytes);
        var bulk = new KafkaProducer<>(config, bytes, bytes);
        String topic = arguments[1];
        int partitions = steady.partitionsFor(topic).size();
        Runnable write = () -> {
            long start = System.nanoTime();
            int partition = (int) (sent.getAndIncrement() % partitions);
            steady.send(new ProducerRecord<>(topic, partition, null, new byte[100]), (at, error) -> {
                count(error);
                longest.accumulateAndGet(System.nanoTime() - start, Math::max);
            });
        };
        Executors.newSingleThreadScheduledExecutor()
            .scheduleWithFixedDelay(write, 0, 10, TimeUnit.MILLISECONDS);
        var commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = commands.readLine()) != null; ) {
            for (int i = 0; i < Integer.parseInt(line) / 100; i++) {
                var record = new ProducerRecord<byte[], byte[]>(
                    topic, i % partitions, null, new byte[100_000]);
                bulk.send(record, (at, error) -> count(error));
            }
            bulk.flush();
            steady.flush();
            System.out.println(longest.getAndSet(0) / 1_000_000 + " " + failed.getAndSet(0));
        }
        Runtime.getRuntime().halt(0);
    }

    static void count(Exception error) {
        if (error != null) failed.incrementAndGet();
    }
}
