{{- /*
Rejects properties with which a restart stops writes, a broker cannot run, or nothing happens. Older
charts accepted most of them, so `uncheckedProperties` overrides each check. It renders nothing.
*/}}
{{- $properties := include "dmq-kafka.strings" .Values.properties | fromYaml }}
{{- $security := include "dmq-kafka.security" . | fromJson }}
{{- $number := dict }}
{{- range $key, $value := $properties }}
{{- $_ := set $number $key (trim $value | atoi) }}
{{- end }}
{{- $problems := dict }}

{{- /* A template cannot see the topics, and even Kafka's own have only three replicas. */}}
{{- $minimum := dig "min.insync.replicas" 2 $number }}
{{- if lt $minimum 2 }}
{{- $_ := set $problems "min.insync.replicas" "below 2 can lose records; set it on a topic instead" }}
{{- else if gt $minimum 2 }}
{{- $command := printf "kubectl dmq configs set topics TOPIC min.insync.replicas=%d -q %s-meta -n %s" $minimum (include "dmq-kafka.name" .) .Release.Namespace }}
{{- $_ := set $problems "min.insync.replicas" (printf "above 2 stops writes to topics with three replicas, by default including Kafka's internal topics, whenever a broker restarts; set it on a topic that has more, with `%s`" $command) }}
{{- end }}

{{- /* A renewal restarts the brokers unattended, so Kafka's own topics must stay writable too. */}}
{{- $topics := list "default" }}
{{- $mode := (((.Values.quorum).kafka).tls).mode | default "" }}
{{- if or $security.certificate (has $mode (list "CertManager" "Secrets")) }}
{{- $topics = concat $topics (list "offsets.topic" "transaction.state.log" "share.coordinator.state.topic") }}
{{- end }}
{{- range $topics }}
{{- $factorKey := printf "%s.replication.factor" . }}
{{- $factor := dig $factorKey 3 $number }}
{{- if lt $factor 3 }}
{{- $_ := set $problems $factorKey "must be at least 3, or writes stop whenever a broker restarts" }}
{{- else if gt $factor (int $.Values.replicas) }}
{{- $_ := set $problems $factorKey (printf "must not exceed replicas, which is %d" (int $.Values.replicas)) }}
{{- end }}
{{- $isrKey := printf "%s.min.isr" . }}
{{- if and (hasKey $number $isrKey) (ge (get $number $isrKey) $factor) }}
{{- $_ := set $problems $isrKey "must be below the replication factor, or writes stop whenever a broker restarts" }}
{{- end }}
{{- end }}

{{- $heartbeat := dig "broker.heartbeat.interval.ms" 2000 $number }}
{{- if and (hasKey $number "broker.session.timeout.ms") (lt (get $number "broker.session.timeout.ms") (mul 2 $heartbeat)) }}
{{- $_ := set $problems "broker.session.timeout.ms" (printf "must be at least twice broker.heartbeat.interval.ms, which is %d, or healthy brokers are fenced" $heartbeat) }}
{{- end }}

{{- /* Brokers mount the operator's copy of the Secret, which has no other keys. */}}
{{- range $key, $value := $properties }}
{{- if and $security.certificate (hasPrefix "/etc/kafka/tls/" $value) (not (has (base $value) (list "tls.crt" "tls.key" "ca.crt"))) }}
{{- $_ := set $problems $key (printf "names %s, which brokers will not find, because that directory has only tls.crt, tls.key and ca.crt; mount the file elsewhere with extraVolumes and extraVolumeMounts" $value) }}
{{- end }}
{{- end }}

{{- $data := .Files.Get "data/properties.yaml" | fromYaml }}
{{- $rejected := $data.rejected }}
{{- range $key, $value := .Values.properties }}
{{- $isStandard := eq (toString $value) "org.apache.kafka.metadata.authorizer.StandardAuthorizer" }}
{{- if and (hasKey $properties $key) (hasKey $data.topicConfigs $key) }}
{{- $_ := set $problems $key (printf "is a topic config, which brokers ignore; its default for all topics is %s" (get $data.topicConfigs $key)) }}
{{- else if and $value (not $isStandard) (hasKey $rejected $key) }}
{{- $_ := set $problems $key (printf "would have no effect on the controller; %s" (get $rejected $key)) }}
{{- end }}
{{- end }}

{{- /* `--set` replaces a list, so the flag repeats the names that it already has. */}}
{{- $unchecked := .Values.uncheckedProperties | default list | compact }}
{{- $lines := list }}
{{- range $key, $problem := $problems }}
{{- if not (has $key $unchecked) }}
{{- $lines = append $lines (printf "properties: %s %s" $key $problem) }}
{{- $unchecked = append $unchecked $key }}
{{- end }}
{{- end }}
{{- with $lines }}
{{- $flag := printf "--set '%suncheckedProperties={%s}'" (include "dmq-kafka.valuesPrefix" $) (join "," $unchecked) }}
{{- fail (printf "%s\nTo accept the risk and keep these properties, add %s" (join "\n" .) $flag) }}
{{- end }}
