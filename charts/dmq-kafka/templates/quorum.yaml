{{- define "dmq-kafka.quorum" -}}
# Without accounts, any pod could change the metadata over REST.
auth: {}
kafka:
  superUsers: ["User:broker", "User:{{ ternary "admin" "ANONYMOUS" .Values.scram.enabled }}"]
config:
  kafka.initial-replication-factor: "3"
  # These are the former names of kafka.brokers.*, so that values can override them under either.
  kafka.sizes.listener: INTERNAL
  kafka.sizes.security-protocol: SASL_PLAINTEXT
  kafka.sizes.sasl-mechanism: PLAIN
  kafka.sizes.sasl-user: broker
  kafka.sizes.sasl-password-file: {{ .Release.Name }}-passwords/broker
{{- end -}}
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataCluster
metadata:
  name: {{ .Release.Name }}-meta
  namespace: {{ $.Release.Namespace }}
  annotations:
    # The operator generates these, because a template would do so on every render.
    dmq.io/kafka-passwords: {{ .Release.Name }}-passwords
    # Argo CD then deletes the quorum after its brokers.
    argocd.argoproj.io/sync-wave: "-1"
spec:
  {{- mergeOverwrite (include "dmq-kafka.quorum" . | fromYaml) .Values.quorum | toYaml | nindent 2 }}
