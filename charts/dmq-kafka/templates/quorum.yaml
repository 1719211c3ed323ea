{{- define "dmq-kafka.quorum" -}}
{{- $name := include "dmq-kafka.name" . -}}
{{- $security := include "dmq-kafka.security" . | fromJson -}}
{{- $properties := include "dmq-kafka.strings" .Values.properties | fromYaml -}}
# Without accounts, any pod could change the metadata over REST.
auth: {}
{{- if .Values.insecure }}
insecure: true
{{- end }}
kafka:
  superUsers:
    - User:broker
    {{- if $security.users }}
    - User:admin
    {{- end }}
    {{- if $security.anonymous }}
    - User:ANONYMOUS
    {{- end }}
  {{- with get $properties "allow.everyone.if.no.acl.found" }}
  allowEveryoneIfNoAclFound: {{ eq (trim . | lower) "true" }}
  {{- end }}
config:
  {{- range $key, $setting := (.Files.Get "data/properties.yaml" | fromYaml).nodeSettings }}
  {{- with get $properties $key }}
  {{ $setting }}: {{ trim . | quote }}
  {{- end }}
  {{- end }}
  kafka.initial-replication-factor: "3"
  {{- with .Values.scram.tokenSecretName }}
  kafka.tokens.secret-key-file: {{ . }}/secret-key
  {{- end }}
  kafka.brokers.listener: INTERNAL
  kafka.brokers.security-protocol: {{ $security.internalProtocol }}
  kafka.brokers.sasl-mechanism: PLAIN
  kafka.brokers.sasl-user: broker
  kafka.brokers.sasl-password-file: {{ $name }}-passwords/broker
  {{- if $security.replication }}
  kafka.brokers.ca-file: {{ $name }}-meta-replication-tls/ca.crt
  {{- end }}
{{- end -}}

{{/* Changes whenever the brokers may have to be updated. */}}
{{- define "dmq-kafka.revision" -}}
{{ list .Chart.Version .Values (include (print .Template.BasePath "/configmap.yaml") .) | toJson | sha256sum | trunc 16 }}
{{- end -}}

{{- $name := include "dmq-kafka.name" . }}
{{- $security := include "dmq-kafka.security" . | fromJson }}
{{- $domain := include "dmq-kafka.brokerDomain" . }}
{{- $spec := mergeOverwrite (include "dmq-kafka.quorum" . | fromYaml) (deepCopy .Values.quorum) }}
{{- /* The operator converts a key's former name, unless a default above has its current one. */}}
{{- $given := (.Values.quorum).config | default dict }}
{{- range keys $given }}
{{- $current := regexReplaceAll "^kafka[.]sizes[.]" . "kafka.brokers." }}
{{- if not (hasKey $given $current) }}
{{- $_ := unset $spec.config $current }}
{{- end }}
{{- end }}
{{- $_ := set $spec "config" (include "dmq-kafka.strings" $spec.config | fromYaml) }}
{{- $_ := set $spec "brokerRevision" (include "dmq-kafka.revision" .) }}
{{- /* YAML reads an unquoted `off` as false. */}}
{{- range list "kafka.quarantine" "log.level" }}
{{- if eq (get $spec.config .) "false" }}
{{- $_ := set $spec.config . "off" }}
{{- end }}
{{- end }}
{{- /* Helm has merged in the default store. */}}
{{- if kindIs "map" ($spec.store).postgres }}
{{- $_ := set $spec "store" (dict "postgres" ($spec.store.postgres | default (dict "sidecar" dict))) }}
{{- end }}

{{- $configs := list }}
{{- $enforced := (.Files.Get "data/properties.yaml" | fromYaml).clusterConfigs }}
{{- range $key, $value := include "dmq-kafka.strings" .Values.properties | fromYaml }}
{{- if has $key $enforced }}
{{- $configs = append $configs (printf "%s=%s" $key $value) }}
{{- end }}
{{- end }}

{{- $hosts := list (include "dmq-kafka.host" .) }}
{{- $external := .Values.external.host }}
{{- if not .Values.tls.secretName }}
{{- /* The operator issues the certificate for these. With the wildcard, scaling needs no new one. */}}
{{- $full := printf "%s.%s" (first $hosts) ($spec.clusterDomain | default "cluster.local") }}
{{- $hosts = concat $hosts (list $name (printf "%s.%s" $name .Release.Namespace) $full (printf "*.%s" $domain)) }}
{{- $external = $external | default "{nodes}" }}
{{- end }}
{{- range $id := until (int .Values.replicas) }}
{{- if $.Values.tls.secretName }}
{{- $hosts = append $hosts (printf "%s-%d.%s" $name $id $domain) }}
{{- end }}
{{- if $.Values.external.enabled }}
{{- $hosts = append $hosts (replace "{id}" (toString $id) $external) }}
{{- end }}
{{- end -}}

apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: {{ $name }}-meta
  namespace: {{ $.Release.Namespace }}
  annotations:
    # The operator generates these, because a template would do so on every render.
    dmq.io/kafka-passwords: {{ $name }}-passwords
    dmq.io/kafka-bootstrap: {{ $security.loginProtocol }}://{{ include "dmq-kafka.bootstrap" . }}
    {{- if $security.replication }}
    dmq.io/kafka-replication-domain: {{ $domain }}
    {{- end }}
    {{- with $security.certificate }}
    dmq.io/kafka-certificate: {{ quote . }}
    dmq.io/kafka-certificate-hosts: {{ compact $hosts | uniq | join "," | quote }}
    {{- end }}
    # Present even if empty, or the operator would not reset a config that has been removed.
    dmq.io/cluster-configs: {{ join "\n" $configs | toJson }}
    # Helm, Flux and Argo CD cannot wait for the StatefulSet, so this resource's status covers it.
    dmq.io/broker-revision: {{ quote $spec.brokerRevision }}
    {{- include "dmq-kafka.strings" .Values.quorumAnnotations | indent 4 }}
spec:
  {{- toYaml $spec | nindent 2 }}
