{{- /* Rejects unsafe values. It renders nothing, so the output never depends on a lookup. */}}
{{- $owned := list "node.id" "broker.id" "broker.rack" "process.roles" "listeners" "advertised.listeners" "listener.security.protocol.map" "inter.broker.listener.name" "log.dir" "log.dirs" "controller.listener.names" "controller.quorum.voters" "controller.quorum.bootstrap.servers" "super.users" "sasl.mechanism.inter.broker.protocol" }}
{{- if .Values.scram.enabled }}
{{- $owned = append $owned "authorizer.class.name" }}
{{- end }}
{{- range $key, $value := .Values.properties }}
{{- if or (has $key $owned) (hasPrefix "listener.name.internal." $key) }}
{{- fail (printf "properties: %s is set by the chart" $key) }}
{{- end }}
{{- if and (eq $key "min.insync.replicas") (lt (int $value) 2) }}
{{- fail "properties: a min.insync.replicas below 2 can lose records; set it on a topic instead" }}
{{- end }}
{{- end }}

{{- if dig "kafka" "superUsers" false .Values.quorum }}
{{- fail "quorum.kafka.superUsers is set by the chart; grant other users ACLs instead" }}
{{- end }}

{{- if dig "config" "kafka.listener-name" false .Values.quorum }}
{{- fail "quorum.config: kafka.listener-name is set by the chart" }}
{{- end }}

{{- /* Helm would adopt the old quorum just before it disappears. */}}
{{- if .Capabilities.APIVersions.Has "dmq.io/v1alpha1" }}
{{- $quorum := lookup "dmq.io/v1alpha1" "DmqMetadataCluster" .Release.Namespace (printf "%s-meta" .Release.Name) }}
{{- if dig "metadata" "deletionTimestamp" false $quorum }}
{{- fail (printf "the previous quorum is still being deleted; first run `kubectl wait dmqmc/%s-meta -n %s --for=delete --timeout=3m`" .Release.Name .Release.Namespace) }}
{{- end }}
{{- end }}

{{- with .Values.external }}
{{- if and .enabled (eq .type "LoadBalancer") (not (contains "{id}" .host)) }}
{{- fail "external.host must contain {id} with LoadBalancer, such as kafka-{id}.example.com" }}
{{- end }}
{{- end }}

{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "replicas" 0 | int }}
{{- if lt (int .Values.replicas) $live }}
{{- $budget := lookup "policy/v1" "PodDisruptionBudget" .Release.Namespace (printf "%s-meta-safe-stop" .Release.Name) }}
{{- $used := dig "metadata" "annotations" "dmq.io/brokers-with-replicas" "unknown" $budget }}
{{- if eq $used "unknown" }}
{{- fail "replicas cannot be lowered, because the operator does not know which brokers have replicas; see `kubectl dmq status`" }}
{{- end }}
{{- $blocking := list }}
{{- range untilStep (int .Values.replicas) $live 1 }}
{{- if has (toString .) (splitList "," $used) }}
{{- $blocking = append $blocking . }}
{{- end }}
{{- end }}
{{- with $blocking }}
{{- fail (printf "replicas cannot be lowered, because that would remove a broker that has replicas; first run `kubectl dmq brokers drain %s -q %s-meta -n %s`" (join " " .) $.Release.Name $.Release.Namespace) }}
{{- end }}
{{- end }}
