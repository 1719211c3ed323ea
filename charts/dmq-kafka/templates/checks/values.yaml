{{- /* Rejects values that are unsafe, or that would have no effect. It renders nothing. */}}
{{- $security := include "dmq-kafka.security" . | fromJson }}
{{- $prefix := include "dmq-kafka.valuesPrefix" . }}
{{- if and .Values.tls.clientCaSecretName (or .Values.insecure $security.anonymous) }}
{{- fail "tls.clientCaSecretName cannot be combined with insecure=true or scram.enabled=false, because admin logs in with SCRAM on port 9093" }}
{{- end }}

{{- /* `--reuse-values` brings this value along from a chart in which it was the default. */}}
{{- if and $security.anonymous (not .Values.insecure) }}
{{- fail (printf "scram.enabled is false, so any client could read, write and delete everything. To keep it that way, add --set %sinsecure=true. To secure a running release, do that first, and then follow %s" $prefix (include "dmq-kafka.securingGuide" .)) }}
{{- end }}

{{- $properties := .Files.Get "data/properties.yaml" | fromYaml }}
{{- range $key, $value := .Values.properties }}
{{- $isAuthorizer := and (eq $key "authorizer.class.name") $security.users }}
{{- if or (has $key $properties.owned) (hasPrefix "listener.name.internal." $key) $isAuthorizer }}
{{- fail (printf "properties: %s is set by the chart" $key) }}
{{- end }}
{{- end }}

{{- /* Kubernetes would drop an unknown field, and Helm would at most warn. */}}
{{- define "dmq-kafka.checkFields" }}
{{- if kindIs "slice" .value }}
{{- range .value }}
{{- include "dmq-kafka.checkFields" (dict "fields" $.fields "path" $.path "value" .) }}
{{- end }}
{{- else if and (kindIs "map" .value) (hasKey .fields .path) }}
{{- $known := get .fields .path }}
{{- range $key, $value := .value }}
{{- if not (or (has $key $known) (kindIs "invalid" $value)) }}
{{- fail (printf "%s.%s is not a field of the quorum; expected one of %s" $.path $key (join ", " $known)) }}
{{- end }}
{{- include "dmq-kafka.checkFields" (dict "fields" $.fields "path" (printf "%s.%s" $.path $key) "value" $value) }}
{{- end }}
{{- end }}
{{- end }}
{{- $fields := .Files.Get "data/quorum-fields.yaml" | fromYaml }}
{{- include "dmq-kafka.checkFields" (dict "fields" $fields "path" "quorum" "value" .Values.quorum) }}

{{- if dig "kafka" "superUsers" false .Values.quorum }}
{{- fail "quorum.kafka.superUsers is set by the chart; grant other users ACLs instead" }}
{{- end }}

{{- if dig "config" "kafka.listener-name" false .Values.quorum }}
{{- fail "quorum.config: kafka.listener-name is set by the chart" }}
{{- end }}

{{- if and .Values.scram.tokenSecretName (not $security.users) }}
{{- fail "scram.tokenSecretName requires scram.enabled, because clients log in with a token by SCRAM" }}
{{- end }}

{{- with .Values.external }}
{{- if and .enabled (eq .type "LoadBalancer") (not (contains "{id}" .host)) }}
{{- fail "external.host must contain {id} with LoadBalancer, such as kafka-{id}.example.com" }}
{{- end }}
{{- $distance := sub (include "dmq-kafka.firstSecureNodePort" $) .firstNodePort }}
{{- if and .enabled (eq .type "NodePort") $security.secureListener (lt (max $distance (sub 0 $distance)) (int64 $.Values.replicas)) }}
{{- fail "external.firstSecureNodePort must differ from external.firstNodePort by at least the number of brokers" }}
{{- end }}
{{- end }}

{{- if gt (include "dmq-kafka.name" . | len) 35 }}
{{- fail "the name must have at most 35 characters; set fullnameOverride" }}
{{- end }}

{{- $limit := ((.Values.resources).limits).memory }}
{{- if and .Values.heap (kindIs "string" $limit) }}
{{- $heap := trimSuffix "i" .Values.heap | upper | printf "%si" }}
{{- if ge (include "dmq-kafka.bytes" $heap | int64) (include "dmq-kafka.bytes" $limit | int64) }}
{{- fail (printf "heap must be below resources.limits.memory, which is %s" $limit) }}
{{- end }}
{{- end }}

{{- if and ((.Values.metrics).podMonitor).enabled (not .Values.metrics.enabled) }}
{{- fail "metrics.podMonitor.enabled requires metrics.enabled" }}
{{- end }}

{{- range $map, $owned := dict
  "podLabels" "^(app.kubernetes.io/(name|instance)$|dmq.io/)"
  "podAnnotations" "^(checksum/config$|kubectl.kubernetes.io/default-container$|dmq.io/)"
  "quorumAnnotations" "^dmq.io/(kafka-|cluster-configs|broker-revision)" }}
{{- range keys (get $.Values $map | default dict) }}
{{- if regexMatch $owned . }}
{{- fail (printf "%s: %s is reserved for the chart" $map .) }}
{{- end }}
{{- end }}
{{- end }}
{{- if (.Values.quorum).brokerRevision }}
{{- fail "quorum: brokerRevision is reserved for the chart" }}
{{- end }}
