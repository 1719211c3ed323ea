{{- /* Rejects properties with which a restart stops writes, or a broker cannot run. It renders nothing. */}}
{{- $properties := include "dmq-kafka.strings" .Values.properties | fromYaml }}
{{- $number := dict }}
{{- range $key, $value := $properties }}
{{- $_ := set $number $key (trim $value | atoi) }}
{{- end }}

{{- /* A template cannot see the topics, and even Kafka's own have only three replicas. */}}
{{- $minimum := dig "min.insync.replicas" 2 $number }}
{{- if lt $minimum 2 }}
{{- fail "properties: a min.insync.replicas below 2 can lose records; set it on a topic instead" }}
{{- else if gt $minimum 2 }}
{{- $command := printf "kubectl dmq configs set topics TOPIC min.insync.replicas=%d -q %s-meta -n %s" $minimum (include "dmq-kafka.name" .) .Release.Namespace }}
{{- fail (printf "properties: a min.insync.replicas above 2 stops writes to topics with three replicas whenever a broker restarts; set it on a topic that has more, with `%s`" $command) }}
{{- end }}

{{- /* With TLS, a renewal restarts the brokers unattended, so Kafka's own topics must stay writable too. */}}
{{- $topics := list "default" }}
{{- if .Values.tls.secretName }}
{{- $topics = concat $topics (list "offsets.topic" "transaction.state.log" "share.coordinator.state.topic") }}
{{- end }}
{{- range $topics }}
{{- $factor := dig (printf "%s.replication.factor" .) 3 $number }}
{{- if lt $factor 3 }}
{{- fail (printf "properties: %s.replication.factor must be at least 3, or writes stop whenever a broker restarts" .) }}
{{- else if gt $factor (int $.Values.replicas) }}
{{- fail (printf "properties: %s.replication.factor must not exceed replicas, which is %d" . (int $.Values.replicas)) }}
{{- else if ge (dig (printf "%s.min.isr" .) 2 $number) $factor }}
{{- fail (printf "properties: %s.min.isr must be below the replication factor, or writes stop whenever a broker restarts" .) }}
{{- end }}
{{- end }}

{{- $heartbeat := dig "broker.heartbeat.interval.ms" 2000 $number }}
{{- if and (hasKey $number "broker.session.timeout.ms") (lt (get $number "broker.session.timeout.ms") (mul 2 $heartbeat)) }}
{{- fail (printf "properties: broker.session.timeout.ms must be at least twice broker.heartbeat.interval.ms, which is %d, or healthy brokers are fenced" $heartbeat) }}
{{- end }}

{{- /* Brokers mount the operator's copy of the Secret, which has no other keys. */}}
{{- range $key, $value := $properties }}
{{- if and $.Values.tls.secretName (hasPrefix "/etc/kafka/tls/" $value) (not (has (base $value) (list "tls.crt" "tls.key" "ca.crt"))) }}
{{- fail (printf "properties: %s names %s, but that directory has only tls.crt, tls.key and ca.crt; mount the file with extraVolumes and extraVolumeMounts" $key $value) }}
{{- end }}
{{- end }}
