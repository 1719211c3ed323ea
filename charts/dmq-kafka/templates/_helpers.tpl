{{/*
`helm upgrade --reuse-values` leaves out the values that are newer than the installed chart, so the
templates must work without them.
*/}}

{{/* The name of the StatefulSet, and the prefix of all other names. */}}
{{- define "dmq-kafka.name" -}}
{{ .Values.fullnameOverride | default (list .Release.Name .Values.nameOverride | compact | join "-") }}
{{- end -}}

{{/* What precedes a value's name in `--set`: nothing, or "dmq-kafka." in a subchart. */}}
{{- define "dmq-kafka.valuesPrefix" -}}
{{ range dir .Template.BasePath | splitList "/charts/" | rest }}{{ . }}.{{ end }}
{{- end -}}

{{- define "dmq-kafka.selector" -}}
app.kubernetes.io/name: kafka
app.kubernetes.io/instance: {{ include "dmq-kafka.name" . }}
{{- end -}}

{{/*
What the security values amount to, as JSON. `insecure` only changes the defaults of the others.

  protocol          The protocol of the listeners CLIENT and EXTERNAL.
  anonymous         Whether those accept clients that do not log in.
  secureListener    Whether there are the listeners SECURE and SECURE_EXTERNAL too.
  users             Whether any listener has SCRAM, and so whether there are ACLs and `admin`.
  certificate       The Secret from which the operator takes the brokers' certificate, if any.
  replication       Whether the listener INTERNAL has TLS.
  internalProtocol  Its protocol.
  loginProtocol, loginPort  Where Kafka's tools and DmqUsers connect.
*/}}
{{- define "dmq-kafka.security" -}}
{{- $default := not .Values.insecure }}
{{- $scram := kindIs "bool" .Values.scram.enabled | ternary .Values.scram.enabled $default }}
{{- $replication := kindIs "bool" .Values.tls.replication | ternary .Values.tls.replication $default }}
{{- $tls := or $default (not (empty .Values.tls.secretName)) }}
{{- $protocol := print (ternary "SASL_" "" $scram) (ternary "SSL" "PLAINTEXT" $tls) }}
{{- $secureListener := not (empty .Values.secureListener) }}
{{- if .Values.tls.clientCaSecretName }}
{{- $protocol = "SSL" }}
{{- $secureListener = true }}
{{- end }}
{{- $issuer := or $tls $secureListener | ternary (printf "%s-meta-broker-authority" (include "dmq-kafka.name" .)) "" }}
{{- dict
  "protocol" $protocol
  "anonymous" (not $scram)
  "secureListener" $secureListener
  "users" (or $scram $secureListener)
  "certificate" (.Values.tls.secretName | default $issuer)
  "replication" $replication
  "internalProtocol" (ternary "SASL_SSL" "SASL_PLAINTEXT" $replication)
  "loginProtocol" (ternary "SASL_SSL" $protocol $secureListener)
  "loginPort" (ternary "9093" "9092" $secureListener)
  | toJson }}
{{- end -}}

{{- define "dmq-kafka.securingGuide" -}}
docs/guides/kafka-chart.md#secure-a-running-release
{{- end -}}

{{/* Broker 0's node port for SECURE_EXTERNAL. */}}
{{- define "dmq-kafka.firstSecureNodePort" -}}
{{ .Values.external.firstSecureNodePort | default (add .Values.external.firstNodePort 100) | int }}
{{- end -}}

{{- define "dmq-kafka.host" -}}
{{ include "dmq-kafka.name" . }}.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "dmq-kafka.bootstrap" -}}
{{ include "dmq-kafka.host" . }}:{{ (include "dmq-kafka.security" . | fromJson).loginPort }}
{{- end -}}

{{- define "dmq-kafka.brokerDomain" -}}
{{ include "dmq-kafka.name" . }}-brokers.{{ .Release.Namespace }}.svc
{{- end -}}

{{/* Renders a map with its values as strings. Helm reads every number as a float. */}}
{{- define "dmq-kafka.strings" -}}
{{- range $key, $value := . }}
{{- if and (kindIs "float64" $value) (ge $value 9007199254740992.0) (lt $value 1e19) }}
{{- if ne $value 9223372036854775807.0 }}
{{- fail (printf "%s: Helm rounds numbers of this size, so put the value in quotes" $key) }}
{{- end }}
{{- $value = "9223372036854775807" }}
{{- end }}
{{- if not (kindIs "invalid" $value) }}
{{ toJson $key }}: {{ kindIs "string" $value | ternary $value (toJson $value) | toJson }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Replaces the fields of the first map with those of the second. A null removes a field. */}}
{{- define "dmq-kafka.override" -}}
{{- $fields := first . }}
{{- range $key, $value := last . }}
{{- $fields = kindIs "invalid" $value | ternary (omit $fields $key) (set $fields $key $value) }}
{{- end }}
{{- toJson $fields }}
{{- end -}}

{{/* Converts a Kubernetes quantity to bytes. */}}
{{- define "dmq-kafka.bytes" }}
{{- $bytes := regexFind "^[0-9.]+" . | float64 }}
{{- range until (get (dict "k" 1 "K" 1 "M" 2 "G" 3 "T" 4 "P" 5) (regexFind "[kKMGTP]" .) | int) }}
{{- $bytes = mulf $bytes (hasSuffix "i" $ | ternary 1024 1000) }}
{{- end }}
{{- divf $bytes (hasSuffix "m" . | ternary 1000 1) | int64 }}
{{- end }}
