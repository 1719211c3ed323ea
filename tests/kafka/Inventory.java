import org.apache.kafka.common.metadata.MetadataRecordType;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.common.Feature;
import org.apache.kafka.server.common.MetadataVersion;
import org.apache.kafka.server.metrics.ClientMetricsConfigs;
import org.apache.kafka.storage.internals.log.LogConfig;

/**
 * Prints what a release of Kafka expects of its controller, without what is still unreleased. Each
 * line has a kind, a name, a numeric ID, and the highest version or level.
 */
void main() {
    for (ApiKeys api : ApiKeys.controllerApis()) {
        short version = api.latestVersion(false);
        if (version >= 0) print("request", api.name, api.id, version);
    }
    for (MetadataRecordType type : MetadataRecordType.values()) {
        print("record", type.name(), type.id(), type.highestSupportedVersion());
    }
    short level = MetadataVersion.latestProduction().featureLevel();
    print("feature", MetadataVersion.FEATURE_NAME, 0, level);
    for (Feature feature : Feature.PRODUCTION_FEATURES) {
        print("feature", feature.featureName(), 0, feature.latestProduction());
    }
    LogConfig.configNames().forEach(name -> print("topic-config", name, 0, 0));
    GroupConfig.configNames().forEach(name -> print("group-config", name, 0, 0));
    ClientMetricsConfigs.configDef().names()
        .forEach(name -> print("client-metrics-config", name, 0, 0));
}

void print(String kind, String name, int id, int version) {
    IO.println(kind + " " + name + " " + id + " " + version);
}
