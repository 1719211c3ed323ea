package swap;

import java.nio.file.Path;
import java.util.*;
import kafka.server.ControllerServer;

/** Gives each of the running test's clusters a quorum in place of its controllers. */
public final class Swap {
    private static final Map<String, Quorum> QUORUMS = new HashMap<>();
    private static Path logs;

    /** Sets the directory for the logs of the nodes. */
    public static synchronized void logTo(Path directory) {
        logs = directory;
    }

    public static synchronized void register(ControllerServer server) {
        QUORUMS.computeIfAbsent(server.clusterId(), id -> new Quorum(logs)).add(server);
    }

    public static synchronized Quorum quorum(ControllerServer server) {
        return QUORUMS.get(server.clusterId());
    }

    public static void startAll(Collection<ControllerServer> servers) throws Exception {
        for (ControllerServer server : servers) quorum(server).start(server);
    }

    /** Whether the test has a controller at all. Some classes also contain unit tests. */
    public static synchronized boolean isUsed() {
        return !QUORUMS.isEmpty();
    }

    /** Removes all nodes after a test, and describes those that had exited by themselves. */
    public static synchronized List<String> reset() throws Exception {
        var crashes = new ArrayList<String>();
        for (Quorum quorum : QUORUMS.values()) crashes.addAll(quorum.destroy());
        QUORUMS.clear();
        InitialState.forgetScramUsers();
        RsaKeys.rewind();
        return crashes;
    }
}
