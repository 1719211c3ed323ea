package swap;

import static java.util.concurrent.CompletableFuture.completedFuture;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.*;
import javassist.util.proxy.*;
import kafka.network.SocketServer;
import kafka.raft.KafkaRaftManager;
import kafka.server.ControllerServer;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.metrics.Quota;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.controller.*;
import org.apache.kafka.raft.*;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.server.quota.*;
import org.objenesis.ObjenesisHelper;
import scala.Option;

/**
 * The parts of a controller that Kafka's test helpers use to set up a test or to wait. They are
 * backed by the REST API, and any other use of them is a {@link WhiteBox} error.
 */
public final class StandIns {
    interface Method {
        Object call(Object[] arguments) throws Exception;
    }

    public static SocketServer socketServer(ControllerServer server) {
        return of(SocketServer.class, Map.of(
            "boundPort", arguments -> node(server).kafkaPort,
            "config", arguments -> server.config()));
    }

    public static Controller controller(ControllerServer server) {
        Quorum quorum = Swap.quorum(server);
        return of(Controller.class, Map.of(
            "isActive", arguments -> Quorum.isActive(node(server)),
            "findAllTopicIds", arguments -> completedFuture(topicIds(quorum)),
            "findTopicIds", arguments -> {
                var found = new HashMap<String, ResultOrError<Uuid>>();
                topicIds(quorum).forEach((name, id) -> found.put(name, ResultOrError.of(id)));
                found.keySet().retainAll((Collection<?>) arguments[1]);
                return completedFuture(found);
            },
            "waitForReadyBrokers", arguments -> {
                int wanted = (int) arguments[0];
                quorum.await("brokers", () -> quorum.leader().get("/brokers").size() >= wanted);
                return completedFuture(null);
            }));
    }

    public static KafkaRaftManager<?> raftManager(ControllerServer server) {
        Quorum quorum = Swap.quorum(server);
        RaftLog log = of(RaftLog.class, Map.of("endOffset", arguments ->
            new LogOffsetMetadata(quorum.leader().get("/kafka").get("endOffset").asLong())));
        var client = of(KafkaRaftClient.class, Map.of("leaderAndEpoch", arguments -> {
            Node leader = quorum.leader();
            int id = server.config().nodeId() - node(server).id + leader.id;
            int term = leader.get("/quorum").get("term").asInt();
            return new LeaderAndEpoch(OptionalInt.of(id), term);
        }));
        return of(KafkaRaftManager.class,
            Map.of("raftLog", arguments -> log, "client", arguments -> client));
    }

    public static Option<Plugin<Authorizer>> authorizerPlugin(ControllerServer server) {
        if (server.config().getString("authorizer.class.name").isEmpty()) return Option.empty();
        Authorizer authorizer = new Acls(Swap.quorum(server)).asAuthorizer();
        return Option.apply(Plugin.wrapInstance(authorizer, null, "authorizer.class.name"));
    }

    public static QuotaFactory.QuotaManagers quotaManagers(ControllerServer server) {
        var mutations = of(ControllerMutationQuotaManager.class, Map.of("quota", arguments -> {
            for (JsonNode quota : Swap.quorum(server).leader().get("/kafka/quotas").get("quotas")) {
                if (quota.get("name").asText().equals("controller_mutation_rate")
                        && quota.get("entity").path("user").asText().equals(arguments[0])) {
                    return Quota.upperBound(quota.get("value").asDouble());
                }
            }
            return Quota.upperBound(Long.MAX_VALUE);
        }));
        return new QuotaFactory.QuotaManagers(
            null, null, null, mutations, null, null, null, Optional.empty());
    }

    public static long uncleanElections(ClusterInstance cluster) throws Exception {
        Quorum quorum = Swap.quorum(cluster.controllers().values().iterator().next());
        return quorum.leader().counter("dmq_controller_unclean_leader_elections_total");
    }

    /** Returns an instance that has only the given methods. No constructor runs. */
    static <T> T of(Class<T> type, Map<String, Method> methods) {
        var factory = new ProxyFactory();
        if (type.isInterface()) factory.setInterfaces(new Class<?>[] {type});
        else factory.setSuperclass(type);
        factory.setFilter(method -> method.getDeclaringClass() != Object.class);
        var proxy = (Proxy) ObjenesisHelper.newInstance(factory.createClass());
        proxy.setHandler((self, method, original, arguments) -> {
            Method standIn = methods.get(method.getName());
            if (standIn == null) throw new WhiteBox(type.getSimpleName() + "." + method.getName());
            return standIn.call(arguments);
        });
        return type.cast(proxy);
    }

    private static Node node(ControllerServer server) {
        return Swap.quorum(server).node(server);
    }

    private static Map<String, Uuid> topicIds(Quorum quorum) throws Exception {
        var ids = new HashMap<String, Uuid>();
        for (JsonNode topic : quorum.leader().get("/topics?limit=1000").get("topics")) {
            UUID id = UUID.fromString(topic.get("topicId").asText());
            ids.put(topic.get("topicName").asText(),
                new Uuid(id.getMostSignificantBits(), id.getLeastSignificantBits()));
        }
        return ids;
    }
}
