{{- /* Rejects unsafe changes to a release. It renders nothing, so the output never depends on a lookup. */}}
{{- $name := include "dmq-kafka.name" . }}
{{- $ns := .Release.Namespace }}
{{- $security := include "dmq-kafka.security" . | fromJson }}
{{- $prefix := include "dmq-kafka.valuesPrefix" . }}

{{- /* Helm would adopt the old quorum just before it disappears. */}}
{{- if .Capabilities.APIVersions.Has "dmq.io/v1alpha1" }}
{{- $quorum := lookup "dmq.io/v1alpha1" "DmqMetadataCluster" .Release.Namespace (printf "%s-meta" $name) }}
{{- if dig "metadata" "deletionTimestamp" false $quorum }}
{{- fail (printf "the previous quorum is still being deleted; first run `kubectl wait dmqmc/%s-meta -n %s --for=delete --timeout=3m`" $name .Release.Namespace) }}
{{- end }}
{{- end }}

{{- range (lookup "apps/v1" "StatefulSet" $ns "").items }}
{{- $isOurs := and
  (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name)
  (eq (dig "metadata" "annotations" "dmq.io/chart" $.Chart.Name .) $.Chart.Name)
  (dig "spec" "template" "metadata" "annotations" "dmq.io/server-properties" "" .) }}
{{- if and $isOurs (ne .metadata.name $name) }}
{{- fail (printf "renaming would replace the cluster with an empty one; set fullnameOverride=%s" .metadata.name) }}
{{- end }}
{{- end }}

{{- $set := lookup "apps/v1" "StatefulSet" $ns $name }}

{{- /* Port 9092 may change its protocol only while its clients have another port, which both revisions have. */}}
{{- $running := dig "spec" "template" "metadata" "annotations" "dmq.io/server-properties" "" $set }}
{{- $map := regexFind "listener.security.protocol.map=.*" $running }}
{{- $protocol := regexFind ",CLIENT:[A-Z_]+" $map | trimPrefix ",CLIENT:" }}
{{- if and $protocol (ne $protocol $security.protocol) (not (and (contains ",SECURE:" $map) $security.secureListener)) }}
{{- $keep := eq $protocol "SASL_SSL" | ternary "" (printf " and add --set %sinsecure=true" $prefix) }}
{{- fail (printf "this upgrade would lock out the running clients, because it changes port 9092 from %s to %s. To keep that port as it is, keep the release's values%s. To change it, do that first, and then follow %s" $protocol $security.protocol $keep (include "dmq-kafka.securingGuide" .)) }}
{{- end }}

{{- /* Kubernetes rewrites a quantity such as 1.5Gi, so sizes are compared in bytes. */}}
{{- $live := dig "spec" "replicas" 0 $set | int }}
{{- range dig "spec" "volumeClaimTemplates" list $set }}
{{- $size := .spec.resources.requests.storage }}
{{- $growth := sub (include "dmq-kafka.bytes" $.Values.storage.size) (include "dmq-kafka.bytes" $size) }}
{{- if ne (not $security.replication) (empty (dig "metadata" "annotations" "dmq.io/encrypted-replication" "" .)) }}
{{- fail (printf "tls.replication cannot be changed, because restarted brokers could not reach the others. To keep it as it is, add --set %stls.replication=%t. See %s" $prefix (not $security.replication) (include "dmq-kafka.securingGuide" $)) }}
{{- else if ne ($.Values.storage.className | default "") (.spec.storageClassName | default "") }}
{{- fail "storage.className cannot be changed, because a volume cannot move to another StorageClass" }}
{{- else if lt $growth 0 }}
{{- fail (printf "storage.size cannot be lowered from %s, because volumes cannot shrink" $size) }}
{{- else if gt $growth 0 }}
{{- $claims := list }}
{{- range until $live }}
{{- $claims = append $claims (printf "data-%s-%d" $name .) }}
{{- end }}
{{- $expand := printf `kubectl patch pvc %s -n %s -p '{"spec":{"resources":{"requests":{"storage":"%s"}}}}'` (join " " $claims) $ns $.Values.storage.size }}
{{- $orphan := printf "kubectl delete statefulset %s -n %s --cascade=orphan" $name $ns }}
{{- fail (printf "storage.size cannot be raised by Helm alone; run `%s && %s`, which restarts no broker, and then repeat this upgrade" $expand $orphan) }}
{{- end }}
{{- end }}

{{- if lt (int .Values.replicas) $live }}
{{- $budget := lookup "policy/v1" "PodDisruptionBudget" .Release.Namespace (printf "%s-meta-safe-stop" $name) }}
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
{{- fail (printf "replicas cannot be lowered, because that would remove a broker that has replicas; first run `kubectl dmq brokers drain %s -q %s-meta -n %s`" (join " " .) $name $.Release.Namespace) }}
{{- end }}
{{- end }}
