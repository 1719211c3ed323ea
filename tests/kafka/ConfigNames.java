import org.apache.kafka.server.config.AbstractKafkaConfig;

/** Prints the name of every server config, including the internal ones. */
public class ConfigNames {
    public static void main(String[] arguments) {
        AbstractKafkaConfig.CONFIG_DEF.names().forEach(System.out::println);
    }
}
