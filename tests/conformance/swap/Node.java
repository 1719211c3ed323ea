package swap;

import com.fasterxml.jackson.databind.*;
import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.net.*;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.atomic.AtomicInteger;

/** One `dmq-metadata` process and its REST API. */
final class Node {
    static final ObjectMapper JSON = new ObjectMapper();
    private static final String API = "/api/v1/metadata";
    private static final int TIMEOUT_MS = 60_000;
    /** The JVM has its own network namespace, so all ports below the ephemeral range are free. */
    private static final AtomicInteger NEXT_PORT = new AtomicInteger(10_000);

    final int id;
    final int kafkaPort;
    final int peerPort = NEXT_PORT.getAndIncrement();
    private final int restPort = NEXT_PORT.getAndIncrement();
    private final Path directory;
    private final Path config;
    private final Path log;
    /** Null while the node is meant to be down. */
    private volatile Process process;

    Node(int id, int kafkaPort, Path directory, Path logs) {
        this.id = id;
        this.kafkaPort = kafkaPort;
        this.directory = directory;
        this.config = directory.resolve("node-" + id + ".yaml");
        this.log = logs.resolve("node-" + id + ".log");
    }

    void configure(Map<String, Object> shared, List<Node> peers) throws IOException {
        var settings = new TreeMap<>(shared);
        settings.put("dmq.kraft.node-id", id);
        settings.put("dmq.kraft.raft.log-dir", directory.toString());
        settings.put("dmq.kraft.cluster.nodes", peers.stream()
            .map(peer -> Map.of("id", peer.id, "host", "localhost", "port", peer.peerPort))
            .toList());
        settings.put("server.port", restPort);
        settings.put("kafka.port", kafkaPort);
        // Kafka's tests expect no other client on their brokers, and elections without a wait.
        settings.put("kafka.brokers.connect", "false");
        JSON.writeValue(config.toFile(), settings);
    }

    /** Starts the server's binary with this node's configuration. */
    Process launch(String... arguments) throws IOException {
        var command = new ArrayList<>(List.of(System.getenv("DMQ_METADATA_BIN")));
        command.addAll(List.of(arguments));
        command.addAll(List.of("--config", config.toString()));
        return new ProcessBuilder(command)
            .redirectErrorStream(true)
            .redirectOutput(Redirect.appendTo(log.toFile()))
            .start();
    }

    void start(String... arguments) throws IOException {
        process = launch(arguments);
    }

    boolean isStarted() {
        return process != null;
    }

    /** Describes the exit of a node that should be running. */
    Optional<String> crash() {
        return Optional.ofNullable(process)
            .filter(running -> !running.isAlive())
            .map(exited -> "node " + id + " exited with status " + exited.exitValue());
    }

    /** Shuts the node down gracefully. A node that has crashed stays marked as such. */
    void stop() throws InterruptedException {
        if (process == null || !process.isAlive()) return;
        process.destroy();
        if (process.waitFor() == 0) process = null;
    }

    void kill() throws InterruptedException {
        if (process != null) process.destroyForcibly().waitFor();
    }

    JsonNode get(String path) throws IOException {
        return request("GET", path, null);
    }

    JsonNode request(String method, String path, Object body) throws IOException {
        return JSON.readTree(send(method, API + path, body));
    }

    long counter(String metric) throws IOException {
        return send("GET", "/metrics", null).lines()
            .filter(line -> line.startsWith(metric + " "))
            .mapToLong(line -> Long.parseLong(line.substring(metric.length() + 1)))
            .findFirst()
            .orElseThrow();
    }

    /**
     * Sends one request. Java's own HTTP clients either lack PATCH or start threads, which Kafka's
     * tests report as leaks.
     */
    private String send(String method, String path, Object body) throws IOException {
        byte[] content = body == null ? new byte[0] : JSON.writeValueAsBytes(body);
        String head = method + " " + path + " HTTP/1.0\r\nHost: localhost\r\n"
            + "Content-Type: application/json\r\nContent-Length: " + content.length + "\r\n\r\n";
        try (var socket = new Socket(InetAddress.getLoopbackAddress(), restPort)) {
            socket.setSoTimeout(TIMEOUT_MS);
            socket.getOutputStream().write(head.getBytes());
            socket.getOutputStream().write(content);
            String response = new String(socket.getInputStream().readAllBytes());
            String[] parts = response.split("\r\n\r\n", 2);
            if (!parts[0].startsWith("2", "HTTP/1.0 ".length())) {
                throw new IOException(method + " " + path + ": " + parts[parts.length - 1]);
            }
            return parts[1];
        }
    }
}
