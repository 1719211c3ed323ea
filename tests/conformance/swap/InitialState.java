package swap;

import java.util.*;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.message.AlterUserScramCredentialsRequestData;
import org.apache.kafka.common.message.AlterUserScramCredentialsRequestData.*;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.common.security.scram.internals.ScramFormatter;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;
import org.apache.kafka.server.IntegrationTestUtils;
import org.apache.kafka.server.common.MetadataVersion;

/** Gives a new quorum the configs, features and users with which a test formats its controllers. */
public final class InitialState {
    private static final List<String> OPTIONAL_FEATURES =
        List.of("group.version", "transaction.version", "share.version", "streams.version");
    /** Kafka's tests delete and alter these, which the quorum rejects by default. */
    private static final List<String> INTERNAL_TOPICS =
        List.of("__consumer_offsets", "__transaction_state", "__share_group_state",
            "__remote_log_metadata");
    private static final Pattern SCRAM_USER =
        Pattern.compile("(.+)=\\[name=(.+),password=(.+)\\]");
    private static final int SCRAM_ITERATIONS = 4096;
    private static final List<ScramCredentialUpsertion> USERS = new CopyOnWriteArrayList<>();

    /** Accepts the arguments of `kafka-storage.sh format --add-scram`. */
    public static void addScramUsers(List<String> arguments) throws Exception {
        for (String argument : arguments) {
            Matcher user = SCRAM_USER.matcher(argument);
            if (!user.matches()) throw new IllegalArgumentException(argument);
            var mechanism = ScramMechanism.fromMechanismName(user.group(1));
            var formatter = new ScramFormatter(
                org.apache.kafka.common.security.scram.internals.ScramMechanism
                    .forMechanismName(user.group(1)));
            byte[] salt = formatter.secureRandomBytes();
            byte[] password = formatter.saltedPassword(user.group(3), salt, SCRAM_ITERATIONS);
            USERS.add(new ScramCredentialUpsertion()
                .setName(user.group(2))
                .setMechanism(mechanism.type())
                .setIterations(SCRAM_ITERATIONS)
                .setSalt(salt)
                .setSaltedPassword(password));
        }
    }

    static void forgetScramUsers() {
        USERS.clear();
    }

    static void apply(Node leader, Settings settings, BootstrapMetadata bootstrap)
            throws Exception {
        leader.request("PATCH", "/configs/brokers/default", Map.of("set", settings.forCluster()));
        var unprotected = INTERNAL_TOPICS.stream()
            .map(topic -> Map.of("pattern", topic, "protected", false))
            .toList();
        leader.request("PATCH", "/topic-policies", Map.of("set", unprotected));
        var properties = new HashMap<>(settings.forClient());
        properties.put("bootstrap.controllers", "localhost:" + leader.kafkaPort);
        properties.put("client.id", "harness");
        try (Admin admin = Admin.create(properties)) {
            var updates = new HashMap<String, FeatureUpdate>();
            var current = leader.get("/kafka").get("features");
            levels(bootstrap).forEach((feature, level) -> {
                int change = level - current.path(feature).asInt();
                var type = change > 0
                    ? FeatureUpdate.UpgradeType.UPGRADE
                    : FeatureUpdate.UpgradeType.SAFE_DOWNGRADE;
                if (change != 0) updates.put(feature, new FeatureUpdate(level, type));
            });
            if (!updates.isEmpty()) admin.updateFeatures(updates).all().get();
        }
        if (!USERS.isEmpty()) createScramUsers(leader);
    }

    /** Kafka's admin client does not send this request to controllers. */
    private static void createScramUsers(Node leader) throws Exception {
        var data = new AlterUserScramCredentialsRequestData().setUpsertions(USERS);
        AlterUserScramCredentialsResponse response = IntegrationTestUtils.connectAndReceive(
            new AlterUserScramCredentialsRequest.Builder(data).build(), leader.kafkaPort);
        if (!response.errorCounts().keySet().equals(Set.of(Errors.NONE))) {
            throw new IllegalStateException("failed to create the SCRAM users: " + response);
        }
    }

    /** Tests ask for unreleased and for very old versions. They get the nearest supported one. */
    private static Map<String, Short> levels(BootstrapMetadata bootstrap) {
        MetadataVersion version = bootstrap.metadataVersion();
        if (!version.isProduction()) version = MetadataVersion.latestProduction();
        if (version.isLessThan(MetadataVersion.IBP_4_0_IV3)) version = MetadataVersion.IBP_4_0_IV3;
        var levels = new HashMap<String, Short>();
        levels.put(MetadataVersion.FEATURE_NAME, version.featureLevel());
        for (String feature : OPTIONAL_FEATURES) {
            levels.put(feature, bootstrap.featureLevel(feature));
        }
        return levels;
    }
}
