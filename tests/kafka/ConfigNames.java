import org.apache.kafka.server.config.AbstractKafkaConfig;

/** Prints the name of every server config, including the internal ones. */
void main() {
    AbstractKafkaConfig.CONFIG_DEF.names().forEach(IO::println);
}
