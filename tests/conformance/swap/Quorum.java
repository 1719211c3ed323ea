package swap;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import kafka.server.ControllerServer;
import org.apache.kafka.common.utils.Utils;

/** The nodes that replace the controllers of one cluster. */
public final class Quorum {
    private static final long TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(60);

    private final Path logs;
    private final TreeMap<Integer, ControllerServer> servers = new TreeMap<>();
    /** By Kafka's node ID. Empty until the first controller starts. */
    private final Map<Integer, Node> nodes = new ConcurrentSkipListMap<>();
    private Path directory;

    Quorum(Path logs) {
        this.logs = logs;
    }

    synchronized void add(ControllerServer server) {
        servers.put(server.config().nodeId(), server);
    }

    /** Starts all nodes the first time, and afterwards restarts the given one with its data. */
    public synchronized void start(ControllerServer server) throws Exception {
        if (nodes.isEmpty()) bootstrap(server);
        Node node = node(server);
        if (!node.isStarted()) {
            node.start("serve");
            await("the restarted node", () -> node.get("/kafka"));
        }
        server.socketServerFirstBoundPortFuture().complete(node.kafkaPort);
    }

    public void stop(ControllerServer server) throws InterruptedException {
        if (node(server) != null) node(server).stop();
    }

    Node node(ControllerServer server) {
        return nodes.get(server.config().nodeId());
    }

    /** Waits until a node leads, and serves Kafka. */
    Node leader() throws Exception {
        return await("a controller", () -> {
            for (Node node : nodes.values()) {
                if (isActive(node)) return node;
            }
            return null;
        });
    }

    static boolean isActive(Node node) throws IOException {
        if (!node.isStarted()) return false;
        JsonNode state = node.get("/kafka");
        return state.get("enabled").asBoolean() && state.get("isController").asBoolean();
    }

    /** Repeats an attempt until it returns something other than null or false. */
    <T> T await(String what, Callable<T> attempt) throws Exception {
        long start = System.nanoTime();
        IOException failure = null;
        while (System.nanoTime() - start < TIMEOUT_NANOS && crashes().isEmpty()) {
            try {
                T result = attempt.call();
                if (result != null && !Boolean.FALSE.equals(result)) return result;
            } catch (IOException e) {
                failure = e;
            }
            Thread.sleep(50);
        }
        throw new IllegalStateException("gave up waiting for " + what + " " + crashes(), failure);
    }

    List<String> destroy() throws Exception {
        List<String> crashes = crashes();
        for (Node node : nodes.values()) node.kill();
        if (directory != null) Utils.delete(directory.toFile());
        return crashes;
    }

    private List<String> crashes() {
        return nodes.values().stream().flatMap(node -> node.crash().stream()).toList();
    }

    private void bootstrap(ControllerServer server) throws Exception {
        directory = Files.createTempDirectory("quorum");
        int base = servers.firstKey() - 1;
        for (var entry : servers.entrySet()) {
            int id = entry.getKey();
            nodes.put(id, new Node(id - base, takePort(entry.getValue()), directory, logs));
        }
        var settings = new Settings(server.config());
        Map<String, Object> shared = settings.forNodes(directory);
        shared.put("dmq.kraft.cluster.id", server.clusterId());
        shared.put("kafka.node-id-base", base);
        // Only an odd number of nodes can bootstrap. One more joins them afterwards.
        List<Node> all = List.copyOf(nodes.values());
        List<Node> founders = all.subList(0, all.size() - 1 + all.size() % 2);
        for (Node node : founders) {
            node.configure(shared, founders);
            node.start("serve", "--bootstrap");
        }
        if (founders.size() < all.size()) {
            Node last = all.get(founders.size());
            last.configure(shared, all);
            join(last);
        }
        await("all listeners", () -> leader().get("/kafka").get("voters").size() == all.size());
        InitialState.apply(leader(), settings, server.bootstrapMetadata());
    }

    private void join(Node node) throws Exception {
        Node leader = leader();
        if (node.launch("format", "--join").waitFor() != 0) {
            throw new IllegalStateException("failed to format node " + node.id);
        }
        node.start("serve");
        JsonNode identity = await("the joining node", () -> node.get("/quorum")).get("directoryId");
        JsonNode before = leader.get("/quorum");
        JsonNode added = leader.request("POST", "/quorum/observers", Map.of(
            "id", node.id,
            "directoryId", identity,
            "expectedMembershipIndex", before.get("committedMembershipIndex")));
        var voters = new ArrayList<JsonNode>();
        added.get("voters").forEach(voters::add);
        added.get("observers").forEach(voters::add);
        await("the promotion", () -> leader.request("PUT", "/quorum/voters", Map.of(
            "voters", voters, "expectedMembershipIndex", added.get("membershipIndex"))));
    }

    /** Releases the port that the test kit has bound for a controller, or picks a free one. */
    private static int takePort(ControllerServer server) throws IOException {
        String listener = server.config().controllerListenerNames().get(0);
        try (var channel = server.sharedServer().socketFactory()
                .openServerSocket(listener, new InetSocketAddress("localhost", 0), -1, -1)) {
            return channel.socket().getLocalPort();
        }
    }
}
