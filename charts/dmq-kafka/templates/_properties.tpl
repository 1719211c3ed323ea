{{/* The broker's configuration. `files/broker.sh` adds what depends on the pod. */}}
{{- define "dmq-kafka.properties" -}}
{{- $protocol := include "dmq-kafka.protocol" . -}}
{{- $listeners := ternary (list "client" "external") (list "client") .Values.external.enabled -}}
process.roles=broker
listeners=INTERNAL://:9091,CLIENT://:9092{{ if .Values.external.enabled }},EXTERNAL://:9094{{ end }}
listener.security.protocol.map=CONTROLLER:SSL,INTERNAL:{{ include "dmq-kafka.internalProtocol" . }},CLIENT:{{ $protocol }},EXTERNAL:{{ $protocol }}
# No upgrade changes this listener, so old and new brokers always reach each other.
inter.broker.listener.name=INTERNAL
sasl.mechanism.inter.broker.protocol=PLAIN
listener.name.internal.sasl.enabled.mechanisms=PLAIN
{{- if .Values.tls.replication }}
listener.name.internal.ssl.keystore.type=PEM
listener.name.internal.ssl.keystore.location=/etc/kafka/replication-tls/keystore.pem
listener.name.internal.ssl.truststore.type=PEM
listener.name.internal.ssl.truststore.location=/etc/kafka/replication-tls/ca.crt
{{- end }}
{{- range $listeners }}
{{- if $.Values.tls.secretName }}
listener.name.{{ . }}.ssl.keystore.type=PEM
listener.name.{{ . }}.ssl.keystore.location=/tmp/keystore.pem
{{- end }}
{{- if $.Values.scram.enabled }}
listener.name.{{ . }}.sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.{{ . }}.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
{{- end }}
{{- end }}
{{- if .Values.scram.enabled }}
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:broker;User:admin
{{- end }}
# A subdirectory, because Kafka rejects the lost+found directory at the root of a volume.
log.dirs=/var/lib/kafka/data/log
# For topics that are created automatically, which do not get the controller's default.
default.replication.factor=3
# The quorum may start later than the brokers, which by default exit after a minute without it.
initial.broker.registration.timeout.ms=600000
# The IP address of a deleted pod may drop packets. Give up on it before the session expires.
socket.connection.setup.timeout.ms=2000
socket.connection.setup.timeout.max.ms=4000
{{- range $key, $value := include "dmq-kafka.strings" .Values.properties | fromYaml }}
{{ $key }}={{ $value }}
{{- end }}
{{- end }}
