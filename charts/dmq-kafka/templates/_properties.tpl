{{/* The broker's configuration. `files/broker.sh` adds what depends on the pod. */}}
{{- define "dmq-kafka.properties" -}}
{{- $security := include "dmq-kafka.security" . | fromJson -}}
{{- $listeners := list (list "CLIENT" 9092 $security.protocol) -}}
{{- if .Values.external.enabled -}}
{{- $listeners = append $listeners (list "EXTERNAL" 9094 $security.protocol) -}}
{{- end -}}
{{- /* Clients find all brokers by the name of their listener, so CLIENT cannot move to another port. */ -}}
{{- if $security.secureListener -}}
{{- $listeners = append $listeners (list "SECURE" 9093 "SASL_SSL") -}}
{{- if .Values.external.enabled -}}
{{- $listeners = append $listeners (list "SECURE_EXTERNAL" 9095 "SASL_SSL") -}}
{{- end -}}
{{- end -}}
process.roles=broker
listeners=INTERNAL://:9091{{ range $listeners }},{{ first . }}://:{{ index . 1 }}{{ end }}
listener.security.protocol.map=CONTROLLER:SSL,INTERNAL:{{ $security.internalProtocol }},CLIENT:{{ $security.protocol }},EXTERNAL:{{ $security.protocol }}
{{- if $security.secureListener }},SECURE:SASL_SSL,SECURE_EXTERNAL:SASL_SSL{{ end }}
# No upgrade changes this listener, so old and new brokers always reach each other.
inter.broker.listener.name=INTERNAL
sasl.mechanism.inter.broker.protocol=PLAIN
listener.name.internal.sasl.enabled.mechanisms=PLAIN
{{- if $security.replication }}
listener.name.internal.ssl.keystore.type=PEM
listener.name.internal.ssl.keystore.location=/etc/kafka/replication-tls/keystore.pem
listener.name.internal.ssl.truststore.type=PEM
listener.name.internal.ssl.truststore.location=/etc/kafka/replication-tls/ca.crt
{{- end }}
{{- range $listeners }}
{{- $prefix := printf "listener.name.%s" (first . | lower) }}
{{- $protocol := last . }}
{{- if hasSuffix "SSL" $protocol }}
{{ $prefix }}.ssl.keystore.type=PEM
{{ $prefix }}.ssl.keystore.location=/tmp/keystore.pem
{{- end }}
{{- if hasPrefix "SASL_" $protocol }}
{{ $prefix }}.sasl.enabled.mechanisms=SCRAM-SHA-512
{{ $prefix }}.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
{{- else if $.Values.tls.clientCaSecretName }}
{{ $prefix }}.ssl.client.auth=required
{{ $prefix }}.ssl.truststore.type=PEM
{{ $prefix }}.ssl.truststore.location=/etc/kafka/client-ca/ca.crt
{{- end }}
{{- end }}
{{- if $security.users }}
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:broker;User:admin{{ if $security.anonymous }};User:ANONYMOUS{{ end }}
{{- else if get .Values.properties "authorizer.class.name" }}
# The authorizer would otherwise deny replication.
super.users=User:broker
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
