# The JMX exporter's rules. It adds the JVM's metrics by itself. There are no series per partition,
# which would make a scrape slow on a large broker.
lowercaseOutputName: true
includeObjectNames:
  - kafka.server:type=BrokerTopicMetrics,*
  - kafka.server:type=ReplicaManager,*
  - kafka.server:type=KafkaRequestHandlerPool,name=RequestHandlerAvgIdlePercent
  - kafka.network:type=SocketServer,name=NetworkProcessorAvgIdlePercent
  - kafka.network:type=RequestChannel,name=RequestQueueSize
  - kafka.network:type=RequestMetrics,name=TotalTimeMs,*
  - kafka.network:type=RequestMetrics,name=ErrorsPerSec,*
rules:
  - pattern: 'kafka.server<type=(\w+), name=(\w+)PerSec><>Count'
    name: kafka_server_$1_$2_total
    type: COUNTER
  - pattern: 'kafka.server<type=BrokerTopicMetrics, name=(\w+)PerSec, topic=(.+)><>Count'
    name: kafka_server_topic_$1_total
    labels: {topic: $2}
    type: COUNTER
  - pattern: 'kafka.(\w+)<type=(\w+), name=(\w+)><>Value'
    name: kafka_$1_$2_$3
    type: GAUGE
  - pattern: 'name=RequestHandlerAvgIdlePercent><>OneMinuteRate'
    name: kafka_server_request_handler_idle_ratio
    type: GAUGE
  - pattern: 'name=TotalTimeMs, request=(\w+)><>(50|99)thPercentile'
    name: kafka_network_request_seconds
    labels: {request: $1, quantile: 0.$2}
    valueFactor: 0.001
    type: GAUGE
  - pattern: 'name=ErrorsPerSec, request=(\w+), error=(\w+)><>Count'
    name: kafka_network_responses_total
    labels: {request: $1, error: $2}
    type: COUNTER
